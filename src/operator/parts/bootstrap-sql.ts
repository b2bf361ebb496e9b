/*
 * Runs `spec.bootstrapSQL`, the user's SQL scripts for a new cluster, which come from ConfigMaps or Secrets.
 *
 * Invariant: a script commits together with the record that it has run, which is a role setting of the superuser. So it takes effect once, whenever
 * the operator is killed. A script that has failed runs again only when it or the manifest has changed.
 */
import { createHash } from 'node:crypto'
import { type Client, DatabaseError } from 'pg'
import { errorText } from '../../cluster/text/error-text.ts'
import { quoteLiteral } from '../../cluster/text/sql.ts'
import {
  bootstrapRecord,
  failureText,
  isInitializedSince,
  isTransient,
  SKIPPED,
} from '../core/databases/bootstrap-sql.ts'
import { dataOf, referenceTo } from '../core/kubernetes.ts'
import type { BootstrapScript } from '../core/manifest/manifest.ts'
import { hasHealthyLeader } from '../core/steps/rollout.ts'
import type { Observation } from '../observation.ts'
import { inDatabase, type LeaderLogin, withLeader } from './leader-access.ts'
import type { ReconcileScope } from './reconcile-scope.ts'
import type { Report } from './report.ts'

/**
 * Decides whether the bootstrap scripts are to run. That happens before the pods exist, because afterwards a new cluster cannot be told from an old
 * one.
 * @returns what went wrong
 */
export async function planBootstrapSql(
  { manifest }: Pick<ReconcileScope, 'manifest'>,
  hasData: boolean,
  report: Report,
): Promise<string | null> {
  const isWritten = await report.writeStatus((status, now) => ({
    bootstrapSQL: bootstrapRecord(manifest.spec, { status, hasData }, now),
  }))
  return isWritten ? null : 'spec.bootstrapSQL: the status cannot be written'
}

interface LoadedScript extends BootstrapScript {
  readonly sql: string
  /** The `resourceVersion` of the script's ConfigMap or Secret. */
  readonly version: string
}

/**
 * Runs the scripts on a healthy leader if the status has them as `Pending` or `Failed`. It is called after the manifest's users and databases exist.
 * @returns what went wrong
 */
export async function runBootstrapSql(
  scope: ReconcileScope,
  { leader, members }: Pick<Observation, 'leader' | 'members'>,
  passwords: ReadonlyMap<string, string>,
  report: Report,
): Promise<string | null> {
  const { manifest, settings } = scope
  const record = report.status.bootstrapSQL ?? {}
  const isDue = ['Pending', 'Failed'].includes(record.phase ?? '') && settings.enable_database_access
  if (!isDue || !leader || !hasHealthyLeader(members)) return null
  const scripts: LoadedScript[] = []
  for (const script of manifest.spec.bootstrapSql) {
    const loaded = await load(scope, script)
    if (typeof loaded === 'string') return `${script.field}: ${loaded}`
    scripts.push(loaded)
  }
  // `attempt` identifies these versions of the manifest and the scripts. The status has it only after a failure, which is then not repeated.
  const attempt = [manifest.generation, ...scripts.map(({ version }) => version)].join('/')
  if (record.attempt === attempt) return record.message ?? ''

  const since = record.since ?? ''
  try {
    const outcome = await withLeader(scope, leader, passwords, (access) => runAll(access, scripts, since))
    const hasFailed = outcome.phase === 'Failed'
    await report.writeStatus(() => ({ bootstrapSQL: { ...outcome, since, attempt: hasFailed ? attempt : null } }))
    return hasFailed ? outcome.message : null
  } catch (error) {
    return `spec.bootstrapSQL: ${errorText(error)}`
  }
}

async function load(
  { api, manifest, budget }: ReconcileScope,
  script: BootstrapScript,
): Promise<LoadedScript | string> {
  const { kind, name, key } = script
  const found = await api.get(referenceTo(kind, manifest, name), budget)
  if (found.kind !== 'done') return found.failure
  const sql = dataOf(kind, found.object)[key]
  if (typeof sql !== 'string') return `${kind} ${name} has no key ${key}`
  return { ...script, sql, version: found.object.metadata?.resourceVersion ?? '' }
}

/**
 * Runs the scripts in order up to the first that fails, and returns the phase and message for the status.
 * @throws for a transient failure
 */
async function runAll(
  access: LeaderLogin,
  scripts: readonly LoadedScript[],
  sinceIso: string,
): Promise<{ readonly phase: string; readonly message: string }> {
  const { rows } = await inDatabase(access, 'postgres', (client) =>
    client.query<{ system: string }>('SELECT system_identifier::text AS system FROM pg_control_system()'),
  )
  // A system identifier contains the time of initdb. Data from before the scripts were planned are not those of a new cluster.
  if (!isInitializedSince(rows[0]?.system ?? '0', sinceIso)) return SKIPPED
  for (const script of scripts) {
    const { field, kind, name, key, database } = script
    const about = `${field} (${kind} ${name}, key ${key})`
    const failure = await inDatabase(access, database, (client) => runOnce(client, script)).catch((error: unknown) => {
      throw new Error(`${about}: ${errorText(error)}`)
    })
    if (failure === null) continue
    const text = failureText(script, script.sql, failure)
    if (isTransient(failure)) throw new Error(`${about}: ${text}`)
    return { phase: 'Failed', message: `${about} has failed and is rolled back: ${text}` }
  }
  return { phase: 'Completed', message: 'every script has run' }
}

/**
 * The statement timeout is below the client's timeout, so that the server itself cancels a slow script. The advisory lock makes this attempt wait
 * for an earlier one that still runs on the server after its client has gone.
 */
const BEGIN = `BEGIN; SET LOCAL statement_timeout = '55s'; SET LOCAL synchronous_commit = on; SET LOCAL client_min_messages = error;
  SELECT pg_advisory_xact_lock(hashtext('spec.bootstrapSQL'))`
/** These settings keep a Secret's script out of the log, where it would appear as the context of an error or a warning. */
const SUPPRESS_LOGGING = `SET LOCAL log_min_messages = panic; SET LOCAL log_statement = none; SET LOCAL log_min_duration_statement = -1`
/**
 * The script runs in a DO block, where a COMMIT is an error, so no part of a script can commit without the rest. The block also keeps the results of
 * its queries from being sent to the operator.
 */
const EXECUTE = `SET LOCAL search_path = "$user", public;
  DO $$ BEGIN EXECUTE pg_catalog.current_setting('matriarch_operator.script'); END $$; COMMIT`

/** Runs a script unless it has run before. @returns PostgreSQL's error, whose text may quote the script, or `null` on success */
async function runOnce(client: Client, script: LoadedScript): Promise<DatabaseError | null> {
  const { database, kind, name, key, sql } = script
  const digest = createHash('sha256').update(JSON.stringify([database, kind, name, key]))
  const doneSetting = `matriarch_operator.bootstrap_sql_${digest.digest('hex').slice(0, 16)}`
  await client.query(BEGIN)
  const marks = await client.query(
    `SELECT FROM pg_db_role_setting WHERE ${quoteLiteral(`${doneSetting}=done`)} = ANY (setconfig)`,
  )
  if (marks.rows.length > 0) return null
  await client.query(`ALTER ROLE SESSION_USER SET ${doneSetting} = done`)
  if (kind === 'Secret') await client.query(SUPPRESS_LOGGING)
  try {
    await client.query("SELECT FROM set_config('matriarch_operator.script', $1, true)", [sql])
    await client.query(EXECUTE)
    return null
  } catch (error) {
    if (error instanceof DatabaseError) return error
    throw error
  }
}
