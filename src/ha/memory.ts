import type { Wait } from '../cluster/reports/waits.ts'
import type { ClusterSettings } from '../cluster/settings/settings.ts'
import type { Timeline } from '../cluster/wal/timeline.ts'
import type { Bootstrapping } from './state/bootstrapping.ts'
import type { Consent } from './state/consent.ts'
import type { Divergence } from './state/divergence.ts'
import type { FreeLock } from './state/free-lock.ts'
import type { Idleness } from './state/idleness.ts'
import type { LastRead } from './state/last-read.ts'
import type { OutdatedServer } from './state/outdated-server.ts'
import type { OwnLease } from './state/own-lease.ts'
import type { OwnPosition } from './state/own-position.ts'
import type { OwnReport } from './state/own-report.ts'
import type { OwnWal } from './state/own-wal.ts'
import type { Partner, RejoinRefusal } from './state/partner.ts'
import type { Progress } from './state/progress.ts'
import type { Promotion } from './state/promotion.ts'
import type { Rebuild } from './state/rebuild.ts'
import type { ScheduledRestart } from './state/scheduled-restart.ts'
import type { ServerStart } from './state/server-start.ts'
import type { SlotsSeen } from './state/slots-seen.ts'
import type { SyncReadiness } from './state/sync-readiness.ts'

/** What one agent carries from cycle to cycle. Each part is immutable, and exactly one file may replace it (memory.test.ts checks that). */
export interface Memory {
  /** The last read of the DCS, and how far it is trusted. */
  store: LastRead
  settings: ClusterSettings
  /** Until when this member is the leader, by its own clock. */
  lease: OwnLease
  /** How long this member has held the lock without being a primary. */
  idleness: Idleness
  /** The stall detection's samples and verdicts. */
  progress: Progress
  /** How far this member is in the WAL, as it was last seen. */
  position: OwnPosition
  /** Whether the data may lack WAL that this member has confirmed. */
  wal: OwnWal
  /** What this member has last published about itself. */
  report: OwnReport
  /** The state of the present election. */
  freeLock: FreeLock
  /** What keeps this member from taking the free lock, or from being promoted. */
  wait: Wait | null
  bootstrap: Bootstrapping
  /** The last start of PostgreSQL that this agent ordered, and what came of it. */
  start: ServerStart
  promotion: Promotion
  /**
   * Whether the DCS lacked the record of the last primary when this member began its promotion, which overwrites that record. A newly started
   * agent assumes that it did.
   */
  primaryRecord: { readonly wasMissing: boolean }
  /**
   * This primary's first checkpoint on its timeline. Other members rewind from it only once the member key announces that the checkpoint is
   * written.
   */
  checkpoint: { readonly timeline: Timeline; readonly state: 'running' | 'written' | 'announced' } | null
  /** Whether the data have diverged from the leader's history, and how their repair stands. */
  divergence: Divergence
  /** Why this standby gets no WAL, and how the automatic replacement of its data stands. */
  rebuild: Rebuild
  /** The check for a standby that cannot stream because its binaries were upgraded under it. */
  outdated: OutdatedServer
  /** What is known of the partner site, the other cluster of a pair. */
  partner: Partner
  /** Why this member cannot rejoin the partner site: its old data cannot be kept beside a new copy. */
  rejoinRefusal: RejoinRefusal | null
  /** The consent by which a primary goes on without the DCS in failsafe mode. */
  failsafe: Consent
  scheduledRestart: ScheduledRestart | null
  sync: SyncReadiness
  /** When each replication slot was last seen on the leader. */
  slotsSeen: SlotsSeen
  /** The member that this standby follows, while its server is not running. */
  stoppedUpstream: string | null
}
