import type { BackupType, Repository } from './core/repository.ts'
import { type Backup, parseRepository, printTest, TEST_ANNOTATION } from './core/repository.ts'
import { runTool, type ToolOptions, type ToolOutcome } from './tool.ts'

/** The server that a backup is made of, as the tool reaches it: by its socket, as the user of the agent. */
export interface BackupSource {
  readonly dataDir: string
  readonly port: string
  /** `null`: where the tool looks by itself. */
  readonly socketDir: string | null
  readonly user: string
  readonly password: string | null
}

export type RepositoryOutcome =
  | { readonly kind: 'read'; readonly repository: Repository }
  | { readonly kind: 'unknown'; readonly reason: string }

/** How far the WAL of the archive is replayed: a moment, as far as it goes, or only until the backup is whole. */
export type RecoveryEnd =
  | { readonly kind: 'moment'; readonly atMs: number }
  | { readonly kind: 'newest' | 'consistent' }

export interface RestoreRequest {
  readonly into: string
  readonly backup: Pick<Backup, 'label'>
  readonly until: RecoveryEnd
}

/** `elsewhere`: the repository is on a host of its own, and only that one makes backups. */
export type BackupOutcome = ToolOutcome | { readonly kind: 'elsewhere' }

/** What the keeper and the commands ask of a backup tool. */
export interface BackupTool {
  readonly stanza: string
  list(signal: AbortSignal): Promise<RepositoryOutcome>
  createStanza(source: BackupSource, signal: AbortSignal, how?: 'create' | 'upgrade'): Promise<ToolOutcome>
  backup(type: BackupType, source: BackupSource, signal: AbortSignal): Promise<BackupOutcome>
  /** Into an empty or missing directory; the server that is started on it ends recovery by itself and archives nothing. */
  restore(request: RestoreRequest, signal: AbortSignal): Promise<ToolOutcome>
  /** Keeps with the backup what came of restoring it. */
  noteTest(label: string, test: NonNullable<Backup['test']>, signal: AbortSignal): Promise<ToolOutcome>
}

const LIST_LIMIT_MS = 60_000
const DAY_MS = 86_400_000

/** pgBackRest 2.41 or later. Where and how it stores is in its own file, `/etc/pgbackrest.conf`. */
export function pgBackRest(command: readonly string[], stanza: string): BackupTool {
  const run = (words: readonly string[], options: ToolOptions): Promise<ToolOutcome> =>
    runTool([...command, `--stanza=${stanza}`, ...words], options)
  const quiet = ['--log-level-console=off', '--log-level-stderr=error']
  return {
    stanza,
    async list(signal) {
      const outcome = await run(['--output=json', 'info'], { limitMs: LIST_LIMIT_MS, signal })
      if (outcome.kind === 'failed') return { kind: 'unknown', reason: outcome.reason }
      const repository = parseRepository(outcome.output)
      return repository ? { kind: 'read', repository } : { kind: 'unknown', reason: 'its answer cannot be understood' }
    },
    createStanza: (source, signal, how = 'create') =>
      run([...quiet, ...serverOptions(source), `stanza-${how}`], {
        limitMs: 2 * LIST_LIMIT_MS,
        signal,
        env: password(source),
      }),
    async backup(type, source, signal) {
      const words = [`--type=${type === 'full' ? 'full' : 'incr'}`, '--start-fast', 'backup']
      const outcome = await run([...quiet, ...serverOptions(source), ...words], {
        limitMs: 7 * DAY_MS,
        signal,
        env: password(source),
        inBackground: true,
      })
      const isRefused = outcome.kind === 'failed' && outcome.reason.includes('must be run on the repository host')
      return isRefused ? { kind: 'elsewhere' } : outcome
    },
    restore: ({ into, backup, until }, signal) =>
      run(
        [
          ...quiet,
          `--pg1-path=${into}`,
          `--tablespace-map-all=${into}.tablespaces`,
          `--set=${backup.label}`,
          ...recoveryOptions(until),
          // A copy that archives would leave its timelines among those of the cluster.
          '--archive-mode=off',
          'restore',
        ],
        { limitMs: 7 * DAY_MS, signal, inBackground: true },
      ),
    noteTest: (label, test, signal) =>
      run([...quiet, `--set=${label}`, `--annotation=${TEST_ANNOTATION}=${printTest(test)}`, 'annotate'], {
        limitMs: LIST_LIMIT_MS,
        signal,
      }),
  }
}

function serverOptions({ dataDir, port, socketDir, user }: BackupSource): readonly string[] {
  const socket = socketDir === null ? [] : [`--pg1-socket-path=${socketDir}`]
  return [`--pg1-path=${dataDir}`, `--pg1-port=${port}`, `--pg1-user=${user}`, ...socket]
}

/** In the environment, which other users cannot read; never among the arguments. */
function password({ password }: BackupSource): Readonly<Record<string, string>> {
  return password === null ? {} : { PGPASSWORD: password }
}

function recoveryOptions(until: RecoveryEnd): readonly string[] {
  if (until.kind === 'newest') return ['--type=default']
  const type = until.kind === 'moment' ? ['--type=time', `--target=${recoveryTime(until.atMs)}`] : ['--type=immediate']
  return [...type, '--target-action=promote']
}

/** As `recovery_target_time` takes it. */
function recoveryTime(atMs: number): string {
  return new Date(atMs).toISOString().replace('T', ' ').replace('Z', '+00')
}
