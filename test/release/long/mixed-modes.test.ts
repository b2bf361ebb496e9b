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

const TODAY = "today's build"
const MODES = {
  off: {},
  quorum: { synchronous_mode: 'quorum' },
  strict: { synchronous_mode: true, synchronous_mode_strict: true },
}
/** test/patroni has the other modes beside Patroni. */
const MIXTURES = [
  ['Patroni', 'strict'],
  [PREVIOUS_RELEASE, 'off'],
  [PREVIOUS_RELEASE, 'quorum'],
  [PREVIOUS_RELEASE, 'strict'],
] as const

/** Waits until all running members stream, and the `sync` key and PostgreSQL name the same standbys. */
async function settled(both: SideBySide, mode: string): Promise<void> {
  const leader = await both.cluster.healthy(HEAL_MS)
  if (mode === 'off') return
  const count = mode === 'quorum' ? both.cluster.members.filter(({ isRunning }) => isRunning).length - 1 : 1
  await until('synchronous replication has settled', HEAL_MS, async () => {
    const key = await both.document('sync')
    const rows = await leader.sql(
      "SELECT application_name AS name FROM pg_stat_replication WHERE sync_state IN ('sync', 'quorum') ORDER BY 1",
    )
    assert.deepEqual(
      [key['leader'], String(key['sync_standby']).split(',').sort()],
      [leader.name, rows.map(({ name }) => name)],
    )
    return rows.length === count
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

async function loseHost(both: SideBySide, mode: string, leader: Member): Promise<Member> {
  if (mode !== 'off') return both.losesLead(leader, () => leader.killHost())
  // With asynchronous replication only the rows that the standbys had received must survive, so later rows are allowed to be missing.
  return both.losesLead(leader, () => replicated(both.cluster, leader, HEAL_MS).then(() => leader.killHost()), 1)
}

for (const [other, mode] of MIXTURES)
  for (const [first, second] of [
    [TODAY, other],
    [other, TODAY],
  ] as const)
    test(`synchronous mode ${mode}: after a switchover from ${first} to ${second} the new leader's host is lost, and no commit that this mode must keep is lost`, {
      skip: other === PREVIOUS_RELEASE && lacksCommit(other),
    }, async (t) => {
      const timing = { ...SHORT_LEASE, loopWait: 1 }
      const both = await SideBySide.start('mmm', { dcs: MODES[mode], timing, begin: async () => null })
      const { cluster } = both
      t.after(() => cluster.destroy())
      try {
        // In quorum mode the two replicas at the failover run different agents, so that both agents take part in the election. In the other modes
        // both replicas run the first agent, so that it takes over.
        await start(both, mode, [first, second, mode === 'quorum' ? second : first])
        const next = await both.losesLead(cluster.member('n1'), () => both.switchTo(cluster.member('n2')))
        await settled(both, mode)
        await loseHost(both, mode, next)
        await settled(both, mode)
        assertNoBug(cluster)
      } catch (error) {
        throw withLogs(error, cluster)
      }
    })
