/*
 * A DBA or a configuration management tool may edit the files that the agent writes, and so turn off replication or synchronous mode unnoticed.
 *
 * Invariant: a server that has reloaded the agent's postgresql.conf runs with its values, because the file includes the user's file first. Only ALTER
 * SYSTEM overrides the agent's file (overrides.ts). So the file is written and reloaded again when another program has changed a setting on which HA
 * depends. synchronous_standby_names is also compared with the server in each cycle. Other edits stay, and are reported.
 */

import { basename } from 'node:path'
import { type Difference, differenceText } from '../../../cluster/problems/reported/configuration.ts'
import type { Observed } from '../../../cluster/reports/member-problem.ts'
import { syncMode } from '../../../cluster/settings/settings.ts'
import { elapsedMs, type Instant, later } from '../../../cluster/time.ts'
import { aborted, withBudget } from '../../../ports/clock.ts'
import type { Observation } from '../../../ports/postgres-sql.ts'
import { errorText, exists, mainFilePath, readText } from '../../files.ts'
import { valueOf } from '../../parameters.ts'
import type { RunningParts } from '../configuration-files.ts'
import { type AccessFile, accessFilesOf, accessPath, managedLines } from '../files/access-files.ts'
import { SYNC_NAMES } from '../files/main-file.ts'
import { fileFingerprint } from '../files/managed-files.ts'
import { configurationLoadedAt, waitForLoad } from '../server/live-settings.ts'
import { editedHaSettings } from './edits.ts'

/** The HA cycle waits at most this long for the check of the files, in case the disk hangs. */
const WAIT_MS = 1500
/** For this long after a reload, the server may still show the old `synchronous_standby_names`. */
const RELOAD_MS = 1000
/** The time before a repair is repeated. It doubles up to `LONGEST_BACKOFF_MS` while the difference remains. */
const FIRST_BACKOFF_MS = 2000
const LONGEST_BACKOFF_MS = 60_000

/**
 * Repairs the configuration of a running server after another program has changed its files. An edit that is reloaded and undone between two cycles
 * can go unnoticed.
 */
export class ConfigurationDrift {
  readonly #parts: RunningParts
  /** The observation for which the files were last checked. Each observation is checked only once. */
  #checked: Observation | null = null
  #isBusy = false
  /**
   * The last attempt at a repair, which is kept as long as a difference remains. `stamps` is the fingerprint (`fileFingerprint`) of postgresql.conf
   * after that attempt, and `pauseMs` is the backoff, which ends at `againAt`.
   */
  #attempt: { readonly stamps: string; readonly pauseMs: number; readonly againAt: Instant } | null = null

  constructor(parts: RunningParts) {
    this.#parts = parts
  }

  /** @param isRecoveryKept the DBA has changed the standby's recovery settings, and the agent leaves them because the cluster is paused */
  async check(seen: Observation, isRecoveryKept: boolean, signal: AbortSignal): Promise<void> {
    const { clock, files, server } = this.#parts
    if (seen === this.#checked || this.#isBusy || server.state !== 'running' || server.role === 'promoted') return
    if (files.state.customBootstrap) return
    this.#checked = seen
    this.#isBusy = true
    const work = this.#check(seen, isRecoveryKept && seen.inRecovery)
      .catch((error: unknown) => this.#report({ case: 'unrepairable', error: stableErrorText(error) }))
      .finally(() => {
        this.#isBusy = false
      })
    await withBudget(clock, WAIT_MS, signal, (budget) => Promise.race([work, aborted(budget.signal)]))
  }

  /**
   * The check has three stages:
   * 1. It finds the differences. An edit of a setting that HA depends on, a missing access file and a wrong `synchronous_standby_names` need a
   * repair. Other edits are tolerated, and only reported.
   * 2. It only reports, if the cluster is paused, nothing needs a repair, or the standby's upstream is not chosen yet.
   * 3. Otherwise it repairs, with a backoff.
   */
  async #check(seen: Observation, isRecoveryKept: boolean): Promise<void> {
    const { clock, files, log, settings } = this.#parts
    const main = mainFilePath(files.config())
    const [mainFileState, editedForHa] = await files.managed.serialized(async () => {
      const found = await files.managed.stateOf(main)
      if (found !== 'changed') return [found, []] as const
      const isSyncMode = syncMode(settings()) !== 'off'
      return [found, editedHaSettings(files.managed.textOf(main) ?? '', await readText(main), isSyncMode)] as const
    })
    const { edited, missing } = await this.#accessFiles()
    const tolerated = [...edited, ...(mainFileState === 'changed' && editedForHa.length === 0 ? [basename(main)] : [])]
    const replaced = await files.accessEdits.overwrittenEdits()
    const report = (unrepaired: Difference | null, isPaused = false): void =>
      this.#report(
        unrepaired || replaced.length + tolerated.length > 0
          ? { case: 'edited', unrepaired, isPaused, replaced, tolerated }
          : null,
      )
    const harmedFiles = [
      ...(editedForHa.length > 0 ? [`${basename(main)} (${editedForHa.slice(0, 3).join(', ')})`] : []),
      ...missing,
    ]
    const harmfulEdit: Difference | null = harmedFiles.length > 0 ? { of: 'files', names: harmedFiles } : null
    const namesMismatch = this.#syncNamesMismatch(seen)
    const difference = harmfulEdit ?? namesMismatch
    // During a pause the agent may write nothing, so it only reports the difference.
    if ((await files.writeScopeFor('repair')) === 'nothing')
      return report(difference ?? (isRecoveryKept ? { of: 'recovery' } : null), true)
    const isIntact = harmfulEdit === null && mainFileState !== 'unknown' && mainFileState !== 'touched'
    // Until the agent has chosen a standby's upstream, writing postgresql.conf would remove the present one.
    const lacksUpstream = seen.inRecovery && (files.state.recovery === null || files.state.hasInheritedFile)
    if (lacksUpstream || (isIntact && namesMismatch === null)) {
      this.#attempt = null
      return report(null)
    }
    const stamps = (): Promise<string> => fileFingerprint(main)
    // The backoff of the last attempt counts only while no program has changed the file since.
    const last = this.#attempt?.stamps === (await stamps()) ? this.#attempt : null
    if (last && isIntact) report(namesMismatch)
    if (last && clock.now() < last.againAt) return
    if (difference !== null) log.warning(`Restoring the configuration: ${differenceText(difference)}`)
    try {
      await this.#repair(difference !== null || mainFileState === 'touched')
    } finally {
      const pauseMs = last ? Math.min(2 * last.pauseMs, LONGEST_BACKOFF_MS) : FIRST_BACKOFF_MS
      this.#attempt = { stamps: await stamps(), pauseMs, againAt: later(clock.now(), pauseMs) }
    }
  }

  /** Finds the access files, such as pg_hba.conf, that the agent manages and that another program has edited or deleted. */
  async #accessFiles(): Promise<Record<'edited' | 'missing', readonly AccessFile[]>> {
    const { files } = this.#parts
    const config = files.config()
    const [edited, missing]: [AccessFile[], AccessFile[]] = [[], []]
    for (const file of accessFilesOf(files.majorVersion)) {
      const path = accessPath(file, config)
      if (!managedLines(file, config, files.inForce.parameters)) continue
      if ((await files.managed.stateOf(path)) === 'intact') continue
      if (!(await exists(path))) missing.push(file)
      else if (await files.isAccessEdited(file)) edited.push(file)
    }
    return { edited, missing }
  }

  /**
   * Describes how a primary's `synchronous_standby_names` differs from the agent's value in synchronous mode. It is `null` if they agree, or a reload
   * may still be taking effect. An empty value is also recorded (`syncOverride`), because commits have then waited for no standby.
   */
  #syncNamesMismatch(seen: Observation): Difference | null {
    const { clock, files, server, settings } = this.#parts
    const wanted = valueOf(files.inForce.parameters, SYNC_NAMES) ?? ''
    const live = seen.synchronousStandbyNames ?? wanted
    if (seen.inRecovery || syncMode(settings()) === 'off' || wanted === '' || live === wanted) return null
    const isReloading = server.reloadedAt !== null && elapsedMs(server.reloadedAt, clock.now()) < RELOAD_MS
    if (isReloading && !this.#attempt) return null
    if (live === '' && !isReloading) files.state.syncOverride = live
    return { of: 'standbys', live, wanted }
  }

  /** Rewrites postgresql.conf and the missing access files. It reloads the server if `needsReload` is set or the access rules have changed. */
  async #repair(needsReload: boolean): Promise<void> {
    const { clock, files, server, sql } = this.#parts
    const before = await configurationLoadedAt(sql, server.watchSignal)
    // The data directory may have been removed or swapped under the server.
    if (server.state !== 'running' || files.majorVersion === 0) return
    await files.writeServerConfiguration(server.watchSignal)
    let hasNewRules = false
    try {
      hasNewRules = await files.writeAccess({ keepsEdits: true })
    } finally {
      if ((needsReload || hasNewRules) && server.reload()) {
        await waitForLoad(sql, before, clock, server.watchSignal)
        sql.forgetObservation()
      }
    }
  }

  #report(problem: Observed<'configuration_differs'> | null): void {
    this.#parts.problems.report('configuration_differs', problem, (text) => this.#parts.log.error(text))
  }
}

/** The error text without the random name of a temporary file, which would make each failed attempt look like a new problem. */
function stableErrorText(error: unknown): string {
  return errorText(error).replace(/\.[0-9a-f]{12}\.tmp/g, '')
}
