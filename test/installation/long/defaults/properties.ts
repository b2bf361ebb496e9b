// The properties that a cluster has without asking, in whichever way it was made.
import assert from 'node:assert/strict'
import { resolve } from 'node:path'
import type { TestContext } from 'node:test'
import { ROUTES } from '../../../../src/api/routes.ts'
import { until } from '../../../harness/wait.ts'
import { HEAL_MS } from '../quick-hosts.ts'
import { commitsWaitForAQuorum } from './commits.ts'
import type { Running } from './running.ts'

interface Cluster extends Running {
  readonly scope: string
  /** The primary's REST API, without a path. */
  readonly rest: string
  /** The primary's PostgreSQL, as options of psql. */
  readonly server: string
  readonly port: string
  readonly sql: (text: string) => Promise<string>
}

const CURL = "curl -sk --noproxy '*' -m 60"
const SECRET = 'planted-secret'
const OPEN_PATHS = [
  ...Object.keys(ROUTES).filter((path) => ROUTES[path]?.GET?.guard === null),
  'dashboard/state',
  'primary',
]

async function describe(running: Running): Promise<Cluster> {
  const sql = async (text: string) => (await running.owner(`psql -XAtq -d postgres <<'SQL'\n${text}\nSQL`)).trim()
  const { Cluster: scope, Host } = await until('the leader is listed', HEAL_MS, async () => {
    const members: Record<string, string>[] = JSON.parse(await running.owner('matriarchctl list -f json'))
    return members.find(({ Role }) => Role === 'Leader')
  })
  const [host] = (Host ?? '').split(':')
  const port = await sql('SHOW port')
  const status = await running.owner('matriarchctl status --json')
  const { lockOwner, members = assert.fail(status) } = JSON.parse(status)
  const { apiUrl } = members.find(({ name }: { name: string }) => name === lockOwner)
  return { ...running, scope: scope ?? '', rest: new URL(apiUrl).origin, server: `-h ${host} -p ${port}`, port, sql }
}

async function strangerChangesNothing({ stranger, rest }: Cluster): Promise<void> {
  const requests = [
    ['PATCH', 'config', '{"postgresql": {"callbacks": {"on_reload": "true"}}}'],
    ['PUT', 'config', '{"ttl": 40}'],
    ...['reload', 'restart', 'reinitialize', 'switchover', 'failover'].map((path) => ['POST', path, '{}']),
  ]
  for (const [method, path, body] of requests) {
    const status = await stranger(`${CURL} -o /dev/null -w '%{http_code}' -X ${method} -d '${body}' ${rest}/${path}`)
    assert.match(status, /^40[13]$/, `${method} /${path}`)
  }
}

async function neighbourRunsNoCommand({ neighbour, rest }: Cluster): Promise<void> {
  const body = '{"postgresql": {"callbacks": {"on_reload": "true"}}}'
  // A host of the tests has no curl.
  const [, scheme, host, port] = /^(\w+):\/\/(.*):(\d+)$/.exec(rest) ?? []
  const request = `printf 'PATCH /config HTTP/1.0\\r\\nContent-Length: ${body.length}\\r\\n\\r\\n${body}'`
  const script =
    scheme === 'https'
      ? `${request} | openssl s_client -quiet ${host}:${port} 2> /dev/null`
      : `exec 3<> /dev/tcp/${host}/${port}; ${request} >&3; head -n 1 <&3`
  assert.match((await neighbour?.(script)) ?? '', /^HTTP\/1\.\d 40[13] /)
}

async function strangerIsNoVoter({ stranger, owner, scope, raft }: Cluster): Promise<void> {
  const file = JSON.stringify({ scope, raft: { partner_addrs: raft } })
  const edit = `file=$(mktemp); trap 'rm $file' EXIT; echo '${file}' > $file
    ${resolve('bin/matriarchctl')} -c $file edit-config --force --pg work_mem=77MB`
  assert.match(await stranger(`${edit} 2>&1; echo "exit code $?"`), /Can not use raft[^]*exit code 1/)
  assert.doesNotMatch(await owner('matriarchctl show-config'), /77MB/)
}

async function readerSeesNoSecret({ stranger, owner, rest, sql }: Cluster): Promise<void> {
  const parameters = [`app.key=${SECRET}`, `archive_cleanup_command=true ${SECRET}`]
  await owner(`matriarchctl edit-config --force ${parameters.map((one) => `--pg '${one}'`).join(' ')}`)
  await until('the primary uses the secret', HEAL_MS, async () => (await sql('SHOW app.key')) === SECRET)
  for (const path of OPEN_PATHS) assert.doesNotMatch(await stranger(`${CURL} ${rest}/${path}`), /planted/, path)
  assert.match(await owner('matriarchctl show-config'), /planted/)
}

async function monitoringNeedsNoCredentials({ stranger, rest }: Cluster): Promise<void> {
  const check = (path: string) => stranger(`${CURL} -o /dev/null -w '%{http_code}' ${rest}/${path}`)
  assert.deepEqual([await check('primary'), await check('replica')], ['200', '503'])
  assert.match(await stranger(`${CURL} ${rest}/metrics`), /^patroni_primary\{.*\} 1$/m)
}

async function noLoginWithoutOwnPassword({ stranger, neighbour, server, port, sql }: Cluster): Promise<void> {
  const login = (where: string, password: string) =>
    `PGPASSWORD=${password} psql -XAtw ${where} -U postgres -c 'SELECT 1'`
  for (const password of ['', 'change-me-1', 'change-me-3', 'zalando', 'postgres'])
    assert.match(await stranger(login(server, password)), /password|pg_hba\.conf/, password)
  const [sockets] = (await sql('SHOW unix_socket_directories')).split(',')
  for (const host of neighbour ? ['127.0.0.1', sockets] : [])
    assert.match((await neighbour?.(login(`-h ${host} -p ${port}`, ''))) ?? '', /psql: error/, host)
  assert.equal(await sql("SELECT count(*) FROM pg_hba_file_rules WHERE auth_method = 'trust' AND type <> 'local'"), '0')
}

async function doctorNamesTrust({ owner, sql }: Cluster): Promise<void> {
  const hasTrust = (await sql("SELECT bool_or(auth_method = 'trust') FROM pg_hba_file_rules")) === 't'
  const { findings } = JSON.parse(await owner('matriarchctl doctor --json'))
  const isNamed = findings.some(
    ({ severity, text }: Record<string, string>) => severity === 'error' && /trust/.test(text ?? ''),
  )
  assert.equal(isNamed, hasTrust)
}

async function roleDropsNoExtension({ sql }: Cluster): Promise<void> {
  const outcome = await sql(`CREATE EXTENSION citext; CREATE TABLE customers AS SELECT 'a'::citext AS email;
    CREATE ROLE report; SET SESSION AUTHORIZATION report; DROP EXTENSION citext CASCADE;`)
  assert.match(outcome, /must be owner of extension citext/)
  assert.equal(await sql('SELECT email FROM customers'), 'a')
}

async function archivingIsNotFalselyGreen({ owner, sql }: Cluster): Promise<void> {
  const isKept = /pgbackrest/.test(await sql('SHOW archive_command'))
  assert.equal(/WAL archiving: works/.test(await owner('matriarchctl status')), isKept)
}

const always = (): boolean => true
const isOurs = ({ isInherited }: Cluster): boolean => !isInherited

type Property = readonly [string, (cluster: Cluster) => Promise<void>, (cluster: Cluster) => boolean]

const PROPERTIES: readonly Property[] = [
  ['a stranger changes nothing through the REST API', strangerChangesNothing, always],
  ['another account of the host sets no command', neighbourRunsNoCommand, ({ neighbour }) => neighbour !== null],
  ['a stranger changes nothing through Raft', strangerIsNoVoter, ({ raft }) => raft !== null],
  ['a reader without credentials sees no secret', readerSeesNoSecret, always],
  ['health checks and metrics need no credentials', monitoringNeedsNoCredentials, always],
  ['the superuser needs a password that is not published', noLoginWithoutOwnPassword, isOurs],
  ["doctor names trust in the user's own rules", doctorNamesTrust, (cluster) => !isOurs(cluster)],
  ['the data have checksums', async ({ sql }) => assert.equal(await sql('SHOW data_checksums'), 'on'), isOurs],
  [
    'no statement is logged with its password',
    async ({ sql }) => assert.equal(await sql('SHOW log_statement'), 'none'),
    always,
  ],
  ["a role cannot drop another's extension", roleDropsNoExtension, always],
  ['archiving is said to work only if WAL is kept', archivingIsNotFalselyGreen, always],
  ['commits wait for a quorum, strictly among three declared members', commitsWaitForAQuorum, always],
]

/** Checks each property in a subtest. That leaves two harmless parameters, the table `customers` and the role `report` behind. */
export async function checkDefaults(t: TestContext, running: Running): Promise<void> {
  const cluster = await describe(running)
  for (const [property, check, applies] of PROPERTIES)
    if (applies(cluster)) await t.test(property, () => check(cluster))
}
