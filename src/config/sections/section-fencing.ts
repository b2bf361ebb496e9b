/* The sections for the two means that stop a primary whose agent no longer renews the leader lock. */
import type { FenceConfig, WatchdogConfig } from '../types.ts'
import type { Section } from './section.ts'

const WATCHDOG_MODES: Readonly<Record<string, WatchdogConfig['mode']>> = {
  false: 'off',
  off: 'off',
  disable: 'off',
  disabled: 'off',
  auto: 'automatic',
  automatic: 'automatic',
  require: 'required',
  required: 'required',
}

/** Section `watchdog` (spec configuration.md 3.10). */
export function watchdogConfig(watchdog: Section): WatchdogConfig {
  const word = watchdog.textOrDefault('mode')
  const mode = Object.hasOwn(WATCHDOG_MODES, word.toLowerCase()) ? WATCHDOG_MODES[word.toLowerCase()] : undefined
  if (!mode) watchdog.warning('mode', `Watchdog mode ${word} not recognized, disabling watchdog`)
  const driver = watchdog.textOrDefault('driver')
  if (driver !== 'default' && driver !== 'testing')
    watchdog.warning('driver', 'is neither default nor testing, using default')
  return {
    mode: mode ?? 'off',
    device: watchdog.textOrDefault('device'),
    safetyMargin: watchdog.integer('safety_margin'),
    driver: driver === 'testing' ? 'testing' : 'default',
  }
}

/** Section `fence`, for the lease guard. Patroni ignores the section. */
export function fenceConfig(fence: Section): FenceConfig {
  const mode = fence.textOrDefault('mode').toLowerCase()
  const off = ['off', 'false', 'no', 'disabled'].includes(mode)
  if (!off && !['on', 'true', 'yes', 'automatic'].includes(mode))
    fence.warning('mode', `${mode} is neither on nor off, the lease guard stays on`)
  const margin = fence.integer('safety_margin')
  if (margin < 0) fence.warning('safety_margin', 'is less than 0, using 1')
  return { mode: off ? 'off' : 'on', safetyMarginMs: (margin < 0 ? 1 : margin) * 1000 }
}
