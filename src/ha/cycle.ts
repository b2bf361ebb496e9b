/**
 * One HA cycle. The agent reads the DCS, gathers the facts, names its situation, and carries out that situation's duty; see `situation/`.
 * Afterwards it does the upkeep that no election depends on, and publishes its member key.
 */
import { isStarting } from '../cluster/instance.ts'
import { EMPTY_VIEW, isSystemIdentifier, memberNamed } from '../cluster/keys/view.ts'
import { beginCycle } from './local-server.ts'
import { type OwnMember, publishMember } from './member-key.ts'
import { type CycleResult, result } from './messages.ts'
import { restartForLostMemory } from './progress/lost-memory.ts'
import { beginProgressWatch, watchProgress } from './progress/watch.ts'
import { rebuildIfWalIsGone } from './rebuild/rebuild.ts'
import { reconnectAfterRestart } from './reconnect.ts'
import { forgetDivergence } from './recovery/divergence.ts'
import { settleWalOnDisk } from './recovery/start.ts'
import { scheduledRestart } from './requests/scheduled-restart.ts'
import { copyMissingSlots } from './retention/slots.ts'
import { DUTIES } from './situation/duties.ts'
import { endExpiredState } from './situation/lifetimes.ts'
import { type Facts, situationOf } from './situation/situation.ts'
import { type Survey, survey } from './situation/survey.ts'
import { resumeStrictMode } from './sync/suspension.ts'
import { loadView, newCycle, reloadView, type StoreReader, takeResumed } from './view-loading.ts'
import { type Cycle, type Ha, holdsLock, inStore } from './world.ts'

/** Without the DCS no other fact changes the situation, and gathering them would use up the rest of the lease. */
const NO_DCS: Facts = { lock: 'unknown', server: 'running', role: 'standby', isPaused: false, isStandbyCluster: false }

/** Runs under the mutex, and never throws. */
export function runCycle(ha: Ha, signal: AbortSignal): Promise<CycleResult> {
  return ha.mutex.run(async () => {
    const { journal, clock } = ha
    const startedAt = clock.now()
    const outcome = await guarded(ha, () => cycle(ha, signal))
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
  beginCycle(memory)
  ha.alarm.forget()
  sql.forgetObservation()
  beginProgressWatch(ha)
  const view = await loadView(ha, signal)
  const c = newCycle(ha, view ?? EMPTY_VIEW, signal)
  if (!view) {
    const outcome = await doDuty(c, NO_DCS)
    await watchProgress({ ...ha, signal })
    return outcome
  }
  const hadLock = holdsLock(c)
  // The member key is published even after an exception. If it expired, this member would lose its slots and its vote.
  const outcome = await guarded(ha, async () => {
    await prepare(c)
    const facts = await survey(c)
    const done = await doDuty(c, facts)
    return c.storeFailed ? done : upkeep(c, facts, done)
  })
  settleWalOnDisk(memory)
  if (c.storeFailed) return outcome
  // A DBA who has just adopted a server can pause the cluster at once, because the `config` key exists.
  if (!hadLock) await guarded(ha, async () => completeStore(c).then(() => outcome))
  await resumeStrictMode(c)
  await publishMember(c, signal)
  await watchProgress(c)
  return outcome
}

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

/** Upkeep that begins a long action gives the cycle its result. */
async function upkeep(c: Cycle, { server, lock }: Facts, done: CycleResult): Promise<CycleResult> {
  if (server === 'restoring') return done
  if (done.rule === 'following-leader') await reconnectAfterRestart(c)
  // A restart during an election would take a candidate or a voter away.
  const mayRestart = server === 'running' && (lock === 'renewed' || lock === 'held by another')
  const restart = mayRestart ? (restartForLostMemory(c) ?? (await scheduledRestart(c))) : null
  const outcome = (await rebuildIfWalIsGone(c)) ?? restart ?? done
  const { actions, postgres, callbacks } = c
  // A promotion is the only long action that is sure to leave the server open.
  if ((actions.running && actions.running.kind !== 'promote') || isStarting(postgres.state) || !postgres.isAlive())
    return outcome
  const missing = await c.slots.sync(c.view, c.settings, c.signal)
  // No start has told the DBA's scripts the role of a server that the agent found running.
  if (!callbacks.attempted) callbacks.fire('on_start', postgres.role)
  return (await copyMissingSlots(c, missing)) ?? outcome
}

/** In a pause the DBA may stop the agent, so the fence is off. Afterwards the data may be other data, so nothing known about them counts. */
async function prepare(
  c: OwnMember & StoreReader & Pick<Cycle, 'view' | 'settings' | 'signal' | 'slots' | 'dataDirectory' | 'fence'>,
): Promise<void> {
  const { memory, settings, slots, dataDirectory, fence, name } = c
  if (settings.paused) await fence.disable()
  else if (takeResumed(memory)) {
    slots.scheduleReload()
    dataDirectory.forgetSystemIdentifier()
    forgetDivergence(memory)
  }
  if (!memberNamed(c.view, name)) await publishMember(c, c.signal)
  await completeStore(c)
}

/** The holder of the lock writes what every cluster has in the store, where it is missing. */
async function completeStore(c: StoreReader & Pick<Cycle, 'view' | 'signal' | 'dataDirectory'>): Promise<void> {
  if (!holdsLock(c)) return
  const { memory, dataDirectory, dcs } = c
  const { initialize, config } = c.view
  if (!isSystemIdentifier(initialize)) {
    const own = await dataDirectory.systemIdentifier(c.signal)
    const createOnly = initialize === null
    if (isSystemIdentifier(own)) await inStore(c, (budget) => dcs.writeInitialize(own, { createOnly }, budget))
  }
  if (!config?.valid || Object.keys(config.document).length === 0) {
    await inStore(c, (budget) => dcs.writeConfig(memory.store.dynamicConfig, null, budget))
    await reloadView(c)
  }
}
