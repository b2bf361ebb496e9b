import { readdir } from 'node:fs/promises'

/** The timeline history files in `pg_wal`, oldest first; none where the folder is missing. */
export async function historyFiles(wal: string): Promise<readonly string[]> {
  const names = await readdir(wal).catch((error: NodeJS.ErrnoException) => {
    if (error.code === 'ENOENT') return []
    throw error
  })
  return names.filter((name) => /^[0-9A-F]{8}\.history$/.test(name)).sort()
}
