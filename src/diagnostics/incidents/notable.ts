import type { JournalEvent } from './events.ts'

/** Rules of a member at which all is well. */
const QUIET_RULES = ['leader-with-lock', 'following-leader', 'no-action', 'following-standby-leader']
const QUIET_RESULTS = [
  ...QUIET_RULES,
  'standby-leader-with-lock',
  'kept-lock-during-action',
  'action-in-progress',
  'unended',
  'shutdown',
]

export function isWell({ kind, what }: JournalEvent): boolean {
  return kind === 'result' && QUIET_RULES.includes(what)
}

/** Whether an event is told as a step of its own. */
export function isNotable(event: JournalEvent): boolean {
  if (event.kind === 'result') return !QUIET_RESULTS.includes(event.what)
  // These are told with what came of them.
  if (event.kind === 'saw') return event.what !== 'REST request' && event.what !== 'commits wait for a standby'
  if (event.kind !== 'asked') return true
  // How far each member was is told where it was considered.
  if (event.what.startsWith('status of')) return false
  return event.what !== 'renew lock' || event.detail.answer !== 'done'
}

const LEADS = [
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
const FOLLOWS = ['following-leader', 'following-standby-leader', 'no-action', 'old-standby-leader']

/** What a member was in a cycle that ended by this rule. */
export function partOf({ rule }: { readonly rule: string }): 'leads' | 'follows' | 'busy' {
  return LEADS.includes(rule) ? 'leads' : FOLLOWS.includes(rule) ? 'follows' : 'busy'
}

/** In the cycle before this event, its member was a replica at which all was well. */
export function wasFollowing({ previous }: JournalEvent): boolean {
  return previous !== undefined && partOf(previous) === 'follows'
}
