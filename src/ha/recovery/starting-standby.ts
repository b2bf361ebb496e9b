/* A standby may be unable to open until it gets more WAL. So it has to follow a new leader, or be rewound, while it still starts. */

import { leaderMember } from '../../cluster/keys/view.ts'
import { elapsedMs, later } from '../../cluster/time.ts'
import { setStartCheckedAt } from '../data/divergence.ts'
import { chooseUpstream } from '../upstream.ts'
import { type Cycle, holdsLock } from '../world.ts'

type StartScope = Pick<Cycle, 'view' | 'memory' | 'clock' | 'signal' | 'postgres' | 'recovery'>

/** Most starts succeed or fail within this time, and are not disturbed. */
const USUAL_START_MS = 2000
const CHECK_EVERY_MS = 5000

/**
 * If a starting standby needs another upstream, or is on another timeline than its leader, this ends the long action
 * that waits for the start. The next cycle can then make the standby follow.
 */
export async function endStartWaitIfUpstreamMoved(
  c: StartScope & Pick<Cycle, 'name' | 'settings' | 'identity' | 'actions' | 'alarm' | 'configuration' | 'lifecycle'>,
): Promise<void> {
  const { postgres, lifecycle } = c
  if (postgres.state !== 'starting' || postgres.role !== 'replica' || !postgres.isAlive()) return
  const kind = c.actions.running?.kind
  if (holdsLock(c) || c.memory.bootstrap.active || kind === 'upgrade' || kind === 'wait-for-disk') return
  const upstream = chooseUpstream(c)
  if (!upstream) return
  const differs = (await c.configuration.recoveryDifference(upstream, c.signal)) !== 'none'
  if (!differs && !(await startsOnAnotherTimeline(c))) return
  const due = later(postgres.stateSince, USUAL_START_MS)
  if (c.clock.now() < due) c.alarm.set(due)
  else lifecycle.endStartWait()
}

/**
 * Whether a starting standby is on another timeline than its leader. The check runs only every few seconds, because cycles follow each other
 * quickly during a start.
 */
export async function startsOnAnotherTimeline(c: StartScope): Promise<boolean> {
  const { postgres, memory } = c
  const leaderTimeline = leaderMember(c.view)?.data.timeline ?? null
  if (postgres.state !== 'starting' || leaderTimeline === null) return false
  const now = c.clock.now()
  if ([postgres.stateSince, memory.divergence.startCheckedAt].some((at) => elapsedMs(at, now) < CHECK_EVERY_MS))
    return false
  setStartCheckedAt(memory, now)
  const local = await c.recovery.localPosition(c.signal)
  return local !== null && local.timeline !== leaderTimeline
}
