import type { Upstream } from '../../ports/upstream.ts'
import type { Context } from '../context.ts'
import { rewindUser, upstreamKeywords } from './credentials.ts'
import { queryOnce, type SqlRow } from './sql.ts'
import type { ConnectionKeywords } from './conninfo.ts'
import type { SqlOutcome } from './sql.ts'

const ANSWER_LIMIT_MS = 3000

export type UpstreamContext = Pick<Context, 'config' | 'connector' | 'clock'>

/** One query on another server, as the first of the agent's users that its pg_hba.conf lets in. @returns `null`: no answer */
export async function askUpstream(
  context: UpstreamContext,
  upstream: Upstream | null,
  question: { readonly sql: string; readonly parameters?: readonly unknown[]; readonly database?: string },
  signal: AbortSignal,
): Promise<readonly SqlRow[] | null> {
  const config = context.config()
  const { superuser, replication } = config.postgresql
  const database = question.database === undefined ? {} : { dbname: question.database }
  for (const user of new Set([rewindUser(config), superuser, replication])) {
    const keywords = upstreamKeywords(upstream, user, config)
    if (!keywords || signal.aborted) return null
    const session = { connect_timeout: '3', ...keywords, ...database }
    const answer = await queryOnce(context, session, { ...question, limitMs: ANSWER_LIMIT_MS }, signal)
    if (answer.kind === 'rows') return answer.rows
  }
  return null
}

/** Runs one command in a new replication connection. */
export function askAsStandby(
  context: UpstreamContext,
  keywords: ConnectionKeywords,
  sql: string,
  signal: AbortSignal,
  limitMs = ANSWER_LIMIT_MS,
): Promise<SqlOutcome> {
  return queryOnce(context, { connect_timeout: '3', ...keywords, replication: 'true' }, { sql, limitMs }, signal)
}
