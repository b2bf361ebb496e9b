/**
 * Judges a failover drill. It compares what the drill's clients have measured (`Findings`) with the user's limits, such as `--max-outage` and
 * `--max-lost`.
 */

import type { Phase } from '../../diagnostics/incidents/durations.ts'
import type { Forecast } from '../../diagnostics/status/reading/read-state.ts'
import type { Findings, Outage } from './checker.ts'
import type { DrillEvent } from './record.ts'

/** The exit codes of a drill. 1 (it could not run) and 2 (a wrong command line) keep their usual meanings. */
export const EXIT_CODES = { passed: 0, inconclusive: 3, failed: 4 } as const

/** The values of `--max-outage`, `--max-lost` and `--max-recovery`; `null`: no limit. */
export interface Limits {
  readonly outageMs: number | null
  readonly lost: number
  readonly recoveryMs: number | null
}

/** What the members' journals say about the change of leader during a drill. */
export interface Takeover {
  readonly wasRequested: boolean
  readonly why: string
  readonly phases: readonly Phase[]
}

/** The part of the report that says how the drill ran, as opposed to what its clients measured. */
export interface Circumstances {
  readonly cluster: string
  readonly startedAt: string
  readonly durationMs: number
  readonly version: string
  readonly fault: 'switchover' | 'command' | 'manual'
  /** Why the drill ended: the cluster was healthy again, the user pressed Ctrl-C, or `--timeout` ran out. */
  readonly ending: 'healed' | 'interrupted' | 'timeout'
  readonly replication: string
  readonly synchronousCommit: string
  /** The hosts and ports of `--via`. */
  readonly applicationAddress: string | null
  /** What `status` said before the fault, or `null` if no agent or observer could be asked. */
  readonly forecast: { readonly text: string | null; readonly hosts: readonly Forecast[] } | null
  /** `null` unless the journals have exactly one change of leader. */
  readonly takeover: Takeover | null
  readonly unhealthyAtStart: readonly string[]
  /** The drill's own steps that failed, such as the fault command. */
  readonly mishaps: readonly string[]
  /** The member from which the drill read its rows at the end, to count the lost commits, or why it could not read them. */
  readonly finalRows: { readonly member: string | null; readonly unreadBecause: string | null }
  readonly events: readonly DrillEvent[]
  readonly limits: Limits
  /** What the drill could not observe because it ran with the configuration file of a router, which gives no access to the DCS. */
  readonly unseen?: string
}

export interface Verdict {
  readonly result: keyof typeof EXIT_CODES
  readonly reasons: readonly string[]
}

/** The document of `--json`. */
export type Report = Verdict & Circumstances & Findings

/** Rounded up, so that an outage is never shown shorter than it was. */
export function seconds(ms: number): string {
  return `${(Math.ceil(ms / 10) / 100).toFixed(2)} s`
}

export function reportOf(circumstances: Circumstances, findings: Findings): Report {
  return { ...verdictOf(circumstances, findings), ...circumstances, ...findings }
}

/** A drill fails only if it has proof of a violation, and passes only if it ran to its end and no fact is missing. Otherwise it is inconclusive. */
function verdictOf({ limits, ending, mishaps }: Circumstances, findings: Findings): Verdict {
  const { lost, redundancy, cutOff, faultAtMs } = findings
  const failures: string[] = []
  const uncertainties = [...mishaps]
  if (findings.twoWriters.length > 0) failures.push('Two servers took writes at the same time.')
  if (lost === null) uncertainties.push('The final rows could not be read.')
  else if (lost > limits.lost) failures.push(`Lost commits: ${lost}, and --max-lost allows ${limits.lost}.`)
  const longest = (outages: readonly Outage[]): number => Math.max(0, ...outages.map(({ ms }) => ms))
  // These are the longest outage, all that lasted a second or more, and the outage that was seen through the application's address (`--via`).
  const all = [findings.outage, ...findings.outages, findings.applicationOutage ?? []].flat()
  // An outage during which the drill's own host was cut off proves nothing about the cluster.
  const conclusive = all.filter(({ fromMs, toMs }) => !cutOff.some((span) => span.fromMs < toMs && span.toMs > fromMs))
  if (limits.outageMs !== null && longest(conclusive) > limits.outageMs)
    failures.push(
      `No commit succeeded for ${seconds(longest(conclusive))}, and --max-outage allows ${seconds(limits.outageMs)}.`,
    )
  if (cutOff.length > 0) uncertainties.push("The drill's own host may have been cut off.")
  // If the cluster never healed, the time counts until the last observation of any client, which is a lower bound.
  const lastSeenMs = Math.max(...findings.lanes.map(({ spans }) => spans.at(-1)?.toMs ?? 0))
  const recoveryMs = redundancy.allMembersMs ?? (faultAtMs === null ? 0 : lastSeenMs - faultAtMs)
  if (limits.recoveryMs !== null && recoveryMs > limits.recoveryMs && cutOff.length === 0)
    failures.push(`Redundancy was not back within the ${seconds(limits.recoveryMs)} of --max-recovery.`)
  if (ending === 'interrupted') uncertainties.push('The drill was interrupted, so this report is partial.')
  if (ending === 'timeout')
    uncertainties.push(
      faultAtMs === null ? 'No fault occurred within --timeout.' : 'The cluster did not heal within --timeout.',
    )
  const result = failures.length > 0 ? 'failed' : uncertainties.length > 0 ? 'inconclusive' : 'passed'
  return { result, reasons: [...failures, ...uncertainties] }
}
