import type { Replacements } from '../../../src/ports/postgres-recovery.ts'
import { type StartVerdict, startVerdict } from '../../../src/postgres/core/start-verdict.ts'
import type { PgServer } from './server.ts'

export function isRewindLost({ files }: PgServer): boolean {
  return files?.damaged ? files.damaged.isLost : false
}

/** A simulated copy appears at once, so only a rewind leaves marked data. */
export function stepForDamaged(
  server: PgServer,
  replacements: Replacements,
  refusedMs: number | null,
): StartVerdict['step'] {
  const rewind = isRewindLost(server) ? 'lost' : 'resumable'
  return startVerdict({ writer: 'pg_rewind', content: 'database', origin: 'marked', rewind, replacements, refusedMs })
    .step
}
