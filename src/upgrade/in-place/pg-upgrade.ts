import { copyFile, writeFile } from 'node:fs/promises'
import { availableParallelism } from 'node:os'
import { join } from 'node:path'
import { isObject, parseJson } from '../../cluster/json.ts'
import { textForm } from '../../cluster/values.ts'
import { withSocketFolder } from '../../pg-tools/copy.ts'
import { runTool } from '../../pg-tools/tool.ts'
import { MAINTENANCE_DATABASE } from '../check/inspect.ts'
import type { Installation } from '../check/target.ts'
import { initdbLike, LIKENESS, type PgUpgradeRun, runPgUpgrade, type Watch } from '../copy/convert.ts'
import type { Server } from '../server.ts'

/** Where the data of a leader are converted. */
export interface WorkPlace {
  readonly path: string
  readonly oldData: string
  readonly newData: string
}

/** An empty cluster of the new version waits in the work place. */
export interface Prepared {
  readonly place: WorkPlace
  readonly old: Installation
  readonly target: Installation
  readonly superuser: string
}

const LIMIT_MS = 60_000
/** The servers of pg_upgrade need these as the cluster has them; standbys too, if the old version goes on after all. */
const SETTINGS = `SELECT format('%s = %L', name, setting) FROM pg_catalog.pg_settings WHERE name IN (
  'shared_preload_libraries', 'max_connections', 'max_locks_per_transaction', 'max_prepared_transactions', 'max_worker_processes',
  'max_replication_slots', 'max_wal_senders', 'wal_level', 'wal_log_hints', 'track_commit_timestamp', 'dynamic_shared_memory_type')`
/** What operators wrote themselves. From its own file the agent leaves out what a version does not know. */
const FOREIGN_SETTINGS = `SELECT format('%s = %L', name, setting) FROM pg_catalog.pg_file_settings
  WHERE sourcefile <> current_setting('config_file') AND name !~ '^(data_directory|hba_file|ident_file|hosts_file)$' ORDER BY seqno`
const PORT_AND_TABLESPACES = `SELECT current_setting('port'), string_agg(spcname, ', ') FROM pg_catalog.pg_tablespace WHERE spcname !~ '^pg_'`

/**
 * Does all that can be done while clients work.
 * @throws {Error} with the reason why the new version cannot take these data
 */
export async function prepareNewCluster(
  server: Server,
  { place, old, target }: Omit<Prepared, 'superuser'>,
  signal: AbortSignal,
): Promise<Prepared> {
  const ask = async (sql: string): Promise<string> => (await server.rows(MAINTENANCE_DATABASE, sql)).flat().join('\n')
  const likeness = parseJson(await ask(`SELECT (${LIKENESS})::text`))
  if (!isObject(likeness)) throw new Error('the server does not say how it was made')
  const problem = await initdbLike(likeness, target, place.newData, signal)
  if (problem !== null) throw new Error(problem)
  const trial = join(place.path, 'trial.conf')
  await writeFile(trial, await ask(FOREIGN_SETTINGS), { mode: 0o600 })
  const argv = [join(target.binDir, 'postgres'), '-C', 'port', '-D', place.newData, `--config-file=${trial}`]
  const tried = await runTool(argv, { limitMs: LIMIT_MS, signal, env: { LC_ALL: 'C' }, reasonAt: /\bparameter "/ })
  if (tried.kind === 'failed')
    throw new Error(
      `PostgreSQL ${target.major} refuses a setting; SELECT * FROM pg_file_settings says where it is: ${tried.reason}`,
    )
  await writeFile(join(place.path, 'postgresql.conf'), await ask(SETTINGS))
  for (const name of ['pg_hba.conf', 'pg_ident.conf']) await copyFile(join(place.newData, name), join(place.path, name))
  return { place, old, target, superuser: textForm(likeness['owner'] ?? '') }
}

/**
 * Finds most reasons for which the upgrade would fail, while clients work.
 * @throws {Error} with the first of them
 */
export async function checkRunning(
  server: Server,
  prepared: Prepared,
  { dataDir, password }: { readonly dataDir: string; readonly password: string | null },
  signal: AbortSignal,
): Promise<void> {
  const [[port, tablespaces] = []] = await server.rows(MAINTENANCE_DATABASE, PORT_AND_TABLESPACES)
  if (tablespaces) throw new Error(`the cluster has tablespaces: ${tablespaces}`)
  const running = { ...prepared, place: { ...prepared.place, oldData: dataDir } }
  const env = password === null ? {} : { PGPASSWORD: password }
  const problem = await pgUpgrade(running, { options: ['--check', '-p', port ?? ''], env }, signal)
  if (problem !== null) throw new Error(problem)
}

/**
 * Links the files of the stopped server into the new cluster. The old data stay usable until the new server has run.
 * @returns why it failed; `null`: it is done, and on disk
 */
export function convertInPlace(prepared: Prepared, signal: AbortSignal, watch?: Watch): Promise<string | null> {
  return pgUpgrade(prepared, { options: ['-j', String(availableParallelism())], watch }, signal)
}

function pgUpgrade(
  { place, old, target, superuser }: Prepared,
  more: Pick<PgUpgradeRun, 'options' | 'env' | 'watch'>,
  signal: AbortSignal,
): Promise<string | null> {
  const files = { config_file: 'postgresql.conf', hba_file: 'pg_hba.conf', ident_file: 'pg_ident.conf' }
  const settings = [
    ...Object.entries(files).map(([name, file]) => `${name}=${join(place.path, file)}`),
    // ALTER SYSTEM may have set these.
    'synchronous_standby_names=',
    'ssl=off',
  ]
  const options = settings.map((setting) => `-c "${setting}"`).join(' ')
  return withSocketFolder((socketDir) =>
    runPgUpgrade(
      {
        old: { binDir: old.binDir, dataDir: place.oldData },
        new: { binDir: target.binDir, dataDir: place.newData },
        superuser,
        socketDir,
        workDir: place.path,
        ...more,
        options: ['-o', options, '-O', options, ...more.options],
      },
      signal,
    ),
  )
}
