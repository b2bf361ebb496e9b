import { isSyncLeader } from '../../cluster/keys/sync-state.ts'
import { isLeader } from '../lease/lease.ts'
import { type Cycle, withDcsBudget } from '../world.ts'

const SUSPENDED =
  'commits have only one copy: a restore, an upgrade or a recovery has suspended synchronous_mode_strict until a standby streams. Replace lost hosts with matriarchctl member replace'

/**
 * After a restore, an upgrade or a disaster recovery, `synchronous_mode_strict` is suspended, so that the leader can
 * commit before it has a standby. The leader reports that as a problem, and resumes strict mode as soon as the `sync`
 * key names a standby.
 */
export async function resumeStrictMode(
  c: Pick<Cycle, 'name' | 'view' | 'memory' | 'clock' | 'dcs' | 'problems' | 'log' | 'signal'>,
): Promise<void> {
  const { name, memory, dcs, problems, log } = c
  const { config, sync } = c.view
  const isSuspended = memory.settings.isStrictModeSuspended && isLeader(c)
  problems.report('strict_mode_suspended', isSuspended ? SUSPENDED : null)
  if (!isSuspended || !config?.valid || !isSyncLeader(sync, name) || sync.voters.length === 0) return
  const { strict_mode_suspended: _suspended, ...resumed } = config.document
  const written = await withDcsBudget(c, (budget) => dcs.writeConfig(resumed, config.version, budget))
  if (written.kind === 'done') log.info(`synchronous_mode_strict is in force again, with ${sync.voters.join(', ')}`)
}
