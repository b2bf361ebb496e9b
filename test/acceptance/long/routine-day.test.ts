// Routine work leaves no problem behind: each test runs `status` once, as soon as the work is done, and expects a clean result.
import assert from 'node:assert/strict'
import { after, before } from 'node:test'
import { Cluster } from '../../harness/cluster.ts'
import { ctl } from '../../harness/ctl.ts'
import type { Member } from '../../harness/member.ts'
import { command as shell } from '../../harness/shell.ts'
import { until } from '../../harness/wait.ts'
import { Writer } from '../../harness/writer.ts'
import { assertNothingLost } from '../../support/looks.ts'
import { folderIn, onOwnHost } from '../../support/own-host.ts'
import { withoutPgBackRest } from '../../support/pgbackrest.ts'
import { healed, namesFirst, readStatus } from '../../support/single-faults.ts'
import { story } from '../../support/story.ts'

const LIMIT_MS = 240_000

let cluster: Cluster
let writer: Writer

const folder = (name: string): string => folderIn(cluster, name)

before(async () => {
  assert.equal(withoutPgBackRest(process.env['PGBIN']), false)
  cluster = await Cluster.create({
    checkout: process.cwd(),
    store: 'raft',
    scope: 'routine',
    members: ['n1', 'n2', 'n3'],
    timing: { ttl: 30, loopWait: 2, retryTimeout: 10 },
    purpose: 'routine-day',
    dcs: { synchronous_mode: 'quorum', synchronous_mode_strict: true },
  })
  for (const member of cluster.members) onOwnHost(cluster, member)
  await cluster.bootstrap(LIMIT_MS)
  await healed(cluster)
  writer = await Writer.start(cluster, { everyMs: 50 })
})

after(async () => {
  await writer?.stop()
  await cluster?.destroy()
})

async function run(...args: readonly string[]): Promise<void> {
  const { code, stdout, stderr } = await ctl(cluster, args, { stdin: 'y\n', limitMs: LIMIT_MS })
  assert.equal(code, 0, stdout + stderr)
  assert.doesNotMatch(stdout, /Problem of/)
}

/** The codes that a member's journal has last recorded as its problems. */
async function journalledProblems(member: Member): Promise<string> {
  const answer = await member.rest('GET', '/journal?limit=1000', undefined, LIMIT_MS)
  assert.equal(answer?.status, 200, answer?.text)
  return [...answer.text.matchAll(/"codes":\[(.*?)\]/g)].at(-1)?.[1] ?? ''
}

function routine(title: string, work: () => Promise<void>): void {
  const tell = async (): Promise<void> => {
    await work()
    const { exit, text } = await readStatus(cluster)
    assert.equal(exit, 0, text)
    for (const member of cluster.members.filter(({ isRunning }) => isRunning))
      assert.equal(await journalledProblems(member), '', member.name)
  }
  story(title, () => cluster, tell, 2 * LIMIT_MS)
}

routine('no problem is reported after a switchover', () => run('switchover', '--force'))

routine('no problem is reported after a rolling restart', async () => {
  const before = cluster.members.map((member) => member.postmasterPid())
  await run('restart', cluster.scope, 'n1', 'n2', 'n3', '--rolling', '--force')
  for (const member of cluster.members) assert.ok(!before.includes(member.postmasterPid()), member.name)
})

routine('no problem is reported after a member is added', async () => {
  await onOwnHost(cluster, await cluster.addMember('n4')).start()
  await cluster.healthy(LIMIT_MS)
})

routine('no problem is reported after a member is stopped and removed from the Raft group', async () => {
  const leaving = cluster.member('n4')
  await leaving.stop(LIMIT_MS)
  await run('raft', 'remove', (leaving.config['raft'] as { self_addr: string }).self_addr)
})

routine('no problem is reported after backups --setup', () =>
  run('backups', '--setup', folder('repository'), '--config-dir', folder('etc-n1')),
)

routine('no problem is reported after a switchover with backups set up, and no commit has been lost', async () => {
  await run('switchover', '--force')
  const leader = await cluster.writable(LIMIT_MS)
  await until('the new primary takes commits', LIMIT_MS, () => leader.sql('SELECT txid_current()'))
  await writer.stop()
  assertNothingLost(await writer.account())
})

story(
  "status reports a read-only backup repository with pgBackRest's error message, even if the server log lacks that message",
  () => cluster,
  async () => {
    const [leader] = await healed(cluster)
    // This keeps the archiving error out of the server log. The agent cannot read it either when the log goes to journald or a container runtime.
    await run('edit-config', '--force', '--pg', 'log_min_messages=fatal')
    await until('the log is quiet', LIMIT_MS, async () =>
      JSON.stringify(await leader.sql('SHOW log_min_messages')).includes('fatal'),
    )
    await shell(['chmod', '-R', 'a-w', folder('repository')])
    try {
      await leader.sql('SELECT txid_current(), pg_switch_wal()')
      await namesFirst(cluster, /WAL is not archived.*in a test write: ERROR.*Permission denied.*Repair the archive/)
    } finally {
      await shell(['chmod', '-R', 'u+w', folder('repository')])
    }
    await leader.sql('SELECT txid_current(), pg_switch_wal()')
    await healed(cluster)
  },
  2 * LIMIT_MS,
)
