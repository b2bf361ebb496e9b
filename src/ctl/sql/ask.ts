import { aborted, type Clock, withBudget } from '../../ports/clock.ts'
import type { Keywords, SqlClient, SqlFailure, SqlRows } from './client.ts'

const ANSWER_MS = 10_000

export interface Link {
  readonly sql: SqlClient
  readonly clock: Clock
}

export type Rows = SqlRows['rows']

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
  const answer = await withBudget(clock, ANSWER_MS, signal, (budget) =>
    Promise.race([connected.session.run(text), aborted(budget.signal)]),
  )
  connected.session.close()
  if (answer === null) return { kind: 'failed', sqlState: null, message: `no answer within ${ANSWER_MS / 1000} s` }
  return answer.kind === 'failed' ? answer : answer.kind === 'rows' ? answer.rows : []
}
