import assert from 'node:assert/strict'
import { test } from 'node:test'
import { STRICT_PLACEHOLDER } from '../../../src/cluster/connections/standby-names.ts'
import { stepOf } from '../documents.ts'
import type { DebianHost, Hosts } from '../hosts.ts'
import { inText } from './life/manual.ts'
import { hostsWithPackage, patiently, QUICK_START, settled, start } from './quick-hosts.ts'
import { install } from './router-host.ts'

const ADDRESSES = { db1: '192.0.2.11', db2: '192.0.2.12', db3: '192.0.2.13' }
const PGBACKREST = 'pgbackrest --config=/var/lib/matriarch/pgbackrest-orders.conf --stanza=orders'
/**
 * Simulates a reboot, which these hosts cannot do: it stops PostgreSQL, removes the temporary files, and makes systemd start what it starts at boot.
 */
const REBOOT = `set -e; systemctl stop 'postgresql-*'; [ -z "$(pgrep -x postgres)" ]
  rm -rf /tmp/* /dev/shm/* /run/postgresql; systemd-tmpfiles --create --prefix /run/postgresql
  systemctl start multi-user.target`

const LOGICAL_SLOTS = "SELECT slot_name FROM pg_replication_slots WHERE slot_type = 'logical'"
/** Writes the line that strict mode leaves in the configuration if no standby streams when the pause begins. */
const PLACEHOLDER = `echo "synchronous_standby_names = '${STRICT_PLACEHOLDER}'" >> /var/lib/postgresql/15/orders/postgresql.conf`

const step = (title: string): string => `set -e; ${stepOf('docs/installation.md', title)[0]}`
const sql = async (host: DebianHost, text: string): Promise<string> =>
  (await host.do('cd /; timeout 120 sudo -u postgres psql -XAtq -v ON_ERROR_STOP=1', text)).trim()

/** @returns the primary */
async function clusterWithBackups(hosts: Hosts): Promise<DebianHost> {
  const db1 = hosts.get('db1')
  await db1.do(stepOf(QUICK_START, '3. Write the files')[0] ?? '')
  for (const host of hosts.all) {
    await install(host, /^pgbackrest_/)
    await start(db1, host, `orders/${host.name}`)
  }
  await settled(db1, 3)
  await db1.do('install -d -o postgres -g postgres -m 700 /srv/backups')
  await db1.do('PGBACKREST_REPO1_CIPHER_PASS=a-passphrase matriarchctl backups --setup /srv/backups', 'y\n')
  return hosts.get(await settled(db1, 3))
}

/** Gives the cluster a permanent logical slot, of which each replica gets a copy. */
async function addLogicalSlot(hosts: Hosts, primary: DebianHost): Promise<void> {
  await primary.do('matriarchctl edit-config --force -p wal_level=logical')
  for (const host of hosts.all)
    await patiently(`${host.name} can decode`, async () => {
      await host.do(`matriarchctl restart orders ${host.name} --force --pending`)
      return (await sql(host, 'SHOW wal_level')) === 'logical'
    })
  await primary.do(
    "matriarchctl edit-config --force -s 'slots.cdc={type: logical, database: postgres, plugin: pgoutput}'",
  )
  for (const host of hosts.all)
    await patiently(`${host.name} has the slot`, async () => (await sql(host, LOGICAL_SLOTS)) === 'cdc')
  assert.equal(await settled(primary, 3), primary.name)
}

async function tell(hosts: Hosts): Promise<void> {
  const primary = await clusterWithBackups(hosts)
  await addLogicalSlot(hosts, primary)
  const replicas = hosts.all.filter((host) => host !== primary)
  const all = [...replicas, primary]
  await primary.do(step('1. Pause the cluster'))
  for (const host of all) await host.do(step('2. Stop the agents'))
  await primary.do(PLACEHOLDER)
  for (const host of all) await host.do(step('3. Give each server a service'))
  for (const host of replicas) await host.do(step('4. Drop the unused slots'))
  await primary.do(step('5. Name the synchronous standbys'))
  for (const host of all) await host.do(step('6. Remove the package'), 'y\n')

  for (const host of all) await host.do(REBOOT)
  for (const host of all) await host.do('systemctl is-active postgresql-orders')
  await patiently('both replicas stream over TLS, and confirm commits', async () => {
    const senders = "pg_stat_replication JOIN pg_stat_ssl USING (pid) WHERE ssl AND sync_state = 'quorum'"
    return (await sql(primary, `SELECT count(*) FROM ${senders}`)) === '2'
  })
  await sql(primary, 'CREATE TABLE later AS SELECT 1 AS id')
  for (const host of replicas) {
    await patiently('the replica has the row', async () => (await sql(host, 'TABLE later')) === '1')
    assert.equal(await sql(host, 'SELECT slot_name FROM pg_replication_slots'), '')
  }
  assert.equal(await sql(primary, LOGICAL_SLOTS), 'cdc')
  await patiently("no replica holds back the primary's catalogs", async () => {
    const held = "pg_replication_slots WHERE slot_type = 'physical' AND catalog_xmin IS NOT NULL"
    return (await sql(primary, `SELECT count(*) FROM ${held}`)) === '0'
  })
  const segment = await sql(primary, 'SELECT pg_walfile_name(pg_switch_wal())')
  const fetch = `cd /; sudo -u postgres ${PGBACKREST} archive-get ${segment} /tmp/segment`
  await patiently(
    'the segment is archived, and can be decrypted',
    async () => (await primary.tryTo(fetch)).status === 0,
  )
  await primary.do(`cd /; sudo -u postgres ${inText('installation', `${PGBACKREST} backup`)}`)
}

test("after the manual's uninstall every server starts at boot, replicates and archives", async (t) => {
  const hosts = await hostsWithPackage(ADDRESSES)
  if (typeof hosts === 'string') return t.skip(`no Debian hosts can be started here: ${hosts}`)
  t.after(() => hosts.close())
  await tell(hosts).catch(async (error: unknown) => {
    const tail = "hostname; journalctl -u matriarch -u 'postgresql-*' -o cat | tail -n 20"
    const logs = await Promise.all(hosts.all.map((one) => one.tryTo(tail)))
    throw new Error([String(error), ...logs.map(({ output }) => output)].join('\n'), { cause: error })
  })
})
