import { TASKS } from '../../cluster/background-tasks.ts'
import { pendingRequest } from '../../cluster/keys/failover-request.ts'
import { isNofailover } from '../../cluster/keys/tags.ts'
import { type ClusterView, leaderMember } from '../../cluster/keys/view.ts'
import type { ClusterSettings } from '../../cluster/settings/settings.ts'
import { errorText } from '../../cluster/text/error-text.ts'
import { bytesText } from '../../cluster/text/quantities.ts'
import { epochMs, parseTimestamp } from '../../cluster/text/timestamp.ts'
import { elapsedMs, type Instant } from '../../cluster/time.ts'
import type { Config } from '../../config/types.ts'
import type { Ha } from '../../ha/world.ts'
import { aborted, type Clock, withBudget } from '../../ports/clock.ts'
import type { Insight } from '../../ports/insight.ts'
import type { Log } from '../../ports/log.ts'
import type { Job } from '../../ports/scheduler.ts'
import { type HotList, TOP_UP_MS, type WarmingApi, type Warmth } from '../../ports/warming.ts'
import type { SqlConnection } from '../../postgres/connection/sql.ts'
import type { SqlSessions } from '../../postgres/sessions/sql-sessions.ts'
import { BufferList } from '../../postgres/warm/buffer-list.ts'
import { DOCUMENT_MAX_BYTES, type HotBlocks, type HotFile, parseHotBlocks } from '../../postgres/warm/hot-blocks.ts'
import { type LoadOptions, NORMAL_PACE, PageCache, SWITCHOVER_PACE } from '../../postgres/warm/page-cache.ts'
import { PREWARM_OPTIONS, prewarm } from '../../postgres/warm/shared-buffers.ts'
import { readKernelFile } from '../../system/memory.ts'
import { type CacheUse, cacheRoom } from './cache-room.ts'

/** The pause after a round of warming is at least this many times the round's CPU time. */
const COST_FACTOR = 20
const LIST_LIMIT_MS = 65_000
/** Sessions that read more blocks than this in one round, outside shared_buffers, depend on the page cache. */
const FEW_READS = 1_000
const READERS_REMEMBERED_MS = 3_600_000

/** This count does not include the reads of WAL replay. */
const BLOCKS_READ = `SELECT pg_catalog.sum(pg_catalog.pg_stat_get_db_blocks_fetched(oid) - pg_catalog.pg_stat_get_db_blocks_hit(oid))::float8
  AS blocks FROM pg_catalog.pg_database`

export interface WarmingFacts {
  readonly name: string
  readonly dataDir: string
  readonly settings: Pick<ClusterSettings, 'warmsStandbys' | 'loopWaitMs'>
  readonly view: ClusterView | null
  /** `candidate`: a running standby that may be promoted. */
  readonly role: 'primary' | 'candidate' | 'other'
}

export function warmingFacts(
  { name, memory, postgres }: Pick<Ha, 'name' | 'memory' | 'postgres'>,
  { tags, postgresql }: Config,
): WarmingFacts {
  const running = postgres.state === 'running' ? postgres.role : null
  const isCandidate = running === 'replica' && !isNofailover(tags)
  const role = running === 'primary' ? running : isCandidate ? 'candidate' : 'other'
  return { name, dataDir: postgresql.dataDir, settings: memory.settings, view: memory.store.view, role }
}

interface Parts {
  readonly facts: () => WarmingFacts
  readonly sql: Pick<SqlSessions, 'query' | 'runAndRollBack' | 'warmingSession'>
  readonly log: Pick<Log, 'info'>
  readonly ask: Insight['ask']
  readonly clock: Clock
  readonly signal: AbortSignal
  /** Returns how many bytes of the page cache the warming may fill. */
  readonly room?: (use: CacheUse) => number
}

interface Round {
  readonly isTopUp: boolean
  readonly stop: AbortController
  /** Resolves to false if the round was stopped. */
  readonly ended: Promise<boolean>
}

/**
 * Implements `warm_standbys`. Without it a standby caches only what replay and its own readers touch, and has to read the rest after its promotion,
 * which is slow on a cloud volume.
 * The primary lists its hot blocks, those in its `shared_buffers`. In each round, a standby that may be promoted fetches that list and reads the
 * blocks into the page cache. A top-up is an extra, faster round just before a switchover, which also fills `shared_buffers`. Neither the HA cycle
 * nor a shutdown ever waits for a round.
 */
export class Warming implements WarmingApi {
  readonly #parts: Parts
  readonly #buffers: BufferList
  #cache: PageCache
  /** The member whose hot blocks the rounds load. */
  #leader: string | null = null
  #round: Round | null = null
  #failure: string | null = null
  /** The last value of `BLOCKS_READ`, and when it last grew by more than `FEW_READS`. */
  #reads: { readonly blocks: number; readonly manyAt: Instant | null } | null = null

  constructor(parts: Parts) {
    this.#parts = parts
    this.#buffers = new BufferList(parts.sql, parts.clock)
    this.#cache = new PageCache(parts.clock)
  }

  get warmth(): Warmth | null {
    const { settings, role } = this.#parts.facts()
    if (!settings.warmsStandbys || role !== 'candidate') return null
    return this.#failure === null ? this.#cache.warmth : { ratio: null, obstacle: this.#failure }
  }

  async hotList(isUrgent: boolean): Promise<HotList> {
    const { settings, role } = this.#parts.facts()
    if (!settings.warmsStandbys) return { kind: 'failed', reason: 'warm_standbys is not in force' }
    if (role !== 'primary') return { kind: 'failed', reason: 'it is no running primary' }
    return this.#buffers.get(isUrgent, this.#parts.signal)
  }

  async topUp(): Promise<void> {
    const { clock, signal } = this.#parts
    this.#trackLeader()
    if (this.#leader === null) return
    const { stop, ended } = this.#round?.isTopUp ? this.#round : this.#beginRound(true)
    const ends = [ended, aborted(stop.signal)]
    await withBudget(clock, TOP_UP_MS, signal, (budget) => Promise.race([...ends, aborted(budget.signal)]))
    stop.abort()
  }

  /**
   * Runs the regular rounds of warming. The scheduler calls `key` after each cycle, and runs no round while it returns `null`. A round that collides
   * with a top-up is repeated after the next cycle.
   */
  readonly job: Job = {
    key: () => {
      const { clock, facts } = this.#parts
      this.#trackLeader()
      if (this.#leader !== null && isSwitchoverNear(facts(), clock.wallMs())) void this.topUp()
      return this.#leader
    },
    run: async () => {
      const isComplete = !this.#round && (await this.#beginRound(false).ended)
      return { nextMs: isComplete ? Math.max(TASKS.warming.everyMs, COST_FACTOR * this.#cache.spentMs) : 0 }
    },
  }

  /** Notes which leader this member warms from. A change of that leader stops the running round. */
  #trackLeader(): void {
    const facts = this.#parts.facts()
    if (facts.role !== 'primary' || !facts.settings.warmsStandbys) this.#buffers.forget()
    const leader = leaderToWarmFrom(facts)?.name ?? null
    if (leader === this.#leader) return
    this.#leader = leader
    this.#round?.stop.abort()
    this.#failure = null
    // The state of the page cache is forgotten, because a rewind or a new copy may replace the data files before the next round.
    this.#cache = new PageCache(this.#parts.clock)
  }

  /** A round starts when the previous one has ended, so that a hung disk holds one thread at most. */
  #beginRound(isTopUp: boolean): Round {
    const before = this.#round
    before?.stop.abort()
    const stop = new AbortController()
    const run = async (): Promise<boolean> => {
      await before?.ended
      await this.#runRound(isTopUp, stop.signal).catch((error: unknown) => {
        if (!stop.signal.aborted) this.#failure = errorText(error)
      })
      const isComplete = !stop.signal.aborted
      if (this.#round?.stop === stop) this.#round = null
      stop.abort()
      return isComplete
    }
    this.#round = { isTopUp, stop, ended: run() }
    return this.#round
  }

  async #runRound(isTopUp: boolean, signal: AbortSignal): Promise<void> {
    const { facts, room = (use) => cacheRoom(readKernelFile, use) } = this.#parts
    const [source, cache] = [leaderToWarmFrom(facts()), this.#cache]
    const shouldContinue = (): boolean =>
      !signal.aborted && !this.#parts.signal.aborted && leaderToWarmFrom(facts())?.name === source?.name
    if (!source || !shouldContinue()) return
    const hot = await this.#fetchHotBlocks(source, isTopUp, signal)
    if (!shouldContinue()) return
    this.#failure = typeof hot === 'string' ? hot : null
    if (typeof hot === 'string') return
    const roomBytes = room({ hasReaders: await this.#hasReaders(), ownBytes: cache.activeBytes })
    const pace = isTopUp ? SWITCHOVER_PACE : NORMAL_PACE
    const loading = { dataDir: facts().dataDir, roomBytes, pace, shouldContinue, signal }
    await cache.load(
      hot,
      isTopUp ? { ...loading, prewarm: (files) => this.#prewarm(files, hot.blockBytes, loading) } : loading,
    )
  }

  /**
   * Loads blocks into shared_buffers. Only the round before a switchover does so: at other times shared_buffers belongs to replay and to the
   * standby's readers.
   */
  async #prewarm(
    files: readonly HotFile[],
    blockBytes: number,
    { shouldContinue, signal }: Pick<LoadOptions, 'shouldContinue' | 'signal'>,
  ): Promise<ReadonlySet<string>> {
    const { sql, clock, log } = this.#parts
    const session = (database?: string): SqlConnection => sql.warmingSession(PREWARM_OPTIONS, database)
    const begun = clock.now()
    const { blocks, complete, obstacles } = await prewarm(files, { clock, session, shouldContinue, signal })
    const tookMs = Math.round(elapsedMs(begun, clock.now()))
    if (blocks > 0)
      log.info(`pg_prewarm has loaded ${bytesText(blocks * blockBytes)} into shared_buffers in ${tookMs} ms`)
    for (const obstacle of obstacles) log.info(`pg_prewarm has left blocks out: ${obstacle}`)
    return complete
  }

  /** Returns the leader's hot blocks, or the reason why there is no list. */
  async #fetchHotBlocks({ name, apiUrl }: Source, isUrgent: boolean, signal: AbortSignal): Promise<HotBlocks | string> {
    const { ask, clock } = this.#parts
    const endpoint = isUrgent ? 'warm?urgent=true' : 'warm'
    const reply = await withBudget(clock, LIST_LIMIT_MS, signal, (budget) =>
      ask(apiUrl, { method: 'GET', endpoint, needsCredentials: true, maxBodyBytes: DOCUMENT_MAX_BYTES }, budget),
    )
    const cannot = `${name} does not list its hot blocks`
    if (reply.kind === 'silent') return `${cannot}: ${reply.reason}`
    if (reply.status === 200) return parseHotBlocks(reply.body) ?? `${cannot}: its answer cannot be understood`
    // Patroni treats an unknown path as a health check.
    if (reply.status === 503 && reply.body.startsWith('{')) return `${cannot}: it runs Patroni`
    return `${cannot}: ${reply.body.slice(0, 300)}`
  }

  /** Whether sessions read from this standby. If that is unknown, it is assumed that they do. */
  async #hasReaders(): Promise<boolean> {
    const { sql, clock, signal } = this.#parts
    // The query gets the agent's signal and not that of the warming round, because an abort would end the connection that the HA cycle uses too.
    const outcome = await sql.query(BLOCKS_READ, [], signal)
    if (outcome.kind !== 'rows') return true
    const [blocks, before, now] = [Number(outcome.rows[0]?.['blocks']), this.#reads, clock.now()]
    const manyAt = before && blocks - before.blocks > FEW_READS ? now : (before?.manyAt ?? null)
    this.#reads = { blocks, manyAt }
    return before === null || (manyAt !== null && elapsedMs(manyAt, now) < READERS_REMEMBERED_MS)
  }
}

interface Source {
  readonly name: string
  readonly apiUrl: string
}

/** Returns the leader whose hot blocks this member should load, or `null` if it is not to be warmed now. */
function leaderToWarmFrom({ name, settings, view, role }: WarmingFacts): Source | null {
  const leader = settings.warmsStandbys && role === 'candidate' && view ? leaderMember(view) : null
  return leader?.data.apiUrl && leader.name !== name ? { name: leader.name, apiUrl: leader.data.apiUrl } : null
}

/** A scheduled switchover does not wait for a last round of warming, so its candidates begin that round in the last cycle that leaves time for it. */
function isSwitchoverNear({ name, settings, view }: WarmingFacts, wallMs: number): boolean {
  const request = view && pendingRequest(view.failover)
  // A request without a candidate may promote any standby, so each of them tops up.
  const at = request?.scheduledAt && (request.candidate ?? name) === name ? parseTimestamp(request.scheduledAt) : null
  const leftMs = ((at && epochMs(at)) ?? 0) - wallMs
  return leftMs > TOP_UP_MS && leftMs <= TOP_UP_MS + settings.loopWaitMs + 1000
}
