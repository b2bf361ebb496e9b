import { repositoryAccess } from '../backup/access.ts'
import { backupTool } from '../backup/tools/choose.ts'
import { isObject } from '../cluster/json.ts'
import type { ClusterSettings } from '../cluster/settings.ts'
import { type Instant, LONG_AGO, later } from '../cluster/time.ts'
import type { Config } from '../config/types.ts'
import type { Ha } from '../ha/world.ts'
import type { Checkup, ServerCheckup } from '../ports/checkup.ts'
import { withBudget } from '../ports/clock.ts'
import { checkServer } from '../postgres/checkup.ts'
import { errorText } from '../postgres/files.ts'
import type { LocalPostgres } from '../postgres/postgres.ts'
import { accessFileFaults } from '../postgres/unloadable-files.ts'
import { hasGuard } from './guard.ts'
import { Host } from './host.ts'

/** A server that has just started has better things to do. Also the pause after a look that failed. */
const SETTLE_MS = 60_000
const EVERY_MS = 600_000
/** A login costs the agent some 10 ms of CPU, so this keeps it near 0.1 % with any number of databases. */
const PER_DATABASE_MS = 10_000
/** A failover is a series of reloads and short cycles, which should not wait for the check of the files. */
const FILES_PAUSE_MS = 3000
const LIMIT_MS = 120_000

interface Parts {
  readonly ha: Pick<Ha, 'clock' | 'problems' | 'memory' | 'log'>
  readonly config: () => Config
  readonly server: LocalPostgres
  /** Has the member key written. */
  readonly wake: () => void
  readonly signal: AbortSignal
}

/** Checks this member for `matriarchctl doctor`, and repeats what decides its fitness, beside the cycle. One look runs at a time. */
export class Checkups {
  readonly #parts: Parts
  #postmaster: number | null = null
  #dueAt: Instant | null = null
  #loadedAt: string | null = null
  /** Of postgresql.conf and its includes. After a reload, `parameter_refused` reports them. */
  #parameterFaults: readonly string[] = []
  /** `null`: not known since the last reload. */
  #accessFaults: readonly string[] | null = null
  #filesDueAt: Instant = LONG_AGO
  #looking: Promise<ServerCheckup | string> | null = null
  #reading: Promise<Checkup['repository']> | null = null

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** After each cycle. Never waits. */
  notice(): void {
    const { postgres } = this.#parts.server.ports
    if (postgres.state !== 'running') return
    const now = this.#parts.ha.clock.now()
    const pid = postgres.current()?.pid ?? null
    if (pid !== this.#postmaster) this.#dueAt = later(now, SETTLE_MS)
    this.#postmaster = pid
    if (this.#dueAt !== null && now >= this.#dueAt) void this.#look()
    this.#noticeReload(now)
  }

  /** The access files are checked after each reload, and then for as long as they have a fault. */
  #noticeReload(now: Instant): void {
    const { sql } = this.#parts.server.ports
    const loadedAt = sql.lastObserved?.configurationLoadedAt ?? null
    if (loadedAt !== this.#loadedAt) {
      this.#loadedAt = loadedAt
      this.#parameterFaults = []
      this.#accessFaults = null
      this.#filesDueAt = later(now, FILES_PAUSE_MS)
    }
    if (this.#accessFaults?.length === 0 || now < this.#filesDueAt || !sql.heartbeat.isOpen) return
    this.#filesDueAt = later(now, FILES_PAUSE_MS)
    void this.#checkFiles()
  }

  async #checkFiles(): Promise<void> {
    const { ha, server, signal } = this.#parts
    const { sql } = server.ports
    const found = await accessFileFaults((text) => sql.query(text, [], signal), sql.serverVersion)
    if (found === null) {
      this.#filesDueAt = later(ha.clock.now(), SETTLE_MS)
      return
    }
    this.#accessFaults = found
    const isReported = (fault: string): boolean =>
      ha.problems.list.some(({ code, text }) => code === 'parameter_refused' && text.includes(fault))
    const faults = [...found, ...this.#parameterFaults.filter((fault) => !isReported(fault))]
    const text = faults.length === 0 ? null : `PostgreSQL could not load this at its next start: ${faults.join('; ')}`
    if (ha.problems.report('file_unloadable', text) && text) ha.log.error(text)
  }

  async checkup(): Promise<Checkup> {
    const { ha, config, server, signal } = this.#parts
    this.#reading ??= this.#readRepository().finally(() => (this.#reading = null))
    const [found, repository] = await Promise.all([this.#look(), this.#reading])
    const commits = typeof found === 'string' ? null : await server.ports.sql.commitSettings(signal)
    return {
      server: typeof found === 'string' || commits ? found : 'it did not tell its commit settings',
      memory_bytes: new Host().look(ha.clock.now()).memory?.totalBytes ?? null,
      is_fenced: hasGuard(config()) || config().watchdog.mode === 'required',
      is_standby_cluster: Boolean(ha.memory.settings.standbyCluster),
      repository,
      local_commit_sources: commits?.localCommitSources ?? [],
      problems: ha.problems.list,
    }
  }

  #look(): Promise<ServerCheckup | string> {
    this.#looking ??= this.#lookNow().finally(() => (this.#looking = null))
    return this.#looking
  }

  async #lookNow(): Promise<ServerCheckup | string> {
    const { ha, server, signal, wake } = this.#parts
    const { clock, problems, log } = ha
    const outcome = await withBudget(clock, LIMIT_MS, signal, (budget) =>
      checkServer(server.ports.sql, clock, budget.signal, outputPlugins(ha.memory.settings)),
    ).catch(errorText)
    const hasFailed = typeof outcome === 'string'
    this.#dueAt = later(clock.now(), hasFailed ? SETTLE_MS : Math.max(EVERY_MS, outcome.databases * PER_DATABASE_MS))
    if (hasFailed) return outcome
    const before = problems.list
    this.#parameterFaults = outcome.fileFaults
    await this.#checkFiles()
    for (const [code, what, names] of [
      ['library_missing', 'libraries that functions or slots need are not installed', outcome.found.missing_libraries],
      ['collation_mismatch', 'collations differ from their recorded versions', outcome.found.changed_collations],
    ] as const) {
      // `unfitness` reads these texts, which may be cut: the count comes first.
      const text = names.length === 0 ? null : `${what} (${names.length}): ${names.join(', ')}`
      if (problems.report(code, text)) log.warning(`Checkup: ${text}`)
    }
    if (problems.list !== before) wake()
    return outcome.found
  }

  async #readRepository(): Promise<Checkup['repository']> {
    const { ha, config, server, signal } = this.#parts
    const plan = ha.memory.settings.backup
    if (!plan) return null
    const { systemIdentifier } = ha.memory.bootstrap
    const major = String(Math.floor(server.ports.sql.serverVersion / 10000))
    return repositoryAccess(backupTool(plan, plan.stanza ?? config().scope), { systemIdentifier, major }, signal)
  }
}

/** A standby may have no copy of a permanent slot yet. */
function outputPlugins({ useSlots, permanentSlots }: ClusterSettings): readonly string[] {
  const slots = useSlots ? Object.values(permanentSlots) : []
  return slots.flatMap((slot) =>
    isObject(slot) && typeof slot['plugin'] === 'string' && slot['plugin'] ? [slot['plugin']] : [],
  )
}
