import assert from 'node:assert/strict'
import { chmodSync } from 'node:fs'
import { ctl } from '../../harness/ctl.ts'
import { query, Session } from '../../harness/sql.ts'
import { until } from '../../harness/wait.ts'
import { ends, LIMIT_MS, NEWER, nothingIsLost, stories } from '../scene.ts'

const told = stories({ members: ['db1', 'db2'], dcs: { maximum_lag_on_failover: 1e9 } })

told(
  'upgrade check reports a table with forced row security and a function that depends on search_path, and the table is replicated once both are corrected',
  async ({ cluster, newer }) => {
    const old = cluster.member('db1')
    await old.sql(`CREATE ROLE app; CREATE TABLE tenants (id int PRIMARY KEY);
    ALTER TABLE tenants OWNER TO app, ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
    CREATE FUNCTION same(int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT $1';
    CREATE FUNCTION key(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN same($1); END'; CREATE INDEX ON tenants (key(id))`)
    const { stdout } = await newer.upgrade('check', '--to', NEWER.major, '--bin-dir', NEWER.binDir)
    assert.match(stdout, /SECURITY: public.tenants/)
    await old.sql(/ALTER FUNCTION .*;/.exec(stdout)?.[0] ?? assert.fail(stdout))
    await old.sql('CREATE ROLE keeper NOLOGIN BYPASSRLS; ALTER TABLE tenants OWNER TO keeper')
    await old.sql("ALTER SYSTEM SET datestyle = 'iso, dmy'")
    await newer.follow()
    await old.sql('INSERT INTO tenants VALUES (1)')
    const next = await newer.leader()
    assert.deepEqual(await next.sql('SHOW datestyle'), [{ DateStyle: 'ISO, DMY' }])
    await until('the row has come', LIMIT_MS, async () => (await next.sql('SELECT FROM tenants')).length === 1)
  },
)

told(
  "a cutover is called off if a client's transaction stays open for too long, and that transaction can still commit",
  async (scene) => {
    const open = await Session.open(scene.pooler.address, LIMIT_MS)
    await open.query('BEGIN; INSERT INTO tenants VALUES (2)')
    await ends(
      scene.newer.upgrade('switch', '--limit', '4'),
      1,
      /Clients stay on orders: .*transactions are still open/,
    )
    await open.query('COMMIT', [], LIMIT_MS)
    open.destroy()
    await nothingIsLost(scene)
    assert.deepEqual(scene.clients.errors, [])
  },
)

told('a transaction behind a silent router calls a cutover off, and can still commit', async (scene) => {
  const router = scene.pooler.router ?? assert.fail()
  const open = await Session.open(scene.pooler.address, LIMIT_MS)
  await open.query('BEGIN; INSERT INTO tenants VALUES (3)')
  router.signal('SIGSTOP')
  try {
    for (let tries = 0; tries < 2; tries++)
      await ends(scene.newer.upgrade('switch', '--limit', '4'), 1, /Clients stay on orders: .*only 0 of 1 routers/)
  } finally {
    router.signal('SIGCONT')
  }
  await open.query('COMMIT', [], LIMIT_MS)
  open.destroy()
  await nothingIsLost(scene)
  assert.deepEqual(scene.clients.errors, [])
})

told(
  'upgrade switch fails and names a router that cannot move its clients to the new cluster, and upgrade back then loses no row',
  async (scene) => {
    chmodSync(scene.pooler.folder, 0o500)
    await ends(scene.newer.upgrade('switch', '--limit', '8'), 1, /is open, but .* have not arrived: router-\d+/)
    chmodSync(scene.pooler.folder, 0o700)
    await ends(scene.newer.upgrade('back', '--limit', '8'), 0, /Success/)
    await nothingIsLost(scene)
  },
)

told('a silent router without a long transaction does not stop a cutover', async (scene) => {
  const router = scene.pooler.router ?? assert.fail()
  router.signal('SIGSTOP')
  try {
    await ends(scene.newer.upgrade('switch', '--limit', '8'), 1, /is open, but .* have not arrived: router-\d+/)
  } finally {
    router.signal('SIGCONT')
  }
  await ends(scene.newer.upgrade('back', '--limit', '8'), 0, /Success/)
  await nothingIsLost(scene)
})

told(
  'a replica of the new cluster that has not replayed the WAL of upgrade switch, and has not received the WAL of the following upgrade back, is not promoted when its leader is lost',
  async (scene) => {
    const { newer } = scene
    const leader = await newer.leader()
    const replica = newer.members.find((one) => one !== leader)
    assert.ok(replica)
    const [closed] = await leader.sql('SELECT pg_current_wal_lsn()::text AS lsn')
    const pause = 'SELECT pid, pg_wal_replay_pause() FROM pg_stat_wal_receiver WHERE pg_last_wal_replay_lsn() >= $1'
    const { pid } = await until('it pauses', LIMIT_MS, async () => (await replica.sql(pause, [closed?.['lsn']]))[0])
    await ends(newer.upgrade('switch', '--limit', '8'), 0, /Success/)
    process.kill(Number(pid), 'SIGSTOP')
    try {
      await leader.sql('SELECT pg_terminate_backend(pid) FROM pg_stat_replication WHERE application_name = $1', [
        replica.name,
      ])
      await ends(newer.upgrade('back', '--limit', '8'), 0, /Success/)
      await leader.killHost()
    } finally {
      process.kill(Number(pid), 'SIGCONT')
    }
    await until('it refuses', LIMIT_MS, () => replica.logSince().includes('it has missed that the clients moved'))
    assert.deepEqual(await replica.sql('SELECT pg_is_in_recovery() AS standby'), [{ standby: true }])
    await leader.start()
    await until(
      'a member of that side is primary',
      LIMIT_MS,
      async () => (await (await newer.leader()).report())?.role === 'primary',
    )
    await replica.sql('SELECT pg_wal_replay_resume() WHERE pg_is_in_recovery()')
  },
)

told(
  'after a failover the cutover is refused until upgrade verify has found that no row was lost',
  async ({ newer }) => {
    await ends(newer.upgrade('switch'), 1, /has a new leader/)
    await ends(newer.upgrade('verify', '--limit', '8'), 0, /Success/)
    await ends(newer.upgrade('status'), 0, /Clients can move/)
  },
)

told(
  'a replica of the old cluster that was down during the cutover is not promoted when its leader is lost, and the new cluster reports that its WAL piles up while the old cluster has no primary',
  async (scene) => {
    const { cluster, newer } = scene
    const [leader, away] = [cluster.member('db1'), cluster.member('db2')]
    await away.killHost()
    await ends(newer.upgrade('switch', '--limit', '8'), 0, /Success/)
    await leader.killHost()
    await away.start()
    await until('it refuses', LIMIT_MS, () => away.logSince().includes('it has missed that the clients moved'))
    await until('list tells of it', LIMIT_MS, async () =>
      (await ctl(cluster, ['list', `orders-${NEWER.major}`])).stdout.includes('WAL piles up'),
    )
    const sql = "SELECT pg_is_in_recovery() AS standby, has_database_privilege('app', 'postgres', 'CONNECT') AS open"
    assert.deepEqual(await away.sql(sql), [{ standby: true, open: true }])
    await leader.start()
    await until('the former leader leads, and is closed', LIMIT_MS, async () => {
      const [row] = await query(leader.server, sql).catch(() => [])
      return row?.['standby'] === false && row['open'] === false
    })
    await nothingIsLost(scene)
  },
)

told(
  "if the upgrade's logical slot is lost, the agent does not create it again, because that would hide the missing changes, and the cutover is refused",
  async ({ newer }) => {
    const next = await newer.leader()
    const slot = "FROM pg_replication_slots WHERE slot_name = 'matriarch_upgrade_1'"
    await until('it is dropped', LIMIT_MS, async () => {
      await next.sql(`SELECT pg_terminate_backend(active_pid) ${slot}`)
      return next.sql(`SELECT pg_drop_replication_slot(slot_name) ${slot}`).catch(() => null)
    })
    await until('the agent refuses', LIMIT_MS, () => next.logSince().includes('would hide'))
    await ends(newer.upgrade('back', '--after-switchover'), 1, /slot was lost/)
  },
)
