import { readFile } from 'node:fs/promises'
import { join } from 'node:path'

/** With the major version that brought each: a server refuses a connection that names one which it does not know. */
const TIMEOUTS = [
  ['statement_timeout', 0],
  ['idle_in_transaction_session_timeout', 10],
  ['idle_session_timeout', 14],
  ['transaction_timeout', 17],
] as const

/** For programs that work long, such as vacuumdb: the timeouts that a site sets for its applications must not end them. */
export function environmentWithoutTimeouts(major: number): Readonly<Record<string, string>> {
  const known = TIMEOUTS.filter(([, since]) => since <= major)
  return { PGOPTIONS: known.map(([name]) => `-c ${name}=0`).join(' ') }
}

/** The same for the server of a data directory. */
export async function withoutTimeoutsOf(dataDir: string): Promise<Readonly<Record<string, string>>> {
  const version = await readFile(join(dataDir, 'PG_VERSION'), 'utf8').catch(() => '')
  return environmentWithoutTimeouts(Number.parseInt(version, 10) || 0)
}
