/*
 * pg_rewind assumes that the LSNs in a history file rise from line to line. A PITR to a point before a failover makes them fall (see `withRealEnds`).
 * After such a PITR, pg_rewind can therefore go wrong in two ways for its target, the server that it rewinds:
 *
 * - The target is still on the timeline from before that failover. pg_rewind undoes only what came after the failover. The changes
 *   between the end of the PITR and the failover stay in the pages. pg_rewind exits with 0, and the server may open and stream.
 * - The target's own history has such a PITR, and the rewind has to go back across it. pg_rewind then reads on along the abandoned
 *   timeline, and does not see which pages the target has changed.
 */
import type { Ancestry } from './timeline.ts'

export const MISLED_REWIND = 'pg_rewind would misread the timeline history of a PITR to before a failover'

/** Whether pg_rewind would leave wrong data on `target`. `false` if it finds no common timeline or no fork, because it then changes nothing. */
export function misleadsRewind(target: Ancestry, source: Ancestry): boolean {
  const [own, theirs] = [timelinesOf(target), timelinesOf(source)]
  const firstDifferent = own.findIndex(
    ({ timeline, begin }, i) => timeline !== theirs[i]?.timeline || begin !== theirs[i].begin,
  )
  const lastCommon = (firstDifferent < 0 ? own.length : firstDifferent) - 1
  const ends = [target, source].flatMap(({ history }) => history[lastCommon] ?? [])
  if (ends.length === 0 || target.timeline === source.timeline) return false
  const realFork = Math.min(...ends.map(({ switchpoint }) => switchpoint))
  const assumedFork = Math.min(...ends.map(({ switchpoint, writtenSwitchpoint }) => writtenSwitchpoint ?? switchpoint))
  return (
    assumedFork > realFork ||
    target.history.some(
      ({ switchpoint, writtenSwitchpoint }) => writtenSwitchpoint !== undefined && realFork <= switchpoint,
    )
  )
}

/** Lists a server's timelines as pg_rewind compares them: each with the LSN at which it begins according to the history file. */
function timelinesOf({
  timeline,
  history,
}: Ancestry): readonly { readonly timeline: number; readonly begin: number }[] {
  return [...history, { timeline }].map((leg, i) => ({
    timeline: leg.timeline,
    begin: history[i - 1]?.writtenSwitchpoint ?? history[i - 1]?.switchpoint ?? 0,
  }))
}
