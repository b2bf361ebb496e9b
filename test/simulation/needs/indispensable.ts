/** The only calls for which a failover may wait. Where another member can do the same job, the failover must still end. */
import { LOOP_WAIT_MS, TTL_MS } from './setups.ts'
import type { Trial } from './trial.ts'

/** What a member needs a call for. A standby has to `confirm` the new primary's commits, and to `be known` to a stalled one that is to `hand over`. */
type Job = 'lead' | 'confirm' | 'count votes' | 'be known' | 'hand over'

export interface Need {
  readonly calls: readonly string[]
  readonly jobs: readonly Job[]
  readonly because: string
  /** A winner without the call has to release the lock, which a returning old primary would need. It may take it again after this time. */
  readonly retakesAfterMs?: number
  /** The cycle hangs or only logs the failure, so no member shows a wait or a problem for it. */
  readonly isUnreported?: true
}

const DISK: Need = {
  calls: ['dataDirectory.inspect'],
  jobs: ['lead', 'confirm'],
  because: 'a server cannot commit without its disk',
  isUnreported: true,
}

/** This wait protects no commit. It is a choice: on shared storage that hangs, killing the primary would only prolong the outage. */
const NO_SUCCESSOR = 'a stalled primary is killed only for a successor that has shown that its own disk works'

const NEEDS: readonly Need[] = [
  DISK,
  {
    calls: ['dcs.load'],
    jobs: ['lead', 'confirm'],
    because: 'only the DCS says which member leads',
    isUnreported: true,
  },
  {
    calls: ['dcs.acquire', 'dcs.renew'],
    jobs: ['lead'],
    because: 'without the lock there could be two primaries',
    isUnreported: true,
  },
  {
    calls: ['sql.identifyTimeline', 'dcs.writeStatus'],
    jobs: ['lead'],
    because: 'a timeline that is not reserved could be used twice',
  },
  {
    calls: ['configuration.setSynchronousStandbyNames'],
    jobs: ['lead', 'confirm'],
    because: 'without a change of its configuration, a server can neither name its standbys nor follow another',
  },
  { calls: ['dcs.writeSync'], jobs: ['lead'], because: 'the next election must know which members have all commits' },
  { calls: ['sql.observe'], jobs: ['lead'], because: 'a standby with an unknown WAL position may lack commits' },
  {
    calls: ['fence.activate'],
    jobs: ['lead'],
    because: 'the configuration requires a watchdog',
    retakesAfterMs: LOOP_WAIT_MS,
  },
  { calls: ['lifecycle.promote'], jobs: ['lead'], because: 'only a promotion makes a primary' },
  {
    calls: ['configuration.recoveryDifference', 'lifecycle.follow', 'dcs.touchMember'],
    jobs: ['confirm'],
    because: 'strict mode needs a known member that streams from the new primary',
    retakesAfterMs: TTL_MS,
  },
  { calls: ['lifecycle.stop'], jobs: ['hand over'], because: 'a server that has not stopped may take writes' },
  {
    calls: ['dcs.release'],
    jobs: ['hand over'],
    because: 'the lock lasts as long as the session of its agent',
    isUnreported: true,
  },
  { calls: ['peers.probe', 'peers.statuses'], jobs: ['hand over'], because: NO_SUCCESSOR },
  { calls: ['dcs.touchMember'], jobs: ['be known'], because: NO_SUCCESSOR },
  {
    calls: ['peers.statuses'],
    jobs: ['count votes'],
    because: 'only the other voter knows whether it has more commits',
  },
]

/** Whether the trial leaves no member that could do the job. */
function leavesNone(job: Job, { target, setup: { loss, mode } }: Trial): boolean {
  // After a crash of its postmaster, the old primary returns as a standby with all commits.
  const isOldGone = loss !== 'postmaster'
  switch (job) {
    case 'lead':
      return target === 'all' || (target === 'winner' && mode === 'sync' && isOldGone)
    case 'confirm':
      return mode === 'quorum' && (target === 'all' || (target !== 'old' && isOldGone))
    case 'count votes':
      return mode === 'quorum' && target === 'all'
    case 'be known':
      return loss === 'disk' && target === 'all'
    case 'hand over':
      return loss === 'disk' && (target === 'all' || target === 'old')
  }
}

/** @returns `null` if the failover has to end without the call */
export function indispensableIn(trial: Trial): Need | null {
  const { call, way, failure } = trial
  const needs = way === 'hangs' && failure.hang === 'file' ? [DISK] : NEEDS.filter(({ calls }) => calls.includes(call))
  return needs.find(({ jobs }) => jobs.some((job) => leavesNone(job, trial))) ?? null
}
