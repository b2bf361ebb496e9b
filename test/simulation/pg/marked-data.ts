import type { Replacements } from '../../../src/ports/postgres-recovery.ts'
import { type StartVerdict, startVerdict } from '../../../src/postgres/core/start-verdict.ts'

/** A simulated copy appears at once, so only a rewind leaves marked data, and a second rewind can always finish it. */
export function stepForDamaged(replacements: Replacements, refusedMs: number | null): StartVerdict['step'] {
  const found = { writer: 'pg_rewind', content: 'database', origin: 'marked', rewind: 'resumable' } as const
  return startVerdict({ ...found, replacements, refusedMs }).step
}
