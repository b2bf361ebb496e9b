/*
 * When the primary site is upgraded in place, its standby cluster copies the upgraded data, and keeps its old data in case of a rollback. This file
 * lets the standby cluster learn that the partner has run `upgrade finish`, and says until when the old data are needed. Each cluster has its own
 * upgrade record in its dynamic configuration.
 */
import { isLeader } from '../../ha/lease/lease.ts'
import { remoteMember } from '../../ha/upstream.ts'
import { freshCycle } from '../../ha/view-loading.ts'
import type { Ha } from '../../ha/world.ts'
import type { FormerData } from '../../postgres/clone/replacement.ts'
import { askUpstream, type UpstreamContext } from '../../postgres/connection/upstream.ts'
import {
  isUpgradeFinalAtPartner,
  SAVED_CONFIGURATION,
  savedUpgradeRecord,
} from '../../upgrade/core/in-place/descent.ts'
import {
  generationInForce,
  inPlaceRecordOf,
  isInPlaceUpgradeOver,
  otherVersionSystemId,
} from '../../upgrade/core/in-place/record.ts'
import { updateUpgradeRecord } from './in-place-steps.ts'

/** The standby leader marks this cluster's upgrade as finished when the partner site has finished its own upgrade. */
export async function finishWithPartner(ha: Ha, upstream: UpstreamContext, signal: AbortSignal): Promise<void> {
  const { settings, store } = ha.memory
  const own = inPlaceRecordOf(store.dynamicConfig)
  if (own?.phase !== 'upgraded' || !settings.standbyCluster || settings.paused || !isLeader(ha)) return
  // The sites share no DCS, so the partner's record is read by SQL from the copy of the dynamic configuration that its agent has saved.
  const rows = await askUpstream(upstream, remoteMember({ settings }), { sql: SAVED_CONFIGURATION }, signal)
  if (!isUpgradeFinalAtPartner(savedUpgradeRecord(String(rows?.[0]?.['saved'])), own)) return
  const c = await freshCycle(ha, signal)
  const current = inPlaceRecordOf(c?.view.config?.document)
  if (c && current?.step === own.step && (await updateUpgradeRecord(c, current, { phase: 'finished' })))
    ha.log.info(`The partner has finished its upgrade to PostgreSQL ${own.new.major}`)
}

/** Describes the data that a standby cluster had before it followed an upgrade or a rollback of its partner site. Any other cluster gets `null`. */
export function formerData({ memory: { settings, store } }: Pick<Ha, 'memory'>): FormerData | null {
  const record = settings.standbyCluster && inPlaceRecordOf(store.dynamicConfig)
  const system = record && otherVersionSystemId(record, generationInForce(record).system)
  return record && system ? { system, isNeeded: !isInPlaceUpgradeOver(record) } : null
}
