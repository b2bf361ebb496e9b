import { type ClusterSettings, syncMode } from '../../../src/cluster/settings.ts'
import type { Instant } from '../../../src/cluster/time.ts'
import type { ServerLifecycle } from '../../../src/ports/postgres.ts'
import type { ClientGate } from '../../../src/ports/postgres-settings.ts'
import { type Local, pause } from '../pg/context.ts'
import type { PgServer } from '../pg/server.ts'

/** Servers whose pg_hba.conf has the block. It outlives their agents. */
const closed = new WeakSet<PgServer>()

export function admitsClients(server: PgServer): boolean {
  return server.isWritable && !closed.has(server)
}

/** Closes at each start as a primary and at each promotion, in synchronous modes. */
export class SimGate implements ClientGate {
  readonly #local: Local
  readonly #listeners = new Set<() => void>()
  closedAt: Instant | null

  constructor(local: Local, lifecycle: ServerLifecycle, settings: () => ClusterSettings) {
    const { server, process, clock } = local
    this.#local = local
    this.closedAt = closed.has(server) ? clock.now() : null
    const prepare = (isPrimary: boolean): void => this.#set(isPrimary && syncMode(settings()) !== 'off')
    let known = server.postmaster
    server.onChange(() => {
      if (server.postmaster === known) return
      known = server.postmaster
      if (known && process.isRunning) prepare(!known.files.standbySignal)
    })
    const promote = lifecycle.promote.bind(lifecycle)
    lifecycle.promote = (...request) => {
      prepare(true)
      return promote(...request)
    }
  }

  async open(closedAt: Instant, signal: AbortSignal): Promise<null> {
    await pause(this.#local, 3, signal)
    if (closedAt === this.closedAt) this.#set(false)
    return null
  }

  onChange(listener: () => void): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  #set(isClosed: boolean): void {
    const { server, clock } = this.#local
    if (isClosed) closed.add(server)
    else closed.delete(server)
    this.closedAt = isClosed ? clock.now() : null
    for (const listener of this.#listeners) listener()
  }
}
