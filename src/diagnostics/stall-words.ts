/* The phrases for a stalled server: the cause of the stall, and what has blocked a failover. */
import { type FailoverBlocker, STALL_CAUSES, type StallCause } from '../cluster/reports/progress.ts'
import type { Json } from '../cluster/text/json.ts'

/** These are noun phrases, so that `status` and `why` can use them in any tense. */
const CAUSES: Readonly<Record<StallCause, string>> = {
  disk_stalled: 'disk stalled',
  not_responding: 'PostgreSQL not responding',
  login_fails: 'PostgreSQL refusing every login',
  unreachable: 'PostgreSQL port unreachable',
  wal_stalled: 'WAL flush stalled',
  commits_wait: 'commits waiting for a synchronous standby',
  replay_stuck: 'WAL replay stuck',
  crash_loop: 'PostgreSQL in a crash loop',
  connections_full: 'connection slots full',
  logins_wait: 'logins wait for a lock',
  connections_slow: 'new connections slow',
  probe_unavailable: 'health probe unavailable',
}

const BLOCKERS: Readonly<Record<FailoverBlocker, string>> = {
  disabled: 'primary_stall_timeout is 0',
  paused: 'the cluster is paused',
  rate_limit: 'the last failover for a stall was too recent',
  no_candidate: 'no replica can take over',
  candidate_stalled: 'the replicas are stalled too',
}

/** A cause that only a newer agent knows is shown as it is. */
export function causeWords(cause: Json | undefined): string {
  const known = STALL_CAUSES.find((one) => one === cause)
  return known ? CAUSES[known] : typeof cause === 'string' ? cause : 'stalled'
}

export function blockerWords(blocker: Json | undefined): string {
  const known = Object.entries(BLOCKERS).find(([name]) => name === blocker)
  return known?.[1] ?? (typeof blocker === 'string' ? blocker : 'no reason was recorded')
}
