/** The only calls for which a failover may wait. Where another member can do the same job, the failover must still end. */
import type { Trial } from './trial.ts'

/** A member may need a call to `lead`, to `confirm` the commits of a new primary, or to `hand over` as the old primary. */
type Job = 'lead' | 'confirm' | 'hand over'

interface Need {
  readonly calls: readonly string[]
  readonly jobs: readonly Job[]
  readonly because: string
}

const DISK: Need = {
  calls: ['dataDirectory.look'],
  jobs: ['lead', 'confirm'],
  because: 'a server cannot commit without its disk',
}

const NEEDS: readonly Need[] = [
  DISK,
  { calls: ['dcs.load'], jobs: ['lead', 'confirm'], because: 'only the DCS says which member leads' },
  { calls: ['dcs.acquire', 'dcs.renew'], jobs: ['lead'], because: 'without the lock there could be two primaries' },
  {
    calls: ['sql.identifyTimeline', 'dcs.writeStatus'],
    jobs: ['lead'],
    because: 'a timeline that is not reserved could be used twice',
  },
  {
    calls: ['dcs.writeSync', 'configuration.setSynchronousStandbyNames'],
    jobs: ['lead'],
    because: 'commits must wait for the standbys that the sync key names',
  },
  { calls: ['sql.observe'], jobs: ['lead'], because: 'a standby with an unknown WAL position may lack commits' },
  { calls: ['fence.activate'], jobs: ['lead'], because: 'the configuration requires a watchdog' },
  { calls: ['lifecycle.promote'], jobs: ['lead'], because: 'only a promotion makes a primary' },
  {
    calls: ['configuration.recoveryDifference', 'lifecycle.follow', 'dcs.touchMember'],
    jobs: ['confirm'],
    because: 'strict mode needs a known member that streams from the new primary',
  },
  { calls: ['lifecycle.stop'], jobs: ['hand over'], because: 'a server that has not stopped may take writes' },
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
    case 'hand over':
      return loss === 'disk' && (target === 'all' || target === 'old')
  }
}

/** @returns `null` if the failover has to end without the call */
export function whyIndispensable(trial: Trial): string | null {
  const { call, way, failure, setup, target } = trial
  if (call === 'peers.statuses' && setup.mode === 'quorum' && target === 'all')
    return 'only the other voter knows whether it has more commits'
  const needs = way === 'hangs' && failure.hang === 'file' ? [DISK] : NEEDS.filter(({ calls }) => calls.includes(call))
  return needs.find(({ jobs }) => jobs.some((job) => leavesNone(job, trial)))?.because ?? null
}
