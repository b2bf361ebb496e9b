/**
 * One HA cycle. The agent reads the DCS, gathers the facts, names its situation, and carries out that situation's duty; see `situation/`.
 * Afterwards it does the upkeep that no election depends on, and publishes its member key.
 */

import { EMPTY_VIEW } from '../cluster/keys/view.ts'
import { rememberPreviousLsn } from './local-server.ts'
import { publishMember } from './member-key.ts'
import { type CycleResult, result } from './messages.ts'
import { beginProgressWatch, mustLetLockExpire, watchProgress } from './progress/watch.ts'
import { clearUnreadWalEnd } from './recovery/start.ts'
import { informArchiveWatch } from './retention/archive-need.ts'
import { DUTIES } from './situation/duties.ts'
import { endExpiredState } from './situation/lifetimes.ts'
import { situationOf } from './situation/situation.ts'
import { type Survey, survey, surveyOutage } from './situation/survey.ts'
import { upkeep } from './situation/upkeep.ts'
import { expectsStandbys } from './sync/placeholder.ts'
import { resumeStrictMode } from './sync/step.ts'
import { loadView, newCycle } from './view-loading.ts'
import { dropStaleWait } from './waiting.ts'
import type { Cycle, Ha } from './world.ts'

/** Runs one cycle and journals its result. It holds the agent's mutex meanwhile, so that no two cycles overlap. It never throws. */
export function runCycle(ha: Ha, signal: AbortSignal): Promise<CycleResult> {
  return ha.mutex.run(async () => {
    const { journal, clock } = ha
    const startedAt = clock.now()
    const { wait } = ha.memory
    const outcome = await guarded(ha, () => cycle(ha, signal))
    // `status` shows what the member waits for only as long as each cycle reports that wait anew.
    dropStaleWait(ha, wait)
    const text = ha.memory.settings.paused ? `PAUSE: ${outcome.text}` : outcome.text
    try {
      journal.endCycle({ rule: outcome.rule, text, startedAt, endedAt: clock.now() })
    } catch (error) {
      ha.log.error('The cycle could not be written into the journal', error)
    }
    return { ...outcome, text }
  })
}

async function guarded(ha: Pick<Ha, 'log'>, work: () => Promise<CycleResult>): Promise<CycleResult> {
  try {
    return await work()
  } catch (error) {
    ha.log.error('Unexpected exception', error)
    return result('unexpected')
  }
}

async function cycle(ha: Ha, signal: AbortSignal): Promise<CycleResult> {
  const { memory, sql } = ha
  rememberPreviousLsn(memory)
  ha.alarm.forget()
  sql.forgetObservation()
  beginProgressWatch(ha)
  const view = await loadView(ha, signal)
  const c = newCycle(ha, view ?? EMPTY_VIEW, signal)
  informArchiveWatch(c)
  // The DCS does not answer, or this member's Raft log fails and it must behave as if so.
  if (!view || mustLetLockExpire(ha)) {
    const outcome = await doDuty(c, await surveyOutage(c))
    await watchProgress({ ...ha, signal })
    return outcome
  }
  // The member key is published even after an exception. If it expired, this member would lose its slots and its vote.
  const outcome = await guarded(ha, async () => {
    // A running promotion has already decided whether standbys are expected.
    if (ha.actions.running?.kind !== 'promote') ha.configuration.expectStandbys(expectsStandbys(c))
    const facts = await survey(c)
    const done = await doDuty(c, facts)
    // A request to the DCS has failed in this cycle, which therefore sends it no other.
    if (c.storeFailed) return done
    return (await upkeep(c, facts)) ?? done
  })
  // If the server is still down and its WAL unmeasured, the other members must no longer wait for that measurement.
  clearUnreadWalEnd(memory)
  // The member key is left as it is while fast failover has suspended the server. That server cannot report its timeline, and fast failover needs the
  // one in the key to recognize a successor.
  if (c.storeFailed || ha.fastFailover?.awaitedBeforeResuming()) return outcome
  // A restore or an upgrade suspends `synchronous_mode_strict`. The leader resumes it once it has a synchronous standby.
  await resumeStrictMode(c)
  await publishMember(c, signal)
  await watchProgress(c)
  return outcome
}

/** Names the situation and runs its duty (`does`), unless one of the duty's prior checks (`unless`) ends it with a result. */
async function doDuty(c: Cycle, facts: Survey): Promise<CycleResult> {
  const situation = situationOf(facts)
  endExpiredState(c, facts, situation)
  const { unless = [], does } = DUTIES[situation]
  for (const check of unless) {
    const outcome = await check(c, facts)
    if (outcome) return outcome
  }
  return does(c, facts)
}
