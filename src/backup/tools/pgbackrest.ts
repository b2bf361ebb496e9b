import { existsSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { resolve } from 'node:path'
import type { Amount } from '../../cluster/reports/work-progress.ts'
import { inOneLine } from '../../cluster/text/values.ts'
import { printLsn } from '../../cluster/wal/lsn.ts'
import { historyFileName, type Timeline, timeline as timelineOf } from '../../cluster/wal/timeline.ts'
import { PUSH_NOW } from '../../pg-tools/archive-trial.ts'
import { tablespacesOf } from '../../pg-tools/copy.ts'
import { walFolder } from '../../pg-tools/history-files.ts'
import { prefetchOptions } from '../../pg-tools/prefetch.ts'
import { escapeSetting, recoveryTime, strictRestoreCommand } from '../../pg-tools/recovery-settings.ts'
import { runTool, type ToolOptions, type ToolOutcome } from '../../pg-tools/tool.ts'
import { parseRepository, TEST_ANNOTATION } from '../core/pgbackrest-repository.ts'
import { printTest, type Repository } from '../core/repository.ts'
import { restoreProcesses } from '../core/storage.ts'
import { reflinkUnchangedFiles } from '../reflink.ts'
import { pgBackRestFiles } from './archive-files.ts'
import {
  type BackupSource,
  type BackupTool,
  DONE,
  loginEnvironment,
  NOT_UNDERSTOOD,
  PGBACKREST_QUIET,
  REPOSITORY_QUERY_LIMIT_MS,
  type RecoveryEnd,
  type RestoreOutcome,
  TRANSFER_LIMIT_MS,
  type WhichBackup,
} from './port.ts'
import { pgBackRestWriters } from './writer-files.ts'

/**
 * By default, pgBackRest retries for a minute if a repository is down. The agent waits only a minute for `pgbackrest info`, and so would learn
 * nothing about the other repositories. The timeout is as short as 5 s because version 2.55 keeps retrying S3 for nine times the timeout.
 */
const INFO_IO_TIMEOUT = '--io-timeout=5'
/** pgBackRest fills its queue of eight segments again when half of them are used, so more processes would have nothing to do. */
const PREFETCHERS = 4
/**
 * A delta restore deletes and overwrites files wherever it restores to. With `link-all`, `link-map` or `tablespace-map` in the user's file, that may
 * be the WAL directory or a tablespace of the running member.
 */
const DELTA_OPTIONS = ['--delta', '--no-link-all', '--reset-link-map', '--reset-tablespace-map']
const HISTORIES_AT_ONCE = 4
const BUILT_IN_DATABASES = ['postgres', 'template0', 'template1']
/** Matches a database in the JSON of `info --set`. Tablespaces have a `destination` before their name. */
const DATABASE_REFERENCE = /\{"name":"((?:[^"\\]|\\.)*)","oid":(\d+)\}/g

/**
 * The adapter for pgBackRest 2.41 or later. pgBackRest's own file, such as `/etc/pgbackrest.conf`, says where and how it stores backups.
 * @param scheduledRepo the number of the repository for new backups (`--repo`), or `undefined` for pgBackRest's default
 * @param processes `backup.processes`
 */
export function pgBackRest(
  command: readonly string[],
  stanza: string,
  scheduledRepo?: number,
  processes?: number,
): BackupTool {
  const run = (words: readonly string[], options: ToolOptions): Promise<ToolOutcome> =>
    runTool([...command, `--stanza=${stanza}`, ...words], options)
  const query = (words: readonly string[], signal: AbortSignal): Promise<ToolOutcome> =>
    run([...PGBACKREST_QUIET, ...words], { limitMs: REPOSITORY_QUERY_LIMIT_MS, signal })
  const queryArchive = (repository: Repository, verb: 'repo-ls' | 'repo-get', path: string, signal: AbortSignal) => {
    const { database, databaseId, backups } = repository
    const folder = `archive/${stanza}/${database?.version}-${databaseId}`
    return query([...repoOption(backups.at(-1)?.onlyRepository ?? scheduledRepo), verb, folder + path], signal)
  }
  // pgBackRest's default is one process. Its help names the `current` value only if its configuration has one, which then stands.
  const processOptions = async (signal: AbortSignal): Promise<readonly string[]> => {
    if (command.some((word) => word.startsWith('--process-max'))) return []
    if (processes !== undefined) return [`--process-max=${processes}`]
    const help = await run(['help', 'restore', 'process-max'], { limitMs: REPOSITORY_QUERY_LIMIT_MS, signal })
    const isUnset = help.kind === 'done' && !/^current: /m.test(help.output)
    return isUnset ? [`--process-max=${restoreProcesses(availableParallelism())}`] : []
  }
  return {
    name: 'pgbackrest',
    stanza,
    command,
    archive: pgBackRestFiles(command, stanza),
    writers: pgBackRestWriters(command, stanza),
    async list(signal, major) {
      const outcome = await query([INFO_IO_TIMEOUT, '--output=json', 'info'], signal)
      if (outcome.kind === 'failed') return { kind: 'unknown', reason: outcome.reason }
      // From 2.53 on, warnings about the configuration come first on standard output, whatever the log levels are.
      const json = outcome.output.slice(outcome.output.search(/^\[/m))
      const repository = parseRepository(json, major, scheduledRepo)
      if (repository) return { kind: 'read', repository }
      return { kind: 'unknown', reason: `${NOT_UNDERSTOOD}: ${inOneLine(outcome.output, 200)}` }
    },
    async histories(repository, _live, signal) {
      const listed = await queryArchive(repository, 'repo-ls', '', signal)
      if (listed.kind === 'failed') return listed.reason
      const found = new Map<Timeline, string>()
      const names = listed.output.match(/^[0-9A-F]{8}\.history$/gm) ?? []
      const get = async (name: string): Promise<[string, ToolOutcome]> => [
        name,
        await queryArchive(repository, 'repo-get', `/${name}`, signal),
      ]
      for (let at = 0; at < names.length; at += HISTORIES_AT_ONCE)
        for (const [name, read] of await Promise.all(names.slice(at, at + HISTORIES_AT_ONCE).map(get))) {
          if (read.kind === 'failed') return read.reason
          found.set(timelineOf(Number.parseInt(name, 16)), read.output)
        }
      return found
    },
    async completeHistories(repository, { dataDir, timeline: leaderTimeline }, signal) {
      const pathOf = (name: string): string => resolve(walFolder(dataDir), name)
      const names = [...new Set(repository.backups.flatMap(({ timeline }) => timeline ?? []))]
        // The history file of a later timeline than the leader's is not archived. It would make members follow a history that the cluster has left.
        .filter((timeline) => timeline <= leaderTimeline)
        .map(historyFileName)
        .filter((name) => existsSync(pathOf(name)))
      const listed = names.length === 0 ? DONE : await queryArchive(repository, 'repo-ls', '', signal)
      if (listed.kind === 'failed') return listed
      for (const name of names.filter((one) => !listed.output.includes(one))) {
        const pushed = await query([...PUSH_NOW, pathOf(name)], signal)
        if (pushed.kind === 'failed') return pushed
      }
      return DONE
    },
    createStanza: async (source, signal, how = 'create') =>
      run([...PGBACKREST_QUIET, ...serverOptions(source), `stanza-${how}`], {
        limitMs: 2 * REPOSITORY_QUERY_LIMIT_MS,
        signal,
        env: await loginEnvironment(source),
      }),
    async backup(type, source, signal, onAmount = () => {}) {
      const words = [
        ...repoOption(scheduledRepo),
        `--type=${type === 'full' ? 'full' : 'incr'}`,
        '--start-fast',
        'backup',
      ]
      const read = backupLogReader(onAmount)
      const levels = ['--log-level-console=detail', '--log-level-stderr=warn']
      const outcome = await run([...levels, ...serverOptions(source), ...words], {
        // Each line feeds the progress report. Returning true leaves the INFO and DETAIL lines out of the outcome.
        onOutputLine: (line) => {
          read(line)
          return /\b(?:INFO|DETAIL): /.test(line)
        },
        limitMs: TRANSFER_LIMIT_MS,
        signal,
        env: await loginEnvironment(source),
        inBackground: true,
      })
      const needsRepositoryHost =
        outcome.kind === 'failed' && outcome.reason.includes('must be run on the repository host')
      return needsRepositoryHost ? { kind: 'elsewhere' } : outcome
    },
    fetch: (backup, into, signal) =>
      run([...PGBACKREST_QUIET, `--pg1-path=${into}`, ...setOptions(backup), 'restore'], {
        limitMs: TRANSFER_LIMIT_MS,
        signal,
      }),
    async restore({ into, backup, until, timeline, databases = [], liveDir, isTest }, signal) {
      const selection = await selectDatabases(databases, () =>
        query([...setOptions(backup), '--output=json', 'info'], signal),
      )
      if (typeof selection === 'string') return { kind: 'failed', reason: selection }
      const isDelta =
        liveDir !== undefined && (await reflinkUnchangedFiles(liveDir, into, (backup.stopMs ?? 0) + 1000, signal))
      const restoreCommand = strictRestoreCommand(
        'pgbackrest',
        [...command, ...repoOption(backup.onlyRepository), `--pg1-path=${into}`],
        stanza,
        {
          stopBefore: backup.gapAt,
          prefetch: isTest ? undefined : prefetchOptions(into, Math.min(processes ?? PREFETCHERS, PREFETCHERS)),
        },
      )
      const outcome = await run(
        [
          ...PGBACKREST_QUIET,
          `--pg1-path=${into}`,
          `--tablespace-map-all=${tablespacesOf(into)}`,
          ...setOptions(backup),
          ...selection,
          ...(await processOptions(signal)),
          ...(isDelta ? DELTA_OPTIONS : []),
          ...recoveryOptions(until),
          ...(timeline === undefined ? [] : [`--target-timeline=${timeline}`]),
          `--recovery-option=restore_command=${escapeSetting(restoreCommand)}`,
          // A copy that archives would leave its timelines among those of the cluster.
          '--archive-mode=off',
          'restore',
        ],
        { limitMs: TRANSFER_LIMIT_MS, signal, inBackground: isTest === true },
      )
      return refusalIn(outcome, backup)
    },
    recordTest: (backup, test, signal) =>
      query([...setOptions(backup), `--annotation=${TEST_ANNOTATION}=${printTest(test)}`, 'annotate'], signal),
  }
}

function repoOption(repository: number | undefined): readonly string[] {
  return repository === undefined ? [] : [`--repo=${repository}`]
}

function setOptions({ label, onlyRepository }: WhichBackup): readonly string[] {
  return [...repoOption(onlyRepository), `--set=${label}`]
}

/** Turns the errors for which the backup is not at fault into `refused`. */
function refusalIn(outcome: ToolOutcome, { label }: WhichBackup): RestoreOutcome {
  if (outcome.kind === 'done') return outcome
  if (outcome.reason.includes('[080]'))
    return {
      kind: 'refused',
      reason: `${outcome.reason} in the backup ${label}. If it was created or renamed after that backup, leave out --database`,
    }
  // Newer versions allow only one restore at a time on a host, and fail to get their lock.
  return outcome.reason.includes('[050]') ? { ...outcome, kind: 'refused' } : outcome
}

/**
 * pgBackRest always restores the built-in databases, and refuses their names. If only those are wanted, each other one has to be excluded.
 * @returns the options, or the reason for a failure
 */
async function selectDatabases(
  wanted: readonly string[],
  describeBackup: () => Promise<ToolOutcome>,
): Promise<readonly string[] | string> {
  const own = wanted.filter((name) => !BUILT_IN_DATABASES.includes(name))
  if (own.length > 0 || wanted.length === 0) return [...new Set(own)].map((name) => `--db-include=${name}`)
  const described = await describeBackup()
  if (described.kind === 'failed') return described.reason
  return Array.from(described.output.matchAll(DATABASE_REFERENCE))
    .filter(([, name = '']) => !BUILT_IN_DATABASES.includes(name))
    .map(([, , oid]) => `--db-exclude=${oid}`)
}

function serverOptions({ dataDir, port, socketDir, user }: BackupSource): readonly string[] {
  const socket = socketDir === null ? [] : [`--pg1-socket-path=${socketDir}`]
  return [`--pg1-path=${dataDir}`, `--pg1-port=${port}`, `--pg1-user=${user}`, ...socket]
}

function recoveryOptions(until: RecoveryEnd): readonly string[] {
  if (until.kind === 'newest') return ['--type=default']
  if (until.kind === 'position') return ['--type=lsn', `--target=${printLsn(until.lsn)}`, '--target-action=promote']
  if (until.kind === 'name') return ['--type=name', `--target=${until.name}`, '--target-action=promote']
  const type = until.kind === 'moment' ? ['--type=time', `--target=${recoveryTime(until.atMs)}`] : ['--type=immediate']
  return [...type, '--target-action=promote']
}

/** Matches a line such as `P01 DETAIL: backup file /data/base/5/1255 (bundle 1/0, 760KB, 3.41%) checksum …`. */
const FILE_LINE = /DETAIL: .*[ (](\d+(?:\.\d+)?)(B|KB|MB|GB|TB), (\d+(?:\.\d+)?)%\)/
const UNITS = ['B', 'KB', 'MB', 'GB', 'TB']
/** The percentage is printed with two decimals, so below this value it is too coarse to compute a total. */
const PERCENT_MIN = 0.2

/** Sums up the files in the log of a backup at level `detail`. */
export function backupLogReader(onAmount: (amount: Amount) => void): (line: string) => void {
  let bytes = 0
  return (line) => {
    const [, size, unit = '', percent] = FILE_LINE.exec(line) ?? []
    if (size === undefined) return
    bytes += Math.round(Number(size) * 1024 ** UNITS.indexOf(unit))
    const totalBytes = Number(percent) < PERCENT_MIN ? null : Math.round((bytes * 100) / Number(percent))
    onAmount({ doneBytes: bytes, totalBytes })
  }
}
