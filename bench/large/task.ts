import type { Member } from '../../test/harness/member.ts'
import type { Figures } from '../run.ts'
import type { Stage } from './stage.ts'

export type Subject = 'matriarch' | 'patroni' | 'by-hand'

/** What one run of a task is given. */
export interface Turn {
  readonly stage: Stage
  readonly primary: Member
  /** Records the figures of `work` or its failure, with what it has asked of the store. Checks belong inside, but outside the time. */
  readonly measure: (who: 'agent' | 'by-hand', work: () => Promise<Figures>) => Promise<void>
}

export interface Task {
  readonly name: string
  /** Default: 1. */
  readonly runs?: number
  readonly needsBackups?: true
  /** If it fails, no other task can use the cluster. */
  readonly canSpoil?: true
  readonly run: (turn: Turn) => Promise<void>
}

/** One run of one task: a line of `large.jsonl`. */
export interface Measurement {
  readonly task: string
  readonly subject: Subject
  readonly sizeMb: number
  readonly dataBytes: number
  /** When the command began. The runs of a later command replace those of an earlier one. */
  readonly batch: string
  /** The commit of Matriarch. */
  readonly version: string
  readonly machine: string
  readonly loadAverage: number
  readonly figures: Figures
  readonly failure?: string
}
