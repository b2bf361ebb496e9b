import { leaderMember, memberNamed } from '../../cluster/keys/view.ts'
import { needsMoreLocks, withDoubledLocks } from '../../cluster/settings/lock-table.ts'
import { syncMode } from '../../cluster/settings/settings.ts'
import { setSystemIdentifier } from '../../ha/bootstrap/bootstrap.ts'
import { forgetDivergence } from '../../ha/data/divergence.ts'
import { whileClientsWait } from '../../ha/demotion/waiting-clients.ts'
import { isLeader } from '../../ha/lease/lease.ts'
import { releaseLock } from '../../ha/lock/lock.ts'
import { obstacleToCopy } from '../../ha/recovery/clone.ts'
import { permissionToLaunch, recordStartRequested } from '../../ha/recovery/start.ts'
import { type Cycle, holdsLock, journalAction, withDcsBudget } from '../../ha/world.ts'
import { pollUntil, withBudget } from '../../ports/clock.ts'
import { type InPlaceRecord, nextStep, withInPlaceRecord } from '../../upgrade/core/in-place/record.ts'
import { lastCheckpointOf } from '../../upgrade/in-place/link-standby.ts'

/**
 * The steps of a major upgrade with pg_upgrade, which in-place.ts puts in order. The upgrade record, in the dynamic configuration, holds the phase
 * for all members: `returned` is a completed rollback. One replica, called the way back, keeps its old data, so that the upgrade can be rolled
 * back.
 */

const CATCH_UP_MS = 5000
const POLL_MS = 50

/** Writes the changed upgrade record to the DCS, unless the dynamic configuration has changed since `c.view` was read. */
export async function updateUpgradeRecord(
  c: Cycle,
  record: InPlaceRecord,
  changes: Partial<InPlaceRecord>,
): Promise<boolean> {
  const { config } = c.view
  if (!config) return false
  const { phase, reason = null } = changes
  // After the upgrade or its rollback no standby has the primary's data, so strict mode is suspended. The suspension ends when the `sync` key, which
  // the leader has emptied, names a standby again.
  const hasNoStandby = phase === 'upgraded' || phase === 'returned'
  const isStrict = syncMode(c.settings) !== 'off' && c.settings.synchronousModeStrict
  const dynamic = hasNoStandby && isStrict ? { ...config.document, strict_mode_suspended: true } : config.document
  // `max_locks_per_transaction` is doubled only once the data are converted, so that an upgrade that is called off leaves no pending restart.
  const isDoubled =
    record.phase === 'converting' && phase === 'starting' && needsMoreLocks(record.old.major, record.new.major)
  const withLocks = isDoubled ? withDoubledLocks(dynamic, 'default only') : dynamic
  const document = withInPlaceRecord(withLocks, nextStep(record, changes))
  if ((await withDcsBudget(c, (budget) => c.dcs.writeConfig(document, config.version, budget))).kind !== 'done')
    return false
  if (phase === 'upgraded' || phase === 'returned' || phase === 'called off')
    journalAction(c, 'upgrade in place', { phase, from: record.old.major, to: record.new.major, because: reason })
  return true
}

/** Stops the server, or throws. The clients of a primary wait from here on, until a server takes writes again. */
export async function stopServer(c: Cycle): Promise<void> {
  const { postgres, lifecycle, fence, signal } = c
  if (!postgres.isAlive()) return
  const outcome = await whileClientsWait(c, 'upgrade', (hook) =>
    lifecycle.stop({ mode: 'fast', checkpoint: true, limitMs: null, ...hook }, signal),
  )
  if (outcome !== 'stopped') throw new Error('PostgreSQL does not stop')
  await fence.disable()
}

/** Stops the server and releases the lock, for a member whose data must not serve clients now. */
export async function stayDown(c: Cycle): Promise<void> {
  await stopServer(c)
  if (c.postgres.role === 'primary') c.postgres.setRole('demoted')
  if (holdsLock(c)) await releaseLock(c, c.signal)
}

/** Throws unless the replica that keeps the old data for a rollback has all WAL of the stopped primary. */
export async function awaitRollbackReplica(c: Cycle, name: string): Promise<void> {
  const { clock, peers, signal } = c
  const control = await c.dataDirectory.controlData(signal)
  const end = control?.clusterState === 'shut down' ? control.checkpointLsn : null
  if (end === null) throw new Error('PostgreSQL has not stopped cleanly')
  const apiUrl = memberNamed(c.view, name)?.data.apiUrl
  if (!apiUrl) throw new Error(`${name}, the way back, has left the cluster`)
  const hasAll = await pollUntil(clock, { everyMs: POLL_MS, limitMs: CATCH_UP_MS, signal }, async () => {
    const [status] = await withBudget(clock, CATCH_UP_MS, signal, (budget) =>
      peers.statuses([{ name, apiUrl }], budget),
    )
    // `end` is where the shutdown checkpoint's record starts, so the replica has that record only if its position is beyond `end`.
    return status?.kind === 'reachable' && status.lsn > end
  })
  if (!hasAll) throw new Error(`${name}, the way back, does not have all WAL`)
}

/** Reads where the WAL of the stopped primary ends. It must run before pg_upgrade, which starts the old server again. */
export async function endOfWal(c: Cycle): Promise<Pick<InPlaceRecord, 'lastCheckpoint'>> {
  const control = await c.dataDirectory.controlData(c.signal)
  const lastCheckpoint = control?.clusterState === 'shut down' ? lastCheckpointOf(control) : null
  return lastCheckpoint === null ? {} : { lastCheckpoint }
}

/** Resets what the agent remembers about the data directory, which now holds other data. */
export async function reloadDataIdentity(c: Cycle): Promise<void> {
  c.dataDirectory.forgetSystemIdentifier()
  c.slots.scheduleReload()
  forgetDivergence(c.memory)
  setSystemIdentifier(c.memory, await c.dataDirectory.systemIdentifier(c.signal))
}

/**
 * Starts the server directly as a primary, which saves a start as a standby and a promotion. If this fails, the usual cycle takes those two
 * steps.
 */
export async function startPrimary(c: Cycle): Promise<void> {
  if (!isLeader(c) || c.postgres.isAlive()) return
  const permission = await permissionToLaunch(c)
  if (!permission) return
  recordStartRequested(c.memory)
  await c.lifecycle.startAsPrimary({ timeoutMs: null, ...permission }, c.signal)
}

/**
 * Whether the leader could not deliver a copy now. The leader's keys in the DCS outlive its host, so its server is asked before a replica deletes its
 * data of the other version.
 */
export async function isLeaderLost(c: Cycle): Promise<boolean> {
  const member = leaderMember(c.view)
  const options = { basebackupOnly: c.copies.needNoSource(c.settings) }
  const obstacle = member ? await obstacleToCopy(c, { kind: 'member', member }, options, c.signal) : 'no member leads'
  if (obstacle !== null) c.log.warning(`The data of the other version are not deleted yet: ${obstacle}`)
  return obstacle !== null
}
