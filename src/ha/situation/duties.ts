// The table of duties: for each situation that a member can be in, what the agent does in this cycle. The cycle determines the situation
// (situation.ts) and runs that row.

import { leaderMember } from '../../cluster/keys/view.ts'
import { later } from '../../cluster/time.ts'
import { continueBootstrap } from '../bootstrap/bootstrap.ts'
import { handleUnusableData } from '../bootstrap/directory.ts'
import { demoteToStandbyLeader, stopDeposedPrimary, toleratePrimary } from '../demotion/step-down.ts'
import { failOverIfFaster } from '../failures/crash-failover.ts'
import { resignAfterFailedStart, waitOrFailOver } from '../failures/starting.ts'
import { awaitDiskSpace, failOverAtOnce, startInPlace, waitForKilledProcesses } from '../failures/stopped-leader.ts'
import {
  awaitDcs,
  endStallWithoutDcs,
  endWritesWithoutDcs,
  leadByConsent,
  leadWithinLease,
} from '../failures/store-outage.ts'
import { armFenceOrStepDown, handOverIfDue, releaseLockInPause, serveAsPrimary, watchLongAction } from '../leader.ts'
import { waitForNextCycle } from '../leadership/election.ts'
import { armFence } from '../lease/lease.ts'
import { type CycleResult, result } from '../messages.ts'
import { watchPromotion } from '../promotion/passing-on.ts'
import { seekPromotion } from '../promotion/promotion.ts'
import { followRemotePrimary } from '../promotion/standby-leader.ts'
import { followLeader } from '../recovery/follow.ts'
import { releaseLockForManualRecovery } from '../recovery/manual-recovery.ts'
import { leaveStopped, rejoin } from '../recovery/rejoin.ts'
import { rejoinPartner, stayClosed } from '../site/site.ts'
import type { Cycle } from '../world.ts'
import type { Situation } from './situation.ts'
import type { Survey } from './survey.ts'

const PROMOTION_POLL_MS = 1000

/** `facts` is what the cycle has found about the server, the lock and the role. */
type Step<Outcome> = (c: Cycle, facts: Survey) => Promise<Outcome> | Outcome

interface Duty {
  /** The situation and the duty in words, for the manual. */
  readonly says: string
  /** Checks that run first, in order. If one returns a result, that ends the duty, and `does` is not run. */
  readonly unless?: readonly Step<CycleResult | null>[]
  readonly does: Step<CycleResult>
}

export const DUTIES: Readonly<Record<Situation, Duty>> = {
  primary: {
    says: 'The member has the lock and its server takes writes. The agent reconciles synchronous replication and the `history` key.',
    unless: [handOverIfDue, armFenceOrStepDown],
    does: serveAsPrimary,
  },
  following: {
    says: 'The server is a standby without the lock. The agent points it at its upstream, and rewinds it if it has diverged.',
    does: followLeader,
  },
  elected: {
    says: 'The member has the lock and its server is still a standby. The agent promotes it as soon as that is safe.',
    unless: [handOverIfDue],
    does: seekPromotion,
  },
  promoting: {
    says: 'The server was told to promote and still replays WAL. The agent ends the sessions that block the replay.',
    unless: [handOverIfDue, armFenceOrStepDown],
    does: watchPromotion,
  },
  deposed: {
    says: 'The server takes writes, or is about to, without the lock. The agent stops it, which prevents split-brain.',
    does: stopDeposedPrimary,
  },
  'primary cut off': {
    says: 'The DCS does not answer, and the server takes writes. The agent demotes it before its lease ends, unless failsafe mode keeps it. That mode keeps no stalled primary that the others can replace.',
    unless: [endStallWithoutDcs, leadByConsent, leadWithinLease],
    does: endWritesWithoutDcs,
  },
  'cut off': {
    says: 'The DCS does not answer, and the server takes no writes or the cluster is paused. The agent leaves the server as it is.',
    does: awaitDcs,
  },
  suspended: {
    says: 'The member has the lock, and fast failover keeps its server suspended until the other members have answered. The agent renews the lease meanwhile.',
    does: async (c) => {
      // A restarted agent has to take the lease guard over, which would otherwise kill the server when the old lease ends.
      await armFence(c)
      return result('suspended', c.fastFailover?.awaitedBeforeResuming() ?? 'the other members')
    },
  },
  undecided: {
    says: 'The election is put off, or the lock has changed hands during this cycle. The agent waits for the next cycle.',
    does: waitForNextCycle,
  },
  'busy leader': {
    says: 'A long action runs on the member with the lock. The agent ends it only for a failover.',
    does: watchLongAction,
  },
  busy: {
    says: 'A long action runs on a member without the lock. The member takes no part in an election until it ends.',
    does: (c, { action, lock }) => {
      if (lock === 'free') c.log.info('not healthy enough for leader race')
      // A rewind or copy from a silent source is cancelled when the view shows a new primary. A leader whose role is still `replica` is being
      // promoted. No DCS event announces the end of that, so this member polls.
      if (!c.postgres.isAlive() && leaderMember(c.view)?.data.role === 'replica')
        c.alarm.set(later(c.clock.now(), PROMOTION_POLL_MS))
      return result('action-in-progress', action?.text ?? '')
    },
  },
  'stopped leader': {
    says: 'The member has the lock and its server is down. The agent fails over, starts it on its timeline, or starts it as a standby to promote it again.',
    // The first check fails over if that ends the outage sooner than crash recovery, which has not begun yet (`null`). The second does so if
    // `primary_start_timeout` is 0, or if the server exited during its promotion.
    unless: [(c) => failOverIfFaster(c, null), failOverAtOnce, awaitDiskSpace, startInPlace],
    does: rejoin,
  },
  stopped: {
    says: 'The server is down on a member without the lock. The agent repairs its data if they have diverged, and starts it as a standby.',
    does: rejoin,
  },
  'starting leader': {
    says: 'The member has the lock and its server is starting. The agent fails over after `primary_start_timeout`.',
    does: waitOrFailOver,
  },
  'failed leader': {
    says: 'The member has the lock, and its server is down again after a start. The agent releases the lock.',
    does: resignAfterFailedStart,
  },
  'failed to start': {
    says: 'The server is down again after a start. The agent tries again in a later cycle.',
    does: (c) => c.fence.disable().then(() => result('start-failed')),
  },
  unkillable: {
    says: 'Killed processes hang in I/O. The agent keeps away from the data directory, and releases the lock if another member can lead.',
    does: waitForKilledProcesses,
  },
  'without data': {
    says: 'The data directory is empty, unreadable or foreign. The agent fills an empty one, and leaves any other as it is.',
    does: (c, { obstacle }) => (obstacle ? handleUnusableData(c, obstacle) : result('unexpected')),
  },
  'site closed': {
    says: 'The site has returned, and its partner site was promoted or may have been. The agent keeps PostgreSQL down and releases the lock, which prevents split-brain.',
    does: stayClosed,
  },
  'rejoining site': {
    says: 'After `demote-cluster --rejoin` the member is not in `standby_cluster.rejoined` yet. The agent stops its server, sets its data aside, and adds its name.',
    does: rejoinPartner,
  },
  bootstrapping: {
    says: 'The member is creating a new cluster. The agent takes the next step, or gives way to an existing cluster.',
    does: continueBootstrap,
  },
  'standby leader': {
    says: 'The member has the lock of a standby cluster. The agent points its server at the remote primary.',
    unless: [handOverIfDue],
    does: followRemotePrimary,
  },
  'misplaced primary': {
    says: 'The member has the lock of a standby cluster, but its server takes writes. Outside a pause the agent demotes it.',
    unless: [handOverIfDue],
    does: demoteToStandbyLeader,
  },
  'stopped in a pause': {
    says: 'The server is down in a pause. The agent releases the lock, and leaves the server stopped.',
    does: leaveStopped,
  },
  'manual recovery': {
    says: 'The server is in a recovery that the agent did not start. The agent releases the lock, and changes nothing until the recovery ends.',
    does: releaseLockForManualRecovery,
  },
  'idle lock': {
    says: 'The member has the lock in a pause, but its server is a standby. The agent releases the lock, unless a request names this member.',
    does: releaseLockInPause,
  },
  'unlocked primary': {
    says: 'The server takes writes without the lock in a pause. The agent leaves it running, and warns if the leader is a primary too.',
    does: toleratePrimary,
  },
}
