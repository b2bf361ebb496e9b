/**
 * All writes of `synchronous_standby_names` go through this file. On a leader the planner (plan.ts) chooses every
 * value. The placeholder is a name that no standby has, so that every commit waits.
 *
 * A reload does not make commits wait at once: the checkpointer has to read the setting first, and a busy one reads it
 * late. So this file also waits for the proof that it has. Until then an observation of the server has a `syncDoubt`.
 */

import { applicationName } from '../../cluster/connections/application-name.ts'
import { parseStandbyNames, printStandbyNames, STRICT_PLACEHOLDER } from '../../cluster/connections/standby-names.ts'
import { NameSet } from '../../cluster/name-set.ts'
import { elapsedMs } from '../../cluster/time.ts'
import { IDLE_CHECKPOINTER_WAITS } from '../../cluster/wal/checkpointer-waits.ts'
import { pollUntil } from '../../ports/clock.ts'
import type { Observation } from '../../ports/postgres-sql.ts'
import { isQuorumMode } from '../leadership/facts/facts.ts'
import { observeServer, type ServerScope, walPosition } from '../local-server.ts'
import { cappedCycleWaitMs } from '../waiting.ts'
import { type Cycle, journalAction } from '../world.ts'
import type { SyncScope } from './key.ts'
import { updateSyncMemory } from './memory.ts'
import type { Setting } from './plan.ts'

/** How long the server may take to read a changed parameter. */
const RELOAD_MS = 1000
export const POLL_MS = 50
/**
 * How often a promotion checks whether the checkpointer has read `synchronous_standby_names`, which proves that commits will wait. A
 * checkpointer that is still busy after `BUSY_MS` may stay so for minutes.
 */
const PROOF_POLL_MS = 11
const BUSY_MS = 40

type ResetScope = Pick<Cycle, 'signal' | 'configuration' | 'memory'>

/**
 * Sets `synchronous_standby_names` to the placeholder or clears it, without the planner. This is for servers to which no `sync` key applies: a new
 * or upgraded cluster, a standby, or a primary without that key. The planner forgets what it knew about the server.
 */
export async function resetNames(c: ResetScope, commits: 'hold commits' | 'release commits'): Promise<void> {
  updateSyncMemory(c.memory, { key: null, requestedNames: null, reloadIgnoredSince: null, shownNames: null })
  await c.configuration.setSynchronousStandbyNames(commits === 'hold commits' ? STRICT_PLACEHOLDER : null, c.signal)
}

/** Writes the planner's setting and requests a reload. */
export async function requestNames(c: SyncScope, setting: Setting): Promise<void> {
  const text = printNames(c, setting)
  updateSyncMemory(c.memory, { requestedNames: text ?? '', shownNames: null })
  await c.configuration.setSynchronousStandbyNames(text, c.signal)
}

/** Maps the `application_name` of a standby to its member's name. A name that belongs to no member is returned as it is. */
export function memberNames({ view, sql }: Pick<Cycle, 'view' | 'sql'>): (application: string) => string {
  const version = sql.serverVersion
  const known = [...view.sync.voters, ...view.members.map(({ name }) => name)]
  const members = new Map(known.map((name) => [applicationName(name, version).toLowerCase(), name]))
  return (application) => members.get(application.toLowerCase()) ?? application
}

/** Parses `synchronous_standby_names`. A text with `*`, or one that cannot be parsed, guarantees no member a commit. */
export function readNames(c: Pick<Cycle, 'view' | 'sql'>, text: string): Setting {
  const parsed = parseStandbyNames(text)
  if (!parsed || parsed.hasStar) return { names: new NameSet(), count: 0 }
  const names = new NameSet(parsed.members.map(memberNames(c)))
  return { names, count: parsed.count }
}

export function printNames(c: Pick<Cycle, 'view' | 'settings' | 'sql'>, { names, count }: Setting): string | null {
  const kind = isQuorumMode(c) ? 'quorum' : 'priority'
  return printStandbyNames({ kind, count, members: names.names() }, c.sql.serverVersion)
}

/** Requests the setting, and gives the server a moment to show it. */
export async function assignNames(c: SyncScope, setting: Setting): Promise<void> {
  const { sql, clock } = c
  const text = printNames(c, setting)
  journalAction(c, 'set synchronous_standby_names', { text })
  await requestNames(c, setting)
  await pollUntil(clock, { everyMs: POLL_MS, limitMs: RELOAD_MS, signal: c.signal }, async () => {
    sql.forgetObservation()
    const seen = await observeServer(c)
    // The wait also ends if the server does not answer or is a standby.
    return !seen || seen.inRecovery || seen.synchronousStandbyNames === (text ?? '')
  })
}

/**
 * Whether this standby's commits will wait from the moment of its promotion. A set `synchronous_standby_names` is not enough, because an
 * earlier agent may have set it during the running restartpoint, and the checkpointer may not have read it.
 */
export function willCommitsWait({ memory }: Pick<Cycle, 'memory'>, seen: Observation | null): boolean {
  if (!seen?.synchronousStandbyNames) return false
  // No proof is possible if the server does not show its checkpointer's activity. The setting is then accepted if this
  // agent has taken the lock itself, and has not merely found its name in the DCS.
  const isUnprovable = seen.syncDoubt === 'unproven' && !seen.activity?.checkpointerPid
  return seen.syncDoubt === undefined || (isUnprovable && memory.lease.isSelfAcquired)
}

/** Whether the checkpointer is at a wait from which it reads a reloaded configuration at once. */
export function isCheckpointerIdle(seen: Observation | null): boolean {
  return IDLE_CHECKPOINTER_WAITS.includes(seen?.activity?.checkpointerWait ?? '')
}

/**
 * Requests an immediate checkpoint. Before PostgreSQL 14 a spread checkpoint shows no wait event, so the agent could not tell until its end
 * whether the checkpointer has read `synchronous_standby_names`.
 */
function hurryCheckpoint({ sql, signal }: ServerScope, seen: Observation | null): void {
  if (seen?.syncDoubt && sql.serverVersion < 140000 && seen.activity?.checkpointerWait === null)
    void sql.checkpoint(signal)
}

/**
 * Waits for the proof that a standby which has run with an empty `synchronous_standby_names` now enforces the new value.
 * @param isRequired false: the promotion goes ahead without the proof, so a busy checkpointer is not waited for
 * @returns whether commits will wait after the promotion
 */
export async function awaitEnforcement(c: ServerScope & Pick<Cycle, 'clock'>, isRequired: boolean): Promise<boolean> {
  const polling = { everyMs: PROOF_POLL_MS, limitMs: cappedCycleWaitMs(c, RELOAD_MS), signal: c.signal }
  const since = c.clock.now()
  await pollUntil(c.clock, polling, async () => {
    c.sql.forgetObservation()
    const sample = await observeServer(c)
    const isBusy = !isCheckpointerIdle(sample) && elapsedMs(since, c.clock.now()) >= BUSY_MS
    return willCommitsWait(c, sample) || (isBusy && !isRequired)
  })
  const seen = await observeServer(c)
  if (willCommitsWait(c, seen)) return true
  if (isRequired) hurryCheckpoint(c, seen)
  return false
}

/**
 * Notes the WAL position from which commits wait under a new `synchronous_standby_names`, and writes WAL so that standbys report that they
 * have passed it.
 */
export async function recordSyncNamesChange(c: ServerScope): Promise<void> {
  const seen = await observeServer(c)
  if (!seen || seen.inRecovery) return
  const text = seen.synchronousStandbyNames
  // The moment at which the setting is first proven to be in force counts as a change, because commits up to then may be on no standby.
  const state = seen.syncDoubt ? `${text} (${seen.syncDoubt})` : text
  if (state === c.memory.sync.shownNames) return
  hurryCheckpoint(c, seen)
  updateSyncMemory(c.memory, { shownNames: state, shownSinceLsn: walPosition(seen) })
  await c.sql.nudgeWal(c.signal)
  c.sql.forgetObservation()
}
