import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import type { Node, NodeChange, NodeRow } from '../ports/citus.ts'
import { nodeChanges, rowsAfterMoves, wantedNodes } from './nodes.ts'
import { groupOf } from './testing/group.ts'

const at = (host: string, role: Node['role']): Node => ({ host, port: 5432, role })
const row = (id: number, host: string, role: Node['role']): NodeRow => ({ ...at(host, role), id, group: 1 })

test('postgres 10.4 the wanted rows of pg_dist_node for a group are its leader as primary, and its running replicas without noloadbalance as secondaries', () => {
  const members = {
    A: {},
    b: { conn_url: 'postgres://[::1]:5433/postgres' },
    c: { state: 'stopped' },
    d: { tags: { noloadbalance: true } },
  }
  const replica = { host: '::1', port: 5433, role: 'secondary' }
  assert.deepEqual(wantedNodes(groupOf('A', members), { isDemoting: false }), [at('a', 'primary'), replica])
  assert.deepEqual(wantedNodes(groupOf('A', members), { isDemoting: true }), [at('a-demoted', 'primary'), replica])
  assert.equal(wantedNodes(groupOf('x', members), { isDemoting: false }), null)
})

const move = (id: number, host: string): NodeChange => ({ kind: 'move', id, host, port: 5432 })
const [A, B] = [row(1, 'a', 'primary'), row(2, 'b', 'secondary')]

const CASES: readonly (readonly [string, readonly NodeRow[], readonly Node[], readonly NodeChange[]])[] = [
  ['a new group is added', [], [at('a', 'primary')], [{ kind: 'add', group: 1, node: at('a', 'primary') }]],
  ['a new replica is added', [A], [A, at('b', 'secondary')], [{ kind: 'add', group: 1, node: at('b', 'secondary') }]],
  ['a lost replica is removed', [A, B], [A], [{ kind: 'remove', host: 'b', port: 5432 }]],
  ['a new replica reuses the row of a replica that is gone', [A, B], [A, at('c', 'secondary')], [move(2, 'c')]],
  [
    'when a primary stops, -demoted is appended to the host name in its row',
    [A, B],
    [at('a-demoted', 'primary'), B],
    [move(1, 'a-demoted')],
  ],
  [
    'after a demotion, the rows of the old and the new primary exchange their addresses',
    [row(1, 'a-demoted', 'primary'), B],
    [at('b', 'primary'), at('a', 'secondary')],
    [move(2, 'a'), move(1, 'b')],
  ],
  [
    "in an unannounced failover, the primary's row first gives up its address, so that the replica's row can take it",
    [A, B],
    [at('b', 'primary'), at('a', 'secondary')],
    [move(1, 'a-demoted'), move(2, 'a'), move(1, 'b')],
  ],
  [
    "after a failover, the lost primary's address is first moved into the new primary's former row, and no row is removed in that step",
    [A, B],
    [at('b', 'primary')],
    [move(1, 'a-demoted'), move(2, 'a'), move(1, 'b')],
  ],
  [
    'a demoted primary that becomes the primary again gets its address back in its old row',
    [row(1, 'a-demoted', 'primary'), B],
    [A, B],
    [move(1, 'a')],
  ],
  ['rows that are already as wanted are not changed', [A, B], [A, B], []],
]

for (const [title, rows, wanted, changes] of CASES)
  test(title, () => {
    const nodes = wanted.map(({ host, port, role }): Node => ({ host, port, role }))
    assert.deepEqual(nodeChanges(1, rows, nodes, { movesOnly: false }), changes)
  })

test("at no step of a change do two rows of pg_dist_node have the same address, the primary's row keeps its ID, and the table ends as wanted", () => {
  const hosts = fc.uniqueArray(fc.constantFrom('a', 'b', 'c', 'd'), { minLength: 1 })
  fc.assert(
    fc.property(hosts, hosts, fc.boolean(), (before, after, isDemoted) => {
      let rows = before.map((host, i) => row(i, host, i === 0 ? 'primary' : 'secondary'))
      if (isDemoted) rows = rowsAfterMoves(rows, [move(0, `${before[0]}-demoted`)]).slice()
      const wanted = after.map((host, i) => at(host, i === 0 ? 'primary' : 'secondary'))
      for (let round = 0; round < 3; round += 1)
        for (const change of nodeChanges(1, rows, wanted, { movesOnly: false })) {
          rows = applied(rows, change)
          assert.equal(new Set(rows.map(({ host }) => host)).size, rows.length)
        }
      const [primary] = rows.filter(({ role }) => role === 'primary')
      assert.deepEqual([primary?.id, primary?.host], [0, after[0]])
      assert.deepEqual(rows.map(({ host }) => host).sort(), after.toSorted())
    }),
  )
})

function applied(rows: readonly NodeRow[], change: NodeChange): NodeRow[] {
  if (change.kind === 'add') return [...rows, { ...change.node, group: change.group, id: 10 + rows.length }]
  if (change.kind === 'remove') return rows.filter(({ host }) => host !== change.host)
  return [...rowsAfterMoves(rows, [change])]
}
