import assert from 'node:assert/strict'
import { appendFileSync, mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before } from 'node:test'
import { stringify } from 'yaml'
import type { JsonObject } from '../../src/cluster/text/json.ts'
import { parseYaml } from '../../src/config/yaml/yaml.ts'
import { Cluster } from '../harness/cluster.ts'
import { agentCommand, ctl, run } from '../harness/ctl.ts'
import { type ConfigDocument, type Member, REPLICATION, SUPERUSER } from '../harness/member.ts'
import { asUser, giveTo, serverUser } from '../harness/server-user.ts'
import { until } from '../harness/wait.ts'
import { story, withLogs } from '../support/story.ts'

const TIMING = { ttl: 20, loopWait: 2, retryTimeout: 3 }
const HEAL_MS = 60_000

let cluster: Cluster
let member: Member
/** The file that `--generate-config` wrote, as an administrator completed it. */
let file: string
const told = (title: string, tell: (cluster: Cluster) => Promise<void>): void => story(title, () => cluster, tell)

before(async () => {
  cluster = await Cluster.create({
    checkout: process.cwd(),
    scope: 'adopted',
    members: ['n1'],
    timing: TIMING,
    purpose: 'tools',
  })
  try {
    member = cluster.member('n1')
    file = join(cluster.folder, 'generated.yml')
    await startServerByHand()
  } catch (error) {
    throw withLogs(error, cluster)
  }
})

after(async () => {
  await cluster?.destroy()
})

/** Starts PostgreSQL as an administrator would have set it up without an agent. */
async function startServerByHand(): Promise<void> {
  mkdirSync(member.folder, { recursive: true })
  giveTo(serverUser(), member.folder)
  const password = join(member.folder, 'password')
  writeFileSync(password, `${SUPERUSER.password}\n`)
  giveTo(serverUser(), password)
  const bin = (name: string): string => join(cluster.programs.postgresBin, name)
  const done = async (program: string, ...args: string[]): Promise<void> => {
    const { code, stderr } = await run(cluster, bin(program), args, { env: { LC_ALL: 'C' } })
    assert.equal(code, 0, stderr)
  }
  await done('initdb', '-D', member.dataDir, '-U', 'postgres', '-A', 'scram-sha-256', `--pwfile=${password}`, '-N')
  const settings = [
    `port = ${member.pgPort}`,
    "listen_addresses = '127.0.0.1'",
    `unix_socket_directories = '${member.folder}'`,
    'max_connections = 57',
    "work_mem = '7MB'",
    'wal_log_hints = on',
    'fsync = off',
  ]
  appendFileSync(join(member.dataDir, 'postgresql.conf'), `${settings.join('\n')}\n`)
  await done('pg_ctl', '-D', member.dataDir, '-l', join(member.folder, 'server.log'), '-w', 'start')
  await member.sql(`CREATE ROLE ${REPLICATION.username} REPLICATION LOGIN PASSWORD '${REPLICATION.password}'`)
  await member.sql('CREATE TABLE kept AS SELECT 42 AS answer')
}

const dsn = (): string =>
  `host=127.0.0.1 port=${member.pgPort} user=postgres password=${SUPERUSER.password} dbname=postgres`

const read = (path: string): JsonObject => {
  const parsed = parseYaml(readFileSync(path, 'utf8'))
  assert.equal(parsed.kind, 'document')
  return (parsed as { value: JsonObject }).value
}
const at = (document: JsonObject, path: string): unknown =>
  path.split('.').reduce<unknown>((inner, key) => (inner as JsonObject | undefined)?.[key], document)

told(
  '--generate-config with --dsn writes the settings of the running server into a file that only its owner can read',
  async () => {
    const generated = await agentCommand(cluster, ['--generate-config', '--dsn', dsn(), file], {
      env: {
        PATRONI_SCOPE: cluster.scope,
        PATRONI_NAME: 'n1',
        PATRONI_REPLICATION_USERNAME: REPLICATION.username,
        PATRONI_REPLICATION_PASSWORD: REPLICATION.password,
      },
    })
    assert.deepEqual(generated, { code: 0, stdout: '', stderr: '' })
    // The file holds passwords.
    assert.equal(statSync(file).mode & 0o777, 0o600)
    const document = read(file)
    const expected: Readonly<Record<string, unknown>> = {
      scope: cluster.scope,
      'postgresql.data_dir': member.dataDir,
      'postgresql.listen': `127.0.0.1:${member.pgPort}`,
      'postgresql.bin_dir': cluster.programs.postgresBin,
      'postgresql.authentication.superuser.username': 'postgres',
      'postgresql.authentication.superuser.password': SUPERUSER.password,
      'postgresql.authentication.replication': { ...REPLICATION },
      'bootstrap.dcs.postgresql.parameters.max_connections': '57',
      'bootstrap.dcs.postgresql.parameters.work_mem': '7MB',
      'bootstrap.dcs.postgresql.parameters.wal_log_hints': 'on',
      'postgresql.parameters.hba_file': join(member.dataDir, 'pg_hba.conf'),
    }
    assert.deepEqual(Object.fromEntries(Object.keys(expected).map((key) => [key, at(document, key)])), expected)
    assert.ok((at(document, 'postgresql.pg_hba') as string[]).some((line) => line.startsWith('host ')))
  },
)

told('--generate-config reports each failure in one line', async () => {
  const failures: readonly (readonly [args: readonly string[], line: RegExp])[] = [
    [['--dsn', 'no dsn at all'], /^--dsn is not a valid connection string\n$/],
    [
      ['--dsn', `host=127.0.0.1 port=${member.apiPort} user=postgres password=x`],
      /^PostgreSQL cannot be queried: .*ECONNREFUSED.*\n$/,
    ],
    [
      ['--dsn', dsn().replace(SUPERUSER.password, 'wrong')],
      /^PostgreSQL cannot be queried: .*password authentication failed.*\n$/,
    ],
    [
      [
        '--dsn',
        dsn()
          .replace('user=postgres', `user=${REPLICATION.username}`)
          .replace(SUPERUSER.password, REPLICATION.password),
      ],
      /^Only a superuser can read all settings: name one in --dsn or PGUSER\n$/,
    ],
  ]
  for (const [args, line] of failures) {
    const { code, stdout, stderr } = await agentCommand(cluster, ['--generate-config', ...args])
    // A warning is ignored: the command prints one if it finds no address of this host.
    assert.match(stderr.replace(/^warning: .*\n/, ''), line)
    assert.deepEqual([code, stdout], [1, ''])
  }
})

told(
  'the file from --generate-config passes --validate-config once an administrator has added the DCS and the addresses',
  async () => {
    const document = read(file)
    const completed: ConfigDocument = {
      ...document,
      ...(await cluster.store.sectionFor(member.folder)),
      restapi: { listen: `127.0.0.1:${member.apiPort}`, connect_address: `127.0.0.2:${member.apiPort}` },
      postgresql: {
        ...(document['postgresql'] as JsonObject),
        connect_address: `127.0.0.2:${member.pgPort}`,
        pgpass: join(member.folder, 'pgpass'),
      },
    }
    asUser(serverUser(), () =>
      writeFileSync(file, stringify(completed, { version: '1.1', lineWidth: 0 }), { mode: 0o600 }),
    )
    // The server is running, so it is no error that its own port is in use.
    for (const words of [['-i'], []])
      assert.deepEqual(await agentCommand(cluster, ['--validate-config', ...words, file]), {
        code: 0,
        stdout: '',
        stderr: '',
      })
  },
)

told(
  'a member that is started with the file from --generate-config adopts the running server without a restart',
  async () => {
    const postmaster = member.postmasterPid()
    const generated = read(file) as ConfigDocument
    for (const key of Object.keys(member.config)) delete member.config[key]
    Object.assign(member.config, generated, {
      restapi: { listen: `127.0.0.1:${member.apiPort}`, connect_address: `127.0.0.1:${member.apiPort}` },
    })
    await member.start()
    await until('the server is the primary of a cluster', HEAL_MS, async () => {
      const [row] = (await member.sql('SHOW max_connections').catch(() => [])) as readonly { max_connections: string }[]
      const stored = await cluster.store.get(cluster.key('config'))
      return (await cluster.leader()) === member && row?.max_connections === '57' && stored !== null
    })
    assert.equal(member.postmasterPid(), postmaster, 'the server was restarted')
    const stored = JSON.parse((await cluster.store.get(cluster.key('config'))) ?? '{}') as JsonObject
    assert.equal(at(stored, 'postgresql.parameters.max_connections'), '57')
    assert.deepEqual(await member.sql('SELECT answer, current_setting($1) AS work_mem FROM kept', ['work_mem']), [
      { answer: 42, work_mem: '7MB' },
    ])
    // The agent changes only one parameter that needs a restart: `cluster_name`.
    const list = JSON.parse((await ctl(cluster, ['list', '-f', 'json'])).stdout) as readonly JsonObject[]
    assert.deepEqual(
      list.map((row) => row['Pending restart reason']),
      ['cluster_name: ->adopted'],
    )
  },
)

told(
  'config explain prints each setting with its value and its source, and warns where bootstrap.dcs differs from the configuration in the DCS',
  async () => {
    const answer = await member.rest('PATCH', '/config', {
      loop_wait: 3,
      postgresql: { parameters: { max_connections: 61 } },
    })
    assert.equal(answer?.status, 200, answer?.text)
    const { code, stdout, stderr } = await agentCommand(cluster, ['config', 'explain', member.configFile])
    assert.equal(code, 0)
    const lines = new Map(stdout.split('\n').map((line) => [line.split(' = ')[0], line.split(' = ')[1]]))
    assert.equal(lines.get('loop_wait'), '3    # the DCS')
    assert.equal(lines.get('ttl'), '30    # the DCS')
    assert.equal(
      lines.get('postgresql.parameters.max_connections'),
      '61    # the DCS, a change needs a restart of PostgreSQL',
    )
    assert.match(
      lines.get('scope') ?? '',
      /^"adopted" {4}# \S*patroni\.yml:\d+, a change needs a restart of the agent$/,
    )
    assert.equal(lines.get('maximum_lag_on_failover'), '1048576    # default')
    assert.equal(lines.get('postgresql.authentication.superuser.password')?.startsWith('"***"') ?? false, false)
    assert.match(lines.get('postgresql.authentication.superuser.password') ?? '', /^\*\*\* /)
    assert.match(
      stderr,
      /^warning: bootstrap\.dcs\.loop_wait is 10, the DCS has 3: only the DCS counts \(edit-config\)$/m,
    )
    assert.match(stderr, /^warning: bootstrap\.dcs\.postgresql\.parameters\.max_connections is "57", the DCS has 61: /m)
    assert.doesNotMatch(`${stdout}${stderr}`, new RegExp(`${SUPERUSER.password}"|${REPLICATION.password}`))
  },
)

told(
  'config explain warns when the DCS does not answer, and uses the saved copy of the dynamic configuration',
  async () => {
    // The agent saves the copy after the cycle in which it has read the change.
    await until('the agent has saved its copy', HEAL_MS, () => {
      const copy = JSON.parse(readFileSync(join(member.dataDir, 'patroni.dynamic.json'), 'utf8')) as JsonObject
      return copy['loop_wait'] === 3
    })
    cluster.store.freeze()
    try {
      const { code, stdout, stderr } = await agentCommand(cluster, ['config', 'explain', member.configFile])
      assert.equal(code, 0)
      assert.match(stdout, /^loop_wait = 3 {4}# the last copy of the DCS$/m)
      assert.match(stderr, /^warning: the DCS does not say what is in force \(.+\)$/m)
    } finally {
      cluster.store.thaw()
    }
  },
)
