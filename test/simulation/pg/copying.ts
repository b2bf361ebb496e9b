import { lsn } from '../../../src/cluster/wal/lsn.ts'
import { timeline } from '../../../src/cluster/wal/timeline.ts'
import { successorOf, type Upstream } from '../../../src/ports/upstream.ts'
import { judgeSilence, type SourceToolName } from '../../../src/postgres/core/silent-source.ts'
import { callWorld } from '../engine/call.ts'
import { type Local, serverOf } from './context.ts'
import { copiedDataFiles, newDataFiles } from './data.ts'
import { CHECKPOINT_BYTES, type Postmaster } from './postmaster.ts'
import type { PgServer } from './server.ts'
import { duration } from './surroundings.ts'
import { type Branch, commonPoint, FIRST_LSN } from './wal.ts'

const LOOK_MS = 500
/** The WAL that single-user recovery skips when it switches to a new segment. It is smaller than in reality, as all amounts of WAL in the model are. */
const SEGMENT_REST_BYTES = 40_000

/** Whether a client on this host can use that server now. */
export function canReach(local: Local, source: PgServer): boolean {
  const { postmaster } = source
  return (
    local.around.network.isOpenBothWays(local.server.host, source.host) &&
    postmaster?.phase === 'ready' &&
    postmaster.process.isRunning
  )
}

/**
 * The connection of a program that reads from another server. It `waits` if that server is cut off or frozen, because then nothing arrives,
 * not even a reset.
 */
class SourceConnection {
  /** Why the agent has ended the program. */
  outage: string | null = null
  readonly #local: Local
  readonly #tool: SourceToolName
  readonly #upstream: Upstream
  readonly #source: PgServer
  readonly #postmaster: Postmaster | null
  #heardAt: number

  constructor(local: Local, tool: SourceToolName, upstream: Upstream, source: PgServer) {
    this.#local = local
    this.#tool = tool
    this.#upstream = upstream
    this.#source = source
    this.#postmaster = canReach(local, source) ? source.postmaster : null
    this.#heardAt = local.around.scheduler.now
  }

  delivers(): boolean | 'waits' {
    const { around, server, lastRead } = this.#local
    const postmaster = this.#postmaster
    if (!postmaster) return false
    const isSame = this.#source.postmaster === postmaster
    if (around.network.isOpenBothWays(server.host, this.#source.host) && (!isSame || postmaster.process.isRunning)) {
      this.#heardAt = around.scheduler.now
      return isSame && postmaster.phase === 'ready'
    }
    const { view, ttlMs } = lastRead()
    const silentMs = around.scheduler.now - this.#heardAt
    this.outage = judgeSilence({ tool: this.#tool, silentMs, ttlMs, successor: successorOf(this.#upstream, view) })
    return this.outage === null && 'waits'
  }
}

/** Works for `ms`, but only while `possible` allows it. @returns whether the work was completed @param end is called on completion */
function work(
  local: Local,
  ms: number,
  signal: AbortSignal,
  possible: () => boolean | 'waits',
  end: () => void,
): Promise<boolean> {
  const { around, server, process } = local
  return callWorld<boolean>(
    process,
    local.clock,
    { signal },
    () => false,
    (finish) => {
      let left = ms
      const step = (): void => {
        if (!process.isAlive || signal.aborted) return
        const shouldContinue = possible()
        if (!shouldContinue || server.disk.isHung) return finish(false)
        if (shouldContinue === 'waits') return void around.scheduler.after(LOOK_MS, step)
        if (left > 0) {
          // When a slow disk recovers, the rest of the work goes faster.
          const { factor } = server.disk
          const part = Math.min(left * factor, LOOK_MS)
          left = part < LOOK_MS ? 0 : left - part / factor
          around.scheduler.after(part, step)
          return
        }
        end()
        finish(true)
      }
      around.scheduler.after(1, step)
    },
  )
}

export function initdb(local: Local, signal: AbortSignal): Promise<boolean> {
  const { around, server } = local
  const branch: Branch = {
    systemIdentifier: `7${String(around.rng.int(1e14, 9e14))}${around.rng.int(100, 999)}`,
    timeline: timeline(1),
    owner: server.host,
    parent: null,
    forkLsn: FIRST_LSN,
    end: FIRST_LSN,
    createdAt: around.scheduler.now,
  }
  return work(
    local,
    duration(around, around.tempo.initdb),
    signal,
    () => true,
    () => {
      around.observer.branchCreated(branch, 'bootstrap')
      server.files = newDataFiles(branch)
    },
  )
}

/** pg_basebackup from a running server, into an empty directory. */
export async function baseBackup(local: Local, upstream: Upstream, signal: AbortSignal): Promise<boolean> {
  const { around, server } = local
  const source = serverOf(local, upstream)
  if (!source) return false
  server.files = null
  const connection = new SourceConnection(local, 'pg_basebackup', upstream, source)
  return work(
    local,
    duration(around, around.tempo.baseBackup),
    signal,
    () => connection.delivers(),
    () => {
      if (source.files) server.files = copiedDataFiles(source.files, source.files.position)
    },
  )
}

/** pg_rewind of a stopped server against a running primary. @returns its error, or `null` */
export async function pgRewind(
  local: Local,
  upstream: Upstream,
  signal: AbortSignal,
): Promise<{ readonly reason: string; readonly isOutage?: boolean } | null> {
  const { around, server } = local
  const { files } = server
  const source = serverOf(local, upstream)
  if (!files || !source?.files) return { reason: 'there is no data directory' }
  if (files.state === 'in archive recovery') return { reason: 'target server must be shut down cleanly' }
  if (!commonPoint(files.position, source.files.position)) return { reason: 'no common ancestor' }
  const { branch } = source.files.position
  if (branch.timeline === files.position.branch.timeline) return null
  const connection = new SourceConnection(local, 'pg_rewind', upstream, source)
  const statements = source.clientStatements
  const done = await work(
    local,
    duration(around, around.tempo.rewind),
    signal,
    () => {
      const delivers = connection.delivers()
      if (delivers === true) files.damaged = { timeline: branch.timeline, isSameBoot: true }
      return delivers
    },
    () => {
      if (!source.files) return
      const { position } = source.files
      // Under load the copied WAL ends before the point at which the copied pages are consistent.
      const isBusy = source.clientStatements > statements
      const copied = isBusy ? { ...position, lsn: lsn(position.lsn - 1) } : position
      server.files = { ...copiedDataFiles(source.files, copied), opensAfter: isBusy ? copied : null }
    },
  )
  return done ? null : { reason: connection.outage ?? 'broken off', isOutage: connection.outage !== null }
}

/** `postgres --single`: brings a crashed directory to a clean shutdown, on its own timeline, by adding WAL. */
export function recoverAlone(local: Local, signal: AbortSignal): Promise<boolean> {
  const { around, server } = local
  return work(
    local,
    duration(around, around.tempo.crashRecovery),
    signal,
    () => server.postmaster === null,
    () => {
      const { files } = server
      if (!files || files.damaged) return
      const { branch: found, lsn: start } = files.position
      const isOwnEnd = found.owner === server.host && found.end === start
      const branch = isOwnEnd ? found : { ...found, owner: server.host, parent: found, forkLsn: start }
      const end = lsn(start + SEGMENT_REST_BYTES)
      branch.end = end
      files.position = { branch, lsn: end }
      files.standbySignal = false
      files.checkpoint = { start: lsn(end - CHECKPOINT_BYTES), end, timeline: branch.timeline }
      files.state = 'shut down'
    },
  )
}
