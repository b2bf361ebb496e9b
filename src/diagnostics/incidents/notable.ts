import { isMemberAsked } from '../../cluster/reports/journal-event.ts'
import { isStep, type JournalEvent } from './events.ts'

/**
 * `matriarchctl why` builds the timeline of an incident from the members' journals. This file separates the events worth showing from the routine
 * ones. It also derives a member's role from the rule that ended its cycle, which the journal records as an event of the kind `result`.
 */

/** The cycle results of a healthy member. */
const HEALTHY_RULES = [
  'leader-with-lock',
  'following-leader',
  'no-action',
  'following-standby-leader',
  'standby-leader-with-lock',
]
const ROUTINE_RESULTS = [...HEALTHY_RULES, 'kept-lock-during-action', 'action-in-progress', 'unended', 'shutdown']

/** Whether the event is the result of a cycle in which the member led or followed without a fault. */
export function isHealthyCycleResult({ kind, what }: JournalEvent): boolean {
  return kind === 'result' && HEALTHY_RULES.includes(what)
}

/** Whether an event gets a line of its own in an incident's timeline. */
export function isNotable(event: JournalEvent): boolean {
  if (event.kind === 'result') return !ROUTINE_RESULTS.includes(event.what)
  if (isStep(event, 'saw', 'last leader')) return event.detail.hasKey !== true
  // A REST request and the step `commits wait for a standby` get no line, because they are only mentioned in the description of other events.
  if (event.kind === 'saw') return event.what !== 'REST request' && event.what !== 'commits wait for a standby'
  if (event.kind !== 'asked') return true
  // The `considered` events already show each member's WAL position.
  if (isMemberAsked(event)) return false
  return event.what !== 'renew lock' || event.detail.answer !== 'done'
}

const LEADER_RULES = [
  'leader-with-lock',
  'standby-leader-with-lock',
  'acquired-lock',
  'promote-by-acquiring',
  'promote-with-lock',
  'standby-leader-by-acquiring',
  'standby-leader-had-lock',
  'failsafe-primary',
  'paused-primary-without-lock',
]
const REPLICA_RULES = ['following-leader', 'following-standby-leader', 'no-action', 'old-standby-leader']

/** Returns a member's role in a cycle that ended with this rule. `busy` is neither a leader nor a healthy replica. */
export function roleInCycle({ rule }: { readonly rule: string }): 'leads' | 'follows' | 'busy' {
  return LEADER_RULES.includes(rule) ? 'leads' : REPLICA_RULES.includes(rule) ? 'follows' : 'busy'
}

/** Whether the member was a healthy replica in the cycle before this event. */
export function wasFollowing({ previous }: JournalEvent): boolean {
  return previous !== undefined && roleInCycle(previous) === 'follows'
}
