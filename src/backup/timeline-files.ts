import { existsSync } from 'node:fs'
import { readdir } from 'node:fs/promises'
import { join } from 'node:path'

export function walFolder(dataDir: string): string {
  return join(dataDir, existsSync(join(dataDir, 'pg_xlog')) ? 'pg_xlog' : 'pg_wal')
}

/** @returns the name of the history file of the highest timeline that these data know; `null`: they know only the first */
export async function newestHistoryFile(dataDir: string): Promise<string | null> {
  const names = (await readdir(walFolder(dataDir))).filter((name) => /^[0-9A-F]{8}\.history$/.test(name))
  return names.sort().at(-1) ?? null
}
