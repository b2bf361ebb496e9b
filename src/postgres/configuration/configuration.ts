import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { isStarting, roleClass } from '../../cluster/instance.ts'
import { syncMode } from '../../cluster/settings/settings.ts'
import { elapsedMs, type Instant } from '../../cluster/time.ts'
import type { PendingRestart, RecoveryDifference, ServerConfiguration } from '../../ports/postgres-settings.ts'
import type { Observation } from '../../ports/postgres-sql.ts'
import type { Upstream } from '../../ports/upstream.ts'
import type { WriteReason } from '../core/hands-off.ts'
import { isRecoverySetting } from '../core/recovery-names.ts'
import { humanForm } from '../core/setting-values.ts'
import { type LiveSetting, type SettingVerdict, strongestAction } from '../core/settings-plan.ts'
import { inheritsSyncNames, mayCommitAlone, type SyncNamesFacts } from '../core/sync-names.ts'
import { errorText, exists, isSameFile, mainFilePath } from '../files.ts'
import { type Parameters, valueOf } from '../parameters.ts'
import { ServerUpkeep } from '../processes/server-upkeep.ts'
import { RefusedConfigCheck } from './checks/refusals.ts'
import type { ConfigurationFiles, RunningParts } from './configuration-files.ts'
import { ConfigurationDrift } from './edits/drift.ts'
import { AlterSystemOverrides } from './edits/overrides.ts'
import { accessFilesOf } from './files/access-files.ts'
import { SYNC_NAMES } from './files/main-file.ts'
import type { PostponedStep } from './phase.ts'
import { CommitRelease } from './server/commit-release.ts'
import {
  askPendingRestart,
  configurationLoadedAt,
  type LiveSettings,
  liveSettings,
  waitForLoad,
} from './server/live-settings.ts'
import { RecoveryCheck } from './server/recovery-check.ts'
import type { ConfigurationState } from './state.ts'

const FAILOVER_RELOAD_WINDOW_MS = 300

/**
 * Applies the configuration to PostgreSQL's files and, if it runs, to the server (spec configuration.md 7.4). It also sets
 * `synchronous_standby_names`, and tracks the settings that wait for a restart.
 *
 * A change can arrive while the server starts or is being restored, and a server may still have the files of an earlier agent. The work is then
 * postponed (phase.ts), and `afterObservation` does it once the server answers. Two steps can be postponed: `apply` applies a change, and `join`
 * adopts the settings of a running server that this agent has not started.
 *
 * Each write has a reason, by which `writeScopeFor` decides whether a pause allows it: a `change` was asked for, a `repair` undoes another program's
 * edit, and a `takeover` prepares a promotion.
 */
export class Configuration implements ServerConfiguration {
  readonly #parts: RunningParts
  readonly #files: ConfigurationFiles
  readonly #state: ConfigurationState
  readonly #refusals: RefusedConfigCheck
  readonly #overrides: AlterSystemOverrides
  readonly #recovery: RecoveryCheck
  readonly #drift: ConfigurationDrift
  readonly #commitRelease: CommitRelease
  readonly #upkeep: ServerUpkeep
  /** The configuration load time for which the agent last asked the server about pending restarts. */
  #pendingRestartAskedFor: string | null = null
  /** Whether `adopt` has ended. Its own queries are observations too, and must not start the work of `afterObservation`. */
  #hasAdoptEnded = false
  #lastInRecoveryAt: Instant | null = null
  /** The inputs of the last call of `afterObservation` that ran to its end. */
  #lastChecked: { readonly seen: Observation; readonly facts: SyncNamesFacts } | null = null

  constructor(parts: RunningParts) {
    this.#parts = parts
    this.#upkeep = new ServerUpkeep(parts)
    this.#files = parts.files
    this.#state = parts.files.state
    this.#refusals = new RefusedConfigCheck(parts)
    this.#overrides = new AlterSystemOverrides(parts)
    this.#drift = new ConfigurationDrift(parts)
    this.#commitRelease = new CommitRelease(parts)
    this.#recovery = new RecoveryCheck(parts)
  }

  /**
   * All that a restart would change: an installed minor update, the changed parameters, and those that a failed start has set back to the last good
   * values.
   */
  get pendingRestart(): PendingRestart {
    const { pendingRestart, lastGood, installed } = this.#files
    const { heartbeat } = this.#parts.sql
    const update = heartbeat.isOpen ? installed.pendingRestart(heartbeat.serverVersion) : {}
    // A minor update replaces libraries too, and is the better reason.
    const isUpToDate = heartbeat.isOpen && Object.keys(update).length === 0
    const libraries = isUpToDate ? this.#upkeep.pendingRestart(() => this.#parts.server.current()?.pid) : {}
    return { ...update, ...libraries, ...pendingRestart, ...lastGood.pendingRestart }
  }

  /** A `synchronous_standby_names` under which this primary has run, and which the agent had not set; `null`: none is known. */
  get syncOverride(): string | null {
    return this.#state.syncOverride
  }

  /** Forgets the override, unless a pause has kept the agent from removing it, so that it is still in force. */
  forgetSyncOverride(): void {
    if (!this.#overrides.isKeptInPause) this.#state.syncOverride = null
  }

  isInManualRecovery(): Promise<boolean> {
    return this.#files.isInManualRecovery()
  }

  /** How the standby's recovery settings differ from those for following `upstream`. A starting server is checked only if it can be reloaded. */
  async recoveryDifference(upstream: Upstream | null, signal: AbortSignal): Promise<RecoveryDifference> {
    const { server, sql } = this.#parts
    if (isStarting(server.state) && !(await this.#isStartingStandby())) return 'none'
    const seen = await sql.observe(signal)
    const observation = seen.kind === 'observed' ? seen.observation : null
    return this.#recovery.difference(this.#files.following(upstream), observation, signal)
  }

  /**
   * Whether the starting server is a standby that can be reloaded. Until postmaster.pid has a status, the postmaster may have no handler for SIGHUP.
   */
  async #isStartingStandby(): Promise<boolean> {
    const { server, files } = this.#parts
    if (
      this.#state.customBootstrap ||
      this.#state.readsOtherMainFile ||
      server.isShuttingDown ||
      !server.pidFile()?.status
    )
      return false
    return exists(join(files.dataDir, 'standby.signal'))
  }

  /** Records whether this server would have a standby if it were promoted now. */
  expectStandbys(areExpected: boolean): void {
    this.#state.hasOtherStandbys = areExpected
  }

  /** Sets `synchronous_standby_names`. A value that the user has configured counts only while synchronous mode is off (spec 8.4). */
  async setSynchronousStandbyNames(text: string | null, signal: AbortSignal): Promise<void> {
    const files = this.#files
    const isNew = this.#state.syncNames !== text
    this.#state.syncNames = text
    if (text === null) await this.#updatePlaceholder(signal)
    else this.#commitRelease.stop()
    if (!isNew) return
    const wanted = valueOf(files.computeParameters().parameters, SYNC_NAMES) ?? null
    const isSyncMode = syncMode(this.#parts.settings()) !== 'off'
    // The file of an earlier agent may have other standby names, such as a placeholder.
    const isFileContentKnown = !isSyncMode || !this.#state.hasInheritedFile
    if (isFileContentKnown && wanted === (valueOf(files.inForce.parameters, SYNC_NAMES) ?? null)) return
    if (wanted !== null && isSyncMode) this.#parts.log.info(`Assigning synchronous_standby_names to ${wanted}`)
    files.updateSyncNamesInForce()
    // A standby gets synchronous standby names only when it is about to be promoted, so this write counts as a `takeover`.
    await this.#writeAndReload(signal, this.#parts.sql.lastObserved?.inRecovery ? 'takeover' : 'change')
    this.#parts.sql.forgetObservation()
  }

  /** Overrides parameters for the sake of logical slots, whose copies on standbys need the primary to keep their catalog rows (spec 7.8). */
  async forceForSlots(forced: Readonly<Record<string, string>>, signal: AbortSignal): Promise<void> {
    if (isDeepStrictEqual(this.#state.forcedForSlots, forced)) return
    this.#state.forcedForSlots = forced
    await this.#writeAndReload(signal)
  }

  /**
   * Applies the current configuration to PostgreSQL's files and to the running server.
   * @param force write and reload even if nothing seems different
   */
  async apply({ force }: { readonly force: boolean }, signal: AbortSignal): Promise<void> {
    const files = this.#files
    // A forced reload tries the values again that PostgreSQL has refused before.
    if (force) files.trials.forget('refusals')
    // The agent releases waiting commits only as long as this server may commit without a standby.
    if (!mayCommitAlone(files.syncFacts())) this.#commitRelease.stop()
    if (this.#state.customBootstrap) {
      this.#parts.log.info('The configuration is applied after the custom bootstrap has finished.')
      files.recompute()
    } else if (await files.isInManualRecovery()) {
      this.#parts.log.info('The configuration is applied after the recovery that the agent did not start.')
      this.#postpone('join')
    } else if (this.#parts.server.state === 'running') await this.#applyToRunning(force, signal)
    else {
      // A postponed `join` of this postmaster stays, because the agent has yet to adopt its settings.
      if (this.#state.postponed?.server !== this.#parts.server.identity) this.#postpone('apply')
      await files.recallSyncNames()
      files.recompute()
      if (force) await this.#writeWhileNotRunning(signal)
    }
  }

  /** Ends a custom bootstrap, and applies the configuration by a reload. @returns false if the server needs a restart instead */
  async applyAfterBootstrap(signal: AbortSignal): Promise<boolean> {
    const { clock, files, server, sql } = this.#parts
    await files.endCustomBootstrap()
    const live = await this.#queryLiveSettings(signal)
    const verdicts = (await files.plan(signal)).filter(({ name }) => !isRecoverySetting(name))
    await files.writeServerConfiguration(signal)
    const before = await configurationLoadedAt(sql, signal)
    if (!live || strongestAction(verdicts) === 'restart' || !server.reload()) return false
    await waitForLoad(sql, before, clock, signal)
    // The next login shows whether the configured password works under the final rules.
    sql.close()
    return true
  }

  /** Adopts a server that ran before this agent, and looks after the configuration from now on. */
  async adopt(signal: AbortSignal): Promise<void> {
    const { server } = this.#parts
    this.#postpone('join')
    if (server.isAlive()) await this.#checkCommitWait(null, signal)
    // Edits of the access files are recorded now, because a rewind or a new copy may replace those files before the agent next reads them.
    if (!server.isAlive())
      for (const file of accessFilesOf(this.#files.majorVersion)) await this.#files.isAccessEdited(file)
    if (!(await this.isInManualRecovery())) {
      await this.#files.removeLegacyHbaBlock()
      await this.#resumePostponed(signal)
    }
    this.#hasAdoptEnded = true
  }

  /**
   * Called with each observation of the cycle. It leaves a manual recovery alone, and during a failover it only passes the observation to
   * `#commitRelease`. Otherwise it has four stages:
   * 1. It adopts the running server's settings, if that step (`join`) was postponed.
   * 2. It records the parameters as the last good ones, and looks for overrides by ALTER SYSTEM.
   * 3. It applies a postponed change. Once no step is postponed, it repairs the placeholder and the settings that HA depends on.
   * 4. It reports the pending restarts, and the edits of the files that have no effect.
   */
  async afterObservation(seen: Observation, signal: AbortSignal): Promise<void> {
    if (!this.#hasAdoptEnded) return
    const { server } = this.#parts
    const facts = this.#files.syncFacts()
    const { postmasterStartTime, configurationLoadedAt: loadedAt = null, inRecovery } = seen
    if (inRecovery) this.#lastInRecoveryAt = seen.at
    // Restored files are as old as their backup, so the server is treated like one that ran before this agent.
    if (await this.isInManualRecovery()) return this.#postpone('join')
    this.#commitRelease.afterObservation(seen)
    if (this.#isInFailover()) return
    this.#checkInstalledVersion()
    // The server has left recovery, but the cycle has yet to record the new role, on which the configuration depends.
    if (this.#state.postponed && !inRecovery && server.role === 'replica') return
    if (this.#state.postponed?.step === 'join') await this.#resumePostponed(signal)
    // The parameters of a running server are the fallback for a later start that fails.
    if (!this.#state.customBootstrap) await this.#files.lastGood.record(postmasterStartTime, signal)
    await this.#overrides.check(loadedAt, signal)
    await this.#resumePostponed(signal)
    // The placeholder depends on the role, so it is checked only while the recorded role agrees with the server's answer.
    if (!this.#state.postponed && inRecovery === (server.role === 'replica')) await this.#updatePlaceholder(signal)
    if (!this.#state.postponed) await this.#drift.check(seen, this.#recovery.isKeptInPause, signal)
    if (!this.#state.postponed && (await this.#files.isWalKeptNeedlessly())) await this.#writeAndReload(signal)
    if (!this.#state.postponed && loadedAt !== null) await this.#checkCommitWait(loadedAt, signal)
    await this.#checkAfterReload(loadedAt, signal)
    const { edits, inForce } = this.#files
    const { isManaged, readsOtherMainFile, written } = this.#state
    if (isManaged && !readsOtherMainFile && loadedAt !== null)
      await edits.check(loadedAt, { recoveryConf: inForce.recoveryConf, written }, signal)
    this.#lastChecked = { seen, facts }
  }

  /** A cycle uses one observation many times. The checks are repeated only if the role, the settings or the standbys have changed meanwhile. */
  isCheckedFor(seen: Observation): boolean {
    const last = this.#lastChecked
    return seen === last?.seen && !this.#state.postponed && isDeepStrictEqual(this.#files.syncFacts(), last.facts)
  }

  #checkInstalledVersion(): void {
    const { log, server, sql } = this.#parts
    const postmaster = server.current()
    if (postmaster) void this.#upkeep.check(postmaster.pid)
    this.#files.installed
      .refresh(sql.heartbeat.serverVersion, server.watchSignal)
      .catch((error: unknown) => log.warning(`The installed version of PostgreSQL is unknown: ${errorText(error)}`))
  }

  #postpone(step: PostponedStep['step']): void {
    this.#state.advance({ kind: 'step postponed', postponed: { step, server: this.#parts.server.identity } })
  }

  /**
   * Sets or clears the placeholder in a standby's `synchronous_standby_names`. The placeholder is a name that no standby has, so that commits wait
   * from the first moment of a promotion. It has a file of its own, which postgresql.conf includes. postgresql.conf is rewritten only if that include
   * is outdated, and not in a pause.
   */
  async #updatePlaceholder(signal: AbortSignal): Promise<void> {
    const { files, log, server } = this.#parts
    if (this.#state.customBootstrap || server.state !== 'running') return
    try {
      const isOutdated = await files.standbyNames.isIncludeOutdated(files.syncFacts())
      if (isOutdated && (await files.writeScopeFor('repair')) !== 'nothing')
        await files.writeServerConfiguration(signal)
      // postgresql.conf stays as it is, so only the placeholder's own file is updated. `update` returns whether that file has changed.
      else if (!(await files.managed.serialized(() => files.standbyNames.update(files.syncFacts())))) return
      server.reload()
    } catch (error) {
      log.error(`Failed to update the placeholder in ${SYNC_NAMES}: ${errorText(error)}`)
    }
  }

  /** @param loadedAt when the server last read its files; `null`: it has not answered yet, so only a broken library is withdrawn */
  async #checkCommitWait(loadedAt: string | null, signal: AbortSignal): Promise<void> {
    const { files, log } = this.#parts
    if (this.#state.customBootstrap || this.#state.readsOtherMainFile) return
    const rewrite = async (): Promise<boolean> => {
      if ((await files.writeScopeFor('repair')) === 'nothing') return false
      await files.writeServerConfiguration(signal)
      return true
    }
    try {
      if (loadedAt === null) await files.commitWait.withdrawIfBroken()
      else await files.commitWait.check(loadedAt, { path: mainFilePath(files.config()), rewrite }, signal)
    } catch (error) {
      log.error(`Failed to update matriarch_commit_wait in session_preload_libraries: ${errorText(error)}`)
    }
  }

  /** Takes the postponed step once the server accepts connections. It is dropped if another postmaster runs by now. */
  async #resumePostponed(signal: AbortSignal): Promise<void> {
    const { log, server } = this.#parts
    const { postponed } = this.#state
    if (!postponed || server.state !== 'running') return
    this.#state.advance({ kind: 'step resumed' })
    if (postponed.server !== server.identity) return
    try {
      await (postponed.step === 'join' ? this.#adoptRunningSettings(signal) : this.apply({ force: false }, signal))
    } catch (error) {
      log.error(`The configuration of the running server could not be taken over: ${errorText(error)}`)
    }
  }

  /**
   * Whether this server was both in recovery and reloaded a moment ago, as in a failover, in which a standby is reloaded several times up to its
   * first commits as a primary. Asking for pending restarts after each reload would delay the failover, so a later cycle does it.
   */
  #isInFailover(): boolean {
    const { clock, server } = this.#parts
    const isRecent = (at: Instant | null): boolean =>
      at !== null && elapsedMs(at, clock.now()) < FAILOVER_RELOAD_WINDOW_MS
    return isRecent(server.reloadedAt) && isRecent(this.#lastInRecoveryAt)
  }

  /** Adopts the settings of a server that this agent has not started, so that its first write of postgresql.conf loses none of them. */
  async #adoptRunningSettings(signal: AbortSignal): Promise<void> {
    const files = this.#files
    const { log, server } = this.#parts
    const ownFile = mainFilePath(files.config())
    const live = await this.#queryLiveSettings(signal)
    if (!live) {
      log.error('The running server does not report its parameters; its configuration is left as it is for now')
      this.#postpone('join')
      return
    }
    const readsOtherMainFile = !(await isSameFile(live.get('config_file')?.setting ?? ownFile, ownFile))
    const written = settingsFrom(live, ({ source }) => source === 'agent' || source === 'command line')
    this.#state.written = written
    this.#state.readsOtherMainFile = readsOtherMainFile
    files.edits.forgetFiles()
    await this.#overrides.checkAtAgentStart(signal)
    await this.#updatePlaceholder(signal)
    this.#inheritSyncNames(valueOf(this.#state.written, SYNC_NAMES))
    // If no names were inherited, the primary runs without synchronous_standby_names. In strict mode it may then have acknowledged commits without a
    // standby, which is recorded as an override with an empty value.
    if (this.#mustInheritSyncNames() && this.#parts.settings().synchronousModeStrict)
      this.#state.syncOverride = this.#state.syncOverride ?? ''
    files.recompute()
    const accessChanged = await files.writeAccess({ keepsEdits: true })
    if (roleClass(server.role) === 'primary') return this.apply({ force: accessChanged }, signal)
    // Until the agent has chosen an upstream, it keeps the server's present recovery settings, so that a write of postgresql.conf does not remove
    // them.
    const recoverySource = this.#state.readsOtherMainFile ? 'alter system' : 'agent'
    this.#state.recovery = settingsFrom(
      live,
      ({ name, source }) => source === recoverySource && isRecoverySetting(name),
    )
    this.#state.advance({ kind: 'standby joined' })
    if (accessChanged) this.#reload()
  }

  /**
   * Runs once after each start or reload, whoever caused it. It asks for pending restarts, because the agent does not otherwise learn of ALTER SYSTEM
   * or of changes in included files. Then it restores the configured access rules, or looks for values that PostgreSQL has refused.
   * @param loadedAt when the server last read its files
   */
  async #checkAfterReload(loadedAt: string | null, signal: AbortSignal): Promise<void> {
    if (loadedAt === null || loadedAt === this.#pendingRestartAskedFor) return
    if (this.#parts.server.state !== 'running' || this.#state.customBootstrap) return
    const reported = await this.#askPendingRestart(signal)
    if (!reported) return
    const known = this.#state.pendingRestart
    this.#pendingRestartAskedFor = loadedAt
    this.#state.pendingRestart = { ...this.#state.raisedLimits, ...reported }
    this.#logOtherPendingRestarts(known)
    // After a failed start, the server was started with the last access rules that it had accepted. Now that it runs, it gets the configured ones.
    const runsWithOldAccessRules = this.#state.accessRules === 'last accepted'
    this.#state.accessRules = 'configured'
    if (runsWithOldAccessRules) await this.apply({ force: true }, signal)
    else await this.#refusals.check(signal)
  }

  #reload(): boolean {
    const { callbacks, server } = this.#parts
    if (!server.reload()) return false
    callbacks.fire('on_reload', server.role)
    return true
  }

  /** Writes postgresql.conf and reloads the server. It does nothing if the server is not running, because the next start writes the file. */
  async #writeAndReload(signal: AbortSignal, reason: WriteReason = 'change'): Promise<void> {
    if (this.#parts.server.state !== 'running') return
    await this.#files.writeServerConfiguration(signal, this.#parts.server.role, reason)
    // No `on_reload` fires before the first other callback, because the first callback of a new cluster must be on_start.
    if (this.#parts.callbacks.attempted) this.#reload()
    else this.#parts.server.reload()
  }

  async #writeWhileNotRunning(signal: AbortSignal): Promise<void> {
    const files = this.#files
    if (files.majorVersion === 0) return
    try {
      await files.writeServerConfiguration(signal)
      await files.writeAccess()
      this.#reload()
    } catch (error) {
      this.#parts.log.error(
        `${mainFilePath(files.config())} or an access file could not be written and reloaded: ${errorText(error)}`,
      )
    }
  }

  async #applyToRunning(force: boolean, signal: AbortSignal): Promise<void> {
    const files = this.#files
    const { log } = this.#parts
    await this.#updatePlaceholder(signal)
    await this.#refusals.leaveOutLibraries(signal)
    const live = await this.#queryLiveSettings(signal)
    if (!live && this.#mustInheritSyncNames()) {
      log.warning('The configuration was not applied: the server does not report for which standbys it waits')
      return
    }
    this.#inheritSyncNames(live?.get(SYNC_NAMES)?.setting)
    files.recompute()
    // Two kinds of settings are left out: hot_standby, which each start decides on, and the recovery settings, which the HA cycle applies.
    const verdicts = (await files.plan(signal)).filter(({ name }) => name !== 'hot_standby' && !isRecoverySetting(name))
    const expected = this.#logChanges(live ? verdicts : [])
    // If the server does not answer, a needless write and reload is safer than a missed one.
    const differs = !live || strongestAction(verdicts) !== 'nothing'
    // If the agent has written all these values before, someone else has caused the difference. Undoing that is a `repair`, which a pause forbids.
    const isAlreadyWritten = verdicts.every(({ name, value }) => value === (valueOf(this.#state.written, name) ?? null))
    const settingsChanged = differs && (await files.writeScopeFor(isAlreadyWritten ? 'repair' : 'change')) !== 'nothing'
    if (settingsChanged || force) await files.writeServerConfiguration(signal)
    const accessChanged = await files.writeAccess({ keepsEdits: !force })
    if (settingsChanged || accessChanged || force) return this.#reloadAndCheckPending(expected, signal)
    log.info('PostgreSQL already has this configuration, and needs no reload.')
    const pending = await this.#askPendingRestart(signal)
    if (pending) this.#state.pendingRestart = { ...this.#state.raisedLimits, ...pending }
    await this.#refusals.check(signal)
  }

  /** Reloads and asks the server what still waits for a restart. */
  async #reloadAndCheckPending(expected: PendingRestart, signal: AbortSignal): Promise<void> {
    const { clock, log, sql } = this.#parts
    log.info('The agent tells PostgreSQL to reload its configuration files.')
    const before = await configurationLoadedAt(sql, signal)
    if (!this.#reload()) return
    await waitForLoad(sql, before, clock, signal)
    // The agent may have started this server with higher limits, such as `max_connections`, than are configured, and has listed them as pending
    // restarts by itself. From here on, the server's answer covers them.
    this.#state.raisedLimits = {}
    this.#pendingRestartAskedFor = await configurationLoadedAt(sql, signal)
    this.#state.pendingRestart = (await this.#askPendingRestart(signal)) ?? expected
    this.#logOtherPendingRestarts(expected)
    await this.#refusals.check(signal)
  }

  #askPendingRestart(signal: AbortSignal): Promise<PendingRestart | null> {
    return askPendingRestart(this.#parts.sql, this.#files.config(), this.#state.written, this.#parts.commands, signal)
  }

  #logOtherPendingRestarts(expected: PendingRestart): void {
    const others = Object.keys(this.#state.pendingRestart).filter((name) => !(name in expected))
    if (others.length > 0)
      this.#parts.log.info(
        `A restart is pending for ${others.join(', ')}, because of an earlier change, or of one outside the agent's configuration, ` +
          'such as ALTER SYSTEM',
      )
  }

  async #queryLiveSettings(signal: AbortSignal): Promise<LiveSettings | null> {
    const { files, sql } = this.#parts
    const live = await liveSettings(sql, mainFilePath(files.config()), null, signal)
    if (live) this.#state.live = live
    return live
  }

  /** Logs each parameter change. @returns the changes that will wait for a restart */
  #logChanges(verdicts: readonly SettingVerdict[]): PendingRestart {
    const expected: Record<string, PendingRestart[string]> = {}
    for (const { action, replaces, value } of verdicts) {
      if (!replaces) continue
      const { name, vartype, unit, setting } = replaces
      const [from, to] = [humanForm(vartype, unit, setting), humanForm(vartype, unit, value)]
      const note = action === 'restart' ? ' (restart might be required)' : ''
      // A removed parameter is shown as empty, which says nothing if its value was empty.
      if (from !== to) this.#parts.log.info(`Changed ${name} from '${from}' to '${to}'${note}`)
      if (action === 'restart') expected[name] = { old_value: from, new_value: to }
    }
    return expected
  }

  /** Whether this newly started agent has not chosen synchronous standbys yet, while its primary may still wait for those of the previous agent. */
  #mustInheritSyncNames(): boolean {
    return inheritsSyncNames(this.#files.syncFacts())
  }

  /** Keeps the running primary's `synchronous_standby_names` (`live`), if this agent has not chosen any yet. */
  #inheritSyncNames(live: string | undefined): void {
    if (this.#mustInheritSyncNames() && live) this.#state.syncNames = live
  }
}

function settingsFrom(live: LiveSettings, isTaken: (row: LiveSetting) => boolean): Parameters {
  const taken = [...live].filter(([, row]) => isTaken(row))
  return new Map(taken.map(([key, { name, setting }]) => [key, { name, value: setting }]))
}
