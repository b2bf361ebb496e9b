import assert from 'node:assert/strict'
import { after, before } from 'node:test'
import { type CtlResult, ctl } from '../harness/ctl.ts'
import { reigns } from '../harness/ledger.ts'
import type { Member } from '../harness/member.ts'
import { until } from '../harness/wait.ts'
import { assertNoBug, assertNothingLost } from '../support/looks.ts'
import { HEAL_MS, SideBySide } from '../support/side-by-side.ts'
import { story } from '../support/story.ts'
import { backElsewhere, whileWriting } from '../support/writing.ts'

let both: SideBySide
const told = (title: string, tell: () => Promise<void>): void => story(title, () => both.cluster, tell)

before(async () => {
  both = await SideBySide.start('mpm', { timing: { ttl: 60, loopWait: 2, retryTimeout: 10 } })
})

after(() => both?.cluster.destroy())

interface Move {
  readonly from: Member
  readonly to: Member
  readonly third: Member
}

/** Any member takes the request. The command line tools ask the leader, and migration.test.ts runs them. */
const WAYS: Readonly<Record<string, (move: Move) => Promise<string>>> = {
  "the candidate's REST API": (move) => post(move.to, move),
  "a third member's REST API": (move) => post(move.third, move),
}

function words({ from, to }: Move): readonly string[] {
  return ['switchover', both.cluster.scope, '--leader', from.name, '--candidate', to.name, '--force']
}

async function post(asked: Member, { from, to }: Move): Promise<string> {
  const answer = await asked.rest('POST', '/switchover', { leader: from.name, candidate: to.name }, 60_000)
  return answer?.text ?? ''
}

/** One of n1 and n2 runs Patroni and the other Matriarch, so each switchover goes from one agent to the other. */
async function nextMove(): Promise<Move> {
  const { cluster, patroni } = both
  const from = await cluster.healthy(HEAL_MS)
  const others = cluster.members.filter((member) => member !== from)
  const to = others.find((member) => patroni.kindOf(member) !== patroni.kindOf(from))
  const third = others.find((member) => member !== to)
  assert.ok(to && third)
  return { from, to, third }
}

async function move(order: (move: Move) => Promise<string>): Promise<Move> {
  const { cluster, patroni } = both
  const next = await nextMove()
  const { from, to } = next
  const { writer, result, gap } = await whileWriting(cluster, () => order(next), backElsewhere(from.name, HEAL_MS))
  assert.match(result, new RegExp(`Successfully (switched|failed) over to "${to.name}"`))
  assert.equal(await cluster.healthy(HEAL_MS), to)
  assertNothingLost(await writer.account())
  assert.deepEqual(reigns(writer.acknowledged, 0), [from.name, to.name])
  const seconds = (gap.ms / 1000).toFixed(2)
  process.stdout.write(`    ${patroni.kindOf(from)} -> ${patroni.kindOf(to)}: gap ${seconds} s\n`)
  return next
}

for (const [way, order] of Object.entries(WAYS)) {
  told(
    `a switchover that is requested through ${way} works from Matriarch to Patroni and from Patroni to Matriarch`,
    async () => {
      await move(order)
      await move(order)
    },
  )
}

told('matriarchctl why reports a switchover away from a primary of Patroni as a requested switchover', async () => {
  await both.become('pmm')
  const { from, to } = await move((next) => post(next.from, next))
  const { stdout } = await ctl(both.cluster, ['why'])
  assert.match(stdout, new RegExp(`Switchover at .*: ${from.name} -> ${to.name}`))
  assert.match(stdout, new RegExp(`Why: A switchover from ${from.name} to ${to.name} was asked for`))
})

told(
  'patronictl and matriarchctl both carry out a failover to a named candidate, and both refuse an unknown candidate with the same message',
  async () => {
    for (const run of [ours, theirs]) {
      const unknown = await run(['failover', both.cluster.scope, '--candidate', 'nobody', '--force'])
      assert.equal(unknown.code, 1)
      assert.match(unknown.stderr, /Member nobody does not exist in cluster \S+ or is tagged as nofailover/)
      await move(
        async ({ to }) => (await run(['failover', both.cluster.scope, '--candidate', to.name, '--force'])).stdout,
      )
    }
  },
)

told(
  'a switchover that patronictl or matriarchctl has scheduled is shown and cancelled by the other tool, and one that is not cancelled happens on time',
  async () => {
    const { cluster } = both
    for (const [plans, other] of [
      [ours, theirs],
      [theirs, ours],
    ] as const) {
      const next = await nextMove()
      const planned = (ms: number): readonly string[] => [
        ...words(next),
        '--scheduled',
        new Date(Date.now() + ms).toISOString(),
      ]
      assert.match((await plans(planned(3_600_000))).stdout, /Switchover scheduled/)
      await until('the other tool shows it', HEAL_MS, async () =>
        / Switchover scheduled at/.test((await other(['list'])).stdout),
      )
      assert.match(
        (await other(['flush', cluster.scope, 'switchover', '--force'])).stdout,
        /Success: scheduled switchover deleted/,
      )
      assert.match((await plans(planned(8000))).stdout, /Switchover scheduled/)
      await until(`${next.to.name} leads`, HEAL_MS, async () => (await cluster.healthy(HEAL_MS)) === next.to)
    }
    assertNoBug(cluster)
  },
)

function ours(args: readonly string[]): Promise<CtlResult> {
  return ctl(both.cluster, args)
}

function theirs(args: readonly string[]): Promise<CtlResult> {
  return both.patroni.ctl(args)
}
