import { readdir } from 'node:fs/promises'
import { join } from 'node:path'

/** The timeline history files in `pg_wal`, oldest first; none where the folder is missing. */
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

/** @returns the name of the history file of the highest timeline that these data know; `null`: they know only the first */
export async function newestHistoryFile(dataDir: string): Promise<string | null> {
  return (await historyFiles(walFolder(dataDir))).at(-1) ?? null
}
