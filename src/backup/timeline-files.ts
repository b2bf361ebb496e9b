import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { historyFiles } from '../pg-tools/history-files.ts'

export function walFolder(dataDir: string): string {
  return join(dataDir, existsSync(join(dataDir, 'pg_xlog')) ? 'pg_xlog' : 'pg_wal')
}

/** @returns the name of the history file of the highest timeline that these data know; `null`: they know only the first */
export async function newestHistoryFile(dataDir: string): Promise<string | null> {
  return (await historyFiles(walFolder(dataDir))).at(-1) ?? null
}
