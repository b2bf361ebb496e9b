import type { FailoverBlocker } from '../../cluster/reports/progress.ts'
import type { Instant } from '../../cluster/time.ts'
import type { Crashes } from '../progress/crashes.ts'
import type { Signals } from '../progress/signals.ts'
import type { OpenStall } from '../progress/stalls.ts'

/** Whether the local server makes progress. Written only by progress/watch.ts. */
export interface Progress {
  /** When the current cycle began, as long as it has yet to sample the server's progress; `null`: it has done so, or there is no server to watch. */
  readonly sampleDueSince: Instant | null
  readonly sampledAt: Instant | null
  readonly signals: Signals
  /**
   * Whether commits wait for a synchronous standby. This is remembered from the primary's last answer, because a hung disk may keep it from
   * answering.
   */
  readonly commitsAreSynchronous: boolean
  readonly crashes: Crashes
  readonly stalls: readonly OpenStall[]
  readonly plan: FailoverPlan | null
  /** When the last test login began. */
  readonly loginAt: Instant | null
  /** When the server was last restarted because it refused logins. */
  readonly loginRestartAt: Instant | null
}

/** What this primary has decided so far about a failover because of a stall. */
export interface FailoverPlan {
  readonly at: Instant | null
  readonly blockedBy: FailoverBlocker | null
  /** When the failover candidates last seemed to be stalled too, as they would be on storage that they share with the primary. */
  readonly sharedAt: Instant | null
  /**
   * The failover time that this member has written into the DCS for this stall. The limit on how often stalls may cause a failover ignores
   * this record, so that a second attempt is possible.
   */
  readonly recordedAt: number | null
}
