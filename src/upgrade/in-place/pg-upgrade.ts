// Runs `pg_upgrade --link` on the leader for an in-place major upgrade. To keep the outage short, the new cluster is created and checked while the
// old one still serves clients.

import { copyFile, rm } from 'node:fs/promises'
import { availableParallelism } from 'node:os'
import { join } from 'node:path'
import { parseJson } from '../../cluster/text/json.ts'
import * as s from '../../cluster/text/schema.ts'
import { writeFile } from '../../files/write.ts'
import { withSocketFolder } from '../../pg-tools/copy.ts'
import { printSettings } from '../../pg-tools/recovery-settings.ts'
import { runTool } from '../../pg-tools/tool.ts'
import { forTemporaryServer, serverSettings } from '../check/server-settings.ts'
import type { Installation } from '../check/target.ts'
import {
  INITDB_FACTS_SQL,
  InitdbFacts,
  type PgUpgradeRun,
  type ProgressReporting,
  runMatchingInitdb,
  runPgUpgrade,
} from '../copy/convert.ts'
import { logFiles, withKeptLogs } from '../copy/logs.ts'
import { queryColumn, queryValue, type Server } from '../server.ts'

/** The folders in which the data of a leader is converted. */
export interface WorkPlace {
  readonly path: string
  readonly oldData: string
  readonly newData: string
}

/** An empty cluster of the new version that is ready for pg_upgrade. */
export interface PreparedUpgrade {
  readonly place: WorkPlace
  readonly old: Installation
  readonly target: Installation
  readonly superuser: string
  /** Receives the logs if pg_upgrade fails, because its working folders are then removed. */
  readonly logDir: string
}

const LIMIT_MS = 60_000
/** Selects the settings from other files than the agent's own. In its own file, the agent already leaves out what a version does not know. */
const USER_SETTINGS = `SELECT format('%s = %L', name, setting) FROM pg_catalog.pg_file_settings
  WHERE sourcefile <> current_setting('config_file') AND sourcefile NOT LIKE '/proc/self/%'
    AND name !~ '^(data_directory|hba_file|ident_file|hosts_file)$' ORDER BY seqno`
/** Matches the errors with which pg_upgrade says that it could not connect to a server. */
const NO_LOGIN = /^pg_upgrade: (?:connection to (?:server|database)|could not connect)/

/**
 * Prepares the empty cluster of the new version for pg_upgrade, while clients are still served.
 * @throws {Error} with the reason why the new version cannot take this data
 */
export async function prepareNewCluster(
  server: Server,
  dataDir: string,
  { place, old, target, logDir }: Omit<PreparedUpgrade, 'superuser'>,
  signal: AbortSignal,
): Promise<PreparedUpgrade> {
  const initdbFacts = s.read(
    InitdbFacts,
    parseJson((await queryValue(server, `SELECT (${INITDB_FACTS_SQL})::text`)) ?? ''),
  )
  if (!initdbFacts) throw new Error('the server does not say how it was made')
  const problem = await runMatchingInitdb(initdbFacts, target, place.newData, signal)
  if (problem !== null) throw new Error(problem)
  // The new version's `postgres` reads the user's settings now, so that one that it refuses does not fail the upgrade during the outage.
  const trial = join(place.path, 'trial.conf')
  await writeFile(trial, (await queryColumn(server, USER_SETTINGS)).join('\n'), { mode: 0o600 })
  const argv = [join(target.binDir, 'postgres'), '-C', 'port', '-D', place.newData, `--config-file=${trial}`]
  const trialRun = await runTool(argv, { limitMs: LIMIT_MS, signal, env: { LC_ALL: 'C' }, reasonAt: /\bparameter "/ })
  if (trialRun.kind === 'failed')
    throw new Error(
      `PostgreSQL ${target.major} refuses a setting; SELECT * FROM pg_file_settings says where it is: ${trialRun.reason}`,
    )
  // pg_upgrade starts a server of each version. These get `old.conf` and `new.conf`, which have the cluster's settings in a form that the version
  // accepts, and the access files that initdb has just made.
  const settings = await serverSettings(server)
  const servers = { old: { ...old, dataDir }, new: { ...target, dataDir: place.newData } }
  for (const [name, one] of Object.entries(servers))
    await writeFile(join(place.path, `${name}.conf`), printSettings(await forTemporaryServer(settings, one, signal)))
  for (const name of ['pg_hba.conf', 'pg_ident.conf']) await copyFile(join(place.newData, name), join(place.path, name))
  return { place, old, target, logDir, superuser: initdbFacts.superuser }
}

/**
 * Runs the checks of pg_upgrade while clients are still served.
 * @returns `null` if they have passed, or the reason why they could not run. pg_upgrade logs in only by the socket, which pg_hba.conf need not
 * allow
 * @throws {Error} with the first reason for which the upgrade would fail
 */
export async function checkAgainstRunningServer(
  prepared: PreparedUpgrade,
  { dataDir, port, password }: { readonly dataDir: string; readonly port: string; readonly password: string | null },
  signal: AbortSignal,
): Promise<string | null> {
  const running = { ...prepared, place: { ...prepared.place, oldData: dataDir } }
  const env = password === null ? {} : { PGPASSWORD: password }
  const problem = await pgUpgrade(running, { options: ['--check', '-p', port], env }, signal)
  if (problem === null) return null
  const logs = await logsOf(prepared)
  if (!NO_LOGIN.test(problem)) throw new Error(await withKeptLogs(problem, logs, prepared.logDir))
  // The check has failed only because it could not log in. Its logs are removed, because they would be mistaken for the cause of a later failure.
  for (const file of logs) await rm(file)
  return problem
}

/**
 * Links the files of the stopped server into the new cluster. The old data stays usable until the new server has run.
 * @returns the reason why it failed, or `null` once the result is on disk
 */
export async function convertInPlace(
  prepared: PreparedUpgrade,
  signal: AbortSignal,
  reporting?: ProgressReporting,
): Promise<string | null> {
  const problem = await pgUpgrade(prepared, { options: ['-j', String(availableParallelism())], reporting }, signal)
  return problem === null ? null : withKeptLogs(problem, await logsOf(prepared), prepared.logDir)
}

function logsOf({ place }: PreparedUpgrade): Promise<readonly string[]> {
  return logFiles([place.path], place.newData)
}

/** Runs pg_upgrade with the files that `prepareNewCluster` has written. Returns why it failed, or `null`. */
function pgUpgrade(
  { place, old, target, superuser }: PreparedUpgrade,
  more: Pick<PgUpgradeRun, 'options' | 'env' | 'reporting'>,
  signal: AbortSignal,
): Promise<string | null> {
  const files = { hba_file: 'pg_hba.conf', ident_file: 'pg_ident.conf' }
  const settings = [
    ...Object.entries(files).map(([name, file]) => `${name}=${join(place.path, file)}`),
    // These are overridden for pg_upgrade's servers, because ALTER SYSTEM may have set them.
    'synchronous_standby_names=',
    'ssl=off',
    'max_worker_processes=0',
  ]
  const options = (file: string): string =>
    [`config_file=${join(place.path, file)}`, ...settings].map((setting) => `-c "${setting}"`).join(' ')
  return withSocketFolder((socketDir) =>
    runPgUpgrade(
      {
        old: { binDir: old.binDir, dataDir: place.oldData },
        new: { binDir: target.binDir, dataDir: place.newData },
        superuser,
        socketDir,
        workDir: place.path,
        ...more,
        options: ['-o', options('old.conf'), '-O', options('new.conf'), ...more.options],
      },
      signal,
    ),
  )
}
