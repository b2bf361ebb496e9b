import { join } from 'node:path'
import type { SqlSessions } from '../../connection/sql-sessions.ts'
import type { Context } from '../../context.ts'
import { peekClusterState } from '../../control-data.ts'
import { isManualRecovery, type RecoveryFacts } from '../../core/hands-off.ts'
import { exists, readText } from '../../files.ts'
import type { WatchedServer } from '../../processes/watched-server.ts'
import { settingsIn } from '../files/layout.ts'
import { autoConfPath, mainFilePath } from '../files/main-file.ts'

type Parts = Pick<Context, 'config' | 'settings' | 'clock' | 'log' | 'problems'> & {
  readonly server: WatchedServer
  readonly sql: Pick<SqlSessions, 'lastObserved'>
}

const TARGET = /^recovery_target(_name|_time|_xid|_lsn)?$/
const REPORT =
  'it is in a recovery that the agent did not start. The agent leaves it alone, and applies configuration changes afterwards. Let it finish before you resume the cluster'

/**
 * Finds and reports a recovery that the DBA has prepared or started, such as a PITR in a pause. The agent must leave its files alone: without its
 * restore_command, PostgreSQL would end the recovery early.
 */
export class ManualRecovery {
  readonly #parts: Parts
  #last: { readonly server: string; readonly isManual: boolean; readonly since: number } | null = null

  constructor(parts: Parts) {
    this.#parts = parts
  }

  async isUnderWay(): Promise<boolean> {
    const { clock, log, problems, server, settings, sql } = this.#parts
    const { identity } = server
    const last = this.#last?.server === identity ? this.#last : null
    // PostgreSQL reads the signal files and the target only at its start, so a server that was once found to be in no manual recovery is not
    // checked again.
    if (last?.isManual === false || (identity === null && !settings().paused)) {
      problems.report('manual_recovery', null)
      return false
    }
    const since = last?.since ?? clock.now()
    const seen = sql.lastObserved
    const isManual = isManualRecovery({
      ...(await this.#readFiles()),
      isPaused: settings().paused,
      isRunning: identity !== null,
      isPrimary: await this.#isPrimary(),
      wasManual: last !== null,
      isReplayPaused: seen !== null && seen.at >= since && seen.replayPaused,
    })
    if (identity !== null) this.#last = { server: identity, isManual, since }
    if (problems.report('manual_recovery', isManual ? REPORT : null)) log.warning(`PostgreSQL: ${REPORT}`)
    return isManual
  }

  /**
   * Whether the server runs as a primary. The control file of a restored backup also says `in production` until its recovery begins, so that state
   * counts only once the server is ready or stopping.
   */
  async #isPrimary(): Promise<boolean> {
    const { config, server } = this.#parts
    if (!['ready', 'stopping'].includes(server.pidFile()?.status ?? '')) return false
    return (await peekClusterState(config().postgresql.dataDir)) === 'in production'
  }

  async #readFiles(): Promise<Pick<RecoveryFacts, 'signal' | 'hasTarget'>> {
    const config = this.#parts.config()
    const has = (name: string): Promise<boolean> => exists(join(config.postgresql.dataDir, name))
    if (!(await has('standby.signal')))
      return { signal: (await has('recovery.signal')) ? 'recovery' : null, hasTarget: false }
    const texts = await Promise.all([mainFilePath(config), autoConfPath(config)].map(readText))
    const hasTarget = [...settingsIn(texts.join('\n'))].some(([name, value]) => TARGET.test(name) && value !== '')
    return { signal: 'standby', hasTarget }
  }
}
