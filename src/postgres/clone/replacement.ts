import { isSystemIdentifier, leaderMember } from '../../cluster/keys/view.ts'
import { type Instant, later } from '../../cluster/time.ts'
import { parseLsn } from '../../cluster/wal/lsn.ts'
import { parseTimeline } from '../../cluster/wal/timeline.ts'
import { withBudget } from '../../ports/clock.ts'
import type { CopyRequest, OldDataFate, ReplacementRequest } from '../../ports/postgres-data.ts'
import type { Observation } from '../../ports/postgres-sql.ts'
import type { Upstream } from '../../ports/upstream.ts'
import { upstreamKeywords } from '../connection/credentials.ts'
import type { SqlRow } from '../connection/sql.ts'
import { askAsStandby, askUpstream, UpstreamQueries } from '../connection/upstream.ts'
import { fateByFreeSpace, worthOf } from '../core/old-data-fate.ts'
import { errorText } from '../files.ts'
import { examineMarked } from '../marked-data.ts'
import { toolArguments } from '../tools/tool-options.ts'
import { binaryVersion, majorOf } from '../version.ts'
import { baseBackup } from './base-backup.ts'
import { hasWalUpTo, type LeaderPosition, readLeaderPosition, recordLeaderPosition } from './leader-position.ts'
import type { CopyParts } from './methods.ts'
import { keepsData, methodNames, methodSection } from './methods.ts'
import { type Deletion, deleteReplacedData, oldDirectories, setDataAside, whyOldDataCannotStay } from './old-data.ts'

const ANSWER_LIMIT_MS = 3000
/** How long a refused copy is reported as `cannot_copy`. The member keeps running with its old data, so nothing else would clear that problem. */
const REFUSAL_SHOWN_MS = 600_000
const CHECKSUM_FAILURES = 'SELECT sum(checksum_failures)::text AS n FROM pg_stat_database'
const SIZE = `SELECT sum(pg_database_size(oid))::text AS n FROM pg_database WHERE has_database_privilege(oid, 'CONNECT')`
/** The user's pg_basebackup options that also apply to a trial backup. */
const TRIAL_OPTION = /^--(?:checkpoint|max-rate|no-verify-checksums)\b/

/** The data that a standby cluster had before its partner's major upgrade or rollback. */
export interface FormerData {
  /** The system identifier of those data. */
  readonly system: string
  /** The partner can still roll the upgrade back. */
  readonly isNeeded: boolean
}

/**
 * Looks after a member's old data when a new copy takes their place (docs/data-safety.md). If there is room they are set aside, in case the copy
 * fails. `replaced` data are deleted once the copy streams, or has filled the disk, but only if the leader has their WAL. `kept` data may be the only
 * copy of some commits, and stay until the DBA deletes them.
 */
export class OldDataKeeper {
  readonly #parts: CopyParts
  /**
   * The old data may be deleted only on the evidence of a server query that was made after this time; `null`: no old data are waiting to be deleted.
   */
  #oldDataWaitSince: Instant | null
  #refusalShownUntil: Instant | null = null
  /** The paths of replaced data that may have commits which the leader lacks. The leader is not asked about them again. */
  readonly #aheadOfLeader = new Set<string>()

  constructor(parts: CopyParts) {
    this.#parts = parts
    this.#oldDataWaitSince = parts.clock.now()
  }

  /** Decides whether the old data are set aside or overwritten, or whether the copy is refused. */
  async decideFate(request: ReplacementRequest, signal: AbortSignal): Promise<OldDataFate> {
    const { clock, log, problems } = this.#parts
    const failures = await this.#queryNumber(request, CHECKSUM_FAILURES, signal)
    if (failures > 0)
      log.warning(`The source has had ${failures} checksum failures: this member may have the only intact pages`)
    const fate = await this.#decideFate(request, signal)
    if (fate.kind === 'refused' && !signal.aborted) {
      problems.report('cannot_copy', { case: 'refused', because: fate.reason })
      this.#refusalShownUntil = later(clock.now(), REFUSAL_SHOWN_MS)
    }
    return fate
  }

  async #decideFate(request: ReplacementRequest, signal: AbortSignal): Promise<OldDataFate> {
    const { config, dataDirectory, log, unfinishedMarker } = this.#parts
    if ((await dataDirectory.inspect()).kind !== 'present') return { kind: 'overwritten' }
    const own = await dataDirectory.systemIdentifier(signal)
    const sourceSystem = await this.#sourceIdentifier(request, signal)
    const marker = await unfinishedMarker().marker()
    const marked = marker?.work.kind === 'copy' ? await examineMarked(dataDirectory.path, marker, false) : null
    const [method = 'basebackup'] = methodNames(config(), request)
    const worth = worthOf({
      // The marker of a copy counts unless the directory has a database that may not be that copy's, such as one that a DBA put there.
      isUnfinishedCopy: marked !== null && (marked.content !== 'database' || marked.origin === 'marked'),
      own,
      source: sourceSystem,
      mayHoldRealData: request.mayHoldRealData,
      isInputOfMethod: keepsData(methodSection(config(), method)),
    })
    if (worth === 'disposable') return { kind: 'overwritten' }
    const lackOfRoom = await whyOldDataCannotStay(
      dataDirectory.path,
      await this.#queryNumber(request, SIZE, signal),
      signal,
    )
    const fate = fateByFreeSpace(worth, lackOfRoom)
    if (lackOfRoom === null || fate.kind === 'refused') return fate
    log.warning(`The old data cannot be kept during the copy: ${lackOfRoom}`)
    const failure = method === 'basebackup' ? await this.#trialBackup(request, signal) : null
    return failure === null ? { kind: 'overwritten' } : { kind: 'refused', reason: failure }
  }

  /** Runs a query on the source of the copy. @returns its column `n`, or 0 if the source gives no answer */
  async #queryNumber({ source }: CopyRequest, sql: string, signal: AbortSignal): Promise<number> {
    return Number((await askUpstream(this.#parts, source, { sql }, signal))?.[0]?.['n'] ?? 0)
  }

  async #identifySystem(source: Upstream | null, signal: AbortSignal): Promise<SqlRow | null> {
    const config = this.#parts.config()
    const keywords = upstreamKeywords(source, config.postgresql.replication, config)
    if (!keywords) return null
    const answer = await askAsStandby(this.#parts, keywords, 'IDENTIFY_SYSTEM', signal)
    return (answer.kind === 'rows' && answer.rows[0]) || null
  }

  async #sourceIdentifier({ source }: CopyRequest, signal: AbortSignal): Promise<string | null> {
    const found = String((await this.#identifySystem(source, signal))?.['systemid'])
    return isSystemIdentifier(found) ? found : null
  }

  async #positionOf(server: Upstream, signal: AbortSignal): Promise<LeaderPosition | null> {
    const row = await this.#identifySystem(server, signal)
    const [timeline, lsn] = [parseTimeline(Number(row?.['timeline'])), parseLsn(String(row?.['xlogpos']))]
    return timeline === null || lsn === null ? null : { timeline, lsn }
  }

  /**
   * Asks the present leader whether it has the WAL that the leader had when the data in `path` were set aside. Data without a recorded position count
   * as `yes`. `not yet` means that the leader is still behind, or gives no usable answer.
   */
  async #leaderHasWalOf(path: string, signal: AbortSignal): Promise<ReturnType<typeof hasWalUpTo>> {
    const recordedPosition = await readLeaderPosition(path)
    if (recordedPosition === null) return 'yes'
    if (recordedPosition === 'damaged' || this.#aheadOfLeader.has(path)) return 'no'
    const view = this.#parts.agent?.()?.lastView()
    const member = view && leaderMember(view)
    if (!member) return 'not yet'
    const leader: Upstream = { kind: 'member', member }
    const position = await this.#positionOf(leader, signal)
    const ancestry =
      position &&
      (await withBudget(this.#parts.clock, ANSWER_LIMIT_MS, signal, (budget) =>
        new UpstreamQueries(this.#parts).historyOf(leader, budget.signal),
      ))
    if (!position || !ancestry || typeof ancestry === 'string' || ancestry.timeline !== position.timeline)
      return 'not yet'
    return hasWalUpTo({ ...ancestry, ...position }, recordedPosition)
  }

  /**
   * Makes the source read all its files and verify their checksums, without sending them. PostgreSQL 15 and later can do that.
   * @returns why the trial has failed; `null` if it has passed or cannot be made
   */
  async #trialBackup({ source }: CopyRequest, signal: AbortSignal): Promise<string | null> {
    const { commands, log, passwordFile } = this.#parts
    const config = this.#parts.config()
    const major = majorOf(await binaryVersion(commands, signal))
    const keywords = upstreamKeywords(source, config.postgresql.replication, config)
    if (major < 150000 || !keywords) return null
    const own = toolArguments('basebackup', config.postgresql.basebackup, major).args.filter((arg) =>
      TRIAL_OPTION.test(arg),
    )
    const args = ['--target=blackhole', '-X', 'none', '--no-manifest', ...own]
    log.info('Checking with a trial base backup that the source can be read to its end')
    const failure = await passwordFile.withTemporaryFile(keywords, (env) =>
      baseBackup(this.#parts, args, { upstream: source, source: keywords, version: major, env, signal }),
    )
    return failure && `a trial base backup of the source failed: ${failure}`
  }

  /**
   * Deletes the replaced data after a copy has filled the disk. With `basebackup`, a trial backup must first show that the source is readable.
   * @returns why the old data stay; `null`: none are left in the way
   */
  async makeRoom(request: CopyRequest, method: string, signal: AbortSignal): Promise<string | null> {
    const old = await oldDirectories(this.#parts.dataDirectory.path)
    if (!old.some(({ suffix }) => suffix.startsWith('.replaced')))
      return old.length > 0 ? 'they may be the real data' : null
    const failure = method === 'basebackup' ? await this.#trialBackup(request, signal) : null
    if (failure !== null) return failure
    const system = await this.#sourceIdentifier(request, signal)
    if (system === null) return 'the source does not tell its system identifier'
    const isDone = await this.deleteOldData('There is no room to reinitialize', signal, { system })
    return isDone ? null : 'nothing proves that the leader has their commits'
  }

  /**
   * Deletes the `replaced` data whose WAL the leader has, and reports those that may have commits which it lacks.
   * @returns false: some replaced data stay, because the leader lacks their WAL or does not answer
   */
  async deleteOldData(because: string, signal: AbortSignal, deletion: Deletion = {}): Promise<boolean> {
    const { dataDirectory, log, problems } = this.#parts
    const [deletable, spared]: [string[], string[]] = [[], []]
    for (const { path, suffix } of await oldDirectories(dataDirectory.path)) {
      // The leader is not asked about `kept` data. They pass here, but `deleteReplacedData` never deletes them.
      const answer = suffix.startsWith('.replaced') ? await this.#leaderHasWalOf(path, signal) : 'yes'
      if (answer === 'yes') deletable.push(path)
      else spared.push(path)
      if (answer === 'no') this.#aheadOfLeader.add(path)
    }
    const aheadPath = spared.find((path) => this.#aheadOfLeader.has(path))
    const kept = aheadPath ? ({ path: aheadPath, keptBecause: 'ahead' } as const) : null
    problems.report('old_data_kept', kept, (text) => log.warning(`This member keeps old data: ${text}`))
    await deleteReplacedData(dataDirectory.path, log, because, { ...deletion, only: deletable }).catch(
      (error: unknown) => log.error(`The old data could not be removed: ${errorText(error)}`),
    )
    return spared.length === 0
  }

  /**
   * Records in the old data how much WAL the leader has now, so that a later leader can be checked against it before they are deleted. If that fails,
   * they are `kept` for good.
   */
  async #recordLeaderPosition(leader: Upstream | null, signal: AbortSignal): Promise<'replaced' | 'kept'> {
    const position = leader && (await this.#positionOf(leader, signal))
    if (leader && !position) return 'kept'
    return recordLeaderPosition(this.#parts.dataDirectory.path, position).then(
      () => 'replaced',
      () => 'kept',
    )
  }

  /** Renames the stopped server's data directory. Data that are wanted as `replaced` are `kept` if the leader's position cannot be recorded. */
  async setAside(wanted: 'replaced' | 'kept', leader: Upstream | null, signal: AbortSignal): Promise<void> {
    const { clock, dataDirectory, log, unfinishedMarker, problems, server } = this.#parts
    if (server.isAlive()) throw new Error('the old data cannot be set aside: PostgreSQL is still running')
    await dataDirectory.beforeSlotsAreLost()
    const kind = wanted === 'kept' ? wanted : await this.#recordLeaderPosition(leader, signal)
    this.#oldDataWaitSince = clock.now()
    const moved = await setDataAside(dataDirectory.path, kind, clock.wallMs(), log).catch((error: unknown) => {
      problems.report('cannot_copy', {
        case: 'not_set_aside',
        error: errorText(error),
        reasons: ['old_data_immovable'],
      })
      throw error
    })
    dataDirectory.forgetSystemIdentifier()
    server.setRole('uninitialized')
    problems.report('cannot_start', null)
    await unfinishedMarker().remove()
    if (kind === 'replaced') log.info(`The old data are in ${moved} until the reinitialized member streams`)
    else log.warning(`The old data may be the only copy of some commits: they stay in ${moved} until you delete them`)
  }

  /**
   * Runs after each cycle, and deletes the replaced data once the new copy works.
   * @param streams whether this member should stream; if not, its copy counts as working once the server answers
   */
  async afterCycle(seen: Observation | null, streams: boolean, former: FormerData | null = null): Promise<void> {
    const { clock, problems, server } = this.#parts
    if (this.#refusalShownUntil !== null && clock.now() >= this.#refusalShownUntil) {
      this.#refusalShownUntil = null
      if (server.isAlive()) problems.report('cannot_copy', null)
    }
    if (this.#oldDataWaitSince === null || !seen || seen.at <= this.#oldDataWaitSince) return
    if (!seen.inRecovery) return this.reportOldData()
    if (streams && (seen.walReceiver?.status !== 'streaming' || seen.walReceiver.latestEndLsn === null)) return
    // The old data stay, and are no problem, while the partner site can still roll its upgrade back.
    if (former?.isNeeded) return void problems.report('old_data_kept', null)
    const since = this.#oldDataWaitSince
    const isDone = await this.deleteOldData('The reinitialized member streams', new AbortController().signal, {
      former: former?.system,
    })
    // Further data may have been set aside while the leader was asked.
    if (isDone && this.#oldDataWaitSince === since) this.#oldDataWaitSince = null
  }

  /**
   * Reports the replaced data of a member that has become the primary, instead of deleting them. A copy from a backup or a lagging replica may
   * lack commits that the old data have, and no other leader is left to supply them.
   */
  async reportOldData(): Promise<void> {
    const { dataDirectory, problems, server } = this.#parts
    const old = (await oldDirectories(dataDirectory.path)).find(({ suffix }) => suffix.startsWith('.replaced'))
    if (!old) this.#oldDataWaitSince = null
    const keptBecause = server.role === 'uninitialized' ? 'needed' : 'unproven'
    problems.report('old_data_kept', old ? { path: old.path, keptBecause } : null)
  }
}
