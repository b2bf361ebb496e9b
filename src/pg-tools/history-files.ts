import { readdir } from 'node:fs/promises'
import { join } from 'node:path'

/** Lists the timeline history files in `pg_wal`, oldest first. A missing folder counts as empty. */
export async function historyFiles(wal: string): Promise<readonly string[]> {
  const names = await readdir(wal).catch((error: NodeJS.ErrnoException) => {
    if (error.code === 'ENOENT') return []
    throw error
  })
  return names.filter((name) => /^[0-9A-F]{8}\.history$/.test(name)).sort()
}

export function walFolder(dataDir: string): string {
  return join(dataDir, 'pg_wal')
}

/** @returns the name of the history file of the highest timeline in this data directory, or `null` if it knows only timeline 1 */
export async function newestHistoryFile(dataDir: string): Promise<string | null> {
  return (await historyFiles(walFolder(dataDir))).at(-1) ?? null
}
