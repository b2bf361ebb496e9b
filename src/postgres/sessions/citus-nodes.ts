import type { NodeRow, NodeStep, NodeTable } from '../../ports/citus.ts'
import { budgetOf } from '../../ports/clock.ts'
import { failureText, type SqlConnection, textColumn } from '../connection/sql.ts'
import type { Context } from '../context.ts'
import type { SqlSessions } from './sql-sessions.ts'

/** Citus must cache no connections to other servers, because it fails on a cached connection that has ended meanwhile. */
const OPTIONS = '-c citus.max_cached_conns_per_worker=0'
/** A statement's time limit is this plus the cooldown that blocking transactions get, because Citus also sends the change to the other servers. */
const STATEMENT_LIMIT_MS = 60_000

const READ = 'SELECT nodeid, groupid, nodename, nodeport, noderole FROM pg_catalog.pg_dist_node'

/** Reads and changes `pg_dist_node`, the Citus coordinator's list of servers, which has to follow each failover (spec postgres.md 10.4). */
export class CitusNodeTable implements NodeTable {
  readonly #clock: Context['clock']
  readonly #connection: SqlConnection
  #isInTransaction = false

  constructor({ clock }: Context, sql: SqlSessions, database: string) {
    this.#clock = clock
    this.#connection = sql.connector.connection(() => ({
      ...sql.superuserKeywords,
      dbname: database,
      application_name: 'Patroni citus',
      options: OPTIONS,
      connect_timeout: '3',
    }))
  }

  async read(signal: AbortSignal): Promise<readonly NodeRow[] | string> {
    const outcome = await this.#connection.query(READ, [], budgetOf(this.#clock, STATEMENT_LIMIT_MS, signal))
    if (outcome.kind !== 'rows') return this.#failed(failureText(outcome))
    return outcome.rows.map((row) => {
      const role = textColumn(row, 'noderole')
      return {
        id: Number(row['nodeid']),
        group: Number(row['groupid']),
        host: textColumn(row, 'nodename'),
        port: Number(row['nodeport']),
        role: role === 'primary' || role === 'secondary' ? role : 'other',
      }
    })
  }

  /** Runs the steps in order; `begin` may leave a transaction open for a later call. @returns why a step has failed, or `null` */
  async run(steps: readonly NodeStep[], cooldownMs: number, signal: AbortSignal): Promise<string | null> {
    for (const step of steps) {
      // Without this check the query would silently reconnect, and then run outside the transaction.
      if (this.#isInTransaction && !this.#connection.isOpen)
        return this.#failed('the connection to the server was lost')
      const [text, parameters] = statement(step, cooldownMs)
      const budget = budgetOf(this.#clock, cooldownMs + STATEMENT_LIMIT_MS, signal)
      const outcome = await this.#connection.query(text, parameters, budget)
      if (outcome.kind !== 'rows') return this.#failed(failureText(outcome))
      if (typeof step === 'string') this.#isInTransaction = step === 'begin'
    }
    return null
  }

  close(): void {
    this.#connection.close()
    this.#isInTransaction = false
  }

  #failed(reason: string): string {
    this.close()
    return reason
  }
}

/** Administrators look for `citus_update_node` in pg_stat_activity to see that queries wait, so that name has to be in the statement. */
function statement(step: NodeStep, cooldownMs: number): readonly [sql: string, parameters: readonly unknown[]] {
  if (typeof step === 'string') return [step.toUpperCase(), []]
  switch (step.kind) {
    case 'move': {
      const { id, host, port } = step
      // With `true`, Citus terminates the backends that still block the update after the cooldown.
      return ['SELECT pg_catalog.citus_update_node($1, $2, $3, true, $4)', [id, host, port, Math.round(cooldownMs)]]
    }
    case 'add': {
      const { host, port, role } = step.node
      return [`SELECT pg_catalog.citus_add_node($1, $2, $3, $4, 'default')`, [host, port, step.group, role]]
    }
    case 'remove':
      return ['SELECT pg_catalog.citus_remove_node($1, $2)', [step.host, step.port]]
  }
}
