import { isNofailover } from '../cluster/keys/tags.ts'
import { type HostReport, MEASURING } from '../cluster/reports/host-report.ts'
import type { MemberProblems, Observed } from '../cluster/reports/member-problem.ts'
import type { Json } from '../cluster/text/json.ts'
import { elapsedMs, type Instant } from '../cluster/time.ts'
import type { Config } from '../config/types.ts'
import { type Clock, withBudget } from '../ports/clock.ts'
import type { Fence } from '../ports/fence.ts'
import type { Log } from '../ports/log.ts'
import type { RaftHost } from '../ports/raft-host.ts'
import type { LocalPostgres } from '../postgres/postgres.ts'

interface Parts {
  readonly config: () => Config
  readonly server: Pick<LocalPostgres['ports'], 'postgres' | 'lifecycle' | 'sql' | 'dataDirectory' | 'recovery'>
  readonly fence: Pick<Fence, 'disable'>
  readonly problems: MemberProblems
  readonly clock: Clock
  readonly log: Log
}

/** `describe` waits this long for a measurement, which may itself take up to `MEASURE_MS`. */
const ANSWER_MS = 1000
const QUERY_LIMIT_MS = 5000
const MEASURE_MS = 120_000
/**
 * `describe` measures this host in the background, and discards a result that is older than this. A command that waits for the result polls more
 * often, so an older result was measured for an earlier command.
 */
const FRESH_MS = 10_000
const STOP_MS = 10_000
const NEVER = new AbortController().signal

/**
 * Lets the built-in Raft inspect this host and stop its server for `matriarchctl recover`, which founds a new Raft group on a surviving host
 * after the majority is lost. It works beside the HA cycle and before the first cycle, because an agent that starts without a Raft majority
 * runs no cycle.
 */
export class AgentRaftHost implements RaftHost {
  readonly #parts: Parts
  #measuring: Promise<{ readonly report: HostReport; readonly at: Instant }> | null = null
  #isStopping = false

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /**
   * Returns where this host's WAL ends and what else a recovery compares, or `MEASURING` if the caller is to ask again. An error is returned
   * as text.
   */
  async describe(): Promise<Json> {
    const { clock } = this.#parts
    this.#measuring ??= withBudget(clock, MEASURE_MS, NEVER, ({ signal }) => this.#report(signal)).then((report) => ({
      report,
      at: clock.now(),
    }))
    const measured = await Promise.race([this.#measuring, clock.sleep(ANSWER_MS, NEVER)]).catch((error: Error) => error)
    if (!measured) return MEASURING
    this.#measuring = null
    if (measured instanceof Error) return measured.message
    return elapsedMs(measured.at, clock.now()) > FRESH_MS ? MEASURING : measured.report
  }

  /**
   * Stops PostgreSQL if `exclusion` is set, which means that the cluster was recovered on another host. Even a standby is stopped, because clients would
   * read stale data from it.
   */
  stopIfGroupReplaced(exclusion: Observed<'raft_replaced'> | null): void {
    const { problems, server, log } = this.#parts
    problems.report('raft_replaced', exclusion)
    if (exclusion === null || this.#isStopping || !server.postgres.isAlive()) return
    this.#isStopping = true
    log.warning('Stopping PostgreSQL: the cluster was recovered on another host')
    void this.#stop()
      .catch((error: unknown) => log.error('PostgreSQL could not be stopped', error))
      .finally(() => {
        this.#isStopping = false
      })
  }

  async #stop(): Promise<void> {
    const { server, fence } = this.#parts
    const outcome = await server.lifecycle.stop({ mode: 'immediate', checkpoint: false, limitMs: STOP_MS }, NEVER)
    // The fence is disabled, because the lease will not be renewed and a watchdog would reset the host.
    if (outcome === 'stopped') await fence.disable()
  }

  async #report(signal: AbortSignal): Promise<HostReport> {
    const { config, clock, server } = this.#parts
    const { postgres, sql, dataDirectory, recovery } = server
    const content = await dataDirectory.inspect()
    if (content.kind === 'inaccessible') throw new Error(`its data directory cannot be read: ${content.reason}`)
    const control = content.kind === 'empty' ? null : await dataDirectory.controlData(signal)
    if (content.kind === 'present' && !control)
      throw new Error('pg_controldata finds no database in its data directory')
    const queried = postgres.isAlive()
      ? await withBudget(clock, QUERY_LIMIT_MS, signal, (one) => sql.observeNow(one.signal))
      : null
    const standby = queried?.kind === 'observed' && queried.observation.inRecovery ? queried.observation : null
    // `measureWal` reads the WAL files to find their end. It gets the replay position if the server runs as a standby.
    const wal = control && (await recovery.measureWal(standby?.replayedLsn ?? null, signal))
    const { name, tags, dynamic } = config()
    return {
      name,
      systemIdentifier: control?.systemIdentifier ?? null,
      isPrimary: postgres.isAlive() && control?.clusterState === 'in production',
      walEnd: wal && { timeline: wal.timeline, lsn: wal.lsn },
      // Why the data directory may lack WAL that this member has confirmed.
      doubt: wal?.damage ?? (control && (await recovery.readIncompleteWalMarker()))?.evidence ?? null,
      lastCommitAt: standby?.replayedAt ?? null,
      isNofailover: isNofailover(tags),
      dynamic,
    }
  }
}
