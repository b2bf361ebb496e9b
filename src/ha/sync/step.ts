/**
 * `synchronous_standby_names` decides which standbys confirm a commit, and the `sync` key decides which members may be elected. The two cannot be
 * changed together, and a key that promises more than the server enforces would elect a member that lacks commits. This file has the leader's steps
 * that keep them consistent: in each cycle, before a promotion, and when the mode is turned off. plan.ts orders the writes of a cycle.
 */
import { STRICT_PLACEHOLDER } from '../../cluster/connections/standby-names.ts'
import { isSyncLeader } from '../../cluster/keys/sync-state.ts'
import { NameSet } from '../../cluster/name-set.ts'
import { minimumSync, syncMode } from '../../cluster/settings/settings.ts'
import { elapsedMs, type Instant, later } from '../../cluster/time.ts'
import { LEAST_SEGMENT_BYTES } from '../../cluster/wal/wal-segment.ts'
import { withBudget } from '../../ports/clock.ts'
import { catchUpWaitOf } from '../admission/catch-up.ts'
import { keepsSyncStandbys } from '../admission/rule.ts'
import { isQuorumMode } from '../leadership/facts/facts.ts'
import { isLeader } from '../lease/lease.ts'
import { observeServer } from '../local-server.ts'
import { cappedCycleWaitMs } from '../waiting.ts'
import { type Cycle, journalAction, withDcsBudget } from '../world.ts'
import { excludeForeignSenders } from './foreign-senders.ts'
import {
  deleteSync,
  isSyncKeyStored,
  type KeyWriter,
  revokeVoters,
  type SyncScope,
  trustedKey,
  writeSync,
} from './key.ts'
import { setAwaitingStandbysSince, setStandbyCatchUp, updateSyncMemory } from './memory.ts'
import { awaitEnforcement, requestNames, resetNames, willCommitsWait } from './names.ts'
import { observeSync } from './observe.ts'
import { needsProofToPromote } from './placeholder.ts'
import { NO_STANDBYS, type Policy, planPromotion } from './plan.ts'
import { CATCH_UP_MS, reconcile } from './reconcile.ts'
import { watchStandbys } from './stalled-standbys.ts'

const POLL_MS = 30
const POLL_MAX_MS = 500

/**
 * Reconciles the `sync` key and `synchronous_standby_names` with the standbys that stream, once in each cycle of the leader:
 * 1. Take the standbys that may lack acknowledged commits out of the key.
 * 2. Observe the server, and choose the standbys that should be synchronous.
 * 3. Write the key and the setting. A new setting takes a reload, and if PostgreSQL ignores that, the choice is dropped (`reloadDeadline`).
 * 4. Wake the loop early if commits may be waiting for its next step.
 */
export async function syncStep(c: SyncScope & Pick<Cycle, 'alarm' | 'problems'>): Promise<void> {
  const mode = syncMode(c.settings)
  if (mode === 'off') return disableSyncMode(c)
  // Standbys leave the `sync` key first if commits may have been acknowledged without them: during an override by ALTER SYSTEM, or by a client that
  // is no member. If that write fails, the next cycle tries again.
  if (!(await revokeAfterOverride(c)) || !(await excludeForeignSenders(c))) return
  await watchStandbys(c)
  const seen = await observeSync(c)
  if (!seen) return
  // The placeholder is a name that no standby has, so that every commit waits.
  const hasPlaceholder = seen.text.includes(STRICT_PLACEHOLDER)
  // The placeholder stays until the promotion has ended. Only then is the fork of the new timeline known, and so which standbys may lack the WAL
  // just after the fork (`mayEndInTornRecord`).
  if (seen.inRecovery && hasPlaceholder) return
  const wantsNoStandby = seen.goal.count === 0
  const waitedMs = awaitedMs(c)
  // A new primary makes commits wait for standbys that have not connected yet. That ends when it has a standby, or after `retry_timeout`.
  if (!seen.inRecovery && (!wantsNoStandby || waitedMs >= c.settings.retryTimeoutMs))
    setAwaitingStandbysSince(c.memory, null)
  const policy = policyOf(c)
  const hasReloadTimedOut = c.clock.now() >= (reloadDeadline(c, seen.text) ?? Number.POSITIVE_INFINITY)
  const isCatchingUp = await reconcile(c, policy, hasReloadTimedOut ? NO_STANDBYS : seen.goal)
  // If the server has not yet reloaded the setting that replaces the placeholder, the loop wakes at the deadline for that reload.
  const afterWrites = hasPlaceholder && !hasReloadTimedOut ? await observeServer(c) : null
  const givesUpAt = afterWrites && reloadDeadline(c, afterWrites.synchronousStandbyNames)
  if (givesUpAt !== null) c.alarm.set(givesUpAt)
  await reportDelayedCommits(c, policy.isStrict && wantsNoStandby)
  // No event says that a standby has begun to stream or has caught up, and commits may be blocked until it is in
  // `synchronous_standby_names`. So the agent polls.
  const mayVoterReturn = wantsNoStandby && hasPlaceholder && c.view.sync.voters.length > 0 && c.view.members.length > 1
  if (policy.awaitsStandbys) c.alarm.set(later(c.clock.now(), Math.min(POLL_MS + waitedMs / 4, POLL_MAX_MS)))
  else if (isCatchingUp || mayVoterReturn) c.alarm.set(later(c.clock.now(), CATCH_UP_MS))
}

/**
 * After an error in a configuration file, PostgreSQL ignores reloads, and a promoted standby keeps its placeholder. No standby can then confirm a
 * commit, so without strict mode this primary goes on as if it had none. The reload may only be slow, so it gets `retry_timeout` if the standbys
 * would have to leave the `sync` key. That time counts from this agent's own request, because another agent may have promoted the server. This
 * function records its start in `reloadIgnoredSince`.
 * @returns when this primary gives up its standbys; `null`: no reload is outstanding, or strict mode forbids that
 */
function reloadDeadline({ memory, settings, clock, view }: SyncScope, liveNames: string): Instant | null {
  // A reload counts as ignored while the server has only the placeholder, although this agent has requested another value.
  const isIgnored = liveNames === STRICT_PLACEHOLDER && (memory.sync.requestedNames ?? liveNames) !== liveNames
  const reloadIgnoredSince = isIgnored ? (memory.sync.reloadIgnoredSince ?? clock.now()) : null
  updateSyncMemory(memory, { reloadIgnoredSince })
  if (reloadIgnoredSince === null || minimumSync(settings) > 0) return null
  return later(reloadIgnoredSince, view.sync.voters.length > 0 ? settings.retryTimeoutMs : 0)
}

/**
 * Builds the planner's policy. A new primary stops waiting for standbys when its wait has ended (`awaitingStandbysSince` is `null`) or, without strict mode,
 * if no member is left that could be one. A former leader that has crashed does not count as such a member. Without strict mode the previous
 * synchronous standbys get `retry_timeout` to reconnect, and commits wait for them meanwhile.
 */
function policyOf(c: SyncScope): Policy {
  const { awaitingStandbysSince, crashedLeader } = c.memory.sync
  return {
    isQuorum: isQuorumMode(c),
    isStrict: minimumSync(c.settings) > 0,
    awaitsStandbys: awaitingStandbysSince !== null && keepsSyncStandbys(c, crashedLeader),
  }
}

/** How long the standbys have had to connect. The time that the server took to start does not count. */
function awaitedMs({ memory, postgres, clock }: SyncScope): number {
  const now = clock.now()
  return Math.min(elapsedMs(memory.sync.awaitingStandbysSince ?? now, now), elapsedMs(postgres.stateSince, now))
}

/** Warns once that strict mode blocks commits. Outside tools match the warning, so its wording must stay. */
async function reportDelayedCommits(c: SyncScope, areDelayed: boolean): Promise<void> {
  const isFirstTime = areDelayed && !c.memory.sync.strictWarned
  updateSyncMemory(c.memory, { strictWarned: areDelayed })
  if (!isFirstTime) return
  const text = (await observeServer(c))?.synchronousStandbyNames
  const kept = text && !text.includes(STRICT_PLACEHOLDER) ? `synchronous_standby_names stays "${text}". ` : ''
  c.log.warning(
    `No active replication connections from Patroni members and synchronous_mode_strict is requested. ${kept}Commits will be delayed.`,
  )
}

type Promoting = SyncScope & Pick<Cycle, 'recovery'>
/**
 * `refused`: the `sync` key could not be written. `not enforced`: it is not proven yet that commits will wait for standbys, so the promotion has to
 * wait.
 */
type Preparation = 'ready' | 'refused' | 'not enforced'

/**
 * Writes the `sync` key and then `synchronous_standby_names` for the new primary's first commit. The member that the key names as leader can be
 * elected without votes, so the key must stop naming the former leader before this server acknowledges a commit.
 * A new setting makes commits wait only once the checkpointer has read it, which a running restartpoint can delay. The evidence that it has done so
 * is called the proof. The stages are:
 * 1. Plan the key and the setting, and decide whether the promotion requires the proof.
 * 2. Write the key, request the setting, and wait briefly for the proof.
 * 3. Without the proof, postpone the promotion if it is required. Otherwise take all standbys out of the key, so that it promises nothing.
 */
export async function prepareSyncForPromotion(c: Promoting): Promise<Preparation> {
  if (syncMode(c.settings) === 'off') {
    await disableSyncMode(c)
    return 'ready'
  }
  const policy = policyOf(c)
  const { isQuorum, isStrict } = policy
  const { sync } = c.view
  const trusted = trustedKey(c)
  // If the key already names this member as leader, the key that the agent remembers counts, because the DCS may show an older one.
  const before = isSyncLeader(sync, c.name) ? { ...sync, voters: trusted.voters.names(), quorum: trusted.quorum } : sync
  const { key, setting } = planPromotion(policy, before, c.name)
  // The time limit below counts from when this leader began to wait for its standbys (admission/catch-up.ts), or from now if it has not.
  const standbyWait = catchUpWaitOf(c)
  // Without strict mode a promotion waits at most `primary_start_timeout` for the checkpointer. Its commits then have one copy until the checkpointer
  // has read `synchronous_standby_names`.
  const isPatient = isStrict || elapsedMs(standbyWait.since, c.clock.now()) < c.settings.primaryStartTimeoutMs
  const isProofRequired = isPatient && needsProofToPromote(c, await observeServer(c))
  // In quorum mode the write is skipped if the stored, the remembered and the planned key are the same.
  const isAlreadyStored = isQuorum && isSyncKeyStored(c, trusted) && isSyncKeyStored(c, key)
  if (!isAlreadyStored && (await writeSync(c, key.voters, key.quorum)) !== 'done') return 'refused'
  const mayBeTorn = setting.count > 0 && (await mayEndInTornRecord(c))
  const isNotEnforcedYet = setting.count > 0 && !willCommitsWait(c, await observeServer(c))
  c.configuration.expectStandbys(setting.count > 0)
  // If the WAL may end in an incomplete record, the placeholder makes every commit wait until the fork of the new timeline is known.
  await requestNames(c, mayBeTorn ? { names: new NameSet(), count: 1 } : setting)
  if (!isNotEnforcedYet || (await awaitEnforcement(c, isProofRequired))) return 'ready'
  if (isProofRequired) {
    // The start of the wait is stored, so that the time limit does not begin anew in the next cycle.
    setStandbyCatchUp(c.memory, standbyWait)
    return 'not enforced'
  }
  c.log.warning(
    'PostgreSQL may not wait for standbys yet, as during a restartpoint. The sync key names none until it does',
  )
  return (await writeSync(c, new NameSet(), 0)) === 'done' ? 'ready' : 'refused'
}

/**
 * Deletes the `sync` key in a standby cluster. Its leader follows the remote primary, so the key no longer says which members have all commits. If
 * the key stayed, only the members that it names could be promoted later.
 */
export async function deleteStandbySyncKey(c: KeyWriter & Pick<Cycle, 'log'>): Promise<void> {
  if (c.view.sync.leader === null || (await deleteSync(c)) !== 'done') return
  c.log.info('Deleted the sync key of the time before this was a standby cluster')
}

/** Deletes the `sync` key before it clears `synchronous_standby_names`, so that the key never names a standby that commits do not wait for. */
async function disableSyncMode(c: KeyWriter & Pick<Cycle, 'configuration' | 'log'>): Promise<void> {
  if (c.view.sync.leader === null) return resetNames(c, 'release commits')
  if ((await deleteSync(c)) !== 'done') return
  await resetNames(c, 'release commits')
  c.log.info('Disabled synchronous replication')
}

/**
 * While ALTER SYSTEM overrode `synchronous_standby_names`, commits may have been acknowledged without the standbys in the `sync` key. So those
 * standbys are removed from the key, and return to it once they have caught up.
 * @returns false if the key could not be written, or a pause leaves the override in force. The next cycle tries again
 */
async function revokeAfterOverride(c: SyncScope): Promise<boolean> {
  const value = c.configuration.syncOverride
  if (value === null) return true
  if ((await revokeVoters(c)) !== 'done') return false
  c.configuration.forgetSyncOverride()
  if (c.configuration.syncOverride !== null) return false
  journalAction(c, 'undo ALTER SYSTEM', { parameter: 'synchronous_standby_names', value })
  c.sql.forgetObservation()
  return true
}

/*
 * The old primary may have died while it sent a WAL record that begins in segment N and continues in N+1. The new timeline then forks before that
 * incomplete (torn) record, in segment N. A standby that has received the record's first part asks for the new timeline only from segment N+1 on,
 * so it lacks the new WAL in segment N (src/postgres/sessions/fork-gap.ts). It still confirms commits, and PostgreSQL would count that.
 *
 * Invariant: after a promotion at a torn record, a placeholder in `synchronous_standby_names` blocks commits until the agent has seen standbys stream
 * without that gap.
 */

const MEASURE_MS = 500

/**
 * Whether the WAL of a standby that is about to be promoted may end in an incomplete record. Replay lag can cause a false positive, which only
 * delays the first commits by one cycle.
 */
export async function mayEndInTornRecord(c: SyncScope & Pick<Cycle, 'recovery'>): Promise<boolean> {
  const seen = await observeServer(c)
  // A clean shutdown of the old primary rules out a torn record only if this standby has all of its WAL. The standby may lack some, as when
  // `wal_sender_shutdown_timeout` has expired.
  const { shutdownLsn = Number.POSITIVE_INFINITY } = c.view.status
  if (!seen || Math.max(seen.receivedLsn, seen.replayedLsn) >= shutdownLsn) return false
  const segmentOf = (position: number): number =>
    Math.floor(position / (seen.archiver?.segmentBytes ?? LEAST_SEGMENT_BYTES))
  if (seen.receivedLsn > 0) return segmentOf(seen.receivedLsn) > segmentOf(seen.replayedLsn)
  // The standby has not streamed since its start, so the WAL on disk is read.
  const wal = await withBudget(c.clock, cappedCycleWaitMs(c, MEASURE_MS), c.signal, ({ signal }) =>
    c.recovery.measureWal(seen.replayedLsn, signal),
  )
  return wal === null || segmentOf(wal.pagesEnd) > segmentOf(wal.lsn - 1)
}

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
  problems.report('strict_mode_suspended', isSuspended ? {} : null)
  if (!isSuspended || !config?.valid || !isSyncLeader(sync, name) || sync.voters.length === 0) return
  const { strict_mode_suspended: _suspended, ...resumed } = config.document
  const written = await withDcsBudget(c, (budget) => dcs.writeConfig(resumed, config.version, budget))
  if (written.kind === 'done') log.info(`synchronous_mode_strict is in force again, with ${sync.voters.join(', ')}`)
}
