import type { Instant } from '../../cluster/time.ts'
import type { Lsn } from '../../cluster/wal/lsn.ts'

/**
 * After a package upgrade, a standby that still runs the old minor version may be unable to start a WAL receiver. The agent restarts it once trial
 * logins prove that its upstream is not at fault. This is the state of that check. Written only by rebuild/outdated-server.ts.
 */
export interface OutdatedServer {
  /** `null`: the standby streams, is not meant to, or runs the installed version. */
  readonly outage: StreamOutage | null
  /** A trial login to the upstream runs beside the cycle. */
  readonly isAsking: boolean
  /** The number of such restarts since the running and the installed version were last seen to agree. */
  readonly restarts: number
  readonly restartNotBefore: Instant
}

/** A time in which the standby does not stream from `upstream`. Its WAL has stood at `position` since `stillSince`. */
export interface StreamOutage {
  readonly upstream: string
  readonly position: Lsn
  readonly stillSince: Instant
  /** The first and the last of the trial logins that the upstream has accepted in a row. */
  readonly accepted: { readonly since: Instant; readonly last: Instant } | null
  readonly failures: number
  readonly nextTrialAt: Instant
}
