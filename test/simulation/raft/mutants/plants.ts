/** A bug that a Raft implementation may have, as a change of the real code. Each of `edits` replaces one text in `file`. */
export interface Plant {
  readonly name: string
  /** The compiled module, relative to the root of the sources. */
  readonly file: string
  /** The `text` of each pair must occur in the file exactly once. */
  readonly edits: readonly (readonly [text: string, instead: string])[]
  /** The simulation finds the bug within this many seeds. */
  readonly seeds: number
}

const CORE = 'src/raft/core'
const KV = 'src/raft/kv'
const REPLICA = 'src/raft/replica/replica.js'

/** Bugs that other Raft implementations have had, or that only a single line of Matriarch's code prevents. */
export const PLANTS: readonly Plant[] = [
  // Elections.
  {
    name: 'a member votes twice in one term',
    file: `${CORE}/election.js`,
    edits: [['state.hardState.vote ?? state.leader ?? from', 'from']],
    seeds: 60,
  },
  {
    name: 'a member votes for a candidate with a shorter log',
    file: `${CORE}/log.js`,
    edits: [['lastTerm > this.lastTerm || (lastTerm === this.lastTerm && lastIndex >= this.lastIndex)', 'true']],
    seeds: 60,
  },
  {
    name: 'a member votes for a candidate whose log is longer but ends in an older term',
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
    name: 'a member starts an election without a pre-vote',
    file: `${CORE}/duties.js`,
    edits: [
      ['import { preCampaign }', 'import { campaign, preCampaign }'],
      ['preCampaign(state)', 'campaign(state, false)'],
    ],
    seeds: 60,
  },
  {
    name: 'a leader that hears no majority does not step down',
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
    name: 'a slow fsync is mistaken for the failure of a member',
    file: `${CORE}/raft.js`,
    edits: [['state.syncTicks += 1', '']],
    seeds: 60,
  },
  // Replication.
  {
    name: 'a follower accepts an append without checking the term of the preceding entry',
    file: `${CORE}/following.js`,
    edits: [['!log.matches(prevIndex, prevTerm)', 'prevIndex > log.lastIndex']],
    seeds: 60,
  },
  {
    name: "a heartbeat makes a follower commit entries that may differ from the leader's",
    file: `${CORE}/following.js`,
    edits: [['if (log.matches(commit, term))', 'log.committed = log.lastIndex; if (log.matches(commit, term))']],
    seeds: 60,
  },
  {
    name: 'log entries that were replaced during a disk write count as persisted',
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
    name: 'a membership change may begin before the previous one is committed',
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
    name: 'a leader that has just started treats running leases as expired',
    file: REPLICA,
    edits: [
      [
        'this.#leases.trackRenewals(this.#kvs.leases, options.now())',
        'this.#leases.trackRenewals(this.#kvs.leases, 0)',
      ],
    ],
    seeds: 60,
  },
]
