import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isUpgradeFinalAtPartner, recordIfUpgradedFromOwn } from './descent.ts'
import { dutyOf } from './duty.ts'
import { type InPlacePhase, type InPlaceRecord, inPlaceRecordOf, withInPlaceRecord } from './record.ts'

function record(from: string, to: string, phase: InPlacePhase, step = 5): InPlaceRecord {
  const [old, next] = [
    { major: 15, binDir: null, system: from },
    { major: 17, binDir: null, system: to },
  ]
  return { step, phase, old, new: next, leader: 'db1', kept: 'db3', ready: ['db2'], reason: null }
}

const FOLLOWED = record('A', 'B', 'upgraded', 3)

type Side = readonly [system: string, record: InPlaceRecord | null]

/**
 * Letters are system identifiers. The last column has the upgrade record that this site adopts (old identifier, new identifier and phase), or `null`
 * for a refusal.
 */
const CASES: readonly (readonly [string, own: Side, partner: Side, string | null])[] = [
  ['the partner was upgraded in place', ['A', null], ['B', record('A', 'B', 'upgraded')], 'A B upgraded'],
  ['the partner has finished an upgrade in place', ['A', null], ['B', record('A', 'B', 'finished')], 'A B finished'],
  [
    'the partner has rolled back the upgrade that this site followed',
    ['B', FOLLOWED],
    ['A', record('A', 'B', 'returned')],
    'A B returned',
  ],
  [
    'the partner has rolled back the upgrade that this site followed, and was upgraded again',
    ['B', FOLLOWED],
    ['C', record('A', 'C', 'upgraded')],
    'B C upgraded',
  ],
  [
    'the partner has rolled back the upgrade that this site followed, and has called off a second upgrade',
    ['B', FOLLOWED],
    ['A', record('A', 'C', 'called off')],
    'A B returned',
  ],
  ['the partner has another system identifier and no upgrade record', ['A', null], ['X', null], null],
  [
    'the partner has another system identifier and an upgrade record that was copied from a different cluster',
    ['A', null],
    ['X', record('A', 'B', 'finished')],
    null,
  ],
  [
    "the partner's upgrade did not start from this site's system identifier",
    ['A', null],
    ['Y', record('X', 'Y', 'finished')],
    null,
  ],
  ['the partner was upgraded twice since this site was copied', ['A', null], ['C', record('B', 'C', 'finished')], null],
  ['the partner is still starting the new version', ['A', null], ['B', record('A', 'B', 'starting')], null],
  [
    'this site has followed an upgrade, but the partner runs the old data without an upgrade record',
    ['B', FOLLOWED],
    ['A', null],
    null,
  ],
  [
    'this site has followed an upgrade, but the partner runs the old data with an earlier step of that upgrade in its record',
    ['B', FOLLOWED],
    ['A', record('A', 'B', 'converting', 2)],
    null,
  ],
]

for (const [title, own, partner, expected] of CASES)
  test(`a standby cluster ${expected === null ? 'refuses' : 'follows'} its partner if ${title}`, () => {
    const found = recordIfUpgradedFromOwn(
      { system: own[0], record: own[1] },
      { system: partner[0], record: partner[1] },
    )
    assert.equal(typeof found === 'string' ? null : `${found.old.system} ${found.new.system} ${found.phase}`, expected)
    if (typeof found !== 'string') assert.equal(found.kept, null)
  })

test('a site treats an upgrade that it has followed as final only once the partner has finished that same upgrade, or has begun the next one', () => {
  const partners = [
    record('A', 'B', 'finished'),
    record('B', 'C', 'preparing'),
    record('A', 'B', 'upgraded'),
    record('A', 'B', 'returned'),
    record('A', 'C', 'finished'),
    null,
  ]
  assert.deepEqual(
    partners.map((partner) => isUpgradeFinalAtPartner(partner, FOLLOWED)),
    [true, true, false, false, false, false],
  )
})

test('a member that was down while its site rejoined the upgraded partner does not delete its old data, even after its site was promoted', () => {
  const adopted = recordIfUpgradedFromOwn(
    { system: 'A', record: null },
    { system: 'B', record: record('A', 'B', 'finished') },
  )
  assert.ok(typeof adopted !== 'string')
  const stored = inPlaceRecordOf(withInPlaceRecord({}, adopted))
  const cluster = { lockOwner: 'west1', leaderRuns: true, isPaused: false, clusterSystem: 'B' }
  const member = { name: 'west2', ownSystem: 'A', isPrepared: false, hasWorkFolder: false, isRejoining: false }
  assert.equal(dutyOf({ ...cluster, ...member, record: stored }).kind, 'serve')
})
