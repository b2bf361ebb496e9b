// Breaks each thing that a failover needs. Either the failover works, or `status` has named the obstacle and its advice removes it.
import assert from 'node:assert/strict'
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { account, stopClients } from '../../../bench/gray/clients.ts'
import { NEEDS } from '../../../bench/gray/needs.ts'
import { type Scene, withScene } from '../../../bench/gray/scene.ts'
import { exitCode } from '../../../src/diagnostics/status/exit-code.ts'
import type { ClusterState } from '../../../src/diagnostics/status/state.ts'
import { type KeyPair, newAuthority, newServerCertificate } from '../../../src/system/x509.ts'
import { tryMachine } from '../../chaos/machine.ts'
import { Cluster, type ClusterOptions } from '../../harness/cluster.ts'
import { ctl } from '../../harness/ctl.ts'
import { armedPrimary } from '../../harness/fast-failover.ts'
import { signalHost } from '../../harness/host-processes.ts'
import { type ConfigDocument, type Member, REPLICATION, SUPERUSER } from '../../harness/member.ts'
import { asUser, serverUser } from '../../harness/server-user.ts'
import { Session } from '../../harness/sql.ts'
import { sleep, until } from '../../harness/wait.ts'

const LIMIT_MS = 90_000
const LOG_LINES = 25
const STRICT = { synchronous_mode: 'quorum', synchronous_mode_strict: true, fast_failover: true }

type Status = ClusterState & { readonly code: number | null }

/** A member is asked directly where `matriarchctl` could not resolve the host names of the cluster. */
async function statusOf(cluster: Cluster | Member): Promise<Status> {
  if (!(cluster instanceof Cluster)) {
    const state = (await cluster.rest('GET', '/dashboard/state', undefined, 30_000))?.json as ClusterState
    return { ...state, code: exitCode(state) }
  }
  const { stdout, code } = await ctl(cluster, ['status', '--json'])
  return { ...(JSON.parse(stdout) as ClusterState), code }
}

/** Reads `status` once a second, until `check` no longer throws. */
function statusShows(cluster: Cluster | Member, check: (status: Status) => void): Promise<Status> {
  return until('status shows what is expected', LIMIT_MS, async () => {
    const status = await sleep(1000).then(() => statusOf(cluster))
    check(status)
    return status
  })
}

const listed = ({ problems }: Status): string => problems.map(({ text, todo }) => `${text} / ${todo}`).join('\n')
const lossOfLeader = ({ forecasts, lockOwner }: Status) => forecasts.find(({ host }) => host === lockOwner)?.writes

function isGreen(status: Status): void {
  assert.deepEqual(
    [status.rehearsal?.result, lossOfLeader(status), status.code],
    ['passed', 'continue', 0],
    listed(status),
  )
}

const commits = (member: Member) =>
  until(`${member.name} commits`, LIMIT_MS, () => member.sql('CREATE TABLE t (); DROP TABLE t', [], 2000))
const logins = (member: Member, text: RegExp): number =>
  member
    .logSince()
    .split('\n')
    .filter((one) => text.test(one)).length
const rehearse = ({ members }: Cluster) =>
  Promise.all(members.map((one) => one.rest('POST', '/rehearsal', undefined, 30_000)))

function reconfigure(member: Member, replication: ConfigDocument): void {
  const { authentication } = member.config['postgresql'] as { authentication: ConfigDocument }
  authentication['replication'] = { ...REPLICATION, ...replication }
  member.writeConfig()
  if (member.isRunning) member.signalAgent('SIGHUP')
}

async function withCluster(
  t: TestContext,
  options: Partial<ClusterOptions>,
  use: (cluster: Cluster, n1: Member, n2: Member) => Promise<void>,
): Promise<void> {
  const timing = { ttl: 20, loopWait: 2, retryTimeout: 5 }
  const base = { checkout: process.cwd(), scope: 'orders', members: ['n1', 'n2', 'n3'], timing, purpose: 'rehearsal' }
  const cluster = await Cluster.create({ ...base, ...options })
  t.after(() => cluster.destroy())
  await use(cluster, cluster.member('n1'), cluster.member('n2')).catch((error: unknown) => {
    t.diagnostic(cluster.logTails(LOG_LINES))
    throw error
  })
}

test('a half-finished change of the replication password is named by status, stops a switchover, and does not stop a failover', (t) =>
  withCluster(t, { dcs: STRICT, parameters: { log_connections: 'on' } }, async (cluster, n1, n2) => {
    await cluster.bootstrap(LIMIT_MS)
    await armedPrimary(cluster, LIMIT_MS)
    await statusShows(cluster, isGreen)
    await n1.sql(`ALTER ROLE ${REPLICATION.username} PASSWORD 'new'`)
    const [brokenAt, refusal] = [performance.now(), /FATAL: +password authentication failed/]
    const found = await statusShows(cluster, (status) => {
      assert.match(
        status.problems[0]?.text ?? '',
        /from n1, n2 and n3 to n1, n2 and n3 fail.*password authentication failed/,
      )
      assert.deepEqual([status.rehearsal?.result, lossOfLeader(status), status.code], ['failed', 'stop', 1])
    })
    t.diagnostic(`status named all six logins after ${Math.ceil((performance.now() - brokenAt) / 1000)} s`)
    t.diagnostic((await ctl(cluster, ['status'])).stdout)
    assert.match(found.problems[0]?.todo ?? '', /password into postgresql.authentication on n1, n2 and n3/)
    assert.equal(
      logins(n2, /connection authorized.*Matriarch rehearsal/),
      2,
      'one login of each peer before the change',
    )
    assert.equal(logins(n2, refusal), 2, 'and one after it')
    assert.match((await n1.rest('GET', '/metrics'))?.text ?? '', /^matriarch_replication_login\{.*peer="n2"\} 0$/m)
    assert.match((await ctl(cluster, ['doctor'])).stdout, /WARNING replication_login on n3/)

    for (const candidate of [['--candidate', 'n2'], []]) {
      const { stdout } = await ctl(cluster, ['switchover', '--force', ...candidate])
      assert.match(stdout, /412, .*n2 would take no commits in strict mode.*password authentication failed/)
    }
    const soon = new Date(Date.now() + 3000).toISOString()
    assert.equal((await n1.rest('POST', '/switchover', { leader: 'n1', scheduled_at: soon }))?.status, 202)
    await until('the scheduled switchover is dismissed', LIMIT_MS, async () =>
      /I stay the leader: n2 would take no commits/.test(n1.logSince()),
    )
    await commits(n1)

    // Undoing the change needs no reload.
    await n1.sql(`ALTER ROLE ${REPLICATION.username} PASSWORD '${REPLICATION.password}'`)
    await statusShows(cluster, isGreen)
    assert.match((await ctl(cluster, ['switchover', '--force', '--candidate', 'n2'])).stdout, /Successfully switched/)
    await commits(n2)

    await armedPrimary(cluster, LIMIT_MS)
    await n2.sql(`ALTER ROLE ${REPLICATION.username} PASSWORD 'new'`)
    await until('status says that writes would stop', LIMIT_MS, async () => {
      await rehearse(cluster)
      return lossOfLeader(await statusOf(cluster)) === 'stop'
    })
    await n2.killHost()
    const successor = await cluster.writable(LIMIT_MS, { otherThan: n2 })
    await statusShows(cluster, (status) =>
      assert.match(status.problems[0]?.text ?? '', /password authentication failed/),
    )
    for (const member of cluster.members) reconfigure(member, { password: 'new' })
    await commits(successor)
    await statusShows(cluster, (status) => assert.equal(status.rehearsal?.result, 'passed'))
  }))

test('a switchover whose commits hang reports success only once they go on', (t) =>
  withCluster(t, { dcs: STRICT }, async (cluster, n1, n2) => {
    // Rules for each role make the rehearsal inconclusive, so nothing refuses this switchover.
    for (const { config } of cluster.members) {
      const section = config['postgresql'] as ConfigDocument
      section['pg_hba_replica'] = section['pg_hba']
    }
    await cluster.bootstrap(LIMIT_MS)
    await armedPrimary(cluster, LIMIT_MS)
    await statusShows(cluster, ({ rehearsal, code }) => {
      assert.match(rehearsal?.text ?? '', /unknown .*the access rules depend on the role/)
      assert.equal(code, 0)
    })
    await n1.sql(`ALTER ROLE ${REPLICATION.username} PASSWORD 'new'`)
    const switchover = ctl(cluster, ['switchover', '--force', '--candidate', 'n2'], { limitMs: 180_000 })
    await until('the leader has given up its wait', LIMIT_MS, () => n1.logSince().includes('takes no writes yet'))
    await n2.sql(
      `SET synchronous_commit TO local; ALTER ROLE ${REPLICATION.username} PASSWORD '${REPLICATION.password}'`,
    )
    const { stdout, stderr } = await switchover
    assert.match(stderr, /n2 has the leader lock and takes no writes yet: no synchronous standby/)
    assert.match(stdout, /Successfully switched over to "n2"/)
  }))

test("a certificate that the dynamic configuration names is reported before and after it expires, and a rule in the primary's pg_hba.conf alone is reported before a switchover", async (t) => {
  const parameters = {
    ssl: 'on',
    ssl_cert_file: '../server.crt',
    ssl_key_file: '../server.key',
    shared_buffers: '16MB',
  }
  return withCluster(t, { members: ['n1', 'n2'], dcs: { postgresql: { parameters } } }, async (cluster, n1, n2) => {
    const lasting = (ms: number) => ({ fromMs: Date.now() - 86_400_000, untilMs: Date.now() + ms })
    const authority = await newAuthority('CA', lasting(1e11))
    const put = ({ folder }: Member, name: string, text: string): void =>
      asUser(serverUser(), () => writeFileSync(join(folder, name), text, { mode: 0o600 }))
    const install = (member: Member, { certificate, key }: KeyPair): void => {
      put(member, 'server.crt', certificate)
      put(member, 'server.key', key)
    }
    const issued = (ms: number): Promise<KeyPair> => newServerCertificate(authority, ['127.0.0.1'], lasting(ms))
    for (const member of cluster.members) {
      const section = member.config['postgresql'] as ConfigDocument
      Object.assign(member.config['bootstrap'] as ConfigDocument, { pg_hba: section['pg_hba'] })
      delete section['pg_hba']
      reconfigure(member, { sslmode: 'verify-ca', sslrootcert: join(member.folder, 'ca.crt') })
      // libpq looks for a client certificate in HOME, and fails if it may not read that directory.
      member.addEnvironment({ HOME: member.folder })
      put(member, 'ca.crt', authority.certificate)
      install(member, await issued(1e10))
    }
    await cluster.bootstrap(LIMIT_MS)
    assert.deepEqual((await statusShows(cluster, isGreen)).problems, [])

    install(n1, await issued(20_000))
    n1.signalAgent('SIGHUP')
    await statusShows(cluster, (status) => assert.match(listed(status), /server.crt expires on/))
    await statusShows(cluster, (status) => assert.match(listed(status), /server.crt expired on/))
    assert.match((await ctl(cluster, ['doctor'])).stdout, /ERROR certificate_unusable on n1/)
    assert.match(
      listed(await statusOf(cluster)),
      /from n2 to n1 fail.*certificate has expired \/ Renew the certificate/,
    )
    await n1.sql('SELECT pg_terminate_backend(pid) FROM pg_stat_replication')
    install(n1, await issued(1e10))
    await n1.sql('SELECT pg_reload_conf()')
    await statusShows(cluster, isGreen)

    const rules = join(n1.dataDir, 'pg_hba.conf')
    appendFileSync(rules, 'host shop shop 192.0.2.0/24 md5\n')
    await n1.sql('SELECT pg_reload_conf()')
    const differs = /pg_hba.conf on n2 differs from that on n1/
    await statusShows(cluster, (status) => assert.match(listed(status), differs))
    assert.match((await ctl(cluster, ['doctor'])).stdout, differs)
    const { stdout, stderr } = await ctl(cluster, ['switchover', '--force'])
    assert.match(stderr, differs)
    assert.match(stdout, /Successfully switched/)
    put(n2, 'data/pg_hba.conf', readFileSync(rules, 'utf8'))
    await n2.sql('SELECT pg_reload_conf()')
    await statusShows(cluster, (status) => assert.deepEqual([listed(status), status.rehearsal?.result], ['', 'passed']))
  })
})

interface Obstacle {
  readonly named: RegExp
  /** Follows the advice, after the fault has stopped renewing itself. The session to the primary is older than the fault. */
  readonly repair?: (scene: Scene, session: Session) => Promise<unknown>
}

/** What `status` has to say of each need. full-temporary-directory.test.ts and broken-archive.test.ts have failovers without others. */
const OBSTACLES: Readonly<Record<string, Obstacle>> = {
  logins: {
    named: /password authentication failed.* \/ .*VALID UNTIL/,
    repair: (_, session) =>
      session.query(
        [SUPERUSER.user, REPLICATION.username].map((role) => `ALTER ROLE ${role} VALID UNTIL 'infinity'`).join(';'),
      ),
  },
  member_names: {
    named: /n2 cannot reach the .* of n3 \/ .*connect_address/,
    repair: async ({ world: { cluster } }) => {
      const hosts = cluster.members.map(({ name, server }) => `${server.host} ${name}.test\n`).join('')
      asUser(serverUser(), () => appendFileSync(join(cluster.member('n2').folder, 'hosts'), hosts))
    },
  },
  processes: { named: /to n2 fail.*could not fork.* \/ .*TasksMax/ },
}

for (const [name, obstacle] of Object.entries(OBSTACLES))
  test(`without ${name} on the successor, status names the obstacle, and after its advice a failover works`, async (t) => {
    const need = NEEDS[name] ?? assert.fail(name)
    const configure = (member: Member): void => {
      if (member.name === 'n2') member.config['tags'] = { failover_priority: 2 }
      need.configure?.(member)
    }
    const options = {
      agent: 'matriarch',
      machine: await tryMachine(),
      keep: false,
      signal: t.signal,
      trace() {},
    } as const
    const run = async (scene: Scene): Promise<void> => {
      const { world, clients, primary } = scene
      const { cluster } = world
      await need.prepare?.(scene)
      await armedPrimary(cluster, LIMIT_MS)
      await statusShows(primary, isGreen)
      const session = await Session.open(primary.server, LIMIT_MS)
      const ends = []
      for (const member of need.isShared ? cluster.members : [cluster.member('n2')])
        ends.push(await need.take(member, scene))
      // The first test waits for the rehearsal's own turn.
      await rehearse(cluster)
      const status = await statusShows(primary, (seen) => {
        assert.match(listed(seen), obstacle.named)
        assert.notEqual(lossOfLeader(seen), 'continue')
      })
      t.diagnostic(`${status.ifLeaderIsLost} ${status.rehearsal?.text}\n${listed(status)}`)
      for (const end of ends) await end?.()
      await obstacle.repair?.(scene, session)
      await statusShows(primary, isGreen)
      await armedPrimary(cluster, LIMIT_MS)
      session.destroy()
      await world.network.unplug(primary.name)
      signalHost(world.namespaceOf(primary.name), 'SIGKILL')
      const { target } = await until('a successor commits', LIMIT_MS, async () =>
        clients.sessions.commits.find((one) => one.target !== primary.name),
      )
      await stopClients(clients)
      const { lost, hadTwoWriters } = await account(clients, cluster.member(target ?? ''))
      assert.deepEqual({ lost, hadTwoWriters }, { lost: 0, hadTwoWriters: false })
    }
    await withScene({ ...need, settings: STRICT, configure, hasVolumes: true }, options, (scene) =>
      run(scene).catch((error: unknown) => {
        t.diagnostic(scene.world.cluster.logTails(LOG_LINES))
        throw error
      }),
    )
  })
