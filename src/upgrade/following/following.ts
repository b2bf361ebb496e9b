/*
 * The logical replication between the two clusters of a logical upgrade: role, publications, slots and subscriptions. The cluster that is closed to
 * clients subscribes to the one that serves them, and a cutover or rollback reverses that direction. The upgrade's state is a record in
 * the DCS, whose `step` is a number that grows as the upgrade goes on.
 */

import type { ClusterView } from '../../cluster/keys/view.ts'
import { memberAddress } from '../../cluster/reports/member-rows.ts'
import { quoteLiteral } from '../../cluster/text/sql.ts'
import type { Slots } from '../core/record.ts'
import { quotedConninfo } from '../login.ts'
import { MAINTENANCE_DATABASE, queryColumn, queryValue, type Server } from '../server.ts'
import { CREATE_DDL_GUARD, DROP_DDL_GUARD } from './guard.ts'
import { SIDE_COMMENT, SIDE_LOCK, stepGuardSql, UPGRADE_ROLE } from './side.ts'

/** The publication and the subscription have this name in every database. */
const NAME = UPGRADE_ROLE

/** Values are replicated as text, so the settings of a database must not change how they are printed or parsed. */
const TEXT_SETTINGS = [
  'array_nulls = on',
  'xmloption = content',
  'extra_float_digits = 3',
  'datestyle = iso',
  'intervalstyle = postgres',
]

/** The addresses and the login for the members of the other cluster of the upgrade. */
export interface PeerClusterAccess {
  readonly hosts: readonly { readonly host: string; readonly port: string }[]
  readonly password: string
  /** The replication user's libpq keywords for TLS and authentication. */
  readonly security?: Readonly<Record<string, string>>
}

/** Returns the PostgreSQL addresses of a cluster's members. */
export function serversOf({ members }: ClusterView): PeerClusterAccess['hosts'] {
  return members.flatMap((member) => {
    const { host, port } = memberAddress(member)
    return host === null || port === null ? [] : [{ host, port: String(port) }]
  })
}

/** The state of the subscription of one database, as the publisher sees it. */
export interface SubscriptionState {
  readonly database: string
  /** The subscription is connected to its slot. */
  readonly isActive: boolean
  /** It is `null` if the database has no slot. */
  readonly lagBytes: number | null
}

/**
 * Creates the role, the publications and the guard against DDL, which the new cluster then inherits as a copy. The role's comment stores this
 * cluster's state (`SIDE_COMMENT` reads it): the last `step` of the upgrade record that it has seen, and whether it is open to clients. The call is
 * idempotent.
 * @throws {ServerRefused}
 */
export async function prepareSource(server: Server, databases: readonly string[]): Promise<void> {
  await server.rows(
    MAINTENANCE_DATABASE,
    `DO $role$ BEGIN
  IF NOT EXISTS (SELECT FROM pg_catalog.pg_roles WHERE rolname = '${NAME}') THEN
    CREATE ROLE ${NAME} LOGIN SUPERUSER REPLICATION;
    ${TEXT_SETTINGS.map((setting) => `ALTER ROLE ${NAME} SET ${setting};`).join(' ')}
    COMMENT ON ROLE ${NAME} IS '{"step": 0, "open": true}';
  END IF;
END $role$`,
  )
  for (const database of databases)
    await server.rows(
      database,
      `${CREATE_DDL_GUARD}; DO $publication$ BEGIN
  IF NOT EXISTS (SELECT FROM pg_catalog.pg_publication WHERE pubname = '${NAME}') THEN
    CREATE PUBLICATION ${NAME} FOR ALL TABLES;
  END IF;
END $publication$`,
    )
}

/** @returns the databases whose slot does not exist yet */
export async function missingSlots(server: Server, slots: Slots): Promise<readonly string[]> {
  const existing = new Set(await queryColumn(server, 'SELECT slot_name FROM pg_catalog.pg_replication_slots'))
  return Object.entries(slots).flatMap(([database, slot]) => (existing.has(slot) ? [] : [database]))
}

/**
 * Advances all slots to the same LSN, so that all subscriptions can start from one copy of the cluster that is recovered to that LSN.
 * @throws {ServerRefused}
 */
export async function alignSlots(server: Server, slots: Slots): Promise<string> {
  const position = String(await queryValue(server, 'SELECT pg_catalog.pg_current_wal_flush_lsn()'))
  for (const [database, slot] of Object.entries(slots))
    await server.rows(database, `SELECT pg_catalog.pg_replication_slot_advance('${slot}', '${position}')`)
  // The recovery of the copy ends only when it sees a record after that LSN, so one is written.
  await server.rows(MAINTENANCE_DATABASE, 'SELECT pg_catalog.pg_switch_wal()')
  return position
}

/**
 * Checks that the slots still fit a copy of the cluster that was recovered to `position`.
 * @returns the databases whose slot has been advanced beyond that LSN
 */
export async function movedSlots(server: Server, slots: Slots, position: string): Promise<readonly string[]> {
  const sql = `SELECT slot_name FROM pg_catalog.pg_replication_slots WHERE confirmed_flush_lsn > '${position}'`
  const moved = new Set(await queryColumn(server, sql))
  return Object.entries(slots).flatMap(([database, slot]) => (moved.has(slot) ? [database] : []))
}

/**
 * Turns `transaction_timeout` off for the role of the subscriptions. A value that the user has set would end the apply worker in each large
 * transaction, again and again.
 * @throws {ServerRefused}
 */
export async function exemptFromTimeout(server: Server): Promise<void> {
  const sql = `DO $exempt$ BEGIN
  IF EXISTS (SELECT FROM pg_catalog.pg_settings WHERE name = 'transaction_timeout' AND (reset_val <> '0'
    OR EXISTS (SELECT FROM pg_catalog.pg_file_settings f WHERE lower(f.name) = 'transaction_timeout' AND f.setting <> '0')
    OR EXISTS (SELECT FROM pg_catalog.pg_db_role_setting WHERE setconfig::text ~ '[{,"]transaction_timeout='))) THEN
    ALTER ROLE ${NAME} SET transaction_timeout = 0;
  END IF;
END $exempt$`
  await server.rows(MAINTENANCE_DATABASE, sql)
}

export async function setPassword(server: Server, secret: string): Promise<void> {
  await server.rows(MAINTENANCE_DATABASE, `ALTER ROLE ${NAME} PASSWORD ${quoteLiteral(secret)}`)
}

const SUBSCRIBED_DATABASES = `SELECT datname FROM pg_catalog.pg_subscription JOIN pg_catalog.pg_database ON pg_database.oid = subdbid WHERE subname = '${NAME}'`

export async function databasesWithoutSubscription(server: Server, slots: Slots): Promise<readonly string[]> {
  const subscribed = await queryColumn(server, SUBSCRIBED_DATABASES)
  return Object.keys(slots).filter((database) => !subscribed.includes(database))
}

/**
 * Creates the subscriptions in the disabled state, or changes the address of existing ones.
 * @throws {ServerRefused}
 */
export async function subscribe(server: Server, slots: Slots, from: PeerClusterAccess): Promise<void> {
  const missing = await databasesWithoutSubscription(server, slots)
  for (const [database, slot] of Object.entries(slots)) {
    const connection = quoteLiteral(connectionString(database, from))
    const change = missing.includes(database)
      ? `CREATE SUBSCRIPTION ${NAME} CONNECTION ${connection} PUBLICATION ${NAME}
         WITH (create_slot = false, slot_name = '${slot}', copy_data = false, enabled = false)`
      : `ALTER SUBSCRIPTION ${NAME} CONNECTION ${connection}`
    // The subscription must be owned by the upgrade's role, which may write to a cluster that is closed to clients.
    await server.rows(database, `SET SESSION AUTHORIZATION ${NAME}`)
    try {
      await server.rows(database, change)
    } finally {
      await server.rows(database, 'RESET SESSION AUTHORIZATION')
    }
  }
}

/**
 * Enables or disables the subscriptions of one cluster. A cluster that is at another `step` of the upgrade record refuses, because a delayed request
 * could make both clusters replicate from each other. `SIDE_LOCK` keeps that step from changing meanwhile.
 * @throws {ServerRefused}
 */
export async function setSubscriptionsEnabled(
  server: Server,
  databases: readonly string[],
  { step, isEnabled }: { readonly step: number; readonly isEnabled: boolean },
): Promise<void> {
  const sql = `DO $following$ BEGIN
  PERFORM ${SIDE_LOCK};
  IF (${SIDE_COMMENT}::jsonb->>'step')::bigint <> ${step} THEN RAISE EXCEPTION 'step ${step} is over'; END IF;
  ALTER SUBSCRIPTION ${NAME} ${isEnabled ? 'ENABLE' : 'DISABLE'};
END $following$`
  await Promise.all(databases.map((database) => server.rows(database, sql)))
}

/**
 * Makes the disabled subscriptions continue at `position`, an LSN of the other cluster. This cluster already has everything before that LSN, because
 * those changes came from here. Advancing the slots on the other cluster is not enough, because a slot can be at an earlier LSN after a restart or on
 * a standby.
 * @throws {ServerRefused}
 */
export async function advanceSubscriptionsTo(server: Server, step: number, position: string): Promise<void> {
  // `stepGuardSql` fails if the cluster has seen a later step. txid_current() assigns a transaction ID, without which the commit would not wait until
  // its WAL is on disk.
  const sql = `SELECT pg_catalog.pg_replication_origin_advance('pg_' || oid, '${position}'), pg_catalog.txid_current()
    FROM pg_catalog.pg_subscription WHERE subname = '${NAME}'`
  await server.rows(MAINTENANCE_DATABASE, `${stepGuardSql(step)}; ${sql}`)
}

/**
 * Gives the subscriptions the present addresses of the other cluster's members, because a member that has joined later may become the leader.
 * @throws {ServerRefused}
 */
export async function setHosts(server: Server, slots: Slots, hosts: PeerClusterAccess['hosts']): Promise<void> {
  // The server edits the connection string itself, so that the password never leaves it.
  const body = `DECLARE known text; wanted text; BEGIN
  SELECT subconninfo INTO known FROM pg_catalog.pg_subscription JOIN pg_catalog.pg_database ON pg_database.oid = subdbid
    WHERE subname = '${NAME}' AND datname = current_database();
  wanted := ${quoteLiteral(quotedConninfo(addressKeywords(hosts)))} || substring(known FROM ' dbname=.*');
  IF wanted <> known THEN EXECUTE format('ALTER SUBSCRIPTION ${NAME} CONNECTION %L', wanted); END IF;
END`
  for (const database of Object.keys(slots)) await server.rows(database, `DO ${quoteLiteral(body)}`)
}

/** @returns the subscriptions and standbys that have not reached that LSN, or `null` if all have */
export async function laggards(server: Server, slots: Slots, position: string): Promise<string | null> {
  const sql = `SELECT string_agg(name, ', ') FROM (
    SELECT name FROM unnest(ARRAY[${Object.values(slots).map(quoteLiteral).join(', ')}]) AS name
      WHERE NOT EXISTS (SELECT FROM pg_catalog.pg_replication_slots WHERE slot_name = name AND confirmed_flush_lsn >= '${position}')
    UNION ALL SELECT application_name FROM pg_catalog.pg_stat_replication WHERE state = 'streaming' AND flush_lsn < '${position}') AS behind`
  return queryValue(server, sql)
}

/**
 * Makes a disabled subscription learn of new tables. PostgreSQL refreshes only enabled subscriptions, so this one is recreated.
 * @throws {ServerRefused}
 */
export async function resubscribe(server: Server, database: string): Promise<void> {
  const sql = `DO $anew$ DECLARE known record; BEGIN
  SELECT subconninfo, subslotname INTO STRICT known FROM pg_catalog.pg_subscription JOIN pg_catalog.pg_database ON pg_database.oid = subdbid
    WHERE subname = '${NAME}' AND datname = current_database() AND NOT subenabled;
  ALTER SUBSCRIPTION ${NAME} SET (slot_name = NONE);
  DROP SUBSCRIPTION ${NAME};
  EXECUTE format('CREATE SUBSCRIPTION ${NAME} CONNECTION %L PUBLICATION ${NAME}
    WITH (create_slot = false, slot_name = %L, copy_data = false, enabled = false)', known.subconninfo, known.subslotname);
  ALTER SUBSCRIPTION ${NAME} OWNER TO ${NAME};
END $anew$`
  await server.rows(database, sql)
}

/** Returns the state of each subscription. It must be called on the publishing cluster. */
export async function subscriptionStates(server: Server, slots: Slots): Promise<readonly SubscriptionState[]> {
  const sql = `SELECT slot_name, active::text, pg_catalog.pg_wal_lsn_diff(pg_catalog.pg_current_wal_flush_lsn(), confirmed_flush_lsn)::text AS lag
    FROM pg_catalog.pg_replication_slots`
  const rows = new Map((await server.rows(MAINTENANCE_DATABASE, sql)).map(([name, ...rest]) => [name, rest]))
  return Object.entries(slots).map(([database, slot]) => {
    const [active, lag] = rows.get(slot) ?? []
    return { database, isActive: active === 'true', lagBytes: lag === undefined || lag === null ? null : Number(lag) }
  })
}

/**
 * Drops the subscriptions but not their slots, which are on the other cluster and belong to its configuration.
 * @throws {ServerRefused}
 */
export async function unsubscribe(server: Server, databases: readonly string[]): Promise<void> {
  const subscribed = await queryColumn(server, SUBSCRIBED_DATABASES)
  for (const database of databases.filter((one) => subscribed.includes(one))) {
    await server.rows(database, `ALTER SUBSCRIPTION ${NAME} DISABLE`)
    // With its slot name removed, DROP SUBSCRIPTION does not try to drop the slot.
    await server.rows(database, `ALTER SUBSCRIPTION ${NAME} SET (slot_name = NONE)`)
    await server.rows(database, `DROP SUBSCRIPTION ${NAME}`)
  }
}

/**
 * Removes everything that an upgrade has created, but no data. It is idempotent.
 * @throws {ServerRefused}
 */
export async function removeUpgradeObjects(server: Server): Promise<void> {
  // Databases may have been dropped, renamed or copied since the upgrade began. -2 marks one whose DROP was interrupted.
  const sql = 'SELECT datname FROM pg_catalog.pg_database WHERE datallowconn AND datconnlimit <> -2'
  const databases = await queryColumn(server, sql)
  await unsubscribe(server, databases)
  for (const database of databases) await server.rows(database, `DROP PUBLICATION IF EXISTS ${NAME}; ${DROP_DDL_GUARD}`)
  await server.rows(MAINTENANCE_DATABASE, `DROP ROLE IF EXISTS ${NAME}`)
}

/** The string names all members, so that the subscription finds the primary by itself after a failover. */
function connectionString(database: string, { hosts, password, security = {} }: PeerClusterAccess): string {
  // The client certificate is left out, because it names another user.
  const { sslcert: _cert, sslkey: _key, sslpassword: _passphrase, ...securityKeywords } = security
  return quotedConninfo({
    ...addressKeywords(hosts),
    dbname: database,
    user: NAME,
    password,
    target_session_attrs: 'read-write',
    connect_timeout: '5',
    ...securityKeywords,
  })
}

function addressKeywords(hosts: PeerClusterAccess['hosts']): Readonly<Record<string, string>> {
  return { host: hosts.map(({ host }) => host).join(','), port: hosts.map(({ port }) => port).join(',') }
}
