// The versions that the playbook checks, backups in S3, and the changes of hosts that must be refused first.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { connect, createServer } from 'node:net'
import { join } from 'node:path'
import { after } from 'node:test'
import { Authority } from '../../support/certificates.ts'
import { BUCKET, S3_KEYS, S3Server } from '../../support/s3.ts'
import { ANSIBLE } from './control-node.ts'
import { minorUpdate, PgdgRepository } from './pgdg-repository.ts'
import { CLUSTER, PlaybookLab, UPDATE } from './playbook-lab.ts'

const lab = new PlaybookLab(ANSIBLE.newest)
const { vars } = lab.inventory.all
const { hosts } = lab.inventory.matriarch_servers
const PASSPHRASE = 'a "long" $passphrase'
const cleanups: (() => unknown)[] = []
let pgdg: PgdgRepository

after(async () => {
  for (const cleanup of cleanups) await cleanup()
})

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
  await pgdg.publish([...minorUpdate(), pgdg.emptyPackage('postgresql-17', '17.1-1')])
  Object.assign(vars, { matriarch_postgresql_version: 17, ...pgdg.variables })
  await lab.refused(`${CLUSTER} -e matriarch_pgdg_key=`, /apt cannot use the PGDG repository.*NO_PUBKEY/s)
})

lab.step('a pgBackRest that is too old for the chosen PostgreSQL, and an old PgBouncer, are refused', async () => {
  const old = pgdg.emptyPackage('pgbouncer', '1.16.1-1')
  await lab.host('app1').do('cat > old.deb && dpkg -i old.deb', readFileSync(old))
  await lab.refused(CLUSTER, /pgbackrest 2.45\S*, but backups of PostgreSQL 17 need 2.53.1 or later/)
  assert.match(lab.log, /pgbouncer 1.16.1-1, but the router needs 1.18 or later/)
  await lab.host('app1').do('dpkg --purge pgbouncer')
})

lab.step('a new cluster gets PostgreSQL from that repository, and an encrypted backup in S3', async () => {
  Object.assign(vars, { matriarch_postgresql_version: 15 }, await serveS3())
  assert.match(await lab.succeed(CLUSTER), /^A tested, encrypted backup is in s3:\/\/backups\/orders\.$/m)
  const db1 = lab.host('db1')
  assert.match(await db1.do('apt-cache policy postgresql-15'), /\*\*\* .*\n.*192\.0\.2\.21:8001 bookworm-pgdg/)
  assert.match(await db1.do('matriarchctl backups'), /\| full .*\| good, /)
  const info = 'runuser -u postgres -- pgbackrest --config=/var/lib/matriarch/pgbackrest-orders.conf info'
  assert.match(await db1.do(info), /cipher: aes-256-cbc/)
  await db1.do('grep -qxFf - /var/lib/matriarch/pgbackrest-orders.conf', `repo1-cipher-pass=${PASSPHRASE}`)
  const logs = lab.log + Object.values(await lab.onServers('journalctl -o cat')).join('')
  assert.ok(!logs.includes('$passphrase') && !logs.includes(S3_KEYS.secret))
})

lab.step('a new server that lacks the password files is refused before the cluster changes', async () => {
  await lab.onServers(`cd /etc/matriarch; cp -p patroni.yml before.yml; install -o postgres -m 600 /dev/null raft
    sed -n '/^raft:/,/^[a-z]/s/^  password: //p' patroni.yml | tr -d "'" > raft
    sed -i '/^raft:/,/^[a-z]/s|^  password: .*|  password_file: /etc/matriarch/raft|' patroni.yml`)
  hosts.db4 = { ansible_host: '192.0.2.14' }
  await lab.refused(CLUSTER, /files that this host lacks. Put them here first: \/etc\/matriarch\/raft/)
  delete hosts.db4
})

lab.step('a member that the inventory lacks stops both playbooks, and is removed only once it is named', async () => {
  const leader = await lab.leader()
  const gone = lab.servers.find((name) => name !== leader) ?? ''
  const address = hosts[gone].ansible_host
  delete hosts[gone]
  const lacks = `${gone} at ${address}, which the inventory lacks. Its agent runs`
  await lab.refused(CLUSTER, new RegExp(lacks))
  await lab.refused(UPDATE, new RegExp(lacks))
  await lab.host(gone).do('systemctl disable --now matriarch')
  const output = await lab.succeed(`${CLUSTER} -e matriarch_remove=${address}`)
  assert.match(output, /^The servers have changed, so give Prometheus the new job/m)
  assert.match(output, /^synchronous_mode_strict becomes false/m)
  const left = await lab.host(leader).do('matriarchctl raft status; matriarchctl show-config')
  assert.ok(!(left + (await lab.host('app1').do('cat /etc/matriarch/router.yml'))).includes(address), left)
  assert.equal((await lab.login('shop', lab.password, 'CREATE TABLE later ()')).status, 0)
})
