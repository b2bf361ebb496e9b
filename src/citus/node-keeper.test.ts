import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ClusterView } from '../cluster/keys/view.ts'
import type { WorkerEvent, WorkerEventType } from '../cluster/keys/worker-event.ts'
import { problemText } from '../cluster/reports/member-problem.ts'
import type { Instant } from '../cluster/time.ts'
import type { NodeRow, NodeStep, NodeTable } from '../ports/citus.ts'
import type { Clock } from '../ports/clock.ts'
import { NodeKeeper } from './node-keeper.ts'
import { rowsAfterMoves } from './nodes.ts'
import { groupOf } from './testing/group.ts'

const NEVER = new AbortController().signal
const BUDGET = { deadline: Infinity as Instant, signal: NEVER }

/** Fakes a coordinator with one worker group of `a` and `b`, which `a` leads. */
class Formation {
  nowMs = 0
  leads = true
  readonly groups = new Map<number, ClusterView>([
    [0, groupOf('c', { c: {} })],
    [1, groupOf('a', { a: {}, b: {} })],
  ])
  /** The changes that were made to `pg_dist_node`, in order. */
  readonly done: string[] = []
  readonly troubles: (string | null)[] = []
  readonly log: string[] = []
  failure: string | null = null
  /** Adding a server at this host fails. */
  unreachable: string | null = null
  /** The next answer of the DCS is delayed until this promise resolves. */
  delay: Promise<void> | null = null
  readonly cooldownsMs: number[] = []
  #rows: readonly NodeRow[] = [
    { id: 1, group: 0, host: 'c', port: 5432, role: 'primary' },
    { id: 2, group: 1, host: 'a', port: 5432, role: 'primary' },
    { id: 3, group: 1, host: 'b', port: 5432, role: 'secondary' },
  ]
  readonly #sleepers = new Set<() => void>()

  readonly #clock: Clock = {
    now: () => this.nowMs as Instant,
    wallMs: () => this.nowMs,
    sleep: (ms, signal) =>
      new Promise((resolve) => {
        const until = this.nowMs + ms
        const look = (): void => {
          if (this.nowMs < until && !signal.aborted) return
          this.#sleepers.delete(look)
          resolve()
        }
        this.#sleepers.add(look)
        signal.addEventListener('abort', look)
        look()
      }),
    deadline: (_deadline, parent) => ({ signal: parent ?? NEVER, done: () => {} }),
  }

  readonly #table: NodeTable = {
    read: async () => this.failure ?? this.#rows,
    run: async (steps, cooldownMs) => {
      this.cooldownsMs.push(cooldownMs)
      if (steps.some((step) => typeof step !== 'string' && step.kind === 'add' && step.node.host === this.unreachable))
        return 'no route'
      if (this.failure !== null) return this.failure
      this.done.push(...steps.map(inWords))
      this.#rows = rowsAfterMoves(this.#rows, steps)
      return null
    },
    close: () => this.done.push('close'),
  }

  readonly keeper = new NodeKeeper({
    clock: this.#clock,
    log: {
      debug: () => {},
      info: (text) => this.log.push(text),
      warning: (text) => this.log.push(text),
      error: assert.fail,
      critical: () => {},
    },
    connect: () => this.#table,
    groups: async () => {
      const [value, delay] = [new Map(this.groups), this.delay]
      this.delay = null
      await delay
      return { kind: 'done', value }
    },
    leads: () => this.leads,
    retryTimeoutMs: () => 10_000,
    report: (problem) => this.troubles.push(problem && problemText('citus_nodes', problem)),
  })

  async tell(type: WorkerEventType, leader: string, more: Partial<WorkerEvent> = {}): Promise<readonly string[]> {
    await this.keeper.receive({ type, group: 1, leader, timeoutMs: 30_000, cooldownMs: 10_000, ...more }, BUDGET)
    return this.settled()
  }

  async look(): Promise<readonly string[]> {
    this.keeper.afterCycle()
    return this.settled()
  }

  pass(ms: number): Promise<readonly string[]> {
    this.nowMs += ms
    for (const look of this.#sleepers) look()
    return this.settled()
  }

  /** Returns the changes since the last call. */
  async settled(): Promise<readonly string[]> {
    for (let turn = 0; turn < 50; turn += 1) await Promise.resolve()
    return this.done.splice(0)
  }
}

function inWords(step: NodeStep): string {
  if (typeof step === 'string') return step
  return step.kind === 'move' ? `${step.id} is at ${step.host}` : step.kind
}

test("postgres 10.5 during a worker group's switchover, the coordinator holds queries to it from before the old primary stops until the new primary takes writes", async () => {
  const f = new Formation()
  assert.deepEqual(await f.look(), [])
  assert.deepEqual(await f.tell('before_demote', 'a'), ['begin', '2 is at a-demoted'])
  assert.deepEqual(await f.look(), [], 'the store still shows the old primary')
  f.groups.set(1, groupOf('b', { a: { state: 'stopped' }, b: { role: 'replica' } }))
  assert.deepEqual(await f.tell('before_promote', 'b'), ['3 is at a', '2 is at b'])
  f.groups.set(1, groupOf('b', { a: { state: 'stopped' }, b: {} }))
  assert.deepEqual(await f.tell('after_promote', 'b'), ['commit'])
  assert.deepEqual(await f.look(), ['remove'], 'a replica that is away serves no readers')
})

test('postgres 10.1 a notification from a member that does not lead its worker group is discarded', async () => {
  const f = new Formation()
  assert.deepEqual(await f.tell('before_demote', 'b'), [])
  assert.match(f.log[0] ?? '', /^Discarding event before_demote of b in group 1: /)
})

test("a worker's failover that no notification has announced is found in the DCS", async () => {
  const f = new Formation()
  await f.look()
  f.groups.set(1, groupOf('b', { b: {} }))
  assert.deepEqual(await f.look(), ['begin', '2 is at a-demoted', '3 is at a', '2 is at b', 'commit'])
})

test('queries to a group without a leader are released after a timeout, but queries to a group whose primary is slow to stop keep waiting', async () => {
  const f = new Formation()
  await f.tell('before_demote', 'a')
  f.groups.set(1, groupOf('a', { a: { state: 'stopping' } }))
  await f.look()
  assert.deepEqual(await f.pass(40_000), [])
  f.groups.set(1, groupOf(null, {}))
  assert.deepEqual(await f.look(), ['rollback'])
})

test('a failed change of pg_dist_node is reported and tried again', async () => {
  const f = new Formation()
  f.failure = 'no such host'
  await f.look()
  assert.match(f.troubles.at(-1) ?? '', /for group 1: no such host$/)
  f.failure = null
  await f.look()
  assert.equal(f.troubles.at(-1), null)
})

test('a coordinator member that loses the leader lock closes its open transaction on pg_dist_node, and ignores further notifications', async () => {
  const f = new Formation()
  await f.tell('before_demote', 'a')
  f.leads = false
  assert.deepEqual(await f.look(), ['close'])
  assert.deepEqual(await f.tell('after_promote', 'a'), [])
})

test("a worker's notification makes queries wait at most for the ttl of its group, even if it asks for longer", async () => {
  const f = new Formation()
  await f.tell('before_demote', 'a', { timeoutMs: 86_400_000, cooldownMs: 86_400_000 })
  assert.deepEqual(f.cooldownsMs, [10_000])
  await f.pass(30_000)
  assert.deepEqual(await f.look(), ['2 is at a', 'commit'])
})

test('queries do not wait for ever for a group that has vanished from the DCS', async () => {
  const f = new Formation()
  await f.tell('before_demote', 'a')
  f.groups.delete(1)
  await f.pass(30_000)
  assert.deepEqual(await f.look(), ['rollback'])
})

test("a late answer of the DCS does not undo a worker's newer notification", async () => {
  for (const begin of [(f: Formation) => f.look(), (f: Formation) => f.tell('before_promote', 'a')]) {
    const f = new Formation()
    let answer = (): void => {}
    f.delay = new Promise((resolve) => {
      answer = resolve
    })
    const late = begin(f)
    await f.settled()
    f.groups.set(1, groupOf('b', { a: {}, b: {} }))
    assert.equal((await f.tell('after_promote', 'b')).at(-1), 'commit')
    answer()
    assert.deepEqual([...(await late), ...(await f.settled())], [])
  }
})

test('a replica with an unusable address does not hinder a failover, and is logged once', async () => {
  for (const address of ['b:5432', 'c:5432', 'x:99999999999', 'x:0', `${'x'.repeat(300)}:5432`, 'x\u0000y:5432']) {
    const f = new Formation()
    f.groups.set(1, groupOf('b', { b: {}, odd: { conn_url: `postgres://${address}/postgres` } }))
    assert.deepEqual(await f.look(), ['begin', '2 is at a-demoted', '3 is at a', '2 is at b', 'commit'], address)
    await f.look()
    assert.equal(f.log.filter((line) => line.startsWith('odd of group 1 is left out of pg_dist_node: ')).length, 1)
  }
})

test('a failure to update one group in pg_dist_node stays reported while other groups are updated, until the failing group leaves the DCS', async () => {
  const f = new Formation()
  f.unreachable = 'x'
  f.groups.set(2, groupOf('x', { x: {} }))
  f.groups.set(3, groupOf('y', { y: {} }))
  await f.look()
  assert.match(f.troubles.at(-1) ?? '', /for group 2: no route$/)
  f.groups.delete(2)
  await f.look()
  assert.equal(f.troubles.at(-1), null)
})
