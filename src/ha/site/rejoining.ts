/**
 * After its standby cluster was promoted, a former primary site rejoins as the standby of that partner (`demote-cluster --rejoin`). Its data may have
 * diverged, so each member sets them aside before it makes a new copy. This file carries out the steps:
 * set the data aside, reset the old WAL positions in the DCS, and add this member's name to `standby_cluster.rejoined`.
 */
import { NO_STATUS } from '../../cluster/keys/status.ts'
import { isLocked } from '../../cluster/keys/view.ts'
import { expectedSystem } from '../../cluster/partner-site.ts'
import { isObject } from '../../cluster/text/json.ts'
import { later } from '../../cluster/time.ts'
import { forgetDivergence } from '../data/divergence.ts'
import { askLeaderHistory } from '../data/examine.ts'
import { resetRecords } from '../lock/reset-records.ts'
import type { Memory } from '../memory.ts'
import { fateOfOldData } from '../recovery/clone.ts'
import { remoteMember } from '../upstream.ts'
import { forgetTimelinesAndLeader } from '../view-loading.ts'
import { type Ha, type OneCycle, withDcsBudget } from '../world.ts'
import { fateOfData, rejoinedIfStillPending, whyPartnerCannotBeCopied } from './rejoin-plan.ts'

/** The reason why the data cannot be set aside is cached for this long, because the check for free space reads the whole data directory. */
const REFUSAL_LASTS_MS = 30_000
/** The reason that is given when no specific obstacle is known, as after a failed DCS write that the next cycle repeats. */
const UNDER_WAY = 'this site rejoins its partner, and the old data are being set aside'

type Scope = OneCycle &
  Pick<Ha, 'name' | 'memory' | 'clock' | 'log' | 'problems' | 'wake' | 'dcs' | 'dataDirectory' | 'recovery' | 'copies'>

/**
 * Takes the remaining steps of the rejoin. The member's server must be down.
 * @returns why the server is not started in this cycle
 */
export async function takeRejoinSteps(c: Scope): Promise<string> {
  const rejoined = rejoinedIfStillPending(c)
  if (rejoined === null) return UNDER_WAY
  const hasData = (await c.dataDirectory.inspect()).kind !== 'empty'
  if (!hasData) reportWait(c, null)
  // Each step returns why the member cannot go on in this cycle. The first member to rejoin resets the WAL positions and the history in the DCS.
  // They describe the abandoned data, and compared with them the new copies would lose every election.
  const obstacle = (hasData ? await setDataAside(c) : null) ?? (rejoined.length === 0 ? await resetPositions(c) : null)
  return obstacle ?? (await recordName(c, rejoined)) ?? UNDER_WAY
}

export function endRejoinWait(c: { readonly memory: Pick<Memory, 'rejoinRefusal'> } & Pick<Ha, 'problems'>): void {
  c.memory.rejoinRefusal = null
  c.problems.report('site_rejoin_waits', null)
}

function reportWait({ problems, log }: Scope, obstacle: string | null): void {
  problems.report('site_rejoin_waits', obstacle ? { obstacle } : null, (text) =>
    log.error(`This member waits: ${text}`),
  )
}

async function setDataAside(c: Scope): Promise<string | null> {
  const obstacle = await obstacleToNewCopy(c)
  reportWait(c, obstacle)
  if (obstacle !== null) return obstacle
  await c.copies.setOldDataAside(fateOfData(c))
  forgetDivergence(c.memory)
  return (await c.dataDirectory.inspect()).kind === 'empty' ? null : UNDER_WAY
}

/** Why the data must stay in place for now: the partner cannot be copied, or they cannot be kept beside a new copy. `null`: they may be set aside. */
async function obstacleToNewCopy(c: Scope): Promise<string | null> {
  const { memory, clock } = c
  const source = remoteMember(c)
  if (!source) return 'standby_cluster names no source'
  if (memory.rejoinRefusal && clock.now() < memory.rejoinRefusal.until) return memory.rejoinRefusal.reason
  const objection = whyPartnerCannotBeCopied(await askLeaderHistory(c, source), expectedSystem(c.view))
  if (objection !== null) return objection
  // A copy beside which the old data are kept may be refused, as for lack of space.
  const fate = await fateOfOldData(c, source, { basebackupOnly: true, keepsOldData: true }, c.signal)
  if (fate.kind !== 'refused') return null
  memory.rejoinRefusal = { reason: fate.reason, until: later(clock.now(), REFUSAL_LASTS_MS) }
  return fate.reason
}

/**
 * Resets the WAL positions and the history in the DCS. The highest timeline ID stays reserved, and gaps of logical slots stay reported. If the
 * partner was upgraded, its system identifier goes into the key `initialize`. So a return to the old data needs `matriarchctl remove`, after which
 * the first member that starts writes the old identifier again.
 */
async function resetPositions(c: Scope): Promise<string | null> {
  const { timeline, logicalSlots } = c.view.status
  const status = { ...NO_STATUS, ...(timeline && { timeline }), ...(logicalSlots && { logicalSlots }) }
  // `resetRecords` borrows the leader lock for its writes, so it has to wait while a member holds that lock.
  if (isLocked(c.view) || (await resetRecords(c, status)) !== 'done') return UNDER_WAY
  const system = expectedSystem(c.view)
  if (system === null || system === c.view.initialize) return null
  const written = await withDcsBudget(c, (budget) => c.dcs.writeInitialize(system, { createOnly: false }, budget))
  return written.kind === 'done' ? null : UNDER_WAY
}

/** Adds this member to `standby_cluster.rejoined`. The timelines and the leader that it remembers belong to the old data, and are forgotten first. */
async function recordName(c: Scope, rejoined: readonly string[]): Promise<string | null> {
  const { config } = c.view
  const section = config?.document['standby_cluster']
  if (!config || !isObject(section)) return UNDER_WAY
  forgetTimelinesAndLeader(c.memory)
  const document = { ...config.document, standby_cluster: { ...section, rejoined: [...rejoined, c.name] } }
  const written = await withDcsBudget(c, (budget) => c.dcs.writeConfig(document, config.version, budget))
  if (written.kind === 'done') c.wake()
  else c.log.info(`This member is not in standby_cluster.rejoined yet: ${written.reason}`)
  return written.kind === 'done' ? null : UNDER_WAY
}
