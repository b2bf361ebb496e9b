import type { PlannedLoss } from './plan.ts'

/** What is the same for all events of one command. */
export interface Series {
  readonly startedAt: string
  readonly command: string
  readonly agent: 'matriarch' | 'patroni'
  readonly version: string
  readonly machine: string
  readonly seed: string
  readonly planned: number
  readonly ttl: number
  /** The value of `fast_failover_timeout`, or `null` for the default. */
  readonly timeout: number | null
  readonly isMixed: boolean
  readonly hasHaproxy: boolean
  /** Seconds that are added to each random delay. */
  readonly wait: number
}

export const PATHS = {
  direct: 'direct',
  pgbouncer: 'router and PgBouncer',
  haproxy: 'router and HAProxy',
} as const
export type Path = keyof typeof PATHS

export const PHASES = {
  keyGone: 'Leader key gone',
  lockTaken: 'Lock taken',
  promotionBegun: 'Promotion begun',
  promoted: 'Promoted',
} as const
export type Phase = keyof typeof PHASES

export interface Outcome {
  readonly lost: string
  readonly isArmed: boolean
  readonly ledRaft: boolean
  /** What `status` said about the loss of the primary. */
  readonly forecast: string | null
  /** The longest time without an acknowledged commit. */
  readonly gapMs: Readonly<Partial<Record<Path, number>>>
  /** The longest such time for a direct client while the host of the previous event came back. */
  readonly gapBeforeMs: number
  readonly rejoinMs: number
  readonly acknowledged: number
  readonly lostCommits: number
  /** When each phase ended, counted from the loss. */
  readonly phasesMs: Readonly<Partial<Record<Phase, number>>>
  /** The highest memory use of any agent with its guard during this event. */
  readonly pssMb: number
}

/** A line of `host-losses.jsonl`. */
export interface LossRecord extends PlannedLoss, Partial<Outcome> {
  readonly series: Series
  readonly loadAverage: number
  readonly failure?: string
}

/** No event may take longer. */
export const SLOW_MS = 4000
