import type { LongAction } from '../cluster/reports/long-action.ts'
import type { Timing } from '../cluster/settings/settings.ts'
import type { JsonObject } from '../cluster/text/json.ts'
import { Alarm } from './alarm.ts'
import { type ActionStep, LongActions } from './long-action.ts'
import { Mutex } from './mutex.ts'
import { newMemory } from './new-memory.ts'
import { type Ha, journalAction, type World } from './world.ts'

/**
 * Creates the HA core of one agent.
 * @param dynamicConfig the configuration in force until the DCS has another one: the cached copy, or `bootstrap.dcs`
 * @param wake runs the next cycle at once
 */
export function createHa(world: World, dynamicConfig: JsonObject, timing: Timing, wake: () => void): Ha {
  const onError = ({ text }: LongAction, error: unknown): void =>
    world.log.error(`Unexpected exception in ${text}`, error)
  const onStep = (step: ActionStep): void => {
    const detail = { action: step.action.kind, text: step.action.text }
    if (step.step === 'begun') journalAction(ha, 'begin action', detail)
    else
      journalAction(ha, 'end action', {
        ...detail,
        tookMs: Math.round(step.tookMs),
        ...(step.failed ? { failed: true } : {}),
      })
  }
  const ha: Ha = {
    ...world,
    memory: newMemory(dynamicConfig, timing, world.clock.now()),
    actions: new LongActions(world.clock, wake, onError, onStep),
    mutex: new Mutex(),
    alarm: new Alarm(),
    wake,
  }
  return ha
}
