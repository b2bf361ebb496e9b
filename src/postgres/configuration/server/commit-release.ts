/**
 * Emptying `synchronous_standby_names` releases waiting commits only when the checkpointer has read the change, which can take as long as a
 * checkpoint. A WAL sender reads that setting by itself, however, and releases the commits that its receiver confirms. So until the checkpointer
 * is free, the agent acts as a WAL receiver of its own server and confirms the WAL. Only the WAL sender of that connection gets a
 * `synchronous_standby_names` that names this receiver.
 *
 * Invariant: the agent's receiver stores no WAL, and releases only commits that an idle checkpointer would have released. It confirms no WAL
 * before the server has written it, it ends before the agent writes other standby names, and no standby enters the `sync` key while it is
 * connected (sync-enforcement.ts). It also ends with the agent. The checkpointer never reads the receiver's name, so if the receiver ends early,
 * commits wait only for the end of the checkpoint.
 */
import { STRICT_PLACEHOLDER } from '../../../cluster/connections/standby-names.ts'
import { lsn, parseLsn } from '../../../cluster/wal/lsn.ts'
import { budgetOf } from '../../../ports/clock.ts'
import type { Observation } from '../../../ports/postgres-sql.ts'
import { rowsOrThrow, textColumn } from '../../connection/sql.ts'
import { holdsCommitsNeedlessly } from '../../core/sync-names.ts'
import { errorText, mainFilePath } from '../../files.ts'
import { signalProcess } from '../../processes/process-table.ts'
import type { RunningParts } from '../configuration-files.ts'

/** An idle checkpointer handles a reload within this interval, so the agent's WAL receiver is started only for a busy one. */
const POLL_MS = 250
const QUERY_LIMIT_MS = 5000
const FIRST_RETRY_MS = 1000
const LONGEST_RETRY_MS = 30_000

export class CommitRelease {
  readonly #parts: RunningParts
  #run: AbortController | null = null

  constructor(parts: RunningParts) {
    this.#parts = parts
  }

  /** Called with each observation of the cycle. The release of waiting commits runs beside the cycles, also while the DCS is away. */
  afterObservation(seen: Observation): void {
    if (this.#run || !this.#isNeeded(seen)) return
    const run = new AbortController()
    this.#run = run
    void this.#release(run)
  }

  /**
   * Ends the receiver. The configuration files give the receiver's name to the WAL sender whose PID is `onlySender`. This clears that field, so that
   * the next write of the files drops the name.
   */
  stop(): void {
    this.#run?.abort()
    this.#run = null
    this.#parts.files.standbyNames.onlySender = null
  }

  /** Watches until no commit is held any more, and then takes the receiver's name out of the files. After a `stop`, that is left to its caller. */
  async #release(run: AbortController): Promise<void> {
    const { files, log, server } = this.#parts
    try {
      await this.#watch(AbortSignal.any([run.signal, server.watchSignal]))
      if (this.#run !== run) return
      const hasReceiverInFiles = files.standbyNames.onlySender !== null
      this.stop()
      if (hasReceiverInFiles && server.state === 'running' && !server.watchSignal.aborted && (await this.#mayWrite()))
        await files.writeServerConfiguration(server.watchSignal)
    } catch (error) {
      if (this.#run === run) this.stop()
      log.error(`The release of waiting commits has failed: ${errorText(error)}`)
    }
  }

  /** Whether commits may be waiting for a standby although the agent lets this primary commit without one. */
  #isNeeded(seen: Observation): boolean {
    return holdsCommitsNeedlessly(this.#parts.files.syncFacts(), seen)
  }

  /** Whether the agent may write postgresql.conf. In a pause it may do so only if the DBA has not edited the file. */
  async #mayWrite(): Promise<boolean> {
    const { files, settings } = this.#parts
    return !settings().paused || (await files.managed.stateOf(mainFilePath(files.config()))) === 'intact'
  }

  /**
   * Polls the server while the release is needed, and starts the receiver once a commit really waits. A failed receiver is retried with a backoff.
   */
  async #watch(signal: AbortSignal): Promise<void> {
    const { clock, log, server, sql } = this.#parts
    let isReceiving = false
    let retryMs = FIRST_RETRY_MS
    const receive = async (): Promise<void> => {
      isReceiving = true
      const reason = await this.#receive(signal).catch(errorText)
      if (signal.aborted) return
      log.warning(
        `Commits wait until PostgreSQL's checkpointer is free, because the agent cannot release them: ${reason}`,
      )
      await clock.sleep(retryMs, signal)
      retryMs = Math.min(2 * retryMs, LONGEST_RETRY_MS)
      isReceiving = false
    }
    for (;;) {
      await clock.sleep(POLL_MS, signal)
      if (signal.aborted || server.state !== 'running') return
      // A server that does not answer changes nothing: a running receiver stays, and no new one is started.
      const observed = await sql.observeNow(signal)
      if (observed.kind !== 'observed') continue
      if (!this.#isNeeded(observed.observation)) return
      if (!isReceiving && observed.observation.commitsWaitFor === 'standby') void receive()
    }
  }

  /** Streams and confirms the server's own WAL. @returns why the stream has ended */
  async #receive(signal: AbortSignal): Promise<string> {
    const { clock, files, log, sql } = this.#parts
    if (!(await this.#mayWrite())) return 'it leaves postgresql.conf alone during the pause'
    // A replication connection to a database needs no `replication` line in pg_hba.conf, and can run SQL. The receiver's name is
    // `STRICT_PLACEHOLDER`, which no real standby has.
    const keywords = { ...sql.superuserKeywords, replication: 'database', application_name: STRICT_PLACEHOLDER }
    const connection = sql.connector.connection(keywords)
    const ask = async (call: string): Promise<string> => {
      const budget = budgetOf(clock, QUERY_LIMIT_MS, signal)
      const [row = {}] = rowsOrThrow(await connection.query(`SELECT pg_catalog.${call} AS value`, [], budget))
      return textColumn(row, 'value')
    }
    try {
      const pid = Number(await ask('pg_backend_pid()'))
      signal.throwIfAborted()
      files.standbyNames.onlySender = pid
      await files.writeServerConfiguration(signal)
      // Only this connection's WAL sender is told to reload. postgresql.conf includes the file with the receiver's name by a path that only this WAL
      // sender can open, so on a general reload every other process would log that it skips the file.
      signalProcess(pid, 'SIGHUP')
      const names = await ask("current_setting('synchronous_standby_names')")
      if (names !== STRICT_PLACEHOLDER) return 'the server does not read the postgresql.conf of the agent'
      log.info(
        "PostgreSQL's checkpointer is busy and still makes commits wait for a standby, so the agent releases them",
      )
      // The stream begins one byte before the end, so that the sender has something to send, and gets a reply.
      const flushed = parseLsn(await ask('pg_current_wal_flush_lsn()')) ?? 1
      return await connection.confirmWal(lsn(flushed - 1), signal)
    } finally {
      connection.close()
    }
  }
}
