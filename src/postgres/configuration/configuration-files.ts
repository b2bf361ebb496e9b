import { rm } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { type Role, roleClass } from '../../cluster/instance.ts'
import { syncMode } from '../../cluster/settings/settings.ts'
import { parseBool } from '../../cluster/text/values.ts'
import { COMMAND_LINE_PARAMETERS } from '../../config/enforced-parameters.ts'
import type { Config } from '../../config/types.ts'
import { appendFile } from '../../files/write.ts'
import { walFolder } from '../../pg-tools/history-files.ts'
import type { PendingRestart } from '../../ports/postgres-settings.ts'
import type { Upstream } from '../../ports/upstream.ts'
import type { Listening } from '../connection/local-address.ts'
import { listeningOf } from '../connection/local-address.ts'
import { queryOnce, textColumn } from '../connection/sql.ts'
import type { Context } from '../context.ts'
import { type WriteReason, type WriteScope, writeScope } from '../core/hands-off.ts'
import { planSettings, type Setting, type SettingVerdict, settingsToTry } from '../core/settings-plan.ts'
import { inheritsSyncNames, type SyncNamesFacts } from '../core/sync-names.ts'
import type { LocalDataDirectory } from '../data-directory.ts'
import { signalRecovery } from '../data-directory.ts'
import { errorText, exists, fileModeFor, mainFilePath, readText } from '../files.ts'
import { type Parameters, parametersFrom, valueOf, withParameters } from '../parameters.ts'
import type { WatchedServer } from '../processes/watched-server.ts'
import type { SqlSessions } from '../sessions/sql-sessions.ts'
import { ANSWER_MS, type BinaryFacts, binaryFacts } from '../tools/binary-facts.ts'
import type { CallbackRunner } from '../tools/callbacks.ts'
import { dataDirectoryVersion, majorNumber, majorOf, type ServerVersion } from '../version.ts'
import { KEEP_ALL, keepsAllWal, walKeepParameter } from '../wal/keep-all.ts'
import { InstalledVersion } from './checks/installed-version.ts'
import { LastGoodParameters } from './checks/last-good.ts'
import { SettingTrials } from './checks/trials.ts'
import { AccessEdits } from './edits/access-edits.ts'
import { EditWatch } from './edits/edit-watch.ts'
import { ManualRecovery } from './edits/manual-recovery.ts'
import {
  type AccessFile,
  acceptedPath,
  accessFilesOf,
  accessPath,
  isAccessFileElsewhere,
  lastAccepted,
  managedLines,
  removeLegacyHbaBlock,
  trustLines,
  writeAccessFile,
} from './files/access-files.ts'
import { backupConfiguration, type ConfigurationFileSet, restoreConfiguration } from './files/backups.ts'
import { CommitWaitLibrary } from './files/commit-wait-library.ts'
import { provideDirectories } from './files/directories.ts'
import { printAccessFile, settingsIn } from './files/layout.ts'
import { type CustomBootstrap, SYNC_NAMES, writeMainFile } from './files/main-file.ts'
import { ManagedFiles } from './files/managed-files.ts'
import { StandbyNamesFile } from './files/standby-names-file.ts'
import { ConfigurationState } from './state.ts'
import { planRecoveryStart } from './wanted/control-file-minima.ts'
import { type RecoverySettings, recoverySettingsFor } from './wanted/following.ts'
import { SESSION_LIBRARIES } from './wanted/preload-libraries.ts'
import {
  STANDBY_SLOTS,
  type WantedParameters,
  wantedParameters,
  withModernRecoveryNames,
} from './wanted/wanted-parameters.ts'

const QUERY_LIMIT_MS = 5000
/** A start waits this long for the `postgres` program to check the settings (trials.ts), because an unchecked setting could make the start fail. */
const TRIAL_BEFORE_START_MS = 30_000

/** What the agent needs to write PostgreSQL's configuration files. */
export interface ConfigurationParts extends Context {
  readonly server: WatchedServer
  readonly sql: SqlSessions
  readonly dataDirectory: LocalDataDirectory
  /** @returns why the marker of unfinished work forbids a start */
  readonly guard: { startForbidden(following: boolean): Promise<string | null> }
}

export interface LaunchPlan extends Listening {
  /** What follows `postgres -D <data_dir> --config-file=…`: `--name=value`, in the order of spec 2.3. */
  readonly options: readonly string[]
}

/** What the agent needs to configure a running server. */
export interface RunningParts extends Context {
  readonly server: WatchedServer
  readonly sql: SqlSessions
  readonly callbacks: CallbackRunner
  readonly files: ConfigurationFiles
}

/**
 * Writes everything that PostgreSQL reads when it starts (spec postgres.md 2): postgresql.conf, the signal files, and the access files (pg_hba.conf,
 * pg_ident.conf and pg_hosts.conf). Their content comes from the user's configuration and from `state`, which has what the agent itself has chosen,
 * such as the upstream and the synchronous standbys. configuration.ts applies the files to a running server.
 *
 * The parameters pass through these stages:
 * 1. `#configured`: what the configuration and the member's role ask for.
 * 2. `computeParameters`: the same, with the last good values in place of those that have failed.
 * 3. `inForce`: the result of stage 2 that was last adopted, by a start or by `recompute`.
 * 4. `plan`: these together with the recovery settings, after the `postgres` program has checked them.
 * 5. `state.written`: what the agent last wrote to postgresql.conf.
 */
export class ConfigurationFiles {
  readonly state = new ConfigurationState()
  #inForce: WantedParameters | null = null
  readonly #parts: ConfigurationParts
  readonly #binary: BinaryFacts
  /** Remembers the text that the agent last wrote to each file. */
  readonly managed: ManagedFiles
  readonly accessEdits: AccessEdits
  readonly edits: EditWatch
  readonly #manualRecovery: ManualRecovery
  /**
   * The agent has chosen new recovery settings. The next write of the files, or the next start, then has the reason `takeover`, with which it may
   * change all files even in a pause.
   */
  #hasNewRecoverySettings = false
  /** Has the `postgres` program check settings before they are written. */
  readonly trials: SettingTrials
  /** The parameters with which the server last ran, for a fallback after a failed start. */
  readonly lastGood: LastGoodParameters
  readonly installed: InstalledVersion
  /** The included file that gives a standby a `synchronous_standby_names` which matches no standby. */
  readonly standbyNames: StandbyNamesFile
  readonly commitWait: CommitWaitLibrary
  /** The last write put the agent's own synchronous_standby_names into postgresql.auto.conf. */
  #hasSyncNamesInAutoConf = false

  constructor(parts: ConfigurationParts) {
    this.#parts = parts
    this.#binary = binaryFacts(parts.commands)
    this.managed = new ManagedFiles(parts)
    this.standbyNames = new StandbyNamesFile(parts)
    this.commitWait = new CommitWaitLibrary(parts, this.managed)
    this.accessEdits = new AccessEdits(this.managed)
    this.edits = new EditWatch(parts, this.managed)
    this.#manualRecovery = new ManualRecovery(parts)
    this.trials = new SettingTrials(
      parts,
      async (signal) => majorOf(await this.#binary.version(signal)) === this.majorVersion,
    )
    this.lastGood = new LastGoodParameters(parts)
    this.installed = new InstalledVersion(parts, this.#binary)
  }

  /** The member's configuration, with the overrides for this role applied. */
  config(role = this.#parts.server.role): Config {
    return this.#parts.configFor(role)
  }

  get dataDir(): string {
    return this.#parts.dataDirectory.path
  }

  /** The major version of the data directory; 0: it is unknown. */
  get majorVersion(): ServerVersion {
    return dataDirectoryVersion(this.dataDir)
  }

  /** The version of the running server, or else that of the binary, provided that its major version fits the data directory. */
  async exactVersion(signal: AbortSignal): Promise<ServerVersion> {
    const { server, sql } = this.#parts
    const running = sql.serverVersion
    // The version lacks its minor number until a session has connected.
    if (server.isAlive() && running > majorOf(running)) return running
    const major = this.majorVersion
    const installed = await this.#binary.version(signal)
    return major === 0 || majorOf(installed) === major ? installed : major
  }

  /** The configured parameters for this role, with the last good values in place of those that PostgreSQL has refused or could not start with. */
  computeParameters(role = this.#parts.server.role): WantedParameters {
    const computed = this.#configured(role)
    return { ...computed, parameters: this.lastGood.appliedTo(this.#withoutRefused(computed.parameters)) }
  }

  #configured(role: Role): WantedParameters {
    return wantedParameters({ ...this.syncFacts(role), config: this.config(role), version: this.majorVersion })
  }

  /** The facts that decide `synchronous_standby_names`, which the names in this folder shorten to "sync names". */
  syncFacts(role = this.#parts.server.role): SyncNamesFacts {
    return {
      settings: this.#parts.settings(),
      role,
      syncNames: this.state.syncNames,
      hasOtherStandbys: this.state.hasOtherStandbys,
    }
  }

  /** A value that PostgreSQL has refused would keep it from starting, so the last good one replaces it until the configuration changes. */
  #withoutRefused(parameters: Parameters): Parameters {
    const replaced: Record<string, string | null> = {}
    for (const [name, { value, accepted }] of this.state.refusedValues) {
      if (valueOf(parameters, name) === value) replaced[name] = accepted
      else this.state.refusedValues.delete(name)
    }
    return Object.keys(replaced).length === 0 ? parameters : withParameters(parameters, replaced)
  }

  /** The parameters that the server runs with or will start with. A changed configuration shows here only after `recompute` or a start. */
  get inForce(): WantedParameters {
    return this.#inForce ?? this.recompute()
  }

  /** Puts the parameters in force that follow from the present configuration and role. */
  recompute(): WantedParameters {
    this.#inForce = this.computeParameters()
    return this.#inForce
  }

  get pendingRestart(): PendingRestart {
    return this.state.pendingRestart
  }

  get hasUpstream(): boolean {
    return Boolean(this.state.recovery && valueOf(this.state.recovery, 'primary_conninfo'))
  }

  /** Whether the server is in a recovery that a DBA has prepared, such as a PITR. The agent then leaves its files alone. */
  async isInManualRecovery(): Promise<boolean> {
    return !this.state.customBootstrap && this.#manualRecovery.isUnderWay()
  }

  /** Which of postgresql.conf, postgresql.auto.conf and the access files the agent may write now for this reason. */
  async writeScopeFor(reason: WriteReason): Promise<WriteScope> {
    const isManualRecovery = await this.isInManualRecovery()
    return writeScope(reason, { isPaused: this.#parts.settings().paused, isManualRecovery })
  }

  /** Returns `takeover` for the first write after the agent has chosen new recovery settings, and `otherwise` for any other. */
  #consumeWriteReason(otherwise: WriteReason): WriteReason {
    const reason = this.#hasNewRecoverySettings ? 'takeover' : otherwise
    this.#hasNewRecoverySettings = false
    return reason
  }

  /** Recomputes only `synchronous_standby_names` and `synchronized_standby_slots` of the parameters in force. */
  updateSyncNamesInForce(): void {
    const { parameters } = this.computeParameters()
    const changes = [SYNC_NAMES, STANDBY_SLOTS].map((name) => [name, valueOf(parameters, name) ?? null] as const)
    this.#inForce = {
      ...this.inForce,
      parameters: withParameters(this.inForce.parameters, Object.fromEntries(changes)),
    }
  }

  // -- a start

  /** Writes all files for a start. @returns the command-line options and the addresses of the server; `null`: it must not or cannot start */
  async prepareStart(role: Role, signal: AbortSignal): Promise<LaunchPlan | null> {
    const { guard, log } = this.#parts
    const reason = this.#consumeWriteReason('start')
    if (this.majorVersion === 0) return null
    // The start guard refuses data that an unfinished rewind or copy has left, and asks whether the server will follow
    // a leader. That is certain only if the agent has just chosen the upstream: a requested restart reuses the
    // remembered upstream, which may be gone.
    const forbidden = await guard.startForbidden(reason === 'takeover' && this.hasUpstream)
    if (forbidden) {
      log.error(forbidden)
      return null
    }
    if (this.state.accessRules === 'start failed') this.state.accessRules = 'last accepted'
    this.state.raisedLimits = {}
    this.state.live = null
    this.trials.forget('all')
    await this.recallSyncNames(role)
    const computed = this.computeParameters(role)
    const parameters =
      roleClass(role) === 'primary' ? computed.parameters : await this.#withRaisedLimits(computed.parameters, signal)
    this.#inForce = { ...computed, parameters }
    this.state.pendingRestart = this.state.raisedLimits
    this.state.readsOtherMainFile = false
    const problems = await provideDirectories(this.config(role).postgresql, parameters)
    for (const problem of problems) log.error(problem)
    if (problems.length > 0) {
      this.#parts.problems.report('cannot_start', { case: 'not_launched', error: problems.join('; ') })
      return null
    }
    await this.commitWait.beforeStart()
    await this.writeServerConfiguration(signal, role, reason)
    await this.writeAccess({ role })
    await this.removeLegacyHbaBlock()
    // The plan uses `parameters`, because a change of the configuration during this start may have replaced `inForce` with values that lack the
    // limits raised for a standby.
    const planned = valuesOf(await this.plan(signal, role, parameters))
    const options = COMMAND_LINE_PARAMETERS.filter((name) => planned.has(name)).map(
      (name) => `--${name}=${valueOf(planned, name)}`,
    )
    return { options, ...listeningOf(planned) }
  }

  /** Whether the parameters in force differ from those with which the server last ran, and so could explain a failed start. */
  async hasChangedParameters(): Promise<boolean> {
    return !this.state.customBootstrap && this.lastGood.differFrom(this.inForce.parameters)
  }

  /** After a failed start, tries to choose the last good parameters for the next one. @returns whether it did */
  async fallBack(role: Role, reason: string, signal: AbortSignal): Promise<boolean> {
    if (this.state.customBootstrap) return false
    const control = await this.#parts.dataDirectory.controlData(signal)
    const parameters = { configured: this.computeParameters(role).parameters, tried: this.inForce.parameters }
    return this.lastGood.fallBack(parameters, control?.items ?? {}, reason)
  }

  endFallback(): void {
    this.lastGood.endFallback()
  }

  /** Reads a primary's `synchronous_standby_names` back from postgresql.conf, so that a new agent keeps the standbys that the previous agent set. */
  async recallSyncNames(role = this.#parts.server.role): Promise<void> {
    if (!inheritsSyncNames(this.syncFacts(role))) return
    const written = settingsIn(await readText(mainFilePath(this.config(role)))).get(SYNC_NAMES)
    if (written) this.state.syncNames = this.state.syncNames ?? written
  }

  #isSynchronousPrimary(role: Role): boolean {
    return roleClass(role) === 'primary' && syncMode(this.#parts.settings()) !== 'off'
  }

  /** Removes the rules with which release 5.1 kept clients out of a new primary, if pg_hba.conf still has them. */
  async removeLegacyHbaBlock(): Promise<void> {
    const { log, server } = this.#parts
    const path = valueOf(this.computeParameters().parameters, 'hba_file') ?? accessPath('pg_hba.conf', this.config())
    try {
      if (await removeLegacyHbaBlock(this.dataDir, path)) server.reload()
    } catch (error) {
      log.error(`The block of Matriarch 5.1 could not be removed from ${path}: ${errorText(error)}`)
    }
  }

  /** A standby must start with limits that are at least those of its primary. */
  async #withRaisedLimits(wanted: Parameters, signal: AbortSignal): Promise<Parameters> {
    const { dataDirectory, log } = this.#parts
    const control = await dataDirectory.controlData(signal)
    const { parameters, raised, unchecked } = planRecoveryStart(
      wanted,
      control?.items ?? {},
      this.state.customBootstrap,
    )
    for (const item of unchecked) log.warning(`pg_controldata does not show '${item}', so its minimum is not checked`)
    for (const [name, { old_value, new_value }] of Object.entries(raised))
      log.info(
        `PostgreSQL starts with ${name} = ${old_value} instead of ${new_value}, because recovery needs the value in pg_control. A restart is pending for the configured value`,
      )
    this.state.raisedLimits = raised
    return parameters
  }

  // -- postgresql.conf

  /** Plans what postgresql.conf must contain, and whether the server needs a reload or restart, for these parameters and the recovery settings. */
  async plan(
    signal: AbortSignal,
    role = this.#parts.server.role,
    parameters = this.inForce.parameters,
  ): Promise<readonly SettingVerdict[]> {
    const version = await this.exactVersion(signal)
    // A custom bootstrap's temporary access rules must apply even if the user's `hba_file` names another file.
    const forced = {
      ...this.state.forcedForSlots,
      ...(this.state.customBootstrap && { hba_file: null }),
      ...((await this.#mustKeepAllWal(role)) && { [this.#walKeepParameter]: KEEP_ALL }),
    }
    const wanted = [...new Map([...withParameters(parameters, forced), ...(this.state.recovery ?? [])]).values()]
    const configured = parametersFrom(this.config(role).postgresql.parameters)
    // Two settings get no trial by the `postgres` program: the standby names that the agent has chosen itself, because that would delay a failover,
    // and data_directory, because the program would read the files there.
    const isTried = ({ name, value }: Setting): boolean =>
      [SYNC_NAMES, STANDBY_SLOTS].includes(name) ? value === valueOf(configured, name) : !/^data_directory$/i.test(name)
    const waitMs = this.#parts.server.isAlive() ? ANSWER_MS : TRIAL_BEFORE_START_MS
    const trials = await this.trials.resultsFor(settingsToTry(wanted, version).filter(isTried), waitMs, signal)
    const earlierWarnings = this.state.verdicts.map(({ warning }) => warning)
    const verdicts = planSettings({ wanted, version, trials, written: this.state.written, live: this.state.live })
    this.state.verdicts = verdicts
    for (const { warning } of verdicts)
      if (warning && !earlierWarnings.includes(warning)) this.#parts.log.warning(warning)
    return verdicts
  }

  get #walKeepParameter(): string {
    return walKeepParameter(majorNumber(this.majorVersion))
  }

  /** A server that is promoted on a full disk needs its first checkpoint to remove WAL. */
  async #mustKeepAllWal(role = this.#parts.server.role): Promise<boolean> {
    return Boolean(this.state.recovery) && roleClass(role) !== 'primary' && (await keepsAllWal(walFolder(this.dataDir)))
  }

  /** Whether postgresql.conf still keeps all WAL for the sake of segments that have been saved since (keep-all.ts). */
  async isWalKeptNeedlessly(): Promise<boolean> {
    const keepsAll = (parameters: Parameters): boolean => valueOf(parameters, this.#walKeepParameter) === KEEP_ALL
    return keepsAll(this.state.written) && !keepsAll(this.inForce.parameters) && !(await this.#mustKeepAllWal())
  }

  /** Writes postgresql.conf, as far as a pause or a manual recovery permits that for this `reason`. */
  async writeServerConfiguration(
    signal: AbortSignal,
    role = this.#parts.server.role,
    reason: WriteReason = 'change',
  ): Promise<void> {
    const scope = await this.writeScopeFor(this.#consumeWriteReason(reason))
    if (scope === 'nothing') return
    const path = mainFilePath(this.config(role))
    await this.managed.write(path, async () => {
      const fileState = await this.managed.stateOf(path)
      const writtenNames = valueOf(this.state.written, SYNC_NAMES) ?? ''
      const { server, sql } = this.#parts
      const mayHaveOtherSyncNames =
        (fileState === 'touched' || fileState === 'changed') &&
        server.state === 'running' &&
        this.#isSynchronousPrimary(server.role)
      // If another program has emptied synchronous_standby_names, sync-enforcement.ts must observe that before this write restores the names.
      if (mayHaveOtherSyncNames) await sql.observeNow(signal)
      try {
        return await this.edits.trackWrite(this.config(role), () => this.#writeMainFile(role, scope, signal))
      } finally {
        if (mayHaveOtherSyncNames) await this.#recordSyncOverride(writtenNames, signal)
      }
    })
  }

  /**
   * Records a `synchronous_standby_names` that the agent has not set. Call this before the reload, which would replace that value. The query
   * uses a new session, because that inherits the postmaster's value, whereas an idle session would read the new file at its next statement. If the
   * server does not answer, the value counts as empty.
   */
  async #recordSyncOverride(written: string, signal: AbortSignal): Promise<void> {
    const question = { sql: `SHOW ${SYNC_NAMES}`, limitMs: QUERY_LIMIT_MS }
    const outcome = await queryOnce(this.#parts, this.#parts.sql.superuserKeywords, question, signal)
    const live = outcome.kind === 'rows' && outcome.rows[0] ? textColumn(outcome.rows[0], SYNC_NAMES) : ''
    if (live !== written) this.state.syncOverride = live
  }

  async #writeMainFile(role: Role, scope: WriteScope, signal: AbortSignal): Promise<string> {
    const { originalUmask, log } = this.#parts
    const { readsOtherMainFile } = this.state
    const version = this.majorVersion
    const settings = valuesOf(await this.plan(signal, role))
    // The agent controls `synchronous_standby_names` in a synchronous mode. After that mode is turned off, it does so for one more write if it has
    // put its value into postgresql.auto.conf, so that this write removes the value.
    const ownsSyncNames = syncMode(this.#parts.settings()) !== 'off' || this.#hasSyncNamesInAutoConf
    // postgresql.auto.conf is left alone if a custom bootstrap keeps the existing recovery settings, or if the agent may write only its `own files`.
    // But a server that reads another postgresql.conf gets the agent's settings only through postgresql.auto.conf, so for it that
    // file counts as one of the agent's own.
    const leavesAutoConf =
      (scope === 'own files' && !readsOtherMainFile) || this.state.customBootstrap?.keepExistingRecoveryConf === true
    const file = { config: this.config(role), settings, version, originalUmask }
    const libraries = await this.commitWait.includeFor(valueOf(settings, SESSION_LIBRARIES))
    const text = await this.standbyNames.writeWith(this.syncFacts(role), (names) => {
      const includeIfExists = [names, libraries].filter((path) => path !== null)
      return writeMainFile({ ...file, readsOtherMainFile, includeIfExists, ownsSyncNames, leavesAutoConf }, log)
    })
    this.#hasSyncNamesInAutoConf = ownsSyncNames && readsOtherMainFile && Boolean(this.state.syncNames)
    this.state.written = settings
    this.state.advance({ kind: 'file written' })
    return text
  }

  // -- pg_hba.conf, pg_ident.conf and pg_hosts.conf

  /**
   * Writes the access files that have configured rules. During a custom bootstrap, pg_hba.conf gets temporary `trust` rules instead.
   * @param keepsEdits an edited file stays, unless its configured rules have changed
   * @returns whether the text of any access file has changed
   */
  async writeAccess({ role = this.#parts.server.role, keepsEdits = false } = {}): Promise<boolean> {
    if ((await this.writeScopeFor('change')) === 'nothing') return false
    const { sql } = this.#parts
    const config = this.config(role)
    let isNew = false
    for (const file of accessFilesOf(this.majorVersion)) {
      const provisional = this.state.customBootstrap !== null && file === 'pg_hba.conf'
      const lines = provisional
        ? await trustLines(config, sql.address)
        : managedLines(file, config, this.inForce.parameters)
      if (!lines) {
        // The file is no longer managed, so a later start must not fall back to the rules that the agent once wrote.
        this.state.refusedAccess.delete(file)
        await rm(acceptedPath(file, config), { force: true })
        await this.#copyFromDataDirectory(file, config)
        continue
      }
      const wanted = printAccessFile(lines)
      const text = provisional ? wanted : await this.#usableRules(file, config, wanted)
      const path = accessPath(file, config)
      const isEdited = !this.state.customBootstrap && (await this.isAccessEdited(file))
      const last = this.managed.textOf(path) ?? (await readText(acceptedPath(file, config)))
      if (isEdited && keepsEdits && text === last) continue
      await this.accessEdits.saveEditBeforeWrite(path, text)
      isNew = (await this.putAccessFile(file, config, text)) || isNew
    }
    return isNew
  }

  async isAccessEdited(file: AccessFile): Promise<boolean> {
    const config = this.config()
    const accepted = await readText(acceptedPath(file, config))
    return (await this.accessEdits.findEdit(accessPath(file, config), accepted, this.#parts.server.isAlive())) !== null
  }

  /** @returns whether the text of the file has changed */
  putAccessFile(file: AccessFile, config: Config, text: string): Promise<boolean> {
    return this.managed.write(accessPath(file, config), async () => {
      await writeAccessFile(file, config, text, this.#parts.originalUmask)
      return text
    })
  }

  /** If `config_dir` lacks the file and no rules are configured, the rules that initdb made are used. */
  async #copyFromDataDirectory(file: AccessFile, config: Config): Promise<void> {
    if (isAccessFileElsewhere(file, config, this.inForce.parameters) || (await exists(accessPath(file, config)))) return
    const text = await readText(join(config.postgresql.dataDir, file))
    if (text !== null) await writeAccessFile(file, config, text, this.#parts.originalUmask)
  }

  /** Prefers the last accepted rules if PostgreSQL has refused the wanted ones, or if they may have made a start fail. */
  async #usableRules(file: AccessFile, config: Config, wanted: string): Promise<string> {
    const isRefused = this.state.refusedAccess.get(file)?.text === wanted
    if (!isRefused) this.state.refusedAccess.delete(file)
    if (!isRefused && this.state.accessRules !== 'last accepted') return wanted
    const accepted = await lastAccepted(file, config, wanted)
    if (accepted !== null && !isRefused)
      this.#parts.log.warning(
        `PostgreSQL did not start: it gets the last ${file} that it accepted, and the new one when it runs`,
      )
    return accepted ?? wanted
  }

  /** The permissions of a file that the agent writes at this path. */
  modeFor(path: string): Promise<number> {
    return fileModeFor(path, this.dataDir, this.#parts.originalUmask)
  }

  // -- recovery

  /** The connection and the recovery settings with which this member would follow `upstream`. */
  following(upstream: Upstream | null): RecoverySettings {
    const { useSlots } = this.#parts.settings()
    const { recoveryConf } = this.inForce
    return recoverySettingsFor(upstream, { config: this.config(), recoveryConf, useSlots, version: this.majorVersion })
  }

  /**
   * Prepares the server to follow `upstream`: it writes the password file and standby.signal, and chooses the settings for the next postgresql.conf.
   */
  async putRecoverySettings(upstream: Upstream | null): Promise<void> {
    const { passwordFile, server, sql } = this.#parts
    // A standby drops the synchronous standby names from its time as the leader. A primary that still runs needs them until it has stopped.
    if (this.state.syncNames && (!server.isAlive() || (server.role === 'replica' && sql.lastObserved?.inRecovery))) {
      this.state.syncNames = undefined
      this.updateSyncNamesInForce()
    }
    const wanted = this.following(upstream)
    if (wanted.connection) await passwordFile.write(wanted.connection)
    this.state.recovery = wanted.settings(passwordFile.path)
    // In a pause standby.signal may be gone because the DBA is promoting the server. So a running server then gets that file only in place of a
    // recovery.signal.
    const mayBePromoted = this.#parts.settings().paused && server.isAlive()
    if (!mayBePromoted || (await exists(join(this.dataDir, 'recovery.signal'))))
      await signalRecovery(this.dataDir, 'standby.signal')
    this.#hasNewRecoverySettings = true
  }

  /** Writes a standby's postgresql.conf, because pg_rewind reads `restore_command` there. It creates no standby.signal. */
  async configureAsStandby(upstream: Upstream, signal: AbortSignal): Promise<void> {
    this.state.recovery = this.following(upstream).settings(this.#parts.passwordFile.path)
    await this.writeServerConfiguration(signal, this.#parts.server.role, 'takeover')
    this.edits.forgetFiles()
  }

  /** Deletes recovery.conf, standby.signal and recovery.signal, and leaves the recovery settings out of the next postgresql.conf. */
  async removeRecoverySettings(): Promise<void> {
    this.state.recovery = null
    await signalRecovery(this.dataDir, null)
  }

  // -- copies and bootstrap

  /** Describes the files to back up and restore. An access file is "foreign" if `hba_file` or `ident_file` names another place than the agent's. */
  get #fileSet(): ConfigurationFileSet {
    const { parameters } = this.inForce
    const config = this.config()
    return {
      postgresql: config.postgresql,
      hbaIsForeign: isAccessFileElsewhere('pg_hba.conf', config, parameters),
      identIsForeign: isAccessFileElsewhere('pg_ident.conf', config, parameters),
    }
  }

  async backupConfiguration(): Promise<void> {
    if (this.state.customBootstrap) return
    // The launcher calls this at the end of each start. So a failed start is noted here, for the next start's choice of access rules.
    if (this.state.accessRules !== 'last accepted')
      this.state.accessRules = this.#parts.server.state === 'start failed' ? 'start failed' : 'configured'
    await backupConfiguration(this.#fileSet)
  }

  /** After a copy, restores missing configuration files, and removes a promotion trigger file that was copied along (spec 2.1, 4.2). */
  async repairFilesAfterCopy(): Promise<void> {
    this.edits.forgetFiles()
    await restoreConfiguration(this.#fileSet, this.#parts.originalUmask)
    this.recompute()
    const path = valueOf(this.inForce.recoveryConf, 'promote_trigger_file') ?? 'promote'
    await rm(resolve(this.dataDir, path), { force: true }).catch(() => undefined)
  }

  /** Appends `bootstrap.pg_hba` to pg_hba.conf, unless another setting manages that file (spec 2.6). */
  async appendBootstrapHba(lines: readonly string[]): Promise<void> {
    const { pgHba, configDir } = this.config().postgresql
    if (lines.length === 0 || pgHba?.length || this.#fileSet.hbaIsForeign) return
    await appendFile(join(configDir, 'pg_hba.conf'), `\n${lines.join('\n')}\n`)
  }

  /** Sets up recovery after a custom bootstrap script, according to `recovery_conf` and `keep_existing_recovery_conf` of the bootstrap method. */
  async writeBootstrapRecovery({ recoveryConf, keepExistingRecoveryConf }: CustomBootstrap): Promise<void> {
    if (recoveryConf) {
      this.state.recovery = withModernRecoveryNames(recoveryConf)
      const isStandby = parseBool(valueOf(recoveryConf, 'standby_mode'))
      await signalRecovery(this.dataDir, isStandby ? 'standby.signal' : 'recovery.signal')
    } else if (!keepExistingRecoveryConf) await this.removeRecoverySettings()
  }

  /** Makes the following starts use temporary access rules and the method's recovery settings, until `endCustomBootstrap`. */
  beginCustomBootstrap(bootstrap: CustomBootstrap): void {
    this.state.advance({ kind: 'custom bootstrap begins', bootstrap })
  }

  /** Removes what only the custom bootstrap needed: the recovery settings, and the rules that let the agent in without a password. */
  async endCustomBootstrap(): Promise<void> {
    this.state.advance({ kind: 'custom bootstrap ends' })
    await this.removeRecoverySettings()
    this.recompute()
    // `written` is cleared because it may not describe the running server: postgresql.conf may already have the configured limits, such as
    // `max_connections`, while the server runs with higher ones from its command line.
    this.state.written = new Map()
    const config = this.config()
    if (this.#fileSet.hbaIsForeign) await rm(accessPath('pg_hba.conf', config), { force: true })
    else if (!managedLines('pg_hba.conf', config, this.inForce.parameters)) {
      // A backup of Debian's layout may have brought no pg_hba.conf. The agent then writes its temporary rules again, but with password checks.
      const own = (await trustLines(config, this.#parts.sql.address)).map((line) => line.replace(/trust$/, 'md5'))
      const restored = await readText(join(this.dataDir, 'pg_hba.conf.backup'))
      await this.putAccessFile('pg_hba.conf', config, restored ?? `${own.join('\n')}\n`)
    }
    await this.writeAccess()
    await this.removeLegacyHbaBlock()
  }
}

function valuesOf(verdicts: readonly SettingVerdict[]): Parameters {
  return withParameters(new Map(), Object.fromEntries(verdicts.map(({ name, value }) => [name, value])))
}
