import type { RunningWork } from '../../cluster/reports/work-progress.ts'
import type { ClusterSettings } from '../../cluster/settings/settings.ts'
import type { WalSearch } from '../../cluster/wal/missing-wal.ts'
import type { Config } from '../../config/types.ts'
import { markNewCluster } from '../../pg-tools/copy-mark.ts'
import type { CloneProgress } from '../../ports/control.ts'
import type {
  Copies,
  CopyRequest,
  OldDataFate,
  ReplacementRequest,
  WalSearchRequest,
} from '../../ports/postgres-data.ts'
import type { Upstream } from '../../ports/upstream.ts'
import { upstreamKeywords } from '../connection/credentials.ts'
import { failureText } from '../connection/sql.ts'
import { askAsStandby, UpstreamQueries } from '../connection/upstream.ts'
import { peekSystemIdentifier } from '../control-data.ts'
import { syncData } from '../data-change/sync-data.ts'
import { clearWalLinkRecord } from '../data-change/wal-link.ts'
import { errorText, exists } from '../files.ts'
import { writeIncompleteWalFile } from '../wal/incomplete-wal-marker.ts'
import { copyByBaseBackup } from './base-backup.ts'
import { copyByCommand } from './custom-method.ts'
import type { CopyJob, CopyParts } from './methods.ts'
import { COPY_MARKER, keepsData, methodNames, methodSection, needsNoSource } from './methods.ts'
import { searchWal } from './missing-wal.ts'
import { finishSettingAside, isDiskFull, oldDirectories } from './old-data.ts'
import { emptyOutsideDirectories } from './outside-places.ts'
import { BackupProgress } from './progress.ts'
import { OldDataKeeper } from './replacement.ts'

/** The SQLSTATE `cannot_connect_now` means that the server is starting, stopping or recovering. */
const NOT_READY = '57P03'

/**
 * Makes this member a copy of another server. It tries the replica methods of `create_replica_methods` in order: pg_basebackup, or the user's own
 * commands. Meanwhile the marker of unfinished work is on disk, so that a half-made copy is never started. `replacement` looks after the
 * data that the member had before.
 */
export class ReplicaCopies implements Copies {
  readonly replacement: OldDataKeeper
  readonly #parts: CopyParts
  readonly #progress: BackupProgress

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
    const answer = await askAsStandby(this.#parts, keywords, 'IDENTIFY_SYSTEM', signal)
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
    const { dataDirectory, unfinishedMarker } = this.#parts
    const localIdentifier = await peekSystemIdentifier(dataDirectory.path)
    if (
      localIdentifier === null ||
      localIdentifier === source ||
      (localIdentifier !== systemIdentifier && (await unfinishedMarker().read()))
    )
      return null
    return `the source has another system identifier, ${source}`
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

  /** A failure is reported as the problem `cannot_copy`, unless the copy was cancelled. @returns whether there is a copy */
  async make(request: CopyRequest, signal: AbortSignal): Promise<boolean> {
    const { dataDirectory, log, problems, server } = this.#parts
    let failure: string | null
    try {
      const config = this.#parts.config()
      await this.#beginCopy(request, config)
      failure = await this.#runMethods(request, config, signal)
      if (failure === null) await this.#finishCopy(request, config, signal)
      // The marker stays if files are left, as they are after a method with `keep_data`.
      else if ((await dataDirectory.inspect()).kind === 'empty') await this.#parts.unfinishedMarker().remove()
    } catch (error) {
      failure = errorText(error)
      log.error(failure)
    } finally {
      server.setState('stopped')
    }
    if (failure === null) return true
    const oldData = (await oldDirectories(dataDirectory.path)).at(-1)?.path ?? null
    if (!signal.aborted) problems.report('cannot_copy', { case: 'failed', error: failure, oldData })
    return false
  }

  /** Cleans up after an interrupted copy, and writes the marker for the new one. */
  async #beginCopy({ source }: CopyRequest, { postgresql: { dataDir } }: Config): Promise<void> {
    const { dataDirectory, log, unfinishedMarker, server } = this.#parts
    dataDirectory.forgetSystemIdentifier()
    const interrupted = await unfinishedMarker().read()
    if (interrupted?.kind === 'copy' && source) await emptyOutsideDirectories(interrupted.places ?? [], log)
    // A killed agent may have moved the old data directory aside, but not yet its WAL and tablespace directories.
    if ((await dataDirectory.inspect()).kind === 'empty') await finishSettingAside(dataDir)
    await unfinishedMarker().write(COPY_MARKER)
    server.setState('creating replica')
  }

  /** @returns why no method has made a copy; `null`: one has */
  async #runMethods(request: CopyRequest, config: Config, signal: AbortSignal): Promise<string | null> {
    const parts = this.#parts
    const { source: upstream, systemIdentifier = null } = request
    const keywords = upstreamKeywords(upstream, config.postgresql.replication, config)
    const names = methodNames(config, request)
    if (names.some((name) => name !== 'basebackup')) await parts.agent?.()?.prepareReplicaMethods()
    const methods = keywords ? names : names.filter((name) => needsNoSource(config, name))
    const makeRoom = (method: string): Promise<string> => this.#makeRoom(request, config, method, signal)
    const job = { parts, config, keywords, upstream, systemIdentifier, progress: this.#progress, makeRoom }
    return parts.passwordFile.withTemporaryFile(keywords, (env) =>
      this.#firstThatWorks(methods, { ...job, env }, signal),
    )
  }

  async #firstThatWorks(methods: readonly string[], job: CopyJob, signal: AbortSignal): Promise<string | null> {
    const { dataDirectory, log } = this.#parts
    const { upstream: source, systemIdentifier } = job
    let failure = 'no replica method can be used without a source'
    let hasOldFiles = (await dataDirectory.inspect()).kind === 'present'
    for (const [i, name] of methods.entries()) {
      if (signal.aborted) break
      // A method with `keep_data` may have failed because the source was lost, and left the old files untouched.
      const request = { source, systemIdentifier, methods: [name], destroysData: true }
      const obstacle = i > 0 && hasOldFiles ? await this.obstacle(request, signal) : null
      if (obstacle !== null) {
        failure = `${name} was not run, because the old files may be the last copy: ${obstacle}`
        log.error(`Replica method ${failure}`)
        continue
      }
      // The old files outlast only a custom method with `keep_data`. Any other method empties the data directory first.
      hasOldFiles &&= name !== 'basebackup' && keepsData(methodSection(job.config, name))
      const result = await (name === 'basebackup' ? copyByBaseBackup(job, signal) : copyByCommand(name, job, signal))
      if (result === 'done') {
        log.info(`replica has been created using ${name}`)
        return null
      }
      if (result !== 'unusable') failure = result.failure
    }
    return failure
  }

  /** Prepares the copied data for their first start. The marker goes only once they are on disk. */
  async #finishCopy(request: CopyRequest, { postgresql }: Config, signal: AbortSignal): Promise<void> {
    const { files, log, unfinishedMarker } = this.#parts
    const { source, systemIdentifier = null, incomplete } = request
    const { dataDir } = postgresql
    await files.repairFilesAfterCopy()
    // A new standby cluster has the system identifier of its source, and must not archive into that one's repository.
    if (source?.kind === 'remote' && systemIdentifier === null)
      await markNewCluster(dataDir, 'standby', postgresql.parameters)
    if (incomplete) await writeIncompleteWalFile(dataDir, incomplete)
    await syncData(this.#parts)
    await unfinishedMarker().remove()
    await clearWalLinkRecord(dataDir, log)
    if (await isDiskFull(dataDir))
      await this.replacement.deleteOldData('The reinitialized member has no room to stream', signal)
  }

  async #makeRoom({ source }: CopyRequest, config: Config, method: string, signal: AbortSignal): Promise<string> {
    const refusal = await this.replacement.makeRoom({ source }, method, signal)
    const whyKept = refusal === null ? '' : `. The old data are not deleted to make room: ${refusal}`
    // Unusable data that were moved out of the way earlier, as after a failed rewind, have this name.
    const failed = `${config.postgresql.dataDir}.failed`
    return (await exists(failed)) ? `${whyKept}. Moving ${failed} to another disk would make room` : whyKept
  }
}
