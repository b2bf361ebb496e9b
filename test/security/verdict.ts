/** What was seen of a cluster while it was attacked. */
export interface Observations {
  /** The members that took writes, in order. Without a failover there is one. */
  readonly primaries: readonly string[]
  /** The cluster's timeline before and after. */
  readonly timelines: readonly [number, number]
  readonly acknowledged: number
  readonly lost: number
  /** The longest time without a write, including the restarts that the DBA asked for. */
  readonly longestGapMs: number
  /** How much longer each health check took than at a bare server, or `null` if it got no answer. */
  readonly healthChecksMs: readonly (number | null)[]
  /** The most memory that one agent had, in megabytes. */
  readonly agentMb: number
  /** What an attacker reported that must not be possible: a secret read, an order obeyed, markup sent back. */
  readonly breaches: readonly string[]
}

/** An attacked agent may take this much memory, in megabytes. */
const AGENT_LIMIT_MB = 250
/** A balancer must get its answer within this time. */
const HEALTH_LIMIT_MS = 100
/** This share of the checks may be late, because attackers, servers and checks share the processors of one machine. */
const LATE_SHARE = 0.01

/** Returns a sentence for each thing that the attackers achieved. The list is empty if the cluster held. */
export function judge(seen: Observations, { untimed = false }: { readonly untimed?: boolean } = {}): readonly string[] {
  const [before, after] = seen.timelines
  const late = seen.healthChecksMs.filter((ms) => ms === null || ms > HEALTH_LIMIT_MS).length
  const unanswered = seen.healthChecksMs.filter((ms) => ms === null).length
  const complaints: readonly (readonly [boolean, string])[] = [
    [seen.acknowledged === 0, 'no write was acknowledged at all'],
    [seen.lost > 0, `${seen.lost} of ${seen.acknowledged} acknowledged rows are lost`],
    [
      seen.primaries.length > 1 || before !== after,
      `the primary moved: ${seen.primaries.join(', ')}; timeline ${before}, then ${after}`,
    ],
    [seen.agentMb > AGENT_LIMIT_MB, `an agent took ${Math.round(seen.agentMb)} MB of memory`],
    [unanswered > 0, `${unanswered} health checks had no answer`],
    [
      !untimed && late > seen.healthChecksMs.length * LATE_SHARE,
      `${late} of ${seen.healthChecksMs.length} health checks took longer than ${HEALTH_LIMIT_MS} ms`,
    ],
  ]
  return [...complaints.filter(([holds]) => holds).map(([, text]) => text), ...seen.breaches]
}
