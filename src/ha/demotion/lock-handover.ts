import type { ShutdownPositions } from '../../ports/postgres-data.ts'
import type { SuccessorSearch } from '../leadership/successors.ts'
import { releaseLock } from '../lock/lock.ts'
import type { OwnMember } from '../member-key.ts'
import { writeLastLsn } from '../status.ts'
import type { Cycle } from '../world.ts'
import type { DemotionPlan } from './demotion-plan.ts'
import { objectionAfterStop, successorHasCheckpoint } from './handover.ts'

type Releaser = SuccessorSearch & OwnMember & Pick<Cycle, 'dcs' | 'mutex'>

/** Gives the leader key away in a demotion, at most once. */
export class LockHandover {
  readonly #c: Releaser
  readonly #plan: Pick<DemotionPlan, 'lastPosition' | 'isLongAction'>
  readonly #isLossless: boolean
  #isDone = false

  /** @param isLossless the lock stays unless the DCS has the last position */
  constructor(c: Releaser, plan: Pick<DemotionPlan, 'lastPosition' | 'isLongAction'>, isLossless: boolean) {
    this.#c = c
    this.#plan = plan
    this.#isLossless = isLossless
  }

  get isDone(): boolean {
    return this.#isDone
  }

  /** While the stopped server is still archiving: only if a successor has everything. */
  async atCheckpoint(positions: ShutdownPositions, signal: AbortSignal): Promise<boolean> {
    if (this.#isDone) return true
    if (!(await successorHasCheckpoint(this.#c, positions.checkpoint))) return false
    await this.release(positions, signal)
    return this.#isDone
  }

  /** After the stop. @returns why the lock stays */
  async withoutLoss(positions: ShutdownPositions | null, signal: AbortSignal): Promise<string | null> {
    const objection = await objectionAfterStop({ ...this.#c, signal }, positions)
    if (objection !== null) return objection
    await this.release(positions, signal)
    return this.#isDone ? null : 'the position of the shutdown checkpoint could not be written to the DCS'
  }

  async release(positions: ShutdownPositions | null, signal: AbortSignal): Promise<void> {
    const c = this.#c
    const { lastPosition, isLongAction } = this.#plan
    const lastLsn = positions && lastPosition ? positions[lastPosition] : null
    const release = async (): Promise<void> => {
      // That position keeps lagging members out of the race if the successor dies.
      const isPublished = lastLsn === null || (await writeLastLsn({ ...c, signal }, lastLsn))
      if (!isPublished && this.#isLossless) return
      this.#isDone = true
      c.postgres.becomes('demoted')
      await releaseLock(c, signal)
    }
    // Whoever cancels the action holds the mutex, and decides what becomes of the lock.
    await (isLongAction ? c.mutex.runUnlessAborted(release, signal) : release())
  }
}
