/** A bug that a Raft implementation may have, as a change of the real code. Each of `edits` replaces one text in `file`. */
export interface Plant {
  readonly name: string
  /** The compiled module, relative to the root of the sources. */
  readonly file: string
  /** The first of each pair must stand in the file exactly once. */
  readonly edits: readonly (readonly [text: string, instead: string])[]
  /** The simulation finds the bug within this many seeds. */
  readonly seeds: number
}

const CORE = 'src/raft/core'
const KV = 'src/raft/kv'
const REPLICA = 'src/raft/replica/replica.js'

/** Bugs that real implementations had, or that a single line of our code prevents. */
export const PLANTS: readonly Plant[] = [
  // Elections.
  {
    name: 'two votes in one term',
    file: `${CORE}/election.js`,
    edits: [['state.hardState.vote ?? state.leader ?? from', 'from']],
    seeds: 60,
  },
  {
    name: 'a vote for who has a shorter log',
    file: `${CORE}/log.js`,
    edits: [['lastTerm > this.lastTerm || (lastTerm === this.lastTerm && lastIndex >= this.lastIndex)', 'true']],
    seeds: 60,
  },
  {
    name: 'a vote for who has more entries of an older term',
    file: `${CORE}/log.js`,
    edits: [
      [
        'lastTerm > this.lastTerm || (lastTerm === this.lastTerm && lastIndex >= this.lastIndex)',
        'lastIndex >= this.lastIndex',
      ],
    ],
    seeds: 60,
  },
  {
    name: 'no question before an election',
    file: `${CORE}/duties.js`,
    edits: [
      ['import { preCampaign }', 'import { campaign, preCampaign }'],
      ['preCampaign(state)', 'campaign(state, false)'],
    ],
    seeds: 60,
  },
  {
    name: 'a leader that hears nobody goes on leading',
    file: `${CORE}/duties.js`,
    edits: [['hearsMajority(state, state.log.membership)', 'true']],
    seeds: 60,
  },
  // Slow disks.
  {
    name: 'a candidate ignores votes that arrive after its election timeout',
    file: `${CORE}/election.js`,
    edits: [['state.ballots = stillOpen', '']],
    seeds: 60,
  },
  {
    name: 'a slow sync is taken for the failure of its member',
    file: `${CORE}/raft.js`,
    edits: [['state.syncTicks += 1', '']],
    seeds: 60,
  },
  // Replication.
  {
    name: 'an append is taken without looking at the entry before it',
    file: `${CORE}/following.js`,
    edits: [['!log.matches(prevIndex, prevTerm)', 'prevIndex > log.lastIndex']],
    seeds: 60,
  },
  {
    name: 'a heartbeat commits what the follower may not have',
    file: `${CORE}/following.js`,
    edits: [['if (log.matches(commit, term))', 'log.committed = log.lastIndex; if (log.matches(commit, term))']],
    seeds: 60,
  },
  {
    name: 'what was replaced while it was written counts as written',
    file: `${CORE}/log.js`,
    edits: [['this.#divergeAfter(from - 1)', 'this.#saved = Math.min(this.#saved, from - 1)']],
    seeds: 60,
  },
  // Membership.
  {
    name: 'learners count for the majority',
    file: `${CORE}/replication.js`,
    edits: [
      ['const { voters } = log.membership', 'const voters = [...log.membership.voters, ...log.membership.learners]'],
    ],
    seeds: 60,
  },
  {
    name: 'two changes of the membership at once',
    file: `${CORE}/raft.js`,
    edits: [['log.membershipIndex > log.committed || log.term(log.committed) !== hardState.term', 'false']],
    seeds: 60,
  },
  // Reads.
  {
    name: 'a leader answers reads without asking whether it still leads',
    file: `${CORE}/reads.js`,
    edits: [['round <= confirmed && index <= log.committed', 'index <= log.committed']],
    seeds: 60,
  },
  // Keys, sessions and leases.
  {
    name: 'a request that comes twice is carried out twice',
    file: `${KV}/sessions.js`,
    edits: [["session.results.get(request) ?? (request < session.keptFrom ? 'unknown' : 'new')", "'new'"]],
    seeds: 60,
  },
  {
    name: 'a request whose result is no longer kept is carried out again',
    file: `${KV}/sessions.js`,
    edits: [["(request < session.keptFrom ? 'unknown' : 'new')", "'new'"]],
    seeds: 60,
  },
  {
    name: 'a lease ends although it was renewed meanwhile',
    file: `${KV}/key-values.js`,
    edits: [['this.#leases.get(lease)?.renewal !== renewal', '!this.#leases.has(lease)']],
    seeds: 60,
  },
  {
    name: 'a leader that has just started believes leases to be over',
    file: REPLICA,
    edits: [['this.#leases.look(this.#kvs.leases, options.now())', 'this.#leases.look(this.#kvs.leases, 0)']],
    seeds: 60,
  },
]
