// A month of maintenance, with Debian 12's Ansible. The cluster has its packages from signed repositories, and its backups in S3. No statement may
// fail.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { connect, createServer } from 'node:net'
import { join } from 'node:path'
import { after } from 'node:test'
import { parse } from 'yaml'
import { until } from '../../harness/wait.ts'
import { Authority } from '../../support/certificates.ts'
import { BUCKET, S3_KEYS, S3Server } from '../../support/s3.ts'
import { ANSIBLE, serveRepository } from './control-node.ts'
import { ANALYST, ask, assertNoPasswordShown } from './inventory-steps.ts'
import { minorUpdate, PgdgRepository } from './pgdg-repository.ts'
import { CLUSTER, PlaybookLab, UPDATE } from './playbook-lab.ts'
import { HEAL_MS, patiently, settled } from './quick-hosts.ts'

const lab = new PlaybookLab(ANSIBLE.oldest)
const { vars } = lab.inventory.all
const PASSPHRASE = 'a "long" $passphrase'
const ODD = `Ann "O'Neil"; --`
const BOOT = 'cat /proc/sys/kernel/random/boot_id'
const REBOOT = `${UPDATE} -e matriarch_update=reboot`
const SYSTEM = `${UPDATE} -e matriarch_update=system`
const cleanups: (() => unknown)[] = []
let pgdg: PgdgRepository

after(async () => {
  for (const cleanup of cleanups) await cleanup()
})

const sql = (text: string): string => `cd /; runuser -u postgres -- psql -XAtc "${text}"`
const distinct = async (script: string): Promise<string[]> => [...new Set(Object.values(await lab.onServers(script)))]
const timeline = async (): Promise<number> =>
  Number(await lab.host(await lab.leader()).do(sql('SELECT substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8)')))

/** Runs a task that has to move the leader exactly once. */
async function rolling(task: string, act: () => Promise<unknown>): Promise<void> {
  const before = await timeline()
  await lab.underWrites(task, act)
  assert.equal(await timeline(), before + 1)
}

/** Gives db4 a certificate of the cluster's CA that lacks the name localhost. */
function supplyCertificate(): void {
  const request =
    'req -x509 -newkey rsa:2048 -nodes -subj /CN=db4 -CA ca.crt -CAkey ca.key -out db4.crt -keyout db4.key'
  const extensions = ['-addext', 'subjectAltName=IP:192.0.2.14', '-addext', 'basicConstraints=CA:FALSE']
  execFileSync('openssl', [...request.split(' '), ...extensions], { cwd: join(lab.home, 'orders'), stdio: 'pipe' })
}

async function standbys(): Promise<readonly string[]> {
  const leader = await lab.leader()
  return lab.servers.filter((name) => name !== leader)
}

/** SeaweedFS runs outside the hosts' network, so the application's host forwards a port to it through a Unix socket. */
async function serveS3(): Promise<Record<string, string>> {
  const authority = new Authority()
  // Debian 12's pgBackRest compares the endpoint only with DNS names.
  const certificate = authority.signed('s3', { extensions: 'subjectAltName=IP:192.0.2.21,DNS:192.0.2.21' })
  const s3 = await S3Server.start(join(lab.home, 's3'), certificate)
  const relay = createServer((client) => {
    const server = connect(s3.httpsPort, '127.0.0.1')
    client.on('error', () => server.destroy()).pipe(server)
    server.on('error', () => client.destroy()).pipe(client)
  }).listen(lab.host('app1').pathFromOutside('/run/s3.sock'))
  cleanups.push(
    () => relay.close(),
    () => s3.end(),
    () => authority.remove(),
  )
  const proxy = 'systemd-socket-activate -l 192.0.2.21:9000 /lib/systemd/systemd-socket-proxyd /run/s3.sock'
  await lab.host('app1').do(`systemd-run ${proxy}`)
  return {
    matriarch_backups: `s3://${BUCKET}/orders`,
    matriarch_s3_endpoint: 'https://192.0.2.21:9000',
    matriarch_s3_ca_file: authority.own.certfile,
    matriarch_s3_key: S3_KEYS.id,
    matriarch_s3_secret: S3_KEYS.secret,
    matriarch_backups_passphrase: PASSPHRASE,
  }
}

lab.step("a repository that is not signed with PGDG's key is refused", async () => {
  pgdg = new PgdgRepository(join(lab.home, 'pgdg'), lab.host('app1'))
  await pgdg.publish([pgdg.emptyPackage('postgresql-17', '17.1-1')])
  Object.assign(vars, { matriarch_postgresql_version: 15, ...pgdg.variables })
  await lab.refused(`${CLUSTER} -e matriarch_pgdg_key=`, /apt cannot use the PGDG repository.*NO_PUBKEY/s)
})

lab.step('a mistyped extension is refused before a host changes', async () => {
  writeFileSync(join(lab.home, 'analyst.password'), ANALYST)
  await serveRepository(lab.home, lab.host('app1'))
  Object.assign(vars, await serveS3(), {
    matriarch_repository: 'http://192.0.2.21:8000',
    matriarch_repository_key: 'matriarch.asc',
    matriarch_roles: {
      wiki: {},
      [ODD]: { flags: ['nologin'] },
      analyst: { member_of: [ODD], password_file: 'analyst.password' },
    },
    matriarch_databases: { wiki: { owner: 'wiki', extensions: ['pg_trg'] } },
    matriarch_parameters: { max_connections: 150 },
  })
  await lab.refused(CLUSTER, /Nothing was changed: PostgreSQL 15 has no extension pg_trg /)
})

lab.step(
  'one run creates all that the inventory describes, with a limit below the default and an encrypted backup in S3',
  async () => {
    vars.matriarch_databases.wiki.extensions = ['pg_trgm']
    assert.match(await lab.succeed(CLUSTER), /^A tested, encrypted backup is in s3:\/\/backups\/orders\.$/m)
    const described = `SELECT similarity('a', 'a'), current_setting('max_connections'), pg_get_userbyid(roleid)
    FROM pg_auth_members WHERE member = 'analyst'::regrole`
    const login = 'host=192.0.2.11,192.0.2.12,192.0.2.13 target_session_attrs=read-write user=analyst dbname=wiki'
    assert.equal(await ask(lab, login, ANALYST, described), `1|150|${ODD}`)
    const db1 = lab.host('db1')
    assert.match(await db1.do('apt-cache policy matriarch'), /192\.0\.2\.21:8000/)
    assert.match(await db1.do('matriarchctl backups'), /\| full .*\| good, /)
    const info = 'runuser -u postgres -- pgbackrest --config=/var/lib/matriarch/pgbackrest-orders.conf info'
    assert.match(await db1.do(info), /cipher: aes-256-cbc/)
    await db1.do('grep -qxFf - /var/lib/matriarch/pgbackrest-orders.conf', `repo1-cipher-pass=${PASSPHRASE}`)
    await lab.startApplication()
    await pgdg.publish([...minorUpdate(), pgdg.emptyPackage('pgbouncer', '1.99-1')])
  },
)

lab.step('a paused cluster is refused', async () => {
  await lab.host('db1').do('matriarchctl pause --wait')
  await lab.refused(UPDATE, /Nothing was changed: The cluster is paused/)
  await lab.host('db1').do('matriarchctl resume --wait')
})

lab.step(
  'a minor update that is killed before its first restart goes on when it is run again, and takes the leader last',
  async () => {
    const [old, leader, [first = '', second]] = [
      await distinct(sql('SHOW server_version')),
      await lab.leader(),
      await standbys(),
    ]
    await rolling('an interrupted minor update', async () => {
      const run = lab.type(`setsid ${UPDATE} & echo $! > pid; wait`)
      const installed = (): string => readFileSync(lab.host(first).pathFromOutside('/var/log/dpkg.log'), 'utf8')
      await until(
        'the first standby has the new PostgreSQL',
        HEAL_MS,
        () => installed().match(/status installed postgresql-15:/g)?.length === 2,
      )
      process.kill(-Number(readFileSync(join(lab.home, 'pid'), 'utf8')), 'SIGKILL')
      await run
      assert.deepEqual(await distinct(sql('SHOW server_version')), old)
      const order = `^Updated, in this order:\n  ${first}: .*a restart of PostgreSQL\n  ${second}: .*postgresql-15 .*\n  ${leader}: `
      assert.match(await lab.succeed(UPDATE), new RegExp(order, 'm'))
    })
    const [version = '', ...others] = await distinct(sql('SHOW server_version'))
    assert.deepEqual(others, [])
    assert.ok(!old.includes(version) && minorUpdate()[0]?.includes(`_${version.split(' ')[0]}-`), version)
    assert.match(
      await lab.host('db1').do('apt-cache policy postgresql-15'),
      /\*\*\* .*\n.*192\.0\.2\.21:8001 bookworm-pgdg/,
    )
  },
)

lab.step(
  'if a host does not return from its reboot, no other is touched, and a later run reboots the others',
  async () => {
    const [boots, leader, [first = '', second = '']] = [await distinct(BOOT), await lab.leader(), await standbys()]
    const processes = `${BOOT}; systemctl show -p MainPID matriarch; head -n 1 /var/lib/postgresql/*/*/postmaster.pid`
    const stateOfOthers = (): Promise<string[]> =>
      Promise.all([second, leader].map((name) => lab.host(name).do(processes)))
    const before = await stateOfOthers()
    await rolling('a reboot of every server, of which one is late', async () => {
      await lab.host('app1').do(`touch /srv/${first}.off`)
      const { status, output } = await lab.type(`${REBOOT} -e matriarch_wait_minutes=1`)
      assert.notEqual(status, 0)
      assert.match(output, new RegExp(`fatal: \\[${first}\\][^]*Timed out waiting`))
      assert.deepEqual(await stateOfOthers(), before)

      await lab.host('app1').do(`rm /srv/${first}.off`)
      await settled(lab.host(second), 3)
      const order = `^Updated, in this order:\n  ${second}: a reboot\n  ${leader}: a reboot\n(?! )`
      assert.match(await lab.succeed(REBOOT), new RegExp(order, 'm'))
    })
    assert.equal(new Set([...boots, ...(await distinct(BOOT))]).size, 6)
  },
)

lab.step(
  'an update of the system reboots only a server that needs it, and otherwise changes nothing, not even PgBouncer',
  async () => {
    await lab.host('db2').do('touch /run/reboot-required')
    assert.match(await lab.succeed(`${SYSTEM} --check`), /^To update, in this order:\n {2}db2: a reboot\n(?! )/m)
    await lab.host('db2').do('rm /run/reboot-required')
    await lab.host('app1').do('apt-get -qq update')
    const before = await lab.snapshot()
    const output = await lab.succeed(SYSTEM)
    assert.match(output, /^All hosts are up to date\.\nPgBouncer on app1 has an update/m)
    assert.doesNotMatch(output.split('PLAY RECAP')[1] ?? '', /changed=[1-9]/)
    assert.deepEqual(await lab.snapshot(), before)
  },
)

lab.step('a new server that lacks the password files is refused before the cluster changes', async () => {
  await lab.onServers(`cd /etc/matriarch; cp -p patroni.yml before.yml; install -o postgres -m 600 /dev/null raft
    sed -n '/^raft:/,/^[a-z]/s/^  password: //p' patroni.yml | tr -d "'" > raft
    sed -i '/^raft:/,/^[a-z]/s|^  password: .*|  password_file: /etc/matriarch/raft|' patroni.yml`)
  const { hosts } = lab.inventory.matriarch_servers
  hosts.db4 = { ansible_host: '192.0.2.14' }
  await lab.refused(CLUSTER, /files that this host lacks. Put them here first: \/etc\/matriarch\/raft/)
  delete hosts.db4
  await lab.onServers('cd /etc/matriarch; mv before.yml patroni.yml; rm raft')
})

lab.step(
  'a dead standby is replaced, but only once a variable names it, and a new parameter restarts the members in turn',
  async () => {
    const [leader, { hosts }] = [await lab.leader(), lab.inventory.matriarch_servers]
    const dead = lab.servers.find((name) => name !== leader) ?? ''
    const address = hosts[dead].ansible_host
    delete hosts[dead]
    hosts.db4 = { ansible_host: '192.0.2.14' }
    await lab.underWrites('the loss of a standby', async () => {
      await lab.host(dead).cutPower()
      await lab.refused(
        CLUSTER,
        new RegExp(`${dead} at ${address}, which the inventory lacks.*matriarch_remove=${address}`),
      )
    })
    supplyCertificate()
    vars.matriarch_parameters = { max_connections: 250, log_checkpoints: false }
    await rolling('its replacement, and a parameter that needs a restart', async () => {
      const output = await lab.succeed(`${CLUSTER} -e matriarch_remove=${dead}`)
      assert.match(output, /^The servers have changed, so give Prometheus the new job/m)
      assert.ok(output.includes('db4 lacks the name localhost'))
    })
    const settings = "SELECT current_setting('max_connections'), current_setting('log_checkpoints')"
    assert.deepEqual(await distinct(sql(settings)), ['250|off'])

    const db4 = lab.host('db4')
    await patiently('status has nothing to report', () => db4.do('matriarchctl status'))
    assert.equal((await db4.do('matriarchctl raft status')).match(/:2380 +\|/g)?.length, 3)
    assert.doesNotMatch(await db4.do('matriarchctl show-config'), new RegExp(`synchronous_node_count: 2|${address}`))
    const targets = lab.servers.map((name) => `${hosts[name].ansible_host}:8008`)
    const kept = (file: string): string => readFileSync(join(lab.home, 'orders', file), 'utf8')
    assert.deepEqual(parse(kept('prometheus.yml')).scrape_configs[0].static_configs[0].targets, targets)
    for (const text of [kept('router.yml'), await lab.host('app1').do('cat /etc/matriarch/router.yml')])
      assert.deepEqual(
        parse(text).clusters.orders.members,
        targets.map((target) => `https://${target}`),
      )
    for (const text of Object.values(await lab.onServers('cat /etc/matriarch/patroni.yml')))
      assert.deepEqual(parse(text).bootstrap.members.toSorted(), lab.servers.toSorted())
    assert.deepEqual(await distinct("stat -c '%U %a' /etc/matriarch/patroni.yml"), ['postgres 600'])
  },
)

lab.step('the new server can lead, although its supplied certificate lacks the name localhost', async () => {
  if ((await settled(lab.host('db4'), 3)) !== 'db4')
    await rolling('a switchover', () => lab.host('db4').do('matriarchctl switchover --force --candidate db4'))
  assert.equal(await settled(lab.host('db4'), 3), 'db4')
})

lab.step("no password is in Ansible's output, and no secret of the backups in a journal either", async () => {
  await assertNoPasswordShown(lab)
  const logs = lab.log + Object.values(await lab.onServers('journalctl -o cat')).join('')
  assert.ok(!logs.includes('$passphrase') && !logs.includes(S3_KEYS.secret))
  const password = readFileSync(join(lab.home, 'orders/matriarch_pooler.password'), 'utf8')
  assert.ok(password.length >= 32 && !lab.log.includes(password))
  const own = (await lab.host('db4').do('cat /etc/matriarch/patroni.yml')).match(/(?<=password: '?)\w{32}/g) ?? []
  assert.ok(own.length > 0 && own.every((secret) => !lab.log.includes(secret)))
})

lab.step("status quotes an error that only the journal has, also after a restart of the standby's agent", async () => {
  const leader = await lab.leader()
  const standby = lab.host(lab.servers.find((name) => name !== leader) ?? '')
  const library = '/usr/lib/postgresql/15/lib/libpqwalreceiver.so'
  await standby.do(`systemctl restart matriarch; mv ${library} ${library}.away`)
  await patiently('PostgreSQL answers', async () => {
    const ended = await standby.tryTo(sql('SELECT pg_terminate_backend(pid) FROM pg_stat_wal_receiver'))
    return ended.status === 0
  })
  const error = /FATAL:\s+could\s+not\s+access\s+file\s+"libpqwalreceiver"/
  await patiently('status quotes it', async () => error.test((await standby.tryTo('matriarchctl status')).output))
  assert.match(await standby.do('journalctl -u matriarch -n 200'), error)
})
