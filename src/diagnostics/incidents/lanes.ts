import type { CycleRecord } from '../../ports/journal.ts'
import type { MemberJournal } from './events.ts'

/** What a member was for a while. `busy`: neither leader nor a healthy follower. Where there is nothing its agent did not run. */
export interface Stretch {
  readonly from: number
  readonly until: number
  readonly part: 'leads' | 'follows' | 'busy'
}

/** Cycles are ten seconds apart; a member that was silent for longer had no agent, or no time. */
const GAP_MS = 45_000

const LEADS = [
  'leader-with-lock',
  'standby-leader-with-lock',
  'acquired-lock',
  'failsafe-primary',
  'paused-primary-without-lock',
]
const FOLLOWS = ['following-leader', 'following-standby-leader', 'no-action', 'old-standby-leader']

/** How a member spent the time since then, by its own journal, oldest first. */
export function laneOf({ records }: MemberJournal, sinceMs: number): readonly Stretch[] {
  const lane: Stretch[] = []
  for (const record of records) {
    const part = partOf(record)
    const last = lane.at(-1)
    const from = last && record.at - last.until <= GAP_MS ? last.until : Math.max(sinceMs, record.at)
    if (record.until < sinceMs || record.until < from) continue
    if (last?.part === part && from === last.until) lane[lane.length - 1] = { ...last, until: record.until }
    else lane.push({ from, until: record.until, part })
  }
  return lane
}

function partOf({ rule }: CycleRecord): Stretch['part'] {
  return LEADS.includes(rule) ? 'leads' : FOLLOWS.includes(rule) ? 'follows' : 'busy'
}
