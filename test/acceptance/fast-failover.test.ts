import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before } from 'node:test'
import { CLIENT_TIMEOUTS } from '../../src/agent/init/summary.ts'
import { Cluster } from '../harness/cluster.ts'
import { ctl } from '../harness/ctl.ts'
import { armedPrimary, isArmed } from '../harness/fast-failover.ts'
import { dualWriteMs } from '../harness/ledger.ts'
import { type Member, SUPERUSER } from '../harness/member.ts'
import { signalAll } from '../harness/processes.ts'
import { sleep, until } from '../harness/wait.ts'
import { assertNoBug, assertNothingLost } from '../support/looks.ts'
import { postgresBinDir } from '../support/postgres.ts'
import { testStore } from '../support/store.ts'
import { story, withLogs } from '../support/story.ts'
import { backElsewhere, whileWriting } from '../support/writing.ts'

/** The ttl is so long that a test would time out if its failover waited for the DCS lease to expire. */
const TIMING = { ttl: 120, loopWait: 2, retryTimeout: 20 }
const LIMIT_MS = 60_000
/** The `fast_failover_timeout`: twice the default, because the machine runs other tests too. */
const TIMEOUT_MS = 3000

const binDir = await postgresBinDir()
let cluster: Cluster
const told = (title: string, tell: () => Promise<void>): void => story(title, () => cluster, tell)

const armed = (): Promise<Member> => armedPrimary(cluster, LIMIT_MS)
const replicasOf = (primary: Member): readonly Member[] => cluster.members.filter((member) => member !== primary)
const isSuspended = (pid: number | null): boolean => readFileSync(`/proc/${pid}/stat`, 'latin1').includes(') T ')
const said = async (command: string): Promise<string> => (await ctl(cluster, [command])).stdout.replace(/\s+/g, ' ')

/** Connects with libpq and the timeouts that `matriarch init` recommends. */
function connects(members: readonly Member[]): boolean {
  const servers = members.map(({ server }) => server)
  const list = (key: 'host' | 'port'): string => `${key}=${servers.map((server) => server[key]).join()}`
  const conninfo = `${list('host')} ${list('port')} user=postgres target_session_attrs=read-write ${CLIENT_TIMEOUTS}`
  const env = { ...process.env, PGPASSWORD: SUPERUSER.password }
  return spawnSync(join(binDir, 'psql'), ['-Xc', 'SELECT', conninfo], { env, timeout: LIMIT_MS }).status === 0
}

async function assertReplaced(
  lose: (primary: Member) => void | Promise<void>,
  bringBack: (old: Member) => Promise<void>,
): Promise<void> {
  const old = await armed()
  await until('a standby is synchronous', LIMIT_MS, async () =>
    (await cluster.rows()).some(({ role }) => role === 'sync_standby'),
  )
  // Waits once more until fast failover is active: on a loaded machine a late heartbeat may have disarmed it while the writer started.
  const loseArmed = async (): Promise<void> => {
    assert.equal(await armed(), old)
    await lose(old)
  }
  const { writer, since } = await whileWriting(cluster, loseArmed, backElsewhere(old.name, LIMIT_MS))
  const next = await cluster.writable(LIMIT_MS, { otherThan: old })
  assert.equal(dualWriteMs(writer.acknowledged, old.name, next.name, since), 0)
  await bringBack(old)
  assertNothingLost(await writer.account())
}

before(async () => {
  cluster = await Cluster.create({
    checkout: process.cwd(),
    store: testStore(),
    storeOutages: true,
    scope: 'fast',
    members: ['n1', 'n2', 'n3'],
    timing: TIMING,
    purpose: 'fast',
    dcs: { synchronous_mode: true, fast_failover: true, fast_failover_timeout: TIMEOUT_MS / 1000 },
  })
  for (const { config } of cluster.members) {
    const access = { authentication: { username: 'admin', password: 'its own' }, allowlist_include_members: true }
    Object.assign(config['restapi'] as object, access)
  }
  try {
    await cluster.bootstrap(LIMIT_MS)
  } catch (error) {
    throw withLogs(error, cluster)
  }
})

after(() => cluster?.destroy())

told(
  "status says that fast failover is active, and replicas refuse a heartbeat that is sent without the REST API's password",
  async () => {
    const primary = await armed()
    await until('status says so', LIMIT_MS, async () => (await said('status')).includes('fast failover is active'))
    await until('doctor shows the silences', LIMIT_MS, async () =>
      /longest silence [\d.]+ s in /.test(await said('doctor')),
    )
    const metrics = await primary.rest('GET', '/metrics', undefined, LIMIT_MS)
    assert.match(metrics?.text ?? '', /^matriarch_heartbeat_longest_silence_seconds\{/m)
    for (const replica of replicasOf(primary))
      assert.equal((await replica.rest('POST', '/peer-lease', { kind: 'heartbeat' }))?.status, 401)
  },
)

told(
  'a primary whose host freezes is replaced long before ttl without losing a commit, and matriarchctl why names the member that revoked its leader key',
  async () => {
    await assertReplaced(
      (primary) => primary.freezeHost(),
      async (old) => {
        await old.killHost()
        assert.match(await said('why'), new RegExp(`Fast failover: n\\d revoked the leader lock of ${old.name} after`))
        await old.start()
      },
    )
  },
)

told(
  "when the primary's agent freezes, its server is suspended before a replica is promoted, and is killed when the agent runs again",
  async () => {
    await assertReplaced(
      (primary) => primary.signalAgent('SIGSTOP'),
      async (old) => {
        const postmaster = old.postmasterPid()
        assert.ok(isSuspended(postmaster))
        assert.ok(readFileSync('docs/quick-start.md', 'utf8').includes(CLIENT_TIMEOUTS))
        await until('a client that tries it first reaches the new primary', LIMIT_MS, () =>
          connects([old, ...replicasOf(old)]),
        )
        old.signalAgent('SIGCONT')
        assert.notEqual(await armed(), old)
        assert.notEqual(old.postmasterPid(), postmaster)
      },
    )
  },
)

told(
  'when a process of the primary crashes and crash recovery would have much WAL to replay, the synchronous standby takes over',
  async () => {
    const primary = await armed()
    await primary.sql('CHECKPOINT')
    await primary.sql("SELECT pg_logical_emit_message(true, 'ballast', repeat('x', 32 * 1024 * 1024))")
    const pidOf = async (type: string): Promise<number> =>
      Number((await primary.sql(`SELECT pid FROM pg_stat_activity WHERE backend_type = '${type}'`))[0]?.['pid'])
    const [checkpointer, walWriter] = [await pidOf('checkpointer'), await pidOf('walwriter')]
    await assertReplaced(
      async () => {
        // On a fast machine crash recovery would end before the agent has decided on a failover. Suspending the WAL writer delays the recovery,
        // because the postmaster first waits 5 s for that process to exit.
        process.kill(walWriter, 'SIGSTOP')
        await until('the WAL writer is suspended', LIMIT_MS, () => isSuspended(walWriter))
        process.kill(checkpointer, 'SIGKILL')
        await until('the agent decides', LIMIT_MS, () =>
          /crash recovery has \d+ MB of WAL to replay, failing over/.test(primary.logSince()),
        )
        signalAll([walWriter], 'SIGCONT')
      },
      async () => void (await armed()),
    )
  },
)

told('the primary keeps taking writes while the DCS is frozen for longer than fast_failover_timeout', async () => {
  const primary = await armed()
  cluster.store.freeze()
  try {
    await sleep(TIMEOUT_MS + 500)
    await primary.sql('CREATE TABLE during_the_stall ()')
  } finally {
    cluster.store.thaw()
  }
  assert.equal(await armed(), primary)
})

told(
  "if the primary's agent is killed and no replica revokes its leader key, its server is suspended, and the restarted agent resumes that server",
  async () => {
    const primary = await armed()
    const postmaster = primary.postmasterPid()
    const [voter] = replicasOf(primary)
    primary.signalAgent('SIGKILL')
    voter?.signalAgent('SIGSTOP')
    await until('the server is suspended', LIMIT_MS, () => isSuspended(postmaster))
    await primary.start()
    // On a loaded machine the new agent may need more than 5 s to start. It then resumes the server only after every member has answered.
    const isWaiting = (): boolean => primary.logSince().includes('the DCS may have been restored')
    await until('it has disarmed', LIMIT_MS, () => isWaiting() || !isSuspended(postmaster))
    voter?.signalAgent('SIGCONT')
    await until('it is resumed', LIMIT_MS, () => !isSuspended(postmaster))
    assert.equal(await armed(), primary)
    assert.equal(primary.postmasterPid(), postmaster)
  },
)

told(
  "SIGURG, which a package upgrade sends, disarms fast failover, so that the primary's agent can then be killed without a failover",
  async () => {
    const primary = await armed()
    assert.ok(isArmed(primary))
    primary.signalAgent('SIGURG')
    await until('it is disarmed', LIMIT_MS, () => !isArmed(primary))
    primary.signalAgent('SIGKILL')
    await sleep(TIMEOUT_MS + 500)
    await primary.sql('CREATE TABLE between_two_agents ()')
    await primary.start()
    assert.equal(await armed(), primary)
  },
)

told(
  "after the replicas' agents get SIGURG, as in a package upgrade, the primary keeps taking writes while those agents and the DCS are down",
  async () => {
    const primary = await armed()
    const replicas = replicasOf(primary)
    cluster.store.freeze()
    try {
      for (const replica of replicas) replica.signalAgent('SIGURG')
      await until('it is disarmed', LIMIT_MS, () => !isArmed(primary))
      for (const replica of replicas) replica.signalAgent('SIGKILL')
      await sleep(TIMEOUT_MS + 500)
      assert.ok(!isSuspended(primary.postmasterPid()))
      await primary.sql('CREATE TABLE without_voters ()')
    } finally {
      cluster.store.thaw()
    }
    await cluster.revive()
    assert.equal(await armed(), primary)
  },
)

told(
  "in a paused cluster the primary's agent can be stopped, and its server keeps taking writes beyond fast_failover_timeout",
  async () => {
    const primary = await armed()
    assert.equal((await ctl(cluster, ['pause', cluster.scope, '--wait'])).code, 0)
    assert.equal((await primary.stop(LIMIT_MS))?.code, 0)
    await sleep(TIMEOUT_MS + 500)
    await primary.sql('CREATE TABLE without_an_agent ()')
    assertNoBug(cluster)
  },
)
