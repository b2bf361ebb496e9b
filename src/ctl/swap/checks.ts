/**
 * The checks of `swap-clusters`, the planned exchange of roles between a primary cluster (the source) and its standby cluster (the target). They keep
 * the target from being promoted, or the source from being promoted again, without all commits.
 */

import { slotName } from '../../cluster/connections/slot-name.ts'
import type { ClusterSwap } from '../../cluster/keys/cluster-swap.ts'
import { pendingRequest } from '../../cluster/keys/failover-request.ts'
import { requiredSlots } from '../../cluster/keys/logical-slots.ts'
import { leaderMember, lockOwner } from '../../cluster/keys/view.ts'
import { rejoinedMembers } from '../../cluster/partner-site.ts'
import { shownConfig } from '../../cluster/settings/harmless.ts'
import { isObject, type Json, type JsonObject } from '../../cluster/text/json.ts'
import { type Lsn, printLsn } from '../../cluster/wal/lsn.ts'
import { inPlaceRecordOf, isInPlaceUpgradeOver } from '../../upgrade/core/in-place/record.ts'
import { isSameValue } from '../edit-config/config-edit.ts'
import type { Server, Side } from './facts.ts'

/** Everything that rules a swap out, apart from replication lag. */
export function swapBlockers(source: Side, target: Side): readonly string[] {
  const { standbyCluster } = target.settings
  const { leader } = target
  // After `demote-cluster --rejoin`, this lists the members that have set their old data aside. It is `null` for a site that has not rejoined.
  const rejoined = rejoinedMembers(target.document)
  const found: readonly (string | false)[] = [
    ...[source, target].flatMap(({ name, settings, view }) => [
      settings.paused && `${name} is paused; resume it`,
      pendingRequest(view.failover) !== null &&
        `${name} has a pending switchover or failover; wait for it, or flush it`,
    ]),
    source.view.initialize !== target.view.initialize &&
      `${target.name} is no copy of ${source.name}: their system identifiers are ${target.view.initialize} and ${source.view.initialize}`,
    source.leader.kind !== 'primary' && `${source.name} has no running primary: ${describeSwapServer(source.leader)}`,
    leader.kind !== 'standby' && `${target.name} has no running standby leader: ${describeSwapServer(leader)}`,
    leader.kind === 'standby' &&
      !leader.isStreaming &&
      `the leader of ${target.name} does not stream; it is at ${printLsn(leader.lsn)}`,
    leader.kind === 'standby' && leader.isReplayPaused && `WAL replay is paused on the leader of ${target.name}`,
    /[1-9]/.test(standbyCluster?.recoveryMinApplyDelay ?? '') &&
      `${target.name} has recovery_min_apply_delay; remove it`,
    slotBlocker(target),
    upgradeBlocker(source, target),
    ...target.view.members.map(
      ({ name }) =>
        rejoined?.includes(name) === false &&
        `${name} has not set its old data aside yet, and would rewind them after the swap; let demote-cluster --rejoin finish`,
    ),
  ]
  return found.filter((text) => text !== false)
}

/** Lists what the current primary cluster (`source`) has and the new one (`target`) will lack after the swap. */
export function swapWarnings(source: Side, target: Side): readonly string[] {
  const { permanentSlots, synchronousMode } = source.settings
  const permanent = Object.keys(permanentSlots).filter((slot) => isLogical(permanentSlots[slot]))
  const logical = [...new Set([...permanent, ...requiredSlots(source.view.status.logicalSlots)])]
  const isWeaker = synchronousMode !== 'off' && target.settings.synchronousMode === 'off'
  return [
    ...(logical.length > 0 ? [`Logical slots do not move to ${target.name}: ${logical.join(', ')}`] : []),
    ...(isWeaker ? [`${source.name} has synchronous_mode, ${target.name} does not`] : []),
    ...differences(source, target),
  ]
}

/** The keys that are left out when the two configurations are compared, because they differ by design or the swap sets them. */
const UNCOMPARED_KEYS = [
  'upgrade_in_place',
  'standby_cluster',
  'former_standby_cluster',
  'cluster_swap',
  'partner_site',
  'site_promotion',
  'slots',
  'pause',
]

/** Lists the settings that differ. They matter because each cluster keeps its dynamic configuration, so the new primary runs with the target's. */
function differences(source: Side, target: Side): readonly string[] {
  const [from, to] = [new Map(flatten(source.document)), new Map(flatten(target.document))]
  const harmless = [source, target].flatMap(({ document }) => flatten(shownConfig(document)))
  const shown = (key: string, value: Json | undefined): string => {
    if (value === undefined) return 'not set'
    const isHarmless = harmless.some(([name, visible]) => name === key && isSameValue(visible, value))
    return isHarmless ? JSON.stringify(value) : '(see show-config)'
  }
  return [...new Set([...from.keys(), ...to.keys()])]
    .filter((key) => !UNCOMPARED_KEYS.includes(key.split('.')[0] ?? '') && !isSameValue(from.get(key), to.get(key)))
    .sort()
    .map(
      (key) =>
        `${key} differs: ${shown(key, from.get(key))} in ${source.name}, ${shown(key, to.get(key))} in ${target.name}`,
    )
}

/** Flattens a document into dotted keys. Numbers become strings, because `200` and `"200"` are the same setting. */
function flatten(document: JsonObject, prefix = ''): readonly (readonly [string, Json])[] {
  return Object.entries(document).flatMap(([key, value]) => {
    if (isObject(value)) return flatten(value, `${prefix}${key}.`)
    return value === null ? [] : [[`${prefix}${key}`, typeof value === 'number' ? String(value) : value] as const]
  })
}

function isLogical(slot: Json | undefined): boolean {
  return isObject(slot) && (slot['type'] === 'logical' || 'database' in slot)
}

/**
 * Blocks the swap while an in-place upgrade is unfinished. Only the cluster that was upgraded can roll the upgrade back, and only while it is the
 * primary cluster.
 */
function upgradeBlocker(source: Side, target: Side): string | false {
  const record = inPlaceRecordOf(target.document)
  // An `adopted` record in the target is a copy of the record of an upgrade in the source.
  if (!record?.adopted || isInPlaceUpgradeOver(record)) return false
  return `${source.name} has an unfinished in-place upgrade, or ${target.name} has not seen its end yet; see matriarchctl upgrade status`
}

/**
 * After the swap, the source streams through a slot in the target that has the name of the target's `primary_slot_name`. Returns why the target
 * cannot hold that slot, or `false`.
 */
function slotBlocker({ name, settings, view }: Side): string | false {
  const slot = settings.standbyCluster?.primarySlotName
  if (!slot) return false
  if (!settings.useSlots) return `${name} needs postgresql.use_slots to keep the slot ${slot} for the other cluster`
  const isTaken =
    isLogical(settings.permanentSlots[slot]) || view.members.some((member) => slotName(member.name) === slot)
  return isTaken && `${name} already uses the slot name ${slot}; choose another standby_cluster.primary_slot_name`
}

/**
 * Describes the lag of the target, or returns `null` if it has replayed `mark`.
 * @param mark the WAL position of the source's primary when the check began
 */
export function whyTargetLags(target: Side, mark: Lsn | null): string | null {
  const { leader, name } = target
  if (leader.kind !== 'standby' || mark === null) return `the replication lag of ${name} is unknown`
  if (leader.replayedLsn >= mark) return null
  return `${name} lags: it has replayed ${printLsn(leader.replayedLsn)}, ${mark - leader.replayedLsn} bytes short of ${printLsn(mark)}`
}

/** Returns `null` if both leaders have acknowledged this swap and are on the same timeline, and otherwise the reason. */
export function whySwapIsNotReady(source: Side, target: Side, id: string): string | null {
  const unaware = [source, target].find(({ view }) => leaderMember(view)?.data.raw['cluster_swap'] !== id)
  if (unaware) return `the leader of ${unaware.name} has not acknowledged the swap; Patroni and older agents cannot`
  const [from, to] = [source, target].map(({ leader }) => ('timeline' in leader ? leader.timeline : null))
  return from === to ? null : `${target.name} is on timeline ${to}, ${source.name} on ${from}`
}

/** Returns `null` if the target's leader has received the shutdown checkpoint, and otherwise the reason. */
export function missingCheckpoint(
  { leader, name }: Side,
  { lsn, timeline }: NonNullable<ClusterSwap['shutdown']>,
): string | null {
  // `lsn` is where the checkpoint record begins, so the leader has that record only if its WAL ends later.
  if (leader.kind === 'standby' && leader.lsn > lsn && leader.timeline === timeline) return null
  return `${name} lacks the shutdown checkpoint at ${printLsn(lsn)} on timeline ${timeline}: ${describeSwapServer(leader)}`
}

/**
 * Returns `null` if the member that a rollback would promote has all WAL of the demoted source's last primary (`swap.leader`). That is so if it is
 * that primary itself, has received its shutdown checkpoint, or is at least as far as that server now is. Otherwise it returns the warning.
 */
export function rollbackLoss({ name, view, leader, formerLeader }: Side, swap: ClusterSwap): string | null {
  if (swap.leader !== null && lockOwner(view) === swap.leader) return null
  if (leader.kind === 'standby') {
    if (swap.shutdown && leader.lsn > swap.shutdown.lsn) return null
    if (formerLeader?.kind === 'standby' && leader.lsn >= formerLeader.lsn) return null
  }
  return `the leader of ${name} may lack commits of its last primary ${swap.leader}; start that member and switch over to it, or accept the loss with promote-cluster`
}

export function describeSwapServer(server: Server): string {
  return 'reason' in server
    ? server.reason
    : `its leader is a ${server.kind} at ${printLsn(server.lsn)} on timeline ${server.timeline}`
}
