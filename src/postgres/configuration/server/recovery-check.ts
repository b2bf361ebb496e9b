import { join } from 'node:path'
import { isStarting } from '../../../cluster/instance.ts'
import { elapsedMs, type Instant } from '../../../cluster/time.ts'
import type { RecoveryDifference } from '../../../ports/postgres-settings.ts'
import type { Observation } from '../../../ports/postgres-sql.ts'
import { passwordLines } from '../../connection/password-file.ts'
import { isPromotedByHand } from '../../core/hands-off.ts'
import {
  mustRestartToFollow,
  recoveryDifferenceOf,
  recoverySettingsFromLines,
  withInheritedFile,
} from '../../core/recovery-difference.ts'
import { isRecoverySetting, RECOVERY_NAMES } from '../../core/recovery-names.ts'
import type { LiveSetting } from '../../core/settings-plan.ts'
import { promotionSigns } from '../../data-directory.ts'
import { autoConfPath, exists, mainFilePath, readText } from '../../files.ts'
import { needsPreparingRestart } from '../../former-primary/prepare-standby.ts'
import { valueOf } from '../../parameters.ts'
import { unwrapRestoreCommand } from '../../restore-command/wrapper.ts'
import type { RunningParts } from '../configuration-files.ts'
import { settingsIn } from '../files/layout.ts'
import { connectsAlike, type RecoverySettings } from '../wanted/following.ts'
import { liveSettings } from './live-settings.ts'

/**
 * A check that finds no difference stays valid for this long. It has to be repeated, because the user can change the files, but reading them is
 * costly.
 */
const MATCH_VALID_MS = 60_000
/** For so long a session and the WAL receiver may still show the settings from before a reload. */
const RELOAD_MS = 1000

type CheckParts = Pick<RunningParts, 'clock' | 'files' | 'passwordFile' | 'server' | 'settings' | 'sql'>
type Receiver = Pick<NonNullable<Observation['walReceiver']>, 'sender' | 'slotName'>

/**
 * Says whether a running standby needs a reload or a restart to follow its upstream, by comparing its recovery settings with the wanted ones. In a
 * pause, a difference that the DBA has caused is left alone.
 */
export class RecoveryCheck {
  readonly #parts: CheckParts
  /** The fingerprint of the last check's inputs, and its time, if it found no difference. */
  #lastMatch: { readonly fingerprint: string; readonly at: Instant } | null = null
  /**
   * The recovery settings that the agent last wanted (`text`), and for which postmaster (`server`). With `blamesDba`,
   * any difference from them, now or later, counts as the DBA's doing.
   */
  #lastWanted: { readonly server: string; readonly text: string; blamesDba: boolean } | null = null
  /** A pause has kept the agent from undoing a change that the DBA made to the recovery settings. */
  isKeptInPause = false

  constructor(parts: CheckParts) {
    this.#parts = parts
  }

  /** Says what the running server needs in order to follow as wanted. The answer is `none` if the server cannot be asked. */
  async difference(
    wanted: RecoverySettings,
    seen: Observation | null,
    signal: AbortSignal,
  ): Promise<RecoveryDifference> {
    const { clock, files, passwordFile, settings } = this.#parts
    const receiver = seen?.walReceiver
      ? { sender: seen.walReceiver.sender ?? null, slotName: seen.walReceiver.slotName }
      : null
    const wantedText = JSON.stringify([wanted.connection, ...wanted.settings(passwordFile.path)])
    // While the inputs stay the same, an earlier check that found no difference is reused.
    const fingerprint = JSON.stringify([
      wantedText,
      receiver,
      files.state.hasInheritedFile,
      this.#serverKey,
      seen?.configurationLoadedAt,
    ])
    const lastMatch = this.#lastMatch
    if (lastMatch?.fingerprint === fingerprint && elapsedMs(lastMatch.at, clock.now()) < MATCH_VALID_MS) return 'none'
    const found = await this.#findDifference(wanted, seen !== null, receiver, signal)
    this.#lastMatch = found === 'none' ? { fingerprint, at: clock.now() } : null
    if (found === 'unknown') return 'none'
    const isCausedByDba = await this.#isCausedByDba(wantedText, found)
    this.isKeptInPause = found !== 'none' && isCausedByDba && (await files.writeScopeFor('repair')) === 'nothing'
    if (this.isKeptInPause || found === 'none') return 'none'
    // A missing standby.signal normally calls for a restart. It does not if the file is gone because the DBA is promoting the server.
    return isPromotedByHand(await promotionSigns(files.dataDir), settings().paused) ? 'none' : found
  }

  /** A key for this postmaster. It changes when the postmaster begins to accept connections, because only then can it be asked for its settings. */
  get #serverKey(): string {
    const { identity, state } = this.#parts.server
    return `${identity} ${isStarting(state)}`
  }

  /**
   * Whether only the DBA can have caused the difference, in which case it stays during a pause. A difference that comes from a new leader or a
   * changed configuration is removed even in a pause.
   */
  async #isCausedByDba(wantedText: string, found: RecoveryDifference): Promise<boolean> {
    const { files } = this.#parts
    const server = this.#serverKey
    if (this.#lastWanted?.server !== server) {
      // This is the first check of this postmaster. A difference counts as the DBA's doing in two cases:
      // - ALTER SYSTEM has set a recovery parameter. This is not checked if the server reads another postgresql.conf than the agent's.
      // - It counted so for the previous postmaster, the wanted settings are the same, and postgresql.conf is still this member's own.
      const alterSystemSettings = settingsIn(
        files.state.readsOtherMainFile ? null : await readText(autoConfPath(files.config())),
      )
      const stillBlamesDba =
        this.#lastWanted?.text === wantedText && this.#lastWanted.blamesDba && (await this.#hasOwnFile())
      this.#lastWanted = {
        server,
        text: wantedText,
        blamesDba: stillBlamesDba || [...alterSystemSettings.keys()].some(isRecoverySetting),
      }
    } else if (this.#lastWanted.text !== wantedText) this.#lastWanted = { server, text: wantedText, blamesDba: false }
    // The server has the wanted settings now, so any later difference from them is the DBA's doing.
    if (found === 'none') this.#lastWanted.blamesDba = true
    return this.#lastWanted.blamesDba
  }

  /**
   * Whether postgresql.conf was written for this member. A data directory that the DBA has copied from another member brings that member's file,
   * whose recovery settings are nobody's choice for this one.
   */
  async #hasOwnFile(): Promise<boolean> {
    const config = this.#parts.files.config()
    const words = (await readText(mainFilePath(config)))?.split(/[\s']/) ?? []
    return words.includes(`application_name=${config.name}`)
  }

  /** Checks standby.signal, the settings and the password file, in that order. Returns `unknown` if the server does not show its settings yet. */
  async #findDifference(
    wanted: RecoverySettings,
    acceptsQueries: boolean,
    receiver: Receiver | null,
    signal: AbortSignal,
  ): Promise<RecoveryDifference | 'unknown'> {
    const { files, passwordFile } = this.#parts
    const dataDirState = {
      hasStandbySignal: await exists(join(files.dataDir, 'standby.signal')),
      // A former primary has to pass the checks of former-primary/prepare-standby.ts, at a restart, before it gets an upstream.
      isUnprepared: await needsPreparingRestart(files.dataDir),
    }
    if (mustRestartToFollow(dataDirState, wanted.connection !== null)) return 'restart'
    const difference = await this.#settingsDifference(wanted, acceptsQueries, receiver, signal)
    if (difference !== 'none' && difference !== 'on its way') return difference
    // libpq reads the password file at each attempt, so no version needs a restart for a new password.
    const lines = passwordLines(wanted.connection ?? {})
    if (lines.length > 0 && !sameLines((await passwordFile.read()) ?? '', lines)) return 'reload'
    // A postgresql.conf that an earlier agent has written needs one rewrite and reload, even if its settings are right.
    return difference === 'none' ? withInheritedFile(difference, files.state.hasInheritedFile) : 'unknown'
  }

  /**
   * Compares the wanted settings with those that the server reports. postgresql.conf is used instead if the server cannot answer, or while a reload
   * takes effect.
   * @returns `on its way` if the file has the wanted settings, and the server does not show them yet
   */
  async #settingsDifference(
    wanted: RecoverySettings,
    acceptsQueries: boolean,
    receiver: Receiver | null,
    signal: AbortSignal,
  ): Promise<RecoveryDifference | 'on its way' | 'unknown'> {
    const { clock, files, server, sql } = this.#parts
    const path = mainFilePath(files.config())
    const differenceFromFile = (text: string | null): RecoveryDifference | 'unknown' =>
      text === null
        ? 'unknown'
        : this.#compare(wanted, recoverySettingsFromLines(settingsIn(text), files.majorVersion), null)
    // A standby that still starts may be waiting for WAL from a leader that is gone.
    if (isStarting(server.state)) return differenceFromFile((await readText(path)) ?? '')
    const isReloading = server.reloadedAt !== null && elapsedMs(server.reloadedAt, clock.now()) < RELOAD_MS
    const live = acceptsQueries ? await liveSettings(sql, path, RECOVERY_NAMES, signal) : null
    // The file is the one that the agent last wrote. It counts as unknown while the agent has no recovery settings for it (`state.recovery`).
    const fileDifference = differenceFromFile(files.state.recovery && files.managed.textOf(path))
    if (!live) return fileDifference === 'none' ? 'on its way' : fileDifference
    const difference = this.#compare(wanted, [...live.values()], receiver)
    return difference === 'reload' && isReloading && fileDifference === 'none' ? 'on its way' : difference
  }

  #compare(wanted: RecoverySettings, present: readonly LiveSetting[], receiver: Receiver | null): RecoveryDifference {
    const { files, passwordFile } = this.#parts
    const { connection } = wanted
    const settings = wanted.settings(passwordFile.path)
    // Where the WAL receiver is connected counts more than what `primary_conninfo` says.
    const { host, port } = receiver?.sender ?? connection ?? {}
    const isOnWantedUpstream = !connection || (host === connection['host'] && port === connection['port'])
    /**
     * Returns the value that is really in effect. If that is equivalent to the wanted value, it returns the wanted text, so that the two compare as
     * equal.
     */
    const inEffect = ({ name, setting, changedBy }: LiveSetting): string => {
      const value = valueOf(settings, name) ?? ''
      if (name === 'primary_conninfo' && !isOnWantedUpstream) return `host=${host} port=${port}`
      if (name === 'primary_conninfo' && connectsAlike(setting, value, connection?.['password'], files.majorVersion))
        return value
      if (name === 'primary_slot_name' && setting === value && value !== '' && receiver) return receiver.slotName ?? ''
      // If restore_command differs only by the agent's wrapper around it, that is not worth a restart.
      if (
        name === 'restore_command' &&
        changedBy === 'restart' &&
        unwrapRestoreCommand(setting) === unwrapRestoreCommand(value)
      )
        return value
      return setting
    }
    const rows = present.map((row) => ({ ...row, setting: inEffect(row) }))
    return recoveryDifferenceOf([...settings.values()], rows, files.majorVersion)
  }
}

function sameLines(text: string, lines: readonly string[]): boolean {
  const present = new Set(text.split('\n').filter((line) => line !== ''))
  return present.size === new Set(lines).size && lines.every((line) => present.has(line))
}
