import type { ClusterView } from '../../cluster/keys/view.ts'
import type { Timing } from '../../cluster/settings/settings.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import type { Instant } from '../../cluster/time.ts'
import type { DcsTrust } from '../leadership/dcs-trust.ts'

/** The cluster as the store showed it last, and what it is configured by. Written only by view-loading.ts. */
export interface LastRead {
  /** What the REST server answers from; dropped by a failed read. */
  readonly view: ClusterView | null
  /** Seconds since 1970. */
  readonly lastSeen: number
  /** The last view that had a leader: members whose keys have expired since still take part in the race. */
  readonly lockedView: ClusterView | null
  /** The member that had the lock at the last read; `undefined` before the first. */
  readonly owner: string | null | undefined
  /** The last valid dynamic configuration. */
  readonly dynamicConfig: JsonObject
  readonly timing: Timing
  /** The cluster was paused, and is not any more; no cycle has seen to that yet. */
  readonly isResumed: boolean
  readonly trust: DcsTrust
  readonly doubt: ReadDoubt
}

/** A read has lost keys, or has shown older ones; see retention/doubtful-read.ts. */
export interface ReadDoubt {
  readonly until: Instant
  /** The slots that the leader retained before that read. */
  readonly retainSlots: readonly string[]
}
