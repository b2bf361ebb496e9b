import type { LocalServer } from '../../../src/ports/postgres.ts'
import type { Observation, ServerSql } from '../../../src/ports/postgres-sql.ts'
import { holdsCommitsNeedlessly } from '../../../src/postgres/core/sync-names.ts'
import { type Local, pause } from './context.ts'
import type { ManagedNames } from './managed-names.ts'

const LOOK_EVERY_MS = 250

interface Others {
  readonly postgres: LocalServer
  readonly sql: ServerSql
  readonly names: ManagedNames
}

/**
 * Simulates the replication connection by which the agent releases waiting commits on its own server. The real code decides when it runs. It confirms
 * the flushed WAL at each poll instead of streaming it.
 */
export class SimCommitRelease {
  readonly #local: Local
  readonly #others: Others
  #run: AbortController | null = null

  constructor(local: Local, others: Others) {
    this.#local = local
    this.#others = others
  }

  notice(seen: Observation): void {
    if (this.#run || !this.#isNeeded(seen)) return
    const run = new AbortController()
    this.#run = run
    void this.#watch(run.signal).then(() => this.#run === run && this.stop())
  }

  stop(): void {
    this.#run?.abort()
    this.#run = null
  }

  #isNeeded(seen: Observation): boolean {
    const { names, postgres } = this.#others
    const { files } = this.#local.server
    return files !== null && !seen.inRecovery && holdsCommitsNeedlessly(names.facts(files, postgres.role), seen)
  }

  async #watch(signal: AbortSignal): Promise<void> {
    const { server } = this.#local
    const { postmaster } = server
    for (;;) {
      await pause(this.#local, LOOK_EVERY_MS, signal)
      if (signal.aborted || server.postmaster !== postmaster) return
      const look = await this.#others.sql.observeNow(signal)
      if (look.kind !== 'observed') continue
      if (signal.aborted || !this.#isNeeded(look.observation)) return
      if (postmaster?.phase === 'ready') postmaster.commits.releaseUpTo(look.observation.primaryLsn)
    }
  }
}
