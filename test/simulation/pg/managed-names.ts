import type { Role } from '../../../src/cluster/instance.ts'
import type { ClusterSettings } from '../../../src/cluster/settings/settings.ts'
import {
  isManualRecovery,
  isPromotedByHand,
  type WriteReason,
  writeScope,
} from '../../../src/postgres/core/hands-off.ts'
import {
  effectiveSyncNames,
  inheritsSyncNames,
  type ManagedSyncNames,
  type SyncNamesFacts,
} from '../../../src/postgres/core/sync-names.ts'
import type { DataFiles } from './data.ts'
import type { PgServer } from './server.ts'
import type { SimSql } from './sql.ts'

/** Sets `synchronous_standby_names` on a simulated server. The agent's real code chooses the value, and decides whether the files may be written. */
export class ManagedNames {
  readonly #server: PgServer
  readonly #settings: () => ClusterSettings
  readonly #sql: Pick<SimSql, 'onSyncNamesEmptied'>
  #written: string | null = null
  /** This agent found a standby already running, and has not written that standby's configuration files yet. */
  isInherited = false
  chosen: ManagedSyncNames = undefined
  hasOtherStandbys = false

  constructor(server: PgServer, sql: Pick<SimSql, 'onSyncNamesEmptied'>, settings: () => ClusterSettings) {
    this.#sql = sql
    this.#server = server
    this.#settings = settings
  }

  /** Whether a DBA is running a recovery by hand. The model has no recovery targets, so `hasTarget` is always false. */
  isInManualRecovery(): boolean {
    const { files, postmaster } = this.#server
    return isManualRecovery({
      isPaused: this.#settings().paused,
      isRunning: postmaster !== null,
      isPrimary: postmaster?.inRecovery === false,
      signal: files?.standbySignal ? 'standby' : files?.restore ? 'recovery' : null,
      hasTarget: false,
      wasManual: false,
      isReplayPaused: postmaster?.replayPaused ?? false,
    })
  }

  /** Whether a DBA has promoted the server by hand. In the model, a promotion request stays visible until the promotion has ended. */
  isPromotedByHand(): boolean {
    const { files, postmaster } = this.#server
    const isRequested = postmaster?.isPromoting === true && postmaster.inRecovery
    const hasLeftRecovery = files !== null && !files.standbySignal && !files.restore
    return isPromotedByHand({ isRequested, hasLeftRecovery }, this.#settings().paused)
  }

  /** Writes `synchronous_standby_names` only if the configuration files have a value other than the wanted one. */
  reconcile(believed: Role): void {
    const { files } = this.#server
    const names = files && this.#wanted(files, believed)
    if (names !== files?.synchronousStandbyNames) this.write(believed, names === this.#written ? 'repair' : 'change')
  }

  /**
   * Writes the wanted `synchronous_standby_names`, and reloads a running server if the value changes. If all configuration files are written, a DBA's
   * `restore_command` is removed from postgresql.auto.conf, as the real agent would remove it.
   */
  write(believed: Role, reason: WriteReason): void {
    const { files, postmaster } = this.#server
    const scope = writeScope(reason, { isPaused: this.#settings().paused, isManualRecovery: this.isInManualRecovery() })
    if (!files || scope === 'nothing') return
    this.isInherited = false
    if (files.restore && scope === 'all files') files.restore.hasCommand = false
    this.#written = this.#wanted(files, believed)
    if (this.#written === files.synchronousStandbyNames) return
    files.synchronousStandbyNames = this.#written
    if (this.#written === '') this.#sql.onSyncNamesEmptied()
    postmaster?.reload()
  }

  #wanted(files: DataFiles, believed: Role): string {
    return effectiveSyncNames(this.facts(files, believed))
  }

  facts(files: DataFiles, believed: Role): SyncNamesFacts {
    const { postmaster } = this.#server
    const standbyRole = believed === 'standby_leader' ? believed : 'replica'
    const role: Role = files.standbySignal && !postmaster?.isPromoting ? standbyRole : 'primary'
    const settings = this.#settings()
    if (inheritsSyncNames({ settings, role, syncNames: this.chosen }))
      this.chosen = files.synchronousStandbyNames || undefined
    return { settings, role, syncNames: this.chosen, hasOtherStandbys: this.hasOtherStandbys }
  }
}
