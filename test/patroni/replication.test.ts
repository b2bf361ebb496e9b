import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { until } from '../harness/wait.ts'
import { assertNoBug, timeline } from '../support/looks.ts'
import { BOTH_KINDS, HEAL_MS, SideBySide } from '../support/side-by-side.ts'
import { testStore } from '../support/store.ts'
import { story } from '../support/story.ts'

let both: SideBySide
const told = (title: string, tell: () => Promise<void>): void => story(title, () => both.cluster, tell, 4 * HEAL_MS)

before(async () => {
  both = await SideBySide.start('mpm', {
    timing: { ttl: 60, loopWait: 1, retryTimeout: 10 },
    dcs: { postgresql: { use_pg_rewind: true, parameters: { wal_level: 'logical' } } },
  })
})

after(() => both?.cluster.destroy())

told(
  'with the tag replicatefrom a Patroni member can stream from a Matriarch replica, and a Matriarch member from a Patroni replica',
  async () => {
    const { other, third } = await both.ledBy('matriarch')
    for (const [member, source] of [
      [other, third],
      [third, other],
    ] as const) {
      await both.tag(member, { replicatefrom: source.name })
      const sql = 'SELECT 1 FROM pg_replication_slots WHERE active AND slot_name = $1'
      await until(
        `${member.name} streams from ${source.name}`,
        HEAL_MS,
        async () => (await source.sql(sql, [member.name])).length === 1,
      )
      await both.tag(member, {})
      await both.cluster.healthy(HEAL_MS)
    }
  },
)

for (const kind of BOTH_KINDS) {
  told(
    `a leader that ${kind} runs refuses a switchover to a member that runs the other agent and has the tag nofailover or failover_priority 0`,
    async () => {
      const { leader, other } = await both.ledBy(kind)
      for (const tags of [{ nofailover: true }, { failover_priority: 0 }]) {
        await both.tag(other, tags)
        const answer = await leader.rest('POST', '/switchover', { leader: leader.name, candidate: other.name }, HEAL_MS)
        assert.deepEqual(
          [answer?.status, answer?.text],
          [412, 'switchover is not possible: no good candidates have been found'],
        )
      }
      await both.tag(other, {})
    },
  )

  told(
    `in a failover, a member that ${kind} runs wins against a member that runs the other agent and has a lower failover_priority`,
    async () => {
      const { leader, other, third } = await both.ledBy('matriarch')
      const [high, low] = kind === 'patroni' ? [other, third] : [third, other]
      await Promise.all([both.tag(high, { failover_priority: 5 }), both.tag(low, { failover_priority: 1 })])
      assert.equal(await both.losesLead(leader, () => leader.stop(HEAL_MS)), high)
      await Promise.all([both.tag(high, {}), both.tag(low, {})])
    },
  )
}

told(
  'permanent slots survive changes of leader between Patroni and Matriarch, and their reader gets each change once',
  async () => {
    const { cluster } = both
    const { leader, other, third } = await both.ledBy('matriarch')
    await leader.sql('CREATE TABLE changes (name text)')
    await both.configure({
      slots: { kept: { type: 'physical' }, log1: { type: 'logical', database: 'postgres', plugin: 'test_decoding' } },
    })
    const allHave = async (count: number, lsn: unknown): Promise<void> => {
      const sql =
        "SELECT 1 FROM pg_replication_slots WHERE slot_name = 'kept' OR slot_name = 'log1' AND confirmed_flush_lsn >= $1"
      for (const member of cluster.members)
        await until(
          `${member.name} has ${count} slots`,
          HEAL_MS,
          async () => (await member.sql(sql, [lsn])).length === count,
        )
    }
    await allHave(2, '0/0')
    for (const next of [other, third, leader]) {
      await (await cluster.healthy(HEAL_MS)).sql('INSERT INTO changes VALUES ($1)', [next.name])
      await both.switchTo(next)
      const rows = await next.sql("SELECT lsn::text, data FROM pg_logical_slot_get_changes('log1', NULL, NULL)")
      assert.deepEqual(
        rows.map(({ data }) => String(data)).filter((line) => line.includes('changes')),
        [`table public.changes: INSERT: name[text]:'${next.name}'`],
      )
      await allHave(2, rows.at(-1)?.['lsn'])
    }
    await both.configure({ slots: null })
    await allHave(0, '0/0')
    assert.doesNotMatch(third.logSince(), /requires "hot_standby_feedback"|hot_standby_feedback is off/)
  },
)

const skip = testStore() === 'etcd3' ? false : 'the lab writes keys into etcd v3 only'

test('a Patroni member can follow and later become the leader after a Matriarch promotion has skipped timeline IDs', {
  skip,
}, async () => {
  const { cluster } = both
  const { leader, other, third } = await both.ledBy('matriarch')
  const reserved = (await timeline(leader)) + 3
  await both.tag(other, { nofailover: true })
  await leader.killHost()
  await cluster.stores[0]?.put(
    cluster.key('status'),
    JSON.stringify({ ...(await both.document('status')), timeline: reserved }),
  )
  for (const key of [`members/${leader.name}`, 'leader']) await cluster.store.delete(cluster.key(key))
  await cluster.writable(HEAL_MS)
  await both.tag(other, {})
  await leader.start()
  for (const [i, next] of [third, other, leader].entries()) {
    await both.switchTo(next)
    await until(`${next.name} is on its timeline`, HEAL_MS, async () => (await timeline(next)) === reserved + 1 + i)
    await until('the history names it', HEAL_MS, async () =>
      new RegExp(`^${reserved + i}\\t.*\\t${next.name}$`, 'm').test(
        await both.order('patroni', 'history', '-f', 'tsv'),
      ),
    )
  }
  assertNoBug(cluster)
})
