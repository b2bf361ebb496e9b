import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { version } from '../../cluster/keys/stored.ts'
import { Cache, type Change } from './cache.ts'
import { eventOf } from './events.ts'

const put = (key: string, text: string, revision: number, session: string | null = null): Change => ({
  key,
  revision: String(revision),
  newValue: { text, version: version(String(revision)), session },
})
const gone = (key: string, revision: number): Change => ({ key, revision: String(revision), newValue: null })

function list(cache: Cache, keys: readonly Change[], revision: number): Change[] {
  const news = cache.changesIn({ revision: String(revision), keys })
  for (const change of news) cache.applyUnchecked(change)
  cache.advanceTo(String(revision))
  return news
}

test('1.8 a watch event is applied only if its revision is newer than that of the cached key', () => {
  const cache = new Cache()
  list(cache, [put('leader', 'a', 5)], 5)
  assert.equal(cache.apply(put('leader', 'old', 4)), undefined)
  assert.equal(cache.apply(put('leader', 'a', 5)), undefined)
  assert.equal(cache.apply(put('leader', 'b', 6))?.text, 'a')
  assert.equal(cache.apply(gone('leader', 6)), undefined)
  assert.equal(cache.apply(gone('leader', 7))?.text, 'b')
  assert.equal(cache.get('leader'), null)
})

test('a late answer to a write does not bring a deleted key back', () => {
  const cache = new Cache()
  list(cache, [], 5)
  cache.apply(put('sync', 'x', 6))
  cache.apply(gone('sync', 7))
  assert.equal(cache.apply(put('sync', 'x', 6)), undefined)
  cache.advanceTo('7')
  assert.equal(cache.get('sync'), null)
})

test('a listing removes the cached keys that it lacks, except a key that this agent wrote at a later revision', () => {
  const cache = new Cache()
  list(cache, [put('leader', 'a', 3), put('sync', 's', 4)], 5)
  cache.apply(put('failover', 'f', 9))
  list(cache, [put('leader', 'a', 3)], 8)
  assert.equal(cache.get('sync'), null)
  assert.equal(cache.get('failover')?.text, 'f')
})

test('after the DCS was restored from a backup, a listing with older revisions replaces the cached keys', () => {
  const cache = new Cache()
  list(cache, [put('leader', 'a', 90), put('sync', 's', 80)], 100)
  const news = list(cache, [put('leader', 'b', 10)], 20)
  assert.equal(news.length, 2)
  assert.equal(cache.get('leader')?.text, 'b')
  assert.equal(cache.get('sync'), null)
  assert.equal(cache.revision, '20')
  assert.notEqual(cache.apply(put('leader', 'c', 21)), undefined)
})

test('after the DCS was restored from a backup, a listed key replaces a cached one of a higher revision, even if the overall revision of the DCS is already higher than before the restore', () => {
  const cache = new Cache()
  list(cache, [put('leader', 'a', 90)], 100)
  list(cache, [put('leader', 'b', 60)], 150)
  assert.equal(cache.get('leader')?.text, 'b')
})

test('`keys` returns the same object until a key changes', () => {
  const cache = new Cache()
  list(cache, [put('leader', 'a', 3, '77')], 5)
  const { keys } = cache
  assert.deepEqual(keys.get('leader'), { text: 'a', version: '3', session: '77' })
  cache.apply(put('leader', 'old', 2))
  assert.equal(cache.keys, keys)
  cache.apply(put('leader', 'b', 6))
  assert.equal(keys.get('leader')?.text, 'a', 'a view that was given out never changes')
  assert.equal(cache.keys.get('leader')?.text, 'b')
})

test('property: however watch events and answers to writes are interleaved, each cached key ends with the value of its highest revision', () => {
  const keys = ['leader', 'sync', 'failover'] as const
  const changes = fc.array(fc.tuple(fc.constantFrom(...keys), fc.boolean()), { minLength: 1, maxLength: 12 })
  fc.assert(
    fc.property(changes, fc.array(fc.nat(30), { maxLength: 10 }), (history, echoes) => {
      const log = history.map(([key, isPut], i) => (isPut ? put(key, `v${i}`, i + 1) : gone(key, i + 1)))
      const cache = new Cache()
      // The watch reports every change in order. The answers to this agent's writes repeat some of them, earlier or later.
      for (const [i, change] of log.entries()) {
        for (const echo of echoes) {
          const early = log[i + (echo % 3)]
          if (early && echo % 2 === 0) cache.apply(early)
        }
        cache.apply(change)
        cache.advanceTo(String(i + 1))
        const late = log[i - ((echoes[i] ?? 0) % (i + 1))]
        if (late) cache.apply(late)
      }
      for (const key of keys) {
        const last = log.findLast((change) => change.key === key)
        assert.equal(cache.get(key)?.text ?? null, last?.newValue?.text ?? null, key)
      }
    }),
  )
})

test("1.8 a change of a key causes an event only if the agent's cycle needs to react to it", () => {
  const table: readonly [key: string, before: string | null, after: string | null, event: string | null][] = [
    ['leader', 'a', 'b', 'leader'],
    ['leader', 'a', null, 'leader'],
    ['leader', null, 'a', 'leader'],
    ['leader', 'a', 'a', null],
    ['config', 'a', 'b', 'config'],
    ['config', null, 'a', null],
    ['config', 'a', null, null],
    ['status', 'a', 'b', 'status'],
    ['optime/leader', 'a', 'b', 'status'],
    ['failover', null, 'a', 'failover'],
    ['sync', 'a', 'b', 'sync'],
    ['initialize', 'a', null, 'initialize'],
    ['members/a', 'a', 'b', 'members'],
    ['members/a', 'a', 'a', null],
    ['history', 'a', 'b', null],
    ['failsafe', 'a', 'b', null],
    ['something', 'a', 'b', null],
  ]
  for (const [key, before, after, event] of table) assert.equal(eventOf(key, { before, after }), event, key)
})
