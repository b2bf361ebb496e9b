import assert from 'node:assert/strict'
import type { Member } from '../../harness/member.ts'
import { query, Session } from '../../harness/sql.ts'
import type { UpgradeScene } from '../../harness/upgrade/scene.ts'
import { until } from '../../harness/wait.ts'
import { ends, LIMIT_MS, NEWER, nothingIsLost, stories } from '../scene.ts'
import { VARIETY } from '../variety.ts'

const APP = { user: 'app', password: 'of-app' }
const INSISTING = { default_transaction_read_only: 'off', 'matriarch_upgrade.ddl': 'on' }

const told = stories(
  { members: ['db1', 'db2'], dcs: { ignore_slots: [{ name: 'debezium' }], member_slots_ttl: 20 } },
  async ({ cluster }) => {
    // Like a cluster after some years, this one is not on its first timeline, and has grants for applications.
    await switchover(cluster.members)
    await insist(
      await leaderOf(cluster.members),
      `CREATE ROLE app LOGIN PASSWORD '${APP.password}';
    CREATE TABLE notes (id serial PRIMARY KEY, note text COLLATE "en-x-icu" UNIQUE); GRANT ALL ON notes, notes_id_seq TO app; ${VARIETY}`,
    )
  },
)

function insist({ server }: Member, sql: string) {
  return query({ ...server, settings: INSISTING }, sql, [], LIMIT_MS)
}

async function finds(member: Member, sql: string): Promise<void> {
  await until(`${member.name}: ${sql}`, LIMIT_MS, async () => (await member.sql(sql).catch(() => [])).length > 0)
}

function leaderOf(members: readonly Member[]): Promise<Member> {
  return until('a member leads', LIMIT_MS, async () => {
    const reports = await Promise.all(members.map((member) => member.report()))
    return members.find((_, i) => reports[i]?.role === 'primary' && reports[i].state === 'running')
  })
}

function leaders({ cluster, newer }: UpgradeScene): Promise<[Member, Member]> {
  return Promise.all([leaderOf(cluster.members), leaderOf(newer.members)])
}

async function settled(members: readonly Member[]): Promise<{ readonly leader: Member; readonly replica: Member }> {
  const leader = await leaderOf(members)
  const replica = members.find((one) => one !== leader)
  assert.ok(replica)
  for (const { name } of await leader.sql(
    "SELECT slot_name AS name FROM pg_replication_slots WHERE slot_type = 'logical'",
  ))
    await finds(replica, `SELECT FROM pg_replication_slots WHERE slot_name = '${String(name)}'`)
  await finds(replica, "SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming'")
  return { leader, replica }
}

async function switchover(members: readonly Member[]): Promise<void> {
  const { leader, replica } = await settled(members)
  await until('the replica leads', LIMIT_MS, async () => {
    await leader.rest('POST', '/switchover', { leader: leader.name, candidate: replica.name }, LIMIT_MS)
    return (await leaderOf(members)) === replica
  })
  await settled(members)
}

async function moves(scene: UpgradeScene, action: 'switch' | 'back', ...options: readonly string[]): Promise<void> {
  await ends(scene.newer.upgrade(action, '--limit', '8', ...options), 0, /They waited/)
  await nothingIsLost(scene)
}

told(
  'upgrade check lists what logical replication would break or lose, and prints the SQL that gives a table without a key a replica identity',
  async ({ cluster, newer }) => {
    const old = await leaderOf(cluster.members)
    await insist(
      old,
      'CREATE SCHEMA "Shop"; CREATE TABLE "Shop".log (line int); CREATE UNLOGGED TABLE cache (); SELECT lo_create(7); CREATE EXTENSION adminpack',
    )
    await insist(old, "SELECT pg_create_logical_replication_slot('debezium', 'pgoutput')")
    const published = 'BEGIN; CREATE PUBLICATION everything FOR ALL TABLES; UPDATE "Shop".log SET line = 1; ROLLBACK'
    await assert.rejects(insist(old, published), /does not have a replica identity/)
    const { code, stdout } = await newer.upgrade('check', '--to', NEWER.major, '--bin-dir', NEWER.binDir)
    assert.equal(code, 3)
    for (const named of [
      /1 large object/,
      /lacks the extensions adminpack/,
      /logical slots: debezium/,
      /will be empty: public.cache/,
    ])
      assert.match(stdout, named)
    await insist(old, /ALTER TABLE .* REPLICA IDENTITY FULL;/.exec(stdout)?.[0] ?? '')
    await insist(old, published)
    await insist(old, "SELECT lo_unlink(7), pg_drop_replication_slot('debezium'); DROP EXTENSION adminpack")
    await newer.follow()
    // Whether the two versions sort text alike depends on the ICU library that each was built with.
    const sql = `SELECT pg_relation_filenode('notes_note_key') AS file, pg_collation_actual_version(oid) AS icu FROM pg_collation WHERE collname = 'en-x-icu'`
    const [[before], [after]] = [await old.sql(sql), await (await newer.leader()).sql(sql)]
    const sortsAnew = before?.['icu'] !== after?.['icu']
    assert.equal(stdout.includes('may be wrong: public.notes_note_key'), sortsAnew)
    if (sortsAnew) assert.notEqual(after?.['file'], before?.['file'], 'the index was built anew')
  },
)

told(
  "both clusters have the upgrade's logical slot before any cutover, because creating a slot waits for open transactions",
  async (scene) => {
    const create = "SELECT pg_create_logical_replication_slot('by_hand', 'pgoutput')"
    for (const leader of await leaders(scene)) {
      const open = await Session.open(leader.server, LIMIT_MS)
      await open.query('BEGIN; SELECT txid_current()')
      await assert.rejects(insist(leader, `SET lock_timeout = 100; ${create}`), /lock timeout/)
      open.destroy()
      await finds(
        leader,
        "SELECT FROM pg_replication_slots WHERE slot_type = 'logical' HAVING array_agg(slot_name) = '{matriarch_upgrade_1}'",
      )
      await finds(leader, "SELECT WHERE current_setting('wal_writer_delay') = '10ms'")
    }
  },
)

told(
  'the cluster that does not serve the clients refuses their logins, because a client could override default_transaction_read_only and write there',
  async (scene) => {
    const [old, next] = await leaders(scene)
    await insist(next, 'DELETE FROM cache')
    await assert.rejects(query({ ...next.server, ...APP }, 'SELECT'), /permission denied for database/)
    await query({ ...old.server, ...APP }, "INSERT INTO notes (note) VALUES ('first')")
  },
)

told('a role, a large object or a column that only one of the two clusters has blocks the cutover', async (scene) => {
  const [old, next] = await leaders(scene)
  await assert.rejects(old.sql('ALTER TABLE notes ADD added int'), /refused while the cluster moves/)
  const changes = 'CREATE ROLE later; ALTER TABLE notes ADD added int'
  await insist(old, `${changes}; UPDATE notes SET added = 1; SELECT lo_create(8)`)
  await until('the follower stops', LIMIT_MS, () => next.logSince().includes('missing replicated column'))
  await ends(scene.newer.upgrade('status'), 0, /role later[^]*large objects: 1[^]*added integer[^]*cannot move/)
  await ends(scene.newer.upgrade('switch'), 1, /Clients stay where they are/)
  await insist(next, changes)
  await insist(old, 'SELECT lo_unlink(8)')
  await finds(next, 'SELECT FROM notes WHERE added = 1')
})

told(
  'upgrade status says that a cutover is not possible while the logical replication is disconnected',
  async (scene) => {
    const [old] = await leaders(scene)
    await insist(old, 'ALTER ROLE matriarch_upgrade NOLOGIN')
    await insist(old, "SELECT pg_terminate_backend(active_pid) FROM pg_replication_slots WHERE slot_type = 'logical'")
    await finds(old, "SELECT FROM pg_replication_slots WHERE slot_type = 'logical' AND NOT active")
    await ends(scene.newer.upgrade('status'), 0, /does not follow\nClients cannot move now/)
    await insist(old, 'ALTER ROLE matriarch_upgrade LOGIN')
  },
)

told(
  'sequence values, and the rows of a table that was created in both clusters during the upgrade, survive a cutover and the cutover back',
  async (scene) => {
    const [old, next] = await leaders(scene)
    assert.deepEqual(await next.sql('SELECT is_called FROM notes_id_seq'), [{ is_called: false }])
    for (const side of [next, old]) await insist(side, 'CREATE TABLE late (id int PRIMARY KEY)')
    await insist(next, 'ALTER SUBSCRIPTION matriarch_upgrade REFRESH PUBLICATION WITH (copy_data = true)')
    await finds(next, "SELECT FROM pg_subscription_rel WHERE srrelid = 'late'::regclass AND srsubstate = 'r'")
    await moves(scene, 'switch')
    await next.sql("INSERT INTO late VALUES (nextval('notes_id_seq'))")
    await moves(scene, 'back')
    assert.deepEqual(await old.sql("SELECT id, nextval('notes_id_seq')::int AS next FROM late"), [{ id: 2, next: 3 }])
  },
)

told(
  'a cutover works once a changed password and a new partition are applied to both clusters as the manual says, and it disconnects a client that bypasses the pooler',
  async (scene) => {
    const [old, next] = await leaders(scene)
    await old.sql("ALTER ROLE app PASSWORD 'changed'")
    await ends(scene.newer.upgrade('switch'), 1, /roles: the schemas of the two clusters differ/)
    const [role] = await old.sql("SELECT rolpassword FROM pg_authid WHERE rolname = 'app'")
    await insist(next, `ALTER ROLE app PASSWORD '${String(role?.['rolpassword'])}'`)
    for (const side of [next, old])
      await insist(
        side,
        'CREATE TABLE sales.later PARTITION OF sales.bills FOR VALUES FROM (9) TO (99); ALTER TABLE sales.later OWNER TO app',
      )
    const login = { ...APP, password: 'changed' }
    const direct = await Session.open({ ...old.server, ...login }, LIMIT_MS)
    await direct.query("INSERT INTO sales.bills (mail) SELECT 'a' FROM generate_series(1, 10)")
    await insist(next, 'ALTER SUBSCRIPTION matriarch_upgrade REFRESH PUBLICATION WITH (copy_data = true)')
    await finds(next, "SELECT FROM pg_subscription_rel WHERE srrelid = 'sales.later'::regclass AND srsubstate = 'r'")
    await direct.query('BEGIN; DELETE FROM sales.bills')
    await moves(scene, 'switch')
    await assert.rejects(direct.query('COMMIT'))
    direct.destroy()
    await assert.rejects(query({ ...old.server, ...login }, 'SELECT'), /permission denied for database/)
    await query({ ...next.server, ...login }, "INSERT INTO sales.bills (mail) VALUES ('b')")
    await moves(scene, 'back')
    assert.deepEqual(await old.sql('SELECT array_agg(id ORDER BY id) AS ids FROM sales.later'), [{ ids: [9, 10, 11] }])
  },
)

told(
  'a function that depends on search_path and is added during the upgrade blocks the cutover, and upgrade verify finds the wrong generated value and index that it caused',
  async (scene) => {
    const { newer } = scene
    const [old, next] = await leaders(scene)
    for (const side of [next, old])
      await insist(
        side,
        `CREATE FUNCTION is_admin(r citext) RETURNS bool LANGUAGE plpgsql IMMUTABLE AS $$ BEGIN RETURN r = 'admin'; END $$;
      ALTER TABLE late ADD role citext, ADD admin bool GENERATED ALWAYS AS (is_admin(role)) STORED; CREATE INDEX admins ON late (id) WHERE is_admin(role)`,
      )
    await old.sql("INSERT INTO late VALUES (7, 'Admin')")
    await finds(next, 'SELECT FROM late WHERE NOT admin')
    const { stderr } = await newer.upgrade('switch')
    for (const side of [next, old])
      await insist(side, /ALTER FUNCTION .* = public/.exec(stderr)?.[0] ?? assert.fail(stderr))
    await ends(
      newer.upgrade('verify', '--limit', '8'),
      3,
      /late differs: .*\(id\) = \(7\)\n.*admins on orders-\d+ differs.*\nFailed: 2 diff/,
    )
    await ends(newer.upgrade('switch'), 1, /the last verify found a difference/)
    await moves(scene, 'switch', '--accept-differences')
    await next.sql('UPDATE late SET role = role; REINDEX INDEX admins')
    await ends(newer.upgrade('verify', '--limit', '8'), 0, /Success/)
    await moves(scene, 'back')
  },
)

told(
  'a server-wide transaction_timeout on the new cluster aborts neither upgrade verify nor the logical replication',
  async (scene) => {
    const [old, next] = await leaders(scene)
    const blocker = await Session.open(next.server, LIMIT_MS)
    await next.sql("ALTER SYSTEM SET transaction_timeout = '2s'")
    await blocker.query('SET transaction_timeout = 0; SELECT pg_reload_conf()')
    await ends(scene.newer.upgrade('prepare', '--to', NEWER.major), 0, /Success/)
    const waits = (who: string): Promise<void> =>
      finds(
        next,
        `SELECT FROM pg_stat_activity JOIN pg_locks USING (pid) WHERE ${who} AND waitstart < now() - interval '3 s'`,
      )
    await blocker.query('BEGIN READ WRITE; LOCK late')
    await old.sql('INSERT INTO late VALUES (8)')
    const verified = scene.newer.upgrade('verify', '--limit', '8')
    await Promise.all([waits("application_name = 'matriarchctl'"), waits("usename = 'matriarch_upgrade'")]).finally(
      () => blocker.destroy(),
    )
    await ends(verified, 0, /Success/)
    await next.sql('ALTER SYSTEM RESET transaction_timeout')
    await next.sql('SELECT pg_reload_conf()')
  },
)

told(
  'after a switchover in each of the two clusters, a cutover with --after-switchover loses no row, and clients see no error',
  async (scene) => {
    await switchover(scene.cluster.members)
    await switchover(scene.newer.members)
    await ends(scene.newer.upgrade('switch'), 1, /orders has a new leader.*orders-\d+ has a new leader/)
    await moves(scene, 'switch', '--after-switchover')
    assert.deepEqual(scene.clients.errors, [])
  },
)

told('after the primaries of both clusters have crashed and restarted, a cutover loses no row', async (scene) => {
  for (const leader of await leaders(scene)) {
    const pid = leader.postmasterPid()
    leader.killPostmaster()
    await until('it is started again', LIMIT_MS, () => ![null, pid].includes(leader.postmasterPid()))
    await finds(leader, 'SELECT')
  }
  await moves(scene, 'back')
})

for (const side of ['new', 'old'] as const)
  told(
    `after a failover in the ${side} cluster has lost a row that the other cluster has, the cutover is refused, even if a cutover that was called off has changed the upgrade record since the failover`,
    async (scene) => {
      const { cluster, newer } = scene
      const [old, next] = await leaders(scene)
      const { leader, replica } = await settled(side === 'old' ? cluster.members : newer.members)
      await replica.killHost()
      await old.sql('INSERT INTO notes (note) VALUES ($1)', [side])
      const row = `SELECT FROM notes WHERE note = '${side}'`
      await finds(next, row)
      const [now] = await old.sql('SELECT pg_current_wal_lsn()::text AS lsn')
      await finds(old, `SELECT FROM pg_replication_slots WHERE confirmed_flush_lsn >= '${String(now?.['lsn'])}'`)
      await leader.killHost()
      await replica.start()
      await finds(replica, 'SELECT WHERE NOT pg_is_in_recovery()')
      // This advances the step counter of the upgrade's record in the DCS, as a cutover that was called off does.
      const step = side === 'new' ? 100 : 200
      await (await leaderOf(cluster.members)).rest('PATCH', '/config', { upgrade: { step } }, LIMIT_MS)
      await finds(
        replica,
        `SELECT WHERE shobj_description('matriarch_upgrade'::regrole, 'pg_authid')::jsonb @> '{"step": ${step}}'`,
      )
      assert.deepEqual(await replica.sql(row), [])
      await ends(newer.upgrade('switch'), 1, side === 'old' ? /orders has a new leader/ : /orders-\d+ has a new leader/)
      if (side === 'new') await ends(newer.upgrade('verify', '--limit', '8'), 3, /public.notes differs/)
      await scene.clients.goOn(LIMIT_MS)
    },
  )

told(
  'after upgrade abort the old cluster allows schema changes again, and has its original wal_writer_delay',
  async ({ cluster, newer }) => {
    await ends(newer.upgrade('abort'), 0, /is as before/)
    const leader = await leaderOf(cluster.members)
    await leader.sql('DROP TABLE late')
    await finds(leader, "SELECT WHERE current_setting('wal_writer_delay') = '200ms'")
  },
)

told(
  'upgrade prepare refuses to reuse the new cluster of an aborted upgrade, because that cluster lacks later writes',
  async ({ newer }) => {
    await ends(
      newer.upgrade('prepare', '--to', NEWER.major, '--bin-dir', NEWER.binDir),
      1,
      /was not copied for this upgrade/,
    )
  },
)
