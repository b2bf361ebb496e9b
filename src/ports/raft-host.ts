import type { Observed } from '../cluster/reports/member-problem.ts'
import type { Json } from '../cluster/text/json.ts'

/**
 * `matriarchctl recover` reaches a host's agent through the member of the built-in Raft on that host, which calls this interface. A witness has
 * no agent.
 */
export interface RaftHost {
  /** At the agent's start, its data directory had a dynamic configuration that an agent or Patroni had saved. */
  readonly hasRunBefore?: boolean
  /** Returns a `HostReport` on the host's data within two seconds, or `MEASURING` if it is not ready by then. */
  describe(): Promise<Json>
  /**
   * The Raft member calls this every second.
   * @param exclusion `null` if this host may run PostgreSQL
   */
  stopIfGroupReplaced(exclusion: Observed<'raft_replaced'> | null): void
}
