import { basename } from 'node:path'
import type { Config } from '../../config/types.ts'
import type { Log } from '../../ports/log.ts'
import type { RunResult } from '../command-runner.ts'
import { configuredValue } from '../configuration/binary-facts.ts'
import { mainFilePath } from '../configuration/main-file.ts'
import { valueOf } from '../configuration/parameters.ts'
import { type ConnectionKeywords, printConninfo } from '../conninfo.ts'
import { C_LOCALE } from '../control-data.ts'
import { walDirectory } from '../data-directory.ts'
import { unwrapped } from '../restore-command/wrapper.ts'
import { commandWords } from '../shell-words.ts'
import { complaintOf } from '../tool-complaint.ts'
import { toolArguments } from '../tool-options.ts'
import { majorOf, type ServerVersion } from '../version.ts'
import { substituted } from './archive.ts'
import type { RecoveryParts } from './server-recovery.ts'

type RewindContext = Pick<RecoveryParts, 'commands' | 'config' | 'files' | 'log' | 'passwordFile'>

/** More segments than this are no gap in the local WAL but a broken archive. */
const FETCHED_SEGMENTS_MAX = 100_000

/**
 * Runs pg_rewind until it is done, fetching from the archive each old segment that it misses (spec postgres.md 6.5
 * steps 3 and 4).
 */
export async function runPgRewind(
  context: RewindContext,
  source: ConnectionKeywords,
  version: ServerVersion,
  signal: AbortSignal,
): Promise<RunResult> {
  const { commands, log, passwordFile } = context
  const config = context.config()
  const restoreCommand = await wantedRestoreCommand(context, version, signal)
  const restore = restoreOptions(config, version, restoreCommand)
  const own = toolArguments('pg_rewind', config.postgresql.rewindOptions)
  for (const problem of own.problems) log.error(problem)
  const { password: _hidden, sslpassword: _lent, ...open } = source
  // its report of progress names the moment when it begins to write
  const progress = own.args.includes('--progress') ? [] : ['--progress']
  const args = [
    ...restore,
    '-D',
    config.postgresql.dataDir,
    '--source-server',
    printConninfo({ ...open, target_session_attrs: 'read-write' }, majorOf(version)),
    ...progress,
    ...own.args,
  ]
  return passwordFile.lend(source, async (passfile) => {
    const env = { ...C_LOCALE, PGOPTIONS: '-c statement_timeout=0', ...passfile }
    let fetched = ''
    for (let i = 0; ; i++) {
      const result = await commands.tool('pg_rewind', args, { env, signal })
      report(result, log)
      const segment = result.code === 0 || restore.length > 0 ? null : missingSegment(result)
      if (!segment || !restoreCommand || segment === fetched || i >= FETCHED_SEGMENTS_MAX) return result
      if (!(await fetchSegment(context, restoreCommand, segment, signal))) return result
      fetched = segment
    }
  })
}

/** Whether this output shows that pg_rewind had finished looking and begun to write. */
export function hasBegunToWrite(result: RunResult): boolean {
  return /need to copy \d+ MB/.test(result.stderr) || /need to copy \d+ MB/.test(result.stdout)
}

/** Before 12 the server does not know it. */
async function wantedRestoreCommand(
  { commands, config, files }: RewindContext,
  version: ServerVersion,
  signal: AbortSignal,
): Promise<string | null> {
  const command =
    majorOf(version) >= 120000
      ? await configuredValue('restore_command', config(), commands, signal)
      : valueOf(files.inForce.recoveryConf, 'restore_command')
  return command ? unwrapped(command) : null
}

/** From 13 on pg_rewind can fetch for itself, if it finds the configuration: elsewhere than in the data directory from 15 on. */
function restoreOptions(config: Config, version: ServerVersion, restoreCommand: string | null): string[] {
  const { configDir, dataDir } = config.postgresql
  const isElsewhere = configDir !== dataDir
  const major = majorOf(version)
  if (!restoreCommand || major < 130000 || (isElsewhere && major < 150000)) return []
  return ['--restore-target-wal', ...(isElsewhere ? [`--config-file=${mainFilePath(config)}`] : [])]
}

function report(result: RunResult, log: Log): void {
  const { code, failure, stdout, stderr } = result
  log.info(`pg_rewind exit code=${code ?? failure}`)
  if (stdout.trim() !== '') log.info(` stdout=${withoutProgress(stdout)}`)
  if (stderr.trim() !== '') log.info(` stderr=${withoutProgress(stderr)}`)
}

/** The running count of kilobytes is for a terminal. */
function withoutProgress(text: string): string {
  const lines = text
    .split(/\r?\n|\r/)
    .filter((line) => line.trim() !== '' && !/^\s*\d+\/\d+ kB \(\d+%\) copied/.test(line))
  return lines.join('\n')
}

/** The last thing that a program said about its failure; `null`: nothing. */
export function lastLine({ stderr }: Pick<RunResult, 'stderr'>): string | null {
  return withoutProgress(stderr).split('\n').reduce(complaintOf, '') || null
}

/** The segment without which pg_rewind could not follow the local history back. */
export function missingSegment({ stderr, stdout }: Pick<RunResult, 'stderr' | 'stdout'>): string | null {
  const pattern = /could not open file "(?:[^"]*\/)?pg_(?:wal|xlog)\/([0-9A-F]{24})": /
  const match = pattern.exec(stderr) ?? pattern.exec(stdout)
  return match?.[1] ?? null
}

async function fetchSegment(
  { commands, config, log }: RewindContext,
  restoreCommand: string,
  segment: string,
  signal: AbortSignal,
): Promise<boolean> {
  const wal = walDirectory(config().postgresql.dataDir)
  const words = commandWords('restore_command', substituted(restoreCommand, wal, segment), log)
  if (!words) return false
  log.info(`Trying to fetch the missing WAL segment ${segment} with ${basename(words[0] ?? '')}`)
  const { code, failure } = await commands.run(words, { inheritOutput: true, signal })
  if (code !== 0) log.warning(`restore_command for ${segment} ${failure ?? `exited with code=${code}`}`)
  return code === 0
}
