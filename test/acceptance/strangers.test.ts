/* A cluster whose files do not say who may use the REST API. This machine is the host that is no member. */
import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { MatriarchClient } from '../../src/client/client.ts'
import { Cluster } from '../harness/cluster.ts'
import { armedPrimary } from '../harness/fast-failover.ts'
import type { Host } from '../harness/host.ts'
import type { Member } from '../harness/member.ts'
import { Network } from '../harness/network.ts'
import { serverUser } from '../harness/server-user.ts'
import { command } from '../harness/shell.ts'
import { sleep, until } from '../harness/wait.ts'
import { withLogs } from '../support/story.ts'

const LIMIT_MS = 90_000
const TTL_S = 20
const MEMBERS = ['n1', 'n2', 'n3']
const NOBODY = 65534
const skip = process.getuid?.() !== 0 && 'needs root'

let network: Network
let cluster: Cluster

const OPEN_ROUTES =
  'config patroni primary cluster history journal metrics backups failsafe routing-status dashboard/state dashboard/member'.split(
    ' ',
  )

function on(member: Member, userId: number, argv: readonly string[]): Promise<string> {
  const user = ['setpriv', `--reuid=${userId}`, `--regid=${userId}`, '--clear-groups']
  const env = ['env', `MATRIARCH_NODE=${cluster.programs.node}`, `HOME=${cluster.folder}`]
  return command(['nsenter', `--net=/run/netns/${network.namespaceOf(member.name)}`, ...user, ...env, ...argv])
}

/** @returns the body, and the status after it */
function curl(from: Member, userId: number, to: Member, line: string, body?: object): Promise<string> {
  const [method = '', path = ''] = line.split(' ')
  const data = body ? ['-d', JSON.stringify(body)] : []
  return on(from, userId, [
    'curl',
    '-s',
    '--noproxy',
    '*',
    '-w',
    ' %{http_code}',
    '-X',
    method,
    ...data,
    to.apiUrl + path,
  ])
}

const agentUser = (): number => serverUser()?.uid ?? 0

const runAsAgent = (member: Member, argv: readonly string[]): Promise<string> => on(member, agentUser(), argv)

async function roles(): Promise<{ readonly primary: Member; readonly replica: Member }> {
  const primary = await cluster.healthy(LIMIT_MS)
  return { primary, replica: cluster.members.find((one) => one !== primary) ?? assert.fail() }
}

before(async () => {
  if (skip) return
  network = await Network.open()
  const hosts = new Map<string, Host>()
  for (const name of ['etcd1', ...MEMBERS]) hosts.set(name, await network.addHost(name))
  const hostOf = (name: string): Host => hosts.get(name) ?? assert.fail(name)
  cluster = await Cluster.create({
    checkout: process.cwd(),
    scope: 'strangers',
    members: MEMBERS,
    store: 'etcd3',
    storeOutages: true,
    timing: { ttl: TTL_S, loopWait: 2, retryTimeout: 4 },
    purpose: 'strangers',
    dcs: { failsafe_mode: true, fast_failover: true, fast_failover_timeout: 10 },
    parameters: { archive_mode: 'on' },
    storeHosts: [hostOf('etcd1')],
    placeOf: (name) => ({ host: hostOf(name) }),
  })
  for (const { config } of cluster.members) delete (config['restapi'] as Record<string, unknown>)['allowlist']
  await cluster.bootstrap(LIMIT_MS).catch((error: unknown) => assert.fail(withLogs(error, cluster)))
})

after(async () => {
  await cluster?.destroy()
  await network?.close()
})

test('a host that is no member changes nothing, is told what would admit it, and still gets health checks and metrics', {
  skip,
}, async () => {
  const { primary, replica } = await roles()
  const asPrimary = {
    name: replica.name,
    api_url: `${replica.apiUrl}/patroni`,
    conn_url: 'postgres://192.0.2.1:5432/postgres',
  }
  const requests: readonly (readonly [Member, string, string, object?])[] = [
    [primary, 'PATCH', '/config', { postgresql: { callbacks: { on_reload: 'true' } } }],
    [primary, 'PUT', '/config', { ttl: 40 }],
    [primary, 'POST', '/reload'],
    [primary, 'POST', '/restart'],
    [replica, 'POST', '/reinitialize'],
    [primary, 'POST', '/switchover', { leader: primary.name }],
    [replica, 'POST', '/peer-lease', { kind: 'enroll', leader: primary.name, timeout_ms: 2000 }],
    [replica, 'POST', '/failsafe', asPrimary],
    [replica, 'POST', '/failsafe', { ...asPrimary, name: primary.name }],
    [replica, 'DELETE', '/failsafe', { name: primary.name, outage: 1 }],
  ]
  for (const [member, method, path, body] of requests) {
    const answer = await member.rest(method, path, body, LIMIT_MS)
    assert.equal(answer?.status, 403, `${method} ${path}: ${answer?.text}`)
    assert.ok(answer.text.includes(`allowlist: ["${network.address}"`), answer.text)
  }
  for (const path of ['/primary', '/metrics', '/cluster', '/routing?router=r1&leaving=true'])
    assert.equal((await primary.rest('GET', path, undefined, LIMIT_MS))?.status, 200, path)
})

test("a member's host may pause and reload, but only root or the agent's user on the same host may set a command", {
  skip,
}, async () => {
  const { primary, replica } = await roles()
  assert.match(await curl(replica, NOBODY, primary, 'POST /reload'), / 202$/)
  const matriarchctl = [cluster.programs.ctl, '-c', replica.configFile]
  for (const verb of ['pause', 'resume'])
    assert.match(await runAsAgent(replica, [...matriarchctl, verb, '--wait']), /Success/)

  const ran = join(cluster.folder, 'ran')
  const patch = { postgresql: { callbacks: { on_reload: `sh -c "touch ${ran}"` }, parameters: { work_mem: '5MB' } } }
  const refusal = /the change of postgresql.callbacks could run a command.* 403$/
  assert.match(await curl(replica, 0, primary, 'PATCH /config', patch), refusal)
  assert.match(await curl(primary, NOBODY, primary, 'PATCH /config', patch), refusal)
  assert.doesNotMatch((await cluster.store.get(cluster.key('config'))) ?? '', /on_reload/)
  assert.match(await curl(primary, agentUser(), primary, 'PATCH /config', patch), / 200$/)
  await until('the callback has run', LIMIT_MS, () => existsSync(ran))
  assert.match(
    await curl(primary, 0, primary, 'PATCH /config', { postgresql: { callbacks: { on_reload: 'true' } } }),
    / 200$/,
  )
})

test('a primary that calls from an unknown address keeps its peer lease, and survives an outage of the DCS', {
  skip,
}, async () => {
  const primary = await armedPrimary(cluster, LIMIT_MS)
  const { replica } = await roles()
  const ip = (...words: string[]) => command(['ip', '-n', network.namespaceOf(primary.name), ...words])
  await ip('address', 'add', `${network.spare.first}/32`, 'dev', 'eth0')
  for (const { apiUrl } of cluster.members.filter((one) => one !== primary))
    await ip('route', 'add', new URL(apiUrl).hostname, 'dev', 'eth0', 'src', network.spare.first)
  assert.match(await curl(primary, 0, replica, 'POST /reload'), / 403$/)
  // Connections that are still open have the old source address.
  await on(primary, 0, ['ss', '-K', cluster.members.map(({ apiPort }) => `dport = :${apiPort}`).join(' or ')])
  const since = primary.logSize()
  await sleep(4_000)
  assert.equal(await armedPrimary(cluster, LIMIT_MS), primary)

  await cluster.store.stop()
  await until('the primary runs by consent', LIMIT_MS, async () =>
    (await primary.rest('GET', '/patroni'))?.text.includes('failsafe_mode_is_active'),
  )
  await sleep(TTL_S * 1000)
  await primary.sql('CREATE TABLE written_in_outage ()')
  assert.doesNotMatch(primary.logSince(since), /demot/i)
  await cluster.store.start()
  assert.equal(await cluster.healthy(LIMIT_MS), primary)
})

test('a reader that may not write sees no secret on any open route, with or without a password on the members, and matriarchctl sees all', {
  skip,
}, async () => {
  const { primary, replica } = await roles()
  const postgresql = {
    pg_hba: [
      'local all all trust',
      'host all all samenet md5',
      'host replication all samenet md5',
      'host all staff all ldap ldapserver=ldap.invalid ldapbasedn="dc=a" ldapbindpasswd=s3cret1',
    ],
    parameters: { 'app.jwt': 's3cret2', archive_command: 'echo "upload of s3cret3 failed" >&2; exit 1' },
    recovery_conf: { restore_command: 'false --key s3cret4' },
  }
  assert.match(await curl(primary, 0, primary, 'PATCH /config', { postgresql }), / 200$/)
  const status = () =>
    runAsAgent(replica, ['sh', '-c', `${cluster.programs.ctl} -c ${replica.configFile} status; true`])
  await until('status quotes the archive script', LIMIT_MS, async () => {
    await primary.sql("SELECT pg_logical_emit_message(false, 'a', 'b'), pg_switch_wal()")
    return (await status()).includes('s3cret3') && (await curl(replica, 0, replica, 'GET /cluster')).includes('s3cret3')
  })
  const assertHidden = async (get: (member: Member, path: string) => Promise<string>): Promise<void> => {
    for (const member of [primary, replica])
      for (const path of [...OPEN_ROUTES, `dashboard/journal?member=${primary.name}`])
        assert.doesNotMatch(await get(member, path), /s3cret/, `${member.name}: ${path}`)
    for (const path of ['cluster', 'dashboard/state'])
      assert.match(await get(replica, path), /WAL archiving fails, so pg_wal grows/)
  }
  await assertHidden(
    async (member, path) => (await member.rest('GET', `/${path}`, undefined, LIMIT_MS))?.text ?? assert.fail(path),
  )

  const copy = (await primary.rest('GET', '/config', undefined, LIMIT_MS))?.json as object
  for (const method of ['PUT', 'PATCH'])
    assert.match(await curl(primary, 0, primary, `${method} /config`, copy), /is not the real value of .* 400$/)
  assert.match((await cluster.store.get(cluster.key('config'))) ?? '', /s3cret1/)

  const credentials = { username: 'admin', password: 'of-the-test' }
  for (const member of cluster.members) {
    Object.assign(member.config['restapi'] as object, { authentication: credentials })
    member.writeConfig()
    member.signalAgent('SIGHUP')
    await until(
      'the member demands the password',
      LIMIT_MS,
      async () => (await member.rest('GET', '/checkup'))?.status === 401,
    )
  }
  await assertHidden((member, path) => curl(member, NOBODY, member, `GET /${path}`))
  const client = new MatriarchClient({ url: primary.apiUrl, credentials, timeoutMs: LIMIT_MS })
  assert.match(JSON.stringify(await client.configuration()), /s3cret1/)
  const authorization = `Basic ${btoa(`${credentials.username}:${credentials.password}`)}`
  assert.match(await (await fetch(`${primary.apiUrl}/primary`, { headers: { authorization } })).text(), /s3cret3/)
  await until('status quotes the archive script', LIMIT_MS, async () => (await status()).includes('s3cret3'))
})
