import type { PendingRestart } from '../../ports/postgres-settings.ts'
import type { SettingVerdict } from '../core/settings-plan.ts'
import type { ManagedSyncNames } from '../core/sync-names.ts'
import type { AccessFile } from './files/access-files.ts'
import type { CustomBootstrap } from './files/main-file.ts'
import { nextPhase, type Phase, type PhaseEvent, type PostponedStep } from './phase.ts'
import type { LiveSettings } from './server/live-settings.ts'
import type { Parameters } from './wanted/parameters.ts'
import type { WantedParameters } from './wanted/wanted-parameters.ts'

/** The whole text of an access file that PostgreSQL has refused, and its error. */
interface RefusedAccess {
  readonly text: string
  readonly complaint: string
}

/** A value that PostgreSQL has refused, and the last good one. `accepted` is `null` if the parameter was not set before. */
interface RefusedValue {
  readonly value: string
  readonly accepted: string | null
}

/** Other modules get the state only with this type, so the compiler refuses an assignment outside this file. */
export type ConfigurationState = Readonly<State>

export function newConfigurationState(): ConfigurationState {
  return new State()
}

/** What goes into PostgreSQL's files besides the user's configuration, and what the agent knows of those files and of the server. It does no I/O. */
class State {
  /** Whether the agent manages the files as usual, has inherited them from an earlier agent, has postponed a step, or is in a custom bootstrap. */
  phase: Phase = { name: 'managed' }
  /** The parameters that the server runs with or will start with; `null` before they were computed. */
  effective: WantedParameters | null = null
  /** The recovery settings for the next write of postgresql.conf. */
  recovery: Parameters | null = null
  /** The `synchronous_standby_names` that the HA cycle has chosen; `undefined`: it has not chosen yet; `null`: no standby is synchronous. */
  syncNames: ManagedSyncNames = undefined
  /** A `synchronous_standby_names` under which this primary has run, and which the agent had not set. */
  syncOverride: string | null = null
  /** This server would have a standby if it were promoted now. */
  hasOtherStandbys = false
  /** Parameters that logical slots need, such as `hot_standby_feedback`. They override the user's values. */
  forcedForSlots: Readonly<Record<string, string>> = {}
  /** What this agent last wrote into postgresql.conf. Before its first write, this has the settings that the adopted server has from that file. */
  written: Parameters = new Map()
  /** The last plan for postgresql.conf: for each setting, what the file is to have and whether the server needs a reload or a restart. */
  verdicts: readonly SettingVerdict[] = []
  /** The settings that the running server last reported; `null`: it has reported none since its start. */
  live: LiveSettings | null = null
  /** The running server was not started by the agent, and reads another postgresql.conf than the agent's. */
  isReadElsewhere = false
  pendingRestart: PendingRestart = {}
  /**
   * Which rules of pg_hba.conf and pg_ident.conf a start gets. They are normally the `configured` ones. A failed start leads to `start failed`, and
   * the next start then uses the `last accepted` rules. Once the server runs, a reload returns to the configured rules, and the server reports any
   * errors in them.
   */
  accessRules: 'configured' | 'start failed' | 'last accepted' = 'configured'
  /** The pending restarts that only the agent knows of, because it started the server with higher limits than are configured. */
  #raisedLimits: PendingRestart = {}
  readonly #refusedAccess = new Map<AccessFile, RefusedAccess>()
  readonly #refusedValues = new Map<string, RefusedValue>()

  // -- the phase

  advance(event: PhaseEvent): void {
    this.phase = nextPhase(this.phase, event)
  }

  get customBootstrap(): CustomBootstrap | null {
    return this.phase.name === 'custom bootstrap' ? this.phase.bootstrap : null
  }

  get postponed(): PostponedStep | null {
    return this.phase.name === 'postponed' ? this.phase.postponed : null
  }

  /** Whether postgresql.conf is still the one that an earlier agent wrote. A postponed step keeps the phase that follows it in `next`. */
  get hasInheritedFile(): boolean {
    return (this.phase.name === 'postponed' ? this.phase.next : this.phase.name) === 'inherited file'
  }

  // -- what is wanted

  putInForce(parameters: WantedParameters): void {
    this.effective = parameters
  }

  chooseRecovery(settings: Parameters | null): void {
    this.recovery = settings
  }

  chooseSyncNames(names: ManagedSyncNames): void {
    this.syncNames = names
  }

  expectStandbys(areExpected: boolean): void {
    this.hasOtherStandbys = areExpected
  }

  forceForSlots(forced: Readonly<Record<string, string>>): void {
    this.forcedForSlots = forced
  }

  // -- postgresql.conf

  notePlan(verdicts: readonly SettingVerdict[]): void {
    this.verdicts = verdicts
  }

  noteWritten(settings: Parameters): void {
    this.written = settings
    this.advance({ kind: 'file written' })
  }

  forgetWritten(): void {
    this.written = new Map()
  }

  // -- a start

  beginStart(): void {
    if (this.accessRules === 'start failed') this.accessRules = 'last accepted'
    this.#raisedLimits = {}
    this.live = null
  }

  /** A standby must start with limits such as `max_connections` at least as high as its control file has them, even if lower ones are configured. */
  raiseLimits(raised: PendingRestart): void {
    this.#raisedLimits = raised
  }

  startWith(parameters: WantedParameters): void {
    this.effective = parameters
    this.pendingRestart = this.#raisedLimits
    this.isReadElsewhere = false
  }

  /** `last accepted` outlasts the start, until `useConfiguredAccessRules` ends it. */
  endStart(hasFailed: boolean): void {
    if (this.accessRules !== 'last accepted') this.accessRules = hasFailed ? 'start failed' : 'configured'
  }

  useConfiguredAccessRules(): void {
    this.accessRules = 'configured'
  }

  // -- the running server

  /**
   * Takes over a server that was running before this agent started.
   * @param written the settings that this server has from the agent's file or from its command line
   */
  adoptRunningServer(written: Parameters, isReadElsewhere: boolean): void {
    this.written = written
    this.isReadElsewhere = isReadElsewhere
  }

  recordLiveSettings(live: LiveSettings): void {
    this.live = live
  }

  setSyncOverride(names: string | null): void {
    this.syncOverride = names
  }

  /** @param reported what the server says, which lacks the raised limits until the agent has reloaded it with the configured ones */
  recordPendingRestart(reported: PendingRestart): void {
    this.pendingRestart = { ...this.#raisedLimits, ...reported }
  }

  replacePendingRestart(pending: PendingRestart): void {
    this.pendingRestart = pending
  }

  forgetRaisedLimits(): void {
    this.#raisedLimits = {}
  }

  // -- what PostgreSQL has refused

  get refusedAccess(): ReadonlyMap<AccessFile, RefusedAccess> {
    return this.#refusedAccess
  }

  /** The keys are in lower case. */
  get refusedValues(): ReadonlyMap<string, RefusedValue> {
    return this.#refusedValues
  }

  refuseAccess(file: AccessFile, refused: RefusedAccess): void {
    this.#refusedAccess.set(file, refused)
  }

  forgetRefusedAccess(file: AccessFile): void {
    this.#refusedAccess.delete(file)
  }

  refuseValue(name: string, refused: RefusedValue): void {
    this.#refusedValues.set(name, refused)
  }

  forgetRefusedValue(name: string): void {
    this.#refusedValues.delete(name)
  }
}
