import type { ServerAddress } from '../../cluster/partner-site.ts'
import { type Clock } from '../../ports/clock.ts'
import type { Login } from '../../upgrade/login.ts'
import { resultWithin } from '../poll.ts'
import type { LocalMember, Session } from '../session.ts'
import type { Keywords, SqlClient, SqlFailure, SqlRows } from './client.ts'

const ANSWER_MS = 10_000

export interface Link {
  readonly sql: SqlClient
  readonly clock: Clock
}

export type Rows = SqlRows['rows']

/** The login of this host's superuser at another server. */
export function superuserLogin(member: LocalMember | null, host: string, port: string): Keywords {
  const { superuser: user = 'postgres', password = null, security = {} } = member ?? {}
  return keywordsOf({ host, port, user, password, security }, 'postgres')
}

export function keywordsOf({ security, password, host, port, user }: Login, dbname: string): Keywords {
  return { ...security, host, port, user, dbname, application_name: 'matriarchctl', ...(password ? { password } : {}) }
}

/**
 * Runs one transaction on a connection of its own. `ANSWER_MS` counts from the end of the login, for which the SQL client has its own limit.
 * @param signal ends the wait for the answer, but not that for the login. A caller that has to clean up after Ctrl-C passes none
 */
export async function askServer(
  { sql, clock }: Link,
  server: Keywords,
  text: string,
  signal: AbortSignal = new AbortController().signal,
): Promise<Rows | SqlFailure> {
  const connected = await sql.connect(server)
  if (connected.kind === 'failed') return connected
  const answer = await resultWithin({ clock, signal }, ANSWER_MS, () => connected.session.run(text))
  connected.session.close()
  if (answer === null) return { kind: 'failed', sqlState: null, message: `no answer within ${ANSWER_MS / 1000} s` }
  return answer.kind === 'failed' ? answer : answer.kind === 'rows' ? answer.rows : []
}

/**
 * Runs one query for `demote-cluster --rejoin`, as the superuser, on a server of this site or of its partner site.
 * @returns the first row, or the error text if the server gives no answer
 */
export async function firstRow(
  { sql, config: { member }, clock, signal }: Session,
  { host, port }: ServerAddress,
  question: string,
): Promise<readonly (string | null)[] | string> {
  const answer = await askServer({ sql, clock }, superuserLogin(member, host, port), question, signal)
  return 'kind' in answer ? answer.message : (answer[0] ?? [])
}
