import assert from 'node:assert/strict'
import { after, before } from 'node:test'
import { ctl } from '../harness/ctl.ts'
import { longestGap, reigns } from '../harness/ledger.ts'
import { DEFAULT_REPLICATION, type Member } from '../harness/member.ts'
import type { Kind } from '../harness/patroni.ts'
import { until } from '../harness/wait.ts'
import { Writer } from '../harness/writer.ts'
import { assertFailsOver, assertUnnoticed, quorumInForce, storedMode } from '../release/conversion.ts'
import { assertNoBug, assertNothingLost, timeline } from '../support/looks.ts'
import { HEAL_MS, SideBySide } from '../support/side-by-side.ts'
import { story } from '../support/story.ts'
import { backElsewhere, whileWriting } from '../support/writing.ts'

let both: SideBySide
/** Six agents are started and ended one after the other, and each has to load Python or Node.js first. */
const LIMIT_MS = 400_000
const told = (title: string, tell: () => Promise<void>): void => story(title, () => both.cluster, tell, LIMIT_MS)

before(async () => {
  // The ttl is long, so that no lease expires merely because the machine is busy. Only the conversion to quorum commit waits for it.
  const timing = { ttl: 45, loopWait: 2, retryTimeout: 10 }
  both = await SideBySide.start('ppp', { timing, dcs: DEFAULT_REPLICATION })
})

after(() => both?.cluster.destroy())

/** Follows the steps that `matriarchctl migrate` prints. Asserts that no server restarts, the leader stays the same, and no row is lost. */
async function migrate(kind: Kind): Promise<void> {
  const { cluster } = both
  let leader = await cluster.healthy(HEAL_MS)
  const reign = [leader.name]
  const before = await timeline(leader)
  const writer = await Writer.start(cluster)
  const words = ['migrate', cluster.scope, '--to', kind]
  const order: string[] = []
  for (;;) {
    // A member that has just come back reports only in its next cycle that it streams.
    const stdout = await until('nothing speaks against the next step', HEAL_MS, async () => {
      const told = (await ctl(cluster, words)).stdout
      return told.includes('Not now.') ? null : told
    })
    const moves = /^Next: \S+ (switchover .*)$/m.exec(stdout)?.[1]
    if (moves !== undefined) {
      // `migrate` asks for a switchover only on Kubernetes.
      assert.equal((await ctl(cluster, [...moves.split(' '), '--force'])).code, 0)
      leader = await cluster.healthy(HEAL_MS)
      reign.push(leader.name)
      continue
    }
    const name = /^Next: \w+ for (\w+) /m.exec(stdout)?.[1]
    if (name === undefined) {
      assert.match(stdout, new RegExp(`^All members are run by ${kind}`, 'im'))
      break
    }
    order.push(name)
    const step = ctl(cluster, [...words, '--step', '--force'], { limitMs: HEAL_MS })
    await until('the cluster is paused', HEAL_MS, () => isPaused(cluster.member(name)))
    await both.exchange(cluster.member(name), kind)
    const { code, stdout: told } = await step
    assert.equal(code, 0, told)
    assert.match(told, new RegExp(`${name} is run by ${kind}; PostgreSQL went on`, 'i'))
    assert.equal(await cluster.healthy(HEAL_MS), leader)
  }
  if (reign.length === 1)
    assert.equal(
      order.indexOf(leader.name),
      kind === 'matriarch' ? 1 : 2,
      `the primary has its place in ${order.join()}`,
    )
  await writer.stop()
  assertNothingLost(await writer.account())
  assert.deepEqual(reigns(writer.acknowledged, 0), reign)
  assert.equal(await timeline(leader), before + reign.length - 1)
  const gap = longestGap(writer.acknowledged, 0).ms / 1000
  process.stdout.write(`    to ${kind}: ${writer.acknowledged.length} rows, longest gap ${gap.toFixed(2)} s\n`)
}

/** Whether the member's key shows the pause. Only then can its agent stop without stopping PostgreSQL. */
async function isPaused(member: Member): Promise<boolean> {
  const { cluster } = both
  const key = JSON.parse((await cluster.store.get(cluster.key(`members/${member.name}`))) ?? '{}') as {
    pause?: boolean
  }
  return key.pause === true
}

told(
  'a Patroni cluster is migrated to Matriarch while clients write, without a restart, a change of leader or a lost row',
  async () => {
    assert.equal(await storedMode(both.cluster), undefined)
    await migrate('matriarch')
  },
)

told(
  'the migrated cluster, which named no mode, gets quorum commit under writes, and fails over without a lost row',
  async () => {
    await assertUnnoticed(both.cluster, () => quorumInForce(both.cluster))
    await assertFailsOver(both.cluster)
  },
)

told(
  'the cluster is migrated back to Patroni while clients write, without a restart, a change of leader or a lost row',
  () => migrate('patroni'),
)

told('Patroni keeps the quorum commit, and fails over without a lost row', () => assertFailsOver(both.cluster))

told(
  'patronictl and matriarchctl show the same members, and a switchover goes from Patroni to Matriarch and back',
  async () => {
    const { cluster, patroni } = both
    const { leader, replicas } = await both.become('pmp')
    const [ours] = replicas
    assert.ok(ours)
    await until('both tools print the same', HEAL_MS, async () => {
      const [here, there] = await Promise.all([ctl(cluster, ['list']), patroni.ctl(['list'])])
      assert.equal(here.stdout, there.stdout)
      return true
    })
    for (const [from, to, by] of [
      [leader, ours, ctl] as const,
      [ours, leader, (_: unknown, words: readonly string[]) => patroni.ctl(words)] as const,
    ]) {
      await quorumInForce(cluster)
      const words = ['switchover', cluster.scope, '--leader', from.name, '--candidate', to.name, '--force']
      const { writer, result } = await whileWriting(
        cluster,
        () => by(cluster, words),
        backElsewhere(from.name, HEAL_MS),
      )
      assert.match(result.stdout, new RegExp(`Successfully switched over to "${to.name}"`))
      assert.equal(await cluster.healthy(HEAL_MS), to)
      assertNothingLost(await writer.account())
      assert.deepEqual(reigns(writer.acknowledged, 0), [from.name, to.name])
    }
    assertNoBug(cluster)
  },
)
