import { isObject, type Json, type JsonObject } from '../text/json.ts'

/** What happens to the primary of a worker group of a Citus formation. */
export type WorkerEventType = 'before_demote' | 'before_promote' | 'after_promote'

const TYPES: readonly string[] = ['before_demote', 'before_promote', 'after_promote'] satisfies WorkerEventType[]

/**
 * What the leader of a worker group tells the leader of the coordinator in `POST /citus`, so that queries to the group wait while its primary
 * changes.
 */
export interface WorkerEvent {
  readonly type: WorkerEventType
  readonly group: number
  /** The sender, which must hold the leader lock of its group. */
  readonly leader: string
  /** How long queries to the group may wait for the next event. */
  readonly timeoutMs: number
  /** Transactions that block the update of the node are terminated after this time. */
  readonly cooldownMs: number
}

/** The upper limit for the times in an event. One day fits into the 32-bit number of milliseconds that `citus_update_node` takes. */
const SECONDS_MAX = 86_400

/** @returns the event, or what is wrong with the body */
export function parseWorkerEvent(body: Json): WorkerEvent | string {
  if (!isObject(body)) return 'expected a JSON object'
  const { type, group, leader, timeout, cooldown } = body
  if (typeof type !== 'string' || !TYPES.includes(type)) return `type: expected one of ${TYPES.join(', ')}`
  if (typeof group !== 'number' || !Number.isInteger(group) || group < 0)
    return 'group: expected the number of a worker group'
  if (typeof leader !== 'string' || leader === '') return 'leader: expected the name of a member'
  if (!isSeconds(timeout)) return `timeout: expected a number of seconds from 0 to ${SECONDS_MAX}`
  if (!isSeconds(cooldown)) return `cooldown: expected a number of seconds from 0 to ${SECONDS_MAX}`
  return { type: type as WorkerEventType, group, leader, timeoutMs: timeout * 1000, cooldownMs: cooldown * 1000 }
}

function isSeconds(value: Json | undefined): value is number {
  return typeof value === 'number' && value >= 0 && value <= SECONDS_MAX
}

export function printWorkerEvent({ type, group, leader, timeoutMs, cooldownMs }: WorkerEvent): JsonObject {
  return { type, group, leader, timeout: timeoutMs / 1000, cooldown: cooldownMs / 1000 }
}
