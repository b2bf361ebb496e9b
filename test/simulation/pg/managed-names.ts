import type { Role } from '../../../src/cluster/instance.ts'
import type { ClusterSettings } from '../../../src/cluster/settings/settings.ts'
import {
  inheritsSyncNames,
  type ManagedSyncNames,
  standbySyncNames,
  usesStandbyNames,
  writtenSyncNames,
} from '../../../src/postgres/core/sync-names.ts'
import type { PgServer } from './server.ts'

/** Gives a virtual server the `synchronous_standby_names` that the real rules choose. */
export class ManagedNames {
  readonly #server: PgServer
  readonly #settings: () => ClusterSettings
  chosen: ManagedSyncNames = undefined

  constructor(server: PgServer, settings: () => ClusterSettings) {
    this.#server = server
    this.#settings = settings
  }

  /** Reloads a running server if the value changes. */
  write(believed: Role): void {
    const { files, postmaster } = this.#server
    if (!files) return
    const standbyRole = believed === 'standby_leader' ? believed : 'replica'
    const role: Role = files.standbySignal && !postmaster?.isPromoting ? standbyRole : 'primary'
    const settings = this.#settings()
    if (inheritsSyncNames({ settings, role, syncNames: this.chosen }))
      this.chosen = files.synchronousStandbyNames || undefined
    const facts = { settings, role, syncNames: this.chosen }
    const names = usesStandbyNames(facts) ? standbySyncNames(settings) : (writtenSyncNames(facts, null) ?? '')
    if (names === files.synchronousStandbyNames) return
    files.synchronousStandbyNames = names
    postmaster?.reload()
  }
}
