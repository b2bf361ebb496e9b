/**
 * A standby's placeholder must hold no commit in a backup or snapshot of that standby. A copy on the same host would find any
 * ordinary path, so postgresql.conf includes the file through a descriptor that only a server started by the agent inherits.
 * Every other server skips the line.
 */
import { closeSync, openSync } from 'node:fs'
import { join } from 'node:path'
import { dataDirectoryModes, exists, updateFile } from '../files.ts'

const FILE = 'matriarch.standby.conf'
/** A server outlives its agent, so every release has to use the same number. */
const DESCRIPTOR = 9

export const STANDBY_NAMES_PATH = `/proc/self/fd/${DESCRIPTOR}/${FILE}`

/** @returns whether the file has changed */
export async function writeStandbyNames(dataDir: string, names: string): Promise<boolean> {
  const { file: mode } = await dataDirectoryModes(dataDir)
  return updateFile(join(dataDir, FILE), `synchronous_standby_names = '${names}'\n`, mode)
}

/** False for a server that a DBA or an earlier release has started. */
export async function readsStandbyNames(postmaster: number | undefined): Promise<boolean> {
  return postmaster !== undefined && exists(`/proc/${postmaster}/fd/${DESCRIPTOR}/${FILE}`)
}

/** Adds the data directory to the descriptors that `launch` passes on to the server. */
export function withDataDirectory<Stream, Child>(
  dataDir: string,
  stdio: readonly Stream[],
  launch: (all: (Stream | 'ignore' | number)[]) => Child,
): Child {
  const directory = openSync(dataDir, 'r')
  try {
    return launch([...Array.from({ length: DESCRIPTOR }, (_, i) => stdio[i] ?? ('ignore' as const)), directory])
  } finally {
    closeSync(directory)
  }
}
