import { accessSync, constants } from 'node:fs'
import { errorText } from '../cluster/text/error-text.ts'
import { elapsedMs, type Instant, LONG_AGO, later } from '../cluster/time.ts'
import type { WatchdogConfig } from '../config/types.ts'
import type { Fence } from '../ports/fence.ts'
import type { Log } from '../ports/log.ts'
import type { OpenWatchdog, WatchdogDevice } from './watchdog-device.ts'

/** The current settings, which are read again at each call. */
export interface WatchdogSettings extends WatchdogConfig {
  /** Seconds. */
  readonly ttl: number
  /** Seconds. */
  readonly loopWait: number
}

export interface WatchdogDeps {
  readonly settings: () => WatchdogSettings
  /** Returns `null` if this platform has no watchdogs for that driver. */
  readonly driver: (driver: WatchdogConfig['driver']) => OpenWatchdog | null
  readonly log: Log
  readonly now: () => Instant
  /** Whether a device may be written to. Tests replace this. */
  readonly isWritable?: (path: string) => boolean
  /** Whether the device counts down, and an earlier agent of this member ended without disarming its fence. */
  readonly isLeftArmed?: (path: string) => Promise<boolean>
}

/** In seconds: how long the device waits, and how much of that is left when a cycle takes all of `loop_wait`. */
export interface WatchdogTiming {
  readonly timeout: number
  readonly slack: number
}

/**
 * Chooses a `timeout` with which the watchdog resets the host before another member may take the lock.
 * @param termMs how much of `ttl` the DCS grants
 */
export function watchdogTiming({ ttl, safetyMargin, loopWait }: WatchdogSettings, termMs = Infinity): WatchdogTiming {
  const granted = Math.min(ttl, Math.floor(termMs / 1000))
  // A `safety_margin` of -1 stands for half of the lease.
  const timeout = safetyMargin === -1 ? Math.floor(granted / 2) : granted - safetyMargin
  return { timeout, slack: timeout - loopWait }
}

interface ArmedDevice {
  readonly device: WatchdogDevice
  readonly path: string
  readonly driver: WatchdogConfig['driver']
  wantedSeconds: number
  /** `#fireBy` has set a timeout below `wantedSeconds`, because the lease ends sooner. */
  isShortened?: boolean
}

/**
 * The kernel's watchdog resets the whole host unless the agent feeds it, so a primary whose agent hangs is gone before another member can take the
 * lock. The agent feeds it right after each confirmed renewal of the lock, and never otherwise. The calls run one after the other, because a
 * keepalive after the magic close character, which disarms the device, would keep it armed.
 */
export class Watchdog implements Fence {
  readonly #deps: WatchdogDeps
  #armed: ArmedDevice | null = null
  #lastCall: Promise<unknown> = Promise.resolve()
  /** How much of `ttl` the DCS has granted for the lease, which may be less than was configured. */
  #grantedTtlMs = Infinity
  #fedAt: Instant = LONG_AGO
  #confirmedSeconds = 0
  /** Why the device could not be used, so that the log says it only once. */
  #loggedFailure: string | null = null
  /** A killed earlier agent may have left the device counting down. This is true until this agent has opened or checked the device. */
  #mayBeLeftArmed = true

  constructor(deps: WatchdogDeps) {
    this.#deps = deps
  }

  /** Whether this platform has what the configuration asks for. */
  get isSupported(): boolean {
    return this.#deps.driver(this.#deps.settings().driver) !== null
  }

  get isRunning(): boolean {
    return this.#armed !== null
  }

  get firesAt(): Instant | null {
    return this.#armed ? later(this.#fedAt, this.#confirmedSeconds * 1000) : null
  }

  get isRequired(): boolean {
    return this.#deps.settings().mode === 'required'
  }

  /** Whether this member may lead as far as the watchdog is concerned: none is required, or it could be armed. */
  get isHealthy(): boolean {
    const settings = this.#deps.settings()
    if (settings.mode !== 'required') return true
    if (!this.isSupported || watchdogTiming(settings, this.#grantedTtlMs).slack < 0) return false
    return (this.#deps.isWritable ?? isWritable)(settings.device)
  }

  /**
   * Arms the watchdog, so that it fires by `leaseEnd`. `termMs` is how much of `ttl` the DCS has granted.
   * @returns false only if that fails and the configuration requires a watchdog
   */
  activate(leaseEnd?: Instant, termMs = Infinity): Promise<boolean> {
    return this.#serialized(async () => {
      this.#grantedTtlMs = termMs
      if (this.#armed) return true
      const settings = this.#deps.settings()
      if (settings.mode === 'off') return true
      const reason = await this.#start(settings)
      if (reason === null) {
        this.#loggedFailure = null
        await this.#fireBy(leaseEnd)
        return true
      }
      this.#logFailure(`Could not activate watchdog ${settings.device}: ${reason}`, settings.mode)
      return settings.mode !== 'required'
    })
  }

  /**
   * Feeds an armed device, applies changed settings, and makes sure that it fires by `leaseEnd`. `termMs` is how much of `ttl` the DCS has granted.
   */
  keepAlive(leaseEnd?: Instant, termMs = this.#grantedTtlMs): Promise<void> {
    return this.#serialized(async () => {
      this.#grantedTtlMs = termMs
      if (!this.#armed) return
      try {
        await this.#armed.device.keepAlive()
        this.#fedAt = this.#deps.now()
        this.#loggedFailure = null
      } catch (error) {
        this.#logFailure(`The watchdog could not be fed, and may reset this host: ${errorText(error)}`, 'required')
      }
      await this.#applyChanges()
      await this.#fireBy(leaseEnd)
    })
  }

  disable(): Promise<void> {
    return this.#serialized(async () => {
      if (this.#mayBeLeftArmed) await this.#openIfLeftArmed()
      await this.#close()
    })
  }

  /**
   * Opens a watchdog that a killed agent has left armed, so that `#close` can disarm it. The kernel keeps counting, and only a process that opens the
   * device again can stop it.
   */
  async #openIfLeftArmed(): Promise<void> {
    this.#mayBeLeftArmed = false
    const { mode, driver, device: path } = this.#deps.settings()
    const openDevice = this.#deps.driver(driver)
    if (mode === 'off' || !openDevice || !(await this.#deps.isLeftArmed?.(path))) return
    try {
      this.#armed = { device: await openDevice(path), path, driver, wantedSeconds: 0 }
      this.#deps.log.info(`Disarming the watchdog ${path}, which an earlier agent left armed`)
    } catch (error) {
      this.#deps.log.warning(`The watchdog ${path} is armed, and this agent cannot disarm it: ${errorText(error)}`)
    }
  }

  /** Is called after a change of the configuration. It applies only the mode `off`; every other change waits for the next keepalive. */
  async reconfigured(): Promise<void> {
    if (this.#deps.settings().mode === 'off') await this.disable()
  }

  /** @returns why the watchdog could not be started, or `null` if it runs */
  async #start(settings: WatchdogSettings): Promise<string | null> {
    const openDevice = this.#deps.driver(settings.driver)
    if (!openDevice) return 'there are none on this platform'
    const wanted = watchdogTiming(settings, this.#grantedTtlMs)
    if (wanted.slack < 0)
      return `its timeout of ${wanted.timeout} seconds (ttl ${settings.ttl}${this.#grantedText(settings)}, safety_margin ${settings.safetyMargin}) is less than loop_wait ${settings.loopWait}`
    let device: WatchdogDevice
    try {
      device = await openDevice(settings.device)
      this.#fedAt = this.#deps.now()
      this.#mayBeLeftArmed = false
    } catch (error) {
      return errorText(error)
    }
    const reason = await this.#setTimeout(device, wanted.timeout, settings, 'activated')
    this.#armed = { device, path: settings.device, driver: settings.driver, wantedSeconds: wanted.timeout }
    // If the timeout could not be set, the device is closed, because an open device counts down and would reset the host.
    if (reason !== null) await this.#close()
    return reason
  }

  /** @returns why the device is unusable, as when it has chosen a timeout above `wanted` or below `loop_wait`; `null`: the timeout fits */
  async #setTimeout(
    device: WatchdogDevice,
    wanted: number,
    settings: WatchdogSettings,
    verb: 'activated' | 'updated',
  ): Promise<string | null> {
    let actual: number
    try {
      actual = await device.setTimeout(wanted)
      this.#confirmedSeconds = actual
    } catch (error) {
      return errorText(error)
    }
    if (actual > wanted) return `its timeout is ${actual} seconds and cannot be set to ${wanted}`
    const slack = actual - settings.loopWait
    if (slack < 0) return `its timeout of ${actual} seconds is less than loop_wait ${settings.loopWait}`
    this.#deps.log.info(
      `${device.description} ${verb}: it resets the host after ${actual} s without a keepalive, so a cycle may be ${slack} s late`,
    )
    return null
  }

  /**
   * Shortens the timeout if the device would fire after `leaseEnd`. The device counts from now, but the lease from when its renewal was sent. So
   * after a DCS answer that took longer than `safety_margin`, the usual timeout would outlast the lease. A shortened timeout is raised again once the
   * lease allows that.
   */
  async #fireBy(leaseEnd: Instant | undefined): Promise<void> {
    const armed = this.#armed
    if (!armed || leaseEnd === undefined) return
    const left = Math.max(1, Math.floor(elapsedMs(this.#deps.now(), leaseEnd) / 1000))
    if (left >= armed.wantedSeconds && !armed.isShortened) return
    const timeout = Math.min(left, armed.wantedSeconds)
    const failure = `Could not set the timeout of ${armed.device.description} to ${timeout} seconds to match the lease`
    try {
      const actual = await armed.device.setTimeout(timeout)
      this.#confirmedSeconds = actual
      armed.isShortened = timeout < armed.wantedSeconds
      if (actual > timeout) this.#deps.log.warning(`${failure}: it is ${actual} seconds`)
    } catch (error) {
      this.#deps.log.warning(`${failure}: ${errorText(error)}`)
    }
  }

  /** Applies another device, driver or timeout while the watchdog runs. */
  async #applyChanges(): Promise<void> {
    const armed = this.#armed
    const settings = this.#deps.settings()
    if (!armed || settings.mode === 'off') return
    if (armed.path !== settings.device || armed.driver !== settings.driver) {
      await this.#close()
      const reason = await this.#start(settings)
      if (reason !== null) this.#logFailure(`Could not activate watchdog ${settings.device}: ${reason}`, settings.mode)
      return
    }
    const { timeout } = watchdogTiming(settings, this.#grantedTtlMs)
    if (timeout === armed.wantedSeconds) return
    armed.wantedSeconds = timeout
    const reason = await this.#setTimeout(armed.device, timeout, settings, 'updated')
    if (reason === null) return
    this.#logFailure(`Could not update watchdog ${settings.device}: ${reason}`, settings.mode)
    await this.#close()
  }

  async #close(): Promise<void> {
    const armed = this.#armed
    this.#armed = null
    if (!armed) return
    const { device } = armed
    if (!device.canBeDisabled)
      this.#deps.log.warning(
        `${device.description} cannot be switched off: the machine resets when its timeout is over`,
      )
    try {
      await device.close()
    } catch (error) {
      this.#deps.log.error(`${device.description} could not be closed: ${errorText(error)}`)
    }
  }

  #grantedText({ ttl }: WatchdogSettings): string {
    return this.#grantedTtlMs < ttl * 1000 ? `, of which the DCS grants ${Math.floor(this.#grantedTtlMs / 1000)}` : ''
  }

  /** A watchdog that is not required may be missing, so its failure is logged only at the debug level. */
  #logFailure(text: string, mode: WatchdogConfig['mode']): void {
    if (this.#loggedFailure === text) return
    this.#loggedFailure = text
    if (mode === 'required') this.#deps.log.error(text)
    else this.#deps.log.debug(text)
  }

  #serialized<T>(work: () => Promise<T>): Promise<T> {
    const done = this.#lastCall.then(work)
    this.#lastCall = done.catch(() => {})
    return done
  }
}

function isWritable(path: string): boolean {
  try {
    accessSync(path, constants.W_OK)
    return true
  } catch {
    return false
  }
}
