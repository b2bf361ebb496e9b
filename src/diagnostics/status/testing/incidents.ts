/** Sample incidents for the tests of `status`, with the problem texts that real agents publish. */
import type { JsonObject } from '../../../cluster/text/json.ts'
import type { ElectionProspect } from '../../../ports/insight.ts'
import type { ClusterFacts } from '../facts.ts'
import { factsOf, leader, NOW, replica, type Scene, WAL } from './scenes.ts'

const RECORD = { name: 'n1', conn_url: 'postgres://n1', api_url: 'http://n1', version: '5.3.0', lease_ms: 1 }
const UNLED = { leader: '', status: { optime: WAL, last_leader: RECORD } }
const STRICT = { synchronous_mode: true, synchronous_mode_strict: true }
const EMPTY = { state: 'stopped', role: 'uninitialized', dashboard: { holds_lock: false } }
const PENDING = { pending_restart_reason: { max_connections: { old_value: '100', new_value: '200' } } }

const reports = (
  ...problems: readonly (readonly [code: string, text: string, ...reasons: string[]])[]
): JsonObject => ({
  problems: problems.map(([code, text, ...reasons]) => ({ code, text, reasons })),
})
const idle = (at: number, changes: JsonObject = {}, own: JsonObject = {}): JsonObject =>
  replica({ replication_state: null, xlog: { replayed_location: at }, vote: { wal_end: at }, ...changes }, own)
const verdicts = (all: Readonly<Record<string, ElectionProspect['verdict']>>): Pick<ClusterFacts, 'candidates'> => ({
  candidates: Object.entries(all).map(([member, verdict]) => ({ member, verdict })),
})

/** The keys of silent members have expired. */
function settled(scene: Scene): ClusterFacts {
  const facts = factsOf(scene)
  const members = facts.view.members.filter(({ name }) => scene.members?.[name] !== null)
  const candidates = facts.candidates.filter(({ member }) => scene.members?.[member] !== null)
  return { ...facts, view: { ...facts.view, members }, candidates }
}

/** Each member is a Raft voter, and `pg_hba` lists the hosts. */
export function withRaft(scene: Scene): ClusterFacts {
  const hba = ['n1', 'n2', 'n3'].map((host) => `hostssl replication replicator ${host}/32 scram-sha-256`)
  const facts = settled({ ...scene, keys: { config: { postgresql: { pg_hba: hba } }, ...scene.keys } })
  const members = facts.members.map((one) => ({ ...one, raftAddress: `${one.name}:2380` }))
  const voters = members.map((one) => ({ address: one.raftAddress, isVoter: true, isConnected: one.report !== null }))
  return { ...facts, members, raftGroup: { self: 'n2:2380', members: voters } }
}

export function pair(facts: ClusterFacts): ClusterFacts {
  const candidates = facts.candidates.filter(({ member }) => member !== 'n3')
  return { ...facts, members: facts.members.filter(({ name }) => name !== 'n3'), candidates }
}

function silentFor(ms: number, facts: ClusterFacts): ClusterFacts {
  return { ...facts, members: facts.members.map((one) => (one.report ? one : { ...one, silentForMs: ms })) }
}

const FULL = {
  disks: [{ of: 'data', free_bytes: 0, total_bytes: 1e9, retained_by: 'the archiver', retained_bytes: 5e8 }],
}
const DISK_FULL = [
  'disk_full',
  'the disk of its data directory is full: make room, PostgreSQL cannot write. Never delete files in pg_wal',
] as const
const NO_START = [
  'cannot_start',
  'PostgreSQL does not start: FATAL: could not write lock file "postmaster.pid": No space left on device',
] as const
const DIVERGED =
  "its data (timeline 3, 0/5F5E2F4) are not in the leader's history, and were not repaired: use_pg_rewind is off."
const diverged = (advice: string, n1: JsonObject | null = leader()): ClusterFacts =>
  factsOf({
    members: {
      n1,
      n3: idle(WAL + 500, {
        timeline: 3,
        ...reports([
          'cannot_rewind',
          `${DIVERGED} ${advice}`,
          ...(advice.includes('copy helps') ? ['new_copy_helps'] : []),
        ]),
      }),
    },
    keys: { history: [[3, WAL - 8_000, '']] },
  })
const lostCommits = (more: JsonObject): JsonObject => ({
  diverged_wal: [
    {
      found_at: NOW - 60_000,
      timeline: 3,
      commits: 447,
      first_commit_at: NOW - 200_000,
      last_commit_at: NOW - 100_000,
      tables: [{ name: 'shop.public.orders', commits: 447 }],
      directory: '/var/lib/postgresql/17/main.diverged/7412345678901234567-00000003-0000000005F5E100',
      saved_bytes: 16e6,
      discarded_by: 'pg_rewind',
      ...more,
    },
  ],
})
const CONNECTED = { replication: ['n2', 'n3'].map((name) => ({ application_name: name, sync_state: 'async' })) }
const NO_SOURCE = reports([
  'cannot_reach_leader',
  'it does not stream, and nothing shows that WAL is missing: FATAL: password authentication failed for user "replicator"',
  'wal_not_known_missing',
])
const UPDATED = { pending_restart_reason: { server_version: { old_value: '15.18', new_value: '15.20' } } }
const NO_LIBRARY = {
  code: 'cannot_reach_leader',
  text: 'it does not stream: FATAL: could not load library "/usr/lib/postgresql/15/lib/libpqwalreceiver.so": undefined symbol: WalRcvIdentifySystemLsn',
  reasons: ['wal_not_known_missing'],
}
const CUT_OFF = { store_silent: true, store_heard_ms_ago: 40_000 }

export const INCIDENTS = {
  'the last leader is lost, and its standbys are too far behind': withRaft({
    members: { n1: null, n2: idle(WAL - 20e6), n3: idle(WAL - 13e6) },
    keys: UNLED,
    facts: verdicts({ n1: 'unreachable', n2: 'too-far-behind', n3: 'too-far-behind' }),
  }),
  'the last leader and a standby are lost': settled({
    members: { n1: null, n2: idle(WAL - 13e6), n3: null },
    keys: UNLED,
    facts: verdicts({ n1: 'unreachable', n2: 'not-synchronous', n3: 'unreachable' }),
  }),
  'the last leader does not start': pair(
    settled({
      members: { n1: replica({ state: 'start failed', xlog: null, ...reports(NO_START) }), n2: idle(WAL - 13e6) },
      keys: UNLED,
      facts: verdicts({ n1: 'unreachable', n2: 'too-far-behind' }),
    }),
  ),
  'the election admits no member': pair(
    settled({
      members: { n1: idle(WAL - 13e6), n2: idle(WAL - 14e6) },
      keys: UNLED,
      facts: verdicts({ n1: 'too-far-behind', n2: 'too-far-behind' }),
    }),
  ),
  'all data directories are empty': settled({ members: { n1: EMPTY, n2: EMPTY, n3: EMPTY }, keys: UNLED, fit: [] }),
  "the last leader's data directory is empty": settled({
    members: { n1: EMPTY, n2: idle(WAL - 13e6), n3: idle(WAL - 14e6) },
    keys: UNLED,
    facts: verdicts({ n1: 'unreachable', n2: 'too-far-behind', n3: 'too-far-behind' }),
  }),
  'the leader is lost in a pause': settled({
    members: { n1: null, n2: idle(WAL), n3: idle(WAL) },
    keys: UNLED,
    config: { pause: true },
  }),
  'a pause is forgotten': factsOf({ config: { pause: true } }),
  'strict mode has no standby': pair(
    settled({
      members: { n1: leader({}, { commit_settings: { fsync: true, synchronous_standby_names: 'n2' } }), n2: null },
      config: STRICT,
      facts: { reporter: 'n1', ...verdicts({ n2: 'unreachable' }) },
    }),
  ),
  'the standby that a failover has left cannot load its updated library': withRaft({
    members: {
      n1: leader(UPDATED, { commit_settings: { fsync: true, synchronous_standby_names: 'n2' } }),
      n2: idle(WAL, { ...UPDATED, problems: [NO_LIBRARY] }),
      n3: null,
    },
    config: STRICT,
    fit: [],
  }),
  'one of two servers is off': pair(
    settled({ members: { n2: null }, facts: { reporter: 'n1', ...verdicts({ n2: 'unreachable' }) } }),
  ),
  'one of three Raft hosts is off': withRaft({
    members: { n3: null },
    facts: verdicts({ n2: 'fit', n3: 'unreachable' }),
  }),
  'the Raft majority is lost': withRaft({
    members: { n1: null, n2: idle(WAL, {}, CUT_OFF), n3: null },
    facts: { storeHeardMsAgo: 40_000 },
    fit: [],
  }),
  'the DCS is down': factsOf({
    members: { n1: idle(WAL, {}, CUT_OFF), n2: idle(WAL, {}, CUT_OFF), n3: idle(WAL, {}, CUT_OFF) },
    facts: { storeHeardMsAgo: 40_000 },
  }),
  'a member has diverged': diverged('A new copy helps: matriarchctl reinit'),
  'a diverged member may hold the real data': diverged(
    'It may hold the real data: it has more WAL than the leader. Copy its data directory, then see docs/data-safety.md',
  ),
  'a member has diverged, and the leader is silent': diverged('A new copy helps: matriarchctl reinit', null),
  'two members are primaries': factsOf({ members: { n3: leader({}, { holds_lock: false }) } }),
  'a REST address leads to another member': ((facts): ClusterFacts => ({
    ...facts,
    members: facts.members.map((one) =>
      one.report ? one : { ...one, wrongAddress: true, silentBecause: 'the REST address of n3 leads to n2' },
    ),
  }))(factsOf({ members: { n3: null }, fit: ['n2'] })),
  'a REST port has just been closed': factsOf({ members: { n1: leader(CONNECTED), n3: null }, fit: ['n2'] }),
  'a REST port stays closed': silentFor(90_000, factsOf({ members: { n1: leader(CONNECTED), n3: null }, fit: ['n2'] })),
  'a broken archive has filled two disks': factsOf({
    members: {
      n1: leader(
        reports(
          [
            'archive_fails',
            'WAL is not archived: archive_command fails for 000000040000000000000003: Permission denied',
          ],
          DISK_FULL,
        ),
        FULL,
      ),
      n2: replica({ state: 'stopped', xlog: null, ...reports(NO_START, DISK_FULL) }, FULL),
    },
    facts: verdicts({ n2: 'unreachable', n3: 'fit' }),
  }),
  'the replication password is wrong': factsOf({
    members: { n2: idle(WAL - 13e6, NO_SOURCE), n3: idle(WAL - 13e6, NO_SOURCE) },
    facts: verdicts({ n2: 'too-far-behind', n3: 'too-far-behind' }),
  }),
  "the leader's disk hangs": factsOf({
    members: {
      n1: leader({
        progress: {
          stalls: [{ cause: 'disk_stalled', for_ms: 12_000, confirmed: true, detail: 'a test write has not returned' }],
          failover: { blocked_by: 'disabled' },
        },
      }),
    },
  }),
  'a failover has lost commits': factsOf({ members: { n3: replica({}, lostCommits({})) } }),
  'a PITR has undone commits': factsOf({
    members: Object.fromEntries(['n2', 'n3'].map((name) => [name, replica({}, lostCommits({ undone_by_pitr: true }))])),
  }),
  'a parameter needs a restart': factsOf({
    members: { n1: leader(PENDING), n2: replica(PENDING), n3: replica(PENDING) },
  }),
  'a standby cluster is being copied': factsOf({
    members: {
      n1: replica({ role: 'standby_leader' }, { holds_lock: true }),
      n2: { ...EMPTY, state: 'creating replica' },
      n3: { ...EMPTY, state: 'creating replica' },
    },
    config: { standby_cluster: { host: 'east' }, fast_failover: true },
    facts: verdicts({ n2: 'unreachable', n3: 'unreachable' }),
  }),
} satisfies Readonly<Record<string, ClusterFacts>>
