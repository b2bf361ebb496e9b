import assert from 'node:assert/strict'
import { test } from 'node:test'
import { version } from '../../cluster/keys/stored.ts'
import { viewFromKeys } from '../../cluster/keys/view.ts'
import type { HostReport } from '../../cluster/reports/host-report.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import { lsn } from '../../cluster/wal/lsn.ts'
import { timeline } from '../../cluster/wal/timeline.ts'
import { nodeId } from '../../raft/core/types.ts'
import type { Survey } from '../../raft/node/lineage.ts'
import { settingsOf } from '../dcs/snapshot.ts'
import { withHosts } from '../hosts/member-plan.ts'
import { testWorld } from '../testing/world.ts'
import { newGroup } from './new-group.ts'
import { consequences, judgeRecovery, type RecoveryFacts } from './verdict.ts'

const SYSTEM = '7000000000000000001'
const CONFIG = { ttl: 30, synchronous_mode: 'quorum', synchronous_mode_strict: true, pause: true }
const STORED = {
  initialize: SYSTEM,
  config: JSON.stringify(CONFIG),
  leader: 'db1',
  sync: '{"leader":"db1","sync_standby":"db2,db3","quorum":1}',
  failsafe: '{"db1":"http://db1"}',
  status: '{"optime":3048,"timeline":4,"slots":{"cdc":900}}',
  history: '[[1,500,"no recovery target specified"]]',
}
const id = (n: number) => nodeId(`db${n}:2380#life`)
const at = (line: number, position: number) => ({ walEnd: { timeline: timeline(line), lsn: lsn(position) } })

function member(n: number, host: Partial<HostReport> = {}, survey: Partial<Survey> = {}): RecoveryFacts['own'] {
  const keys = Object.entries(STORED).map(([key, value]) => ({ key: `/s/${key}`, value, isLeased: key === 'leader' }))
  return {
    survey: {
      id: id(n),
      group: 'old',
      voters: [1, 2, 3, 4, 5].map(id),
      learners: [],
      hasLeader: false,
      leaderlessMs: 40_000,
      lastIndex: 100 + n,
      successor: null,
      host: null,
      keys,
      ...survey,
    },
    host: {
      name: `db${n}`,
      systemIdentifier: SYSTEM,
      isPrimary: false,
      ...at(2, 1000),
      doubt: null,
      lastCommitAt: null,
      isNofailover: false,
      dynamic: { ttl: 25 },
      ...host,
    },
  }
}

function facts(changes: Partial<RecoveryFacts> = {}, stored: Readonly<Record<string, string>> = STORED): RecoveryFacts {
  const keys = Object.entries(stored).map(
    ([key, text]) => [key, { text, version: version('1'), session: null }] as const,
  )
  const view = viewFromKeys(new Map(keys))
  return { own: member(3), peers: [], silent: ['db1:2380'], strays: [], view, settings: settingsOf(CONFIG), ...changes }
}

const EMPTY = { systemIdentifier: null, walEnd: null }
const REBUILT = { group: 'rebuilt', voters: [id(8), id(9)], hasLeader: true }
const SUCCESSOR = { group: 'new', replaces: ['old'], members: [id(2)], lastIndex: 1e9 + 5 }

const REFUSED: readonly (readonly [string, Partial<RecoveryFacts>, RegExp])[] = [
  [
    'a majority of the Raft voters answers',
    { peers: [member(2), { ...member(4), host: null }] },
    /3 of 5 Raft voters answer/,
  ],
  [
    'a member is in contact with a Raft leader',
    { peers: [member(2, {}, { hasLeader: true })] },
    /db2 hears a Raft leader/,
  ],
  ['another Raft group has data and a leader', { peers: [member(8, {}, REBUILT)] }, /db8 hears a Raft leader/],
  [
    'only the witness of another Raft group answers',
    { peers: [{ ...member(8, {}, REBUILT), host: null }] },
    /another Raft group, which may run a cluster on db9:2380/,
  ],
  [
    'a member without data belongs to another Raft group, whose other members do not answer',
    { peers: [member(8, EMPTY, { ...REBUILT, hasLeader: false })] },
    /another Raft group/,
  ],
  [
    'this host has no Raft log, and a witness is in contact with a Raft leader',
    { own: member(3, {}, { group: null, voters: [] }), peers: [{ ...member(8, {}, REBUILT), host: null }] },
    /another Raft group/,
  ],
  [
    'recover has already been run on another host',
    { peers: [member(2, {}, { group: 'new', successor: SUCCESSOR })] },
    /raft add db3:2380/,
  ],
  ['a member is a primary', { peers: [member(2, { isPrimary: true })] }, /db2 runs as a primary/],
  [
    'a primary runs without its agent',
    { strays: [{ address: 'db1:5432', role: 'primary' }] },
    /db1:5432 runs as a primary/,
  ],
  [
    'a PostgreSQL server refuses the login, so that its role is unknown',
    { strays: [{ address: 'a:1', role: { unknown: 'no entry' } }] },
    /may be a primary \(no entry\)/,
  ],
  ['another member has more WAL than this host', { peers: [member(2, at(2, 1001))] }, /db2 has more WAL/],
  ['another member is on a later timeline than this host', { peers: [member(2, at(3, 900))] }, /db2 has more WAL/],
  ["a member's WAL is unreadable", { peers: [member(2, { walEnd: null })] }, /WAL of db2 cannot be read/],
  [
    "this host's WAL is unreadable, and another member has survived",
    { own: member(3, { walEnd: null }), peers: [member(2)] },
    /db2 may have more/,
  ],
  [
    'a member has another system identifier',
    { peers: [member(2, { systemIdentifier: '7000000000000000002' })] },
    /another database/,
  ],
  ['this host has no data', { own: member(3, EMPTY) }, /--from-backup/],
  [
    "this host has another cluster's data",
    { own: member(3, { systemIdentifier: '7000000000000000002' }) },
    /the cluster has 7/,
  ],
  ['this host has the tag nofailover', { own: member(3, { isNofailover: true }) }, /nofailover/],
]

for (const [title, changes, reason] of REFUSED)
  test(`recover is refused if ${title}`, () => {
    const verdict = judgeRecovery(facts(changes))
    assert.match(verdict.kind === 'refuse' ? verdict.because : verdict.kind, reason)
  })

const dismissed = (n: number) => member(n, {}, { successor: SUCCESSOR })
const ALLOWED: readonly (readonly [string, Partial<RecoveryFacts>])[] = [
  ['it is the only surviving host', {}],
  ['it is the only surviving host, although its WAL is unreadable', { own: member(3, { walEnd: null }) }],
  ['its own PostgreSQL still runs as a primary, as it can in a pause', { own: member(3, { isPrimary: true }) }],
  ['it has no Raft log', { own: member(3, {}, { group: null, voters: [] }), peers: [member(2)] }],
  ['another surviving member has as much WAL', { peers: [member(2)] }],
  ['another surviving member has a higher LSN, but on an earlier timeline', { peers: [member(2, at(1, 2000))] }],
  ['hosts without data have founded a Raft group', { peers: [member(8, EMPTY, REBUILT), member(9, EMPTY, REBUILT)] }],
  [
    'a host that an earlier run of recover left out answers',
    { own: member(2, {}, { group: 'new', voters: [2, 6, 7].map(id), successor: SUCCESSOR }), peers: [dismissed(4)] },
  ],
  [
    'the hosts that an earlier run of recover kept are lost too',
    { own: dismissed(3), peers: [dismissed(4), dismissed(5)] },
  ],
]

for (const [title, changes] of ALLOWED)
  test(`recover is allowed on a host if ${title}`, () =>
    assert.deepEqual(judgeRecovery(facts(changes)), { kind: 'recover' }))

test('a second run of recover ignores the later WAL of a host that the first left out, and does not add that host to the new Raft group', () => {
  const own = member(2, {}, { group: 'new', voters: [2, 6, 7].map(id), successor: SUCCESSOR })
  const promotedAlone = member(4, at(2, 2000), { successor: SUCCESSOR })
  const second = facts({ own, peers: [promotedAlone] })
  assert.deepEqual(newGroup(second, { group: 'third', prefix: '/s/', wallMs: 0 }).learners, [])
  assert.deepEqual(judgeRecovery(second), { kind: 'recover' })
  assert.doesNotMatch(consequences(second).join('\n'), /followed by/)
})

test('recover waits until the lease of an unreachable primary must have expired', () => {
  const verdict = judgeRecovery(facts({ own: member(3, {}, { leaderlessMs: 12_000 }) }))
  assert.deepEqual([verdict.kind, 'ms' in verdict && verdict.ms], ['wait', 18_000])
})

test('once recover has founded a new Raft group, a rerun only waits for the promotion, and is refused if that group has a majority and a member has the leader lock', () => {
  const founded = { group: 'new', successor: SUCCESSOR, hasLeader: true }
  assert.equal(judgeRecovery(facts({ own: member(3, {}, { ...founded, voters: [id(3)] }) })).kind, 'founded')
  const pair = { ...founded, voters: [id(3), id(2)] }
  const both = { own: member(3, {}, pair), peers: [member(2, {}, pair)] }
  assert.equal(judgeRecovery(facts(both, { failover: '{"member":"db3"}' })).kind, 'founded')
  assert.equal(judgeRecovery(facts(both, { leader: 'db3' })).kind, 'refuse')
})

test('the confirmation prompt of recover says how much WAL is known to be lost, that strict mode is suspended, and that the pause is ended', () => {
  const text = consequences(facts()).join('\n')
  for (const wanted of [
    /db1 sent only to other hosts, although/,
    /at least 2(\.0)? ?[kK]i?B of WAL/,
    /strict is suspended/,
    /resumed/,
  ])
    assert.match(text, wanted)
  assert.doesNotMatch(consequences(facts({ own: member(1, at(2, 3048)) })).join('\n'), /sent only|at least/)
})

test('the Raft group that recover founds keeps the configuration, history, timeline and slots, and names only the recovered host as the failover candidate', () => {
  const peers = [member(2), member(8, EMPTY, REBUILT), member(9, EMPTY, { group: null })]
  const { keys, ...group } = newGroup(facts({ peers }), { group: 'new', prefix: '/s/', wallMs: 5_000 })
  assert.deepEqual(group, { group: 'new', replaces: ['old', 'rebuilt'], learners: [id(2), id(8)], lastIndex: 109 })
  assert.deepEqual(Object.fromEntries(Object.entries(keys).map(([key, text]) => [key, JSON.parse(text)])), {
    '/s/initialize': Number(SYSTEM),
    '/s/config': {
      ttl: 30,
      synchronous_mode: 'quorum',
      synchronous_mode_strict: true,
      strict_mode_suspended: true,
      recovered_at: 5,
      recovered_timeline: 2,
    },
    '/s/history': JSON.parse(STORED.history),
    '/s/status': { optime: 1000, timeline: 4, slots: { cdc: 900 } },
    '/s/sync': { leader: 'db3', quorum: 0, sync_standby: null },
    '/s/failover': { member: 'db3', recovery: true },
  })
})

test("a second run of recover sets a higher recovered_at than the first even if the clock is behind, keeps the highest known Raft log index, and uses the agent's copy of the dynamic configuration if the Raft log has none", () => {
  const own = member(3, { dynamic: { ttl: 25, recovered_at: 900 } }, { successor: SUCCESSOR, keys: [] })
  const { keys, replaces, lastIndex } = newGroup(facts({ own }, {}), { group: 'third', prefix: '/s/', wallMs: 5_000 })
  assert.deepEqual([replaces, lastIndex], [['old', 'new'], 1e9 + 5])
  assert.deepEqual(JSON.parse(keys['/s/config'] ?? ''), { ttl: 25, recovered_at: 901, recovered_timeline: 2 })
})

test('when a restored configuration is given new hosts, their addresses replace those of the lost hosts in the pg_hba rules', () => {
  const rules = (...hosts: readonly number[]): JsonObject => {
    const of = (what: string) => hosts.map((n) => `hostssl ${what} 192.0.2.${n}/32 scram-sha-256`)
    return { postgresql: { pg_hba: [...of('replication r'), ...of('all all'), 'hostssl all all 10.0.0.0/8 md5'] } }
  }
  assert.deepEqual(withHosts(rules(1, 2, 3), ['192.0.2.3', '192.0.2.4', '192.0.2.5']), rules(4, 5, 3))
  assert.deepEqual(withHosts(rules(1, 2, 3), ['192.0.2.1', '192.0.2.2']), rules(1, 2, 3))
})

test('on a DCS other than the built-in Raft, recover changes nothing and suggests a manual failover or --from-backup', async () => {
  const world = testWorld({})
  world.files['/db3.yml'] = 'scope: orders\nname: db3\npostgresql: {data_dir: /nowhere}\n'
  const { code, err } = await world.run('-c', '/db3.yml', 'recover', '--force')
  assert.match(err, /Nothing was changed: .*lost its quorum.*failover --candidate db3.*--from-backup/s)
  assert.deepEqual([code, world.written], [1, []])
})

test('recover --from-backup suggests --repository if it finds no backup on a host without repository settings', async () => {
  // This command imitates a pgBackRest whose repository is empty.
  const info = JSON.stringify([{ name: 'orders', status: { code: 1 }, backup: [], db: [], archive: [] }])
  const backup = { full: 'sunday 02:00', command: `awk BEGIN{print${JSON.stringify(info)}}` }
  const world = testWorld({ orders: { config: { backup } } })
  world.files['/db3.yml'] = 'scope: orders\nname: db3\npostgresql: {data_dir: /nowhere}\n'
  const { code, err } = await world.run('-c', '/db3.yml', 'recover', '--from-backup', '--force')
  assert.match(err, /the repository has no .*\nThis host has no repository settings.* pass --repository/)
  assert.deepEqual([code, world.written], [1, []])
})
