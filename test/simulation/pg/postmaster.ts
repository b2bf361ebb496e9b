import { type Lsn, lsn, maxLsn } from '../../../src/cluster/wal/lsn.ts'
import { timeline } from '../../../src/cluster/wal/timeline.ts'
import type { StopMode } from '../../../src/ports/postgres.ts'
import { EPOCH_MS } from '../engine/clock.ts'
import { Process } from '../engine/process.ts'
import { ARCHIVE_EVERY_MS } from './archive.ts'
import { CommitQueue } from './commits.ts'
import type { DataFiles, Restore } from './data.ts'
import type { ReplicationLink } from './link.ts'
import { WalReceiver } from './receiver.ts'
import type { PgServer } from './server.ts'
import { duration } from './surroundings.ts'
import type { Branch } from './wal.ts'

export const CHECKPOINT_BYTES = 120
const END_OF_RECOVERY_BYTES = 56
const REPLAY_STEP_MS = 200

/** One run of a postmaster and its children, from launch to exit. */
export class Postmaster {
  readonly server: PgServer
  readonly files: DataFiles
  readonly process: Process
  /** The value of `pg_postmaster_start_time()`. */
  readonly startTime: string
  phase: 'starting' | 'ready' | 'stopping' | 'ended' = 'starting'
  inRecovery: boolean
  replayLsn: Lsn
  /** Whether the server has replayed the WAL that was on its disk at the start. Only then does it start a WAL receiver or complete a promotion. */
  hasReplayedLocalWal = false
  replayPaused = false
  /** Fault: only the postmaster hangs, and its process state does not show it. Open sessions keep working. */
  isDeaf = false
  /** Fault: a query holds a lock that replay needs. */
  replayBlocked = false
  archivedSegments = 0
  #promoting = false
  readonly receiver: WalReceiver
  readonly commits: CommitQueue
  /** Walsenders by the host of their standby. */
  readonly links = new Map<string, ReplicationLink>()

  constructor(server: PgServer, files: DataFiles) {
    this.server = server
    this.files = files
    this.process = new Process(server.around.scheduler, { wakesCode: false })
    this.startTime = new Date(EPOCH_MS + Math.floor(server.around.scheduler.now)).toISOString()
    this.inRecovery = files.standbySignal || files.restore !== null
    const wasStandby = files.state === 'in archive recovery' || files.state === 'shut down in recovery'
    // A former primary has no minimum recovery point, so it replays everything before it accepts connections.
    if (!wasStandby || !this.inRecovery) files.minRecoveryLsn = files.position.lsn
    this.replayLsn = files.minRecoveryLsn
    this.receiver = new WalReceiver(this)
    this.commits = new CommitQueue(this)
  }

  begin(): void {
    const { around, disk } = this.server
    const { files } = this
    const clean = files.state === 'shut down' || files.state === 'shut down in recovery'
    const ms = duration(around, around.tempo.start) + (clean ? 0 : duration(around, around.tempo.crashRecovery))
    if (this.inRecovery) files.state = 'in archive recovery'
    else if (!clean) files.state = 'in crash recovery'
    if (files.damaged) around.observer.startedHalfRewound?.(this.server)
    disk.sync(this.process, files.damaged ? 50 : ms, () => {
      if (this.phase !== 'starting') return
      if (files.damaged) return this.end()
      if (files.restore && !files.standbySignal) this.#replayArchive(files.restore)
      else if (this.inRecovery) this.#replayLocalWal()
      else this.#openAsPrimary()
      this.openIfConsistent()
    })
  }

  openIfConsistent(): void {
    const { opensAfter, position } = this.files
    if (this.phase !== 'starting') return
    if (this.inRecovery && opensAfter?.branch === position.branch && position.lsn <= opensAfter.lsn) return
    this.files.opensAfter = null
    this.phase = 'ready'
    this.server.changed()
  }

  /** With `recovery.signal` the server never streams, and opens for writes at the first segment that it cannot get. */
  #replayArchive(restore: Restore): void {
    const { files, server } = this
    server.disk.io(this.process, 1000, () => {
      if (this.phase !== 'ready') return
      const missing = restore.archiveEnd - this.replayLsn
      if (missing > 0 && restore.hasCommand) {
        this.replayLsn = lsn(this.replayLsn + Math.min(missing, restore.bytesPerSecond))
        files.position = { ...files.position, lsn: this.replayLsn }
        files.minRecoveryLsn = this.replayLsn
        return this.#replayArchive(restore)
      }
      if (missing > 0) server.around.observer.restoreCutShort?.(server, missing)
      this.hasReplayedLocalWal = true
      if (!this.#promoting) this.#finishPromotion(duration(server.around, server.around.tempo.promotion))
    })
  }

  #replayLocalWal(): void {
    const { around, disk } = this.server
    const replayed = (): void => {
      if (this.phase === 'stopping') return
      this.replayLsn = this.files.position.lsn
      this.hasReplayedLocalWal = true
      if (!this.#promoting) this.receiver.start()
    }
    // On a slow disk, replay proceeds in steps, so that the rest is fast once the disk has recovered.
    const replay = (leftMs: number): void => {
      const ms = disk.factor > 1 ? Math.min(leftMs, REPLAY_STEP_MS) : leftMs
      disk.io(this.process, ms, () => (leftMs > ms ? replay(leftMs - ms) : replayed()))
    }
    if (this.replayLsn >= this.files.position.lsn) replayed()
    else replay(duration(around, around.tempo.replay))
  }

  /** The WAL up to `end` is flushed, so it may be sent to standbys, and commits may be acknowledged. */
  advanceTo(end: Lsn): void {
    const { files } = this
    files.position = { branch: files.position.branch, lsn: end }
    files.position.branch.end = end
    this.replayLsn = end
    this.ship()
    this.commits.check()
  }

  /** Accepts a new connection. */
  accept(then: () => void): void {
    if (!this.isDeaf) this.process.after(1, then)
  }

  ship(): void {
    for (const link of this.links.values()) link.pump()
  }

  promote(): void {
    this.process.deliver(() => {
      if (this.phase !== 'ready' || !this.inRecovery || this.#promoting) return
      this.#promoting = true
      this.receiver.stop()
      this.#finishPromotion(duration(this.server.around, this.server.around.tempo.promotion))
    })
  }

  stop(mode: StopMode): void {
    const { disk } = this.server
    this.process.after(2, () => {
      if (this.phase === 'ended') return
      if (mode === 'immediate') return this.end()
      if (this.phase === 'stopping') return
      const wasStarting = this.phase === 'starting'
      this.phase = 'stopping'
      disk.io(this.process, 20, () => this.#clientsGone(wasStarting))
    })
  }

  get isPromoting(): boolean {
    return this.#promoting
  }

  get clientsAreGone(): boolean {
    return this.phase === 'ended' || this.#clientsEnded
  }
  #clientsEnded = false

  checkpoint(then: () => void): void {
    const { around, disk } = this.server
    disk.sync(this.process, duration(around, around.tempo.checkpoint), () => {
      if (this.phase !== 'ready') return
      if (!this.inRecovery) this.#writeCheckpoint()
      then()
    })
  }

  reload(): void {
    this.process.after(1, () => {
      if (this.phase === 'ended') return
      this.commits.ruleChanged()
      this.receiver.reconfigured()
    })
  }

  /** Ends the postmaster at once, whatever it was doing. Its files stay as they are. */
  end(): void {
    if (this.phase === 'ended') return
    this.phase = 'ended'
    this.process.kill()
    this.commits.drop()
    this.receiver.stop()
    for (const link of this.links.values()) link.close()
    if (this.server.postmaster === this) this.server.postmaster = null
    this.server.changed()
  }

  #openAsPrimary(): void {
    const { files, server } = this
    const { branch, lsn: end } = files.position
    if (branch.owner !== server.host || branch.end !== end) {
      // The server opens as a primary without a promotion, although another server wrote this timeline or the timeline continues beyond this
      // position. Its new WAL therefore forms a second branch with the same timeline number.
      const beside: Branch = {
        ...branch,
        owner: server.host,
        parent: branch,
        forkLsn: end,
        end,
        createdAt: server.around.scheduler.now,
      }
      files.position = { branch: beside, lsn: end }
      server.around.observer.branchCreated(beside, 'restart beside its timeline')
    }
    if (files.state === 'in crash recovery') this.#writeCheckpoint()
    files.state = 'in production'
    this.#archiveRegularly()
  }

  #archiveRegularly(): void {
    const { archive } = this.server.around
    if (!archive) return
    this.process.after(ARCHIVE_EVERY_MS, () => {
      archive.store(this.files.position)
      this.archivedSegments++
      this.#archiveRegularly()
    })
  }

  #finishPromotion(ms: number): void {
    const { server, files } = this
    server.disk.sync(this.process, ms, () => {
      if (this.phase !== 'ready' || !this.inRecovery) return
      if (server.promotionHangs || this.replayBlocked || !this.hasReplayedLocalWal) {
        this.process.after(500, () => this.#finishPromotion(0))
        return
      }
      const { branch: parent, lsn: end } = files.position
      const archived = server.restoreSource?.newestTimeline(parent.systemIdentifier) ?? 0
      const next = timeline(Math.max(files.newestTimeline, parent.timeline, archived) + 1)
      const branch: Branch = {
        systemIdentifier: parent.systemIdentifier,
        timeline: next,
        owner: server.host,
        parent,
        forkLsn: end,
        end,
        createdAt: server.around.scheduler.now,
      }
      files.newestTimeline = next
      files.position = { branch, lsn: end }
      files.state = 'in production'
      files.standbySignal = false
      files.restore = null
      this.inRecovery = false
      server.around.observer.branchCreated(branch, 'promotion')
      server.around.archive?.store(files.position)
      this.#archiveRegularly()
      for (const link of this.links.values()) link.close()
      this.advanceTo(lsn(end + END_OF_RECOVERY_BYTES))
      this.commits.opened()
      server.changed()
    })
  }

  #writeCheckpoint(): void {
    const { files } = this
    const start = lsn(Math.max(this.commits.insertLsn, files.position.lsn))
    const end = lsn(start + CHECKPOINT_BYTES)
    files.checkpoint = { start, end, timeline: files.position.branch.timeline }
    this.commits.insertLsn = end
    this.advanceTo(end)
  }

  #clientsGone(wasStarting: boolean): void {
    const { server, files } = this
    const { around } = server
    this.commits.drop()
    this.#clientsEnded = true
    server.changed()
    if (wasStarting && !this.inRecovery) return this.end()
    if (this.inRecovery) {
      this.receiver.stop()
      server.disk.io(this.process, 30, () => {
        files.state = 'shut down in recovery'
        files.minRecoveryLsn = maxLsn(files.minRecoveryLsn, this.replayLsn)
        this.end()
      })
      return
    }
    files.state = 'shutting down'
    server.disk.sync(this.process, duration(around, around.tempo.checkpoint), () => {
      this.#writeCheckpoint()
      files.state = 'shut down'
      around.archive?.store(files.position)
      server.changed()
      this.#endWhenSent()
    })
  }

  /** Ends the postmaster once each standby has confirmed the shutdown checkpoint or its WAL sender has timed out, unless the archiver hangs. */
  #endWhenSent(): void {
    const open = [...this.links.values()].some((link) => link.flushLsn < this.files.position.lsn)
    if (!open && !this.server.archiverHangs) this.process.after(5, () => this.end())
    else this.process.after(20, () => this.#endWhenSent())
  }
}
