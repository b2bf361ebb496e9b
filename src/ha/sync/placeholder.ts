/**
 * Commits begin to wait for standbys only once the checkpointer has read `synchronous_standby_names`, and a busy checkpointer reads it late. So a
 * standby whose commits may have to wait after a promotion runs beforehand with the placeholder, a name that no standby has
 * (src/postgres/core/sync-names.ts). This file decides whether a promotion needs proof that the checkpointer has read the setting, and reports when
 * that proof is missing for long.
 */

import { isNofailover } from '../../cluster/keys/tags.ts'
import { lockOwner, memberNamed } from '../../cluster/keys/view.ts'
import { NameSet } from '../../cluster/name-set.ts'
import type { Observed } from '../../cluster/reports/member-problem.ts'
import { minimumSync, syncMode, wantedSync } from '../../cluster/settings/settings.ts'
import { elapsedMs } from '../../cluster/time.ts'
import type { Observation } from '../../ports/postgres-sql.ts'
import { possibleStandbys } from '../admission/catch-up.ts'
import type { Leader } from '../admission/rule.ts'
import { observeServer, type ServerScope } from '../local-server.ts'
import type { Cycle } from '../world.ts'
import { updateSyncMemory } from './memory.ts'
import { isCheckpointerIdle, willCommitsWait } from './names.ts'

type Scope = ServerScope & Leader & Pick<Cycle, 'clock' | 'identity' | 'problems'>

/**
 * The problem `sync_not_enforced` is reported only after this many cycles. The agent normally sees in the next cycle that a new
 * `synchronous_standby_names` is in force, unless the checkpointer is busy.
 */
const REPORT_AFTER_CYCLES = 1.5

/** The standbys that this member would have after a change of leader. The former leader may be lost. */
function otherStandbys(c: Leader): readonly string[] {
  const leaders = new NameSet([c.view.sync.leader, lockOwner(c.view)].filter((name) => name !== null))
  const names = wantedSync(c.settings) > 0 ? possibleStandbys(c).map(({ name }) => name) : []
  return names.filter((name) => !leaders.has(name))
}

/**
 * Whether this member, as a standby, needs the placeholder, because it would have standbys of its own after a promotion. Another member whose key has
 * just vanished still counts, because after a lost DCS session it writes the key again in its next cycle. Removing the placeholder for that moment
 * would void the proof that the checkpointer has read it.
 */
export function expectsStandbys(c: Leader & Pick<Cycle, 'memory' | 'clock'>): boolean {
  const { memory, settings, view } = c
  const [names, now] = [otherStandbys(c), c.clock.now()]
  if (names.length > 0) updateSyncMemory(memory, { otherStandbys: { names, seenAt: now } })
  const last = memory.sync.otherStandbys
  // This member may have last seen the key one cycle before it vanished, and the key's owner needs up to another cycle to write it again.
  const isRecent = last !== null && elapsedMs(last.seenAt, now) < 2 * settings.loopWaitMs + settings.retryTimeoutMs
  return names.length > 0 || (isRecent && last.names.some((name) => !memberNamed(view, name)))
}

/**
 * Whether this standby may be promoted only once it is proven that its commits will wait for standbys. Strict mode (`minimumSync` above 0) always
 * needs that proof. Otherwise it is needed if this member would have standbys, with one exception: `unproven` means that the placeholder was already
 * set when this agent first saw the checkpointer, as after a restart of the agent. The checkpointer has nearly always read such a placeholder, and
 * after the promotion the `sync` key names no standby until that is proven.
 */
export function needsProofToPromote(c: Leader, seen: Observation | null): boolean {
  return minimumSync(c.settings) > 0 || (otherStandbys(c).length > 0 && seen?.syncDoubt !== 'unproven')
}

/** Reports the problem `sync_not_enforced` once its cause has lasted, and clears it when the cause is gone. */
export async function reportUnenforcedWait(c: Scope): Promise<null> {
  const problem = await whyUnenforced(c)
  const now = c.clock.now()
  const since = problem === null ? null : (c.memory.sync.unenforcedSince ?? now)
  updateSyncMemory(c.memory, { unenforcedSince: since })
  const isLasting = elapsedMs(since ?? now, now) >= REPORT_AFTER_CYCLES * c.settings.loopWaitMs
  c.problems.report('sync_not_enforced', isLasting ? problem : null)
  return null
}

/** Says why a primary's commits may not wait for a standby, or why a standby's promotion would be delayed. `null`: there is nothing to report. */
async function whyUnenforced(c: Scope): Promise<Observed<'sync_not_enforced'> | null> {
  const { postgres, settings } = c
  const seen = syncMode(settings) === 'off' || postgres.state !== 'running' ? null : await observeServer(c)
  // Nothing is reported if the server does not show its checkpointer, or if the checkpointer is known to have read the setting.
  if (!seen?.activity?.checkpointerPid || willCommitsWait(c, seen)) return null
  if (!seen.inRecovery) return seen.synchronousStandbyNames ? { case: 'primary' } : null
  if (isNofailover(c.identity().tags) || !needsProofToPromote(c, seen)) return null
  // In a pause only a busy checkpointer is reported, because an idle one would read the setting at once during a promotion.
  if (settings.paused) return isCheckpointerIdle(seen) ? null : { case: 'paused' }
  return seen.synchronousStandbyNames ? { case: 'standby' } : { case: 'no_placeholder', member: c.name }
}
