/*
 * Runs initdb and `pg_upgrade --link`. `upgradeCopy` does both for the copy from which a logical upgrade makes its new cluster. An upgrade in place uses
 * `runMatchingInitdb` and `runPgUpgrade` on the leader's own data.
 */
import { join } from 'node:path'
import type { ReportProgress } from '../../cluster/reports/work-progress.ts'
import { parseJson } from '../../cluster/text/json.ts'
import * as s from '../../cluster/text/schema.ts'
import { writeFile } from '../../files/write.ts'
import { type CopyServer, queryCopy, stopCopy } from '../../pg-tools/copy.ts'
import { carryMarkToUpgradedData } from '../../pg-tools/copy-mark.ts'
import { whileMeasuring } from '../../pg-tools/measuring.ts'
import { printSettings } from '../../pg-tools/recovery-settings.ts'
import { sessionEnvironmentOf } from '../../pg-tools/session-environment.ts'
import { runTool, type ToolOutcome } from '../../pg-tools/tool.ts'
import type { Clock } from '../../ports/clock.ts'
import { forTemporaryServer, parseSettings, SERVER_SETTINGS } from '../check/server-settings.ts'
import type { Installation } from '../check/target.ts'
import { firstError, logFiles, refusedObjects } from './logs.ts'
import { PgUpgradeProgress } from './pg-upgrade-progress.ts'

/** Where pg_upgrade's progress is reported. Without it, no progress is measured. */
export interface ProgressReporting {
  readonly clock: Clock
  readonly onProgress: ReportProgress
}

export interface Conversion {
  /** The copy under the old version, which runs and accepts connections. The conversion makes its files unusable. */
  readonly old: CopyServer
  readonly target: Installation
  /** The data directory of the new version. */
  readonly dataDir: string
  readonly reporting?: ProgressReporting | undefined
}

/** `superuser` is the bootstrap superuser of the old cluster, and therefore of the new one. */
export type Converted =
  | { readonly kind: 'converted'; readonly superuser: string }
  | { readonly kind: 'failed'; readonly reason: string }

const DAY_MS = 86_400_000
const SETTINGS_FILE = 'postgresql.auto.conf'
/**
 * Matches a line of pg_upgrade's output that is neither a heading, a successful step nor its standing warning. The first such line names the failure.
 */
const FAILED_CHECK = /^(?!Performing |-+$|.* ok$|If pg_upgrade fails|new cluster before)/

/** What the new cluster has to share with the old one. */
type InitdbFacts = s.Output<typeof InitdbFacts>
export const InitdbFacts = s.lazy(() => {
  const text = s.or(s.anyText, '')
  const locale = s.orNull(s.text)
  return s.snakeCase({
    /** The bootstrap superuser. */
    superuser: text,
    hasChecksums: s.flag,
    /** The owner's group may read the data directory, as backup tools under another account do. */
    hasGroupAccess: s.flag,
    segmentMegabytes: text,
    encoding: text,
    template0: s.object({
      datcollate: text,
      datctype: text,
      datlocprovider: text,
      datlocale: locale,
      daticulocale: locale,
    }),
  })
})

export const INITDB_FACTS_SQL = `SELECT json_build_object(
  'superuser', (SELECT rolname FROM pg_catalog.pg_roles WHERE oid = 10),
  'has_checksums', current_setting('data_checksums') = 'on',
  'has_group_access', current_setting('data_directory_mode')::int = 750,
  'segment_megabytes', (SELECT bytes_per_wal_segment / 1048576 FROM pg_catalog.pg_control_init()),
  'encoding', pg_catalog.pg_encoding_to_char(encoding),
  'template0', to_json(pg_database.*))
  FROM pg_catalog.pg_database WHERE datname = 'template0'`

/**
 * Converts the copy of a server to the new major version, with hard links to the same files. The result has the settings of a temporary server
 * until `dropTemporarySettings` is called.
 */
export async function upgradeCopy(
  { old, target, dataDir, reporting }: Conversion,
  user: string,
  signal: AbortSignal,
): Promise<Converted> {
  const factsAnswer = await queryCopy(old, user, INITDB_FACTS_SQL, signal)
  if ('problem' in factsAnswer) return failed(factsAnswer.problem)
  const initdbFacts = s.read(InitdbFacts, parseJson(factsAnswer.rows.join('')))
  if (!initdbFacts) return failed('the copy does not say how it was made')
  const { superuser } = initdbFacts
  const settingsAnswer = await queryCopy(old, user, SERVER_SETTINGS, signal)
  if ('problem' in settingsAnswer) return failed(settingsAnswer.problem)
  const settings = parseSettings(settingsAnswer.rows.join(''))
  if (!settings) return failed('the copy does not show its settings')
  if (!(await stopCopy(old, 'fast'))) return failed(`the copy in ${old.dataDir} does not stop`)
  const { socketDir } = old
  const run = { old, new: { binDir: target.binDir, dataDir }, superuser, socketDir, workDir: socketDir, options: [] }
  const refusal = await runMatchingInitdb(initdbFacts, target, dataDir, signal)
  if (refusal !== null) return failed(refusal)
  await writeFile(join(dataDir, SETTINGS_FILE), printSettings(await forTemporaryServer(settings, run.new, signal)))
  const problem = await runPgUpgrade({ ...run, reporting }, signal)
  return problem === null ? { kind: 'converted', superuser } : failed(problem)
}

export function dropTemporarySettings(dataDir: string): Promise<void> {
  return writeFile(join(dataDir, SETTINGS_FILE), '')
}

/**
 * Creates an empty cluster of the new version with the properties of the old one.
 * @returns the reason why initdb failed, or `null` on success
 */
export async function runMatchingInitdb(
  initdbFacts: InitdbFacts,
  target: Installation,
  dataDir: string,
  signal: AbortSignal,
): Promise<string | null> {
  const owner = ['-U', initdbFacts.superuser, '-A', 'trust']
  const argv = [join(target.binDir, 'initdb'), '-D', dataDir, ...owner, ...initdbOptions(initdbFacts, target)]
  const made = await runTool(argv, { limitMs: DAY_MS, signal, env: { LC_ALL: 'C' } })
  return made.kind === 'done' ? null : `initdb: ${made.reason}`
}

export interface PgUpgradeRun {
  readonly old: Pick<CopyServer, 'binDir' | 'dataDir'>
  readonly new: Pick<CopyServer, 'binDir' | 'dataDir'>
  readonly superuser: string
  /** Sockets need a short path. */
  readonly socketDir: string
  /** pg_upgrade writes into the folder in which it runs. */
  readonly workDir: string
  readonly options: readonly string[]
  readonly env?: Readonly<Record<string, string>>
  readonly reporting?: ProgressReporting | undefined
}

/** @returns the reason why pg_upgrade failed, or `null` on success */
export async function runPgUpgrade(run: PgUpgradeRun, signal: AbortSignal): Promise<string | null> {
  const { old, new: next, superuser, socketDir, workDir, options, reporting } = run
  const folders = ['-b', old.binDir, '-B', next.binDir, '-d', old.dataDir, '-D', next.dataDir, '-s', socketDir]
  const argv = [join(next.binDir, 'pg_upgrade'), ...folders, '-U', superuser, '--link', ...options]
  // The shell runs pg_upgrade in `workDir`, and merges its stderr into its stdout.
  const command = ['sh', '-c', 'cd "$0" && exec "$@" 2>&1', workDir, ...argv]
  const progress = reporting && new PgUpgradeProgress({ old: old.dataDir, new: next.dataDir }, reporting.onProgress)
  const onOutputLine = (line: string): boolean => {
    // The result `false` keeps the line in the output, from which the reason for a failure is taken.
    progress?.onLine(line)
    return false
  }
  const env = { ...(await sessionEnvironmentOf(old.dataDir)), ...run.env, LC_ALL: 'C' }
  const work = (): Promise<ToolOutcome> =>
    runTool(command, { limitMs: DAY_MS, signal, env, reasonAt: FAILED_CHECK, onOutputLine })
  // A clone has a marker file that keeps it from archiving into its source's repository. pg_upgrade copies no unknown file, so that is done here.
  await carryMarkToUpgradedData(old.dataDir, next.dataDir)
  const upgraded = await (reporting && progress
    ? whileMeasuring(reporting.clock, (ended) => progress.measure(ended), work)
    : work())
  if (upgraded.kind === 'done') return null
  // A failed check lists the refused objects in a file. After any other failure, the first error in pg_upgrade's logs is preferred to its output.
  const logs = await logFiles([workDir], next.dataDir)
  const objects = await refusedObjects(logs)
  return `pg_upgrade: ${objects === null ? ((await firstError(logs)) ?? upgraded.reason) : `${upgraded.reason} ${objects}`}`
}

function initdbOptions(
  { hasChecksums, hasGroupAccess, segmentMegabytes, encoding, template0 }: InitdbFacts,
  { major }: Installation,
): readonly string[] {
  const { datcollate, datctype, datlocprovider, datlocale, daticulocale } = template0
  const provider = datlocprovider === 'i' ? 'icu' : datlocprovider === 'b' ? 'builtin' : 'libc'
  // PostgreSQL 17 renamed the column `daticulocale` to `datlocale`.
  const locale = datlocale ?? daticulocale ?? ''
  return [
    '--no-sync',
    `--encoding=${encoding}`,
    `--lc-collate=${datcollate}`,
    `--lc-ctype=${datctype}`,
    `--wal-segsize=${segmentMegabytes}`,
    ...(provider === 'libc' ? [] : [`--locale-provider=${provider}`, `--${provider}-locale=${locale}`]),
    ...(hasGroupAccess ? ['--allow-group-access'] : []),
    // From PostgreSQL 18 on, initdb enables checksums by default.
    ...(hasChecksums ? ['--data-checksums'] : major >= 18 ? ['--no-data-checksums'] : []),
  ]
}

function failed(reason: string): Converted {
  return { kind: 'failed', reason }
}
