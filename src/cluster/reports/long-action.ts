/**
 * These actions may run for long beside the cycle. Their log texts are part of the interface, because outside tools match lines such as
 * `updated leader lock during restart`. Decisions use only the kind, and never the text.
 */
const TEXTS = {
  bootstrap: () => 'bootstrap',
  bootstrap_standby_leader: () => 'bootstrap_standby_leader',
  post_bootstrap: () => 'post_bootstrap',
  clone: (from: string) => `bootstrap ${from}`,
  promote: () => 'promote',
  restart: () => 'restart',
  reinitialize: () => 'reinitialize',
  copy_logical_slots: () => 'copy_logical_slots',
  'demote-for-request': (request: string) => `${request}: demote`,
  'demote-cluster': () => 'demoting to a standby cluster',
  'start-after-demotion': () => 'starting after demotion',
  'start-primary': () => 'starting primary after failure',
  'start-replica': () => 'restarting after failure',
  'restart-to-follow': () => 'changing primary_conninfo and restarting',
  'single-user-recovery': () => 'doing crash recovery in a single user mode',
  pg_rewind: (from: string) => `running pg_rewind from ${from}`,
  'reinitialize-diverged': () => 'reinitializing due to diverged timelines',
  rebuild: () => 'reinitializing due to missing WAL',
  'wait-for-disk': () => 'waiting for the disk',
  upgrade: () => 'upgrade in place',
} as const

export type LongActionKind = keyof typeof TEXTS

export interface LongAction {
  readonly kind: LongActionKind
  /** This text is only for display. */
  readonly text: string
}

/** @param facts the arguments of this kind's text, such as the source of a copy or the kind of a request */
export function longAction<K extends LongActionKind>(kind: K, ...facts: Parameters<(typeof TEXTS)[K]>): LongAction {
  const text: (...facts: readonly string[]) => string = TEXTS[kind]
  return { kind, text: text(...facts) }
}
