import type { NewDataSource } from '../../../src/ports/postgres-recovery.ts'
import { judgeInterruption } from '../../../src/postgres/core/rewind-outcome.ts'
import { type StartVerdict, startVerdict } from '../../../src/postgres/core/start-verdict.ts'
import type { PgServer } from './server.ts'

/**
 * Judges the data directory after an interrupted pg_rewind. A simulated pg_rewind changes files from its first step on, and writes backup_label only
 * in its last step.
 * @returns `null` if no rewind was interrupted
 */
export function rewindState({ files }: PgServer): ReturnType<typeof judgeInterruption> | null {
  if (!files?.damaged) return null
  const { isSameBoot } = files.damaged
  return judgeInterruption({ isSameBoot, hasChangedFiles: true, hasBackupLabel: false, clusterState: files.state })
}

/**
 * Decides what to do with a data directory that is marked as unfinished. In the model only pg_rewind leaves one, because a base backup appears all at
 * once.
 */
export function stepForDamaged(
  server: PgServer,
  replacements: NewDataSource,
  isStartAsked: boolean,
): StartVerdict['step'] {
  const rewind = rewindState(server) ?? 'resumable'
  return startVerdict({
    writer: 'pg_rewind',
    content: 'database',
    origin: 'marked',
    rewind,
    replacements,
    isStartAsked,
  }).step
}
