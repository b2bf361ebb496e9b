import { join } from 'node:path'
import { problemText } from '../cluster/reports/member-problem.ts'
import { AMCHECK_SINCE } from '../cluster/reports/missing-program.ts'
import type { CopyServer } from './copy.ts'
import { sessionEnvironment } from './session-environment.ts'
import { runTool } from './tool.ts'

const LIMIT_MS = 60_000
const CHECK_LIMIT_MS = 86_400_000

/** Says that pg_amcheck is missing. Returns `null` if it runs, or if this major version has none. */
export async function missingAmcheck(binDir: string, major: number, signal: AbortSignal): Promise<string | null> {
  if (major < AMCHECK_SINCE) return null
  const { kind } = await runTool([join(binDir, 'pg_amcheck'), '--version'], { limitMs: LIMIT_MS, signal })
  return kind === 'done' ? null : problemText('program_missing', { programs: ['pg_amcheck'], binDir })
}

/**
 * Checks the tables and indexes of all databases, unless this major version has no pg_amcheck.
 * @returns what is wrong with the data, or `null` if no fault was found
 */
export async function runAmcheck(
  { binDir, socketDir, port }: Pick<CopyServer, 'binDir' | 'socketDir' | 'port'>,
  user: string,
  major: number,
  signal: AbortSignal,
): Promise<string | null> {
  if (major < AMCHECK_SINCE) return null
  const argv = [join(binDir, 'pg_amcheck'), '-w', '-h', socketDir, '-p', port, '-U', user, '--all', '--install-missing']
  const env = sessionEnvironment(major)
  const outcome = await runTool(argv, { limitMs: CHECK_LIMIT_MS, signal, env, inBackground: true })
  return outcome.kind === 'done' ? null : outcome.reason
}
