import type { RestServer } from '../api/server/rest-server.ts'
import { roleClass } from '../cluster/instance.ts'
import type { JsonObject } from '../cluster/text/json.ts'
import { saveCache } from '../config/cache.ts'
import type { AgentParts } from './parts.ts'
import type { Formation } from './tasks/formation.ts'

interface Parts extends Pick<AgentParts, 'settings' | 'log' | 'server' | 'store' | 'peers' | 'reconfigureFence'> {
  /** It is `null` until the REST server listens. */
  readonly api: () => RestServer | null
  readonly formation: Pick<Formation, 'reload'>
  readonly signal: AbortSignal
}

interface Occasion {
  /** The agent's own configuration file has changed. */
  readonly hasFileChanged?: boolean
  /** The user has asked for a reload. */
  readonly isRequested?: boolean
}

/** Passes a changed configuration, local or dynamic, on to the agent's parts and to PostgreSQL. */
export class ConfigApplier {
  readonly #parts: Parts
  #appliedDynamic: JsonObject
  /** The dynamic configuration that was last saved in the data directory. */
  #savedDynamic: JsonObject | null = null
  /** Some settings depend on the role, so a change of it applies the configuration again. */
  #appliedRole: ReturnType<typeof roleClass> = null

  constructor(parts: Parts) {
    this.#parts = parts
    this.#appliedDynamic = parts.settings.config.dynamic
  }

  /** @param dynamic the dynamic configuration that the cycle has read */
  async afterCycle(dynamic: JsonObject): Promise<void> {
    if (dynamic !== this.#appliedDynamic) await this.useDynamic(dynamic)
    else if (roleClass(this.#parts.server.ports.postgres.role) !== this.#appliedRole) await this.apply()
    await this.#saveDynamic()
  }

  /** Makes this the dynamic configuration, and applies it if its content has changed. */
  async useDynamic(document: JsonObject): Promise<void> {
    const before = this.#appliedDynamic
    this.#appliedDynamic = document
    if (JSON.stringify(document) === JSON.stringify(before) || !this.#parts.settings.changeDynamic(document)) return
    // The section `upgrade` holds no server settings, and applying a change of it would delay an upgrade during which clients wait.
    if (JSON.stringify({ ...document, upgrade: null }) !== JSON.stringify({ ...before, upgrade: null }))
      await this.apply()
  }

  /** Logging comes first, so that a broken `log` section ends the reload before any other part has changed. */
  async apply({ hasFileChanged = false, isRequested = false }: Occasion = {}): Promise<void> {
    const { settings, log, server, store, peers, reconfigureFence, api, formation, signal } = this.#parts
    const { config } = settings
    this.#appliedRole = roleClass(server.ports.postgres.role)
    if (hasFileChanged) {
      const logging = await log.reconfigure(config.log)
      if (logging.kind === 'broken') throw new Error(`log: ${logging.reason}`)
      peers.reconnect(config)
      await reconfigureFence()
    }
    if (hasFileChanged || isRequested) {
      const listening = await api()?.reload(config.restapi)
      if (listening?.kind === 'failed') log.log('api').error(listening.reason)
    }
    await server.ports.configuration.apply({ force: isRequested }, signal)
    if (hasFileChanged) for (const one of [store, formation]) one.reload(config.store.section)
  }

  /** The next agent uses the copy in the data directory until it has read the DCS, or if the DCS has lost the configuration. */
  async #saveDynamic(): Promise<void> {
    const { server, settings, log } = this.#parts
    const { role } = server.ports.postgres
    const document = settings.config.dynamic
    if (role === 'uninitialized' || document === this.#savedDynamic || Object.keys(document).length === 0) return
    const problem = await saveCache(settings.config.postgresql.dataDir, document)
    if (problem === null) this.#savedDynamic = document
    else log.log('agent').error(problem)
  }
}
