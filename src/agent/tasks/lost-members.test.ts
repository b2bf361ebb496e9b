import assert from 'node:assert/strict'
import { test } from 'node:test'
import { version } from '../../cluster/keys/stored.ts'
import { viewFromKeys } from '../../cluster/keys/view.ts'
import type { Instant } from '../../cluster/time.ts'
import { LostMembers } from './lost-members.ts'

/** Feeds in a view every 2 s, with the WAL position of each member that has a key. Returns each lost member with its seconds of absence. */
function lostAfter(
  seconds: number,
  positionsAt: (second: number) => Readonly<Record<string, number>>,
  removedMembers: readonly string[] = [],
): string {
  const lost = new LostMembers()
  for (let second = 0; second <= seconds; second += 2) {
    const keys = Object.entries(positionsAt(second)).map(([name, lsn]) => {
      const text = JSON.stringify({ state: 'running', replication_state: 'streaming', xlog_location: 1000 + lsn })
      return [`members/${name}`, { text, version: version('1'), session: null }] as const
    })
    lost.recordView(viewFromKeys(new Map(keys)), (second * 1000) as Instant)
  }
  const found = lost.list((seconds * 1000) as Instant, { ttlMs: 20_000, loopWaitMs: 2000, removedMembers })
  return found.map(({ name, goneForMs }) => `${name} ${goneForMs / 1000}`).join()
}

test("a member whose key has expired is reported as absent since about the key's last renewal, not since its expiry", () => {
  assert.equal(
    lostAfter(36, (second) => (second < 30 ? { a: 0, b: 0 } : { a: 0 })),
    'b 24',
  )
})

test('a member in removed_members is not reported once its key is gone, and a member that is merely down still is', () => {
  assert.equal(
    lostAfter(36, (second) => (second < 30 ? { a: 0, b: 0, c: 0 } : { a: 0 }), ['c']),
    'b 24',
  )
  assert.equal(
    lostAfter(24, (second) => ({ a: second, b: Math.min(second, 10) }), ['b']),
    'b 12',
  )
})

test('a member whose key has not expired yet is reported as absent since its WAL position stopped advancing with those of the other members', () => {
  assert.equal(
    lostAfter(24, (second) => ({ a: second, b: Math.min(second, 10) })),
    'b 12',
  )
})

test("a member whose key was deleted before it could expire is reported as absent only since the key's last update", () => {
  assert.equal(
    lostAfter(14, (second) => (second <= 10 ? { a: second, b: second } : { a: second })),
    'b 4',
  )
})

test('members that lag, are idle, or keep renewing an unchanged key are not reported as lost', () => {
  assert.equal(
    lostAfter(16, (second) => ({ a: second, b: second - 5 })),
    '',
  )
  assert.equal(
    lostAfter(16, () => ({ a: 0, b: 0 })),
    '',
  )
  assert.equal(
    lostAfter(60, (second) => ({ a: second, b: 0 })),
    '',
  )
})

test('a member that has stopped cleanly is not reported as lost when its key disappears, unless it had the data of another cluster', () => {
  const problems = [{ code: 'foreign_data', text: 'system ID mismatch' }]
  const key = (data: object) => ({ text: JSON.stringify(data), version: version('1'), session: null })
  const keys = { 'members/a': key({ state: 'stopped' }), 'members/b': key({ state: 'stopped', problems }) }
  const lost = new LostMembers()
  lost.recordView(viewFromKeys(new Map(Object.entries(keys))), 0 as Instant)
  lost.recordView(viewFromKeys(new Map()), 30_000 as Instant)
  const found = lost.list(3_600_000 as Instant, { ttlMs: 20_000, loopWaitMs: 2000, removedMembers: [] })
  assert.deepEqual(
    found.map(({ name, lastProblems }) => [name, lastProblems]),
    [['b', problems]],
  )
})

test('a member that was removed from the Raft group is no longer reported as lost', () => {
  const lost = new LostMembers()
  const key = { text: JSON.stringify({ state: 'running', raft_addr: 'b:2380' }), version: version('1'), session: null }
  lost.recordView(viewFromKeys(new Map([['members/b', key]])), 0 as Instant)
  lost.recordView(viewFromKeys(new Map()), 1000 as Instant)
  const lostWith = (...addresses: string[]): readonly string[] => {
    const members = addresses.map((address) => ({ address, isVoter: true, isConnected: false }))
    const found = lost.list(
      2000 as Instant,
      { ttlMs: 20_000, loopWaitMs: 2000, removedMembers: [] },
      { self: 'a:2380', members },
    )
    return found.map(({ name }) => name)
  }
  assert.deepEqual([lostWith('a:2380', 'b:2380'), lostWith('a:2380')], [['b'], []])
})
