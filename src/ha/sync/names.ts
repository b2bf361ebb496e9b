import { applicationName } from '../../cluster/connections/application-name.ts'
import { parseStandbyNames, printStandbyNames, STRICT_PLACEHOLDER } from '../../cluster/connections/standby-names.ts'
import { NameSet } from '../../cluster/name-set.ts'
import { elapsedMs } from '../../cluster/time.ts'
import { pollUntil } from '../../ports/clock.ts'
import type { Observation } from '../../ports/postgres-sql.ts'
import { observation, type ServerScope, walPosition } from '../local-server.ts'
import { insideCycleMs } from '../waiting.ts'
import { type Cycle, did } from '../world.ts'
import { noteNames } from './readiness.ts'

/** How long the server may take to read a changed parameter. */
const RELOAD_MS = 1000
const POLL_MS = 50
/** A failover waits for the proof that commits will wait. A checkpointer that is still at work after `BUSY_MS` may be so for minutes. */
const PROOF_POLL_MS = 11
const BUSY_MS = 40

/** Makes commits wait for `count` of these, `null`: for nobody; in force when this returns, as far as the server is a primary. */
export async function setNames(c: Pick<Cycle, 'signal' | 'configuration'>, text: string | null): Promise<void> {
  await c.configuration.setSynchronousStandbyNames(text, c.signal)
}

/** Whom PostgreSQL means by the application name of a standby; that name itself where no member has it. */
export function memberNames({ view, sql }: Pick<Cycle, 'view' | 'sql'>): (application: string) => string {
  const version = sql.serverVersion
  const members = new Map(view.members.map(({ name }) => [applicationName(name, version).toLowerCase(), name]))
  return (application) => members.get(application.toLowerCase()) ?? application
}

export interface WantedNames {
  readonly kind: 'priority' | 'quorum'
  readonly count: number
  readonly names: NameSet
}

/** Sets synchronous_standby_names and waits until the server has it (spec ha.md 16.3). */
export async function assignNames(
  c: Pick<Cycle, 'view' | 'memory' | 'clock' | 'signal' | 'configuration' | 'journal' | 'postgres' | 'sql'>,
  wanted: WantedNames,
): Promise<void> {
  const { sql, clock } = c
  const text = printStandbyNames(
    { kind: wanted.kind, count: wanted.count, members: wanted.names.names() },
    sql.serverVersion,
  )
  did(c, 'set synchronous_standby_names', { text })
  await setNames(c, text)
  await pollUntil(clock, { everyMs: POLL_MS, limitMs: RELOAD_MS, signal: c.signal }, async () => {
    sql.forgetObservation()
    const seen = await observation(c)
    return !seen || seen.inRecovery || seen.synchronousStandbyNames === (text ?? '')
  })
  if (!text?.includes(STRICT_PLACEHOLDER)) await noteNamesChanged(c)
}

/** Whether this standby's commits will wait from the moment of its promotion. An agent that took the lock earlier may just have set the names. */
export function isEnforcing({ memory }: Pick<Cycle, 'memory'>, seen: Observation | null): boolean {
  if (!seen?.synchronousStandbyNames) return false
  return seen.syncDoubt === undefined || (seen.syncDoubt === 'unproven' && memory.lease.taken)
}

/** Before 14 a spread checkpoint shows no wait event, so the proof would have to wait for its end. */
function hurryCheckpoint({ sql, signal }: ServerScope, seen: Observation | null): void {
  if (seen?.syncDoubt && sql.serverVersion < 140000 && seen.activity?.checkpointerWait === null)
    void sql.checkpoint(signal)
}

/**
 * Waits for the proof that a standby which has run without names now enforces them.
 * @param isRequired false: the promotion goes ahead without the proof, so a busy checkpointer is not waited for
 */
export async function awaitEnforcement(c: ServerScope & Pick<Cycle, 'clock'>, isRequired: boolean): Promise<boolean> {
  const polling = { everyMs: PROOF_POLL_MS, limitMs: insideCycleMs(c, RELOAD_MS), signal: c.signal }
  const since = c.clock.now()
  await pollUntil(c.clock, polling, async () => {
    c.sql.forgetObservation()
    const look = await observation(c)
    const isBusy = look?.activity?.checkpointerWait !== 'CheckpointerMain' && elapsedMs(since, c.clock.now()) >= BUSY_MS
    return isEnforcing(c, look) || (isBusy && !isRequired)
  })
  const seen = await observation(c)
  if (isEnforcing(c, seen)) return true
  if (isRequired) hurryCheckpoint(c, seen)
  return false
}

/** Forgets who was ready under the names before, and makes standbys report under the new ones (spec ha.md 16.2). */
export async function noteNamesChanged(
  c: Pick<Cycle, 'view' | 'memory' | 'signal' | 'postgres' | 'sql'>,
): Promise<void> {
  const seen = await observation(c)
  if (!seen || seen.inRecovery) return
  const text = seen.synchronousStandbyNames
  // The end of a doubt counts as a change: commits up to then may be on no standby.
  const state = seen.syncDoubt ? `${text} (${seen.syncDoubt})` : text
  if (state === c.memory.sync.names) return
  hurryCheckpoint(c, seen)
  const listed = new NameSet(parseStandbyNames(text)?.members.map(memberNames(c)))
  noteNames(c.memory, state, walPosition(seen), (name) => listed.has(name))
  await c.sql.nudgeWal(c.signal)
  c.sql.forgetObservation()
}
