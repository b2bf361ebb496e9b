import { join } from 'node:path'
import type { Context } from '../../context.ts'
import { peekClusterState } from '../../control-data.ts'
import { isManualRecovery, type RecoveryFacts } from '../../core/hands-off.ts'
import { autoConfPath, exists, mainFilePath, readText } from '../../files.ts'
import type { WatchedServer } from '../../processes/watched-server.ts'
import type { SqlSessions } from '../../sessions/sql-sessions.ts'
import { settingsIn } from '../files/layout.ts'

type Parts = Pick<Context, 'config' | 'settings' | 'clock' | 'log' | 'problems'> & {
  readonly server: WatchedServer
  readonly sql: Pick<SqlSessions, 'lastObserved'>
}

const TARGET = /^recovery_target(_name|_time|_xid|_lsn)?$/
const IGNORED_TARGET_SHOWN_MS = 86_400_000

/**
 * Finds and reports a recovery that the DBA has prepared or started, such as a PITR in a pause. The agent must leave its files alone: without its
 * restore_command, PostgreSQL would end the recovery early.
 */
export class ManualRecovery {
  readonly #parts: Parts
  #last: { readonly server: string; readonly isManual: boolean; readonly since: number } | null = null

  #targetIgnoredAt = 0

  constructor(parts: Parts) {
    this.#parts = parts
  }

  async isUnderWay(): Promise<boolean> {
    const { clock, log, problems, server, settings, sql } = this.#parts
    const { identity } = server
    const last = this.#last?.server === identity ? this.#last : null
    const isTakenOver = identity === null && !settings().paused
    await this.#reportIgnoredTarget(isTakenOver)
    // PostgreSQL reads the signal files and the target only at its start, so a server that was once found to be in no manual recovery is not
    // checked again.
    if (last?.isManual === false || isTakenOver) {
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
    problems.report('manual_recovery', isManual ? {} : null, (text) => log.warning(`PostgreSQL: ${text}`))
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

  /** Outside a pause, the agent starts a stopped server without its recovery target. Only a person can have set one. */
  async #reportIgnoredTarget(isTakenOver: boolean): Promise<void> {
    const { clock, log, problems } = this.#parts
    const target = isTakenOver && (await this.#signal()) === 'recovery' ? await this.#target() : null
    if (target !== null) {
      this.#targetIgnoredAt = clock.now()
      problems.report('recovery_target_ignored', { target }, (text) => log.error(`PostgreSQL: ${text}`))
    } else if (clock.now() - this.#targetIgnoredAt > IGNORED_TARGET_SHOWN_MS)
      problems.report('recovery_target_ignored', null)
  }

  async #readFiles(): Promise<Pick<RecoveryFacts, 'signal' | 'hasTarget'>> {
    const signal = await this.#signal()
    return { signal, hasTarget: signal === 'standby' && (await this.#target()) !== null }
  }

  async #signal(): Promise<RecoveryFacts['signal']> {
    for (const signal of ['standby', 'recovery'] as const)
      if (await exists(join(this.#parts.config().postgresql.dataDir, `${signal}.signal`))) return signal
    return null
  }

  /** The setting that names the recovery target, as text. */
  async #target(): Promise<string | null> {
    const config = this.#parts.config()
    const texts = await Promise.all([mainFilePath(config), autoConfPath(config)].map(readText))
    const found = [...settingsIn(texts.join('\n'))].find(([name, value]) => TARGET.test(name) && value !== '')
    return found ? `${found[0]} = '${found[1]}'` : null
  }
}
