import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JsonObject } from '../../cluster/text/json.ts'
import { withAdoptedMode } from '../../config/replication-choice.ts'
import { firstConfiguration, joiningConfiguration, sectionAt } from './document.ts'
import type { Facts, FoundCluster, FoundServer } from './facts.ts'
import { readOptions } from './options.ts'
import { planAdoption, type Step } from './plan.ts'
import { planText, withoutSecrets } from './print.ts'

const SETTINGS = { listen_addresses: 'localhost', port: '5432', wal_log_hints: 'off', max_wal_senders: '10' }
const settings = (values: Readonly<Record<string, string>>): FoundServer['running']['settings'] =>
  Object.entries(values).map(([name, value]) => ({ name, value }))

/** A primary as Debian's package creates it. */
const PRIMARY: FoundServer = {
  running: {
    settings: settings(SETTINGS),
    superuser: {},
    port: '5432',
    binDir: '/usr/lib/postgresql/15/bin',
    pgHba: ['local all all peer'],
    pgIdent: [],
  },
  dataDir: '/var/lib/postgresql/15/main',
  configFile: '/etc/postgresql/15/main/postgresql.conf',
  hbaFile: '/etc/postgresql/15/main/pg_hba.conf',
  identFile: '/etc/postgresql/15/main/pg_ident.conf',
  version: '15.8',
  systemIdentifier: '71',
  isStandby: false,
  primary: null,
  ownSlot: null,
  hasChecksums: false,
  slots: [],
  standbys: [],
  holdsUserData: true,
  mayWriteConfiguration: true,
  unit: 'postgresql@15-main.service',
}
const STANDBY: FoundServer = { ...PRIMARY, isStandby: true, primary: '192.0.2.11', ownSlot: 'old' }
const CLUSTER: FoundCluster = {
  systemIdentifier: '71',
  members: [{ name: 'db1', host: '192.0.2.11' }],
  leader: { name: 'db1', host: '192.0.2.11', port: '5432' },
  leaderConnectError: null,
  voters: ['192.0.2.11:2380'],
}

const PLACE = { cluster: 'orders', name: 'db1', address: '192.0.2.11', network: 'samenet' }
const first = (server: FoundServer, environment: JsonObject = {}): JsonObject =>
  firstConfiguration(server, PLACE, environment, () => 'generated')

function facts(changes: Partial<Facts> = {}): Facts {
  const server = changes.server === undefined ? PRIMARY : changes.server
  const file = { path: '/etc/matriarch/patroni.yml', exists: false, document: first(server ?? PRIMARY) }
  return {
    server,
    isDataDirEmpty: false,
    file,
    cluster: null,
    isJoining: false,
    agentRuns: false,
    hasAgentUnit: true,
    ...changes,
  }
}

/** What `adopt` finds on db2, a host that joins the cluster with a copy of the first member's configuration file. */
function joining(server: FoundServer | null, changes: Partial<Facts> = {}): Facts {
  const dataDir = PRIMARY.dataDir
  const host = { name: 'db2', address: '192.0.2.12', server, dataDir, binDir: '/bin', voters: CLUSTER.voters }
  const file = { path: '/f', exists: false, document: joiningConfiguration(first(PRIMARY), host) }
  return facts({ server, isJoining: true, cluster: CLUSTER, file, isDataDirEmpty: !server, ...changes })
}

const steps = (given: Facts): readonly Step['kind'][] => {
  const verdict = planAdoption(given, 'samenet')
  return verdict.kind === 'plan' ? verdict.steps.map(({ kind }) => kind) : assert.fail(verdict.reasons.join('\n'))
}

test('the plan for a primary writes the configuration, roles and access rules, then starts the agent, and only then releases the server from its systemd unit', () => {
  assert.deepEqual(steps(facts()), ['write configuration', 'create roles', 'let roles in', 'start agent', 'release'])
})

test('a repeated adopt skips the steps that an interrupted run has done, and plans the remaining ones', () => {
  const { file, ...rest } = facts()
  const again = { ...rest, file: { ...file, exists: true } }
  assert.deepEqual(steps(again), ['create roles', 'let roles in', 'start agent', 'release'])
  assert.deepEqual(steps({ ...again, agentRuns: true }), ['release'])
  assert.deepEqual(steps({ ...again, agentRuns: true, server: { ...PRIMARY, unit: null } }), [])
})

test("an adopted standby keeps its data, and the last step drops its old replication slot, unless that slot already has the member's name", () => {
  assert.deepEqual(steps(joining(STANDBY)), [
    'write configuration',
    'let roles in',
    'start agent',
    'release',
    'drop slot',
  ])
  assert.ok(
    !steps(joining({ ...STANDBY, ownSlot: 'db2' })).includes('drop slot'),
    'the slot has the name of the member',
  )
})

test('a host without data copies the leader, and a new, empty server is moved aside for the copy', () => {
  assert.deepEqual(steps(joining(null)), ['write configuration', 'start agent'])
  // The empty server is tried with the cluster's system identifier (71) and with another (72). Machines cloned from one image share the identifier.
  for (const systemIdentifier of ['71', '72']) {
    const fresh = { ...PRIMARY, systemIdentifier, holdsUserData: false }
    assert.deepEqual(steps(joining(fresh)), ['write configuration', 'stop and move aside', 'start agent'])
  }
})

const REFUSED: readonly (readonly [string, Facts, RegExp])[] = [
  [
    'a standby whose primary is not adopted yet',
    facts({ server: STANDBY }),
    /standby of 192\.0\.2\.11\. Adopt its primary first/,
  ],
  ['a first host on which no server runs', facts({ server: null, isDataDirEmpty: true }), /No PostgreSQL runs here/],
  ['data whose server is stopped', joining(null, { isDataDirEmpty: false }), /no PostgreSQL runs on them/],
  [
    "a server with user data and another system identifier than the cluster's",
    joining({ ...PRIMARY, systemIdentifier: '72' }),
    /another database/,
  ],
  [
    'a standby of another cluster',
    joining({ ...STANDBY, systemIdentifier: '72', holdsUserData: false }),
    /another database/,
  ],
  ['a second primary with the data of the cluster', joining(PRIMARY), /a primary of its own/],
  [
    "a joining host that cannot connect to the leader's PostgreSQL",
    joining(null, { cluster: { ...CLUSTER, leaderConnectError: 'ECONNREFUSED' } }),
    /cannot be reached at 192\.0\.2\.11:5432/,
  ],
  ['a cluster without a leader', joining(null, { cluster: { ...CLUSTER, leader: null } }), /has no leader/],
  [
    'a member name that is taken',
    joining(null, { cluster: { ...CLUSTER, members: [{ name: 'db2', host: 'x' }] } }),
    /a member db2 already/,
  ],
  [
    'a cluster name that is taken',
    facts({ cluster: { ...CLUSTER, systemIdentifier: '72' } }),
    /another cluster that is called orders/,
  ],
  [
    'a server whose listen_addresses is empty',
    facts({ server: { ...PRIMARY, running: { ...PRIMARY.running, settings: settings({ listen_addresses: '' }) } } }),
    /listens at no address/,
  ],
  [
    'an existing configuration file that names another data directory',
    facts({ server: { ...PRIMARY, dataDir: '/other' }, file: facts().file }),
    /is for the data in/,
  ],
]
for (const [what, given, expected] of REFUSED)
  test(`adopt refuses, and changes nothing, for ${what}`, () => {
    const verdict = planAdoption(given, 'samenet')
    assert.match(verdict.kind === 'refused' ? verdict.reasons.join('\n') : 'a plan', expected)
  })

test('adopt on a host whose agent already runs only adds the Raft addresses of the members that have joined since to its configuration file', () => {
  const voters = ['192.0.2.13:2380', '192.0.2.11:2380', '192.0.2.12:2380']
  const verdict = planAdoption(
    facts({ agentRuns: true, cluster: { ...CLUSTER, voters }, server: { ...PRIMARY, unit: null } }),
    'samenet',
  )
  const addresses = ['192.0.2.12:2380', '192.0.2.13:2380']
  assert.deepEqual(verdict.kind === 'plan' && verdict.steps, [
    { kind: 'name partners', path: '/etc/matriarch/patroni.yml', addresses },
  ])
})

test('the plan lists the settings that wait for a restart, and says what does not work until then', () => {
  const verdict = planAdoption(facts(), 'samenet')
  assert.equal(verdict.kind, 'plan')
  assert.deepEqual(verdict.kind === 'plan' && verdict.afterRestart, [
    { name: 'listen_addresses', from: 'localhost', to: 'localhost,192.0.2.11' },
    { name: 'wal_log_hints', from: 'off', to: 'on' },
  ])
  assert.match(verdict.kind === 'plan' ? planText(verdict) : '', /until then no other host can copy this server/)
})

test("the generated file has the server's directory, access rules, slots and synchronous mode", () => {
  const found = { ...SETTINGS, synchronous_standby_names: 'ANY 2 (a, b, c)', config_file: PRIMARY.configFile }
  const running = { ...PRIMARY.running, settings: settings(found) }
  const document = first({ ...PRIMARY, running, slots: [{ name: 'cdc', type: 'logical' }] })
  const dcs = sectionAt(document, 'bootstrap', 'dcs')
  assert.equal(sectionAt(document, 'postgresql')['config_dir'], '/etc/postgresql/15/main')
  assert.equal(sectionAt(document, 'postgresql')['parameters'], undefined)
  assert.deepEqual(sectionAt(dcs, 'postgresql')['pg_hba'], [
    'host all matriarch samenet scram-sha-256',
    'host replication matriarch_replication samenet scram-sha-256',
    'local all matriarch scram-sha-256',
    'local all all peer',
  ])
  assert.deepEqual(dcs['ignore_slots'], [{ name: 'cdc', type: 'logical' }])
  assert.equal(dcs['synchronous_mode'], undefined)
  assert.equal(sectionAt(dcs, 'postgresql', 'parameters')['synchronous_standby_names'], 'ANY 2 (a, b, c)')
  const joined = withAdoptedMode(dcs) ?? {}
  assert.deepEqual(
    [joined['synchronous_mode'], joined['synchronous_node_count'], joined['synchronous_mode_strict']],
    ['quorum', 2, true],
  )
  assert.equal(sectionAt(joined, 'postgresql', 'parameters')['synchronous_standby_names'], undefined)
  for (const chosen of [joined, { ...dcs, synchronous_mode: false }]) assert.equal(withAdoptedMode(chosen), null)
})

test('a server whose commits waited for no standby gets quorum mode, which is not strict', () => {
  const dcs = sectionAt(first(PRIMARY), 'bootstrap', 'dcs')
  assert.deepEqual(
    [dcs['synchronous_mode'], dcs['synchronous_mode_strict'], withAdoptedMode(dcs)],
    ['quorum', undefined, null],
  )
})

test('pg_hba rules that include other files or continue on the next line are not copied into the dynamic configuration', () => {
  for (const rule of ['host all @admins samenet md5', 'include_if_exists more.conf', 'host all all \\']) {
    const running = { ...PRIMARY.running, pgHba: [rule] }
    assert.equal(sectionAt(first({ ...PRIMARY, running }), 'bootstrap', 'dcs', 'postgresql')['pg_hba'], undefined, rule)
  }
})

test('if environment variables configure etcd, the generated file uses etcd instead of the built-in Raft', () => {
  const document = first(PRIMARY, { etcd3: { hosts: ['192.0.2.21:2379'] } })
  assert.deepEqual([document['raft'], document['etcd3']], [undefined, { hosts: ['192.0.2.21:2379'] }])
})

test("a joining host gets the first member's file, with its own name and addresses", () => {
  const document = joining(null).file.document
  assert.equal(document['name'], 'db2')
  assert.deepEqual(sectionAt(document, 'raft'), {
    ...sectionAt(first(PRIMARY), 'raft'),
    self_addr: '192.0.2.12:2380',
    partner_addrs: ['192.0.2.11:2380'],
  })
  const { listen, connect_address: address } = sectionAt(document, 'postgresql')
  assert.deepEqual([listen, address], ['localhost,192.0.2.12:5432', '192.0.2.12:5432'])
  assert.equal(sectionAt(document, 'restapi')['connect_address'], '192.0.2.12:8008')
  assert.deepEqual(
    sectionAt(document, 'postgresql', 'authentication'),
    sectionAt(first(PRIMARY), 'postgresql', 'authentication'),
  )
})

test('the printed configuration contains no password', () => {
  assert.doesNotMatch(JSON.stringify(withoutSecrets(first(PRIMARY))), /generated/)
})

test("the plan warns that a standby's old slot may be left on the leader if the agent already runs, as after an interrupted adopt, or has no systemd service", () => {
  const facts = joining(STANDBY)
  const document = { ...facts.file.document, bootstrap: { dcs: { ignore_slots: [{ name: 'old', type: 'physical' }] } } }
  const isSaid = (more: Partial<Facts>): boolean => {
    const verdict = planAdoption({ ...facts, file: { ...facts.file, document }, ...more }, 'samenet')
    return verdict.kind === 'plan' && verdict.notes.some((note) => note.includes('may be left on the leader'))
  }
  assert.deepEqual([{}, { agentRuns: true }, { hasAgentUnit: false }].map(isSaid), [false, true, true])
})

test('an --address that is invalid in the configuration, such as localhost, is refused before a file is written', () => {
  assert.equal(
    readOptions(['--cluster', 'orders', '--address', 'localhost']),
    '--address localhost: expected an address at which the other hosts reach this one',
  )
})

test('the lines of pg_hosts.conf go into the dynamic configuration, for all members', () => {
  const pgHosts = ['db.example.org db.crt db.key']
  const document = JSON.stringify(first({ ...PRIMARY, running: { ...PRIMARY.running, pgHosts } }))
  const { bootstrap, postgresql } = JSON.parse(document) as {
    readonly bootstrap: { readonly dcs: { readonly postgresql: JsonObject } }
    readonly postgresql: JsonObject
  }
  assert.deepEqual([bootstrap.dcs.postgresql['pg_hosts'], postgresql['pg_hosts']], [pgHosts, undefined])
})
