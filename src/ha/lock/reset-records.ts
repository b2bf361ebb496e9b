/**
 * After a rejoin of a site or an in-place upgrade the cluster has other data, and the WAL positions, timelines and synchronous standbys in the DCS
 * would mislead an election. This file removes those records. Only the holder of the lock may write those keys.
 */
import { NO_STATUS, type Status } from '../../cluster/keys/status.ts'
import type { Budget } from '../../ports/clock.ts'
import type { StoreOutcome } from '../../ports/dcs.ts'
import { publishMember } from '../member-key.ts'
import { restartRetention } from '../retention/slots.ts'
import { resetNames } from '../sync/names.ts'
import { type Cycle, holdsLock, withDcsBudget } from '../world.ts'
import { acquireLock, renewLock } from './lock.ts'

/**
 * For a rejoin: borrows the lock to replace `status` and empty `history`. It gives the lock back, because the election has still to decide who leads.
 */
export async function resetRecords(
  c: Pick<Cycle, 'view' | 'dcs' | 'clock' | 'memory' | 'signal'>,
  status: Status,
): Promise<'done' | 'no lock' | 'failed'> {
  const { dcs, view } = c
  if ((await withDcsBudget(c, (budget) => dcs.acquire(budget, { status: view.status.version }))).kind !== 'done')
    return 'no lock'
  const isReset =
    (await withDcsBudget(c, (budget) => dcs.writeStatus(status, budget))).kind === 'done' &&
    (await withDcsBudget(c, (budget) => dcs.writeHistory([], budget))).kind === 'done'
  await withDcsBudget(c, (budget) => dcs.release(budget))
  return isReset ? 'done' : 'failed'
}

/**
 * Takes the lock for an in-place upgrade, and removes what describes the PostgreSQL version that is being replaced: positions, timelines and
 * synchronous standbys.
 * @param system the system identifier that the `initialize` key is to have
 * @returns false if the lock could not be taken or renewed, or if the member key could not be published
 * @throws {Error} if a write to the DCS fails
 */
export async function takeLockForUpgrade(c: Cycle, system: string): Promise<boolean> {
  const { dcs, view, name, signal } = c
  if ((await (holdsLock(c) ? renewLock(c) : acquireLock(c))) !== 'done') return false
  const write = async (work: (budget: Budget) => Promise<StoreOutcome<unknown>>): Promise<void> => {
    const outcome = await withDcsBudget(c, work)
    if (outcome.kind !== 'done') throw new Error(`the DCS was not changed: ${outcome.reason}`)
  }
  await write((budget) => dcs.writeInitialize(system, { createOnly: false }, budget))
  await write((budget) => dcs.writeStatus(NO_STATUS, budget))
  restartRetention({ ...c, view: { ...view, status: NO_STATUS } })
  await write((budget) => dcs.writeHistory([], budget))
  // With synchronous replication, the `sync` key loses its standbys and `synchronous_standby_names` is cleared, so that commits do not wait for them.
  if (view.sync.leader !== null) {
    await write((budget) => dcs.writeSync({ leader: name, voters: [], quorum: 0 }, view.sync.version, budget))
    await resetNames({ ...c, signal }, 'release commits')
  }
  // During the upgrade the replicas delete their data as soon as this member's key shows a running primary. So the key must first be updated to show
  // that the old server has stopped.
  return (await publishMember(c, signal)) === 'done'
}
