import type { Instant } from '../../cluster/time.ts'

/** Of a lock holder. Written only by idle-primary.ts. */
export interface Idleness {
  /** Since when its server is no primary; `null`: it is one. */
  readonly since: Instant | null
}
