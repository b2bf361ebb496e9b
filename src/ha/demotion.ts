import { isDemotedBySwap } from '../cluster/cluster-swap.ts'
import { longAction } from '../cluster/long-action.ts'
import { primaryStopLimitMs, syncMode } from '../cluster/settings.ts'
import { elapsedMs } from '../cluster/time.ts'
import type { StopMode, StopRequest } from '../ports/postgres.ts'
import type { ShutdownPositions } from '../ports/postgres-data.ts'
import { publishShutdownForSwap } from './cluster-swap.ts'
import { endOfShutdown, objectionAfterStop, stopStallLimitMs, successorHasCheckpoint } from './handover.ts'
import type { SuccessorSearch } from './leadership/successors.ts'
import { forgetLease, isLeader } from './lease.ts'
import { releaseLock, renewLock } from './lock.ts'
import type { OwnMember } from './member-key.ts'
import { requestDivergenceCheck } from './recovery/divergence.ts'
import { type RepairScope, repairDivergence } from './recovery/repair.ts'
import { writeLastLsn } from './status.ts'
import { setNames } from './sync/names.ts'
import { chooseUpstream } from './upstream.ts'
import { freshCycle, type StoreReader } from './view-loading.ts'
import { awaitPromotion } from './waiting.ts'
import { whileClientsWait } from './waiting-clients.ts'
import { type Cycle, did, type Ha, holdsLock } from './world.ts'
/** Why and how a primary is stopped (spec ha.md 10.1). */
export type DemotionMode = 'offline' | 'graceful' | 'immediate' | 'immediate-nolock' | 'demote-cluster'

interface Manner {
  readonly stop: StopMode
  readonly checkpoint: boolean
  readonly releases: boolean
  /** Runs beside the loop: takes the cycle's mutex before it touches the leader key. */
  readonly background: boolean
}

const MANNERS: Record<DemotionMode, Manner> = {
  offline: { stop: 'fast', checkpoint: false, releases: false, background: false },
  graceful: { stop: 'fast', checkpoint: true, releases: true, background: true },
  immediate: { stop: 'immediate', checkpoint: false, releases: true, background: false },
  'immediate-nolock': { stop: 'immediate', checkpoint: false, releases: false, background: false },
  'demote-cluster': { stop: 'fast', checkpoint: false, releases: false, background: true },
}

/** How long the others get to take a key that was given back, before this member looks at the cluster again. */
const SUCCESSION_MS = 2000

/** What an operator's request adds to a graceful demotion. */
export interface DemotionTerms {
  readonly limits?: Pick<StopRequest, 'stallLimitMs' | 'checkpointLimitMs' | 'seemsHung'>
  /** No commit may be lost. Where that is not certain after the stop, the lock stays and this is called with the reason. */
  readonly resume?: (because: string) => Promise<void>
}

/**
 * Stops being a primary, lets somebody else become one, and comes back as a standby (spec ha.md 10.2).
 * @returns false when the server could not be stopped: then it is what it was
 */
export async function demote(
  c: Cycle,
  mode: DemotionMode,
  signal: AbortSignal,
  terms: DemotionTerms = {},
): Promise<boolean> {
  const { settings, recovery, lifecycle, postgres, log, clock, fence } = c
  const manner = MANNERS[mode]
  log.info(`Demoting self (${mode})`)
  did(c, 'demote', { mode })
  // Who follows by the archive alone needs all of it, and the server may take its time to hand it over.
  const archives = mode === 'demote-cluster' && (await recovery.isArchiving(signal))
  const wholeCluster = mode === 'demote-cluster'
  const release = new EarlyRelease(c, manner, wholeCluster ? 'checkpoint' : 'previous', terms.resume !== undefined)
  // A standby cluster wants a leader too: whoever has everything may be it while this server comes back.
  // In a swap the lock stays with the one member that certainly has all WAL, for a rollback.
  const swaps = wholeCluster && isDemotedBySwap(settings)
  const publish = ({ checkpoint }: ShutdownPositions): Promise<boolean> =>
    publishShutdownForSwap({ ...c, signal }, checkpoint)
  const mayReleaseEarly = wholeCluster ? !archives && !swaps : manner.releases && manner.stop === 'fast'
  const stopBegun = clock.now()
  const stop = (hook: Pick<StopRequest, 'beforeSignal'>): ReturnType<typeof lifecycle.stop> =>
    lifecycle.stop(
      {
        mode: manner.stop,
        checkpoint: manner.checkpoint || swaps,
        limitMs: archives ? null : primaryStopLimitMs(settings),
        untilFenced: true,
        stallLimitMs: stopStallLimitMs(settings),
        blocksWrites: () => mode === 'graceful' && !release.done,
        ...terms.limits,
        onSafePoint: () => fence.disable(),
        ...(mayReleaseEarly
          ? { onShutdownCheckpoint: (positions: ShutdownPositions) => release.tryNow(positions, signal) }
          : {}),
        ...(swaps ? { onShutdownCheckpoint: publish } : {}),
        ...hook,
      },
      signal,
    )
  // Everything else is urgent, or leaves nobody who can be written to.
  const stopped = await (mode === 'graceful' ? whileClientsWait(c, 'switchover', stop) : stop({}))
  const tookMs = Math.round(elapsedMs(stopBegun, clock.now()))
  did(c, 'stop PostgreSQL', { mode: manner.stop, outcome: stopped, tookMs })
  if (stopped !== 'stopped') {
    // While it may still take writes the key stays, the guard stays, and commits go on waiting for their standbys.
    log.error('PostgreSQL could not be stopped for the demotion')
    return false
  }
  const wanted = (mode === 'graceful' || wholeCluster) && !release.done && !postgres.hasKilledProcesses
  const positions = wanted ? await endOfShutdown(c, signal) : null
  if (terms.resume && !release.done) {
    const objection = await release.withoutLoss(positions, signal)
    if (objection !== null) {
      if (isLeader(c) && !signal.aborted) await terms.resume(objection)
      else postgres.becomes('demoted')
      return true
    }
  }
  postgres.becomes('demoted')
  if (swaps && positions) await publish(positions)
  if (wholeCluster && !release.done) await keepLock(c, positions)
  else forgetLease(c.memory)
  if (manner.releases && !release.done) await release.now(positions?.previous ?? null, signal)
  // The rest needs the data disk. The cycle recovers the server when its processes are gone.
  if (postgres.hasKilledProcesses) return true
  if (release.done) await awaitPromotion(c, SUCCESSION_MS, signal)
  await requestDivergenceCheck(c, signal)
  if (archives) did(c, 'archive the shutdown checkpoint', { archived: await recovery.archiveLatestCheckpoint(signal) })
  else if (wholeCluster) log.info('Not archiving latest checkpoint WAL file. Archiving is not configured.')
  if (syncMode(settings) !== 'off') await setNames(c, null)
  await comeBack(c, mode, signal)
  return true
}

/** The former primary of what is a standby cluster now stays its leader, and says how far it got. */
async function keepLock(
  c: Pick<Cycle, 'view' | 'memory' | 'clock' | 'signal' | 'dcs' | 'fence' | 'journal' | 'log'>,
  positions: ShutdownPositions | null,
): Promise<void> {
  if ((await renewLock(c)) === 'done' && positions) await writeLastLsn(c, positions.checkpoint)
}

type Releaser = SuccessorSearch & OwnMember & Pick<Cycle, 'dcs' | 'mutex'>

/** Gives the leader key away while the stopped server is still archiving, once a successor has everything. */
class EarlyRelease {
  done = false
  readonly #c: Releaser
  readonly #manner: Manner
  /** Which of the two positions counts as the last one. */
  readonly #last: keyof ShutdownPositions
  readonly #isLossless: boolean

  constructor(c: Releaser, manner: Manner, last: keyof ShutdownPositions, isLossless: boolean) {
    this.#isLossless = isLossless
    this.#c = c
    this.#manner = manner
    this.#last = last
  }

  async tryNow(positions: ShutdownPositions, signal: AbortSignal): Promise<boolean> {
    if (this.done) return true
    if (!(await successorHasCheckpoint(this.#c, positions.checkpoint))) return false
    await this.now(positions[this.#last], signal)
    return this.done
  }

  /** After the stop. @returns why the lock stays */
  async withoutLoss(positions: ShutdownPositions | null, signal: AbortSignal): Promise<string | null> {
    const objection = await objectionAfterStop({ ...this.#c, signal }, positions)
    if (objection !== null) return objection
    await this.now(positions?.previous ?? null, signal)
    return this.done ? null : 'the position of the shutdown checkpoint could not be written to the DCS'
  }

  async now(lastLsn: ShutdownPositions['previous'] | null, signal: AbortSignal): Promise<void> {
    const c = this.#c
    const release = async (): Promise<void> => {
      // That position keeps lagging members out of the race if the successor dies.
      const isPublished = lastLsn === null || (await writeLastLsn({ ...c, signal }, lastLsn))
      if (!isPublished && this.#isLossless) return
      this.done = true
      c.postgres.becomes('demoted')
      await releaseLock(c, signal)
    }
    // Cancelled: whoever did that holds the mutex, and decides himself what becomes of the lock.
    await (this.#manner.background ? c.mutex.runUnlessAborted(release, signal) : release())
  }
}

async function comeBack(
  c: RepairScope & StoreReader & Pick<Cycle, 'lifecycle' | 'actions' | 'identity'>,
  mode: DemotionMode,
  signal: AbortSignal,
): Promise<void> {
  const { lifecycle } = c
  if (mode === 'immediate' || mode === 'immediate-nolock' || mode === 'offline') {
    const started = c.actions.begin(longAction('start-after-demotion'), async (begun) => {
      const fresh = mode === 'offline' ? null : await freshCycle(c, begun)
      const upstream = fresh ? chooseUpstream(fresh) : null
      const outcome = await lifecycle.follow({ upstream, role: 'replica', timeoutMs: null, reload: false }, begun)
      return outcome !== 'failed'
    })
    if (started.kind === 'busy')
      c.log.info(`Starting after demotion is left to the next cycle: ${started.running.text}`)
    return
  }
  const fresh = await freshCycle(c, signal)
  if (fresh && (await needsRepair(fresh))) return
  const upstream = fresh ? chooseUpstream(fresh) : null
  const role = mode === 'demote-cluster' && fresh && holdsLock(fresh) ? 'standby_leader' : 'replica'
  await lifecycle.follow({ upstream, role, timeoutMs: null, reload: false }, signal)
}

/** The slot is ours while we demote in the background, so a rewind cannot begin: the next cycle recovers. */
async function needsRepair(c: RepairScope): Promise<boolean> {
  await repairDivergence(c)
  return c.memory.divergence.state === 'needed'
}

/** For work that must end before a demotion, whoever runs it. */
export async function endLongAction(ha: Pick<Ha, 'actions' | 'lifecycle'>): Promise<void> {
  await ha.lifecycle.cancelStart()
  await ha.actions.cancel()
}
