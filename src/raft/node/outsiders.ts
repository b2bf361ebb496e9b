import { elapsedMs, type Instant } from '../../cluster/time.ts'
import type { Clock } from '../../ports/clock.ts'
import { memberIds } from '../core/membership.ts'
import { addressOf } from '../replica/identity.ts'
import type { MembershipReport } from './requests.ts'

/** How long a member with the log of another group is remembered. As long as it runs, it asks again every few seconds. */
const REMEMBERED_MS = 60_000
const REMEMBERED_MAX = 32

/**
 * Whether two members have logs of different groups. All groups count indexes and terms from 1, so Raft itself would take one log for the other. If
 * either member has no group ID, their memberships are compared: node IDs are random, so an ID that is in both memberships proves a common history.
 */
export function areOfDifferentGroups(one: MembershipReport, other: MembershipReport): boolean {
  if (one.group !== null && other.group !== null) return one.group !== other.group
  const ours = memberIds(one)
  const theirs = memberIds(other)
  return ours.length > 0 && theirs.length > 0 && !ours.some((id) => theirs.includes(id))
}

/** Members that have lately come to this one with the log of another group. */
export class Outsiders {
  readonly #clock: Clock
  readonly #heardAt = new Map<string, Instant>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Records what a member has reported about itself. @returns whether `other` has the log of another group */
  recordIfOtherGroup(own: MembershipReport, other: MembershipReport): boolean {
    const address = addressOf(other.id)
    const isOutsider = areOfDifferentGroups(own, other)
    this.#heardAt.delete(address)
    if (isOutsider && this.addresses().length < REMEMBERED_MAX) this.#heardAt.set(address, this.#clock.now())
    return isOutsider
  }

  /** Forgets a member that has turned out to belong to this group. That happens with the member on which `matriarchctl recover` founded the group. */
  forget(address: string): void {
    this.#heardAt.delete(address)
  }

  addresses(): readonly string[] {
    const now = this.#clock.now()
    for (const [address, at] of this.#heardAt) if (elapsedMs(at, now) > REMEMBERED_MS) this.#heardAt.delete(address)
    return [...this.#heardAt.keys()].sort()
  }
}
