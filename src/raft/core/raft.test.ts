import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NOBODY } from './membership.ts'
import { Raft } from './raft.ts'
import { type Message, type NodeId, nodeId, type Restored, type Snapshot, type Write } from './types.ts'

const [A, B, C, D] = ['a', 'b', 'c', 'd'].map(nodeId) as [NodeId, NodeId, NodeId, NodeId]

/** Simulates the members, their disks, and a network that delivers every message at once unless `cut` blocks it. */
class Group {
  readonly rafts = new Map<NodeId, Raft>()
  readonly disks = new Map<NodeId, Restored>()
  readonly applied = new Map<NodeId, string[]>()
  readonly reads = new Map<number, number | null>()
  readonly cut = new Set<NodeId>()
  readonly seen: Message[] = []

  constructor(ids: readonly NodeId[], founders: readonly NodeId[] = ids) {
    const snapshot: Snapshot = { index: 1, term: 1, membership: { voters: founders, learners: [] }, data: '' }
    for (const id of ids) {
      const isFounder = founders.includes(id)
      this.disks.set(id, {
        hardState: { term: isFounder ? 1 : 0, vote: null },
        snapshot: isFounder ? snapshot : null,
        entries: [],
      })
      this.start(id)
    }
  }

  start(id: NodeId, termsToSkip = 0): Raft {
    const options = { id, heartbeatTicks: 2, electionTicks: 8, jitterTicks: 0, appendBytesMax: 1e6, random: () => 0.5 }
    const raft = new Raft({ ...options, termsToSkip: () => termsToSkip }, this.disks.get(id) as Restored)
    this.rafts.set(id, raft)
    this.applied.set(id, [])
    return raft
  }

  of(id: NodeId): Raft {
    return this.rafts.get(id) as Raft
  }

  /** Processes writes and delivers messages until none is left. */
  settle(): void {
    for (let busy = true; busy; ) {
      busy = false
      for (const [id, raft] of this.rafts) {
        const sent: Message[] = []
        const flush = raft.flush((message) => sent.push(message))
        let step = flush.next()
        for (; !step.done; step = flush.next()) this.#write(id, step.value)
        if (!step.value) continue
        busy = true
        const { committed, reads } = step.value
        for (const { body } of committed) if (body.kind === 'command') this.applied.get(id)?.push(body.command)
        for (const { read, index } of reads) this.reads.set(read, index)
        for (const message of sent) this.deliver(message)
      }
    }
  }

  deliver(message: Message): void {
    this.seen.push(message)
    if (!this.cut.has(message.from) && !this.cut.has(message.to)) this.rafts.get(message.to)?.step(message)
  }

  #write(id: NodeId, { hardState, entries, snapshot: fresh }: Write): void {
    const disk = this.disks.get(id) as Restored
    const base = fresh ? [] : disk.entries
    const first = entries[0]?.index ?? Number.POSITIVE_INFINITY
    this.disks.set(id, {
      hardState: hardState ?? disk.hardState,
      snapshot: fresh ?? disk.snapshot,
      entries: [...base.filter(({ index }) => index < first), ...entries],
    })
  }

  tick(times: number, ids: Iterable<NodeId> = this.rafts.keys()): void {
    const which = [...ids]
    for (let i = 0; i < times; i += 1) {
      for (const id of which) this.of(id).tick()
      this.settle()
    }
  }

  elect(id: NodeId): void {
    this.of(id).campaign()
    this.settle()
    assert.ok(this.of(id).isLeader, `${id} leads`)
  }

  propose(id: NodeId, command: string): void {
    assert.equal(this.of(id).propose(command).kind, 'accepted')
    this.settle()
  }
}

test('a member that hears from no leader starts an election and wins it with a majority, and its commands reach every member', () => {
  const group = new Group([A, B, C])
  group.tick(8, [A])
  assert.ok(group.of(A).isLeader)
  group.propose(A, 'x')
  for (const id of [A, B, C]) assert.deepEqual(group.applied.get(id), ['x'])
  assert.equal(group.of(B).propose('y').kind, 'not-leader')
})

test('without a majority nothing is committed, and the leader steps down by itself', () => {
  const group = new Group([A, B, C])
  group.elect(A)
  group.cut.add(B).add(C)
  group.of(A).propose('lost')
  group.tick(20, [A])
  assert.ok(!group.of(A).isLeader)
  assert.deepEqual(group.applied.get(A), [])
})

test('a member that was cut off neither raises the term nor disturbs the leader when it is back', () => {
  const group = new Group([A, B, C])
  group.elect(A)
  const { term } = group.of(A)
  group.cut.add(C)
  group.tick(40)
  group.cut.clear()
  group.tick(40)
  assert.equal(group.of(A).term, term)
  assert.ok(group.of(A).isLeader)
})

test('a voter that hears from a leader ignores requests for votes', () => {
  const group = new Group([A, B, C])
  group.elect(A)
  const term = group.of(B).term
  const body = { kind: 'vote', lastIndex: 99, lastTerm: 99, transfer: false } as const
  group.deliver({ from: C, to: B, term: term + 1, body })
  assert.equal(group.of(B).term, term)
})

test('no member votes twice in a term, even after a restart', () => {
  const group = new Group([A, B, C])
  const ask = (from: NodeId): void => {
    const body = { kind: 'vote', lastIndex: 9, lastTerm: 9, transfer: false } as const
    group.deliver({ from, to: C, term: 5, body })
    group.settle()
  }
  const granted = (): NodeId[] =>
    group.seen.flatMap(({ to, body }) => (body.kind === 'vote-answer' && body.granted ? [to] : []))
  group.rafts.delete(A)
  group.rafts.delete(B)
  ask(A)
  group.start(C)
  ask(B)
  ask(A)
  assert.deepEqual(granted(), [A, A])
})

test('a vote is sent only after it has been written', () => {
  const group = new Group([A, B, C])
  const raft = group.of(C)
  raft.step({ from: A, to: C, term: 5, body: { kind: 'vote', lastIndex: 9, lastTerm: 9, transfer: false } })
  const sent: Message[] = []
  const flush = raft.flush((message) => sent.push(message))
  assert.deepEqual(flush.next().value, { snapshot: null, entries: [], hardState: { term: 5, vote: A } })
  assert.equal(sent.length, 0)
  flush.next()
  assert.equal(sent.length, 1)
})

test('a leader sends an entry before it has written it to its own disk, and a follower acknowledges it only after its write', () => {
  const group = new Group([A, B, C])
  group.elect(A)
  group.of(A).propose('x')
  const sent: Message[] = []
  const kinds = (): string[] => sent.map(({ body }) => body.kind)
  const leaders = group.of(A).flush((message) => sent.push(message))
  assert.equal(leaders.next().done, false)
  assert.deepEqual(kinds(), ['append', 'append'])
  assert.throws(() => group.of(A).flush(assert.ifError).next(), /the last flush has not ended/)
  for (const message of sent.splice(0)) group.deliver(message)
  const followers = group.of(B).flush((message) => sent.push(message))
  assert.equal(followers.next().done, false)
  assert.deepEqual(kinds(), [])
  followers.next()
  assert.deepEqual(kinds(), ['append-accepted'])
})

test('a member that lacks committed entries is not elected', () => {
  const group = new Group([A, B, C])
  group.elect(A)
  group.cut.add(C)
  group.propose(A, 'x')
  group.cut.clear()
  group.cut.add(A)
  group.tick(9, [B, C])
  group.tick(9, [C])
  group.tick(9, [B])
  assert.ok(group.of(B).isLeader && !group.of(C).isLeader)
  assert.deepEqual(group.applied.get(C), ['x'])
})

test('uncommitted entries of a former leader are replaced by the entries of the new leader', () => {
  const group = new Group([A, B, C])
  group.elect(A)
  group.cut.add(A)
  for (let i = 0; i < 5; i += 1) group.of(A).propose(`lost ${i}`)
  group.settle()
  group.tick(9, [B])
  group.tick(9, [C])
  group.tick(9, [B])
  const leader = group.of(B).isLeader ? B : C
  group.propose(leader, 'kept')
  group.cut.clear()
  group.tick(10)
  for (const id of [A, B, C]) assert.deepEqual(group.applied.get(id), ['kept'])
  assert.deepEqual(group.disks.get(A)?.entries, group.disks.get(leader)?.entries)
})

test('a read, on the leader or on a follower, is answered after a majority has confirmed the leader', () => {
  const group = new Group([A, B, C])
  group.elect(A)
  group.propose(A, 'x')
  group.of(B).read(1)
  group.settle()
  assert.equal(group.reads.get(1), group.of(A).status.committed)
  group.cut.add(B).add(C)
  group.of(A).read(2)
  group.tick(20, [A])
  assert.equal(group.reads.get(2), null, 'a leader cut off cannot answer')
})

test('in a group of three a read on a follower takes one round trip', () => {
  const group = new Group([A, B, C])
  group.elect(A)
  group.propose(A, 'x')
  group.seen.length = 0
  group.of(B).read(1)
  group.settle()
  assert.equal(group.reads.get(1), group.of(A).status.committed)
  assert.deepEqual(
    group.seen.map(({ body }) => body.kind),
    ['read-index', 'read-index-answer'],
  )
})

test('a leader that hears only the asking member confirms no read unless the two are a majority', () => {
  const E = nodeId('e')
  const cases = [
    { what: 'a voter among four', voters: [A, B, C, D], asker: B },
    { what: 'a voter among five', voters: [A, B, C, D, E], asker: B },
    { what: 'a learner', voters: [A, B, C], asker: D },
  ]
  for (const { what, voters, asker } of cases) {
    const group = new Group([A, B, C, D, E], voters)
    group.elect(A)
    if (!voters.includes(asker)) group.of(A).proposeMembership({ kind: 'add-learner', id: asker })
    group.tick(2)
    assert.equal(group.of(asker).leader, A, what)
    for (const id of voters) if (id !== A && id !== asker) group.cut.add(id)
    group.of(asker).read(1)
    group.settle()
    assert.ok(!group.reads.has(1), what)
  }
})

test('the request of a follower confirms no read if it is of another term, or if the leader has committed nothing yet', () => {
  const group = new Group([A, B, C])
  group.cut.add(A)
  const raft = group.of(A)
  const hear = (body: Message['body'], term = 2): void => {
    raft.step({ from: B, to: A, term, body })
    group.settle()
  }
  const answers = () => group.seen.flatMap(({ body }) => (body.kind === 'read-index-answer' ? [body.index] : []))
  raft.campaign()
  hear({ kind: 'pre-vote-answer', granted: true })
  hear({ kind: 'vote-answer', granted: true })
  hear({ kind: 'read-index', read: 1 })
  hear({ kind: 'heartbeat-answer', round: 1 })
  assert.deepEqual(answers(), [])
  hear({ kind: 'append-accepted', index: 2 })
  hear({ kind: 'read-index', read: 2 }, 1)
  hear({ kind: 'read-index', read: 3 }, 3)
  assert.deepEqual(answers(), [2, null, null])
})

test('a leadership transfer makes the chosen member the leader without an election timeout', () => {
  const group = new Group([A, B, C])
  group.elect(A)
  group.of(A).propose('x')
  assert.ok(group.of(A).transfer(B))
  assert.equal(group.of(A).propose('y').kind, 'waiting')
  group.settle()
  assert.ok(group.of(B).isLeader)
  assert.deepEqual(group.applied.get(B), ['x'])
})

test('a leadership transfer to a member that does not answer is abandoned', () => {
  const group = new Group([A, B, C])
  group.elect(A)
  group.cut.add(B)
  group.of(A).transfer(B)
  group.tick(9, [A])
  assert.equal(group.of(A).propose('y').kind, 'accepted')
})

test('a broken connection does not make the leader send a snapshot to a follower that needs only entries', () => {
  const group = new Group([A, B, C])
  group.elect(A)
  for (let i = 0; i < 10; i += 1) group.propose(A, `${i}`)
  for (const id of [A, B, C]) group.of(id).compact(group.of(id).status.applied, 'state', 2)
  group.cut.add(C)
  assert.ok(group.of(A).transfer(B))
  group.settle()
  assert.ok(group.of(B).isLeader)
  group.of(B).reportLost(C)
  group.cut.clear()
  group.tick(6)
  assert.equal(group.of(C).status.committed, group.of(B).status.committed)
  assert.ok(group.seen.every(({ body }) => body.kind !== 'snapshot'))
})

test('a new member begins as a learner, gets a snapshot if the log is compacted, and votes once it is promoted', () => {
  const group = new Group([A, B, C, D], [A, B, C])
  group.elect(A)
  for (let i = 0; i < 10; i += 1) group.propose(A, `${i}`)
  group.of(A).compact(group.of(A).status.applied, 'state', 2)
  assert.equal(group.of(A).proposeMembership({ kind: 'add-learner', id: D }).kind, 'accepted')
  group.settle()
  group.tick(10)
  assert.equal(group.disks.get(D)?.snapshot?.data, 'state')
  assert.equal(group.of(D).status.committed, group.of(A).status.committed)
  assert.equal(group.of(A).proposeMembership({ kind: 'promote', id: D }).kind, 'accepted')
  group.settle()
  assert.deepEqual(group.of(D).status.membership.voters, [A, B, C, D])
  group.cut.add(B).add(C)
  group.of(A).propose('two of four are no majority')
  group.settle()
  assert.ok(group.of(A).status.committed < group.of(A).status.lastIndex)
})

test('a membership change waits until the previous one is committed', () => {
  const group = new Group([A, B, C, D], [A, B, C])
  group.elect(A)
  group.cut.add(B).add(C)
  assert.equal(group.of(A).proposeMembership({ kind: 'add-learner', id: D }).kind, 'accepted')
  assert.equal(group.of(A).proposeMembership({ kind: 'remove', id: C }).kind, 'waiting')
})

test('a leader that is removed commits its removal and steps down, and the others elect a new leader', () => {
  const group = new Group([A, B, C])
  group.elect(A)
  assert.equal(group.of(A).proposeMembership({ kind: 'remove', id: A }).kind, 'accepted')
  group.settle()
  assert.ok(!group.of(A).isLeader)
  group.tick(9, [B])
  group.tick(9, [C])
  group.tick(9, [B])
  assert.ok(group.of(B).isLeader || group.of(C).isLeader)
  assert.deepEqual(group.of(B).status.membership.voters, [B, C])
  group.tick(40, [A])
  assert.equal(group.of(A).status.role, 'follower', 'who does not belong to the group does not campaign')
})

test('the only voter of a group elects itself and commits alone; a member that belongs to no group never starts an election', () => {
  const group = new Group([A, B], [A])
  group.tick(9)
  assert.ok(group.of(A).isLeader)
  group.propose(A, 'x')
  assert.deepEqual(group.applied.get(A), ['x'])
  assert.deepEqual(group.of(B).status.membership, NOBODY)
})

test('duplicated or late messages, and messages from non-members, change nothing that is committed or applied', () => {
  const group = new Group([A, B, C])
  group.elect(A)
  for (let i = 0; i < 5; i += 1) group.propose(A, `${i}`)
  const before = [A, B, C].map((id) => group.of(id).status)
  for (const message of group.seen.slice()) group.deliver(message)
  group.settle()
  for (const message of group.seen.toReversed()) group.deliver({ ...message, from: D })
  group.settle()
  for (const [i, id] of [A, B, C].entries()) {
    assert.equal(group.of(id).status.committed, before[i]?.committed)
    assert.deepEqual(group.applied.get(id), ['0', '1', '2', '3', '4'])
  }
})

test('a leader that appended its own removal while cut off from the other voter is elected once more, so that it can commit the removal', () => {
  const group = new Group([A, B])
  group.elect(A)
  group.cut.add(B)
  assert.equal(group.of(A).proposeMembership({ kind: 'remove', id: A }).kind, 'accepted')
  group.settle()
  group.tick(30, [A])
  group.cut.clear()
  // B has the shorter log and cannot win. So A has to start an election, although by its own log it is no longer a voter.
  group.tick(60)
  assert.deepEqual(group.of(B).status.membership.voters, [B])
  assert.ok(group.of(B).isLeader)
})

test('a follower whose disk was reverted to an earlier state catches up under the same leader', () => {
  for (const isNoticed of [false, true]) {
    const group = new Group([A, B, C])
    group.elect(A)
    group.propose(A, 'before')
    const copy = group.disks.get(C) as Restored
    group.propose(A, 'forgotten')
    group.disks.set(C, copy)
    group.start(C)
    if (isNoticed) group.of(A).reportLost(C)
    group.propose(A, 'after')
    group.tick(4)
    assert.deepEqual(group.applied.get(C), ['before', 'forgotten', 'after'])
  }
})

test("uncommitted entries that a reverted disk brings back are not committed by the new leader's heartbeat", () => {
  const group = new Group([A, B, C])
  group.elect(A)
  group.cut.add(A)
  group.propose(A, 'never committed')
  const copy = group.disks.get(A) as Restored
  group.tick(9, [B])
  group.tick(9, [C])
  group.tick(9, [B])
  const leader = group.of(B).isLeader ? B : C
  group.cut.clear()
  group.tick(10)
  group.disks.set(A, copy)
  group.start(A)
  group.tick(4)
  group.propose(leader, 'kept')
  group.tick(4)
  assert.deepEqual(group.applied.get(A), ['kept'])
})

test("a member raises an error if the new leader lacks an entry that this member has applied, because another member's disk was reverted", () => {
  const group = new Group([A, B, C])
  group.elect(A)
  const copy = group.disks.get(C) as Restored
  group.cut.add(B)
  group.propose(A, 'only on A and C')
  group.cut.clear()
  group.cut.add(A)
  group.disks.set(C, copy)
  group.start(C)
  group.tick(9, [B])
  assert.ok(group.of(B).isLeader)
  group.cut.clear()
  assert.throws(() => group.tick(4, [B]), /entry 3 is committed here, but the leader has another one/)
})

test('if a leader whose disk was reverted to before its election is elected again, a follower detects the conflicting entries', () => {
  const group = new Group([A, B, C])
  const copy = group.disks.get(A) as Restored
  group.cut.add(C)
  group.elect(A)
  group.propose(A, 'old')
  group.disks.set(A, copy)
  group.start(A, 7)
  group.cut.clear()
  group.cut.add(B)
  group.elect(A)
  group.propose(A, 'new')
  group.cut.clear()
  assert.throws(() => group.tick(4, [A]), /entry 2 is committed here, but the leader has another one/)
})

test('if a member that missed an election wins with the vote of a leader whose disk was reverted, the conflicting entries are detected', () => {
  const group = new Group([A, B, C])
  group.start(A, 7)
  group.start(C, 3)
  // Each campaign skips some terms (A 7, C 3), so that two members are unlikely to win the same term. A and C each win an election first, to show
  // that this holds for every campaign, and not only for the first after a start.
  group.elect(C)
  group.of(C).transfer(A)
  group.settle()
  group.of(A).transfer(B)
  group.settle()
  const copy = group.disks.get(A) as Restored
  group.cut.add(C)
  group.of(B).transfer(A)
  group.settle()
  group.propose(A, 'old')
  group.disks.set(A, copy)
  group.start(A, 7)
  group.cut.clear()
  group.cut.add(B)
  group.elect(C)
  group.propose(C, 'new')
  group.cut.clear()
  assert.throws(() => group.tick(30), /is committed here, but the leader has another one/)
})

test('a leader stays the leader at whichever tick a follower with a complete log asks for pre-votes', () => {
  const group = new Group([A, B, C])
  group.elect(A)
  for (let tick = 1; tick <= 16; tick += 1) {
    group.tick(1)
    group.of(C).campaign()
    group.settle()
    assert.ok(group.of(A).isLeader, `at tick ${tick}`)
  }
})

test('a new leader answers a read only once its first entry is committed', () => {
  const group = new Group([A, B, C])
  group.cut.add(A)
  const raft = group.of(A)
  const hear = (body: Message['body']): void => {
    raft.step({ from: B, to: A, term: 2, body })
    group.settle()
  }
  raft.campaign()
  hear({ kind: 'pre-vote-answer', granted: true })
  hear({ kind: 'vote-answer', granted: true })
  raft.read(1)
  hear({ kind: 'heartbeat-answer', round: 1 })
  assert.ok(!group.reads.has(1))
  hear({ kind: 'append-accepted', index: 2 })
  assert.equal(group.reads.get(1), 2)
})
