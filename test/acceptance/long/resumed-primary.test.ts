import assert from 'node:assert/strict'
import { after, before } from 'node:test'
import { DCS_RESTORE_MIN_MS } from '../../../src/ha/fast-failover/timing.ts'
import { Cluster } from '../../harness/cluster.ts'
import { armedPrimary } from '../../harness/fast-failover.ts'
import { isStopped } from '../../harness/processes.ts'
import { sleep, until } from '../../harness/wait.ts'
import { Writer } from '../../harness/writer.ts'
import { assertNothingLost } from '../../support/looks.ts'
import { story } from '../../support/story.ts'

const LIMIT_MS = 90_000
/** The guard kills a server that has been suspended for this long. */
const TTL_MS = 60_000
const RETRY_TIMEOUT_MS = 10_000

let cluster: Cluster

before(async () => {
  cluster = await Cluster.create({
    checkout: process.cwd(),
    store: 'raft',
    scope: 'resumed',
    members: ['n1', 'n2', 'n3'],
    timing: { ttl: TTL_MS / 1000, loopWait: 10, retryTimeout: RETRY_TIMEOUT_MS / 1000 },
    purpose: 'resumed',
    dcs: { synchronous_mode: 'quorum', fast_failover: true, fast_failover_timeout: 2 },
  })
  await cluster.bootstrap(LIMIT_MS)
})

after(() => cluster?.destroy())

story(
  'a restarted agent keeps its suspended primary for longer than retry_timeout while a member does not answer, and then resumes it',
  () => cluster,
  async () => {
    const writer = await Writer.start(cluster, { everyMs: 50 })
    const primary = await armedPrimary(cluster, LIMIT_MS)
    const [killed = assert.fail(), slow = assert.fail()] = cluster.members.filter((one) => one !== primary)
    const postmaster = primary.postmasterPid() ?? assert.fail()
    slow.signalAgent('SIGSTOP')
    for (const member of [killed, primary]) member.signalAgent('SIGKILL')
    await until('PostgreSQL is suspended', LIMIT_MS, () => isStopped(postmaster))
    await sleep(DCS_RESTORE_MIN_MS)
    await Promise.all([killed, primary].map((member) => member.agentEnd().then(() => member.start())))
    await until('the agent waits for the member', LIMIT_MS, () =>
      primary.logSince().includes(`PostgreSQL stays suspended, and waits for ${slow.name}`),
    )
    await sleep(2 * RETRY_TIMEOUT_MS)
    assert.ok(isStopped(postmaster))
    const since = performance.now()
    slow.signalAgent('SIGCONT')
    await until('commits resume', LIMIT_MS, () => writer.firstWrite(null, since))
    assert.equal(primary.postmasterPid(), postmaster)
    assert.equal(await cluster.writable(LIMIT_MS), primary)
    await writer.stop()
    assertNothingLost(await writer.account())
  },
  3 * LIMIT_MS,
)
