import type { ClusterView } from '../../cluster/keys/view.ts'
import type { Timing } from '../../cluster/settings/settings.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import type { Instant } from '../../cluster/time.ts'
import type { DcsTrust } from '../leadership/facts/dcs-trust.ts'

/** The cluster and its configuration as the DCS last showed them. Written only by view-loading.ts. */
export interface LastRead {
  /** The view from which the REST server answers. A failed read drops it. */
  readonly view: ClusterView | null
  /** When the DCS last answered, in seconds since 1970. */
  readonly lastSeen: number
  /** The last view that had a leader. It is kept because members whose keys have expired since then still take part in the election. */
  readonly lockedView: ClusterView | null
  /** The member that had the lock at the last read; `undefined` before the first. */
  readonly owner: string | null | undefined
  /** The last valid dynamic configuration. */
  readonly dynamicConfig: JsonObject
  readonly timing: Timing
  /** A pause has ended, and no cycle has handled that yet. */
  readonly isResumed: boolean
  /** Whether the keys of the DCS can be taken as current. */
  readonly trust: DcsTrust
  readonly doubt: ReadDoubt
}

/** Records that a read of the DCS lacked keys that an earlier read had, or showed older values; see retention/doubtful-read.ts. */
export interface ReadDoubt {
  readonly until: Instant
  /** The slots that the leader retained before the read that lost keys. */
  readonly retainSlots: readonly string[]
}
