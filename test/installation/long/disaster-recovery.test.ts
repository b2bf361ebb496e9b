import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { until } from '../../harness/wait.ts'
import { stepOf } from '../documents.ts'
import type { DebianHost, Hosts } from '../hosts.ts'
import { copy, HEAL_MS, hostsWithPackage, QUICK_START, start } from './quick-hosts.ts'

const ADDRESSES = Object.fromEntries([1, 2, 3, 4].map((n) => [`db${n}`, `192.0.2.1${n}`]))

let booted: Hosts | string = 'they have not booted'
after(() => (typeof booted === 'string' ? undefined : booted.close()))

const step = (name: string): string => stepOf('docs/disaster-recovery.md', name)[0] ?? ''
const sql = async (host: DebianHost, text: string) => (await host.do('cd /; sudo -u postgres psql -XAt', text)).trim()
const said = async (host: DebianHost, script: string) => (await host.tryTo(script)).output.replace(/\s+/g, ' ')

function shows(host: DebianHost, script: string, wanted: RegExp): Promise<boolean> {
  return until(`${script} on ${host.name} shows ${wanted}`, HEAL_MS, async () => {
    assert.match(await said(host, script), wanted)
    return true
  })
}

/** Simulates a power cut: packets to the host get no answer. Its PostgreSQL may outlive the agent, and then the returning agent has to stop it. */
const powerOff = (host: DebianHost) =>
  host.do('ip link set eth0 down; systemctl kill -s KILL matriarch; systemctl stop matriarch')
const powerOn = (host: DebianHost) => host.do('ip link set eth0 up; systemctl start --no-block matriarch')

test("the disaster recovery runbook restores the quick start's cluster from a single surviving host, whether that is the primary or a replica", async (t) => {
  booted = await hostsWithPackage(ADDRESSES)
  const hosts = booted
  if (typeof hosts === 'string') return t.skip(`no Debian hosts can be started here: ${hosts}`)
  const host = (n: number) => hosts.get(`db${n}`)
  await host(1).do(stepOf(QUICK_START, '3. Write the files')[0] ?? '')
  for (const n of [1, 2, 3]) await start(host(1), host(n), `orders/db${n}`)
  await copy(host(1), host(3), 'orders/ca.crt orders/ca.key')
  const settled = async (at: DebianHost): Promise<void> => {
    await shows(at, 'matriarchctl list', /(Quorum Standby \| streaming.*){2}/)
    await shows(at, 'matriarchctl show-config', /^(?!.*suspended).*synchronous_mode_strict: true/)
  }
  await settled(host(1))
  await host(1).tryTo('matriarchctl switchover --force --candidate db1')
  await shows(host(1), 'matriarchctl list', /db1 \| \S+ \| Leader \| running/)
  await sql(host(1), 'CREATE TABLE kept (id int)')

  try {
    // The only survivor is first db1 as the primary, and then db3 as a replica.
    for (const [rows, n] of [1, 3].entries()) {
      const [survivor, lost] = [host(n), [1, 2, 3].filter((one) => one !== n)]
      await settled(survivor)
      await shows(survivor, 'cd /; sudo -u postgres psql -XAtc "SELECT count(*) FROM kept"', new RegExp(`^${rows} $`))
      await Promise.all(lost.map((one) => powerOff(host(one))))
      await shows(survivor, step('2. Check'), /matriarchctl recover/)
      const began = performance.now()
      const output = await survivor.do(step('3. Recover'), 'orders\n')
      assert.equal(
        await sql(survivor, `INSERT INTO kept VALUES (${n}); SELECT count(*) FROM kept`),
        `INSERT 0 1\n${rows + 1}`,
      )
      process.stdout.write(`# db${n}: a write after ${Math.round((performance.now() - began) / 1000)} s\n${output}`)
      await shows(survivor, 'matriarchctl status', /WRITABLE.*commits have only one copy/)

      const back = n === 3 ? [2] : lost
      if (n === 3) {
        await survivor.do(step('4. Replace'), 'y\n')
        await start(survivor, host(4), 'db4')
      }
      await Promise.all(back.map((one) => powerOn(host(one))))
      for (const one of back) {
        await shows(
          host(one),
          'matriarchctl status',
          new RegExp(`192.0.2.1${one}:2380[^!]* stays out with its Raft log`),
        )
        await shows(host(one), 'pgrep -x postgres || echo stopped', /^stopped/)
      }
      for (const one of back) await survivor.do(step('5. Take back').replace('192.0.2.12', `192.0.2.1${one}`))
    }
    await settled(host(3))
    assert.equal(await sql(host(4), 'SELECT count(*) FROM kept'), '2')
    await shows(host(3), 'matriarchctl status', /no commit is lost/)
  } catch (error) {
    const logs = await Promise.all(
      hosts.all.map((one) => one.tryTo('hostname; journalctl -u matriarch -o cat | tail -n 25')),
    )
    throw new Error([String(error), ...logs.map(({ output }) => output)].join('\n'), { cause: error })
  }
})
