import { EMPTY_VIEW, isLocked, isSystemIdentifier, memberNamed } from '../cluster/keys/view.ts'
import { endCatchUp } from './admission/catch-up.ts'
import { continueBootstrap, yieldToEarlierCluster } from './bootstrap/bootstrap.ts'
import { foreignData, missingData } from './bootstrap/directory.ts'
import { waitForKilledProcesses } from './killed-server.ts'
import { locked } from './leader.ts'
import { forgetFreeLock } from './leadership/free-lock.ts'
import { reportOutdatedDcs } from './leadership/take-lock.ts'
import { beginCycle } from './local-server.ts'
import { forgetFailsafe } from './lock/failsafe.ts'
import { isLeader } from './lock/lease.ts'
import { storeOutage } from './lock/store-outage.ts'
import { type OwnMember, publishMember } from './member-key.ts'
import { type CycleResult, result } from './messages.ts'
import { beginProgressWatch, watchProgress } from './progress/watch.ts'
import { race } from './race.ts'
import { rebuildIfWalIsGone } from './rebuild/rebuild.ts'
import { reconnectAfterRestart } from './reconnect.ts'
import { forgetDivergence } from './recovery/divergence.ts'
import { notRunning } from './recovery/recover.ts'
import { learnWalOnDisk, settleWalOnDisk } from './recovery/start.ts'
import { stillStarting, verifyStart } from './recovery/starting.ts'
import { endWaitToFollow } from './recovery/starting-standby.ts'
import { settleDoubt } from './recovery/wal-doubt.ts'
import { scheduledRestart } from './requests/scheduled-restart.ts'
import { syncSlotsAndFirstCallback } from './retention/slots.ts'
import { resumeStrictMode } from './sync/suspension.ts'
import { loadView, newCycle, reloadView, type StoreReader, takeResumed } from './view-loading.ts'
import { whileBusy } from './while-busy.ts'
import { type Cycle, type Ha, holdsLock, inStore } from './world.ts'

/** One cycle: reads the cluster, decides, acts (spec ha.md 3). Runs under the mutex; never throws. */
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
  if (!view) {
    const outcome = await storeOutage(newCycle(ha, EMPTY_VIEW, signal))
    await watchProgress({ ...ha, signal })
    return outcome
  }
  if (isLocked(view)) {
    forgetFreeLock(memory)
    reportOutdatedDcs(ha, null)
  }
  const c = newCycle(ha, view, signal)
  // Whatever went wrong: a member whose key ends is gone for the others, and with it its slots and its vote.
  const hadLock = holdsLock(c)
  const outcome = await guarded(ha, () => decideAndAct(c))
  settleWalOnDisk(memory)
  // Whoever has just adopted a server can pause the cluster at once: there is a configuration to write that into.
  if (!hadLock && !c.storeFailed) await guarded(ha, async () => completeStore(c).then(() => outcome))
  if (!c.storeFailed) await endOfCycle(c)
  if (!c.storeFailed) await watchProgress(c)
  return outcome
}

async function decideAndAct(c: Cycle): Promise<CycleResult> {
  await prepare(c)
  const decided = await decide(c)
  if (!decided.rule.startsWith('promotion-postponed')) endCatchUp(c)
  const outcome = (c.storeFailed ? null : await rebuildIfWalIsGone(c)) ?? decided
  return c.storeFailed ? outcome : syncSlotsAndFirstCallback(c, outcome)
}

/** The branches, in order (spec ha.md 3.3 to 3.10); the first that has something to say ends the decision. */
async function decide(c: Cycle): Promise<CycleResult> {
  const { actions, memory, postgres } = c
  if (postgres.hasKilledProcesses) return waitForKilledProcesses(c)
  const yielded = await yieldToEarlierCluster(c)
  if (yielded) return yielded
  if (actions.running) await endWaitToFollow(c)
  if (actions.running) return whileBusy(c, actions.running)
  const unusable =
    (await stillStarting(c)) ??
    (memory.bootstrap.active ? await continueBootstrap(c) : null) ??
    (await verifyStart(c)) ??
    (await missingData(c)) ??
    (await foreignData(c))
  if (unusable) return unusable
  await learnWalOnDisk(c)
  await settleDoubt(c)
  if (!postgres.isAlive()) return notRunning(c)
  if (!isLocked(c.view)) return race(c)
  const decided = await locked(c)
  if (decided.rule === 'following-leader') await reconnectAfterRestart(c)
  return (c.storeFailed ? null : await scheduledRestart(c)) ?? decided
}

/** Spec ha.md 3.2. */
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

async function endOfCycle(c: OwnMember & Pick<Cycle, 'view' | 'dcs' | 'signal'>): Promise<void> {
  if (isLeader(c)) forgetFailsafe(c)
  await resumeStrictMode(c)
  await publishMember(c, c.signal)
}
