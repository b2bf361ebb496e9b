import type { FenceConfig } from '../types.ts'
import type { Section } from './section.ts'

/** Section `fence`, for the lease guard, which ends a primary whose agent does not renew its lease. Patroni ignores the section. */
export function fenceConfig(fence: Section): FenceConfig {
  const mode = fence.textOrDefault('mode').toLowerCase()
  const off = ['off', 'false', 'no', 'disabled'].includes(mode)
  if (!off && !['on', 'true', 'yes', 'automatic'].includes(mode))
    fence.warning('mode', `${mode} is neither on nor off, the lease guard stays on`)
  const margin = fence.integer('safety_margin')
  if (margin < 0) fence.warning('safety_margin', 'is less than 0, using 1')
  return { mode: off ? 'off' : 'on', safetyMarginMs: (margin < 0 ? 1 : margin) * 1000 }
}
