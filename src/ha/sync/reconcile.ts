/**
 * The `sync` key and `synchronous_standby_names` cannot be changed together, and a wrong order could let a failover lose commits. So the planner
 * (plan.ts) names one safe write at a time. This file gathers its facts and carries out its steps. Here "the key" is the `sync` key, and "the
 * setting" is `synchronous_standby_names`.
 */

import { NameSet } from '../../cluster/name-set.ts'
import type { WalEnd } from '../../cluster/wal/wal-end.ts'
import { pollUntil } from '../../ports/clock.ts'
import { isQuorumMode } from '../leadership/facts/facts.ts'
import { observeServer, walPosition } from '../local-server.ts'
import { cappedCycleWaitMs } from '../waiting.ts'
import { isSyncKeyStored, type SyncScope, trustedKey, writeSync } from './key.ts'
import { updateSyncMemory } from './memory.ts'
import { assignNames, POLL_MS, readNames, willCommitsWait } from './names.ts'
import { observeSync, standbySamples } from './observe.ts'
import { type Key, nextStep, type Policy, planHandover, type Setting } from './plan.ts'

/** How long to wait for a newly listed standby. It usually catches up within a moment, and it cannot be elected until the key says so. */
export const CATCH_UP_MS = 1000

/**
 * Carries out the planner's steps towards `goal`, and queries the server again before each. The goal stays fixed during the call, so that standbys
 * cannot keep displacing each other.
 * @returns `true` if `synchronous_standby_names` was changed, but the `sync` key still waits for a standby to catch up
 */
export async function reconcile(c: SyncScope, policy: Policy, goal: Setting): Promise<boolean> {
  let hasChangedSetting = false
  // Returns `false` while a newly listed standby is still catching up, so that the poll below runs the steps again.
  const runSteps = async (): Promise<boolean> => {
    while (!c.signal.aborted) {
      const observed = await observeSync(c)
      if (!observed) break
      // Without a readable `sync` key every member may be elected. So a missing key gets a warning, unless this primary has named no voter.
      const { leader } = c.view.sync
      const isKeyExpected = leader !== null || Boolean(c.memory.sync.key?.voters.size)
      const key = trustedKey(c)
      updateSyncMemory(c.memory, { key })
      const isKeyStored = isSyncKeyStored(c, key)
      const step = nextStep({ ...policy, ...observed, goal, key, isKeyStored })
      if (step.kind === 'revoke')
        c.log.warning(
          `The sync key allows a failover to (${key.voters.print()}) with quorum ${key.quorum}, which could lose commits under synchronous_standby_names = '${observed.text}'. These standbys leave the key until they have caught up`,
        )
      else if (!isKeyStored && isKeyExpected)
        c.log.warning(`The sync key (leader ${leader ?? 'none'}) is not what this primary last wrote: rewriting it`)
      if ('key' in step) {
        if (!(await writeKeyAndLog(c, policy, step.key))) break
      } else if ('setting' in step) {
        // The planner asks for a second change of the setting, so the reload has not taken effect. The next cycle goes on from here.
        if (hasChangedSetting) break
        hasChangedSetting = true
        await assignNames(c, step.setting)
      } else if (step.kind === 'await catch-up' && !observed.inRecovery) {
        c.sql.forgetObservation()
        return false
      } else break
    }
    return true
  }
  const polling = { everyMs: POLL_MS, limitMs: cappedCycleWaitMs(c, CATCH_UP_MS), signal: c.signal }
  if (await pollUntil(c.clock, polling, runSteps)) return false
  c.log.info(`The sync key waits for proof that (${goal.names.print()}) have all acknowledged commits`)
  return hasChangedSetting
}

/** Writes the `sync` key and logs the change. Outside tools match the INFO messages, so their wording must stay. */
async function writeKeyAndLog(c: SyncScope, { isQuorum }: Policy, { voters, quorum }: Key): Promise<boolean> {
  const isNew = c.view.sync.leader === null
  if ((await writeSync(c, voters, quorum)) !== 'done') {
    c.log.warning('Could not write the sync key. The synchronous standbys stay as they are until the next cycle')
    return false
  }
  const names = voters.names()
  if (isNew) c.log.info('Enabled synchronous replication')
  else if (isQuorum) c.log.info(`Setting leader to ${c.name}, quorum to ${quorum} of (${names.join(', ')})`)
  else c.log.info(`Synchronous standby status assigned to [${names.map((name) => `'${name}'`).join(', ')}]`)
  return true
}

/**
 * A leader that gives up its promotion needs a successor, and with synchronous replication only a standby in the `sync` key may take over. But a
 * server in recovery has only cascading standbys, which PostgreSQL never calls synchronous, so the key may name none. This writes those standbys into
 * the key that have all of this server's WAL, provided that any later commit would wait for them.
 * @param end the end of this server's WAL, which after a restart may lie beyond what it has replayed
 */
export async function nameCaughtUpStandbys(c: SyncScope, end: WalEnd): Promise<void> {
  const seen = await observeServer(c)
  if (!seen?.inRecovery || !willCommitsWait(c, seen)) return
  const required = Math.max(end, walPosition(seen))
  const caughtUp = standbySamples(c, seen).flatMap(({ name, lsn }) => (lsn >= required ? name : []))
  const key = planHandover(
    { isQuorum: isQuorumMode(c) },
    readNames(c, seen.synchronousStandbyNames),
    new NameSet(caughtUp),
  )
  if (key && !isSyncKeyStored(c, key)) await writeSync(c, key.voters, key.quorum)
}
