import * as v from 'valibot'
import type { Json } from '../text/json.ts'
import * as s from '../text/schema.ts'

/** What happens to the primary of a worker group of a Citus formation. */
export type WorkerEventType = (typeof TYPES)[number]
const TYPES = ['before_demote', 'before_promote', 'after_promote'] as const

/**
 * What the leader of a worker group tells the leader of the coordinator in `POST /citus`, so that queries to the group wait while its primary
 * changes.
 */
export type WorkerEvent = s.Output<typeof WorkerEvent>
export const WorkerEvent = s.lazy(() => {
  const inRange = v.pipe(s.nonNegative, v.maxValue(SECONDS_MAX))
  const seconds = s.printedBy(
    (ms) => ms / 1000,
    v.pipe(
      inRange,
      v.transform((given) => given * 1000),
    ),
  )
  return s.snakeCase({
    type: v.picklist(TYPES),
    group: s.count,
    /** The sender, which must hold the leader lock of its group. */
    leader: s.nonEmptyText,
    /** How long queries to the group may wait for the next event. */
    timeoutMs: s.named('timeout', seconds),
    /** Transactions that block the update of the node are terminated after this time. */
    cooldownMs: s.named('cooldown', seconds),
  })
})

/** The upper limit for the times in an event. One day fits into the 32-bit number of milliseconds that `citus_update_node` takes. */
const SECONDS_MAX = 86_400

/** @returns the event, or what is wrong with the body */
export function parseWorkerEvent(body: Json): WorkerEvent | string {
  const seconds = `a number of seconds from 0 to ${SECONDS_MAX}`
  return s.readOrRefuse(WorkerEvent, body, {
    type: `one of ${TYPES.join(', ')}`,
    group: 'the number of a worker group',
    leader: 'the name of a member',
    timeout: seconds,
    cooldown: seconds,
  })
}

export const printWorkerEvent = s.printer(WorkerEvent)
