import { inOneLine } from '../../cluster/text/values.ts'
import { elapsedMs, type Instant } from '../../cluster/time.ts'
import { defaultUser } from '../../config/system-user.ts'
import type { LoginFailure } from '../../ports/postgres-probes.ts'
import { failureText, ownCauseOf, type SqlFailure } from '../connection/sql.ts'
import type { Context } from '../context.ts'
import type { WatchedServer } from '../processes/watched-server.ts'

/** A login failure without a SQLSTATE is reported only after this time. Connections also break when the server crashes, which is noticed sooner. */
const REPORT_BROKEN_AFTER_MS = 2000
/** These failures are reported elsewhere: a start or shutdown, too many connections, and a server that does not answer. */
const OTHER_STATES = /^(57P0[1-3]|53300)$/
/** The SQLSTATEs `undefined_file`, `io_error`, `data_corrupted` and `index_corrupted`. */
const DAMAGE = /^(58P01|58030|XX001|XX002)$/
/** The source files of PostgreSQL's storage layer. A missing library, an extension or a login trigger raises the same SQLSTATEs from other files. */
const STORAGE = /^(md|bufmgr|slru|relmapper|postinit|nbtpage|heapam)\.c$/
const ERROR_MAX = 200

/**
 * Classifies a failed login by SQLSTATE and PostgreSQL's source file, which no locale translates. `files` (damaged data files) and `shared memory` (a
 * lost segment) are faults of this server. Whatever a setting, a password or the load can cause is `other`: a failover would not help, because the
 * next primary would have the same failure.
 * @returns `null`: the failure says nothing about the ability to log in
 */
export function loginFault(failure: SqlFailure): LoginFailure['fault'] | null {
  const { sqlState = '' } = failure
  const ownCause = ownCauseOf(failure)
  if (OTHER_STATES.test(sqlState) || (ownCause && ownCause !== 'no password')) return null
  const { detail = '', sourceFile = '' } = failure.kind === 'unreachable' ? failure : {}
  if (sqlState === '58P01' && sourceFile === 'dsm_impl.c') return 'shared memory'
  // PostgreSQL has one code for a database that was dropped and for one whose directory is gone.
  if (sqlState === '3D000') return /\b(base|pg_tblspc)\/\d/.test(detail) ? 'files' : 'other'
  return DAMAGE.test(sqlState) && STORAGE.test(sourceFile) ? 'files' : 'other'
}

type Server = Pick<WatchedServer, 'state' | 'stateSince' | 'isAlive'>

/** Tracks the failures of the agent's logins to its own server. Only this class reports `cannot_log_in`. */
export class Logins {
  readonly #context: Pick<Context, 'clock' | 'config' | 'log' | 'problems'>
  readonly #server: Server
  #failure: LoginFailure | null = null

  constructor(context: Pick<Context, 'clock' | 'config' | 'log' | 'problems'>, server: Server) {
    this.#context = context
    this.#server = server
  }

  /** The last login failure, unless the server is not running, or has been started again since. */
  get failure(): LoginFailure | null {
    const { state, stateSince } = this.#server
    return this.#failure && state === 'running' && this.#failure.since >= stateSince ? this.#failure : null
  }

  /**
   * Records a login attempt, and reports or clears the problem.
   * @param failure `null`: the login has succeeded, or its server is gone
   */
  recordAttempt(failure: SqlFailure | null): void {
    const { clock, config, log, problems } = this.#context
    const fault = failure && this.#server.state === 'running' && this.#server.isAlive() ? loginFault(failure) : null
    if (failure === null || fault === null) {
      this.#failure = null
      problems.report('cannot_log_in', null)
      return
    }
    const at: Instant = clock.now()
    const since = this.failure?.fault === fault ? this.failure.since : at
    const error = errorLine(failure)
    this.#failure = { fault, since, at, error }
    if (failure.sqlState === undefined && elapsedMs(since, at) < REPORT_BROKEN_AFTER_MS) return
    const user = config().postgresql.superuser.username ?? defaultUser()
    // The SQLSTATE class 28 is a refused authorization.
    const isRefused = failure.sqlState?.startsWith('28') === true
    problems.report('cannot_log_in', { user, error, isRefused }, (text) => log.error(text))
  }
}

function errorLine(failure: SqlFailure): string {
  if (failure.sqlState === undefined) return inOneLine(failureText(failure), ERROR_MAX)
  const { detail, sourceFile } = failure.kind === 'unreachable' ? failure : {}
  // A refusal without a source file comes from the agent's own client, which gives it an SQLSTATE too, so it is no FATAL of the server.
  const severity = sourceFile === undefined ? '' : 'FATAL: '
  return inOneLine(`${severity}${failureText(failure)}${detail ? ` (${detail})` : ''}`, ERROR_MAX)
}
