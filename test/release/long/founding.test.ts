/** Hand-written files on three hosts: what they may found today, and what becomes of a cluster that the last release founded. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { buildRelease, lacksCommit, PREVIOUS_RELEASE } from '../../harness/checkouts.ts'
import { Cluster } from '../../harness/cluster.ts'
import type { Host } from '../../harness/host.ts'
import type { ConfigDocument, Member } from '../../harness/member.ts'
import { Network } from '../../harness/network.ts'
import { command } from '../../harness/shell.ts'
import { until } from '../../harness/wait.ts'
import { withLogs } from '../../support/story.ts'

const LIMIT_MS = 90_000
/** The last host is a spare. */
const NAMES = ['n1', 'n2', 'n3', 'n4']
const options = { skip: process.getuid?.() === 0 ? lacksCommit(PREVIOUS_RELEASE) : 'needs root', timeout: 6 * LIMIT_MS }

/** Answers for the names `*.test` from the file `hosts` beside it, and fails while that file is missing. */
const RESOLVER = `const dns = require('node:dns'), real = dns.lookup
dns.lookup = (name, options, done = options) => {
  if (!name.endsWith('.test')) return real(name, options, done)
  require('node:fs').readFile(__dirname + '/hosts', 'utf8', (error, address) =>
    error ? done(error) : options.all ? done(null, [{ address, family: 4 }]) : done(null, address, 4))
}`

const section = (member: Member, ...path: string[]): ConfigDocument =>
  path.reduce((at, key) => at[key] as ConfigDocument, member.config)
const hostOf = ({ apiUrl }: Member): string => new URL(apiUrl).hostname
const logs = (member: Member, text: RegExp, from = 0): Promise<boolean> =>
  until(`${member.name} logs ${text}`, LIMIT_MS, () => text.test(member.logSince(from)))

interface Site {
  readonly cluster: Cluster
  readonly network: Network
  readonly members: readonly [Member, Member, Member]
  /** Runs a program on a member's host, or with `null` on a host that is no member. @returns its output in one line */
  readonly on: (member: Member | null, ...argv: string[]) => string
  readonly ctl: (member: Member | null, ...args: string[]) => string
}

function writeByHand(member: Member): void {
  const [postgresql, bootstrap] = [section(member, 'postgresql'), section(member, 'bootstrap')]
  const pg_hba = ['host all all samenet md5', 'host replication all samenet md5']
  member.config['bootstrap'] = { dcs: bootstrap['dcs'], pg_hba }
  postgresql['listen'] = `0.0.0.0:${member.pgPort}`
  delete postgresql['pg_hba']
  delete section(member, 'postgresql', 'parameters')['unix_socket_permissions']
  section(member, 'restapi')['authentication'] = { username: 'admin', password: 'its own' }
  Object.assign(section(member, 'raft'), { password: null, data_dir: join(member.folder, 'raft') })
}

async function onThreeHosts(t: TestContext, tell: (site: Site) => Promise<void>): Promise<void> {
  const network = await Network.open()
  const hosts: Host[] = []
  for (const name of NAMES) hosts.push(await network.addHost(name))
  const cluster = await Cluster.create({
    checkout: process.cwd(),
    store: 'raft',
    scope: 'orders',
    members: NAMES.slice(0, 3),
    timing: { ttl: 30, loopWait: 1, retryTimeout: 10 },
    purpose: 'founding',
    raftAddresses: hosts.map(({ address }) => address),
    placeOf: (name) => ({ host: hosts[NAMES.indexOf(name)] ?? assert.fail(name) }),
  })
  t.after(async () => {
    await cluster.destroy()
    await network.close()
  })
  for (const member of cluster.members) writeByHand(member)
  const on: Site['on'] = (member, ...argv) => {
    const [program = '', ...args] = member ? ['ip', 'netns', 'exec', network.namespaceOf(member.name), ...argv] : argv
    const env = { ...process.env, MATRIARCH_NODE: cluster.programs.node }
    const { stdout, stderr } = spawnSync(program, args, { encoding: 'utf8', env, cwd: '/', timeout: LIMIT_MS })
    return `${stdout}${stderr}`.replace(/\s+/g, ' ').trim()
  }
  const members = [cluster.member('n1'), cluster.member('n2'), cluster.member('n3')] as const
  const ctl: Site['ctl'] = (member, ...args) =>
    on(member, cluster.programs.ctl, '-c', (member ?? members[0]).configFile, ...args)
  await tell({ cluster, network, members, on, ctl }).catch((error: unknown) => {
    throw withLogs(error, cluster)
  })
}

/** Logs in as the superuser without a password. */
function login({ on, cluster }: Site, member: Member, account: string, host: string): string {
  const psql = [join(cluster.programs.postgresBin, 'psql'), '-XAtw', '-h', host, '-p', String(member.pgPort)]
  const setpriv = ['setpriv', `--reuid=${account}`, '--regid=nogroup', '--clear-groups', 'env', 'HOME=/nonexistent']
  return on(member, ...setpriv, ...psql, '-U', 'postgres', '-c', "SELECT 'admitted'")
}

async function wipe(member: Member): Promise<void> {
  await member.killHost()
  for (const folder of [member.dataDir, join(member.folder, 'raft')]) rmSync(folder, { recursive: true })
  // PostgreSQL takes this lock for valid until the killed server has been reaped.
  rmSync(join(member.folder, `.s.PGSQL.${member.pgPort}.lock`), { force: true })
}

test('a hand-written file founds only a safe cluster, and rebuilt hosts found no second one', options, (t) =>
  onThreeHosts(t, async (site) => {
    const { cluster, members, ctl } = site
    const [n1, n2, n3] = members
    const restartWith = async (some: readonly Member[], raft: string, superuser: string): Promise<void> => {
      for (const member of members) {
        await member.killHost()
        section(member, 'raft')['password'] = raft
        section(member, 'postgresql', 'authentication', 'superuser')['password'] = superuser
      }
      for (const member of some) await member.start()
    }
    const statusSays = (text: RegExp): Promise<unknown> =>
      until(`status says ${text}`, LIMIT_MS, () => assert.match(ctl(n1, 'status'), text) ?? true)
    await restartWith([n1, n2], '', 'change-me-3')
    await statusSays(/no new group is founded, because it would have neither a password nor TLS. Set raft.password/)
    await restartWith([n1, n2], 'change-me-2', 'change-me-3')
    await statusSays(/no new group is founded, because raft.password is a password from the manual/)
    await restartWith([n1, n2], 'its own', 'change-me-3')
    await statusSays(new RegExp(`${String(section(n3, 'raft')['self_addr'])} is absent.*matriarchctl bootstrap`))
    await n3.start()
    await statusSays(/prints the value of superuser.password.*Set passwords of your own/)
    assert.match(ctl(n1, 'bootstrap', '--force'), /prints the value of superuser.password/)

    await restartWith(members, 'its own', 'another one')
    const primary = await cluster.healthy(LIMIT_MS)
    assert.deepEqual(await primary.sql('SHOW data_checksums'), [{ data_checksums: 'on' }])
    for (const member of members) {
      assert.match(login(site, member, 'nobody', '127.0.0.1'), /no password supplied/)
      assert.match(login(site, member, 'nobody', member.folder), /Peer authentication failed/)
      assert.equal(login(site, member, 'postgres', member.folder), 'admitted')
    }
    assert.doesNotMatch(ctl(n1, 'doctor'), /without a password|checksums|has no password|prints the value/)

    await n3.killHost()
    for (const member of [n1, n2]) await wipe(member)
    for (const member of [n1, n2]) await member.start()
    await statusSays(/is absent and may hold the data/)
    await sleep(5000)
    assert.deepEqual([n1.postmasterPid(), n2.postmasterPid()], [null, null])
    ctl(n1, 'bootstrap', '--force')
    await cluster.healthy(LIMIT_MS)
  }),
)

test('a group without a password from the last release stays whole, and admits no other host', options, (t) =>
  onThreeHosts(t, async (site) => {
    const { cluster, network, members, ctl } = site
    const [n1, n2, n3] = members
    const [release, resolver] = [join(cluster.folder, 'release'), join(cluster.folder, 'resolver.cjs')]
    await buildRelease(PREVIOUS_RELEASE, release)
    writeFileSync(resolver, RESOLVER)
    writeFileSync(join(cluster.folder, 'hosts'), hostOf(n1))
    // n1 is listed by a name. n2 and n3 call from other addresses than their listed ones.
    for (const member of members) {
      const named = JSON.stringify(section(member, 'raft')).replaceAll(`${hostOf(n1)}:`, 'n1.test:')
      member.config['raft'] = { ...JSON.parse(named), bind_addr: section(member, 'raft')['bind_addr'] }
      section(member, 'postgresql', 'authentication', 'superuser')['password'] = 'change-me-3'
      member.addEnvironment({ NODE_OPTIONS: `--require=${resolver}` })
      member.useAgent([join(release, 'bin/matriarch'), '{cfg}'])
      if (member === n1) continue
      const [ip, source] = [['ip', '-n', network.namespaceOf(member.name)], hostOf(member).replace(/\d+$/, '1$&')]
      await command([...ip, 'address', 'add', `${source}/32`, 'dev', 'eth0'])
      await command([...ip, 'route', 'replace', source.replace(/\d+$/, '0/24'), 'dev', 'eth0', 'src', source])
    }
    for (const member of members) await member.start()
    await cluster.healthy(LIMIT_MS)
    const edit = (member: Member | null): string => ctl(member, 'edit-config', '--force', '-s', `x=${Date.now()}`)
    assert.match(edit(null), /Configuration changed/)
    assert.equal(login(site, n1, 'nobody', '127.0.0.1'), 'admitted')
    const isWhole = async (): Promise<void> => {
      await cluster.healthy(LIMIT_MS)
      for (const member of [n2, n3])
        await until(`${member.name} reaches all voters`, LIMIT_MS, () => {
          assert.equal(ctl(member, 'raft', 'status').match(/(Leader|Voter|Follower) \| connected/g)?.length, 3)
          return true
        })
    }

    for (const member of [n3, n2, n1]) {
      await member.stop(LIMIT_MS)
      member.useAgent([cluster.programs.agent, '{cfg}'])
      await member.start()
      await isWhole()
    }
    assert.match(
      edit(null),
      new RegExp(`admits only its members' hosts, and not ${network.address}. Set the same raft`),
    )
    assert.match(edit(n2), /Configuration changed/)
    const findings = ctl(n2, 'doctor')
    for (const text of ['group has no password', 'logins without a password', 'checksums are off', 'prints the value'])
      assert.ok(findings.includes(text), `${text}: ${findings}`)

    const standby = (await cluster.healthy(LIMIT_MS)) === n3 ? n2 : n3
    await wipe(standby)
    await standby.start()
    await isWhole()

    // After a restart without DNS it cannot call n1, and knows n1 only by its node ID.
    rmSync(join(cluster.folder, 'hosts'))
    await standby.stop(LIMIT_MS)
    const from = n1.logSize()
    await standby.start()
    await logs(n1, new RegExp(`raft: connected to ${hostOf(standby)}`), from)
    await cluster.healthy(LIMIT_MS)
    writeFileSync(join(cluster.folder, 'hosts'), hostOf(n1))

    // All Raft logs are lost, and the host that would found the group has lost its data too.
    const [founder, heir] = [n2, n1] as const
    if ((await cluster.leader()) !== heir) ctl(n1, 'switchover', '--force', '--candidate', heir.name)
    assert.equal(await cluster.healthy(LIMIT_MS), heir)
    await heir.sql('CREATE TABLE kept ()')
    for (const member of members) await member.killHost()
    for (const member of members) rmSync(join(member.folder, 'raft'), { recursive: true })
    rmSync(founder.dataDir, { recursive: true })
    for (const member of [founder, heir]) await member.start()
    await logs(founder, /raft: founding a group of/)
    await cluster.writable(LIMIT_MS)
    await n3.start()
    await isWhole()
    await (await cluster.healthy(LIMIT_MS)).sql('TABLE kept')

    // A host that no member lists is told how to get in.
    const n4 = await cluster.addMember('n4')
    writeByHand(n4)
    section(n4, 'postgresql', 'authentication', 'superuser')['password'] = 'change-me-3'
    await n4.start()
    await logs(n4, /admits only its members' hosts.*matriarchctl raft add/)
    ctl(n3, 'raft', 'add', String(section(n4, 'raft')['self_addr']))
    const primary = await cluster.healthy(LIMIT_MS)

    // A standby cluster has the roles of its source, and so their passwords.
    await wipe(n4)
    n4.config['scope'] = 'orders-west'
    Object.assign(section(n4, 'raft'), { partner_addrs: [], password: 'its own' })
    section(n4, 'bootstrap', 'dcs')['standby_cluster'] = { host: hostOf(primary), port: primary.pgPort }
    await n4.start()
    await until('it leads', LIMIT_MS, async () => (await n4.rest('GET', '/standby-leader'))?.status === 200)
    await n4.sql('TABLE kept')
  }),
)
