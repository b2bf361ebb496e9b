import { access } from 'node:fs/promises'
import { join } from 'node:path'
import { MINIMUM_GUARDED_TIMING, MINIMUM_TIMING, type Timing } from '../cluster/settings/settings.ts'
import type { Config } from '../config/types.ts'
import { noFence } from '../fence/layers.ts'
import { LeaseFile } from '../fence/lease-file.ts'
import { LeaseGuard, type LeaseGuardDeps } from '../fence/lease-guard.ts'
import { LeaseFileLocator } from '../fence/lease-place.ts'
import { type Ioctl, isCountingDown, linuxWatchdog, systemIoctl } from '../fence/linux-watchdog.ts'
import { PeerLeaseGuard } from '../fence/peer-guard.ts'
import { type GuardKill, removeIdleLease, takeGuardKill } from '../fence/strike.ts'
import { Watchdog } from '../fence/watchdog.ts'
import { type OpenWatchdog, openTestingWatchdog } from '../fence/watchdog-device.ts'
import type { Fence } from '../ports/fence.ts'
import type { Log } from '../ports/log.ts'
import { systemClock } from '../system/clock.ts'
import { timeGuard } from './guard-timing.ts'

/*
 * Sets up the two fences that end a primary whose agent hangs or has died, before another member takes over. The lease guard is a separate
 * process that kills PostgreSQL at the deadline in its lease file. The watchdog resets the host.
 */

/** Whether a lease guard will watch over this member's server. */
export function hasGuard(config: Config): boolean {
  return config.fence.mode === 'on' && LeaseGuard.isAvailable(guardProgram())
}

/** A lease guard makes a shorter lease safe, so it lowers the least `ttl`, `loop_wait` and `retry_timeout` that are accepted. */
export function minimumTimingOf(config: Config): Timing {
  return hasGuard(config) ? MINIMUM_GUARDED_TIMING : MINIMUM_TIMING
}

/** The lease guard, as the agent uses it. */
export interface GuardParts {
  readonly fence: Fence
  /** The guard of fast failover, which suspends PostgreSQL when the much shorter peer lease ends. */
  readonly peerGuard: PeerLeaseGuard
  /** Measures how many milliseconds the guard needs to suspend a server here. A string says why that failed. */
  readonly timeGuard: () => Promise<number | string>
  /** Returns each kill of this member's server by the guard once, even one from the time of an earlier agent. */
  readonly takeUnreportedKill: () => Promise<GuardKill | null>
  /** Whether the lease file has a deadline, as it does after the agent of a primary was killed. */
  readonly isArmed: () => Promise<boolean>
  /** Called when the agent ends. It removes the lease file from shared memory if the file is no longer needed. */
  readonly cleanUpAtExit: () => Promise<void>
}

/** Builds the agent's access to the lease guard. If the guard is turned off or this platform has none, `fence` does nothing. */
export function guardFor(config: Config, deps: LeaseGuardDeps): GuardParts {
  const leaseLocation = new LeaseFileLocator(config.postgresql.dataDir, deps.log)
  const file = (): Promise<string> => leaseLocation.path()
  return {
    fence: fenceFor(config, file, deps),
    peerGuard: new PeerLeaseGuard(
      { program: guardProgram(), file: () => (hasGuard(config) ? file() : Promise.reject(new Error('it is off'))) },
      deps,
    ),
    timeGuard: () => timeGuard(guardProgram(), file),
    // If there is no place for the lease file, the start of the guard reports that error.
    takeUnreportedKill: async () => (hasGuard(config) ? file().then(takeGuardKill, () => null) : null),
    isArmed: async () => hasGuard(config) && hasDeadline(new LeaseFile(file)).catch(() => false),
    cleanUpAtExit: async () => (hasGuard(config) ? removeIdleLease(await file()) : undefined),
  }
}

async function hasDeadline(file: LeaseFile): Promise<boolean> {
  try {
    const record = await file.read()
    // A deadline of 0 means that the guard is disarmed.
    return record !== null && record.deadlineMs !== 0
  } finally {
    await file.close()
  }
}

/** Returns the lease guard, or a fence that does nothing if the guard is turned off or this platform has none. */
function fenceFor(config: Config, file: () => Promise<string>, deps: LeaseGuardDeps): Fence {
  const { mode, safetyMarginMs } = config.fence
  if (mode === 'off') return noFence
  const program = guardProgram()
  if (LeaseGuard.isAvailable(program)) return new LeaseGuard({ program, file, safetyMarginMs }, deps)
  deps.log.warning(`There is no lease guard for ${process.platform} on ${process.arch}; the agent alone ends a primary`)
  return noFence
}

/** The guard is in `fence/`, beside the bundle's directory `dist/`. */
function guardProgram(): string {
  return join(import.meta.dirname, '..', 'fence', `guard-linux-${process.arch}`)
}

/** Builds a watchdog that follows later changes of the configuration. */
export function watchdogFor(config: () => Config, log: Log, isGuardArmed: GuardParts['isArmed']): Watchdog {
  return new Watchdog({
    settings: () => {
      const { watchdog, timing } = config()
      return { ...watchdog, ttl: timing.ttl, loopWait: timing.loopWait }
    },
    driver: (name) => {
      if (name === 'testing') return openTestingWatchdog
      return process.platform === 'linux' ? openLinuxWatchdog : null
    },
    log,
    now: () => systemClock.now(),
    // A watchdog that is counting down may belong to another member on this host, whose agent is dead. So it counts as left armed by this
    // member's previous agent only if this member's lease guard is armed too.
    isLeftArmed: async (path) => (await isCountingDown(path)) && isGuardArmed(),
  })
}

let ioctl: Promise<Ioctl | null> | null = null

/** The ioctl library is loaded only if the device exists. */
const openLinuxWatchdog: OpenWatchdog = async (path) => {
  await access(path)
  ioctl ??= systemIoctl()
  return linuxWatchdog(await ioctl)(path)
}
