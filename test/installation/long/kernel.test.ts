// Tests the package under systemd on Debian's kernel, with softdog and cgroup v2. etcd and the clients are outside of that host. The cases build on
// each other, because a boot is slow.
import assert from 'node:assert/strict'
import { mkdtempSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { Etcd } from '../../harness/etcd.ts'
import { ask } from '../../harness/http.ts'
import { Network } from '../../harness/network.ts'
import { removeTree } from '../../harness/remove-tree.ts'
import { Session } from '../../harness/sql.ts'
import { sleep, until } from '../../harness/wait.ts'
import { stepOf } from '../documents.ts'
import { EmulatedHost, SLOW_MS } from './emulated-host.ts'

const { MATRIARCH_BOOTABLE_DEBIAN: archive = '', MATRIARCH_DEB: deb = '', ETCD: binary = 'etcd' } = process.env
const skip = archive === '' && './check --only installation makes the packages'
const FILE = '/etc/matriarch/patroni.yml'
const HOST_MB = 4096
/** The watchdog timeout that results from the default `ttl` and `safety_margin`. */
const TIMEOUT_S = 25
const RESET = /softdog: Initiating system reboot/

const PORTS = { n1: { rest: 8008, sql: 5432 }, n2: { rest: 8009, sql: 5433 } }
type Name = keyof typeof PORTS

const configuration = (name: Name, address: string, dcs: string, mode: string): string => `scope: orders
name: ${name}
restapi: {listen: '${address}:${PORTS[name].rest}', connect_address: '${address}:${PORTS[name].rest}', allowlist: [0.0.0.0/0]}
etcd3: {hosts: '${dcs}'}
watchdog: {mode: '${mode}'}
bootstrap: {dcs: {synchronous_mode: false, postgresql: {use_pg_rewind: true}}, initdb: [no-sync]}
postgresql:
  listen: 127.0.0.1,${address}:${PORTS[name].sql}
  connect_address: ${address}:${PORTS[name].sql}
  bin_dir: /usr/lib/postgresql/15/bin
  data_dir: /var/lib/postgresql/15/${name}
  pgpass: /var/lib/postgresql/pgpass-${name}
  size_memory: true
  pg_hba: [local all all trust, host all all samenet trust, host replication all samenet trust]
  authentication: {superuser: {username: postgres, password: one}, replication: {username: replicator, password: two}}
`

const AGENT = '$(systemctl show --property=MainPID --value matriarch)'
const GUARDS = `$(pgrep --parent ${AGENT} guard-linux)`

test('on a real kernel', { skip }, async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'matriarch-kernel-'))
  const network = await Network.open()
  const running: (() => Promise<void>)[] = []
  t.after(async () => {
    for (const stop of running) await stop()
    await network.close()
    await removeTree(folder)
  })
  const [etcd] = await Etcd.create({ binary, folder, user: null }, [await network.addHost('dcs')])
  assert.ok(etcd)
  running.push(() => etcd.stop())
  await etcd.start()
  const place = await network.addHost('vm')
  const { address } = place
  const dcs = new URL(etcd.url).host
  const files = {
    [FILE]: configuration('n1', address, dcs, 'required'),
    '/etc/matriarch/n2.yml': configuration('n2', address, dcs, 'off'),
    '/etc/systemd/system/matriarch.service.d/override.conf': stepOf(
      'docs/failover-timing.md',
      '## A watchdog device',
      'ini',
    ).join(''),
    '/etc/systemd/system/matriarch.service.d/slice.conf': '[Service]\nSlice=database.slice\n',
    '/etc/systemd/system/database.slice': '[Slice]\nMemoryMax=1G\n',
  }
  const host = await EmulatedHost.create(folder, place, { archive, deb, files })
  running.push(() => host.powerOff())

  /** Polls slowly, because each probe costs the emulated host CPU time. */
  const eventually = (what: string, probe: () => Promise<boolean>): Promise<unknown> =>
    until(what, SLOW_MS, () => sleep(1000).then(() => host.endedAt !== null || probe())).then(() =>
      assert.equal(host.endedAt, null, `the host was reset before ${what}`),
    )
  const sql = async (text: string, name: Name = 'n1'): Promise<readonly unknown[]> => {
    const session = await Session.open({ host: address, port: PORTS[name].sql, user: 'postgres', password: '' }, 60_000)
    const rows = await session.query(text, [], 60_000).finally(() => session.destroy())
    return rows.flatMap((row) => Object.values(row))
  }
  const commit = (note: string, name: Name = 'n1') => sql(`INSERT INTO notes VALUES ('${note}')`, name)
  const rest = async (method: 'GET' | 'PATCH' | 'POST', path: string, body?: unknown): Promise<string> => {
    const answer = await ask(method, `http://${address}:${PORTS.n1.rest}${path}`, { body, limitMs: SLOW_MS })
    assert.equal(answer?.status, 200, answer?.text)
    return answer.text
  }
  const leader = () => etcd.get('/service/orders/leader')
  const leads = (name: Name) =>
    eventually(
      `${name} leads`,
      async () => (await leader()) === name && (await sql('SELECT pg_is_in_recovery()', name))[0] === false,
    )
  const device = (fact: string) => host.do(`cat /sys/class/watchdog/watchdog0/${fact}`)
  const deviceIs = (state: string) =>
    eventually(`the device is ${state}`, async () => (await device('state')) === state)
  const setMode = (mode: string) =>
    host.do(`sed -i "s/^watchdog:.*/watchdog: {mode: '${mode}'}/" ${FILE}; sync; systemctl reload matriarch`)
  const freeze = () => host.do(`guards=${GUARDS}; kill -STOP ${AGENT} $guards`)
  const outlives = async (timeoutS: number): Promise<void> => {
    await sleep((timeoutS + 7) * 1000)
    assert.equal(host.endedAt, null, 'the host was reset')
  }
  const isReset = async (): Promise<number> => {
    const endedAt = await until('the host is reset', SLOW_MS, () => host.endedAt)
    assert.match(host.console.slice(-2000), RESET)
    return endedAt
  }
  const step = async (title: string, work: () => Promise<void>): Promise<void> => {
    let hasPassed = false
    await t.test(title, async () => {
      await work()
      hasPassed = true
    })
    assert.ok(hasPassed, `the later cases depend on this one. The console ends with:\n${host.console.slice(-8000)}`)
  }

  await step("with the manual's lines in its unit, the agent arms softdog as the user postgres", async () => {
    await host.boot(HOST_MB)
    t.diagnostic(`Linux ${await host.do('test ! -e /dev/watchdog; uname -r')}`)
    await host.do('systemctl enable --now matriarch')
    await leads('n1')
    await deviceIs('active')
    assert.equal(await device('identity'), 'Software Watchdog')
    await eventually('it has the usual timeout', async () => (await device('timeout')) === String(TIMEOUT_S))
    assert.equal(await host.do(`ps -o user= -p ${AGENT}`), 'postgres')
    await sql('CREATE TABLE notes (note text)')
  })

  await step('size_memory obeys the limit of a parent cgroup', async () => {
    assert.equal(await host.do(`cat /proc/${AGENT}/cgroup`), '0::/database.slice/matriarch.service')
    const limits = await host.do('cd /sys/fs/cgroup/database.slice; cat memory.max matriarch.service/memory.max')
    assert.deepEqual(limits.split('\n'), [String(2 ** 30), 'max'])
    const names = ['shared_buffers', 'effective_cache_size', 'maintenance_work_mem']
    const settings = await sql(`SELECT ${names.map((name) => `current_setting('${name}') AS ${name}`).join(', ')}`)
    assert.deepEqual(settings, ['256MB', '768MB', '32MB'])
  })

  await step('a pause and a clean stop of the agent disarm the device, and the host is not reset', async () => {
    await rest('PATCH', '/config', { pause: true })
    await deviceIs('inactive')
    await rest('PATCH', '/config', { pause: null })
    await deviceIs('active')
    await host.do('systemctl stop matriarch')
    assert.equal(await device('state'), 'inactive')
    await outlives(TIMEOUT_S)
    await host.do('systemctl start matriarch')
    await leads('n1')
    await deviceIs('active')
  })

  await step(
    'with the watchdog, if the agent and the lease guard are both frozen, the kernel resets the host before the leader lock expires',
    async () => {
      await freeze()
      await commit('frozen')
      const resetAt = await isReset()
      assert.equal(await leader(), 'n1')
      await until('the lock expires', SLOW_MS, async () => (await leader()) === null)
      t.diagnostic(`the reset came ${Math.round(performance.now() - resetAt)} ms before etcd deleted the leader key`)
    },
  )

  await step(
    "after the watchdog's reset the member is the leader again, still has its last commit, and has armed the watchdog again",
    async () => {
      await host.boot(HOST_MB)
      await leads('n1')
      await deviceIs('active')
      assert.deepEqual(await sql("SELECT note FROM notes WHERE note = 'frozen'"), ['frozen'])
    },
  )

  // These settings give the longest possible peer lease, and a ttl that is long enough for an agent to start on the slow emulated host.
  const FAST = { fast_failover: true, fast_failover_timeout: 10, ttl: 300 }
  const memberKey = async (): Promise<string> => (await etcd.get('/service/orders/members/n1')) ?? ''
  const isArmed = () => eventually('it is armed', async () => /"armed": ?true/.test(await memberKey()))

  await step(
    'fast failover is not armed with watchdog.mode required, and is armed with watchdog.mode automatic',
    async () => {
      await host.do('systemd-run --unit=n2 --uid=postgres matriarch /etc/matriarch/n2.yml')
      const streams = async (): Promise<boolean> => (await sql('SELECT count(*) > 0 FROM notes', 'n2'))[0] === true
      // Meanwhile, only the agent's keepalives keep the armed device from resetting the host.
      await Promise.all([outlives(TIMEOUT_S), eventually('n2 streams', streams)])
      await rest('PATCH', '/config', FAST)
      await eventually('it says why', async () => /watchdog.mode is required/.test(await memberKey()))
      await setMode('automatic')
      await isArmed()
      await eventually('the timeout follows ttl', async () => (await device('timeout')) === String(FAST.ttl - 5))
    },
  )

  await step('an agent that was killed and comes back as a replica disarms the watchdog that it left', async () => {
    // The agent is frozen first, so that the restarted agent cannot be back before the failover.
    await host.do(`kill -STOP ${AGENT}`)
    await leads('n2')
    await host.do(`kill -KILL ${AGENT}`)
    await commit('after the failover', 'n2')
    const hasIt = "SELECT count(*) = 1 FROM notes WHERE note = 'after the failover'"
    await eventually('n1 has rejoined', async () => (await sql(hasIt))[0] === true)
    assert.equal(await device('state'), 'inactive')
    assert.match(host.console, /Disarming the watchdog \S+ which an earlier agent left armed/)
  })

  await step(
    'with fast failover the watchdog resets the host only after the peer lease has ended, and no standby is promoted beside the primary that still answers',
    async () => {
      await rest('PATCH', '/config', { ttl: 90 })
      await eventually('n1 is asked to lead', async () => {
        if ((await leader()) === 'n2') await rest('POST', '/switchover', { leader: 'n2', candidate: 'n1' })
        return true
      })
      await leads('n1')
      await isArmed()
      await deviceIs('active')
      const printed = host.console.length
      await freeze()
      const hasLogged = (pattern: RegExp): boolean => pattern.test(host.console.slice(printed))
      const leaseEnd = /no heartbeat from n1, but its PostgreSQL answers|revoked the leader key of n1/
      await eventually('the peer lease has ended', async () => hasLogged(leaseEnd))
      // n2 revokes the leader key only if a probe is answered late, which depends on this machine's speed. The test deletes the key in any case, so
      // that n2 always has to decide in an election.
      await etcd.delete('/service/orders/leader')
      await eventually('n2 waits', async () => hasLogged(/Primary \(n1\) still runs/))
      await outlives(0)
      await commit('without the leader key')
      assert.equal(await leader(), null)
      assert.deepEqual(await sql('SELECT pg_is_in_recovery()', 'n2'), [true])
      await host.do(`kill -CONT ${GUARDS}`)
      const postmaster = 'ps -o state= -p $(head -n 1 /var/lib/postgresql/15/n1/postmaster.pid)'
      await eventually('the guard has suspended PostgreSQL', async () => (await host.do(postmaster)) === 'T')
      await isReset()
    },
  )
})
