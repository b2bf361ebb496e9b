/* Orders the sessions that `GET /activity` reports, so that a DBA sees first which session blocks the others. */
import { namesText, spanText } from '../../../cluster/text/quantities.ts'
import { reader } from '../../../cluster/text/schema.ts'
import { Activity, type BackendUse, type Session } from '../../../ports/activity.ts'
import { type TreeEntry, treesOf } from './trees.ts'

export const readActivity = reader(Activity)

/**
 * A session counts as busy from this share of a CPU on. Smaller shares do not reorder the rows, or the rows would jump with every sample. The limit
 * is low, because on an overloaded host no backend gets much more.
 */
const BUSY_CPU = 0.02

export function isBusy({ cpu }: BackendUse): boolean {
  return (cpu ?? 0) >= BUSY_CPU
}

export function busiestFirst<T extends BackendUse>(all: readonly T[]): readonly T[] {
  const weight = (one: T): number => (isBusy(one) ? (one.cpu ?? 0) : 0)
  return all.toSorted((a, b) => weight(b) - weight(a))
}

/** The sessions that block the most others come first, each followed by the sessions that wait for it. The busy sessions come next. */
export function waitingOrder(sessions: readonly Session[]): readonly TreeEntry<Session>[] {
  const pids = new Set(sessions.map(({ pid }) => pid))
  // A session with several blockers is listed under the first, and its text names the others.
  const firstBlocker = ({ blockedBy }: Session): number | null => blockedBy.find((pid) => pids.has(pid)) ?? null
  const trees = treesOf(busiestFirst(sessions), ({ pid }) => pid, firstBlocker)
  return trees.toSorted((a, b) => b.length - a.length).flat()
}

/** `waits for 4711 and 4802 (Lock: transactionid), for 13 min` */
export function sessionStateText({ state, forMs, waitsFor, blockedBy, transactionMs }: Session): string {
  const since = `for ${spanText(forMs)}`
  if (blockedBy.length > 0) return `waits for ${namesText(blockedBy.map(String))} (${waitsFor}), ${since}`
  if (waitsFor !== null && state === 'active') return `active ${since}, now waits (${waitsFor})`
  // The age of the transaction is added only if it differs from the time in the present state.
  const whole = transactionMs === null ? '' : spanText(transactionMs)
  const open = whole === '' || whole === spanText(forMs) ? '' : `, transaction ${whole}`
  return `${state} ${since}${open}`
}

/** Returns the command that terminates a session, but only if it is idle in a transaction and blocks others (`below` counts them). */
export function terminateCommand({ item: { pid, state }, below }: TreeEntry<Session>): string | null {
  const isIdle = state.startsWith('idle in transaction')
  return below > 0 && isIdle ? `SELECT pg_terminate_backend(${pid})` : null
}
