import { type FastFailoverState, parseFastFailoverState, votersText } from '../../../cluster/keys/peer-lease.ts'
import { memberNamed } from '../../../cluster/keys/view.ts'
import { type Found, found } from '../../../cluster/problems/table.ts'
import { spanText } from '../../../cluster/text/quantities.ts'
import { type ClusterFacts, leaderOf } from '../facts.ts'
import type { NetworkDelay } from './network-delay.ts'

/*
 * What `status` and `doctor` say about fast failover, which replaces a silent primary after `fast_failover_timeout` instead of `ttl`. The
 * setting alone is not enough: it is in force (armed) only while the leader reports so.
 */

/**
 * No `fast_failover_timeout` is called safe before heartbeats were observed for this long, because a shorter observation may not include a single
 * checkpoint.
 */
const JUDGED_AFTER_SECONDS = 600
/** The time from the end of the timeout to the first commit. It is typical of a silent host on a LAN without load; see bench/results/failover.md. */
const TAKEOVER_MS = 500

/**
 * Returns the state of fast failover that the leader reports now, or else the one in its member key, which is up to `loop_wait` old.
 * Returns `null` if `fast_failover` is off or there is no leader.
 */
function stateOfLeader(facts: ClusterFacts): FastFailoverState | null {
  const reported = leaderOf(facts)?.report.fastFailover
  if (reported?.state) return reported.state
  const leader = memberNamed(facts.view, leaderOf(facts)?.name ?? null)
  if (facts.settings.peerLeaseMs === null || !leader) return null
  const reason = `${leader.name} runs Patroni, or has not read the setting yet; if this lasts, migrate it`
  // The leader reports on fast failover but has no state for it, so the setting is off there.
  if (reported) return { armed: false, reason: `the setting is off on ${leader.name}` }
  return parseFastFailoverState(leader.data.raw['fast_failover']) ?? { armed: false, reason }
}

/**
 * Reports that fast failover is on but not armed, or armed with a longer timeout than configured. A standby cluster gets no such note: it inherits
 * the setting from its primary cluster, and needs it after a promotion.
 */
export function fastFailoverNotArmed(facts: ClusterFacts): Found | null {
  const state = stateOfLeader(facts)
  if (!state || facts.settings.paused || facts.settings.standbyCluster) return null
  if (state.armed) return state.fallback ? found('fast_failover_slower', state.fallback) : null
  return found('fast_failover_unarmed', { because: state.reason, ttlMs: facts.settings.ttlMs })
}

/** Returns the timeout in force, or `null` if fast failover is not armed. */
function armedTimeoutMs(facts: ClusterFacts, state: FastFailoverState | null): number | null {
  const peerLeaseMs = leaderOf(facts)?.report.fastFailover?.configuredMs ?? facts.settings.peerLeaseMs
  if (!state?.armed || peerLeaseMs === null) return null
  return state.fallback ? Math.round(state.fallback.timeout * 1000) : peerLeaseMs
}

/**
 * How long commits would stop after the loss of the leader. `ms` is what slow networks add, and `caveat` is a phrase about WAL that would still have
 * to be sent.
 */
export function failoverDelay(facts: ClusterFacts, { ms, caveat }: NetworkDelay = { ms: 0, caveat: '' }): string {
  const timeoutMs = armedTimeoutMs(facts, stateOfLeader(facts))
  return timeoutMs === null
    ? `within about ${spanText(facts.settings.ttlMs + ms)}${caveat}`
    : `after about ${(timeoutMs + TAKEOVER_MS + ms) / 1000} s (fast failover is active)${caveat}`
}

/** The timeout, the voters and the heartbeat statistics, for `doctor`. Returns `null` if fast failover is not armed. */
export function fastFailoverStatistics(facts: ClusterFacts): string | null {
  const state = stateOfLeader(facts)
  const timeoutMs = armedTimeoutMs(facts, state)
  if (!state?.armed || timeoutMs === null) return null
  return `active with a timeout of ${timeoutMs / 1000} s; replicas: ${votersText(state)}${silenceText(facts)}`
}

/** Describes the longest gap between heartbeats (a silence) that the leader has observed, and the shortest timeout that is safe with such gaps. */
function silenceText(facts: ClusterFacts): string {
  const silences = leaderOf(facts)?.report.silences
  const [longest] = silences?.longest_seconds ?? []
  if (!silences || longest === undefined) return ''
  const { observed_seconds: observed, smallest_safe_timeout: timeout } = silences
  const safe = observed < JUDGED_AFTER_SECONDS ? 'not known yet' : `${timeout} s`
  const advice = timeout === null ? 'no timeout is safe' : `smallest safe timeout ${safe}`
  return `; longest silence ${longest} s in ${spanText(observed * 1000)}, ${advice}`
}
