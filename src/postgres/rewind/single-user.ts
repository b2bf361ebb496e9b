/*
 * pg_rewind needs a cleanly shut down server, but a crashed former primary must not accept clients again. So its crash recovery runs in single-user
 * mode.
 */
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { singleUserSettings } from '../../cluster/connections/session-settings.ts'
import type { Context } from '../context.ts'
import { exists, mainFilePath } from '../files.ts'
import { fatalLine } from '../server-log/fatal-line.ts'
import { splitShellWords } from '../tools/shell-words.ts'
import { dataDirectoryVersion, majorNumber } from '../version.ts'
import { KEEP_ALL, walKeepParameter } from '../wal/keep-all.ts'

interface CrashedServer {
  readonly dataDir: string
  readonly major: number
  /** The text of `postmaster.opts`, in which PostgreSQL records its command line. */
  readonly lastStart: string
  /** `null`: PostgreSQL reads the file in the data directory. */
  readonly configFile: string | null
}

/**
 * The command line of a crash recovery that removes no WAL. Of two values for a parameter, PostgreSQL takes the later one.
 *
 * The configuration files may hold lower limits that wait for a restart, and recovery fails without room for every prepared transaction, slot and
 * replication origin. So the options of the last start are used. They are read from `postmaster.opts`, because the control file lacks
 * `max_replication_slots`.
 */
export function singleUserArguments({ dataDir, major, lastStart, configFile }: CrashedServer): readonly string[] {
  const split = splitShellWords(lastStart)
  const inherited = split.kind === 'words' ? split.words.filter((word) => /^--(?!config-file=)[^=]+=/.test(word)) : []
  const own = Object.entries({
    ...(configFile === null ? {} : { config_file: configFile }),
    ...singleUserSettings(major),
    // The checkpoints would recycle segments that pg_rewind reads, and that hold the diverged commits.
    [walKeepParameter(major)]: KEEP_ALL,
    // With archiving on, the shutdown ends the last segment and marks it as ready. No archiver runs in single-user mode, so archive_command is never
    // called.
    archive_mode: 'on',
    archive_command: 'false',
  })
  return ['--single', '-D', dataDir, ...inherited, ...own.map(([name, value]) => `--${name}=${value}`), 'template1']
}

/** Replays the WAL where no client can connect. At the end of its empty input, PostgreSQL writes the shutdown checkpoint that pg_rewind requires. */
export async function singleUserRecovery(
  { commands, config, log, problems }: Pick<Context, 'commands' | 'config' | 'log' | 'problems'>,
  env: Readonly<Record<string, string>>,
  signal: AbortSignal,
): Promise<'done' | 'failed'> {
  const { dataDir } = config().postgresql
  const args = singleUserArguments({
    dataDir,
    major: majorNumber(dataDirectoryVersion(dataDir)),
    lastStart: await readFile(join(dataDir, 'postmaster.opts'), 'utf8').catch(() => ''),
    // Until the first start `config_dir` may be empty.
    configFile: (await exists(mainFilePath(config()))) ? mainFilePath(config()) : null,
  })
  const { code, failure, stderr } = await commands.tool('postgres', args, { env, signal })
  if (code === 0) return 'done'
  log.error(`Crash recovery in single-user mode failed (${failure ?? `exit code ${code}`}): ${stderr.trim()}`)
  const fatal = fatalLine(stderr)
  if (fatal) problems.report('cannot_start', { case: 'recovery_failed', error: fatal })
  return 'failed'
}
