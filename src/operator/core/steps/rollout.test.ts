import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Member, type MemberPod, nextStep, type RolloutFacts } from './rollout.ts'

const pod = (ordinal: number, changes: Partial<MemberPod> = {}): MemberPod => ({
  name: `db-${ordinal}`,
  uid: `uid-${ordinal}`,
  ordinal,
  isCurrent: true,
  isReady: true,
  isEnding: false,
  isOnDrainedNode: false,
  trouble: null,
  ...changes,
})

const member = (ordinal: number, changes: Partial<Member> = {}): Member => ({
  name: `db-${ordinal}`,
  isLeader: ordinal === 0,
  isSynchronous: false,
  isHealthy: true,
  lagBytes: 0,
  ...changes,
})

const facts = (changes: Partial<RolloutFacts> = {}): RolloutFacts => ({
  wanted: 3,
  replicas: 3,
  pods: [pod(0), pod(1), pod(2)],
  members: [member(0), member(1), member(2)],
  isSynchronous: false,
  restarts: [],
  isConfigPropagating: false,
  isPaused: false,
  isInWindow: true,
  ...changes,
})

const old = { isCurrent: false }

test('outdated replicas that are ready but get no WAL are replaced one by one, each after the previous one streams', () => {
  const cutOff = { isHealthy: false, isCutOff: true }
  const members = [member(0), member(1, cutOff), member(2, cutOff)]
  assert.equal(step({ members, pods: [pod(0, old), pod(1, old), pod(2, old)] }), 'replace db-1')
  const pods = [pod(0, old), pod(1), pod(2, old)]
  assert.equal(step({ members, pods }), 'wait: member db-1 does not stream yet')
  assert.equal(step({ members: members.with(1, member(1)), pods }), 'replace db-2')
  assert.match(step({ members: members.with(1, member(1)), pods, hold: { kind: 'wait', reason: 'held' } }), /^wait/)
})

/** Returns the next step as text, such as `replace db-2`. */
function step(changes: Partial<RolloutFacts>): string {
  const next = nextStep(facts(changes))
  switch (next.kind) {
    case 'nothing':
      return 'nothing'
    case 'wait':
      return `wait: ${next.reason}`
    case 'restart':
      return `restart ${next.member}`
    case 'replace':
      return `replace ${next.pod.name}`
    case 'switchover':
      return `${next.from} to ${next.to}`
    case 'scale':
      return `scale to ${next.to}`
  }
}

test('a replica that the forecast calls unfit is chosen for a switchover only if there is no other replica', () => {
  const pods = [pod(0, { isOnDrainedNode: true }), pod(1), pod(2)]
  const members = [member(0), member(1, { fitness: 'unfit' }), member(2, { lagBytes: 100 })]
  assert.equal(step({ pods, members }), 'db-0 to db-2')
  assert.equal(step({ pods, members: members.slice(0, 2) }), 'db-0 to db-1')
})

test('a replica that the forecast calls fit is chosen for a switchover, even if another one is listed as the synchronous standby and lags less', () => {
  const pods = [pod(0, { isOnDrainedNode: true }), pod(1), pod(2)]
  const members = [member(0), member(1, { isSynchronous: true }), member(2, { fitness: 'fit', lagBytes: 100 })]
  assert.equal(step({ pods, members, isSynchronous: true }), 'db-0 to db-2')
})

test('no step is taken in a healthy cluster whose pods all have the current template', () => {
  assert.equal(step({}), 'nothing')
})

test('replicas are replaced before the leader, the one that is furthest behind first', () => {
  const pods = [pod(0, old), pod(1, old), pod(2, old)]
  assert.equal(step({ pods, members: [member(0), member(1, { lagBytes: 900 }), member(2)] }), 'replace db-1')
})

test('no pod is replaced until the previously replaced one streams and has caught up', () => {
  const pods = [pod(0, old), pod(1, old), pod(2)]
  const copying = member(2, { isHealthy: false, lagBytes: null })
  assert.equal(step({ pods, members: [member(0), member(1), copying] }), 'wait: member db-2 does not stream yet')
  const behind = member(2, { lagBytes: 2 ** 30 })
  assert.equal(step({ pods, members: [member(0), member(1), behind] }), 'wait: member db-2 is still behind the leader')
})

test('another member takes over before the pod of the leader is replaced', () => {
  const pods = [pod(0, old), pod(1), pod(2)]
  assert.equal(step({ pods, members: [member(0), member(1, { lagBytes: 5 }), member(2)] }), 'db-0 to db-2')
})

test('with synchronous replication only a synchronous standby takes over', () => {
  const pods = [pod(0, old), pod(1), pod(2)]
  const members = [member(0), member(1, { lagBytes: 5, isSynchronous: true }), member(2)]
  assert.equal(step({ pods, members, isSynchronous: true }), 'db-0 to db-1')
  assert.equal(
    step({ pods, members: [member(0), member(1), member(2)], isSynchronous: true }),
    'wait: no member can take over from db-0',
  )
})

test('an outdated pod that does not work is replaced first, without waiting for the cluster to be healthy', () => {
  const pods = [pod(0, old), pod(1, old), pod(2, { ...old, isReady: false })]
  const broken = member(2, { isHealthy: false, lagBytes: null })
  assert.equal(step({ pods, members: [member(0), member(1), broken] }), 'replace db-2')
})

test("the pod of a cluster's only member is replaced without a switchover", () => {
  assert.equal(step({ wanted: 1, replicas: 1, pods: [pod(0, old)], members: [member(0)] }), 'replace db-0')
})

const sidecarCrashes = { isReady: false, isServerReady: true, trouble: 'container log has ended', hasRestarted: true }
const WAITS_FOR_SIDECAR = 'wait: pod db-0 does not run: container log has ended'

test("a crashing sidecar in the leader's outdated pod does not stop the update that may repair it", () => {
  const leader = pod(0, { ...old, ...sidecarCrashes })
  assert.equal(step({ wanted: 1, replicas: 1, pods: [leader], members: [member(0)] }), 'replace db-0')
  assert.equal(step({ pods: [leader, pod(1, old), pod(2)] }), 'replace db-1')
  assert.equal(step({ pods: [leader, pod(1), pod(2)] }), 'db-0 to db-1')
})

test('that update still waits if the new template crashes too, or if the leader itself may be failing', () => {
  const beside = (changes: Partial<MemberPod>, leader: Partial<Member> = {}): string =>
    step({
      pods: [pod(0, { ...old, ...sidecarCrashes, ...changes }), pod(1, old), pod(2)],
      members: [member(0, leader), member(1), member(2)],
    })
  assert.equal(beside({ isCurrent: true }), WAITS_FOR_SIDECAR)
  assert.equal(beside({ isServerReady: false }), WAITS_FOR_SIDECAR)
  assert.equal(beside({ node: { state: 'not-ready', isDrained: false, zone: '' } }), WAITS_FOR_SIDECAR)
  assert.equal(beside({}, { isOutOfReach: true }), WAITS_FOR_SIDECAR)
  assert.equal(beside({}, { isHealthy: false }), WAITS_FOR_SIDECAR)
  const pods = [pod(0, { ...old, ...sidecarCrashes }), pod(1, old), pod(2, sidecarCrashes)]
  assert.equal(step({ pods }), 'wait: pod db-2 does not run: container log has ended')
})

test("with ordered_ready, the operator deletes no replica that Kubernetes would create only after the leader's pod is ready", () => {
  const withLeader = (leader: number, size: number): string => {
    const ordinals = [0, 1, 2].slice(0, size)
    const pods = ordinals.map((one) => pod(one, { ...old, ...(one === leader && sidecarCrashes) }))
    const members = ordinals.map((one) => member(one, { isLeader: one === leader }))
    return step({ isOrdered: true, wanted: size, replicas: size, pods, members })
  }
  assert.equal(withLeader(0, 2), WAITS_FOR_SIDECAR)
  assert.match(withLeader(1, 3), /^wait: pod db-1 does not run/)
  assert.equal(withLeader(2, 3), 'replace db-1')
  assert.equal(withLeader(0, 1), 'replace db-0')
})

test('when the node of the leader is being drained, the switchover goes to a replica whose node is not being drained', () => {
  const pods = [pod(0, { isOnDrainedNode: true }), pod(1, { isOnDrainedNode: true }), pod(2)]
  assert.equal(step({ pods }), 'db-0 to db-2')
  assert.equal(step({ pods: [pod(0, { isOnDrainedNode: true }), pod(1), pod(2)] }), 'db-0 to db-1')
})

test('a cluster shrinks only after the leader has moved to a pod that stays', () => {
  const members = [member(0, { isLeader: false }), member(1), member(2, { isLeader: true })]
  assert.equal(step({ wanted: 2, members }), 'db-2 to db-0')
  assert.equal(step({ wanted: 2 }), 'scale to 2')
  assert.equal(step({ wanted: 2, members: null }), 'wait: no member is the leader: it is not known which pods can go')
})

test('a cluster can be stopped and started as a whole', () => {
  assert.equal(step({ wanted: 0 }), 'scale to 0')
  assert.equal(step({ wanted: 0, replicas: 0, pods: [], members: null }), 'nothing')
  assert.equal(step({ wanted: 3, replicas: 0, pods: [], members: null }), 'scale to 3')
})

test('no pod is replaced while no agent answers or a pod is terminating', () => {
  assert.equal(step({ pods: [pod(0, old), pod(1, old), pod(2, old)], members: null }), 'wait: no agent answers')
  assert.equal(step({ pods: [pod(0), pod(1, { isEnding: true }), pod(2)] }), 'wait: pod db-1 is ending')
})

const waiting = (...ordinals: readonly number[]): RolloutFacts['restarts'] =>
  ordinals.map((ordinal) => ({ name: `db-${ordinal}`, isLeader: ordinal === 0, reasons: [] }))

test('pending restarts begin with a replica, and do not continue while that replica is unhealthy after its restart', () => {
  assert.equal(step({ restarts: waiting(0, 1, 2) }), 'restart db-1')
  const members = [member(0), member(1, { isHealthy: false }), member(2)]
  assert.equal(step({ restarts: waiting(0, 2), members }), 'wait: member db-1 does not stream yet')
})

test('no member is restarted, and the wait is overdue, while a member has fallen back to its last good parameters', () => {
  const members = [member(0), member(1, { fallback: 'FATAL: out of memory' }), member(2)]
  assert.deepEqual(nextStep(facts({ restarts: waiting(0, 1, 2), members })), {
    kind: 'wait',
    reason: 'member db-1: FATAL: out of memory',
    isOverdue: true,
  })
})

test('the leader is not restarted while a configuration change is still reaching the replicas, even if only its own restart is pending', () => {
  assert.match(step({ restarts: waiting(0), isConfigPropagating: true }), /^wait/)
})

test('no pod of a paused cluster is replaced', () => {
  assert.equal(step({ pods: [pod(0), pod(1, old), pod(2)], isPaused: true }), 'wait: the cluster is paused')
})

test('a replica stays on a node that is only cordoned, because its volume may be local', () => {
  assert.equal(step({ pods: [pod(0), pod(1, { isOnDrainedNode: true }), pod(2)] }), 'nothing')
})

test("a switchover moves the leader off a node that is being drained, even while another member's pod is unschedulable", () => {
  const others = [pod(1), pod(2, { isReady: false, trouble: 'Unschedulable' })]
  const members = [member(0), member(1)]
  assert.equal(nextStep(facts({ pods: [pod(0, { isOnDrainedNode: true }), ...others], members })).kind, 'switchover')
  assert.equal(step({ pods: [pod(0), ...others], members }), 'wait: pod db-2 does not run: Unschedulable')
})

test('a rolling update does not go on while a new pod is ready only between two crashes', () => {
  const shaky = { recentCrash: 'container log has ended' }
  const wait = 'wait: pod db-2 has to keep running first: container log has ended'
  assert.equal(step({ pods: [pod(0, old), pod(1, old), pod(2, shaky)] }), wait)
  assert.equal(step({ pods: [pod(0, old), pod(1), pod(2, shaky)] }), wait)
  assert.equal(step({ pods: [pod(0, old), pod(1), pod(2, { ...old, ...shaky })] }), 'replace db-2')
  assert.equal(nextStep(facts({ pods: [pod(0), pod(1), pod(2, shaky)] })).kind, 'nothing')
})

test('in strict mode, the switchover away from a node that is being drained waits until a third member streams and can be the standby of the new leader', () => {
  const pods = [pod(0, { isOnDrainedNode: true }), pod(1), pod(2)]
  const [leader, standby] = [member(0), member(1, { isSynchronous: true })]
  const strict = { protects: 'leader and standby', isSynchronous: true, pods } as const
  const starting = [leader, standby, member(2, { isHealthy: false })]
  const streaming = [leader, standby, member(2)]
  assert.equal(step({ ...strict, members: starting }), 'wait: member db-2 does not stream yet')
  assert.match(step({ ...strict, members: streaming, pods: pods.with(2, pod(2, { isEnding: true })) }), /^wait/)
  assert.equal(step({ ...strict, members: streaming }), 'db-0 to db-1')
  assert.equal(step({ ...strict, members: starting, protects: 'leader' }), 'db-0 to db-1')
})

test("if a scale-down would remove both the leader and its synchronous standby, the cluster first shrinks only as far as the leader's pod", () => {
  const members = [member(0, { isLeader: false }), member(1, { isLeader: true }), member(2, { isSynchronous: true })]
  assert.deepEqual(nextStep(facts({ wanted: 1, isSynchronous: true, members })), { kind: 'scale', to: 2 })
})

test('outside the maintenance windows, the switchover away from a node that is being drained waits', () => {
  assert.match(
    step({ pods: [pod(0, { isOnDrainedNode: true }), pod(1), pod(2)], isInWindow: false }),
    /^wait.*maintenanceWindows/,
  )
})

test('a scale-down waits and reports the problem if a broken replica would remain, but proceeds if it removes that replica', () => {
  const broken = { isHealthy: false, problem: 'the disk is full' }
  assert.match(step({ wanted: 2, members: [member(0), member(1, broken), member(2)] }), /^wait.*db-1.*disk is full/)
  assert.equal(step({ wanted: 2, members: [member(0), member(1), member(2, broken)] }), 'scale to 2')
  assert.equal(step({ wanted: 1, members: [member(0), member(1, broken), member(2)] }), 'scale to 1')
})

test('a stopped cluster starts with as many pods as it had, even if the manifest now asks for fewer', () => {
  const stopped = { replicas: 0, stoppedWith: 3, pods: [], members: null }
  assert.equal(step({ ...stopped, wanted: 1 }), 'scale to 3')
  assert.equal(step({ ...stopped, wanted: 0 }), 'nothing')
})

test('a switchover goes to a replica whose logical slots are ready; without such a replica the operator waits and names the command that accepts the slot loss', () => {
  const lacking = { unreadySlots: ['cdc'] }
  for (const leader of [pod(0, old), pod(0, { isOnDrainedNode: true })]) {
    const pods = [leader, pod(1), pod(2)]
    assert.equal(step({ pods, members: [member(0), member(1, lacking), member(2, { lagBytes: 9 })] }), 'db-0 to db-2')
    const next = (changes: Partial<Member>) =>
      nextStep(facts({ pods, members: [member(0), member(1, changes), member(2, changes)] }))
    const reason =
      'db-1 cannot take over from db-0 before it is ready for logical slot cdc. Keep the consumer running, or accept a gap: kubectl matriarch promote db db-1 --allow-slot-loss'
    assert.deepEqual(next(lacking), { kind: 'wait', reason, isOverdue: false })
    assert.deepEqual(next({ ...lacking, areSlotsOverdue: true }), { kind: 'wait', reason, isOverdue: true })
  }
})

test('an update or a drain does not move the leader to an unfit member, and names the cause and the command that does', () => {
  const defects = [{ code: 'collation_mismatch', text: 'differ (1): default (2.36, here 2.41)' }] as const
  const unfit = { fitness: 'unfit', defects } as const
  for (const leader of [pod(0, old), pod(0, { isOnDrainedNode: true })]) {
    const pods = [leader, pod(1), pod(2)]
    assert.equal(
      step({ pods, members: [member(0), member(1, unfit), member(2, { fitness: 'unfit', lagBytes: 9 })] }),
      'db-0 to db-2',
    )
    assert.equal(step({ pods, members: [member(0, { defects }), member(1, unfit), member(2, unfit)] }), 'db-0 to db-1')
    const next = nextStep(facts({ pods, members: [member(0), member(1, unfit), member(2, unfit)] }))
    assert.ok(next.kind === 'wait' && next.isOverdue)
    assert.match(next.reason, /kubectl matriarch promote db db-1 --allow-unfit.*2.36, here 2.41/)
  }
})

test('a pod that is stuck on a lost node is reported with its node, and does not block a scale-up', () => {
  const node = { state: 'lost', isDrained: false, zone: '' } as const
  const pods = [pod(0), pod(1, { isEnding: true, nodeName: 'node1', node }), pod(2)]
  assert.match(step({ pods }), /^wait: pod db-1 is ending on node node1, which is not ready. .*delete the Node/)
  assert.equal(step({ pods, wanted: 4 }), 'scale to 4')
  assert.equal(step({ replicas: 0 }), 'wait: pod db-0 is ending')
})

test('a synchronous cluster shrinks only once its configuration is applied, because strict mode may still be on', () => {
  assert.match(step({ wanted: 1, isSynchronous: true, isConfigPropagating: true }), /^wait/)
  assert.equal(step({ wanted: 1, isSynchronous: true }), 'scale to 1')
})
