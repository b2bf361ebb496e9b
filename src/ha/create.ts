import { clusterSettings, DEFAULT_TIMING, type Timing } from '../cluster/settings/settings.ts'
import type { JsonObject } from '../cluster/text/json.ts'
import { type Instant, LONG_AGO } from '../cluster/time.ts'
import { Alarm } from './alarm.ts'
import { NO_BOOTSTRAP } from './bootstrap/bootstrap.ts'
import { NO_DIVERGENCE } from './data/divergence.ts'
import { NO_FREE_LOCK } from './leadership/facts/free-lock.ts'
import { NO_FAILSAFE_OUTAGE } from './lease/failsafe.ts'
import { NO_LEASE } from './lease/lease.ts'
import { NO_POSITION } from './local-server.ts'
import { LongActions } from './long-action.ts'
import { NO_REPORT } from './member-key.ts'
import type { Memory } from './memory.ts'
import { Mutex } from './mutex.ts'
import { NO_PROGRESS_SEEN } from './progress/watch.ts'
import { NO_PROMOTION } from './promotion/attempt.ts'
import { NOT_OUTDATED } from './rebuild/outdated-server.ts'
import { NO_REBUILD } from './rebuild/rebuild.ts'
import { NO_START } from './recovery/start.ts'
import { PARTNER_NOT_ASKED } from './site/inquiry.ts'
import { NO_SYNC_MEMORY } from './sync/memory.ts'
import { initialLastRead } from './view-loading.ts'
import type { Ha, World } from './world.ts'

/**
 * Creates the HA core of one agent.
 * @param dynamicConfig the configuration in force until the DCS has another one: the cached copy, or `bootstrap.dcs`
 * @param wake runs the next cycle at once
 */
export function createHa(world: World, dynamicConfig: JsonObject, timing: Timing, wake: () => void): Ha {
  return {
    ...world,
    memory: newMemory(dynamicConfig, timing, world.clock.now()),
    actions: new LongActions({ ...world, wake }),
    mutex: new Mutex(),
    alarm: new Alarm(),
    wake,
  }
}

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
    idleSince: null,
    progress: NO_PROGRESS_SEEN,
    position: NO_POSITION,
    wal: { isRead: false, incomplete: null },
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
    failsafe: NO_FAILSAFE_OUTAGE,
    consent: { agentStartedAt: startedAt, given: null, lastRelease: null },
    scheduledRestart: null,
    sync: NO_SYNC_MEMORY,
    slotsSeen: new Map(),
    stoppedUpstream: null,
  }
}
