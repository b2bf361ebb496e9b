import assert from 'node:assert/strict'
import { after, before } from 'node:test'
import type { Member } from '../harness/member.ts'
import { until } from '../harness/wait.ts'
import { assertNoBug } from '../support/looks.ts'
import { loseLeader } from '../support/lost-host.ts'
import { BOTH_KINDS, HEAL_MS, SHORT_LEASE, SideBySide } from '../support/side-by-side.ts'
import { story } from '../support/story.ts'

let both: SideBySide
const told = (title: string, tell: () => Promise<void>): void => story(title, () => both.cluster, tell, 4 * HEAL_MS)

before(async () => {
  both = await SideBySide.start('mpm', { timing: { ...SHORT_LEASE, loopWait: 1 } })
})

after(() => both?.cluster.destroy())

/** Waits until the `sync` key and PostgreSQL name the same standbys: `only` if it is given, and otherwise all. */
async function synchronous(state: 'sync' | 'quorum', only?: Member): Promise<void> {
  const leader = await both.cluster.healthy(HEAL_MS)
  const names = (only ? [only] : both.cluster.members.filter((one) => one !== leader)).map(({ name }) => name)
  await until(`${names.join()} are ${state}`, HEAL_MS, async () => {
    const key = await both.document('sync')
    assert.deepEqual([key['leader'], String(key['sync_standby']).split(',').sort()], [leader.name, names])
    const rows = await leader.sql(
      'SELECT application_name AS name FROM pg_stat_replication WHERE sync_state = $1 ORDER BY 1',
      [state],
    )
    assert.deepEqual(
      rows.map(({ name }) => name),
      names,
    )
    return true
  })
}

const MODES = [
  { title: 'quorum', mode: 'quorum', count: 1 },
  { title: 'two synchronous standbys', mode: true, count: 2 },
] as const

for (const { title, mode, count } of MODES) {
  const state = mode === 'quorum' ? 'quorum' : 'sync'
  for (const kind of BOTH_KINDS) {
    told(
      `${title}, led by ${kind}: no row is lost when the leader's host is killed, in a switchover, or when its agent stops`,
      async () => {
        await both.configure({ synchronous_mode: mode, synchronous_node_count: count })
        const { leader } = await both.ledBy(kind)
        await synchronous(state)
        const next = await both.losesLead(leader, () => loseLeader(both.cluster, leader))
        await synchronous(state)
        await both.losesLead(next, () => both.switchTo(leader))
        await synchronous(state)
        await both.losesLead(leader, () => leader.stop(HEAL_MS))
        await synchronous(state)
      },
    )
  }
}

for (const kind of BOTH_KINDS) {
  told(
    `a leader that ${kind} runs does not use a member with the tag nosync as a synchronous standby, although that member runs the other agent`,
    async () => {
      await both.configure({ synchronous_mode: true, synchronous_node_count: 2 })
      const { other, third } = await both.ledBy(kind)
      await synchronous('sync')
      await both.tag(other, { nosync: true })
      await synchronous('sync', third)
      await both.tag(other, {})
      assertNoBug(both.cluster)
    },
  )
}
