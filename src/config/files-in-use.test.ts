import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { HostProbes } from './validation/host-probes.ts'
import { runValidation } from './validation/validate.ts'

/** A machine without faults, so that every finding comes from the file. */
const PROBES: HostProbes = {
  connect: async (_host, port) => ({ kind: port === 2379 ? 'connected' : 'refused' }),
  localAddresses: () => ['10.0.0.1'],
  kind: async (path) => (path.startsWith('/usr') ? 'directory' : 'missing'),
  agentStatus: async () => null,
  isWritable: async () => true,
  isReadableByAll: async () => false,
  entries: async () => [],
  read: async () => null,
  findExecutable: async (name, directory) => `${directory}/${name}`,
  versionOf: async () => null,
}

const BASE = `
scope: c1
name: n1
restapi: {listen: '10.0.0.1:8008', connect_address: '10.0.0.1:8008'}
etcd3: {host: '10.0.0.9:2379'}
bootstrap: {dcs: {ttl: 30, loop_wait: 10, retry_timeout: 10}}
postgresql:
  listen: 10.0.0.1:5432
  connect_address: 10.0.0.1:5432
  data_dir: /srv/data
  bin_dir: /usr/lib/postgresql/15/bin
  authentication:
    superuser: {username: postgres, password: secret}
    replication: {username: replicator, password: secret}
`

interface Case {
  readonly title: string
  /** A text of `BASE` and its replacement. If `from` is empty, `to` is appended. */
  readonly change: readonly [from: string, to: string]
  readonly exitCode: 0 | 1
  /** One pattern for each line of the output. */
  readonly told: readonly RegExp[]
}

const section = (text: string): Case['change'] => ['', text]
const below = (key: string, text: string): Case['change'] => [key, `${key}${text}`]
const dcs = (text: string): Case['change'] => ['retry_timeout: 10}', `retry_timeout: 10, ${text}}`]

/** Configuration files as people write them. One that works passes, and a setting with no effect or an unintended one is reported with its line. */
const CASES: readonly Case[] = [
  { title: 'only the usual settings', change: section(''), exitCode: 0, told: [] },
  {
    title: 'pg_hba rules as one text',
    change: section('  pg_hba: |\n    # ours\n    local all all trust\n'),
    exitCode: 0,
    told: [],
  },
  {
    title: 'the list item `- # comment`, which YAML parses as null',
    change: section('  pg_hba:\n  - # ours\n  - local all all trust\n'),
    exitCode: 0,
    told: [],
  },
  {
    title: 'a password such as 0123, which YAML reads as an octal number',
    change: ['replicator, password: secret', 'replicator, password: 0123'],
    exitCode: 0,
    told: [/^warning: \/p\.yml:14: postgresql\.authentication\.replication\.password: .*put it in quotes/],
  },
  {
    title: 'a password of digits',
    change: ['replicator, password: secret', 'replicator, password: 4711'],
    exitCode: 0,
    told: [],
  },
  {
    title: 'several addresses as connect_address',
    change: ["connect_address: '10.0.0.1:8008'", "connect_address: '10.0.3.1 10.0.5.1:8008'"],
    exitCode: 1,
    told: [/^restapi\.connect_address 10\.0\.3\.1 10\.0\.5\.1:8008 .*the address of one host .* \(\/p\.yml:4\)$/],
  },
  {
    title: 'options of initdb with their dashes',
    change: below('bootstrap: {', "initdb: ['--data-checksums', {encoding: UTF8}], "),
    exitCode: 0,
    told: [],
  },
  {
    title: 'keys of the section postgresql misplaced under standby_cluster',
    change: dcs('standby_cluster: {host: 10.0.0.2, port: 5432, use_slots: false, parameters: {max_connections: 1000}}'),
    exitCode: 0,
    told: [
      /^warning: \/p\.yml:6: bootstrap\.dcs\.standby_cluster\.use_slots: .*it counts as postgresql\.use_slots$/,
      /^warning: \/p\.yml:6: bootstrap\.dcs\.standby_cluster\.parameters: .*it counts as postgresql\.parameters$/,
    ],
  },
  {
    title: 'bootstrap.method misplaced under bootstrap.dcs',
    change: dcs('postgresql: {method: pgbackrest, pgbackrest: {command: /x}}'),
    exitCode: 0,
    told: [/^warning: \/p\.yml:6: bootstrap\.dcs\.postgresql\.method: .*it counts as bootstrap\.method in the file$/],
  },
  {
    title: 'options of pg_basebackup as a mapping',
    change: section("  basebackup: {max-rate: '100M', checkpoint: fast}\n"),
    exitCode: 0,
    told: [],
  },
  {
    title: 'a log level in lower case, and the name of an environment variable as a key',
    change: section('patroni_log_destination: stderr\nlog: {level: info}\n'),
    exitCode: 1,
    told: [
      /^log\.level info didn't pass validation: Wrong value \(\/p\.yml:16\)$/,
      /^warning: \/p\.yml:15: patroni_log_destination: unknown key, it has no effect$/,
    ],
  },
  {
    title: 'parameters that are read only from the DCS, or that the agent derives from other settings',
    change: section('  parameters: {max_connections: 500, port: 5433, cluster_name: x}\n'),
    exitCode: 0,
    told: [
      /max_connections: has no effect here: it counts only in the dynamic configuration/,
      /port: has no effect: it follows from `postgresql\.listen`/,
      /cluster_name: has no effect: it follows from `scope`/,
    ],
  },
  {
    title: 'a password in the dynamic configuration',
    change: dcs('postgresql: {authentication: {superuser: {password: new}}}'),
    exitCode: 0,
    told: [
      /^warning: .*dcs\.postgresql\.authentication: has no effect here: it counts only in the file of each member$/,
    ],
  },
  {
    title: 'bootstrap.users, which are no longer created',
    change: below('bootstrap: {', 'users: {admin: {password: admin}}, '),
    exitCode: 0,
    told: [/^warning: \/p\.yml:6: bootstrap\.users: User creation is not be supported/],
  },
  {
    title: 'cluster-wide parameters that the agent derives, or whose values are not allowed',
    change: dcs('postgresql: {parameters: {listen_addresses: "*", hot_standby: "off", wal_level: minimal}}'),
    exitCode: 0,
    told: [
      /listen_addresses: has no effect: it follows from `postgresql\.listen`/,
      /hot_standby=off failed validation, defaulting to on; expected: on$/,
      /wal_level=minimal failed validation, defaulting to hot_standby; expected: replica or logical$/,
    ],
  },
  {
    title: 'quoted booleans of tags',
    change: section('tags: {nofailover: "false"}\n'),
    exitCode: 1,
    told: [/^tags\.nofailover false is not a boolean \(\/p\.yml:15\)$/],
  },
  {
    title: 'etcd hosts that have a URL scheme and a trailing comma',
    change: ["{host: '10.0.0.9:2379'}", "{hosts: 'http://10.0.0.9:2379,'}"],
    exitCode: 0,
    told: [],
  },
  {
    title: 'a section etcd instead of etcd3',
    change: ['etcd3:', 'etcd:'],
    exitCode: 0,
    told: [],
  },
  {
    title: 'a key without its colon',
    change: ['  listen: 10.0.0.1:5432', '  listen 10.0.0.1:5432'],
    exitCode: 1,
    told: [/^\/p\.yml:[89]: postgresql: invalid YAML: .* a key has no colon/],
  },
  {
    title: 'a key with one blank too many before it',
    change: ['  connect_address: 10.0.0.1:5432', '   connect_address: 10.0.0.1:5432'],
    exitCode: 1,
    told: [/^\/p\.yml:\d+: postgresql\.listen: invalid YAML: .* blanks before it than its neighbours/],
  },
  {
    title: 'a section that appears twice',
    change: section('tags: {nosync: true}\ntags: {nofailover: true}\n'),
    exitCode: 0,
    told: [/^warning: \/p\.yml:15: tags appears twice/],
  },
  {
    title: 'a placeholder as password',
    change: section('ctl: {authentication: {username: admin, password: change-me-1}}\n'),
    exitCode: 0,
    told: [/^warning: \/p\.yml:15: ctl\.authentication\.password: is still the placeholder/],
  },
  {
    title: 'a slash in the name of the cluster',
    change: ['scope: c1', 'scope: 15/main'],
    exitCode: 0,
    told: [/^warning: \/p\.yml:2: scope: has a slash/],
  },
  {
    title: 'a comma in the name of the member',
    change: ['\nname: ', '\nname: b, '],
    exitCode: 0,
    told: [/^warning: \/p\.yml:\d+: name: has a comma/],
  },
  {
    title: 'both an error and warnings',
    change: section('tll: 5\nscope: [x]\n'),
    exitCode: 1,
    told: [
      /^scope \['x'\] is not a string/,
      /^warning: \/p\.yml:15: tll: unknown key/,
      /^warning: \/p\.yml:2: scope appears twice/,
    ],
  },
]

for (const { title, change, exitCode, told } of CASES)
  test(`a file with ${title} ${exitCode === 1 ? 'fails validation' : told.length > 0 ? 'passes validation with a warning' : 'passes validation'}`, async () => {
    const [from, to] = change
    assert.ok(BASE.includes(from))
    const text = from === '' ? BASE + to : BASE.replace(from, to)
    const files = { kind: async () => 'file' as const, list: async () => [], read: async () => text }
    const request = { configPath: '/p.yml', ignoreListenPort: false, print: false }
    const result = await runValidation(request, { env: {}, files, probes: PROBES })
    const lines = result.stderr.split('\n').slice(0, -1)
    assert.equal(lines.length, told.length, result.stderr)
    for (const [i, expected] of told.entries()) assert.match(lines[i] ?? '', expected)
    assert.equal(result.exitCode, exitCode)
  })

test('a missing file is reported as missing', async () => {
  const files = { kind: async () => 'missing' as const, list: async () => [], read: async () => '' }
  const request = { configPath: '/none.yml', ignoreListenPort: false, print: false }
  const { stderr } = await runValidation(request, { env: {}, files, probes: PROBES })
  assert.equal(stderr, 'configuration file /none.yml does not exist\nConfig is empty.\n')
})

test('a missing pg_rewind and an unwritable directory are warnings', async () => {
  const text = BASE + '  use_pg_rewind: true\n'
  const files = { kind: async () => 'file' as const, list: async () => [], read: async () => text }
  const probes: HostProbes = {
    ...PROBES,
    findExecutable: async (name) => (name === 'pg_rewind' ? null : `/usr/${name}`),
    isWritable: async () => false,
    kind: async (path) => (path === '/srv' || path.startsWith('/usr') ? 'directory' : 'missing'),
  }
  const request = { configPath: '/p.yml', ignoreListenPort: false, print: false }
  const { stderr, exitCode } = await runValidation(request, { env: {}, files, probes })
  assert.equal(exitCode, 0)
  assert.match(stderr, /^warning: \/p\.yml:15: postgresql\.use_pg_rewind: there is no pg_rewind in \/usr/)
  assert.match(stderr, /\nwarning: \/p\.yml:10: postgresql\.data_dir: this user may not write in \/srv\n$/)
})
