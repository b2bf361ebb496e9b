/** Fetches one file from the WAL archive with the server's own `restore_command`, so that the agent can see what PostgreSQL would get there. */
import { mkdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { withBudget } from '../../ports/clock.ts'
import type { Context } from '../context.ts'
import { dataDirectoryModes, exists, TEMPORARY_DIRECTORY } from '../files.ts'
import { expandWalCommand, inDataDirectory } from '../wal/archive.ts'
import { unwrapRestoreCommand } from './wrapper.ts'

const LIMIT_MS = 30_000
/** PostgreSQL takes an exit code above this one for a broken command, not for a missing file. */
const NOT_FOUND_CODE_MAX = 125

export type FetchParts = Pick<Context, 'config' | 'commands' | 'clock'>

interface FetchRequest {
  readonly command: string
  readonly name: string
  /** Names the scratch folder. Callers that may fetch the same file at the same time need different ones. */
  readonly caller?: string
}

/** `absent` does not prove that the archive lacks the file, because most commands give the same answer during an outage. */
export type Fetched<T> =
  | { readonly kind: 'delivered'; readonly value: T }
  | { readonly kind: 'absent'; readonly code: number; readonly output: string }
  | { readonly kind: 'broken'; readonly reason: string }

/**
 * Runs restore_command as PostgreSQL does, in the data directory, but into a scratch folder that is removed afterwards.
 * @param read gets the path of the delivered file
 */
export async function fetchFromArchive<T>(
  { config, commands, clock }: FetchParts,
  { command, name, caller = 'matriarch' }: FetchRequest,
  read: (path: string) => Promise<T>,
  signal: AbortSignal,
): Promise<Fetched<T>> {
  const { dataDir } = config().postgresql
  const folder = `${TEMPORARY_DIRECTORY}/${caller}_${name}`
  const scratch = join(dataDir, folder)
  await rm(scratch, { recursive: true, force: true })
  // The mkdir is not recursive, or it would create a data directory that has just been moved aside.
  await mkdir(join(dataDir, TEMPORARY_DIRECTORY), (await dataDirectoryModes(dataDir)).directory).catch(() => undefined)
  await mkdir(scratch, { mode: 0o700 })
  try {
    const argv = inDataDirectory(dataDir, expandWalCommand(unwrapRestoreCommand(command), folder, name))
    const { code, failure, stdout, stderr } = await withBudget(clock, LIMIT_MS, signal, (budget) =>
      commands.run(argv, { killsTree: true, signal: budget.signal }),
    )
    if (failure === 'cancelled')
      return { kind: 'broken', reason: `restore_command has not ended within ${LIMIT_MS / 1000} s` }
    if (code === null || code > NOT_FOUND_CODE_MAX)
      return { kind: 'broken', reason: `restore_command has failed (${failure ?? `exit code ${code}`})` }
    const path = join(scratch, name)
    if (code === 0 && (await exists(path))) return { kind: 'delivered', value: await read(path) }
    return { kind: 'absent', code, output: stdout + stderr }
  } finally {
    await rm(scratch, { recursive: true, force: true })
  }
}
