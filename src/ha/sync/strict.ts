import { STRICT_PLACEHOLDER } from '../../cluster/connections/standby-names.ts'
import { NameSet } from '../../cluster/name-set.ts'
import { minimumSync } from '../../cluster/settings/settings.ts'
import { elapsedMs } from '../../cluster/time.ts'
import { keepsStandbys } from '../admission/rule.ts'
import type { Cycle } from '../world.ts'
import { isQuorumMode } from './active.ts'
import { isSiteExcluded } from './by-site.ts'
import { knownSync, votersOf, writeSync } from './key.ts'
import { assignNames, setNames } from './names.ts'
import { type SyncObservation, sitePolicy } from './observe.ts'
import { noteAwaited, noteTooFewStandbys } from './readiness.ts'
import type { SyncScope } from './scope.ts'

/**
 * Too few standbys for strict mode: commits go on waiting for those that were promised, who stay electable
 * (spec ha.md 16.4). @returns whether that ends the step
 */
export async function holdInStrictMode(c: SyncScope, observed: SyncObservation): Promise<boolean> {
  if (observed.active.size > 0 && c.postgres.role === 'primary') noteAwaited(c.memory, null)
  const isNew = awaitedMs(c) !== null && c.view.sync.voters.length > 0 && keepsStandbys(c, c.memory.sync.crashedLeader)
  const minimum = isNew ? 1 : minimumSync(c.settings)
  if (observed.active.size < minimum && !(await dropExcludedVoters(c))) return true
  const voters = votersOf(knownSync(c))
  if (observed.active.size >= minimum) {
    noteTooFewStandbys(c.memory, false)
    const idle = observed.active.size === 0 && voters.size === 0
    if (minimum === 0 && idle && observed.liveText !== '') await setNames(c, null)
    return false
  }
  const quorumMode = isQuorumMode(c)
  const count = Math.max(minimum, voters.size - (quorumMode ? knownSync(c).quorum : 0))
  const kind = quorumMode ? 'quorum' : 'priority'
  const same = observed.liveNames.equals(voters) && observed.live.count === count && observed.live.kind === kind
  if (c.settings.synchronousModeStrict) warnOnce(c, same && voters.size > 0 ? observed.liveText : null)
  // Voters replace the placeholder only when they stream: see torn-fork.ts.
  const isHeld = voters.size > 0 && observed.liveText.includes(STRICT_PLACEHOLDER)
  if (!same && !isHeld) await assignNames(c, { kind, count, names: voters })
  return true
}

/**
 * A new primary is strict for `retry_timeout` after its start or promotion, so that its standbys can reconnect.
 * @returns how long it has waited for the first; `null`: it does not wait
 */
export function awaitedMs({ memory, postgres, clock, settings }: SyncScope): number | null {
  const since = memory.sync.awaitedSince
  const ms = since === null ? null : elapsedMs(since > postgres.stateSince ? since : postgres.stateSince, clock.now())
  return ms !== null && ms < settings.retryTimeoutMs ? ms : null
}

/** A voter in a site that `synchronous_cross_site` excludes would go on acknowledging commits. @returns false: the key was not written */
async function dropExcludedVoters(c: SyncScope): Promise<boolean> {
  const voters = votersOf(knownSync(c))
  const policy = sitePolicy(c)
  const excluded = c.view.members.filter(({ name, data }) => voters.has(name) && isSiteExcluded(policy, data.site))
  if (excluded.length === 0) return true
  // Of a quorum, the rest may lack commits that only the excluded voters have.
  const kept = isQuorumMode(c) ? new NameSet() : voters.without(excluded.map(({ name }) => name))
  return (await writeSync(c, c.name, kept, 0)) === 'done'
}

function warnOnce(c: Pick<Cycle, 'memory' | 'log'>, kept: string | null): void {
  if (!noteTooFewStandbys(c.memory, true)) return
  const continued = kept === null ? '' : `Continue using old value of synchronous_standby_names="${kept}". `
  c.log.warning(
    `No active replication connections from Patroni members and synchronous_mode_strict is requested. ${continued}Commits will be delayed.`,
  )
}
