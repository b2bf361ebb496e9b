/** For the report of `matriarch observe`: what a Matriarch agent would do with this member's configuration that Patroni does not. */
import { type ClusterSettings, syncMode } from '../cluster/settings/settings.ts'
import { spanText } from '../cluster/text/quantities.ts'
import type { MemberFile } from '../ports/observer.ts'

export function differencesFromPatroni(file: MemberFile, settings: ClusterSettings): readonly string[] {
  const ignored = Object.entries({
    fast_failover: settings.peerLeaseMs !== null,
    backup: settings.backup !== null,
    rebuild_replicas: settings.rebuildsReplicas,
    warm_standbys: settings.warmsStandbys,
  }).flatMap(([key, isOn]) => (isOn ? [key] : []))
  return [
    file.hasGuard && 'The lease guard kills a primary whose agent is dead or frozen. Off: fence.mode: off',
    file.requiresWatchdog && "The watchdog is required: copy its lines from Patroni's unit, or no member is promoted.",
    settings.primaryStallTimeoutMs > 0 &&
      `A primary that stalls for ${spanText(settings.primaryStallTimeoutMs)} fails over. Off: primary_stall_timeout: 0`,
    settings.useSlots &&
      settings.givesUpMemberSlots &&
      'The slot of a stalled member is given up before WAL fills the disk. Off: give_up_member_slots: false',
    syncMode(settings) !== 'off' &&
      'A new leader stays read-only until its synchronous standbys have its WAL, and a hung standby is replaced.',
    file.hasRestoreCommand &&
      settings.restoreCommandTimeoutMs > 0 &&
      `A restore_command that hangs for ${spanText(settings.restoreCommandTimeoutMs)} is skipped. Off: restore_command_timeout: 0`,
    file.divergedWalDir !== null &&
      `Diverged WAL is saved in ${file.divergedWalDir} before a rewind. Off: diverged_wal.max_size: 0`,
    file.journalDir !== null && `Decisions are journalled in ${file.journalDir}. Off: journal.size: 0`,
    ignored.length > 0 && `Settings that Patroni ignores take effect: ${ignored.join(', ')}.`,
    ...file.warnings.map((warning) => `Configuration: ${warning}`),
  ].filter((text) => text !== false)
}

/** Explains why fast failover could not be armed while this member leads. It returns `null` if no setting prevents it. */
export function whyNoFastFailover(file: MemberFile, settings: ClusterSettings): string | null {
  if (settings.standbyCluster) return 'standby clusters are not supported'
  if (file.isCitus) return 'Citus is not supported'
  if (file.requiresWatchdog) return 'watchdog.mode is required'
  return file.hasGuard ? null : 'there is no lease guard'
}
