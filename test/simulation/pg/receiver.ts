import { slotName } from '../../../src/cluster/connections/slot-name.ts'
import { type Lsn, maxLsn, ZERO_LSN } from '../../../src/cluster/wal/lsn.ts'
import { timeline } from '../../../src/cluster/wal/timeline.ts'
import type { Timer } from '../engine/scheduler.ts'
import { ReplicationLink } from './link.ts'
import type { Postmaster } from './postmaster.ts'
import { serverNamed } from './surroundings.ts'
import { type Branch, branchOf, includes, sharedUpTo } from './wal.ts'

/** `wal_retrieve_retry_interval`. */
const RETRY_MS = 5000
const CONNECT_TIMEOUT_MS = 10_000
const RESTARTPOINT_MS = 30_000

/** The standby's side of replication. It keeps connecting to `primary_conninfo`, and writes the WAL that it receives. */
export class WalReceiver {
  readonly #postmaster: Postmaster
  #running = false
  #attempt = 0
  #timer: Timer | null = null
  #target: string | null = null
  #usesSlot = true
  #restartpointAt = Number.NEGATIVE_INFINITY
  link: ReplicationLink | null = null
  /** pg_last_wal_receive_lsn(): zero until something was streamed since this start. WAL from the archive does not count. */
  receivedLsn = ZERO_LSN
  /** Why the standby does not stream, as PostgreSQL would log it. */
  lastError: string | null = null

  constructor(postmaster: Postmaster) {
    this.#postmaster = postmaster
  }

  start(): void {
    this.#running = true
    this.#connect()
  }

  stop(): void {
    this.#running = false
    this.#attempt++
    if (this.#timer) this.#timer.cancelled = true
    this.link?.close()
  }

  /** Is called after a reload. Reconnects if `primary_conninfo` or the use of a slot has changed. */
  reconfigured(): void {
    const { upstream, usesSlot } = this.#postmaster.files
    if (!this.#running || (upstream === this.#target && usesSlot === this.#usesSlot)) return
    this.link?.close()
    this.#retry(0)
  }

  lost(link: ReplicationLink): void {
    if (this.link !== link) return
    this.link = null
    if (this.#running) this.#retry(10)
  }

  wrote(branch: Branch, end: Lsn): void {
    this.receivedLsn = end
    this.#append(branch, end)
  }

  #append(branch: Branch, end: Lsn): void {
    const { files, server } = this.#postmaster
    const { now } = server.around.scheduler
    // When the WAL switches to a new timeline, the model moves the minimum recovery point to the end of WAL, so that both are always on the same
    // timeline.
    if (branch !== files.position.branch) files.minRecoveryLsn = end
    else if (now - this.#restartpointAt >= RESTARTPOINT_MS) {
      this.#restartpointAt = now
      files.minRecoveryLsn = maxLsn(files.minRecoveryLsn, this.#postmaster.replayLsn)
    }
    files.position = { branch, lsn: end }
    this.#postmaster.openIfConsistent()
    this.#postmaster.ship()
    if (this.#postmaster.replayPaused || this.#postmaster.replayBlocked) return
    if (server.replayDelayMs === 0) this.#postmaster.replayLsn = end
    else
      this.#postmaster.process.after(server.replayDelayMs, () => {
        this.#postmaster.replayLsn = maxLsn(this.#postmaster.replayLsn, end)
      })
  }

  #retry(ms: number): void {
    if (this.#timer) this.#timer.cancelled = true
    this.#attempt++
    this.#timer = this.#postmaster.process.after(ms, () => this.#connect())
  }

  #connect(): void {
    const { files, server, process } = this.#postmaster
    const { network } = server.around
    if (!this.#running || this.link) return
    this.#restore()
    this.#target = files.upstream
    this.#usesSlot = files.usesSlot
    const upstream = this.#target === null ? undefined : serverNamed(server.around, this.#target, server.host)
    if (!upstream || this.#target === null || upstream === server) {
      if (server.restoreSource || this.#target?.includes(',')) this.#retry(RETRY_MS)
      return
    }
    this.#retry(CONNECT_TIMEOUT_MS)
    const attempt = this.#attempt
    const answer = (error: string | null, there: Postmaster | null): void => {
      network.send(upstream.host, server.host, () =>
        process.deliver(() => {
          if (attempt !== this.#attempt || !this.#running) return
          this.lastError = error
          if (error !== null || there === null || there.phase !== 'ready') this.#retry(RETRY_MS)
          else this.#attach(there)
        }),
      )
    }
    network.send(server.host, upstream.host, () => {
      const there = upstream.postmaster
      if (upstream.portBlocked || there?.isDeaf) return
      if (there === null) answer('connection refused', null)
      else there.process.deliver(() => answer(this.#obstacle(there), there))
    })
  }

  /** Restores WAL from the archive. PostgreSQL's startup process does so before each attempt to stream, once it has replayed all local WAL. */
  #restore(): void {
    const { files, server, replayLsn } = this.#postmaster
    if (replayLsn < files.position.lsn || server.disk.isHung) return
    const end = server.restoreSource?.beyond(files.position)
    if (!end) return
    files.newestTimeline = timeline(Math.max(files.newestTimeline, end.branch.timeline))
    this.#append(end.branch, end.lsn)
  }

  /**
   * Why streaming from `upstream` cannot begin, or `null`. Like PostgreSQL, this compares timelines only by number, so it does not refuse a different
   * history with the same number.
   */
  #obstacle(upstream: Postmaster): string | null {
    if (upstream.phase !== 'ready') return 'the database system is starting up'
    const { files, server } = this.#postmaster
    const [mine, theirs] = [files.position, upstream.files.position]
    if (files.systemIdentifier !== upstream.files.systemIdentifier) return 'database system identifier differs'
    if (theirs.branch.timeline < mine.branch.timeline)
      return `highest timeline ${theirs.branch.timeline} of the primary is behind recovery timeline ${mine.branch.timeline}`
    const slot = slotName(server.member)
    if (this.#usesSlot && upstream.inRecovery && upstream.server.standbySlots?.has(slot) === false)
      return `replication slot "${slot}" does not exist`
    files.newestTimeline = timeline(Math.max(files.newestTimeline, theirs.branch.timeline))
    const same = branchOf(theirs.branch, mine.branch.timeline)
    const shared = same && sharedUpTo(theirs, same)
    if (!same || shared === null) return `requested timeline ${mine.branch.timeline} is not in this server's history`
    if (mine.lsn > shared) return 'requested starting point is ahead of the WAL of this server'
    if (!includes(theirs, mine)) server.around.observer.historiesMixed(server, upstream.server)
    return null
  }

  #attach(upstream: Postmaster): void {
    if (this.#timer) this.#timer.cancelled = true
    const name = this.#postmaster.server.host
    upstream.links.get(name)?.close()
    this.link = new ReplicationLink(upstream, this.#postmaster)
    upstream.links.set(name, this.link)
    this.receivedLsn = this.#postmaster.files.position.lsn
    upstream.commits.check()
    this.link.pump()
  }
}
