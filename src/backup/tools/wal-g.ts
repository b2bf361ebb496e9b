import { mkdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import type { Amount } from '../../cluster/reports/work-progress.ts'
import type { Retention } from '../../cluster/settings/backup-plan.ts'
import { parseJson } from '../../cluster/text/json.ts'
import * as s from '../../cluster/text/schema.ts'
import { printLsn } from '../../cluster/wal/lsn.ts'
import { historyFileName, type Timeline, timeline as timelineOf } from '../../cluster/wal/timeline.ts'
import { appendFile, writeFile } from '../../files/write.ts'
import { newestHistoryFile, walFolder } from '../../pg-tools/history-files.ts'
import { whileCountingReads } from '../../pg-tools/measuring.ts'
import { readArchived } from '../../pg-tools/read-archived.ts'
import { printSettings, recoveryTime, strictRestoreCommand } from '../../pg-tools/recovery-settings.ts'
import { runTool, type ToolOptions, type ToolOutcome } from '../../pg-tools/tool.ts'
import { type Backup, type BackupType, printTest, type Repository } from '../core/repository.ts'
import type { Histories } from '../core/timelines.ts'
import {
  backupNames,
  hasTablespaces,
  oldestToKeep,
  parseWalGRepository,
  type TestResults,
  type WalGRepository,
} from '../core/wal-g-repository.ts'
import { walGFiles } from './archive-files.ts'
import {
  type ArchiveFiles,
  type BackupSource,
  type BackupTool,
  DONE,
  loginEnvironment,
  NOT_UNDERSTOOD,
  REPOSITORY_QUERY_LIMIT_MS,
  type RecoveryEnd,
  type RepositoryOutcome,
  type RestoreOutcome,
  type RestoreRequest,
  TRANSFER_LIMIT_MS,
  type WhichBackup,
  type WriterFiles,
} from './port.ts'
import { walGWriters } from './writer-files.ts'

/** WAL-G cannot add a note to a finished backup, so the results of restore tests are stored in this file of the repository. */
const TESTS_FILE = 'matriarch-tests.json'
const TESTS_MAX = 200
const NO_SUCH_FILE = /not found in storage/
/** The search for history files looks this many timelines ahead, because a promotion can skip timeline numbers. */
const TIMELINES_AHEAD = 3
/**
 * WAL-G makes a full backup by itself after this many deltas, which are its incremental backups. The number is high, because the schedule should
 * decide that.
 */
const DELTAS_MAX = 1000
/** A backup that was made on a replica has the replica's settings, which these values override. */
const WITHOUT_REPLICA_SETTINGS = {
  archive_cleanup_command: '',
  recovery_end_command: '',
  recovery_min_apply_delay: '0',
}
const TABLESPACES =
  'the backup has tablespaces, and WAL-G would write them over those of the cluster. Restore it by hand on another host: wal-g backup-fetch'

/** The adapter for WAL-G 3.0 or later. WAL-G's own file or environment variables say where and how it stores backups. */
export class WalG implements BackupTool {
  readonly name = 'wal-g'
  readonly stanza: string
  readonly archive: ArchiveFiles
  readonly writers: WriterFiles
  readonly #command: readonly string[]

  constructor(command: readonly string[], stanza: string) {
    this.#command = command
    this.stanza = stanza
    this.archive = walGFiles(command)
    this.writers = walGWriters(command)
  }

  async list(signal: AbortSignal): Promise<RepositoryOutcome<WalGRepository>> {
    const outcome = await this.#listWithDetails(signal)
    if (outcome.kind === 'failed') return { kind: 'unknown', reason: outcome.reason }
    const repository = parseWalGRepository(outcome.output, await this.#readTestResults(signal))
    return repository ? { kind: 'read', repository } : { kind: 'unknown', reason: NOT_UNDERSTOOD }
  }

  /** Fetches the history files by name, because a listing would include every WAL segment. */
  async histories({ backups }: Repository, live: Timeline | null, signal: AbortSignal): Promise<Histories | string> {
    const restore = strictRestoreCommand(this.name, this.#command, this.stanza)
    const used = backups.map(({ timeline }) => timeline ?? 1)
    const found = new Map<Timeline, string>()
    let last = Math.max(live ?? 0, ...used)
    for (let id = Math.min(...used); id <= last + TIMELINES_AHEAD; id++) {
      const read = await readArchived(restore, historyFileName(timelineOf(id)), null, signal)
      if (read.kind === 'failed') return read.reason
      // The output is empty if the archive lacks the file.
      if (read.output === '') continue
      found.set(timelineOf(id), read.output)
      last = Math.max(last, id)
    }
    return found
  }

  async backup(
    type: BackupType,
    source: BackupSource,
    signal: AbortSignal,
    onAmount?: (amount: Amount) => void,
  ): Promise<ToolOutcome> {
    const base = type === 'full' ? null : await this.#deltaBase(source, signal)
    const words = base ? [`--delta-from-name=${base.label}`, `--walg-delta-max-steps=${DELTAS_MAX}`] : ['--full']
    const env = { ...serverVariables(source), ...(await loginEnvironment(source)) }
    // WAL-G prints no progress, so its reads are counted. There is no total, because how much a delta has to read is not known beforehand.
    const onRead = (doneBytes: number): void => onAmount?.({ doneBytes, totalBytes: null })
    return whileCountingReads(onRead, (onStarted) =>
      this.#transfer(['backup-push', source.dataDir, ...words], { signal, env, onStarted }),
    )
  }

  async expire(retention: Retention, nowMs: number, signal: AbortSignal): Promise<ToolOutcome> {
    const read = await this.list(signal)
    if (read.kind === 'unknown') return { kind: 'failed', reason: read.reason }
    const oldest = oldestToKeep(read.repository, retention, nowMs)
    return oldest ? this.#transfer(['delete', 'before', oldest.label, '--confirm'], { signal }) : DONE
  }

  async fetch({ label }: WhichBackup, into: string, signal: AbortSignal, isTest = false): Promise<ToolOutcome> {
    const outcome = await this.#transfer(['backup-fetch', into, label], { signal, inBackground: isTest })
    // If `pg_wal` was a symbolic link, WAL-G's backup does not contain it. It is created here, because PostgreSQL does not start without it.
    if (outcome.kind !== 'failed')
      await mkdir(join(walFolder(into), 'archive_status'), { recursive: true, mode: 0o700 })
    return outcome
  }

  async restore(request: RestoreRequest, signal: AbortSignal): Promise<RestoreOutcome> {
    const { into, backup, until, timeline, databases = [] } = request
    if (databases.length > 0) return { kind: 'refused', reason: '--database needs pgBackRest: leave it out' }
    // The sentinel is WAL-G's description of a finished backup.
    const sentinel = await this.#ask(['st', 'cat', `basebackups_005/${backup.label}_backup_stop_sentinel.json`], signal)
    if (sentinel.kind === 'failed') return sentinel
    const usesTablespaces = hasTablespaces(sentinel.output)
    if (usesTablespaces === null) return { kind: 'failed', reason: `the description of ${backup.label} cannot be read` }
    if (usesTablespaces) return { kind: 'refused', reason: TABLESPACES }
    const fetched = await this.fetch(backup, into, signal, request.isTest)
    if (fetched.kind === 'failed') return fetched
    const settings = {
      ...WITHOUT_REPLICA_SETTINGS,
      archive_mode: 'off',
      restore_command: strictRestoreCommand(this.name, this.#command, this.stanza, { stopBefore: backup.gapAt }),
      ...recoveryTarget(until),
      ...(timeline === undefined ? {} : { recovery_target_timeline: String(timeline) }),
    }
    const lines = `\n# Recovery settings generated by Matriarch\n${printSettings(settings)}`
    await appendFile(join(into, 'postgresql.auto.conf'), lines, { mode: 0o600 })
    // With `standby.signal`, a server that is restored from a replica's backup would wait for its primary.
    await rm(join(into, 'standby.signal'), { force: true })
    await writeFile(join(into, 'recovery.signal'), '', { mode: 0o600 })
    return fetched
  }

  async recordTest(
    { label }: WhichBackup,
    test: NonNullable<Backup['test']>,
    signal: AbortSignal,
  ): Promise<ToolOutcome> {
    const earlier = Object.entries(await this.#readTestResults(signal)).slice(-TESTS_MAX)
    const input = JSON.stringify({ ...Object.fromEntries(earlier), [label]: printTest(test) })
    const words = ['st', 'put', '--force', '--no-compress', '--no-encrypt', '--read-stdin', TESTS_FILE]
    return runTool([...this.#command, ...words], { limitMs: REPOSITORY_QUERY_LIMIT_MS, signal, input })
  }

  /**
   * WAL-G lists no details at all if one backup lacks them, such as a backup of WAL-E or one whose deletion was interrupted. That must not
   * stop all backups and restores, so the other backups are then read one by one.
   */
  async #listWithDetails(signal: AbortSignal): Promise<ToolOutcome> {
    const listed = await this.#ask(['backup-list', '--json'], signal)
    if (listed.kind === 'failed') return listed
    const all = await this.#ask(['backup-list', '--json', '--detail'], signal)
    if (all.kind === 'done') return all
    const names = backupNames(listed.output)
    if (names === null) return all
    const limited = AbortSignal.any([signal, AbortSignal.timeout(5 * REPOSITORY_QUERY_LIMIT_MS)])
    const entries: string[] = []
    let failure: ToolOutcome | null = null
    for (const name of names) {
      const one = await this.#ask(['st', 'cat', `basebackups_005/${name}/metadata.json`], limited)
      // The entry is edited as text, because the system identifier would lose digits as a number.
      if (one.kind === 'done') entries.push(one.output.replace('{', `{"backup_name":"${name}",`))
      else if (!NO_SUCH_FILE.test(one.reason)) failure = one
    }
    if (limited.aborted) return all
    // A storage that has stopped answering must not pass for one without backups.
    return failure && entries.length === 0 ? failure : { kind: 'done', output: `[${entries.join()}]` }
  }

  /** A missing or damaged file only costs one more restore test. */
  async #readTestResults(signal: AbortSignal): Promise<TestResults> {
    const outcome = await this.#ask(['st', 'cat', TESTS_FILE], signal)
    return outcome.kind === 'done' ? s.readFields(s.mapOf(s.text), parseJson(outcome.output)) : {}
  }

  /**
   * A delta backup holds the pages whose LSN is higher than that of its base backup. After a restore, or a failover that lost transactions, a changed
   * page can have a lower LSN, and the delta would miss it. So each timeline begins with a full backup.
   */
  async #deltaBase({ dataDir }: BackupSource, signal: AbortSignal): Promise<Backup | null> {
    const read = await this.list(signal)
    const newest = read.kind === 'read' ? read.repository.backups.at(-1) : undefined
    const timeline = Number.parseInt((await newestHistoryFile(dataDir)) ?? '1', 16)
    return newest?.timeline === timeline ? newest : null
  }

  #ask(words: readonly string[], signal: AbortSignal): Promise<ToolOutcome> {
    return runTool([...this.#command, ...words], { limitMs: REPOSITORY_QUERY_LIMIT_MS, signal })
  }

  #transfer(
    words: readonly string[],
    options: Pick<ToolOptions, 'signal' | 'env' | 'onStarted' | 'inBackground'>,
  ): Promise<ToolOutcome> {
    return runTool([...this.#command, ...words], { inBackground: true, ...options, limitMs: TRANSFER_LIMIT_MS })
  }
}

function serverVariables({ port, socketDir, user }: BackupSource): Readonly<Record<string, string>> {
  return {
    PGPORT: port,
    PGUSER: user,
    PGDATABASE: 'postgres',
    ...(socketDir === null ? {} : { PGHOST: socketDir }),
  }
}

function recoveryTarget(until: RecoveryEnd): Readonly<Record<string, string>> {
  if (until.kind === 'newest') return {}
  if (until.kind === 'position') return { recovery_target_lsn: printLsn(until.lsn), recovery_target_action: 'promote' }
  if (until.kind === 'name') return { recovery_target_name: until.name, recovery_target_action: 'promote' }
  const end =
    until.kind === 'moment'
      ? { recovery_target_time: recoveryTime(until.atMs) }
      : { recovery_target: 'immediate', recovery_target_timeline: 'current' }
  return { ...end, recovery_target_action: 'promote' }
}
