/*
 * A standby tries a replication login to each member that could become the leader (the background task `rehearsal`). A wrong password or a missing
 * pg_hba.conf line then shows before a failover depends on it.
 */
import { ERROR_MAX, type LoginOutcome } from '../../cluster/reports/rehearsal.ts'
import { inOneLine } from '../../cluster/text/values.ts'
import type { Budget } from '../../ports/clock.ts'
import type { ConnectionKeywords } from './conninfo.ts'
import { failureText, ownCauseOf, type SqlConnector, type SqlFailure } from './sql.ts'

export interface TrialLoginResult {
  readonly outcome: LoginOutcome
  readonly error: string
  /** The server has checked the credentials and rejected them. A directory service may lock the account after a few such logins. */
  readonly isBadPassword?: true
}

/**
 * Opens a replication connection and closes it at once. It holds a WAL sender only during the login, and never counts as a synchronous standby,
 * because only START_REPLICATION makes a connection one.
 * @param isStreaming this member already has a WAL sender on that server
 */
export async function tryReplicationLogin(
  connector: SqlConnector,
  keywords: ConnectionKeywords,
  isStreaming: boolean,
  budget: Budget,
): Promise<TrialLoginResult> {
  const connection = connector.connection({ ...keywords, replication: 'true', application_name: 'Matriarch rehearsal' })
  try {
    const failure = await connection.open(budget)
    return failure === null ? { outcome: 'passed', error: '' } : judgeLogin(failure, isStreaming)
  } finally {
    connection.close()
  }
}

/** The SQLSTATEs of a rejected authentication, a role without REPLICATION, and a lack of resources, such as WAL senders. */
const REFUSED = /^(28|42501|53)/
const STARTS_OR_STOPS = /^57P0/
/** These errors have no SQLSTATE. libpq would meet them too. */
const REFUSED_WITHOUT_CODE = /could not fork|certificate|altnames|does not support SSL/i
const NO_ANSWER = /\bE(CONN|HOST|NET|TIMEDOUT|NOTFOUND|AI_|PIPE)|terminated|disconnected/

/**
 * Decides what a failed login says about a WAL receiver. The agent's client is not libpq: it lacks GSSAPI, for example. So an error that is not known
 * to hit both proves nothing, and gives the outcome `untried`.
 */
export function judgeLogin(failure: SqlFailure, isStreaming: boolean): TrialLoginResult {
  const { sqlState = '' } = failure
  const error = inOneLine(failureText(failure), ERROR_MAX)
  const ownCause = ownCauseOf(failure)
  if (ownCause === 'timeout' || ownCause === 'cancelled') return { outcome: 'unanswered', error }
  const sourceFile = failure.kind === 'unreachable' ? failure.sourceFile : undefined
  // "Too many WAL senders" proves nothing if this member already occupies one there. PostgreSQL checks that limit
  // first, so the login itself was not tried.
  const hasOwnSender = isStreaming && sqlState === '53300'
  // An error of PostgreSQL's parameter code is about the agent's session settings, which a WAL receiver does not send. And a WAL receiver
  // may get a password, which the agent lacks, from the server's environment.
  if (hasOwnSender || sourceFile === 'guc.c' || ownCause === 'no password') return { outcome: 'untried', error }
  if (sqlState === '28P01' || (sqlState === '28000' && error.includes('authentication failed')))
    return { outcome: 'refused', error, isBadPassword: true }
  if (sqlState === '' ? REFUSED_WITHOUT_CODE.test(error) : REFUSED.test(sqlState)) return { outcome: 'refused', error }
  return { outcome: STARTS_OR_STOPS.test(sqlState) || NO_ANSWER.test(error) ? 'unanswered' : 'untried', error }
}
