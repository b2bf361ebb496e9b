import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { sessionOptions } from '../cluster/connections/session-settings.ts'

/** The environment for a program that logs in as the superuser, such as vacuumdb. */
export function sessionEnvironment(major: number): Readonly<Record<string, string>> {
  return { PGOPTIONS: sessionOptions({ major, isSuperuser: true }) }
}

/** Works like `sessionEnvironment`, with the version of a data directory. */
export async function sessionEnvironmentOf(dataDir: string): Promise<Readonly<Record<string, string>>> {
  const version = await readFile(join(dataDir, 'PG_VERSION'), 'utf8').catch(() => '')
  return sessionEnvironment(Number.parseInt(version, 10) || 0)
}
