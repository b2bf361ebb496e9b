import type { Timeline } from '../../../src/cluster/wal/timeline.ts'
import type {
  ControlData,
  DataDirectory,
  DataDirectoryContent,
  ShutdownPositions,
  TimelineHistory,
} from '../../../src/ports/postgres-data.ts'
import { EPOCH_MS } from '../engine/clock.ts'
import type { SimLocalServer } from './adapter.ts'
import { type Local, limit, readFile } from './context.ts'
import { controlData } from './data.ts'
import { branchOf, historyOf } from './wal.ts'

/** The files of a virtual server, as its agent sees them. */
export class SimDataDirectory implements DataDirectory {
  readonly #local: Local
  readonly #postgres: SimLocalServer
  #identifier: string | null = null

  constructor(local: Local, postgres: SimLocalServer) {
    this.#local = local
    this.#postgres = postgres
  }

  async inspect(): Promise<DataDirectoryContent> {
    const { files, unmounted } = this.#local.server
    if (unmounted) return { kind: 'inaccessible', reason: 'no such file or directory' }
    return files === null ? { kind: 'empty' } : { kind: 'present' }
  }

  controlData(signal: AbortSignal): Promise<ControlData | null> {
    const { server } = this.#local
    return readFile(this.#local, limit(this.#local, signal), () => server.files && controlData(server.files))
  }

  async systemIdentifier(signal: AbortSignal): Promise<string | null> {
    this.#identifier ??= (await this.controlData(signal))?.systemIdentifier ?? null
    return this.#identifier
  }

  forgetSystemIdentifier(): void {
    this.#identifier = null
  }

  async hasRecoverySignal(): Promise<boolean> {
    const { files } = this.#local.server
    return files !== null && (files.standbySignal || files.restore !== null)
  }

  async hasBackupLabel(): Promise<boolean> {
    return false
  }

  async timelineHistory(timeline: Timeline): Promise<TimelineHistory | null> {
    const tip = this.#local.server.files?.position.branch
    const branch = tip && branchOf(tip, timeline)
    if (!branch || branch.parent === null) return null
    const modifiedAt = new Date(EPOCH_MS + Math.floor(branch.createdAt)).toISOString()
    return { switches: historyOf(branch), modifiedAt }
  }

  shutdownPositions(signal: AbortSignal): Promise<ShutdownPositions | null> {
    const { server } = this.#local
    return readFile(this.#local, limit(this.#local, signal), () => {
      if (server.files?.state !== 'shut down') return null
      const { start } = server.files.checkpoint
      return { checkpoint: start, previous: start }
    })
  }

  async remove(): Promise<void> {
    if (this.#postgres.isAlive()) return
    this.#local.server.files = null
    this.#postgres.setRole('uninitialized')
  }

  moveAside(): Promise<void> {
    return this.remove()
  }
}
