import { randomBytes } from 'node:crypto'
import type { RunningWork } from '../../cluster/reports/work-progress.ts'
import type { ClusterSettings } from '../../cluster/settings/settings.ts'
import { textForm } from '../../cluster/text/values.ts'
import type { WalSearch } from '../../cluster/wal/missing-wal.ts'
import type { Config } from '../../config/types.ts'
import { markNewCluster } from '../../pg-tools/copy-mark.ts'
import { directorySize } from '../../pg-tools/directory-size.ts'
import { whileMeasuring } from '../../pg-tools/measuring.ts'
import type { RunResult } from '../../pg-tools/process.ts'
import type { CloneProgress } from '../../ports/control.ts'
import type {
  Copies,
  CopyRequest,
  OldDataFate,
  ReplacementRequest,
  WalSearchRequest,
} from '../../ports/postgres-data.ts'
import { successorOf, type Upstream } from '../../ports/upstream.ts'
import type { ConfigurationFiles } from '../configuration/configuration-files.ts'
import { type ConnectionKeywords, printConninfo } from '../connection/conninfo.ts'
import { upstreamKeywords } from '../connection/credentials.ts'
import { failureText, queryOnce, type SqlOutcome } from '../connection/sql.ts'
import type { Context } from '../context.ts'
import { peekSystemIdentifier } from '../control-data.ts'
import { removeDataDirectory } from '../data-change/remove.ts'
import { syncData } from '../data-change/sync-data.ts'
import { clearWalLinkRecord } from '../data-change/wal-link.ts'
import type { LocalDataDirectory } from '../data-directory.ts'
import { errorText, exists, inspectDataDirectory } from '../files.ts'
import { withUnfinishedMarker } from '../marked-data.ts'
import type { WatchedServer } from '../processes/watched-server.ts'
import { UpstreamQueries } from '../rewind/source.ts'
import { commandWords } from '../tools/shell-words.ts'
import { toolArguments } from '../tools/tool-options.ts'
import { binaryVersion, majorOf } from '../version.ts'
import { writeIncompleteWalFile } from '../wal/incomplete-wal-marker.ts'
import { baseBackup, compressionArguments, saysDiskIsFull } from './base-backup.ts'
import { isManagedRestore, reduceToLargeFiles } from './delta.ts'
import { keepsData, methodArguments, methodNames, methodSection, needsNoSource } from './methods.ts'
import { searchWal } from './missing-wal.ts'
import { finishSettingAside, isDiskFull, oldDirectories } from './old-data.ts'
import {
  emptyOutsideDirectories,
  setOldTablespaceAside,
  setOldWalAside,
  tablespaceDirectories,
  unusedDirectories,
  walDirectoryOf,
  waldirArguments,
} from './outside-places.ts'
import { BackupProgress } from './progress.ts'
import { OldDataKeeper } from './replacement.ts'
import { whyCopyMismatches } from './wrong-copy.ts'

interface CopyParts extends Context {
  readonly server: WatchedServer
  readonly dataDirectory: LocalDataDirectory
  readonly files: ConfigurationFiles
}

const COPY_MARKER = { kind: 'copy', by: 'replica method' } as const
const RETRY_AFTER_MS = 5000
const ANSWER_LIMIT_MS = 3000
/** The SQLSTATE `cannot_connect_now` means that the server is starting, stopping or recovering. */
const NOT_READY = '57P03'

/** What every replica method is given for one copy. */
interface MethodInput {
  readonly config: Config
  /** `null`: there is no source. */
  readonly keywords: ConnectionKeywords | null
  readonly env: Readonly<Record<string, string>>
  readonly upstream: Upstream | null
  /** The system identifier of the cluster; `null`: it is not known. */
  readonly systemIdentifier: string | null
}

/**
 * Makes this member a copy of another server. It tries the replica methods of `create_replica_methods` in order: pg_basebackup, or the user's own
 * commands. Meanwhile the marker of unfinished work (`note()`) is on disk, so that a half-made copy is never started. `replacement` looks after the
 * data that the member had before.
 */
export class ReplicaCopies implements Copies {
  readonly replacement: OldDataKeeper
  readonly #parts: CopyParts
  readonly #progress: BackupProgress
  /** Why the last method did not work. */
  #lastFailure = ''

  constructor(parts: CopyParts) {
    this.#parts = parts
    this.replacement = new OldDataKeeper(parts)
    this.#progress = new BackupProgress(parts.clock, parts.log)
  }

  /** The progress of the running copy; `null`: none is running. */
  get progress(): CloneProgress | null {
    return this.#progress.current
  }

  get running(): RunningWork | null {
    return this.#progress.running
  }

  /** Whether a configured replica method can make a copy without a running server, as from a backup. */
  needNoSource({ standbyCluster }: ClusterSettings): boolean {
    const config = this.#parts.config()
    const names = standbyCluster ? standbyCluster.createReplicaMethods : config.postgresql.createReplicaMethods
    return names.some((name) => needsNoSource(config, name))
  }

  /**
   * Checks that the source can deliver a copy. This comes before any data are given up, because they may be the only data left if the source is lost.
   * A custom replica method may need no replication connection, so for such a method it suffices that the server answers.
   * @returns why no copy can be expected; `null`: one can
   */
  async obstacle(request: CopyRequest, signal: AbortSignal): Promise<string | null> {
    const config = this.#parts.config()
    const methods = methodNames(config, request)
    const wouldDestroyData =
      request.destroysData === true && (await this.#parts.dataDirectory.inspect()).kind === 'present'
    // A method that needs no source is enough only if no data are at stake. Otherwise the source must answer, as proof that another copy exists.
    if (!wouldDestroyData && methods.some((name) => needsNoSource(config, name))) return null
    const keywords = upstreamKeywords(request.source, config.postgresql.replication, config)
    if (!keywords) return 'the source has no address'
    const answer = await this.#identify(keywords, signal)
    if (answer.kind === 'rows')
      return wouldDestroyData ? this.#otherDatabaseObstacle(request, String(answer.rows[0]?.['systemid'])) : null
    const serverAnswers = answer.sqlState !== undefined && answer.sqlState !== NOT_READY
    return serverAnswers && methods.some((name) => name !== 'basebackup') ? null : failureText(answer)
  }

  /**
   * Refuses a source with another system identifier: it was created anew, and has none of the data that the copy would destroy. The exception is
   * local data that are only an unfinished copy (their marker is still on disk) of a database other than the cluster's.
   */
  async #otherDatabaseObstacle({ systemIdentifier }: CopyRequest, source: string): Promise<string | null> {
    const { dataDirectory, note } = this.#parts
    const localIdentifier = await peekSystemIdentifier(dataDirectory.path)
    if (
      localIdentifier === null ||
      localIdentifier === source ||
      (localIdentifier !== systemIdentifier && (await note().read()))
    )
      return null
    return `the source has another system identifier, ${source}`
  }

  #identify(source: ConnectionKeywords, signal: AbortSignal): Promise<SqlOutcome> {
    const session = { connect_timeout: '3', ...source, replication: 'true' }
    return queryOnce(this.#parts, session, { sql: 'IDENTIFY_SYSTEM', limitMs: ANSWER_LIMIT_MS }, signal)
  }

  searchWal(request: WalSearchRequest, signal: AbortSignal): Promise<WalSearch> {
    return searchWal(this.#parts, request, signal)
  }

  loginRefusal(source: Upstream, signal: AbortSignal): Promise<string | null> {
    return new UpstreamQueries(this.#parts).loginRefusalOf(source, 'replication', signal)
  }

  fateOfOldData(request: ReplacementRequest, signal: AbortSignal): Promise<OldDataFate> {
    return this.replacement.decideFate(request, signal)
  }

  setOldDataAside(kind: 'replaced' | 'kept', leader?: Upstream, signal?: AbortSignal): Promise<void> {
    return this.replacement.setAside(kind, leader ?? null, signal ?? new AbortController().signal)
  }

  reportOldData(): Promise<void> {
    return this.replacement.reportOldData()
  }

  /** Makes the copy, and returns whether it has succeeded. A failure is reported as the problem `cannot_copy`, unless the copy was cancelled. */
  async make(request: CopyRequest, signal: AbortSignal): Promise<boolean> {
    const { dataDirectory, log, problems, server } = this.#parts
    this.#lastFailure = 'no replica method can be used without a source'
    try {
      if (await this.#make(request, signal)) return true
    } catch (error) {
      this.#lastFailure = errorText(error)
      log.error(this.#lastFailure)
    } finally {
      server.setState('stopped')
    }
    const oldDirectory = (await oldDirectories(dataDirectory.path)).at(-1)
    const kept = oldDirectory ? ` (its old data are in ${oldDirectory.path})` : ''
    if (!signal.aborted)
      problems.report('cannot_copy', {
        headline: `no copy of the cluster's data could be made${kept}`,
        detail: this.#lastFailure,
      })
    return false
  }

  /**
   * Has three stages: clean up after an interrupted copy, try the replica methods under the marker, and prepare the copied data for their first
   * start.
   */
  async #make(request: CopyRequest, signal: AbortSignal): Promise<boolean> {
    const { dataDirectory, files, log, note, passwordFile, server } = this.#parts
    const config = this.#parts.config()
    const { dataDir } = config.postgresql
    dataDirectory.forgetSystemIdentifier()
    const earlierMarker = await note().read()
    // An interrupted copy may have left files in WAL and tablespace directories, which its marker lists as `places`.
    if (earlierMarker?.kind === 'copy' && request.source) await emptyOutsideDirectories(earlierMarker.places ?? [], log)
    // A killed agent may have moved the old data directory aside, but not yet its WAL and tablespace directories.
    if ((await dataDirectory.inspect()).kind === 'empty') await finishSettingAside(dataDir)
    await note().write(COPY_MARKER)
    server.setState('creating replica')
    const keywords = upstreamKeywords(request.source, config.postgresql.replication, config)
    const names = methodNames(config, request)
    if (names.some((name) => name !== 'basebackup')) await this.#parts.agent?.()?.prepareReplicaMethods()
    const methods = keywords ? names : names.filter((name) => needsNoSource(config, name))
    const { source: upstream, systemIdentifier = null } = request
    const done = await passwordFile.withTemporaryFile(keywords, (env) =>
      this.#firstThatWorks(methods, { config, keywords, env, upstream, systemIdentifier }, signal),
    )
    if (done) {
      await files.repairFilesAfterCopy()
      // This is the first copy of a new standby cluster, which has the system identifier of its source. `markNewCluster` writes a file that keeps it
      // from archiving into its source's backup repository (pg-tools/copy-mark.ts).
      if (upstream?.kind === 'remote' && systemIdentifier === null)
        await markNewCluster(dataDir, 'standby', config.postgresql.parameters)
      // `incomplete` says why the copy may lack WAL that this member has confirmed to a primary. The file `matriarch.incomplete` records that, so that the
      // member neither votes nor leads without that WAL.
      if (request.incomplete) await writeIncompleteWalFile(dataDir, request.incomplete)
      await syncData(this.#parts)
    }
    // After a failure the marker of the unfinished copy stays if files are left, as they are after a method with `keep_data`.
    if (done || (await dataDirectory.inspect()).kind === 'empty') await note().remove()
    // The record of where `pg_wal` linked to was kept only for this copy.
    if (done) await clearWalLinkRecord(dataDir, log)
    if (done && (await isDiskFull(dataDir)))
      await this.replacement.deleteOldData('The new copy has no room to stream', signal)
    return done
  }

  async #firstThatWorks(methods: readonly string[], copy: MethodInput, signal: AbortSignal): Promise<boolean> {
    let hasOldFiles = (await this.#parts.dataDirectory.inspect()).kind === 'present'
    for (const [i, name] of methods.entries()) {
      if (signal.aborted) return false
      if (i > 0 && hasOldFiles && !(await this.#mayGiveUpOldFiles(name, copy, signal))) continue
      // The old files outlast only a custom method with `keep_data`. Any other method empties the data directory first.
      hasOldFiles &&= name !== 'basebackup' && keepsData(methodSection(copy.config, name))
      const done = await (name === 'basebackup'
        ? this.#basebackup(copy, signal)
        : this.#customMethod(name, copy, signal))
      if (!done) continue
      this.#parts.log.info(`replica has been created using ${name}`)
      return true
    }
    return false
  }

  /**
   * Whether the next method may delete the old files. A method with `keep_data` may have failed because the source was
   * lost, and left those files untouched. They may then be the last copy of the data.
   */
  async #mayGiveUpOldFiles(
    method: string,
    { upstream, systemIdentifier }: MethodInput,
    signal: AbortSignal,
  ): Promise<boolean> {
    const request = { source: upstream, systemIdentifier, methods: [method], destroysData: true }
    const obstacle = await this.obstacle(request, signal)
    if (obstacle === null) return true
    this.#lastFailure = `${method} was not run, because the old files may be the last copy: ${obstacle}`
    this.#parts.log.error(`Replica method ${this.#lastFailure}`)
    return false
  }

  async #basebackup(copy: MethodInput, signal: AbortSignal): Promise<boolean> {
    const { clock, commands, log } = this.#parts
    const { postgresql } = copy.config
    const source = copy.keywords
    if (!source) return false
    const major = majorOf(await binaryVersion(commands, signal))
    const { args, problems } = toolArguments('basebackup', postgresql.basebackup, major)
    for (const problem of problems) log.error(problem)
    // pg_basebackup need not sync the files, because the agent does that after every replica method.
    const backupArgs = [`--pgdata=${postgresql.dataDir}`, '-X', 'stream', '--progress', ...args, '--no-sync']
    // The unique backup label lets the next agent tell this copy from a backup that a DBA has restored in its place.
    const label = args.some((arg) => arg.startsWith('--label')) ? null : `matriarch-${randomBytes(8).toString('hex')}`
    if (label !== null) backupArgs.push(`--label=${label}`)
    let compression = compressionArguments(copy.config, copy.upstream, args, major)
    for (let attempt = 1; ; attempt++) {
      await this.#emptyDataDirectory(copy.config)
      const wal = walDirectoryOf(args) === null ? await waldirArguments(postgresql, log) : []
      const outsideDirs = await this.#prepareOutsideDirs(copy, [...args, ...wal], signal)
      await this.#parts.note().write({ ...COPY_MARKER, places: outsideDirs, ...(label === null ? {} : { label }) })
      this.#progress.begin('pg_basebackup')
      const onErrorLine = (line: string): boolean => this.#progress.read(line)
      const backup = { upstream: copy.upstream, source, version: major, env: copy.env, onErrorLine, signal }
      const failure = await baseBackup(this.#parts, [...backupArgs, ...compression, ...wal], backup).finally(() =>
        this.#progress.end(),
      )
      if (failure === null) return true
      await emptyOutsideDirectories(outsideDirs, log)
      this.#lastFailure = failure
      if (compression.length > 0 && /zstd/i.test(failure) && !signal.aborted) {
        log.warning(`The base backup is repeated without compression: ${failure}`)
        compression = []
        attempt--
        continue
      }
      log.error(`The base backup for this replica failed: ${failure}`)
      if (saysDiskIsFull(failure)) await this.#makeRoom(copy, 'basebackup', signal)
      if (signal.aborted || attempt === 2) break
      // No retry if the source was replaced as leader: the next HA cycle chooses a source anew.
      if (successorOf(copy.upstream, this.#parts.agent?.()?.lastView() ?? null) !== null) break
      // Nor is there a retry if the source does not answer at all.
      const answer = await this.#identify(source, signal)
      if (answer.kind === 'unreachable' && answer.sqlState === undefined) break
      log.error(`pg_basebackup gets one more attempt in ${RETRY_AFTER_MS / 1000} s`)
      await clock.sleep(RETRY_AFTER_MS, signal)
    }
    await this.#emptyDataDirectory(copy.config)
    return false
  }

  async #customMethod(name: string, copy: MethodInput, signal: AbortSignal): Promise<boolean> {
    const { commands, log } = this.#parts
    const { config } = copy
    const section = methodSection(config, name)
    const keep = keepsData(section)
    const isEmpty = (await inspectDataDirectory(config.postgresql.dataDir)).kind === 'empty'
    const command = section['command'] === undefined ? name : textForm(section['command'])
    const isDelta = !isEmpty && !keep && (await this.#prepareDelta(command, config))
    if (!isEmpty && keep) log.info('keep_data is set, so the replica method starts from the existing files')
    else if (!isDelta) await this.#emptyDataDirectory(config)
    const words = commandWords(`Replica method ${name}`, command, log)
    if (!words) return false
    const argv = [
      ...words,
      ...(isDelta ? ['--delta'] : []),
      ...methodArguments(section, config, copy.keywords ? this.#conninfo(copy.keywords, config) : ''),
    ]
    this.#progress.begin(name)
    // `withUnfinishedMarker` adds the identity of the method's control file to the marker, so that the next agent can tell the method's remains from
    // a DBA's restore.
    const run = (): Promise<RunResult> =>
      withUnfinishedMarker(this.#parts, COPY_MARKER, () =>
        commands.run(argv, { env: copy.env, inheritOutput: true, signal }),
      )
    // A custom method's progress is the size of the data directory, without a total. It is not measured if the method updates old files.
    const measure = async (ended: AbortSignal): Promise<void> =>
      this.#progress.report({ doneBytes: await directorySize([config.postgresql.dataDir], ended), totalBytes: null })
    const running = isDelta || (!isEmpty && keep) ? run() : whileMeasuring(this.#parts.clock, measure, run)
    const { code, failure } = await running.finally(() => this.#progress.end())
    const mismatch =
      code === 0 ? await whyCopyMismatches(config, copy.systemIdentifier, await binaryVersion(commands, signal)) : null
    if (code === 0 && mismatch === null) return true
    const how = mismatch ?? (code === null ? (failure ?? 'failed') : `exited with code=${code}`)
    log.error(`Replica method ${name} made no usable copy: ${command} ${how}`)
    this.#lastFailure = `method ${name} ${how}`
    if (code !== 0 && (await isDiskFull(config.postgresql.dataDir))) await this.#makeRoom(copy, name, signal)
    if (!keep) await this.#emptyDataDirectory(config)
    return false
  }

  /** @returns whether old files are left for a delta restore */
  async #prepareDelta(command: string, { postgresql: { dataDir } }: Config): Promise<boolean> {
    const { log, server, settings } = this.#parts
    if (!isManagedRestore(command, settings().backup)) return false
    server.setRole('uninitialized')
    const isReduced = await reduceToLargeFiles(dataDir)
    if (isReduced) log.info(`The data in ${dataDir} are replaced by a delta restore`)
    return isReduced
  }

  /** After a copy has filled the disk, deletes the data that were set aside, if that is safe. Otherwise it adds the reason to the failure's text. */
  async #makeRoom({ config, upstream }: MethodInput, method: string, signal: AbortSignal): Promise<void> {
    const refusal = await this.replacement.makeRoom({ source: upstream }, method, signal)
    if (refusal !== null) this.#lastFailure += `. The old data are not deleted to make room: ${refusal}`
    // Unusable data that were moved out of the way earlier, as after a failed rewind, have this name.
    const failed = `${config.postgresql.dataDir}.failed`
    if (await exists(failed)) this.#lastFailure += `. Moving ${failed} to another disk would make room`
  }

  async #emptyDataDirectory({ postgresql: { dataDir } }: Config): Promise<void> {
    if ((await inspectDataDirectory(dataDir)).kind === 'empty') return
    this.#parts.server.setRole('uninitialized')
    await removeDataDirectory(dataDir, this.#parts.log)
  }

  /**
   * Sets leftover WAL and tablespace directories aside, because pg_basebackup needs them empty.
   * @returns the directories outside the data directory that only this copy writes to
   */
  async #prepareOutsideDirs(
    copy: MethodInput,
    args: readonly string[],
    signal: AbortSignal,
  ): Promise<readonly string[]> {
    const wal = walDirectoryOf(args)
    if (wal !== null) await setOldWalAside(wal, this.#parts.log)
    const tablespaces = await tablespaceDirectories(this.#parts, copy.upstream, args, signal)
    for (const place of tablespaces) await setOldTablespaceAside(this.#parts, copy.upstream, place, signal)
    return unusedDirectories([...tablespaces, ...(wal === null ? [] : [wal])])
  }

  /**
   * The connection string for a custom method's command line, without the passwords. The method may use a libpq of any version, so the connection
   * string omits keywords that an older one would not know.
   */
  #conninfo(
    { password: _password, sslpassword: _sslpassword, ...publicKeywords }: ConnectionKeywords,
    { postgresql: { krbsrvname } }: Config,
  ): string {
    const withService = krbsrvname ? { ...publicKeywords, krbsrvname } : publicKeywords
    return printConninfo(withService, this.#parts.files.majorVersion || Number.POSITIVE_INFINITY)
  }
}
