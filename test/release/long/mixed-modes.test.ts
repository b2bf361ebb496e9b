// Clusters that mix the current build with Patroni or with the last release. One agent leads before the switchover, the other before the failover.
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { buildRelease, lacksCommit, PREVIOUS_RELEASE } from '../../harness/checkouts.ts'
import type { Member } from '../../harness/member.ts'
import { until } from '../../harness/wait.ts'
import { assertNoBug } from '../../support/looks.ts'
import { HEAL_MS, SHORT_LEASE, SideBySide } from '../../support/side-by-side.ts'
import { withLogs } from '../../support/story.ts'
import { replicated } from '../../support/writing.ts'
import { loseHost } from '../conversion.ts'

const TODAY = "today's build"
const MODES = {
  off: {},
  strict: { synchronous_mode: true, synchronous_mode_strict: true },
}
/** test/patroni has the other modes beside Patroni, and fast-failover.test.ts has quorum commit beside the last release. */
const MIXTURES = [
  ['strict', TODAY, 'Patroni'],
  ['strict', 'Patroni', TODAY],
  ['strict', TODAY, PREVIOUS_RELEASE],
  ['strict', PREVIOUS_RELEASE, TODAY],
  ['off', PREVIOUS_RELEASE, TODAY],
] as const

/** Waits until all running members stream, and the `sync` key and PostgreSQL name the same standbys. */
async function settled(both: SideBySide, mode: string): Promise<void> {
  const leader = await both.cluster.healthy(HEAL_MS)
  if (mode === 'off') return
  await until('synchronous replication has settled', HEAL_MS, async () => {
    const key = await both.document('sync')
    const rows = await leader.sql("SELECT application_name AS name FROM pg_stat_replication WHERE sync_state = 'sync'")
    assert.deepEqual([key['leader'], [key['sync_standby']]], [leader.name, rows.map(({ name }) => name)])
    return rows.length === 1
  })
}

/** Starts the members in turn, so that the first leads and the second is its synchronous standby. */
async function start(both: SideBySide, mode: string, agents: readonly string[]): Promise<void> {
  const { cluster, patroni } = both
  const release = join(cluster.folder, 'release')
  if (agents.includes(PREVIOUS_RELEASE)) await buildRelease(PREVIOUS_RELEASE, release)
  for (const [i, member] of cluster.members.entries()) {
    if (agents[i] === 'Patroni') patroni.assign(member, 'patroni')
    if (agents[i] === PREVIOUS_RELEASE) member.useAgent([join(release, 'bin/matriarch'), '{cfg}'])
    await member.start()
    await (i === 0 ? cluster.healthy(HEAL_MS) : settled(both, mode))
  }
}

async function failOver(both: SideBySide, mode: string, leader: Member): Promise<Member> {
  const lose = (): Promise<void> => loseHost(both.cluster, leader)
  if (mode !== 'off') return both.losesLead(leader, lose)
  // With asynchronous replication only the rows that the standbys had received must survive, so later rows are allowed to be missing.
  return both.losesLead(leader, () => replicated(both.cluster, leader, HEAL_MS).then(lose), 1)
}

for (const [mode, first, second] of MIXTURES)
  test(`synchronous mode ${mode}: after a switchover from ${first} to ${second} the new leader's host is lost, and no commit that this mode must keep is lost`, {
    skip: (first === PREVIOUS_RELEASE || second === PREVIOUS_RELEASE) && lacksCommit(PREVIOUS_RELEASE),
  }, async (t) => {
    const timing = { ...SHORT_LEASE, loopWait: 1 }
    const both = await SideBySide.start('mmm', { dcs: MODES[mode], timing, begin: async () => null })
    const { cluster } = both
    t.after(() => cluster.destroy())
    try {
      // Without a mode the two replicas at the failover run different agents, so that both agents take part in the election. In strict mode
      // both replicas run the first agent, so that it takes over.
      await start(both, mode, [first, second, mode === 'off' ? second : first])
      const next = await both.losesLead(cluster.member('n1'), () => both.switchTo(cluster.member('n2')))
      await settled(both, mode)
      await failOver(both, mode, next)
      await settled(both, mode)
      assertNoBug(cluster)
    } catch (error) {
      throw withLogs(error, cluster)
    }
  })
