import type { Observed } from '../../cluster/reports/member-problem.ts'
import type { PendingRestart } from '../../ports/postgres-settings.ts'
import type { SettingVerdict } from '../core/settings-plan.ts'
import type { ManagedSyncNames } from '../core/sync-names.ts'
import type { Parameters } from '../parameters.ts'
import type { AccessFile } from './files/access-files.ts'
import type { CustomBootstrap } from './files/main-file.ts'
import type { Phase, PhaseEvent, PostponedStep } from './phase.ts'
import { nextPhase } from './phase.ts'
import type { LiveSettings } from './server/live-settings.ts'

/**
 * What goes into PostgreSQL's files besides the user's configuration, and what the agent knows of those files and of
 * the server. `ConfigurationFiles` turns it into files, and `Configuration` compares it with the running server.
 */
export class ConfigurationState {
  // -- what the HA cycle has chosen

  /** The recovery settings for the next write of postgresql.conf. */
  recovery: Parameters | null = null
  syncNames: ManagedSyncNames = undefined
  /** This server would have a standby if it were promoted now. */
  hasOtherStandbys = false
  /** Parameters that logical slots need, such as `hot_standby_feedback`. They override the user's values. */
  forcedForSlots: Readonly<Record<string, string>> = {}

  // -- what is in the files

  /** What this agent last wrote into postgresql.conf, or before that, what the adopted server has from that file. */
  written: Parameters = new Map()
  /** The last plan for postgresql.conf. */
  verdicts: readonly SettingVerdict[] = []
  /**
   * Which access rules a start gets. After a `start failed`, the next one uses the `last accepted` rules. Once the
   * server runs, a reload returns to the `configured` ones, and the server reports any errors in them.
   */
  accessRules: 'configured' | 'start failed' | 'last accepted' = 'configured'

  // -- what the running server has shown

  /** `null`: it has reported no settings since its start. */
  live: LiveSettings | null = null
  /** It was not started by the agent, and reads another postgresql.conf than the agent's. */
  readsOtherMainFile = false
  /** A `synchronous_standby_names` under which this primary has run, and which the agent had not set. */
  syncOverride: string | null = null
  pendingRestart: PendingRestart = {}
  /**
   * The limits, such as `max_connections`, with which a standby had to start although lower ones are configured. The
   * server reports no pending restart for them until the agent has reloaded it.
   */
  raisedLimits: PendingRestart = {}
  /** The whole text of each access file that it has refused, and its error. */
  readonly refusedAccess = new Map<
    AccessFile,
    { readonly text: string; readonly refusal: Observed<'access_file_refused'>['files'][number] }
  >()
  /** By lower-case name: the value that it has refused, and the last good one, or `null` if none was set. */
  readonly refusedValues = new Map<string, { readonly value: string; readonly accepted: string | null }>()

  // -- how far the agent is in charge (phase.ts)

  #phase: Phase = { name: 'managed' }

  advance(event: PhaseEvent): void {
    this.#phase = nextPhase(this.#phase, event)
  }

  get isManaged(): boolean {
    return this.#phase.name === 'managed'
  }

  get customBootstrap(): CustomBootstrap | null {
    return this.#phase.name === 'custom bootstrap' ? this.#phase.bootstrap : null
  }

  get postponed(): PostponedStep | null {
    return this.#phase.name === 'postponed' ? this.#phase.postponed : null
  }

  /** Whether postgresql.conf is still the one that an earlier agent wrote. */
  get hasInheritedFile(): boolean {
    return (this.#phase.name === 'postponed' ? this.#phase.next : this.#phase.name) === 'inherited file'
  }
}
