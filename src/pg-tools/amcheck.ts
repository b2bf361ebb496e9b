import { join } from 'node:path'
import { problemText } from '../cluster/reports/member-problem.ts'
import { AMCHECK_SINCE } from '../cluster/reports/missing-program.ts'
import { runTool } from './tool.ts'

const LIMIT_MS = 60_000

/** Says that pg_amcheck is missing. Returns `null` if it runs, or if this major version has none. */
export async function missingAmcheck(binDir: string, major: number, signal: AbortSignal): Promise<string | null> {
  if (major < AMCHECK_SINCE) return null
  const { kind } = await runTool([join(binDir, 'pg_amcheck'), '--version'], { limitMs: LIMIT_MS, signal })
  return kind === 'done' ? null : problemText('program_missing', { programs: ['pg_amcheck'], binDir })
}
