import { readdir, rm, stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { elapsedMs, type Instant, LONG_AGO } from '../../cluster/time.ts'
import { walFolder } from '../../pg-tools/history-files.ts'
import type { ArchiveFacts, ArchiveNeed } from '../../ports/archive-watch.ts'
import { nextTick, withBudget } from '../../ports/clock.ts'
import type { Context } from '../context.ts'
import type { LocalDataDirectory } from '../data-directory.ts'
import { errorText, exists } from '../files.ts'
import type { ProcessIdentity } from '../processes/process-table.ts'
import { WatchedProcess } from '../processes/process-table.ts'
import type { WatchedServer } from '../processes/watched-server.ts'
import type { SqlSessions } from '../sessions/sql-sessions.ts'
import {
  endConnectingReceiver,
  isRetrying,
  killRestoreCommand,
  programOf,
  type RestoreCall,
  replayingSegmentOf,
  restoreCall,
  startupProcess,
} from './calls.ts'
import {
  type ArchiveSkipState,
  INITIAL_SKIP_STATE,
  isFull,
  limitMs,
  nextSkipState,
  type RestoreSample,
  SKIP_MS,
} from './patience.ts'
import { type ShortcutParts, Shortcuts } from './shortcuts.ts'
import { SKIP_FILE } from './wrapper.ts'

export interface RestoreWatchParts extends ShortcutParts, Pick<Context, 'log' | 'problems'> {
  readonly server: Pick<WatchedServer, 'role' | 'state' | 'current' | 'reload' | 'watchSignal'>
  readonly sql: Pick<SqlSessions, 'observeNow'>
  readonly dataDirectory: Pick<LocalDataDirectory, 'path' | 'hasBackupLabel'>
}

const IDLE_POLL_MS = 500
const BUSY_POLL_MS = 100
/** A new startup process is looked for this often, because its first calls follow at once. */
const START_POLL_MS = 20
/** A primary calls no restore_command, so it is only polled for a change of role. */
const PRIMARY_POLL_MS = 2000
const QUERY_LIMIT_MS = 1000
/** A call of restore_command is reported after this time, even if it is allowed to take longer. */
const REPORT_AFTER_MS = 10_000
/** For how long the report stays. It outlasts a failover, so that the DBA still finds it in `status`. */
const REPORT_FOR_MS = 60_000

/** What is known of one startup process. */
interface StartupState {
  readonly startup: ProcessIdentity
  readonly watched: WatchedProcess
  readonly skipFile: string
  hasSkipFile: boolean
  /** The agent's patience with the archive: how long the calls have delivered nothing, and whether the archive is being skipped. */
  patience: ArchiveSkipState
  /** The time of the last sample. */
  at: Instant
  /** The segment that the startup process replayed at the last sample. It is read only while the archive is skipped. */
  segment: string | null
  /** The last call in which the wrapper was seen waiting to retry the command after an exit code above 125 (`isRetrying`). */
  failingPid: number | null
  /** The last call of restore_command that was seen, the time since which it has delivered nothing, and the state of its files at that sample. */
  last: { readonly call: RestoreCall; readonly since: Instant; readonly fetched: FetchProgress } | null
}

interface FetchProgress {
  /** The size of the file that the command writes. */
  readonly bytes: number
  /** The inode of the segment in `pg_wal`, which changes when PostgreSQL replaces it with the fetched one. */
  readonly inode: number
}

/**
 * A `restore_command` that hangs keeps a standby from streaming and from finishing a promotion. This class samples the command's calls in /proc. When
 * they have delivered nothing for too long (`nextSkipState` decides), it creates the skip file and kills the call. While that file exists, the
 * agent's wrapper around the command (wrapper.ts) tells PostgreSQL that the archive lacks the WAL.
 * The time limit depends on how much the standby needs the archive (`ArchiveNeed`). With `only source` the archive is never skipped.
 * The same file lets a standby pass by an archive that works, but has nothing to offer (`Shortcuts`).
 */
export class RestoreWatch {
  readonly shortcuts: Shortcuts
  readonly #parts: RestoreWatchParts
  #facts: ArchiveFacts = { need: () => 'only source', timelines: () => 'unknown', leader: () => null }
  #noticed = ''
  /** Aborts the sleep between two checks. */
  #sleeper = new AbortController()
  #startup: StartupState | null = null
  #checkQueue: Promise<void> = Promise.resolve()
  #reportedAt: Instant = LONG_AGO
  #failure: string | null = null

  constructor(parts: RestoreWatchParts) {
    this.#parts = parts
    this.shortcuts = new Shortcuts(parts, this.wake)
  }

  readonly wake = (): void => this.#sleeper.abort('woken')

  /** Checks at once if the facts have changed. */
  notice(): void {
    const { need, timelines, leader } = this.#facts
    const facts = JSON.stringify([need(), timelines(), leader()])
    if (facts !== this.#noticed) this.wake()
    this.#noticed = facts
  }

  async run(facts: ArchiveFacts, signal: AbortSignal): Promise<void> {
    const { clock, server } = this.#parts
    this.#facts = facts
    signal.addEventListener('abort', this.wake, { once: true })
    while (!signal.aborted) {
      const wasWoken = this.#sleeper.signal.aborted
      if (wasWoken) this.#sleeper = new AbortController()
      await this.check(signal)
      const state = this.#startup
      const sleep = this.#sleeper.signal
      const isStarting = server.state === 'starting'
      // The samples come more often during a start, while calls have delivered nothing, and while the archive is skipped.
      const isBusy = state ? isStarting || state.patience.waitedMs > 0 || state.hasSkipFile : isStarting || wasWoken
      if (isBusy) await clock.sleep(state ? BUSY_POLL_MS : START_POLL_MS, sleep)
      else await nextTick(clock, state === null && server.role === 'primary' ? PRIMARY_POLL_MS : IDLE_POLL_MS, sleep)
    }
    await this.#forget().catch(() => undefined)
  }

  /** Never throws. A promotion awaits this check, so that the archive is no longer skipped if the promotion needs it. */
  check(signal: AbortSignal): Promise<void> {
    this.#checkQueue = this.#checkQueue
      .then(() => this.#check(signal))
      .catch((error: unknown) => {
        const text = `restore_command cannot be limited: ${errorText(error)}`
        if (text !== this.#failure) this.#parts.log.error(text)
        this.#failure = text
      })
    return this.#checkQueue
  }

  async #check(signal: AbortSignal): Promise<void> {
    const { clock, problems, server } = this.#parts
    if (elapsedMs(this.#reportedAt, clock.now()) >= REPORT_FOR_MS) problems.report('restore_hangs', null)
    const startupState = await this.#currentStartup()
    if (!startupState) return
    const { startup, watched, skipFile } = startupState
    // This is the state of a standby that streams, in which a sample would change nothing.
    const isQuiet = startupState.last === null && isFull(startupState.patience) && !watched.mayHaveChildren()
    const call = isQuiet ? null : restoreCall(startup)
    if (isQuiet) startupState.at = clock.now()
    else await this.#weighPatience(startupState, call, signal)
    const shortcut = await this.shortcuts.judge(this.#facts, {
      startup,
      isCalling: call !== null,
      hasBegunReplay: () => replayingSegmentOf(startup) !== null,
      need: () => this.#archiveNeed(call),
      isStreaming: () => this.#isStreaming(signal),
    })
    const isSkipped = startupState.patience.skip !== null || shortcut === 'skip'
    if (isSkipped !== startupState.hasSkipFile)
      await (isSkipped ? writeFile(skipFile, '') : rm(skipFile, { force: true }))
    startupState.hasSkipFile = isSkipped
    // The call is looked for anew, because one may have begun just before the file was written.
    const running = isSkipped ? restoreCall(startup) : null
    if (running) killRestoreCommand(running)
    const postmaster = shortcut === 'cannot stream' ? server.current() : null
    if (!postmaster) return
    endConnectingReceiver(postmaster)
    // PostgreSQL would sleep for `wal_retrieve_retry_interval` before it asks the archive again. A reload wakes it.
    server.reload()
  }

  async #weighPatience(startupState: StartupState, call: RestoreCall | null, signal: AbortSignal): Promise<void> {
    const sample = await this.#sample(startupState, call, signal)
    const before = startupState.patience
    const after = nextSkipState(before, sample)
    if (call && isRetrying(call)) startupState.failingPid = call.pid
    if (call && !before.skip) this.#reportSlowCall(startupState, call, sample, after)
    if (after.skip && !before.skip) {
      const waited = `has delivered no WAL for ${Math.round(after.skip.limitMs / 1000)} s`
      this.#parts.log.warning(`restore_command ${waited}: PostgreSQL goes on without the archive for now`)
    }
    startupState.patience = after
  }

  /**
   * Returns the state of the running startup process, and begins anew if that is another process than before. `null`: the server is not in recovery.
   */
  async #currentStartup(): Promise<StartupState | null> {
    const { server, dataDirectory, clock } = this.#parts
    if (this.#startup?.watched.isAlive()) return this.#startup
    await this.#forget()
    const postmaster = server.role === 'primary' ? null : server.current()
    const startup = postmaster && startupProcess(postmaster)
    if (!startup) return null
    // Old `SKIP_FILE` files, which make the wrapper skip the archive, come from an agent that was killed, or were copied from another member.
    for (const name of await readdir(dataDirectory.path))
      if (name.startsWith(SKIP_FILE)) await rm(join(dataDirectory.path, name), { force: true })
    const skipFile = join(dataDirectory.path, `${SKIP_FILE}${startup.pid}`)
    const unseen = { segment: null, failingPid: null, last: null, hasSkipFile: false }
    const watched = new WatchedProcess(startup)
    this.#startup = { startup, watched, skipFile, patience: INITIAL_SKIP_STATE, at: clock.now(), ...unseen }
    return this.#startup
  }

  async #forget(): Promise<void> {
    const startupState = this.#startup
    this.#startup = null
    startupState?.watched.close()
    if (startupState?.hasSkipFile) await rm(startupState.skipFile, { force: true })
  }

  async #sample(startupState: StartupState, call: RestoreCall | null, signal: AbortSignal): Promise<RestoreSample> {
    const { clock, server, settings } = this.#parts
    const { at, segment, patience } = startupState
    const { skip, waitedMs } = patience
    startupState.at = clock.now()
    startupState.segment = skip ? replayingSegmentOf(startupState.startup) : null
    const passedMs = elapsedMs(at, startupState.at)
    const hasReplayed = segment !== null && startupState.segment !== segment
    const isSkipOver = skip !== null && skip.forMs + passedMs >= SKIP_MS
    return {
      // A call that is seen for the first time may have begun just now, so only a short part of the interval counts.
      elapsedMs: call && !skip && waitedMs === 0 ? Math.min(passedMs, BUSY_POLL_MS) : passedMs,
      need: call || skip ? await this.#archiveNeed(call) : this.#facts.need(),
      timeoutMs: settings().restoreCommandTimeoutMs,
      isCalling: call !== null,
      hasDelivered: await this.#detectDelivery(startupState, call),
      hasReplayed,
      isStreaming: (isSkipOver || hasReplayed) && (await this.#isStreaming(signal)),
      isPromoting: server.role === 'promoted',
    }
  }

  async #archiveNeed(call: RestoreCall | null): Promise<ArchiveNeed> {
    const { server, dataDirectory } = this.#parts
    // Outside standby mode, "no such file" would end the recovery early.
    const isStandby = server.role === 'promoted' || (await exists(join(dataDirectory.path, 'standby.signal')))
    // A call without a `file` runs without the agent's wrapper, and so cannot be ended.
    const need = call?.file === null || !isStandby ? 'only source' : this.#facts.need()
    // A restored backup gets the longer time limit of `missing WAL`, because it learns from the archive which timeline to follow.
    return need !== 'only source' && (await dataDirectory.hasBackupLabel()) ? 'missing WAL' : need
  }

  /** @returns whether WAL has come from the archive since the last sample */
  async #detectDelivery(startupState: StartupState, call: RestoreCall | null): Promise<boolean> {
    const { last } = startupState
    const fetchedNow = last && (await this.#readFetchProgress(last.call))
    const hasDelivered =
      fetchedNow !== null && (fetchedNow.bytes > (last?.fetched.bytes ?? 0) || fetchedNow.inode !== last?.fetched.inode)
    const since = last && last.call.pid === call?.pid && !hasDelivered ? last.since : startupState.at
    startupState.last = call && { call, since, fetched: await this.#readFetchProgress(call) }
    return hasDelivered
  }

  async #readFetchProgress({ file }: RestoreCall): Promise<FetchProgress> {
    const wal = walFolder(this.#parts.dataDirectory.path)
    const found = (name: string) => stat(join(wal, name)).catch(() => null)
    const segment = file === null || file.endsWith('.history') ? null : await found(file)
    return { bytes: (await found('RECOVERYXLOG'))?.size ?? 0, inode: segment?.ino ?? 0 }
  }

  async #isStreaming(signal: AbortSignal): Promise<boolean> {
    const { clock, sql } = this.#parts
    const seen = await withBudget(clock, QUERY_LIMIT_MS, signal, (budget) => sql.observeNow(budget.signal))
    return seen.kind === 'observed' && seen.observation.walReceiver?.status === 'streaming'
  }

  /**
   * Only a single long call is a problem. A healthy but distant archive shows several calls that each fail after a moment. So when a skip begins, a
   * call is reported only if it has used up 80% of the time limit by itself.
   */
  #reportSlowCall(startupState: StartupState, call: RestoreCall, sample: RestoreSample, after: ArchiveSkipState): void {
    const { last, at, patience, failingPid } = startupState
    const callMs = elapsedMs(last?.since ?? at, at)
    const isLong = callMs >= (after.skip ? limitMs(patience, sample) * 0.8 : REPORT_AFTER_MS)
    if (!isLong) return
    const { problems, log } = this.#parts
    this.#reportedAt = at
    const facts = { program: failingPid === call.pid ? null : programOf(call), isSkipped: after.skip !== null }
    problems.report('restore_hangs', facts, (text) => facts.isSkipped || log.warning(text))
  }
}
