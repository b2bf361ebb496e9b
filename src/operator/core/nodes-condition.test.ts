import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type NodesFacts, nodesCondition } from './nodes-condition.ts'
import type { Member, MemberPod } from './steps/rollout.ts'

/** `db-0` leads, `db-1` is its synchronous standby, and each member has its own node. */
function said(changes: readonly Partial<MemberPod>[], more: Partial<NodesFacts> = {}): string {
  const pods = changes.map((change, i): MemberPod => {
    const state = { isCurrent: true, isReady: true, isEnding: false, isOnDrainedNode: false, trouble: null }
    return { name: `db-${i}`, uid: String(i), ordinal: i, nodeName: `node${i}`, ...state, ...change }
  })
  const members = pods.map(
    ({ name, isReady }, i): Member => ({
      name,
      isLeader: i === 0,
      isSynchronous: i === 1,
      isHealthy: isReady,
      lagBytes: 0,
    }),
  )
  const usual = { isSynchronous: true, isPaused: false, isInWindow: true, unreadNodes: null }
  const { status, reason, message } = nodesCondition({
    pods,
    members,
    ...usual,
    protects: 'leader and standby',
    ...more,
  })
  return `${status} ${reason}: ${message}`
}

const DRAINED = { isOnDrainedNode: true }

test('NodesHealthy reports a drain that the disruption budget of the last standby blocks', () => {
  const pods = [{}, DRAINED, { isReady: false }]
  assert.match(said(pods), /^False DrainBlocked: a drain of node node1 waits .* commits need db-1/)
  assert.match(said(pods, { protects: 'leader' }), /^True/)
  assert.match(said([{}, DRAINED, {}]), /^True/)
})

test('NodesHealthy reports a drain that the leader blocks, with its cause', () => {
  assert.match(said([DRAINED, {}, {}]), /^True/)
  assert.match(said([DRAINED, DRAINED, {}]), /^False DrainBlocked: .*node0 .*no member can take over from db-0/)
  assert.match(said([DRAINED, {}, {}], { isPaused: true }), /DrainBlocked: .*paused/)
  assert.match(said([DRAINED, {}, {}], { isInWindow: false }), /DrainBlocked: .*maintenanceWindows/)
  assert.match(said([DRAINED, DRAINED], { protects: 'nothing' }), /^True/)
  assert.match(said([DRAINED]), /^True/)
})

test('NodesHealthy reports a drain that waits for a leader which has lost the DCS and so cannot switch over', () => {
  const member = { isSynchronous: true, isHealthy: true, lagBytes: 0 }
  const members = [
    { ...member, name: 'db-0', isLeader: true, isOutOfReach: true },
    { ...member, name: 'db-1', isLeader: false },
  ]
  assert.match(said([DRAINED, {}], { members }), /^False DrainBlocked: .*node0 .*leads without the DCS/)
  assert.match(said([{}, {}], { members }), /^True/)
})

test('NodesHealthy reports members that share a node', () => {
  assert.equal(said([{}, {}, { nodeName: 'node0' }]), 'False TooFewNodes: db-0 and db-2 share node node0')
})

test("NodesHealthy reports a synchronous standby in the leader's zone if a replica is in another zone", () => {
  const inZones = (...zones: readonly string[]): string =>
    said(zones.map((zone) => ({ node: { state: 'steady', isDrained: false, zone } })))
  assert.match(inZones('a', 'a', 'b'), /^False SharedZone: .* zone a$/)
  for (const zones of [
    ['a', 'b', 'a'],
    ['a', 'a', 'a'],
    ['', '', ''],
  ])
    assert.match(inZones(...zones), /^True/)
})
