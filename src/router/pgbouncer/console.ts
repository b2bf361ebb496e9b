import { basename, dirname } from 'node:path'
import type { Client } from 'pg'
import { errorText } from '../../cluster/text/error-text.ts'
import { createClient } from '../../pg-client/client.ts'

/** One row of the console; every value is text there. */
export type ConsoleRow = Readonly<Record<string, unknown>>

/**
 * The timeout for a command. PgBouncer answers every command but PAUSE at once, unless it is busy. With plain-text passwords it computes for some
 * milliseconds at each login, and answers nothing until it has finished all logins that arrived together.
 */
const ANSWER_MS = 10_000

/**
 * A session at PgBouncer's admin console, through its Unix socket. A process of the same user needs no password there (documentation of
 * PgBouncer, "Admin console").
 */
export class Console {
  readonly #client: Client
  #isOpen = true

  private constructor(client: Client) {
    this.#client = client.once('end', () => {
      this.#isOpen = false
    })
  }

  get isOpen(): boolean {
    return this.#isOpen
  }

  /**
   * @param socket such as `/var/run/postgresql/.s.PGSQL.6432`
   * @param limitMs for the answer to each command
   */
  static async open(socket: string, limitMs = ANSWER_MS): Promise<Console> {
    const client = createClient({
      host: dirname(socket),
      port: portOf(socket),
      user: 'pgbouncer',
      database: 'pgbouncer',
      connectionTimeoutMillis: ANSWER_MS,
      query_timeout: limitMs,
      ssl: false,
    })
    await client.connect()
    return new Console(client)
  }

  async ask(command: string): Promise<readonly ConsoleRow[]> {
    const { rows } = await this.#client.query<ConsoleRow>(command)
    return rows
  }

  /**
   * Works like `ask`, for a command that may be refused without harm.
   * @returns the reason for a refusal, or `null` on success
   */
  async tryCommand(command: string): Promise<string | null> {
    try {
      await this.#client.query(command)
      return null
    } catch (error) {
      return errorText(error)
    }
  }

  close(): void {
    this.#client.end().catch(() => undefined)
  }
}

export async function withConsole<T>(socket: string, work: (console: Console) => Promise<T>): Promise<T> {
  const console = await Console.open(socket)
  try {
    return await work(console)
  } finally {
    console.close()
  }
}

/** @returns `null` if the setting is missing or empty */
export function setting(rows: readonly ConsoleRow[], key: string): string | null {
  const value = rows.find((row) => row['key'] === key)?.['value']
  return typeof value === 'string' && value !== '' ? value : null
}

export function portOf(socket: string): number {
  return Number(/^\.s\.PGSQL\.(\d+)$/.exec(basename(socket))?.[1] ?? 0)
}
