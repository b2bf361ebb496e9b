import type { JsonObject } from '../cluster/json.ts'
import { type ClusterSettings, clusterSettings, DEFAULT_TIMING, type Timing } from '../cluster/settings.ts'
import { type Instant, LONG_AGO } from '../cluster/time.ts'
import { type Bootstrapping, NO_BOOTSTRAP } from './bootstrap.ts'
import { type Consent, noConsent } from './failsafe.ts'
import { type Idleness, NOT_IDLE } from './idle-primary.ts'
import { type FreeLock, NO_FREE_LOCK } from './leadership/free-lock.ts'
import { NO_LEASE, type OwnLease } from './lease.ts'
import { NO_POSITION, type OwnPosition } from './local-server.ts'
import { NO_REPORT, type OwnReport } from './member-key.ts'
import { NO_PROGRESS_SEEN, type Progress } from './progress/watch.ts'
import { NO_PROMOTION, type Promotion } from './promotion.ts'
import { type Divergence, NO_DIVERGENCE } from './recovery/divergence.ts'
import { NO_START, type ServerStart } from './recovery/start.ts'
import type { SlotsSeen } from './retention.ts'
import type { ScheduledRestart } from './scheduled-restart.ts'
import { NO_READINESS, type SyncReadiness } from './sync/readiness.ts'
import { type LastRead, nothingRead } from './view-loading.ts'

/**
 * What one agent carries from cycle to cycle (spec ha.md 1.5). No part changes inside: the file that declares it puts a new one in
 * its place, and no other file does (memory.test.ts).
 */
export interface Memory {
  store: LastRead
  settings: ClusterSettings
  lease: OwnLease
  idleness: Idleness
  progress: Progress
  position: OwnPosition
  report: OwnReport
  freeLock: FreeLock
  bootstrap: Bootstrapping
  start: ServerStart
  promotion: Promotion
  divergence: Divergence
  failsafe: Consent
  scheduledRestart: ScheduledRestart | null
  sync: SyncReadiness
  slotsSeen: SlotsSeen
}

export function newMemory(
  dynamicConfig: JsonObject,
  timing: Timing = DEFAULT_TIMING,
  startedAt: Instant = LONG_AGO,
): Memory {
  return {
    store: nothingRead(dynamicConfig, timing),
    settings: clusterSettings(dynamicConfig, timing),
    lease: NO_LEASE,
    idleness: NOT_IDLE,
    progress: NO_PROGRESS_SEEN,
    position: NO_POSITION,
    report: NO_REPORT,
    freeLock: NO_FREE_LOCK,
    bootstrap: NO_BOOTSTRAP,
    start: NO_START,
    promotion: NO_PROMOTION,
    divergence: NO_DIVERGENCE,
    failsafe: noConsent(startedAt),
    scheduledRestart: null,
    sync: NO_READINESS,
    slotsSeen: new Map(),
  }
}
