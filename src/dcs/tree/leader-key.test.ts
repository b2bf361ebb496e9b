import assert from 'node:assert/strict'
import { test } from 'node:test'
import { budget, LogBook } from '../../../test/support/real.ts'
import { type StoredValue, type Version, version } from '../../cluster/keys/stored.ts'
import type { Instant } from '../../cluster/time.ts'
import type { Lease } from '../../ports/dcs.ts'
import { conditionHolds } from './conditions.ts'
import type { Keys, ProlongOutcome, Tree, Write, WriteOutcome } from './tree.ts'
import { TreeDcs } from './tree-dcs.ts'

const LEASE: Lease = { sentAt: 0 as Instant, lastsMs: 30_000 }

/** A DCS that can check only one key at a time. */
class OneKeyTree implements Tree {
  readonly atomic = []
  readonly cachedKeys = null
  readonly session = 'mine'
  readonly keys = new Map<string, StoredValue>()
  /** The faults of the next requests. With `answer lost` a request is carried out first, and with `silent` it is not. */
  readonly faults: ('answer lost' | 'silent')[] = []
  #revision = 0

  put(key: string, text: string, session: string | null = null): Version {
    this.#revision += 1
    const stored = { text, version: version(String(this.#revision)), session }
    this.keys.set(key, stored)
    return stored.version
  }

  async write({ key, newValue, onlyIf }: Write): Promise<WriteOutcome> {
    const fault = this.faults.shift()
    if (fault === 'silent') return { kind: 'unknown', reason: 'no answer' }
    assert.ok(
      onlyIf.flat().every((condition) => condition.key === key),
      'one key at a time',
    )
    if (!onlyIf.some((conditions) => conditions.every((condition) => conditionHolds(condition, this.keys)))) {
      return { kind: 'not-applied', present: this.keys.get(key) ?? null, lease: LEASE }
    }
    const made = newValue ? this.put(key, newValue.text, newValue.onSession ? this.session : null) : null
    if (!newValue) this.keys.delete(key)
    if (fault === 'answer lost') return { kind: 'unknown', reason: 'no answer' }
    return { kind: 'applied', version: made, lease: newValue?.onSession ? LEASE : null }
  }

  async read(): Promise<{ readonly kind: 'done'; readonly value: Keys }> {
    return { kind: 'done', value: new Map(this.keys) }
  }

  async readAll(): ReturnType<Tree['readAll']> {
    return this.faults.shift() === 'silent' ? { kind: 'unknown', reason: 'no answer' } : this.read()
  }

  async prolong(): Promise<ProlongOutcome> {
    return { kind: 'kept', lease: LEASE }
  }

  async deleteAll(): Promise<WriteOutcome> {
    this.keys.clear()
    return { kind: 'applied', version: null, lease: null }
  }

  async start(): ReturnType<Tree['start']> {
    return { kind: 'ready' }
  }
  listen(): void {}
  configure(): void {}
  reload(): void {}
  async close(): Promise<void> {}
}

function setUp(): { readonly tree: OneKeyTree; readonly dcs: TreeDcs; readonly leader: () => Promise<string | null> } {
  const tree = new OneKeyTree()
  const dcs = new TreeDcs(tree, { name: 'a', mode: 'member' }, new LogBook())
  const leader = async (): Promise<string | null> => {
    const loaded = await dcs.load(budget(1000))
    return loaded.kind === 'done' ? (loaded.value.leader?.name ?? null) : loaded.kind
  }
  return { tree, dcs, leader }
}

test('if the sync key has changed since a member decided the election, the member releases the lock that it just got, and its acquisition is refused', async () => {
  const { tree, dcs, leader } = setUp()
  const sync = tree.put('sync', '{"leader":"b"}')
  tree.put('sync', '{"leader":"c"}')
  assert.equal((await dcs.acquire(budget(1000), { sync })).kind, 'refused')
  assert.equal(tree.keys.has('leader'), false)
  assert.equal(await leader(), null)
})

test('a member does not use a new lock until it can confirm that the sync key is unchanged since the election, and releases the lock if that key has changed', async () => {
  for (const changes of [false, true]) {
    const { tree, dcs, leader } = setUp()
    const sync = tree.put('sync', '{"leader":"b"}')
    tree.faults.push('answer lost', 'silent')
    assert.equal((await dcs.acquire(budget(1000), { sync })).kind, 'unknown')
    assert.equal(tree.keys.get('leader')?.text, 'a')
    if (changes) tree.put('sync', '{"leader":"c"}')
    assert.equal(await leader(), 'unknown', 'the second look fails again')
    assert.equal(await leader(), changes ? null : 'a')
    assert.equal(tree.keys.has('leader'), !changes)
  }
})

test("a former leader's write of the failsafe key is refused once the new leader has written that key", async () => {
  const { tree, dcs } = setUp()
  tree.put('leader', 'a', 'mine')
  assert.equal((await dcs.writeFailsafe({ a: 'http://a' }, budget(1000))).kind, 'done')
  const seen = new Map(tree.keys)
  tree.put('leader', 'b', 'other')
  tree.put('failsafe', '{"b":"http://b"}')
  // The former leader still has the cached keys from before it was frozen, and builds its write from them.
  Object.assign(tree, { cachedKeys: seen })
  assert.equal((await dcs.writeFailsafe({ a: 'http://x' }, budget(1000))).kind, 'refused')
  assert.equal(tree.keys.get('failsafe')?.text, '{"b":"http://b"}')
})
