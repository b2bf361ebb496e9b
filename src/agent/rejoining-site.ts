import { NO_STATUS } from '../cluster/keys/status.ts'
import { isLocked } from '../cluster/keys/view.ts'
import { rejoinedMembers } from '../cluster/partner-site.ts'
import { type Instant, LONG_AGO, later } from '../cluster/time.ts'
import { mergePatch } from '../config/merge.ts'
import { fateOfOldData } from '../ha/recovery/clone.ts'
import { forgetDivergence } from '../ha/recovery/divergence.ts'
import { askSource } from '../ha/recovery/examine.ts'
import { remoteMember } from '../ha/upstream.ts'
import { forgetDatabase } from '../ha/view-loading.ts'
import { inStore, type SiteScope } from '../ha/world.ts'

/** A refusal is remembered for this long, because the check for free space reads the whole data directory. */
const REFUSAL_LASTS_MS = 30_000
const UNDER_WAY = 'this site rejoins its partner, and the old data are being set aside'

/**
 * A member's part in `demote-cluster --rejoin`: it stops its server, sets its data aside for good, and adds its name to
 * `standby_cluster.rejoined`. It then copies the partner like any empty member.
 *
 * Invariant: a member that is not in the list neither starts nor copies. So its data can only be the old ones, and an agent that is
 * killed between the steps repeats them safely. Nothing is rewound: both sites may have used one timeline ID.
 */
export class RejoiningSite {
  #refusal: { readonly reason: string; readonly until: Instant } = { reason: '', until: LONG_AGO }

  /** Takes the next step. Returns why this member must not start, or `null` if it may. */
  async step(c: SiteScope): Promise<string | null> {
    const { config } = c.view
    const rejoined = config && c.settings.standbyCluster && rejoinedMembers(config.document)
    const isDue = rejoined && !rejoined.includes(c.name) && !c.settings.paused
    // A running server is left to the cycle, which stops it.
    const obstacle = isDue && !c.postgres.isAlive() ? await this.#setAside(c) : null
    const text = obstacle && `it cannot rejoin the partner site yet, and its data are unchanged: ${obstacle}`
    if (c.problems.report('site_rejoin_waits', text)) c.log.error(`This member waits: ${text}`)
    if (!isDue) return null
    if (obstacle !== null || (await c.dataDirectory.look()).kind !== 'empty') return obstacle ?? UNDER_WAY
    if (rejoined.length === 0 && !(await resetPositions(c))) return UNDER_WAY
    forgetDatabase(c.memory)
    const document = mergePatch(config.document, { standby_cluster: { rejoined: [...rejoined, c.name] } })
    const written = await inStore(c, (budget) => c.dcs.writeConfig(document, config.version, budget))
    if (written.kind === 'done') c.wake()
    else c.log.info(`This member is not in standby_cluster.rejoined yet: ${written.reason}`)
    return UNDER_WAY
  }

  /** Returns the reason if the data cannot be set aside. */
  async #setAside(c: SiteScope): Promise<string | null> {
    const source = remoteMember(c)
    if (!source || (await c.dataDirectory.look()).kind === 'empty') return null
    if (c.clock.now() < this.#refusal.until) return this.#refusal.reason
    const partner = await askSource(c, source)
    if (partner.kind === 'unreachable') return `the partner has no primary that answers: ${partner.reason}`
    if (partner.kind !== 'primary') return 'the partner is not a primary'
    if (partner.systemIdentifier !== c.view.initialize)
      return `the partner has another system identifier, ${partner.systemIdentifier}`
    const fate = await fateOfOldData(c, source, { basebackupOnly: true, keepsOldData: true }, c.signal)
    if (fate.kind === 'refused') {
      this.#refusal = { reason: fate.reason, until: later(c.clock.now(), REFUSAL_LASTS_MS) }
      return fate.reason
    }
    await c.copies.setOldDataAside('kept')
    forgetDivergence(c.memory)
    return null
  }
}

/**
 * The DCS still has the WAL positions and the history of the abandoned data, by which the new copies would lose every election.
 * Only the holder of the lock may write them. The highest timeline ID stays reserved, and gaps of logical slots stay reported.
 */
async function resetPositions(c: SiteScope): Promise<boolean> {
  const { dcs, view } = c
  const { version, timeline, logicalSlots } = view.status
  if (isLocked(view) || (await inStore(c, (budget) => dcs.acquire(budget, { status: version }))).kind !== 'done')
    return false
  const status = { ...NO_STATUS, ...(timeline && { timeline }), ...(logicalSlots && { logicalSlots }) }
  const isReset =
    (await inStore(c, (budget) => dcs.writeStatus(status, budget))).kind === 'done' &&
    (await inStore(c, (budget) => dcs.writeHistory([], budget))).kind === 'done'
  await inStore(c, (budget) => dcs.release(budget))
  return isReset
}
