import { isLocked, isSystemIdentifier } from '../../cluster/keys/view.ts'
import { requestInForce } from '../leadership/operator-request.ts'
import { isPrimary } from '../local-server.ts'
import { releaseLock } from '../lock/lock.ts'
import type { OwnMember } from '../member-key.ts'
import { type CycleResult, fatal, result } from '../messages.ts'
import { unlessDiskHangs } from '../progress/disk-wait.ts'
import { reloadView, type StoreReader } from '../view-loading.ts'
import { type Cycle, holdsLock, logLockOwner } from '../world.ts'
import { fillEmptyDirectory, noteJoinAborted, noteSystemIdentifier, replaceInitialize } from './bootstrap.ts'

const INCOMPLETE =
  'pg_controldata finds no database in its data directory: the copy is incomplete or damaged, or postgresql.bin_dir is wrong. Check the kernel log for disk errors first. It may hold the real data: see docs/data-safety.md before you replace it'

/** An empty or unreadable data directory (spec ha.md 3.7). `null`: there is one. */
export async function missingData(c: Cycle): Promise<CycleResult | null> {
  const { dataDirectory, postgres, lifecycle, fence, log, problems } = c
  const directory = (await unlessDiskHangs(c, () => dataDirectory.look()))?.value
  if (!directory) return result('waiting-for-disk')
  if (directory.kind === 'present') return null
  const isClosed = directory.kind === 'inaccessible'
  problems.report('data_unusable', isClosed ? `its data directory cannot be read: ${directory.reason}` : null)
  postgres.becomes('uninitialized')
  if (postgres.isAlive())
    await lifecycle.stop(
      { mode: 'immediate', checkpoint: false, limitMs: c.settings.retryTimeoutMs, untilFenced: true },
      c.signal,
    )
  else if (postgres.state === 'running') postgres.settle('stopped')
  await fence.disable()
  logLockOwner(c)
  if (holdsLock(c)) {
    await releaseLock(c, c.signal)
    return directory.kind === 'empty'
      ? result('lock-released-directory-empty')
      : result('lock-released-directory-inaccessible')
  }
  if (directory.kind === 'inaccessible') {
    log.error(`data directory is not accessible: ${directory.reason}`)
    return result('directory-inaccessible', directory.reason)
  }
  return c.settings.paused ? result('paused-directory-empty') : fillEmptyDirectory(c)
}

/** Whether this data belongs to this cluster (spec ha.md 3.8). `null`: it does. */
export async function foreignData(
  c: OwnMember & StoreReader & Pick<Cycle, 'view' | 'settings' | 'signal' | 'dcs' | 'dataDirectory' | 'callbacks'>,
): Promise<CycleResult | null> {
  const { view, settings, memory, dataDirectory, callbacks, postgres, log, name, problems } = c
  const own = await dataDirectory.systemIdentifier(c.signal)
  noteSystemIdentifier(memory, own)
  const isNews = problems.report('data_unusable', isSystemIdentifier(own) ? null : INCOMPLETE)
  if (isNews) log.error(`This member cannot be started: ${INCOMPLETE}`)
  if (!isSystemIdentifier(own)) return result('system-id-invalid')
  const { initialize } = view
  if (isSystemIdentifier(initialize)) {
    if (initialize === own) return null
    if (!settings.paused) {
      log.critical(`system ID mismatch, node ${name} belongs to a different cluster: ${initialize} != ${own}`)
      // The agent exits, and its last member key tells the others why.
      const advice = mismatchAdvice(own, initialize)
      problems.report('foreign_data', advice)
      log.error(`${name}: ${advice}`)
      return fatal('system-id-mismatch')
    }
    log.warning(
      `system ID has changed while in paused mode. Patroni will exit when resuming unless system ID is reset: ${initialize} != ${own}`,
    )
    if (!holdsLock(c)) return null
    await releaseLock(c, c.signal)
    return result('lock-released-system-id')
  }
  if (isLocked(view) || settings.paused) return null
  if (!callbacks.attempted && postgres.isAlive() && !(await isPrimary(c)) && !isOrderedToLead(c)) {
    noteJoinAborted(memory)
    log.error('No initialize key in DCS and PostgreSQL is running as replica, aborting start')
    log.error('Please first start Patroni on the node running as primary')
    log.error(
      `If there is no primary any more, say which copy of the data counts: matriarchctl failover --candidate ${name}`,
    )
    return fatal('join-aborted')
  }
  // This also ends a bootstrap that is under way: see `yieldToEarlierCluster`.
  if ((await replaceInitialize(c, own)).kind !== 'refused') return null
  const isOvertaken = (await reloadView(c)) && ![initialize, own].includes(c.view.initialize)
  return isOvertaken ? result('initialize-lost') : null
}

function mismatchAdvice(own: string, cluster: string): string {
  return `system ID mismatch: its data is of ${own}, the cluster is ${cluster}. It stays out, and may hold the real data: do not empty or reinitialize it. Find out which is the right one: see "Another system identifier" in docs/raft.md`
}

/**
 * After a store was wiped while all servers were replicas, each member would wait for a primary that no longer exists. Which copy
 * counts is for the operator to say; the race still asks whether a primary runs somewhere.
 */
function isOrderedToLead(c: Pick<Cycle, 'name' | 'view' | 'settings' | 'clock'>): boolean {
  const request = requestInForce(c)
  return request?.leader === null && request.candidate === c.name
}
