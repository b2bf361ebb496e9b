/**
 * Combines the measurements of all observers (`matriarch observe`, one beside each Patroni) into one report: which `fast_failover_timeout` would
 * be safe, how much sooner each failover could have begun, and what a migration would risk.
 */

import { peerLeaseTimeout, SETTINGS } from '../cluster/settings/setting-table.ts'
import { smallestSafeTimeoutMs } from '../cluster/silences.ts'
import type { JsonObject } from '../cluster/text/json.ts'
import * as s from '../cluster/text/schema.ts'
import { sharedFaults } from '../diagnostics/doctor/latent-faults.ts'
import { differences, type MigrationFacts, migrationObstacles } from '../diagnostics/migration.ts'
import { LatentFault } from '../ports/checkup.ts'
import { CAUSES, type Cause, type LeaderChange, type Measured } from './record.ts'

/** Observers notice the same change of leader within this time of each other. */
const SAME_CHANGE_MS = 10_000
/** The report lists this many of the longest heartbeat silences. */
const SILENCES_SHOWN = 5

/** What an observer reports beside its measurements. */
export const Findings = s.lazy(() => {
  const texts = s.or(s.atMost(1000, s.goodItems(s.line(1000))), [])
  return s.object({
    /** The observer's own problems, which the report lists as `problems`. */
    troubles: texts,
    /** What an agent would do differently from Patroni with this member's configuration. */
    migration: texts,
    /** Why fast failover could not be used while this member leads. */
    obstacle: s.orNull(s.line(1000, s.nonEmptyText)),
    /** Faults that would show only at the first start of an agent, or at a change of leader. It is `null` if the observer has not checked yet. */
    latent_faults: s.orNull(s.atMost(1000, s.goodItems(LatentFault))),
  })
})

/** One observer's answer to `GET /report/member`. */
export type ObserverMeasurements = Measured & s.Output<typeof Findings>

export interface ReportFacts {
  readonly scope: string
  readonly reportedBy: string
  readonly wallMs: number
  /** The cluster's dynamic configuration. */
  readonly dynamic: JsonObject
  /** The key is the member's name. A text says why its observer is missing. */
  readonly observers: ReadonlyMap<string, ObserverMeasurements | string>
  /** It is `null` if the DCS does not answer. */
  readonly cluster: Pick<MigrationFacts, 'members' | 'isPaused' | 'ttl' | 'isMoving'> | null
}

/** The document of `GET /report?format=json`. Times are seconds. */
export type Report = {
  readonly scope: string
  readonly at: string
  readonly reported_by: string
  /** How long each observer has run, and its gaps without heartbeats or the DCS. With `missing_observers`, this shows what may have gone unseen. */
  readonly observers: readonly {
    readonly member: string
    readonly running_seconds: number
    readonly leader_seconds: number
    readonly heartbeat_seconds: number
    readonly heartbeat_gap_seconds: number
    readonly dcs_gap_seconds: number
    readonly problems: readonly string[]
  }[]
  readonly missing_observers: readonly { readonly member: string; readonly reason: string }[]
  readonly heartbeat_silences: {
    /** This comes from the observer that has received heartbeats for longest. */
    readonly observed_seconds: number
    readonly longest: readonly { readonly seconds: number; readonly ended_at: string; readonly seen_by: string }[]
    /** It is `null` if nothing was measured, or if no permitted timeout is long enough. */
    readonly smallest_safe_timeout: number | null
  }
  readonly fast_failover: {
    /** The configured or default `fast_failover_timeout`, raised to the smallest safe one. It is `null` if fast failover could not be armed. */
    readonly assumed_timeout: number | null
    readonly obstacles: readonly string[]
  }
  readonly leader_changes: readonly {
    readonly at: string
    readonly from: string
    readonly to: string
    readonly cause: Cause
    readonly seen_by: readonly string[]
    /** A lower bound for how much sooner than Patroni an agent would have detected the failure, or `null` if no gain is claimed. */
    readonly detected_sooner_seconds: number | null
  }[]
  readonly migration: {
    /** The same blockers that `matriarchctl migrate` checks. */
    readonly blockers: readonly string[]
    readonly differences: readonly string[]
    /** What would break at the first start of the agent, or at a change of leader. The codes are those of `doctor`. */
    readonly risks: readonly {
      readonly code: string
      readonly text: string
      readonly remedy: string
      readonly members: readonly string[]
    }[]
    /** Warnings about the configuration file, and the behaviour that it would turn on in an agent. */
    readonly changes: readonly { readonly text: string; readonly members: readonly string[] }[]
  }
}

/** The observers that have answered. */
type Answers = readonly (readonly [member: string, measured: ObserverMeasurements])[]
/** A change of leader, with the member whose observer has recorded it. */
type ObservedChange = LeaderChange & { readonly member: string }

const NOT_CHECKED: LatentFault = {
  code: 'not_checked',
  severity: 'unknown',
  text: 'not checked: what the first start of Matriarch would drop, and what would break at a change of leader',
  todo: 'Run an observer of this release there that reaches PostgreSQL and the DCS, and wait for loop_wait.',
}

/** Converts to seconds, rounded to one decimal. */
const seconds = (ms: number): number => Math.round(Math.max(0, ms) / 100) / 10

export function reportOf(facts: ReportFacts): Report {
  const { scope, reportedBy, wallMs, cluster } = facts
  const all = [...facts.observers].sort(([a], [b]) => (a < b ? -1 : 1))
  const answers: Answers = all.flatMap(([member, measured]) =>
    typeof measured === 'string' ? [] : [[member, measured] as const],
  )
  const isoTimeAgo = (agoMs: number): string => new Date(wallMs - agoMs).toISOString()
  // A silence is a gap between two heartbeats from the leader's observer. A timeout shorter than such a gap could cause a needless failover.
  const silences = answers
    .flatMap(([member, measured]) => measured.silences.map((one) => ({ ...one, member })))
    .sort((a, b) => b.ms - a.ms)
    .slice(0, SILENCES_SHOWN)
  const safeMs = silences[0] ? smallestSafeTimeoutMs(silences[0].ms) : null
  const assumedMs = Math.max(safeMs ?? 0, 1000 * SETTINGS.fast_failover_timeout.read(peerLeaseTimeout(facts.dynamic)))
  const obstacles = [
    ...answers.flatMap(([member, { obstacle }]) => (obstacle === null ? [] : [`${member}: ${obstacle}`])),
    ...(silences[0] && safeMs === null ? ['no permitted timeout is safe'] : []),
  ]
  const timeoutMs = obstacles.length === 0 ? assumedMs : null
  return {
    scope,
    at: isoTimeAgo(0),
    reported_by: reportedBy,
    observers: answers.map(([member, measured]) => ({
      member,
      running_seconds: seconds(measured.runningMs),
      leader_seconds: seconds(measured.leadingMs),
      heartbeat_seconds: seconds(measured.heartbeatMs),
      heartbeat_gap_seconds: seconds(measured.runningMs - measured.leadingMs - measured.heartbeatMs),
      dcs_gap_seconds: seconds(measured.dcsGapMs),
      problems: measured.troubles,
    })),
    missing_observers: all.flatMap(([member, reason]) => (typeof reason === 'string' ? [{ member, reason }] : [])),
    heartbeat_silences: {
      observed_seconds: seconds(Math.max(0, ...answers.map(([, measured]) => measured.heartbeatMs))),
      longest: silences.map(({ ms, agoMs, member }) => ({
        seconds: Math.ceil(ms) / 1000,
        ended_at: isoTimeAgo(agoMs),
        seen_by: member,
      })),
      smallest_safe_timeout: safeMs && safeMs / 1000,
    },
    fast_failover: { assumed_timeout: timeoutMs && timeoutMs / 1000, obstacles },
    leader_changes: groupSameChanges(answers).map((records) => {
      const change = records.toSorted(smallestClaimFirst)[0] as ObservedChange
      return {
        at: isoTimeAgo(change.agoMs),
        from: change.from,
        to: change.to,
        cause: change.cause,
        seen_by: records.map(({ member }) => member).sort(),
        detected_sooner_seconds: soonerSeconds(change, timeoutMs),
      }
    }),
    migration: {
      blockers: cluster ? migrationObstacles(cluster, 'matriarch') : ['unknown: the DCS does not answer'],
      differences: cluster ? differences(cluster.members) : [],
      risks: sharedFaults(
        all.map(([member, measured]) => [
          member,
          (typeof measured === 'string' ? null : measured.latent_faults) ?? [NOT_CHECKED],
        ]),
      ).map(({ code, text, todo, members }) => ({ code, text, remedy: todo, members })),
      changes: [...new Set(answers.flatMap(([, measured]) => measured.migration))].map((text) => ({
        text,
        members: answers.filter(([, measured]) => measured.migration.includes(text)).map(([member]) => member),
      })),
    },
  }
}

/** Groups the observers' records of the same change of leader, oldest first. */
function groupSameChanges(answers: Answers): readonly (readonly ObservedChange[])[] {
  const groups: ObservedChange[][] = []
  const all = answers.flatMap(([member, { changes }]) => changes.map((one) => ({ ...one, member })))
  for (const one of all.sort((a, b) => b.agoMs - a.agoMs)) {
    const isSame = ({ from, to, agoMs, member }: ObservedChange): boolean =>
      from === one.from && to === one.to && member !== one.member && agoMs - one.agoMs < SAME_CHANGE_MS
    const group = groups.findLast((records) => records.every(isSame))
    if (group) group.push(one)
    else groups.push([one])
  }
  return groups
}

/**
 * If observers disagree on a change, the report takes the cause that comes first in `CAUSES` (so a refuted `silent` loses), and then the least gain
 * over Patroni.
 */
function smallestClaimFirst(a: ObservedChange, b: ObservedChange): number {
  return CAUSES.indexOf(a.cause) - CAUSES.indexOf(b.cause) || (a.headStartMs ?? -1) - (b.headStartMs ?? -1)
}

/**
 * How much sooner than Patroni an agent would have detected the failure. `headStartMs` is the gain for an agent that notices it at once, as it does
 * the end of its postmaster. A silent leader is noticed only after the timeout.
 */
function soonerSeconds({ cause, headStartMs }: LeaderChange, timeoutMs: number | null): number | null {
  const neededMs = cause === 'silent' ? timeoutMs : 0
  if (headStartMs === null || neededMs === null) return null
  return Math.floor(Math.max(0, headStartMs - neededMs) / 100) / 10
}
