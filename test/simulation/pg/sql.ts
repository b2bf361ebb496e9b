import type { Timeline } from '../../../src/cluster/wal/timeline.ts'
import type { Observation, ObservationOutcome, ServerSql } from '../../../src/ports/postgres-sql.ts'
import { SyncEnforcement } from '../../../src/postgres/core/sync-enforcement.ts'
import type { SimLocalServer } from './adapter.ts'
import { askServer, type Local, limit } from './context.ts'
import { observation } from './observe.ts'
import type { Postmaster } from './postmaster.ts'
import { takeCheckpoint } from './running.ts'

const STATEMENT_MS = 1.5
const BLOCKER_PID = 4711

/** The agent's SQL queries, answered by its virtual server. */
export class SimSql implements ServerSql {
  readonly serverVersion = 150004
  readonly #local: Local
  readonly #postgres: SimLocalServer
  readonly #enforcement = new SyncEnforcement(() => ({ state: 'S', parent: 1 }))
  #seen: Promise<ObservationOutcome> | null = null
  onObserved: (seen: Observation) => void = () => {}

  constructor(local: Local, postgres: SimLocalServer) {
    this.#local = local
    this.#postgres = postgres
  }

  observe(signal: AbortSignal): Promise<ObservationOutcome> {
    this.#seen ??= this.observeNow(signal).then((outcome) => {
      if (outcome.kind === 'observed') this.onObserved(outcome.observation)
      return outcome
    })
    return this.#seen
  }

  forgetObservation(): void {
    this.#seen = null
  }

  onSyncNamesEmptied(): void {
    this.#enforcement.recordNamesEmptied()
    this.forgetObservation()
  }

  async observeNow(signal: AbortSignal): Promise<ObservationOutcome> {
    const at = this.#local.clock.now()
    if (this.#local.server.connectionsFull && this.#local.server.isWritable)
      return { kind: 'unreachable', reason: 'sorry, too many clients already', sqlState: '53300' }
    const seen = await this.#ask(signal, (pm) => observation(pm, at))
    if (seen) return { kind: 'observed', observation: this.#enforcement.annotate(seen, this.#local.clock.now()) }
    const { postmaster } = this.#local.server
    if (postmaster?.phase === 'starting' && this.#postgres.state === 'running') this.#postgres.setState('starting')
    return {
      kind: 'unreachable',
      reason: postmaster ? 'the server does not answer' : 'no server is running',
      silent: postmaster?.phase === 'ready',
    }
  }

  identifyTimeline(signal: AbortSignal): Promise<Timeline | null> {
    return this.#ask(signal, (pm) => pm.files.position.branch.timeline)
  }

  async checkpoint(signal: AbortSignal): Promise<'done' | 'failed'> {
    return (await takeCheckpoint(this.#local, { signal })) ? 'done' : 'failed'
  }

  async openTransactions(): Promise<readonly []> {
    return []
  }

  async resumeReplay(signal: AbortSignal): Promise<void> {
    await this.#ask(signal, (pm) => {
      pm.replayPaused = false
      pm.replayLsn = pm.files.position.lsn
    })
  }

  async unblockReplay(signal: AbortSignal): Promise<readonly number[]> {
    const pids = await this.#ask(signal, (pm) => {
      if (!pm.replayBlocked) return []
      pm.replayBlocked = false
      pm.replayLsn = pm.files.position.lsn
      return [BLOCKER_PID]
    })
    return pids ?? []
  }

  async nudgeWal(signal: AbortSignal): Promise<void> {
    await this.#ask(signal, (pm) => pm.commits.commit(60, () => {}))
  }

  #ask<T>(signal: AbortSignal, answer: (postmaster: Postmaster) => T): Promise<T | null> {
    return askServer(this.#local, limit(this.#local, signal), STATEMENT_MS, answer)
  }
}
