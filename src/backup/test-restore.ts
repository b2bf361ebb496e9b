import { existsSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { ReportProgress } from '../cluster/work-progress.ts'
import {
  askCopy,
  type CopyPlace,
  makeFolder,
  removeTree,
  roomObstacle,
  stopCopy,
  withSocketFolder,
} from '../pg-tools/copy.ts'
import { tablespaceObstacle } from '../pg-tools/isolation.ts'
import { withoutTimeoutsOf } from '../pg-tools/timeouts.ts'
import { runTool } from '../pg-tools/tool.ts'
import type { Clock } from '../ports/clock.ts'
import type { Backup } from './core/repository.ts'
import { recoverWatched, restoreWatched, type Watched } from './restore-progress.ts'
import type { BackupSource, BackupTool } from './tools/port.ts'

export interface TestRestore {
  readonly tool: BackupTool
  readonly backup: Backup
  /** The member's own server: the copy lies beside it, and is looked at by the same user. */
  readonly source: Pick<BackupSource, 'dataDir' | 'user'>
  readonly binDir: string
  readonly clock: Clock
  readonly onProgress: ReportProgress
}

/** `not made`: nothing is known about the backup by that. */
export type TestOutcome =
  | { readonly kind: 'good' }
  | { readonly kind: 'bad'; readonly reason: string }
  | { readonly kind: 'not made'; readonly reason: string }

const DAY_MS = 86_400_000

/**
 * Restores a backup beside the data of this member, recovers it, reads every table and index of it (`pg_amcheck`), and throws the copy
 * away. The folder has a name that nothing else has, so that what a killed agent left there can be removed.
 */
export async function testRestore(request: TestRestore, signal: AbortSignal): Promise<TestOutcome> {
  const { tool, backup, source, binDir, clock, onProgress } = request
  const watched = { clock, signal, onProgress }
  const folder = `${source.dataDir}.restore-test`
  const dataDir = join(folder, 'data')
  await removeTree(folder)
  const obstacle = await roomObstacle(backup, folder)
  if (obstacle !== null) return { kind: 'not made', reason: obstacle }
  try {
    await makeFolder(dataDir)
    const restored = await restoreWatched(tool, { into: dataDir, backup, until: { kind: 'consistent' } }, watched)
    if (signal.aborted) return { kind: 'not made', reason: 'cancelled' }
    if (restored.kind === 'refused') return { kind: 'not made', reason: restored.reason }
    if (restored.kind === 'failed') return { kind: 'bad', reason: restored.reason }
    const overlap = await tablespaceObstacle(dataDir, source.dataDir)
    if (overlap !== null) return { kind: 'not made', reason: overlap }
    const accessFile = join(folder, 'pg_hba.conf')
    await writeFile(accessFile, 'local all all trust\n')
    return await withSocketFolder(async (socketDir) => {
      const place: CopyPlace = {
        dataDir,
        binDir,
        port: '5432',
        socketDir,
        listen: '',
        accessFile,
        logFile: join(folder, 'log'),
      }
      try {
        const failure = (await recoverWatched(place, watched)) ?? (await examine(place, source.user, watched))
        if (signal.aborted) return { kind: 'not made', reason: 'cancelled' }
        return failure === null ? { kind: 'good' } : { kind: 'bad', reason: failure }
      } finally {
        await stopCopy(place, 'immediate')
      }
    })
  } finally {
    await removeTree(folder)
  }
}

/** @returns what is wrong with the data; `null`: nothing that was found */
async function examine(place: CopyPlace, user: string, { signal, onProgress }: Watched): Promise<string | null> {
  onProgress('pg_amcheck')
  const { binDir, socketDir, port } = place
  const seen = await askCopy(place, user, 'SELECT count(*) FROM pg_catalog.pg_database', signal)
  if ('problem' in seen) return seen.problem
  const amcheck = join(binDir, 'pg_amcheck')
  // It came with PostgreSQL 14.
  if (!existsSync(amcheck)) return null
  const argv = [amcheck, '-w', '-h', socketDir, '-p', port, '-U', user, '--all', '--install-missing']
  const env = await withoutTimeoutsOf(place.dataDir)
  const outcome = await runTool(argv, { limitMs: DAY_MS, signal, env, inBackground: true })
  return outcome.kind === 'done' ? null : outcome.reason
}
