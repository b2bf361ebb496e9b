import type { MemberProblem } from '../../cluster/reports/member-problem.ts'
import type { Instant } from '../../cluster/time.ts'
import type { Archiving } from '../../cluster/wal/archiving.ts'
import type { Lsn } from '../../cluster/wal/lsn.ts'

/** What this member has told of itself. Written only by member-key.ts. */
export interface OwnReport {
  /** As the journal last told them. */
  readonly problems: readonly MemberProblem[]
  /** Of a server that archives. */
  readonly archive: ArchiveMemory | null
  /** Of a replica: it has WAL of a timeline that the cluster had left before. */
  readonly isLeftBehind: boolean
  /** Writes of the member key that have failed in a row. */
  readonly failedWrites: number
}

/** What is kept of a server that archives. */
export interface ArchiveMemory {
  readonly now: Archiving
  /** At the last sign of progress: how many files had been archived, and where the server wrote then. */
  readonly count: number
  readonly position: Lsn
  /** When a finished segment was first seen without progress since; `null`: none waits. */
  readonly waitsSince: Instant | null
}
