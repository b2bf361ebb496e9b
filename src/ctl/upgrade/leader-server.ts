import { lockOwner, memberNamed } from '../../cluster/keys/view.ts'
import { memberAddress } from '../../cluster/reports/member-rows.ts'
import type { Login } from '../../upgrade/login.ts'
import {
  NO_TIMEOUTS_OR_SAMPLING,
  type Rows,
  SESSION_OPTIONS,
  type Server,
  ServerRefused,
} from '../../upgrade/server.ts'
import type { Group } from '../dcs/snapshot.ts'
import { CtlError } from '../errors.ts'
import type { Session } from '../session.ts'
import { keywordsOf } from '../sql/ask.ts'
import type { SqlRows, SqlSession } from '../sql/client.ts'

type Answer = Pick<SqlRows, 'columns' | 'rows'>

/** Runs SQL as the superuser on the primary of a cluster. It keeps one connection to each database that was queried, until `close`. */
export class LeaderServer implements Server {
  readonly login: Login
  readonly #session: Session
  readonly #connections = new Map<string, SqlSession>()
  /** The last statement of each database. The next one waits for it, because a connection runs one at a time. */
  readonly #lastStatement = new Map<string, Promise<Answer>>()

  constructor(session: Session, login: Login) {
    this.#session = session
    this.login = login
  }

  async rows(database: string, sql: string): Promise<Rows> {
    return (await this.#inTurn(database, sql)).rows
  }

  /** Returns each row by the names of its columns. */
  async records(database: string, sql: string): Promise<readonly Record<string, string | null>[]> {
    const { columns, rows } = await this.#inTurn(database, sql)
    return rows.map((row) => Object.fromEntries(columns.map(({ name }, index) => [name, row[index] ?? null])))
  }

  #inTurn(database: string, sql: string): Promise<Answer> {
    const run = (): Promise<Answer> => this.#run(database, sql)
    const answer = this.#lastStatement.get(database)?.then(run, run) ?? run()
    this.#lastStatement.set(database, answer)
    return answer
  }

  rowsInOwnSession(database: string, sql: string): Promise<Rows> {
    return new LeaderServer(this.#session, this.login).closeAfter((own) => own.rows(database, sql))
  }

  closeAfter<T>(work: (server: LeaderServer) => Promise<T>): Promise<T> {
    return work(this).finally(() => this.close())
  }

  async #run(database: string, sql: string): Promise<Answer> {
    const connection = this.#connections.get(database) ?? (await this.#connect(database))
    const answer = await connection.run(sql)
    if (answer.kind === 'failed') {
      // Without an SQLSTATE the connection itself has failed, so the next statement opens a new one.
      if (answer.sqlState === null) this.#disconnect(database)
      throw new ServerRefused(answer.message, answer.sqlState)
    }
    return answer.kind === 'rows' ? answer : { columns: [], rows: [] }
  }

  close(): void {
    for (const database of this.#connections.keys()) this.#disconnect(database)
  }

  async #connect(database: string): Promise<SqlSession> {
    const { host, port } = this.login
    const connected = await this.#session.sql.connect({ ...keywordsOf(this.login, database), options: SESSION_OPTIONS })
    if (connected.kind === 'failed')
      throw new ServerRefused(`${host}:${port}, database ${database}: ${connected.message}`, connected.sqlState)
    this.#connections.set(database, connected.session)
    // Turns off `transaction_timeout` and `idle_session_timeout` where the server has them.
    await this.#run(database, NO_TIMEOUTS_OR_SAMPLING)
    return connected.session
  }

  #disconnect(database: string): void {
    this.#connections.get(database)?.close()
    this.#connections.delete(database)
  }
}

/**
 * Returns the server of the cluster's current leader. The login is that of the superuser in the configuration file, or else comes from libpq's
 * variables and files.
 * @throws {CtlError} when the cluster has no leader
 */
export function leaderServer(session: Session, cluster: string, { view }: Group): LeaderServer {
  const leader = memberNamed(view, lockOwner(view))
  if (!leader) throw new CtlError(`${cluster} has no leader: see matriarchctl list ${cluster}`)
  const { host, port } = memberAddress(leader)
  if (host === null || port === null) throw new CtlError(`${leader.name} does not say where its server is`)
  const { member } = session.config
  return new LeaderServer(session, {
    host,
    port: String(port),
    user: member?.superuser ?? session.tools.env('PGUSER') ?? 'postgres',
    password: member?.password ?? null,
    security: member?.security ?? {},
  })
}
