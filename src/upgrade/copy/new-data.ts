/*
 * Builds the data directory of the new cluster in a logical upgrade: a base backup of the old cluster, recovery to the LSN at which logical
 * replication takes over, pg_upgrade, ANALYZE, an optional REINDEX, and the caller's last step. Each step returns why it failed, or `null`.
 */
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import type { ReportProgress } from '../../cluster/reports/work-progress.ts'
import { elapsedMs } from '../../cluster/time.ts'
import { writeFile } from '../../files/write.ts'
import { type CopyServer, makeFolder, stopCopy, withTrustingServer } from '../../pg-tools/copy.ts'
import { startIsolated } from '../../pg-tools/isolation.ts'
import { sessionEnvironment } from '../../pg-tools/session-environment.ts'
import { runTool } from '../../pg-tools/tool.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Installation } from '../check/target.ts'
import { type Login, loginArguments } from '../login.ts'
import { queryValue, type Server } from '../server.ts'
import { recoverTo, takeBaseCopy } from './base-copy.ts'
import { dropTemporarySettings, upgradeCopy } from './convert.ts'
import { logFiles, withKeptLogs } from './logs.ts'
import { withPrivateServer } from './private-server.ts'

export interface NewDataRequest {
  /** The server that is copied, and a user with the replication privilege. */
  readonly from: Login
  /** The programs of the version that runs now. */
  readonly old: Pick<Installation, 'binDir'>
  readonly target: Installation
  /** The superuser of the cluster. */
  readonly user: string
  /** The data directory of the new version. It must be empty or missing. */
  readonly dataDir: string
  /** Holds the copy during the conversion, and is removed in the end. It must be on the same file system as `dataDir`. */
  readonly workDir: string
  /** Gets the logs if a step fails. */
  readonly logDir: string
  /** Is called after the base backup, and returns the LSN to recover to. Without this function, recovery ends with the WAL of the base backup. */
  readonly position: (() => Promise<{ readonly lsn: string; readonly primary: Login }>) | null
  /** Is called as the last step, while the new server runs and no other client can connect to it. */
  readonly finish: (
    place: Pick<CopyServer, 'binDir' | 'socketDir' | 'port'>,
    superuser: string,
  ) => Promise<string | null>
  /** The indexes must be rebuilt, because text may sort differently on this host. */
  readonly reindexes: boolean
  readonly onStep: (step: string) => void
  readonly onProgress?: ReportProgress
}

export interface Step {
  readonly name: string
  readonly tookMs: number
}

export type NewData =
  | { readonly kind: 'made'; readonly steps: readonly Step[] }
  | { readonly kind: 'failed'; readonly step: string; readonly reason: string }

const DAY_MS = 86_400_000

/** Copies a running cluster and turns the copy into one of the new major version. The running cluster only sends its files. */
export async function makeNewData(request: NewDataRequest, clock: Clock, signal: AbortSignal): Promise<NewData> {
  const { from, old, target, user, dataDir, workDir, position, finish, reindexes, onStep, onProgress } = request
  const steps: Step[] = []
  await rm(workDir, { recursive: true, force: true })
  await makeFolder(workDir)
  const copyFiles = { dataDir: join(workDir, 'data'), binDir: old.binDir, logFile: join(workDir, 'old.log') }
  return withTrustingServer(copyFiles, async (copy) => {
    const { socketDir, port } = copy
    const newServer = { dataDir, binDir: target.binDir, socketDir, port, logFile: join(workDir, 'new.log') }
    // The pg_upgrade step replaces this with the cluster's bootstrap superuser, which may be another role than `user`.
    let superuser = user
    const plan: readonly (readonly [string, () => Promise<string | null>])[] = [
      ['copy', () => takeBaseCopy(from, copy, clock, signal, (amount) => onProgress?.('copy', amount))],
      [
        'recovery',
        async () => {
          if (!position) return startIsolated(copy, clock, signal)
          const { lsn, primary } = await position()
          return recoverTo(lsn, primary, copy, clock, signal)
        },
      ],
      [
        'pg_upgrade',
        async () => {
          const converted = await upgradeCopy(
            { old: copy, target, dataDir, reporting: onProgress && { clock, onProgress } },
            user,
            signal,
          )
          if (converted.kind === 'failed') return converted.reason
          superuser = converted.superuser
          return null
        },
      ],
      ['statistics', () => inNewServer(() => runClientTool('vacuumdb', '--all', '--analyze-only'))],
      ...(reindexes ? [['indexes', () => inNewServer(() => runClientTool('reindexdb', '--all'))] as const] : []),
      ['check', () => inNewServer(() => finish(newServer, superuser))],
    ]
    const runClientTool = async (program: string, ...options: readonly string[]): Promise<string | null> => {
      const login = loginArguments({ host: socketDir, port, user: superuser })
      const argv = [join(target.binDir, program), ...login, '-q', ...options]
      const done = await runTool(argv, {
        limitMs: DAY_MS,
        signal,
        inBackground: true,
        env: sessionEnvironment(target.major),
      })
      return done.kind === 'done' ? null : done.reason
    }
    const inNewServer = async (work: () => Promise<string | null>): Promise<string | null> => {
      let problem: string | null = null
      const refusal = await withPrivateServer(newServer, signal, async () => {
        problem = await work()
      })
      return refusal ?? problem
    }
    try {
      for (const [name, work] of plan) {
        onStep(name)
        onProgress?.(name)
        const began = clock.now()
        const problem = await work()
        steps.push({ name, tookMs: elapsedMs(began, clock.now()) })
        if (signal.aborted) return { kind: 'failed', step: name, reason: 'cancelled' }
        if (problem === null) continue
        const logs = await logFiles([workDir, socketDir], dataDir)
        return { kind: 'failed', step: name, reason: await withKeptLogs(problem, logs, request.logDir) }
      }
      // The pg_upgrade step has written settings into postgresql.auto.conf that are only for the servers of these steps.
      await dropTemporarySettings(dataDir)
      return { kind: 'made', steps }
    } finally {
      await stopCopy(copy, 'immediate')
      await rm(workDir, { recursive: true, force: true })
    }
  })
}

/**
 * Copies pg_hba.conf and pg_ident.conf. The versions that initdb writes trust every local client and admit no remote one, and an agent without
 * `postgresql.pg_hba` would keep them.
 * @throws {ServerRefused}
 */
export async function copyAccessFiles(from: Server, dataDir: string): Promise<void> {
  for (const kind of ['hba', 'ident']) {
    const sql = `SELECT encode(pg_catalog.pg_read_binary_file(current_setting('${kind}_file')), 'hex')`
    await writeFile(join(dataDir, `pg_${kind}.conf`), Buffer.from((await queryValue(from, sql)) ?? '', 'hex'))
  }
}
