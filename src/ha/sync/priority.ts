import { isSyncLeader } from '../../cluster/keys/sync-state.ts'
import { NameSet } from '../../cluster/name-set.ts'
import { printNames } from '../../cluster/text/values.ts'
import { insideCycleMs } from '../waiting.ts'
import type { Cycle } from '../world.ts'
import { knownSync, votersOf, writeSync } from './key.ts'
import { assignNames } from './names.ts'
import { observeSync, type SyncObservation, waitForConfirmation } from './observe.ts'
import type { SyncScope } from './scope.ts'
import { holdInStrictMode } from './strict.ts'

/** How long a standby gets to become synchronous within the same cycle. */
const BECOME_SYNC_MS = 2000

/**
 * One step of priority mode (spec ha.md 16.5): into PostgreSQL first, then into the key; out of the key first, then out
 * of PostgreSQL. So whoever is in the key is waited for by every commit.
 */
export async function priorityStep(c: SyncScope): Promise<void> {
  const observed = await observeSync(c)
  if (!observed || !(await ownTheKey(c))) return
  if (!(await agreeWithPostgres(c, observed))) return
  if (await holdInStrictMode(c, observed)) return
  const voters = votersOf(knownSync(c))
  const { active } = observed
  if (
    active.equals(voters) &&
    active.equals(observed.liveNames) &&
    (observed.live.count === active.size || active.size === 0)
  ) {
    if (observed.live.kind === 'quorum') await assignNames(c, { kind: 'priority', count: active.size, names: active })
    return
  }
  await moveTo(c, observed, voters)
}

/** Rows 1 and 2: the key is ours. @returns false: somebody else writes it */
export async function ownTheKey(
  c: Pick<Cycle, 'name' | 'view' | 'memory' | 'clock' | 'signal' | 'dcs' | 'journal' | 'log'>,
): Promise<boolean> {
  const { log, name } = c
  const sync = knownSync(c)
  if (sync.leader !== null && isSyncLeader(sync, name)) return true
  if (sync.leader !== null)
    log.warning(
      `Inconsistent state of /sync key detected, leader = ${sync.leader} doesn't match ${name}, updating synchronous replication key`,
    )
  if ((await writeSync(c, name, new NameSet(), 0)) !== 'done') {
    log.warning('Updating sync state failed')
    return false
  }
  if (sync.leader === null) log.info('Enabled synchronous replication')
  return true
}

/** Row 3: the key promises somebody whom commits do not wait for. */
async function agreeWithPostgres(
  c: Pick<Cycle, 'name' | 'view' | 'memory' | 'clock' | 'signal' | 'dcs' | 'journal' | 'log'>,
  { active, confirmed }: SyncObservation,
): Promise<boolean> {
  const voters = votersOf(knownSync(c))
  if (!active.equals(voters) || voters.equals(confirmed)) return true
  c.log.warning(
    `Inconsistent state between synchronous_standby_names = ${printNames(confirmed.names())} and /sync = ${printNames(voters.names())} key detected, updating synchronous replication key...`,
  )
  if ((await writeSync(c, c.name, confirmed, 0)) === 'done') return true
  c.log.warning('Updating sync state failed')
  return false
}

/** Rows 6 to 9. */
async function moveTo(c: SyncScope, observed: SyncObservation, voters: NameSet): Promise<void> {
  const { log, name } = c
  const { active } = observed
  const kept = voters.and(observed.confirmed)
  if (!kept.equals(voters)) {
    log.info(`Updating /sync key temporarily from ${printNames(voters.names())} to ${printNames(kept.names())}`)
    if ((await writeSync(c, name, kept, 0)) !== 'done') {
      log.info('Synchronous replication key updated by someone else.')
      return
    }
  }
  await assignNames(c, { kind: 'priority', count: active.size, names: active })
  const confirmed = observed.confirmed.includes(active)
    ? active
    : await waitForConfirmation(c, active, active.size, insideCycleMs(c, BECOME_SYNC_MS))
  if (confirmed.size === 0 || confirmed.equals(kept)) return
  if ((await writeSync(c, name, confirmed, 0)) === 'done')
    log.info(`Synchronous standby status assigned to ${printNames(confirmed.names())}`)
  else log.info('Synchronous replication key updated by someone else')
}
