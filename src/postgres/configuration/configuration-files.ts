import { appendFile, rm } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { type Role, roleClass } from '../../cluster/instance.ts'
import { syncMode } from '../../cluster/settings/settings.ts'
import type { Config } from '../../config/types.ts'
import type { PendingRestart } from '../../ports/postgres-settings.ts'
import type { Upstream } from '../../ports/upstream.ts'
import { listeningBy } from '../connection/local-address.ts'
import { askOnce, textColumn } from '../connection/sql.ts'
import type { SqlSessions } from '../connection/sql-sessions.ts'
import type { Context } from '../context.ts'
import { type WriteReason, type WriteScope, writeScope } from '../core/hands-off.ts'
import {
  inheritsSyncNames,
  type ManagedSyncNames,
  type SyncNamesFacts,
  standbySyncNames,
  usesStandbyNames,
} from '../core/sync-names.ts'
import type { LocalDataDirectory } from '../data-directory.ts'
import { errorText, exists, fileModeFor, readText } from '../files.ts'
import type { LaunchPlan, ServerFiles } from '../lifecycle/start.ts'
import type { WatchedServer } from '../processes/watched-server.ts'
import type { StartGuard } from '../rewind/start-guard.ts'
import type { CallbackRunner } from '../tools/callbacks.ts'
import { dataDirectoryVersion, majorOf, type ServerVersion } from '../version.ts'
import { AccessEdits } from './access-edits.ts'
import {
  type AccessFile,
  acceptedPath,
  accessFilesOf,
  accessPath,
  isForeign,
  lastAccepted,
  managedLines,
  trustLines,
  writeAccessFile,
} from './access-files.ts'
import { backupConfiguration, type ConfigurationFileSet, restoreConfiguration } from './backups.ts'
import { type BinaryFacts, binaryFacts, refusedParameters } from './binary-facts.ts'
import { checkDirectories } from './directories.ts'
import { InstalledVersion } from './installed-version.ts'
import { LastGoodParameters } from './last-good.ts'
import { parseRecoveryFile, printAccessFile } from './layout.ts'
import { removeLeftoverBlock } from './leftover-block.ts'
import { type CustomBootstrap, mainFilePath, SYNC_NAMES, writeMainFile } from './main-file.ts'
import { ManagedFiles } from './managed-files.ts'
import { ManualRecovery } from './manual-recovery.ts'
import { type Parameters, valueOf, withParameters } from './parameters.ts'
import { putRecoveryFiles, removeRecoveryFiles } from './recovery-files.ts'
import { triggerFileName } from './recovery-names.ts'
import { followSettings, type RecoverySettings, writtenSettings } from './recovery-settings.ts'
import { RecoveryWatch } from './recovery-watch.ts'
import {
  commandLineOptions,
  needsColdRecovery,
  raisedForStandby,
  type ServerParameters,
  serverParameters,
} from './server-parameters.ts'
import { STANDBY_SLOTS } from './standby-slots.ts'

const ASK_MS = 5000

/** What the files are made from. */
export interface ConfigurationParts extends Context {
  readonly server: WatchedServer
  readonly sql: SqlSessions
  readonly dataDirectory: LocalDataDirectory
  readonly guard: StartGuard
}

/** What configuring a running server works with. */
export interface RunningParts extends Context {
  readonly server: WatchedServer
  readonly sql: SqlSessions
  readonly callbacks: CallbackRunner
  readonly files: ConfigurationFiles
}

/**
 * Writes everything that PostgreSQL reads when it starts (spec postgres.md 2). The fields are what the agent wants on disk
 * beside the configuration itself; they are written in this folder alone.
 */
export class ConfigurationFiles implements ServerFiles {
  readonly #parts: ConfigurationParts
  readonly #binary: BinaryFacts
  readonly managed: ManagedFiles
  readonly accessEdits: AccessEdits
  readonly #manual: ManualRecovery
  /** The agent has chosen new recovery settings, which the next write or start brings in. */
  #isTakingOver = false
  readonly watch: RecoveryWatch
  readonly lastGood: LastGoodParameters
  readonly installed: InstalledVersion
  /** What the server runs with or will start with; `null` before it was computed. */
  effective: ServerParameters | null = null
  /** Remembered for the next time postgresql.conf is written. */
  recovery: RecoverySettings | null = null
  syncNames: ManagedSyncNames = undefined
  /** A `synchronous_standby_names` under which this primary has run, and which the agent had not set. */
  syncOverride: string | null = null
  /** What this agent last wrote into postgresql.conf. */
  written: Parameters = new Map()
  /** Whether postgresql.conf includes the standby's names; `null`: this agent has not written it yet. */
  #includesStandbyNames: boolean | null = null
  forcedForSlots: Readonly<Record<string, string>> = {}
  custom: CustomBootstrap | null = null
  pendingRestart: PendingRestart = {}
  /** The part of it that only we know: the server was started with more than is configured. */
  raised: PendingRestart = {}
  /** Rules that PostgreSQL refused, as a whole file, and what it said. */
  readonly refusedAccess = new Map<AccessFile, { readonly text: string; readonly complaint: string }>()
  /** By lower-case name: the refused value, and the last good one; `null`: it was not set. */
  readonly refusedValues = new Map<string, { readonly value: string; readonly accepted: string | null }>()
  /**
   * What a start is given. After one that failed the next begins with the rules that were accepted before (`accepted only`);
   * once the server runs, a reload brings in the others, and the server says what it thinks of them.
   */
  trust: 'all' | 'start failed' | 'accepted only' = 'all'
  /** A standby was adopted, and its file is still that of its former agent. */
  rewriteAfterJoin = false
  /** The running server was started by somebody else, with another postgresql.conf than ours. */
  isReadElsewhere = false
  /** The last write put the agent's own synchronous_standby_names into postgresql.auto.conf. */
  #hasSyncNamesInAutoConf = false

  constructor(parts: ConfigurationParts) {
    this.#parts = parts
    this.#binary = binaryFacts(parts.commands, parts.clock)
    this.managed = new ManagedFiles(parts)
    this.accessEdits = new AccessEdits(this.managed)
    this.#manual = new ManualRecovery(parts)
    this.watch = new RecoveryWatch(parts)
    this.lastGood = new LastGoodParameters(parts)
    this.installed = new InstalledVersion(parts, this.#binary)
  }

  /** With the overlay for the role. */
  config(role = this.#parts.server.role): Config {
    return this.#parts.configFor(role)
  }

  get dataDir(): string {
    return this.#parts.dataDirectory.path
  }

  /** Of the data directory; 0 unknown. */
  get majorVersion(): ServerVersion {
    return dataDirectoryVersion(this.dataDir)
  }

  /** Of the running server; else of the binary, as far as it fits the data directory. */
  async exactVersion(signal: AbortSignal): Promise<ServerVersion> {
    const { server, sql } = this.#parts
    const running = sql.serverVersion
    // a major version alone: nobody has been connected yet
    if (server.isAlive() && running > majorOf(running)) return running
    const major = this.majorVersion
    const installed = await this.#binary.version(signal)
    return major === 0 || majorOf(installed) === major ? installed : major
  }

  compute(role = this.#parts.server.role): ServerParameters {
    const computed = this.#configured(role)
    return { ...computed, parameters: this.lastGood.appliedTo(this.#withoutRefused(computed.parameters)) }
  }

  #configured(role: Role): ServerParameters {
    return serverParameters({ ...this.syncFacts(role), config: this.config(role), version: this.majorVersion })
  }

  syncFacts(role = this.#parts.server.role): SyncNamesFacts {
    return { settings: this.#parts.settings(), role, syncNames: this.syncNames }
  }

  /** Strict mode was turned on or off, which changes none of a standby's parameters. */
  get isIncludeOutdated(): boolean {
    return this.#includesStandbyNames === !usesStandbyNames(this.syncFacts())
  }

  /** A value that PostgreSQL has refused would keep it from starting: the last good one stands in until there is another. */
  #withoutRefused(parameters: Parameters): Parameters {
    const replaced: Record<string, string | null> = {}
    for (const [name, { value, accepted }] of this.refusedValues) {
      if (valueOf(parameters, name) === value) replaced[name] = accepted
      else this.refusedValues.delete(name)
    }
    return Object.keys(replaced).length === 0 ? parameters : withParameters(parameters, replaced)
  }

  get inForce(): ServerParameters {
    this.effective ??= this.compute()
    return this.effective
  }

  async isInManualRecovery(): Promise<boolean> {
    return !this.custom && this.#manual.isUnderWay()
  }

  /** The gate for writes of postgresql.conf, postgresql.auto.conf and the access files. */
  async scopeOf(reason: WriteReason): Promise<WriteScope> {
    const isManualRecovery = await this.isInManualRecovery()
    return writeScope(reason, { isPaused: this.#parts.settings().paused, isManualRecovery })
  }

  #takeReason(otherwise: WriteReason): WriteReason {
    const reason = this.#isTakingOver ? 'takeover' : otherwise
    this.#isTakingOver = false
    return reason
  }

  /** The parameters in force, with nothing changed but what follows from `syncNames`. */
  withSyncNames(): ServerParameters {
    const { parameters } = this.compute()
    const changes = [SYNC_NAMES, STANDBY_SLOTS].map((name) => [name, valueOf(parameters, name) ?? null] as const)
    return { ...this.inForce, parameters: withParameters(this.inForce.parameters, Object.fromEntries(changes)) }
  }

  // -- a start

  async prepareStart(role: Role, signal: AbortSignal): Promise<LaunchPlan | null> {
    const { guard, log } = this.#parts
    const reason = this.#takeReason('start')
    if (this.majorVersion === 0) return null
    // A requested restart has only the remembered upstream, which does not show that there is a leader now.
    const forbidden = await guard.startForbidden(reason === 'takeover' && this.recovery?.primaryConninfo != null)
    if (forbidden) {
      log.error(forbidden)
      return null
    }
    if (this.trust === 'start failed') this.trust = 'accepted only'
    this.raised = {}
    await this.recallSyncNames(role)
    const computed = this.compute(role)
    const parameters = await this.#raisedFor(role, computed.parameters, signal)
    this.effective = { ...computed, parameters }
    this.pendingRestart = this.raised
    this.isReadElsewhere = false
    const problems = await checkDirectories(this.config(role), parameters)
    for (const problem of problems) log.error(problem)
    if (problems.length > 0) {
      this.#parts.problems.report('cannot_start', `PostgreSQL cannot be started: ${problems.join('; ')}`)
      return null
    }
    await this.writeServerConfiguration(signal, role, reason)
    if (this.trust === 'accepted only') await this.#leaveOutRefused(role, signal)
    await this.writeAccess({ role })
    await this.removeLeftoverBlock()
    return { options: commandLineOptions(parameters), ...listeningBy(parameters) }
  }

  async hasChangedParameters(): Promise<boolean> {
    return !this.custom && this.lastGood.differFrom(this.inForce.parameters)
  }

  async fallBack(role: Role, reason: string, signal: AbortSignal): Promise<boolean> {
    if (this.custom) return false
    const control = await this.#parts.dataDirectory.controlData(signal)
    const parameters = { configured: this.compute(role).parameters, tried: this.inForce.parameters }
    return this.lastGood.fallBack(parameters, control?.items ?? {}, reason)
  }

  endFallback(): void {
    this.lastGood.end()
  }

  /** An agent that could not ask its primary yet must not drop the standbys that the last one made it wait for. */
  async recallSyncNames(role = this.#parts.server.role): Promise<void> {
    if (!inheritsSyncNames(this.syncFacts(role))) return
    const lines = (await readText(mainFilePath(this.config(role))))?.split('\n')
    const written = parseRecoveryFile(lines?.findLast((line) => line.startsWith(SYNC_NAMES)) ?? '')?.get(SYNC_NAMES)
    if (written) this.syncNames ??= written
  }

  #isSynchronousPrimary(role: Role): boolean {
    return roleClass(role) === 'primary' && syncMode(this.#parts.settings()) !== 'off'
  }

  async removeLeftoverBlock(): Promise<void> {
    const { log, server } = this.#parts
    const path = valueOf(this.compute().parameters, 'hba_file') ?? accessPath('pg_hba.conf', this.config())
    try {
      if (await removeLeftoverBlock(this.dataDir, path)) server.reload()
    } catch (error) {
      log.error(`The block of Matriarch 5.1 could not be removed from ${path}: ${errorText(error)}`)
    }
  }

  /** A standby starts with no less than its primary had. */
  async #raisedFor(role: Role, parameters: Parameters, signal: AbortSignal): Promise<Parameters> {
    if (roleClass(role) === 'primary') return parameters
    const control = await this.#parts.dataDirectory.controlData(signal)
    const raised = raisedForStandby(parameters, control?.items ?? {}, this.majorVersion)
    for (const { level, text } of raised.messages) this.#parts.log[level](text)
    this.raised = raised.pendingRestart
    const isCold = this.custom !== null && needsColdRecovery(this.custom, this.majorVersion)
    return isCold ? withParameters(raised.parameters, { hot_standby: 'off' }) : raised.parameters
  }

  /** The program reads the file as the server would, and names the values that it cannot use. */
  async #leaveOutRefused(role: Role, signal: AbortSignal): Promise<void> {
    const { parameters, recoveryConf } = this.inForce
    const names = await refusedParameters(this.config(role), this.#parts.commands, signal)
    const refused = names.filter((name) => valueOf(parameters, name) !== undefined)
    if (refused.length === 0) return
    for (const name of refused) {
      this.refusedValues.set(name.toLowerCase(), { value: valueOf(parameters, name) ?? '', accepted: null })
      this.#parts.log.error(`PostgreSQL refuses the value of ${name}: it is started without it`)
    }
    const without = Object.fromEntries(refused.map((name) => [name, null]))
    this.effective = { parameters: withParameters(parameters, without), recoveryConf }
    await this.writeServerConfiguration(signal, role)
  }

  // -- postgresql.conf

  async writeServerConfiguration(
    signal: AbortSignal,
    role = this.#parts.server.role,
    reason: WriteReason = 'change',
  ): Promise<void> {
    const scope = await this.scopeOf(this.#takeReason(reason))
    if (scope === 'nothing') return
    const path = mainFilePath(this.config(role))
    await this.managed.write(path, async () => {
      const [state, names] = [await this.managed.stateOf(path), valueOf(this.written, SYNC_NAMES) ?? '']
      const { server, sql } = this.#parts
      const isInDoubt =
        (state === 'touched' || state === 'changed') &&
        server.state === 'running' &&
        this.#isSynchronousPrimary(server.role)
      // sync-enforcement.ts has to see empty names before they are gone.
      if (isInDoubt) await sql.look(signal)
      try {
        return await this.#writeMainFile(role, scope, signal)
      } finally {
        if (isInDoubt) await this.#noteSyncOverride(names, signal)
      }
    })
  }

  /**
   * Before the reload that removes the evidence. A new session has the postmaster's value, whereas an idle one reads the file only at
   * its next statement. A server that does not answer may have had no names.
   */
  async #noteSyncOverride(written: string, signal: AbortSignal): Promise<void> {
    const question = { sql: `SHOW ${SYNC_NAMES}`, limitMs: ASK_MS }
    const outcome = await askOnce(this.#parts, this.#parts.sql.superuserKeywords, question, signal)
    const live = outcome.kind === 'rows' && outcome.rows[0] ? textColumn(outcome.rows[0], SYNC_NAMES) : ''
    if (live !== written) this.syncOverride = live
  }

  async #writeMainFile(role: Role, scope: WriteScope, signal: AbortSignal): Promise<string> {
    const { originalUmask, passwordFile, log } = this.#parts
    const { forcedForSlots, custom: customBootstrap, isReadElsewhere } = this
    const version = await this.exactVersion(signal)
    const recovery = this.recovery && writtenSettings(this.recovery, version, passwordFile.path)
    const config = this.config(role)
    const { parameters } = this.inForce
    const written = { config, parameters, recovery, version, forcedForSlots, customBootstrap }
    const ownsSyncNames = syncMode(this.#parts.settings()) !== 'off' || this.#hasSyncNamesInAutoConf
    // A server that reads another postgresql.conf gets the agent's settings through postgresql.auto.conf alone.
    const leavesAutoConf = scope === 'own files' && !isReadElsewhere
    const standbyNames = usesStandbyNames(this.syncFacts(role)) ? standbySyncNames(this.#parts.settings()) : null
    const text = await writeMainFile(
      { ...written, originalUmask, isReadElsewhere, standbyNames, ownsSyncNames, leavesAutoConf },
      this.#binary,
      log,
      signal,
    )
    this.#hasSyncNamesInAutoConf = ownsSyncNames && isReadElsewhere && Boolean(this.syncNames)
    this.written = parameters
    this.#includesStandbyNames = standbyNames !== null
    this.rewriteAfterJoin = false
    if (recovery && !leavesAutoConf) await this.watch.wrote(recovery, config, version)
    return text
  }

  // -- pg_hba.conf, pg_ident.conf and pg_hosts.conf

  /**
   * @param keepsEdits an edited file stays, unless its configured rules have changed
   * @returns whether one of them is new
   */
  async writeAccess({ role = this.#parts.server.role, keepsEdits = false } = {}): Promise<boolean> {
    if ((await this.scopeOf('change')) === 'nothing') return false
    const { sql } = this.#parts
    const config = this.config(role)
    let isNew = false
    for (const file of accessFilesOf(this.majorVersion)) {
      const provisional = this.custom !== null && file === 'pg_hba.conf'
      const lines = provisional
        ? await trustLines(config, sql.address)
        : managedLines(file, config, this.inForce.parameters)
      if (!lines) {
        // Others see to this file from now on: what we gave it is no rule to fall back to later.
        this.refusedAccess.delete(file)
        await rm(acceptedPath(file, config), { force: true })
        await this.#bringFromDataDirectory(file, config)
        continue
      }
      const wanted = printAccessFile(lines)
      const text = provisional ? wanted : await this.#usableRules(file, config, wanted)
      const path = accessPath(file, config)
      const isEdited = !this.custom && (await this.isAccessEdited(file))
      const last = this.managed.textOf(path) ?? (await readText(acceptedPath(file, config)))
      if (isEdited && keepsEdits && text === last) continue
      await this.accessEdits.replace(path, text)
      isNew = (await this.putAccessFile(file, config, text)) || isNew
    }
    return isNew
  }

  async isAccessEdited(file: AccessFile): Promise<boolean> {
    const config = this.config()
    const accepted = await readText(acceptedPath(file, config))
    return (await this.accessEdits.find(accessPath(file, config), accepted, this.#parts.server.isAlive())) !== null
  }

  /** @returns whether its text is new */
  putAccessFile(file: AccessFile, config: Config, text: string): Promise<boolean> {
    return this.managed.write(accessPath(file, config), async () => {
      await writeAccessFile(file, config, text, this.#parts.originalUmask)
      return text
    })
  }

  /** `config_dir` is still empty, and nothing is configured: the rules that initdb made count. */
  async #bringFromDataDirectory(file: AccessFile, config: Config): Promise<void> {
    if (isForeign(file, config, this.inForce.parameters) || (await exists(accessPath(file, config)))) return
    const text = await readText(join(config.postgresql.dataDir, file))
    if (text !== null) await writeAccessFile(file, config, text, this.#parts.originalUmask)
  }

  /** What PostgreSQL has refused, or perhaps could not start with, is not given to it again. */
  async #usableRules(file: AccessFile, config: Config, wanted: string): Promise<string> {
    const isRefused = this.refusedAccess.get(file)?.text === wanted
    if (!isRefused) this.refusedAccess.delete(file)
    if (!isRefused && this.trust !== 'accepted only') return wanted
    const accepted = await lastAccepted(file, config, wanted)
    if (accepted !== null && !isRefused)
      this.#parts.log.warning(
        `PostgreSQL did not start: it gets the last ${file} that it accepted, and the new one when it runs`,
      )
    return accepted ?? wanted
  }

  /** Rights of a file that the agent writes at this path. */
  modeFor(path: string): Promise<number> {
    return fileModeFor(path, this.dataDir, this.#parts.originalUmask)
  }

  // -- recovery

  followSettings(upstream: Upstream | null, version: ServerVersion): RecoverySettings {
    const { useSlots } = this.#parts.settings()
    return followSettings(upstream, {
      config: this.config(),
      recoveryConf: this.inForce.recoveryConf,
      version,
      useSlots,
    })
  }

  async putRecoverySettings(upstream: Upstream | null, signal: AbortSignal): Promise<void> {
    const version = await this.exactVersion(signal)
    const { server, sql } = this.#parts
    // A standby drops the names of its time as a leader. A primary that still runs needs them until it has stopped.
    if (this.syncNames && (!server.isAlive() || (server.role === 'replica' && sql.lastObserved?.inRecovery))) {
      this.syncNames = undefined
      this.effective = this.withSyncNames()
    }
    this.recovery = this.followSettings(upstream, version)
    const mayBePromoted = this.#parts.settings().paused && server.isAlive()
    await putRecoveryFiles(this.recovery, this.dataDir, version, this.#parts.passwordFile, mayBePromoted)
    this.#isTakingOver = true
  }

  /** Writes postgresql.conf as for a standby, but nothing that would make the server one: pg_rewind reads restore_command there. */
  async configureAsStandby(upstream: Upstream, signal: AbortSignal): Promise<void> {
    this.recovery = this.followSettings(upstream, await this.exactVersion(signal))
    await this.writeServerConfiguration(signal, this.#parts.server.role, 'takeover')
  }

  /** Deletes recovery.conf and both signal files and forgets the settings. */
  async removeRecoverySettings(): Promise<void> {
    this.recovery = null
    await removeRecoveryFiles(this.dataDir)
  }

  // -- copies and bootstrap

  get #fileSet(): ConfigurationFileSet {
    const { parameters } = this.inForce
    const config = this.config()
    return {
      postgresql: config.postgresql,
      hbaIsForeign: isForeign('pg_hba.conf', config, parameters),
      identIsForeign: isForeign('pg_ident.conf', config, parameters),
    }
  }

  async backupConfiguration(): Promise<void> {
    if (this.custom) return
    // Asked for at the end of each start, whatever became of it.
    if (this.trust !== 'accepted only')
      this.trust = this.#parts.server.state === 'start failed' ? 'start failed' : 'all'
    await backupConfiguration(this.#fileSet)
  }

  /** Brings back missing configuration after a copy, and removes the trigger file that came along (spec 2.1, 4.2). */
  async adoptCopy(signal: AbortSignal): Promise<void> {
    await restoreConfiguration(this.#fileSet, this.#parts.originalUmask)
    this.effective = this.compute()
    const trigger = triggerFileName(await this.exactVersion(signal))
    const path = valueOf(this.inForce.recoveryConf, trigger) ?? 'promote'
    await rm(resolve(this.dataDir, path), { force: true }).catch(() => undefined)
  }

  /** Appends `bootstrap.pg_hba` where nothing else decides about that file (spec 2.6). */
  async appendBootstrapHba(lines: readonly string[]): Promise<void> {
    const { pgHba, configDir } = this.config().postgresql
    if (lines.length === 0 || pgHba?.length || this.#fileSet.hbaIsForeign) return
    await appendFile(join(configDir, 'pg_hba.conf'), `\n${lines.join('\n')}\n`)
  }

  /** The operator's script has made the data: recovers as its section says. */
  async recoverAsRestored({ recoveryConf, keepExistingRecoveryConf }: CustomBootstrap): Promise<void> {
    if (recoveryConf) {
      this.recovery = { values: recoveryConf, primaryConninfo: null }
      await putRecoveryFiles(this.recovery, this.dataDir, this.majorVersion, this.#parts.passwordFile)
    } else if (!keepExistingRecoveryConf) await this.removeRecoverySettings()
  }

  /** Ends a custom bootstrap: writes everything as configured. @returns what makes the server use it */
  async finishCustomBootstrap(signal: AbortSignal): Promise<'restart' | 'reload'> {
    const wasRaised = Object.keys(this.pendingRestart).length > 0
    const wasCold = valueOf(this.inForce.parameters, 'hot_standby') === 'off'
    this.custom = null
    this.effective = this.compute()
    await this.removeRecoverySettings()
    const files = this.#fileSet
    const { pgHba, configDir } = this.config().postgresql
    if (!pgHba?.length) {
      await rm(join(configDir, 'pg_hba.conf'), { force: true })
      await restoreConfiguration(files, this.#parts.originalUmask)
    }
    await this.writeServerConfiguration(signal)
    await this.writeAccess()
    await this.removeLeftoverBlock()
    return files.hbaIsForeign || wasRaised || wasCold ? 'restart' : 'reload'
  }
}
