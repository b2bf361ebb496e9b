import type { Timing } from '../cluster/settings/settings.ts'
import { clusterSettings, DEFAULT_TIMING } from '../cluster/settings/settings.ts'
import type { JsonObject } from '../cluster/text/json.ts'
import type { Instant } from '../cluster/time.ts'
import { LONG_AGO } from '../cluster/time.ts'
import { NO_BOOTSTRAP } from './bootstrap/bootstrap.ts'
import { NO_DIVERGENCE } from './data/divergence.ts'
import { NOT_IDLE } from './failures/idle-primary.ts'
import { NO_FREE_LOCK } from './leadership/facts/free-lock.ts'
import { noConsent } from './lease/failsafe.ts'
import { NO_LEASE } from './lease/lease.ts'
import { NO_POSITION } from './local-server.ts'
import { NO_REPORT } from './member-key.ts'
import type { Memory } from './memory.ts'
import { NO_PROGRESS_SEEN } from './progress/watch.ts'
import { NO_PROMOTION } from './promotion/attempt.ts'
import { NOT_OUTDATED } from './rebuild/outdated-server.ts'
import { NO_REBUILD } from './rebuild/rebuild.ts'
import { NO_START } from './recovery/start.ts'
import { PARTNER_NOT_ASKED } from './site/inquiry.ts'
import { NO_READINESS } from './sync/readiness.ts'
import { initialLastRead } from './view-loading.ts'

/** The state between cycles with which an agent starts. Most parts begin with the empty value that the file which writes them defines. */
export function newMemory(
  dynamicConfig: JsonObject,
  timing: Timing = DEFAULT_TIMING,
  startedAt: Instant = LONG_AGO,
): Memory {
  return {
    store: initialLastRead(dynamicConfig, timing),
    settings: clusterSettings(dynamicConfig, timing),
    lease: NO_LEASE,
    idleness: NOT_IDLE,
    progress: NO_PROGRESS_SEEN,
    position: NO_POSITION,
    wal: { isRead: false, doubt: null },
    report: NO_REPORT,
    freeLock: NO_FREE_LOCK,
    wait: null,
    bootstrap: NO_BOOTSTRAP,
    start: NO_START,
    promotion: NO_PROMOTION,
    // Until this member has seen otherwise, it assumes that the DCS has no record of the last primary.
    primaryRecord: { wasMissing: true },
    checkpoint: null,
    divergence: NO_DIVERGENCE,
    rebuild: NO_REBUILD,
    outdated: NOT_OUTDATED,
    partner: PARTNER_NOT_ASKED,
    rejoinRefusal: null,
    failsafe: noConsent(startedAt),
    scheduledRestart: null,
    sync: NO_READINESS,
    slotsSeen: new Map(),
    stoppedUpstream: null,
  }
}
