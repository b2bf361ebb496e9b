// With `fast_failover_agent_grace`, a primary keeps its lease for a while without its agent: the lease guard sends "echoes", trivial queries, to each
// standby's PostgreSQL (docs/development/peer-lease.md). The guard has no TLS and no SCRAM, so the primary's agent opens a psql session for it
// (`logIn`). The standby's agent watches that session for activity (`readActivity`).
import { spawn } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import type { Readable, Writable } from 'node:stream'
import { childEnvironment, UNTRANSLATED } from '../../cluster/connections/child-environment.ts'
import type { Member } from '../../cluster/keys/member.ts'
import type { EchoSession } from '../../cluster/keys/peer-lease.ts'
import { inOneLine } from '../../cluster/text/values.ts'
import { inTime } from '../../ports/clock.ts'
import type { EchoSessionState } from '../../ports/peer-lease.ts'
import { raiseAutogroup } from '../../system/priority.ts'
import { printConninfo, withoutSecrets } from '../connection/conninfo.ts'
import { rewindUser, toolSession, upstreamKeywords } from '../connection/credentials.ts'
import type { Context } from '../context.ts'
import { errorCode, errorText } from '../files.ts'
import type { SqlSessions } from '../sessions/sql-sessions.ts'

const LOGIN_MS = 15_000
const REASON_MAX = 240
/** The session is idle at rest. Keepalives hold it open through firewalls, and end both of its sides after a lost host. */
const CLIENT_KEEPALIVES = 'keepalives_idle=20 keepalives_interval=5'
const SERVER_KEEPALIVES = '-c tcp_keepalives_idle=20 -c tcp_keepalives_interval=5'

/**
 * The `mark` changes with each statement of the session. It is NULL without `track_activities`, and if a pooler has given the backend to another
 * client.
 */
const ACTIVITY_QUERY = `SELECT CASE WHEN application_name = $2 THEN extract(epoch FROM state_change)::text END AS mark
  FROM pg_catalog.pg_stat_get_activity($1)`
const TERMINATE = `SELECT pg_catalog.pg_terminate_backend(pid) FROM pg_catalog.pg_stat_get_activity($1) WHERE application_name = $2`

/** A psql that has logged in, with its standard input and output. */
export interface Psql {
  readonly session: EchoSession
  readonly statements: Writable
  readonly answers: Readable
  kill(): void
}

export class GuardSessions {
  readonly #context: Context
  readonly #sql: Pick<SqlSessions, 'query' | 'serverVersion'>

  constructor(context: Context, sql: Pick<SqlSessions, 'query' | 'serverVersion'>) {
    this.#context = context
    this.#sql = sql
  }

  /**
   * On the primary: opens the guard's session to a standby, or returns why that failed. It logs in as the rewind user, whom every member must already
   * admit. A replication login would take a WAL sender.
   */
  async logIn(member: Member): Promise<Psql | string> {
    const config = this.#context.config()
    const keywords = upstreamKeywords({ kind: 'member', member }, rewindUser(config), config)
    if (!keywords) return 'it has no address for PostgreSQL'
    const version = this.#sql.serverVersion
    const name = `Patroni guard ${randomUUID()}`
    const conninfo = `${printConninfo({ ...withoutSecrets(keywords), application_name: name }, version)} ${CLIENT_KEEPALIVES}`
    const options = `${toolSession(config, keywords, version).PGOPTIONS} ${SERVER_KEEPALIVES}`
    return this.#context.passwordFile
      .withTemporaryFile(keywords, (secrets) =>
        this.#startPsql(name, conninfo, { ...UNTRANSLATED, ...secrets, PGOPTIONS: options }),
      )
      .catch(errorText)
  }

  /** On a standby: reads whether the guard's session still exists, and a `mark` that changes with each echo. */
  async readActivity({ pid, name }: EchoSession, signal: AbortSignal): Promise<EchoSessionState> {
    if (hasEnded(pid)) return { kind: 'gone' }
    const outcome = await this.#sql.query(ACTIVITY_QUERY, [pid, name], signal)
    if (outcome.kind !== 'rows') return { kind: 'unknown' }
    const [row] = outcome.rows
    if (!row) return { kind: 'gone' }
    return typeof row['mark'] === 'string' ? { kind: 'seen', mark: row['mark'] } : { kind: 'unknown' }
  }

  /** On a standby: ends the guard's session, so that it can deliver no more echoes. */
  async terminate({ pid, name }: EchoSession, signal: AbortSignal): Promise<void> {
    if (!hasEnded(pid)) await this.#sql.query(TERMINATE, [pid, name], signal)
  }

  /** This psql keeps the agent's priority, and outlives it. Without a terminal it exits at an error, and never reconnects. */
  async #startPsql(name: string, conninfo: string, env: Readonly<Record<string, string>>): Promise<Psql | string> {
    const { commands, clock } = this.#context
    // psql prints the PID of its backend, which shows that the login has worked, and then runs the statements from its standard input.
    const args = ['-XAtqw', '-v', 'ON_ERROR_STOP=1', '-c', 'SELECT pg_catalog.pg_backend_pid()', '-f', '-', conninfo]
    const psql = spawn(commands.path('psql'), args, { detached: true, env: childEnvironment(process.env, env) })
    psql.unref()
    // A detached process has its own scheduling group, whose priority is raised so that a busy host does not delay the echoes.
    raiseAutogroup(psql.pid)
    let errorOutput = ''
    const firstLine = new Promise<number | string>((resolve) => {
      psql.on('error', (error) => resolve(errorText(error)))
      psql.on('close', (code, signal) => resolve(errorOutput || `psql ended with ${signal ?? code}`))
      psql.stderr.on('data', (text) => (errorOutput = `${errorOutput}${text}`.slice(0, REASON_MAX)))
      psql.stdout.once('data', (line) =>
        resolve(/^[1-9]\d*\n$/.test(String(line)) ? Number(line) : `psql printed ${line}`),
      )
    })
    const pid = (await inTime(clock, LOGIN_MS, firstLine)) ?? `no login within ${LOGIN_MS / 1000} s`
    const kill = (): void => void psql.kill('SIGKILL')
    if (typeof pid === 'number') return { session: { pid, name }, statements: psql.stdin, answers: psql.stdout, kill }
    kill()
    return inOneLine(pid, REASON_MAX)
  }
}

/** Whether the session's backend process is gone. This needs no query, so it also works while the server is down. */
function hasEnded(pid: number): boolean {
  try {
    return !process.kill(pid, 0)
  } catch (error) {
    return errorCode(error) === 'ESRCH'
  }
}
