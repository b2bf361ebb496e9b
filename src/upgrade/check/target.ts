/*
 * Finds the new major version of an upgrade on this host, and what it brings: extensions, libraries and the C library's collations.
 */

import { readdir } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { packageBinDirs, releaseIn } from '../../pg-tools/installation.ts'
import { runTool } from '../../pg-tools/tool.ts'

/** A major version of PostgreSQL on this host. */
export interface Installation {
  readonly binDir: string
  readonly major: number
  /** For example `17.12` or `19rc1`. */
  readonly release: string
}

const LIMIT_MS = 10_000

/**
 * A beta or a release candidate counts as its major version.
 * @returns the installation of that version, or the folders that were searched in vain
 */
export async function findInstallation(
  major: number,
  given: string | null,
  signal: AbortSignal,
): Promise<Installation | readonly string[]> {
  const folders = given === null ? packageBinDirs(major) : [given]
  for (const binDir of folders) {
    const release = await releaseIn(binDir, signal)
    if (release !== null && Number.parseInt(release, 10) === major) return { binDir, major, release }
  }
  return folders
}

/** @returns the extensions that this installation offers, or `null` if their folder was not found */
export async function availableExtensions({ binDir, major }: Installation): Promise<readonly string[] | null> {
  const root = dirname(binDir)
  // Debian keeps the extensions apart from the programs. Other builds keep both below the same folder.
  const places = [join(root, '../../../share/postgresql', String(major), 'extension'), join(root, 'share/extension')]
  for (const place of places) {
    const names = await readdir(place).catch(() => [])
    const found = names.filter((name) => name.endsWith('.control')).map((name) => name.slice(0, -'.control'.length))
    if (found.length > 0) return found
  }
  return null
}

/** Returns the version of this host's glibc, which decides how text sorts, or `null` if the host has another C library. */
export async function collationVersion(signal: AbortSignal): Promise<string | null> {
  const result = await runTool(['getconf', 'GNU_LIBC_VERSION'], { limitMs: LIMIT_MS, signal })
  return result.kind === 'done' ? (/^glibc (\S+)/.exec(result.output)?.[1] ?? null) : null
}
