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
  // It is told with what came of it.
  if (event.kind === 'saw') return event.what !== 'REST request'
  if (event.kind !== 'asked') return true
  // How far each member was is told where it was considered.
  if (event.what.startsWith('status of')) return false
  return event.what !== 'renew lock' || event.detail.answer !== 'done'
}
