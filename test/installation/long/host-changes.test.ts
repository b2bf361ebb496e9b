import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { after, test } from 'node:test'
import { parse } from 'yaml'
import { until } from '../../harness/wait.ts'
import { stepOf } from '../documents.ts'
import { type DebianHost, debian, Hosts } from '../hosts.ts'

const { MATRIARCH_DEBIAN: archive = '', MATRIARCH_DEB: deb = '' } = process.env
const GUIDE = 'docs/quick-start.md'
const ADDRESSES = Object.fromEntries([1, 2, 3, 4, 5, 6].map((n) => [`db${n}`, `192.0.2.1${n}`]))
const HEAL_MS = 240_000

let booted: Hosts | string = './check --only installation makes the packages'
after(() => (typeof booted === 'string' ? undefined : booted.close()))

async function copy(from: DebianHost, to: DebianHost, path: string): Promise<void> {
  if (from !== to) await to.do('base64 -d | tar -x', await from.do(`tar -c ${path} | base64`))
}

async function start(from: DebianHost, host: DebianHost, directory: string): Promise<void> {
  await copy(from, host, directory)
  await host.do(`install -o postgres -g postgres -m 600 ${directory}/* /etc/matriarch`)
  await host.do('sudo -u postgres matriarch --validate-config /etc/matriarch/patroni.yml')
  await host.do('systemctl enable --now matriarch')
}

/** @returns the leader */
function settled(at: DebianHost, members: number): Promise<string> {
  return until(`one leads and ${members - 1} vote`, HEAL_MS, async () => {
    const { output } = await at.tryTo('matriarchctl list')
    const isComplete = output.match(/Quorum Standby +\| streaming/g)?.length === members - 1
    return isComplete && /\| (\w+) .*Leader +\| running/.exec(output)?.[1]
  })
}

test('all hosts of the quick start are replaced at new addresses and the CA is rotated, under writes', async (t) => {
  if (archive !== '') booted = await Hosts.boot(debian(archive), ADDRESSES)
  const hosts = booted
  if (typeof hosts === 'string') return t.skip(`no Debian hosts can be started here: ${hosts}`)
  const host = (n: number) => hosts.get(`db${n}`)
  for (const one of hosts.all) {
    await one.do('cat > matriarch_0_amd64.deb', readFileSync(deb))
    for (const script of stepOf(GUIDE, '2. Install')) await one.do(script)
  }
  await host(1).do(stepOf(GUIDE, '3. Write the files')[0] ?? '')
  for (const n of [1, 2, 3]) await start(host(1), host(n), `orders/db${n}`)
  for (const one of hosts.all) await copy(host(1), one, 'orders/ca.crt orders/ca.key')
  await settled(host(1), 3)

  const client = host(6)
  const { password } = parse(await host(1).do('cat /etc/matriarch/patroni.yml')).postgresql.authentication.superuser
  const target = `host=${Object.values(ADDRESSES).join()} connect_timeout=3 target_session_attrs=read-write user=postgres sslmode=verify-full sslrootcert=trusted.crt`
  await client.do('cp orders/ca.crt trusted.crt; umask 077; cat > .pgpass', `*:*:*:postgres:${password}\n`)
  const sql = async (text: string) => (await client.do(`psql "${target}" -XAt`, text)).trim()
  await sql('CREATE TABLE ledger (id int PRIMARY KEY)')
  const loop = `for ((i = 1; i < 20000; i++)); do [ -e stop ] && break; psql "${target}" -Xqc "INSERT INTO ledger VALUES ($i)" && echo $i >> acknowledged || echo $i >> failed; sleep 0.3; done; touch stopped`
  await client.do('cat > writer; touch failed; setsid -f bash writer > writer.log 2>&1 < /dev/null', loop)
  const count = async (file: string) => Number(await client.do(`cat ${file} | wc -l`))
  const leave = async (n: number, at: DebianHost, members: number) => {
    if ((await settled(at, members)) === `db${n}`) {
      await at.do(`matriarchctl switchover --force --candidate ${at.name}`)
      await settled(at, members)
    }
    await host(n).do('systemctl disable --now matriarch')
  }
  /** The group notices a stopped agent within seconds. */
  const change = (at: DebianHost, words: string) =>
    until(`member ${words}`, HEAL_MS, async () => {
      const { status, output } = await at.tryTo(`matriarchctl member ${words} --ca orders --force`)
      if (status !== 0 && !/runs, and would join again/.test(output)) throw new Error(output)
      return status === 0
    })

  await change(host(2), 'add db4=192.0.2.14')
  await start(host(2), host(4), 'db4')
  await leave(1, host(4), 4)
  await change(host(4), 'remove 192.0.2.11')
  for (const n of [2, 3]) {
    await leave(n, host(4), 3)
    await change(host(4), `replace 192.0.2.1${n} db${n + 3}=192.0.2.1${n + 3}`)
    await start(host(4), host(n + 3), `db${n + 3}`)
  }
  await settled(host(4), 3)
  assert.deepEqual((await host(5).do('matriarchctl raft status')).match(/\d+(?=:2380 +\|)/g)?.sort(), [
    '14',
    '15',
    '16',
  ])
  assert.doesNotMatch(await host(5).do('matriarchctl show-config'), /192\.0\.2\.1[123]\b/)

  const processes = () =>
    Promise.all(
      [4, 5, 6].map((n) =>
        host(n).do('systemctl show -p MainPID matriarch; head -1 /var/lib/postgresql/*/orders/postmaster.pid'),
      ),
    )
  const [before, failedBefore] = [await processes(), await count('failed')]
  const rotate = 'matriarchctl certificates rotate-ca --ca orders-new'
  assert.match((await client.tryTo(rotate, 'n\n')).output, /still use their old certificates/)
  await client.do('cp orders-new/old-and-new-ca.crt next.crt && mv next.crt trusted.crt')
  assert.match(await client.do(rotate, 'y\n'), /Success/)
  await client.do('cp orders-new/ca.crt next.crt && mv next.crt trusted.crt')
  const written = await count('acknowledged')
  await until('clients write with the new CA alone', HEAL_MS, async () => (await count('acknowledged')) > written + 3)
  assert.deepEqual([await processes(), await count('failed')], [before, failedBefore])

  // New connections of every kind: replication, Raft and REST.
  const leader = await settled(host(4), 3)
  await hosts.get(leader === 'db5' ? 'db4' : 'db5').do('systemctl restart matriarch')
  await settled(host(6), 3)
  await host(6).do('matriarchctl switchover --force')
  await until('another member leads', HEAL_MS, async () => (await settled(host(6), 3)) !== leader)
  await client.do('touch stop; until [ -e stopped ]; do sleep 0.2; done')
  const ids = (await client.do('cat acknowledged')).trim().split('\n')
  assert.equal(await sql(`SELECT count(*) FROM ledger WHERE id IN (${ids.join()})`), String(ids.length))
  await until(
    'status has nothing to do',
    HEAL_MS,
    async () => (await host(4).tryTo('matriarchctl status')).status === 0,
  )
  process.stdout.write(`# ${ids.length} rows acknowledged, ${await count('failed')} attempts failed\n`)
})
