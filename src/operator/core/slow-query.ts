/** A busy server may answer one of the operator's routine queries too late. That is no failure of the cluster unless it lasts. */

import type { ClusterStatus } from './kinds/status.ts'
import { momentMs, printMoment } from './moments.ts'
import type { Wait } from './steps/rollout.ts'

export interface SlowQuery {
  /** Since when every attempt has timed out. The status keeps this as `slowSince`. */
  readonly since: string
  /** The timeout counts as a failure now. */
  readonly isOverdue: boolean
  /**
   * It is set if the SQL may be part of a change, which is then not finished. It is `null` if the cluster was `Running` with this manifest already.
   */
  readonly wait: Wait | null
}

/** What has failed in the SQL that reconciles users and databases. */
export interface SqlErrors {
  readonly text: string
  readonly errors: readonly string[]
}

const PATIENCE_MS = 60_000
/** The driver's texts for a connection and for a statement that have run out of time. */
const TIMEOUT = /(timeout expired|Query read timeout)$/

/**
 * @param previous the current status
 * @returns `null` unless every error is a timeout
 */
export function judgeSlowQuery(
  { text, errors }: SqlErrors,
  previous: ClusterStatus,
  { generation, nowMs }: { readonly generation: number; readonly nowMs: number },
): SlowQuery | null {
  if (!errors.every((one) => TIMEOUT.test(one))) return null
  const sinceMs = momentMs(previous.slowSince ?? '') ?? nowMs
  const isRoutine = previous.PostgresClusterStatus === 'Running' && previous.observedGeneration === generation
  return {
    since: printMoment(sinceMs),
    isOverdue: nowMs - sinceMs >= PATIENCE_MS,
    wait: isRoutine ? null : { kind: 'wait', reason: text },
  }
}
