import { elapsedMs, type Instant } from '../../cluster/time.ts'
import type { RecoveryDifference } from '../../ports/postgres-settings.ts'
import type { Observation } from '../../ports/postgres-sql.ts'
import { passwordLines } from '../connection/password-file.ts'
import { isPromotedByHand } from '../core/hands-off.ts'
import { mustRestartToFollow, withInheritedFile } from '../core/recovery-difference.ts'
import { readText } from '../files.ts'
import { isUnprepared } from '../former-primary/prepare-standby.ts'
import { promotionSigns } from '../lifecycle/promotion-signs.ts'
import type { ServerVersion } from '../version.ts'
import type { RunningParts } from './configuration-files.ts'
import { settingsIn } from './edits.ts'
import { autoConfPath, mainFilePath } from './main-file.ts'
import { compareRecovery, type ReceiverFact } from './recovery-comparison.ts'
import { hasStandbySignal } from './recovery-files.ts'
import { isRecoverySetting } from './recovery-names.ts'
import type { RecoverySettings } from './recovery-settings.ts'

/** The files belong to the user as well, but looking at them has its price: that nothing differs is good for so long. */
const NOTHING_DIFFERS_MS = 60_000

type CheckParts = Pick<RunningParts, 'clock' | 'files' | 'passwordFile' | 'settings'>

/** Compares what a running standby recovers with and what it should. */
export class RecoveryCheck {
  readonly #parts: CheckParts
  #settled: { readonly question: string; readonly at: Instant } | null = null
  /** What was last wanted of this postmaster, and whether a difference from it can only be the DBA's work. */
  #wish: { readonly server: string | null; readonly text: string; isByHand: boolean } | null = null
  /** A pause has kept the agent from undoing such a difference. */
  isLeft = false

  constructor(parts: CheckParts) {
    this.#parts = parts
  }

  /** What it would take that the running server follows as wanted. `none` where it cannot be asked. */
  async difference(
    wanted: RecoverySettings,
    version: ServerVersion,
    observation: Observation | null,
    signal: AbortSignal,
  ): Promise<RecoveryDifference> {
    const { clock, files, settings } = this.#parts
    const { rewriteAfterJoin, watch } = files
    const receiver = receiverOf(observation)
    const values = [...wanted.values]
    const question = JSON.stringify([{ ...wanted, values }, receiver, rewriteAfterJoin, watch.server])
    const settled = this.#settled
    if (settled?.question === question && elapsedMs(settled.at, clock.now()) < NOTHING_DIFFERS_MS) return 'none'
    const found = await this.#look(wanted, version, receiver, signal)
    this.#settled = found === 'none' ? { question, at: clock.now() } : null
    if (found === 'unknown') return 'none'
    const isByHand = await this.#isByHand(JSON.stringify({ ...wanted, values }), found)
    this.isLeft = found !== 'none' && isByHand && (await files.scopeOf('repair')) === 'nothing'
    if (this.isLeft || found === 'none') return 'none'
    // A promotion removes standby.signal, which would otherwise call for a restart.
    return isPromotedByHand(await promotionSigns(files.dataDir), settings().paused) ? 'none' : found
  }

  /** A new leader or a changed configuration is followed also in a pause. */
  async #isByHand(text: string, found: RecoveryDifference): Promise<boolean> {
    const { files } = this.#parts
    const { server } = files.watch
    if (this.#wish?.server !== server) {
      const altered = settingsIn(files.isReadElsewhere ? null : await readText(autoConfPath(files.config())))
      const isEdited = this.#wish?.text === text && this.#wish.isByHand && (await this.#hasOwnFile())
      this.#wish = { server, text, isByHand: isEdited || [...altered.keys()].some(isRecoverySetting) }
    } else if (this.#wish.text !== text) this.#wish = { server, text, isByHand: false }
    if (found === 'none') this.#wish.isByHand = true
    return this.#wish.isByHand
  }

  /** A copy by hand brings another member's postgresql.conf, whose recovery settings the DBA has not chosen. */
  async #hasOwnFile(): Promise<boolean> {
    const config = this.#parts.files.config()
    const words = (await readText(mainFilePath(config)))?.split(/[\s']/) ?? []
    return words.includes(`application_name=${config.name}`)
  }

  async #look(
    wanted: RecoverySettings,
    version: ServerVersion,
    receiver: ReceiverFact | null,
    signal: AbortSignal,
  ): Promise<RecoveryDifference | 'unknown'> {
    const { files, passwordFile } = this.#parts
    const found = {
      hasStandbySignal: await hasStandbySignal(files.dataDir, version),
      isUnprepared: await isUnprepared(files.dataDir),
    }
    if (mustRestartToFollow(found, Boolean(wanted.primaryConninfo))) return 'restart'
    const current = await files.watch.current(files.config(), version, signal)
    if (current === 'restart' || current === 'unknown') return current
    const lines = wanted.primaryConninfo ? passwordLines(wanted.primaryConninfo) : []
    const present = await passwordFile.read()
    const difference = compareRecovery({
      wanted,
      current,
      receiver,
      version,
      passfileFits: (path) => path === passwordFile.path && present !== null && sameLines(present, lines),
    })
    return withInheritedFile(difference, files.rewriteAfterJoin)
  }
}

function receiverOf(observation: Observation | null): ReceiverFact | null {
  const receiver = observation?.walReceiver
  return receiver ? { slotName: receiver.slotName, conninfo: receiver.conninfo ?? null } : null
}

function sameLines(text: string, lines: readonly string[]): boolean {
  const present = new Set(text.split('\n').filter((line) => line !== ''))
  return present.size === new Set(lines).size && lines.every((line) => present.has(line))
}
