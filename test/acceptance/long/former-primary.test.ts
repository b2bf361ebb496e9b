import assert from 'node:assert/strict'
import { existsSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { after, before } from 'node:test'
import { Cluster } from '../../harness/cluster.ts'
import { processTitle, signalAll } from '../../harness/processes.ts'
import { giveTo, serverUser } from '../../harness/server-user.ts'
import { until } from '../../harness/wait.ts'
import { loseLeader } from '../../support/lost-host.ts'
import { interceptProgram } from '../../support/programs.ts'
import { story } from '../../support/story.ts'

const LIMIT_MS = 90_000
const LEFTOVER = 'base/1/100000'
let cluster: Cluster

before(async () => {
  cluster = await Cluster.create({
    checkout: process.cwd(),
    scope: 'suspect',
    purpose: 'suspect',
    members: ['n1', 'n2'],
    timing: { ttl: 20, loopWait: 1, retryTimeout: 5 },
    dcs: { postgresql: { use_pg_rewind: false } },
  })
  await cluster.bootstrap(LIMIT_MS)
})
after(() => cluster?.destroy())

story(
  'without use_pg_rewind, a crashed former primary with a relation file that the new primary lacks is reinitialized automatically, and its old data directory is kept',
  () => cluster,
  async () => {
    const old = await cluster.healthy(LIMIT_MS)
    const next = cluster.members.find((one) => one !== old)
    await loseLeader(cluster, old)
    writeFileSync(join(old.dataDir, LEFTOVER), Buffer.alloc(8192, 1))
    giveTo(serverUser(), join(old.dataDir, LEFTOVER))
    await until('the other is promoted', LIMIT_MS, async () => (await next?.report())?.role === 'primary')
    await old.start()
    assert.equal(await cluster.healthy(LIMIT_MS), next)
    const parent = dirname(old.dataDir)
    const holders = readdirSync(parent).filter((name) => existsSync(join(parent, name, LEFTOVER)))
    assert.match(holders.join(), /^[^,]+\.kept-[^,]+$/)
    assert.doesNotMatch(old.logSince(), /crash recovery in a single user mode/)
  },
)

story(
  'if the agent is killed while PostgreSQL replays the WAL of a crashed former primary, PostgreSQL exits by itself, and the restarted agent starts it as a standby',
  () => cluster,
  async () => {
    const old = await cluster.healthy(LIMIT_MS)
    const next = cluster.members.find((one) => one !== old)
    await loseLeader(cluster, old)
    await until('the other is promoted', LIMIT_MS, async () => (await next?.report())?.role === 'primary')
    const replay = join(old.folder, 'replay.pid')
    interceptProgram(cluster, old, 'postgres', [
      `case "$*" in *hot_standby=off*) echo $$ > ${replay}; kill -9 $PPID ;; esac`,
    ])
    await old.start()
    await until('the agent is killed', LIMIT_MS, () => !old.isRunning)
    const pid = Number(readFileSync(replay, 'utf8'))
    await until('the replay has ended', LIMIT_MS, () => !processTitle(pid))
    await old.start()
    await until('it runs as a standby', LIMIT_MS, async () => (await old.report())?.state === 'running')
    assert.deepEqual(await old.sql('SELECT pg_is_in_recovery() AS standby'), [{ standby: true }])
  },
)

story(
  "if the primary's agent is killed and restarted after its data directory was moved, the old postmaster has exited by the time another member takes writes",
  () => cluster,
  async () => {
    const old = await cluster.healthy(LIMIT_MS)
    const pid = old.postmasterPid() ?? assert.fail('no postmaster')
    old.signalAgent('SIGKILL')
    await old.agentEnd()
    renameSync(old.dataDir, `${old.dataDir}.moved`)
    try {
      await old.start()
      await cluster.writable(LIMIT_MS, { otherThan: old })
      assert.equal(processTitle(pid), '')
    } finally {
      if (processTitle(pid) !== '') signalAll([pid], 'SIGQUIT')
    }
    await cluster.healthy(LIMIT_MS)
  },
)
