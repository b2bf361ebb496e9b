// `matriarchctl drill` measures an outage by writing numbered rows into a table of its own, and afterwards checks that no acknowledged row is lost.
// This file has that table, and every statement on it. `insert` and `probe` qualify PostgreSQL's functions and catalogs with their schema, because
// they also run through the application's address, where connections keep their own search_path. Direct connections set it to pg_catalog (plan.ts).
import { DRILL_TABLE_PREFIX } from '../../cluster/drill-table.ts'
import { askServer, type Link, type Rows } from '../sql/ask.ts'
import type { Keywords, SqlFailure } from '../sql/client.ts'

/**
 * SQL that identifies the server by its timeline and start time. A promotion changes the timeline, and two servers on one timeline differ in their
 * start times.
 */
const SERVER_ID = `pg_catalog.concat(pg_catalog.left(pg_catalog.pg_walfile_name(pg_catalog.pg_current_wal_lsn()), 8), '/',
  pg_catalog.encode(pg_catalog.timestamptz_send(pg_catalog.pg_postmaster_start_time()), 'hex'))`

export class DrillTable {
  /** The table's name, including its schema. It needs no quotes. */
  readonly name: string
  readonly #link: Link
  /**
   * An SQL fragment that selects the locks of the unfinished commits on this table. A commit keeps its lock while it waits for a standby, even
   * after its client has gone.
   */
  readonly #pendingCommitLocks: string

  /** @param id the unique part of the table's name: letters and digits that no other drill uses */
  constructor(link: Link, id: string, schema = 'public') {
    this.#link = link
    this.name = `${schema}.${DRILL_TABLE_PREFIX}${id}`
    this.#pendingCommitLocks = `pg_catalog.pg_locks WHERE relation = '${this.name}'::pg_catalog.regclass::pg_catalog.oid AND mode = 'RowExclusiveLock'
      AND database = (SELECT oid FROM pg_catalog.pg_database WHERE datname = pg_catalog.current_database())`
  }

  /** SQL that writes row number `seq`, and returns the ID of the server that has taken it. */
  insert(seq: number, sentAt: number): string {
    return `INSERT INTO ${this.name} VALUES (${seq}, ${Math.floor(sentAt)}, ${SERVER_ID}) RETURNING server`
  }

  /**
   * SQL that asks whether the server is a standby or read-only, how many commits on this table are unfinished, and for the newest row. An INSERT
   * would reveal a standby too, but would fill its log with errors.
   */
  get probe(): string {
    return `SELECT pg_catalog.pg_is_in_recovery(), pg_catalog.current_setting('transaction_read_only'),
      CASE pg_catalog.current_setting('transaction_read_only') WHEN 'off' THEN (SELECT pg_catalog.count(*) FROM ${this.#pendingCommitLocks}) END, server, sent_ms
      FROM (SELECT) one LEFT JOIN (SELECT server, sent_ms FROM ${this.name} ORDER BY seq DESC LIMIT 1) newest ON true`
  }

  /**
   * Creates the table without waiting for a synchronous standby, because a table whose creation still waits can be neither seen nor dropped.
   * @param writer another role that is to write to the table
   */
  create(primary: Keywords, writer: string | null): Promise<Rows | SqlFailure> {
    const grant = writer === null ? '' : `GRANT SELECT, INSERT ON ${this.name} TO "${writer.replaceAll('"', '""')}";`
    // The creation fails if a publication includes the table, because a logical subscriber stops at the first row of a table that it lacks.
    const unpublished = `DO $$ DECLARE found_name name; BEGIN
      SELECT pubname INTO found_name FROM pg_publication_tables WHERE schemaname || '.' || tablename = '${this.name}';
      IF FOUND THEN RAISE 'publication % would send it to subscribers that lack it, so use another database', found_name; END IF; END $$`
    return askServer(
      this.#link,
      primary,
      `SET LOCAL synchronous_commit = local;
      CREATE TABLE ${this.name} (seq bigint PRIMARY KEY, sent_ms bigint NOT NULL, server text NOT NULL); ${grant} ${unpublished}`,
    )
  }

  /** Returns the numbers of all rows. The same statement checks that the server is a primary, because a standby may lack rows that are not lost. */
  async rows(primary: Keywords): Promise<ReadonlySet<number> | SqlFailure> {
    const select = `SELECT pg_is_in_recovery(), string_agg(seq::text, ',') FROM ${this.name}`
    const answer = await askServer(this.#link, primary, select)
    if ('kind' in answer) return answer
    const [isStandby, numbers] = answer[0] ?? []
    if (isStandby !== 'f') return { kind: 'failed', sqlState: null, message: 'its server is a standby' }
    return new Set(numbers?.split(',').map(Number))
  }

  /** Drops the table. If the drill's own waiting commits lock it, their sessions are terminated. @returns `null` if the table is gone */
  async drop(primary: Keywords): Promise<SqlFailure | null> {
    const drop = `SET LOCAL synchronous_commit = local; SET LOCAL lock_timeout = '2s'; DROP TABLE IF EXISTS ${this.name}`
    let answer = await askServer(this.#link, primary, drop)
    // 55P03 is lock_not_available, which means that `lock_timeout` has ended the DROP.
    if ('kind' in answer && answer.sqlState === '55P03')
      answer = await askServer(
        this.#link,
        primary,
        `SELECT pg_terminate_backend(pid) FROM ${this.#pendingCommitLocks}; ${drop}`,
      )
    return 'kind' in answer ? answer : null
  }
}
