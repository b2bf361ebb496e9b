/*
 * Everything that a member does on a timer is a duty with a deadline on one clock, which counts ticks. A duty without a deadline does
 * not apply, and a change of role replaces all deadlines, so none outlives the role that set it.
 *
 * Deadlines decide only when something is tried. No commit and no read depends on them for its safety.
 */

/**
 * A member that does not lead has only `campaign`, which starts an election. A leader abandons an overdue transfer of its leadership
 * (`end-transfer`), steps down unless it has heard from a majority (`check-majority`), and sends heartbeats. If several duties are due, they run in
 * this order.
 */
const DUTIES = ['campaign', 'end-transfer', 'check-majority', 'heartbeat'] as const

export type Duty = (typeof DUTIES)[number]

export type Deadlines = { readonly [D in Duty]?: number | undefined }

/** @param grace the number of ticks by which the deadline of a campaign is postponed */
export function dueDuties(deadlines: Deadlines, now: number, grace: number): Duty[] {
  return DUTIES.filter((duty) => (deadlines[duty] ?? Infinity) + (duty === 'campaign' ? grace : 0) <= now)
}

/** Postpones by one tick the deadlines by which followers must answer. It is for a tick in which the leader could send them nothing. */
export function postponeFollowerDeadlines(deadlines: Deadlines): Deadlines {
  const moved = { ...deadlines }
  for (const duty of ['end-transfer', 'check-majority'] as const) if (moved[duty] !== undefined) moved[duty] += 1
  return moved
}
