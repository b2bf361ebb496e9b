/* The phrases for a stalled server: the cause of the stall, and what has blocked a failover. */
import { stallPhrase } from '../cluster/problems/concluded/stalls.ts'
import { type FailoverBlocker, STALL_CAUSES } from '../cluster/reports/progress.ts'
import type { Json } from '../cluster/text/json.ts'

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
  return known ? stallPhrase(known) : typeof cause === 'string' ? cause : 'stalled'
}

export function blockerWords(blocker: Json | undefined): string {
  const known = Object.entries(BLOCKERS).find(([name]) => name === blocker)
  return known?.[1] ?? (typeof blocker === 'string' ? blocker : 'no reason was recorded')
}
