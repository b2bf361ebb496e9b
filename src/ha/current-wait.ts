import type { Wait } from '../cluster/reports/waits.ts'
import type { Cycle } from './world.ts'

/** Shows in `status` what keeps this member from becoming the primary, and runs a cycle when that wait ends. */
export function reportWait({ memory, alarm }: Pick<Cycle, 'memory' | 'alarm'>, wait: Wait | null): void {
  memory.wait = wait
  if (wait?.until != null) alarm.set(wait.until)
}

/** A wait is shown only as long as each cycle notes it anew, so no rule has to clear its own. */
export function dropStaleWait({ memory }: Pick<Cycle, 'memory'>, ofLastCycle: Wait | null): void {
  if (memory.wait === ofLastCycle) memory.wait = null
}
