import { minimumSync, wantedSync } from '../../cluster/settings.ts'
import { elapsedMs, type Instant } from '../../cluster/time.ts'
import type { Cycle } from '../world.ts'
import { expectsStandby } from './rule.ts'

type Cluster = Pick<Cycle, 'name' | 'view' | 'settings'>

/** Whether a new primary keeps the synchronous standbys of before, although none of them is connected yet. */
export function keepsStandbys({ name, view, settings }: Cluster): boolean {
  return minimumSync(settings) > 0 || (wantedSync(settings) > 0 && expectsStandby(view, name))
}

/** Since the gate was closed, but without the time that the server took to start. */
export function waitedMs({ postgres, clock }: Pick<Cycle, 'postgres' | 'clock'>, closedAt: Instant): number {
  return elapsedMs(closedAt > postgres.stateSince ? closedAt : postgres.stateSince, clock.now())
}

/** How many standbys commits wait for at least. A primary that admits no clients yet is strict for `retry_timeout`. */
export function minimumSyncNow(c: Cluster & Pick<Cycle, 'gate' | 'postgres' | 'clock'>): number {
  const closedAt = c.gate?.closedAt ?? null
  const isWaiting = closedAt !== null && waitedMs(c, closedAt) < c.settings.retryTimeoutMs
  return isWaiting && c.view.sync.voters.length > 0 && keepsStandbys(c) ? 1 : minimumSync(c.settings)
}
