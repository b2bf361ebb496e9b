/*
 * The answers of the REST endpoints `/liveness` and `/readiness`.
 */
import { parseInteger } from '../../cluster/text/values.ts'
import type { Instant } from '../../cluster/time.ts'
import { maxLsn } from '../../cluster/wal/lsn.ts'
import type { MemberStatus } from '../../ports/control.ts'
import type { Target } from '../request.ts'
import { type MemberSnapshot, receivedLocation } from './snapshot.ts'

/** Tells whether the HA loop runs on time. Kubelets ask this, and so does a member that starts under the same name (spec rest-api.md 6.4). */
export function isLive(status: MemberStatus, now: Instant): boolean {
  const { settings, role, nextRunAt } = status
  const alive = status.postmasterAlive ?? status.state === 'running'
  const thresholdMs = role === 'primary' && alive ? settings.ttlMs : 2 * settings.ttlMs
  return settings.paused || nextRunAt + thresholdMs > now
}

export type Readiness = { readonly ready: true } | { readonly ready: false; readonly because: string }

const READY: Readiness = { ready: true }

/** Tells whether clients may be sent to this member (spec rest-api.md 6.5). The holder of the lock is always ready. */
export function readiness(snapshot: MemberSnapshot, query: Target['query']): Readiness {
  const { status, observation } = snapshot
  if (status.holdsLock) return READY
  if (status.state !== 'running') return notReady('PostgreSQL is not running')
  if (!observation || snapshot.replicationState !== 'streaming')
    return notReady('PostgreSQL replication state is not streaming')
  const latestEnd = observation.walReceiver?.latestEndLsn
  if (!status.view && !latestEnd) return status.failsafeActive ? READY : notReady('DCS is not accessible')
  const mode = query.get('mode') === 'write' ? 'write' : 'apply'
  const position = mode === 'write' ? receivedLocation(observation) : observation.replayedLsn
  const lag = maxLsn(status.view?.status.lastLsn, latestEnd) - position
  const limit = parseInteger(query.get('lag'), 'B') ?? status.settings.maximumLagOnFailover
  return lag > limit ? notReady(`Replication ${mode} lag ${lag} exceeds maximum allowable ${limit}`) : READY
}

function notReady(because: string): Readiness {
  return { ready: false, because }
}
