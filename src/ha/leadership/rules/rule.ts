/**
 * An election is a table of pure rules. Each gives a `Ruling`: this member leads, stands back (leaves the lock to others), or goes on to the next
 * rule. `decide` combines the rulings into one `Verdict`, with the reasons for the log and the journal.
 */
import type { Verdict as MemberVerdict, Position } from '../../../cluster/reports/journal-event.ts'
import {
  type BoundedWait,
  boundedWait,
  type EndlessWait,
  endlessWait,
  type Wait,
  type WaitClock,
} from '../../../cluster/reports/waits.ts'
import { type Instant, later } from '../../../cluster/time.ts'

export interface LogLine {
  readonly level: 'info' | 'warning'
  readonly text: string
}

/**
 * One reason why a member takes the lock, or leaves it. Rules stand in tables, in the order in which they are asked; the first
 * that decides ends the election.
 */
export interface Rule<Facts> {
  /** The name must stay stable, because the journal and the title of the rule's test use it. */
  readonly name: string
  /** What goes wrong without this rule, in one sentence. */
  readonly prevents: string
  /** `null`: the rule has nothing to say here. */
  judge(facts: Facts): Ruling | null
}

export type Ruling = Remarks &
  (
    | { readonly verdict: 'lead' }
    /**
     * `because` describes the member in a clause, such as "it is 5 bytes behind". With `wait` the member expects to go on later. Without it the
     * rule refuses the member.
     */
    | { readonly verdict: 'stand-back'; readonly because: string; readonly wait?: Wait }
    /** The next rule is asked, but the remarks of this ruling still apply. */
    | { readonly verdict: 'undecided' }
  )

/** What a ruling adds to its verdict. `notes` are lines for the log. */
interface Remarks {
  readonly notes?: readonly LogLine[]
  readonly considered?: readonly Considered[]
  /** The operator's request is withdrawn, so that the other members do not wait for its candidate. */
  readonly withdrawsRequest?: boolean
  /** When the rule should be asked again, because its verdict may have changed by then. */
  readonly lookAgainAt?: Instant
  /** The standby that this member streams from meanwhile. */
  readonly catchUpFrom?: string
}

/** A member that might take over, and the verdict on it, for the journal. */
export interface Considered {
  readonly member: string
  readonly verdict: MemberVerdict
  readonly detail?: Position
}

export interface Verdict {
  /** `undecided`: no rule of the table has decided. */
  readonly verdict: Ruling['verdict']
  /** The rule that decided. */
  readonly rule: string | null
  /** Why the member stands back; `null`: it does not. */
  readonly objection: { readonly rule: string; readonly because: string } | null
  /** What the member waits for, and until when; `null`: it goes on, or is refused. */
  readonly wait: Wait | null
  readonly notes: readonly LogLine[]
  readonly considered: readonly Considered[]
  readonly withdrawsRequest: boolean
  readonly lookAgainAt: Instant | null
  readonly catchUpFrom: string | null
}

/** Nothing in the DCS changes when a primary stops or a member proves its position, so a member that waits for that has to poll. */
export const ELECTION_POLL_MS = 1000

export const info = (text: string): LogLine => ({ level: 'info', text })
export const warning = (text: string): LogLine => ({ level: 'warning', text })

/** Refuses the member. Unlike a wait, this does not end with time. */
export function standBack(because: string, ...notes: readonly LogLine[]): Ruling {
  return { verdict: 'stand-back', because, notes }
}

/**
 * Makes the member wait, from `since` up to the limit that waits.ts gives this kind of wait.
 * @returns `null`: the wait is over, and the next rule is asked
 */
export function waitAtMost(
  name: BoundedWait,
  since: Instant,
  clock: WaitClock,
  because: string,
  ...notes: readonly LogLine[]
): Ruling | null {
  const wait = boundedWait(name, since, clock, because)
  return wait && { verdict: 'stand-back', because, notes, wait }
}

export function waitWithoutEnd(name: EndlessWait, because: string, ...notes: readonly LogLine[]): Ruling {
  return { verdict: 'stand-back', because, notes, wait: endlessWait(name, because) }
}

/** The member polls during this wait, because the cluster has no primary while it waits for its next regular cycle. */
export function withPolling<R extends Ruling | null>(now: Instant, ruling: R): R {
  return ruling && { ...ruling, lookAgainAt: later(now, ELECTION_POLL_MS) }
}

/** Asks the rules in their order, up to the first that decides. */
export function decide<Facts>(rules: readonly Rule<Facts>[], facts: Facts): Verdict {
  const rulings: Ruling[] = []
  for (const rule of rules) {
    const ruling = rule.judge(facts)
    if (!ruling) continue
    rulings.push(ruling)
    if (ruling.verdict !== 'undecided') return verdictOf(rule.name, ruling, rulings)
  }
  return verdictOf(null, { verdict: 'undecided' }, rulings)
}

function verdictOf(rule: string | null, decisive: Ruling, rulings: readonly Ruling[]): Verdict {
  return {
    verdict: decisive.verdict,
    rule,
    objection: decisive.verdict === 'stand-back' ? { rule: rule ?? '', because: decisive.because } : null,
    wait: decisive.verdict === 'stand-back' ? (decisive.wait ?? null) : null,
    notes: rulings.flatMap(({ notes }) => notes ?? []),
    considered: rulings.flatMap(({ considered }) => considered ?? []),
    withdrawsRequest: rulings.some(({ withdrawsRequest }) => withdrawsRequest === true),
    lookAgainAt: decisive.lookAgainAt ?? null,
    catchUpFrom: rulings.findLast(({ catchUpFrom }) => catchUpFrom !== undefined)?.catchUpFrom ?? null,
  }
}
