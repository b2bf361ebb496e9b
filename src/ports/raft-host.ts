import type { Json } from '../cluster/text/json.ts'

/** The agent beside a member of the built-in Raft, as far as disaster recovery needs it. A witness has none. */
export interface RaftHost {
  /** A `HostReport`, or `MEASURING`. It answers within two seconds. */
  describe(): Promise<Json>
  /** Called every second. @param reason why this host must run no PostgreSQL; `null`: it may */
  dismiss(reason: string | null): void
}
