/**
 * A server that takes writes without the leader lock is a second primary, or soon will be. These duties stop it, turn it into the leader of a standby
 * cluster, or in a pause leave it to the DBA.
 */
import { isNofailover } from '../../cluster/keys/tags.ts'
import { leaderMember } from '../../cluster/keys/view.ts'
import { longAction } from '../../cluster/reports/long-action.ts'
import { beginOrBusy } from '../long-action.ts'
import { type CycleResult, result } from '../messages.ts'
import type { Facts } from '../situation/situation.ts'
import type { Survey } from '../situation/survey.ts'
import type { Cycle } from '../world.ts'
import { demote } from './demotion.ts'
import { stepDown } from './step-down.ts'

/** Stops a server that takes writes, or is about to, although this member does not have the lock. */
export async function stopDeposedPrimary(c: Cycle, { server, lock, action }: Survey): Promise<CycleResult> {
  // Only the `pre_promote` script runs so far, and the server can stay up as a standby.
  if (c.memory.promotion.prePromote === 'running') {
    c.actions.abort()
    return result('promotion-cancelled-lock-lost')
  }
  if (action) {
    c.log.info(`The leader lock was lost during '${action.text}', so the primary is demoted`)
    await stepDown(c, 'lock lost during a long action')
    return result('lock-lost-during-action', action.text)
  }
  // The server is still starting, and would take writes once it is up.
  if (server === 'opening') {
    await stepDown(c, 'lock lost while starting')
    return result('lock-lost-while-starting')
  }
  const outcome = whyDeposed(c, lock)
  // The cluster has been turned into a standby cluster, so the primary is demoted as part of that change, unless its renewal was refused.
  if (c.settings.standbyCluster && lock !== 'lost') return beginClusterDemotion(c, outcome)
  await stepDown(c, 'lock not held')
  return outcome
}

function whyDeposed(c: Pick<Cycle, 'identity' | 'settings'>, lock: Facts['lock']): CycleResult {
  if (lock === 'lost') return result('demoted-renewal-refused')
  if (lock === 'beaten') return result('demoted-race-lost')
  if (lock === 'stood back')
    return result(isNofailover(c.identity().tags) ? 'demote-not-allowed' : 'demote-not-healthiest')
  return result(c.settings.standbyCluster ? 'not-primary-in-standby-cluster' : 'demote-no-lock')
}

/** The cluster is configured as a standby cluster, so the primary that has the lock must begin to follow the remote primary. */
export function demoteToStandbyLeader(c: Cycle, facts: Facts): CycleResult {
  return facts.isPaused ? toleratePrimary(c, facts) : beginClusterDemotion(c, result('not-primary-following-remote'))
}

function beginClusterDemotion(c: Cycle, outcome: CycleResult): CycleResult {
  return beginOrBusy(c, longAction('demote-cluster'), outcome, (signal) => demote(c, 'demote-cluster', signal))
}

/** Leaves the primary running. In a pause the DBA decides which of two primaries stays, and has to know that there are two. */
export function toleratePrimary(c: Pick<Cycle, 'name' | 'view' | 'log' | 'postgres'>, { role }: Facts): CycleResult {
  const leader = leaderMember(c.view)
  if (leader?.data.role === 'primary' && leader.name !== c.name)
    c.log.warning(`${leader.name} has the lock and is a primary too: what is written here, it does not have`)
  if (role === 'primary') c.postgres.setRole('primary')
  return result('paused-primary-without-lock')
}
