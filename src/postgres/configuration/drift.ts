/*
 * Invariant: a server that has reloaded the agent's postgresql.conf runs with its values, because the file includes the user's one
 * first. Only ALTER SYSTEM beats it (overrides.ts). So a file that another program has touched is written and reloaded again, whatever
 * it holds by now. synchronous_standby_names, on which commits depend, is also compared with the server in each cycle.
 */
import { basename } from 'node:path'
import { syncMode } from '../../cluster/settings/settings.ts'
import { elapsedMs, type Instant, later } from '../../cluster/time.ts'
import { aborted, withBudget } from '../../ports/clock.ts'
import type { Observation } from '../../ports/postgres-sql.ts'
import { errorText } from '../files.ts'
import { accessFilesOf, accessPath, managedLines } from './access-files.ts'
import type { RunningParts } from './configuration-files.ts'
import { mainFilePath, SYNC_NAMES } from './main-file.ts'
import { stampOf } from './managed-files.ts'
import { valueOf } from './parameters.ts'
import { configurationLoadedAt, waitForLoad } from './pending-restart.ts'

/** The cycle waits no longer for a disk that hangs. */
const WAIT_MS = 1500
const RELOAD_MS = 1000
const FIRST_PAUSE_MS = 2000
const LONGEST_PAUSE_MS = 60_000

/** Repairs the configuration of a running server after another program has changed its files. */
export class Drift {
  readonly #parts: RunningParts
  #checked: Observation | null = null
  #isBusy = false
  /** The last repair, as long as a difference remains. `stamps` are those of the files after it. */
  #attempt: { readonly stamps: string; readonly pauseMs: number; readonly againAt: Instant } | null = null

  constructor(parts: RunningParts) {
    this.#parts = parts
  }

  async check(seen: Observation, signal: AbortSignal): Promise<void> {
    const { clock, files, server } = this.#parts
    if (seen === this.#checked || this.#isBusy || server.state !== 'running' || server.role === 'promoted') return
    // Until the agent has chosen a standby's upstream, a write would drop it.
    if (files.custom || (seen.inRecovery && (files.recovery === null || files.rewriteAfterJoin))) return
    this.#checked = seen
    this.#isBusy = true
    const work = this.#check(seen)
      .catch((error: unknown) => this.#report(`the configuration files cannot be repaired: ${steadyText(error)}`))
      .finally(() => {
        this.#isBusy = false
      })
    await withBudget(clock, WAIT_MS, signal, (budget) => Promise.race([work, aborted(budget.signal)]))
  }

  async #check(seen: Observation): Promise<void> {
    const { clock, files, log, settings } = this.#parts
    const paths = this.#paths()
    const states = await files.managed.inTurn(() => Promise.all(paths.map((path) => files.managed.stateOf(path))))
    const changed = paths.filter((_, i) => states[i] === 'changed').map((path) => basename(path))
    const edit = changed.length > 0 ? `another program has changed ${changed.join(' and ')}` : null
    const wrongNames = this.#wrongNames(seen)
    const difference = edit ?? wrongNames
    if (settings().paused) return this.#report(difference && `${difference}. It is repaired when the pause ends`)
    const isIntact = states.every((state) => state === 'intact')
    if (isIntact && wrongNames === null) {
      this.#attempt = null
      return this.#report(null)
    }
    const stamps = async (): Promise<string> => (await Promise.all(paths.map(stampOf))).join(' ')
    const last = this.#attempt?.stamps === (await stamps()) ? this.#attempt : null
    if (last && isIntact) this.#report(`${wrongNames}, and a reload has not changed that`)
    if (last && clock.now() < last.againAt) return
    if (difference !== null) log.warning(`Restoring the configuration: ${difference}`)
    try {
      await this.#repair(difference !== null || states.includes('touched'))
    } finally {
      const pauseMs = last ? Math.min(2 * last.pauseMs, LONGEST_PAUSE_MS) : FIRST_PAUSE_MS
      this.#attempt = { stamps: await stamps(), pauseMs, againAt: later(clock.now(), pauseMs) }
    }
  }

  #paths(): readonly string[] {
    const { files } = this.#parts
    const config = files.config()
    const managed = accessFilesOf(files.majorVersion).filter((file) =>
      managedLines(file, config, files.inForce.parameters),
    )
    return [mainFilePath(config), ...managed.map((file) => accessPath(file, config))]
  }

  #wrongNames(seen: Observation): string | null {
    const { clock, files, server, settings } = this.#parts
    const wanted = valueOf(files.inForce.parameters, SYNC_NAMES) ?? ''
    const live = seen.synchronousStandbyNames ?? wanted
    if (seen.inRecovery || syncMode(settings()) === 'off' || wanted === '' || live === wanted) return null
    const isReloading = server.reloadedAt !== null && elapsedMs(server.reloadedAt, clock.now()) < RELOAD_MS
    if (isReloading && !this.#attempt) return null
    if (live === '' && !isReloading) files.syncOverride = live
    return `PostgreSQL runs with ${SYNC_NAMES} = '${live}' instead of '${wanted}'`
  }

  async #repair(needsReload: boolean): Promise<void> {
    const { clock, files, server, sql } = this.#parts
    const before = await configurationLoadedAt(sql, server.life)
    // The data directory may have been removed or swapped under the server.
    if (server.state !== 'running' || files.majorVersion === 0) return
    await files.writeServerConfiguration(server.life)
    let hasNewRules = false
    try {
      hasNewRules = await files.writeAccess()
    } finally {
      if ((needsReload || hasNewRules) && server.reload()) {
        await waitForLoad(sql, before, clock, server.life)
        sql.forgetObservation()
      }
    }
  }

  #report(text: string | null): void {
    if (this.#parts.problems.report('configuration_differs', text) && text !== null) this.#parts.log.error(text)
  }
}

/** With the random name of a temporary file, each attempt would be a new problem. */
function steadyText(error: unknown): string {
  return errorText(error).replace(/\.[0-9a-f]{12}\.tmp/g, '')
}
