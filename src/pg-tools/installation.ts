// Where PostgreSQL is installed on this host, and what an installation has.
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { runTool } from './tool.ts'

const LIMIT_MS = 10_000

/** Where the packages of Debian and Red Hat put the programs. */
export function packageBinDirs(major: number | string): readonly string[] {
  return [`/usr/lib/postgresql/${major}/bin`, `/usr/pgsql-${major}/bin`]
}

/** @returns a release such as `17.12` or `19rc1`, or `null` if no PostgreSQL runs from this folder */
export async function releaseIn(binDir: string, signal: AbortSignal): Promise<string | null> {
  const result = await runTool([join(binDir, 'postgres'), '--version'], { limitMs: LIMIT_MS, signal })
  return result.kind === 'done' ? (/\(PostgreSQL\) (\d+(?:\.\d+|[a-z]+\d*))/.exec(result.output)?.[1] ?? null) : null
}

/** @returns the libraries that this installation certainly lacks. A name with a path or quotes is left for the server to judge */
export function missingLibraries(binDir: string, names: readonly string[]): readonly string[] {
  const isInstalled = (name: string): boolean => existsSync(join(binDir, '../lib', `${name}.so`))
  // Every installation has plpgsql. If it is not in this folder, the libraries are elsewhere.
  return isInstalled('plpgsql') ? names.filter((name) => /^[\w-]+$/.test(name) && !isInstalled(name)) : []
}
