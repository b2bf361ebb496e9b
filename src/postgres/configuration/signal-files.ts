import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { dataDirectoryModes, updateFile } from '../files.ts'

/** PostgreSQL does not start while there is a recovery.conf, which an old restore tool may leave. */
const FILES = ['standby.signal', 'recovery.signal', 'recovery.conf'] as const

/** Leaves only this file. It exists before the others go, so that a crash in between leaves no primary. */
export async function signalRecovery(
  dataDir: string,
  file: 'standby.signal' | 'recovery.signal' | null,
): Promise<void> {
  if (file) await updateFile(join(dataDir, file), '', (await dataDirectoryModes(dataDir)).file)
  for (const other of FILES) if (other !== file) await rm(join(dataDir, other), { force: true })
}
