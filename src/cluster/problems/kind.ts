/* What an entry of the table of problems (table.ts) consists of. */
import * as v from 'valibot'
import type { Loss, Remedy, Severity } from '../reports/problem.ts'
import { lazy, line as lineOf, type Output, object, type Schema, tagged } from '../text/schema.ts'
import type { Action } from './actions.ts'
import type { Wording } from './wording.ts'

/** A remedy. Without a `member`, it concerns the member that has the problem. */
export type Proposal = Omit<Remedy, 'member'> & Partial<Pick<Remedy, 'member'>>

/** The problem's entry in docs/problems.md, in Markdown. */
export interface ManualEntry {
  readonly meaning: string
  /** Screens show it too, unless the entry has `remedies`. It advises nothing destructive without saying what proves that safe. */
  readonly remedy: string
}

export interface Kind extends ManualEntry {
  /** The action of `remedy`, if it is not `repair`. */
  readonly action?: Action
  readonly causes?: Causes
}

/** The codes of the problems that can explain this one, the likeliest first. */
export interface Causes {
  /** On the same member. */
  readonly own?: readonly string[]
  /** On a replica, or in the cluster as a whole. */
  readonly replica?: readonly string[]
  /** Anywhere. If a problem lists its own code, its first report is the cause of the others. */
  readonly any?: readonly string[]
  /** Its remedies end the outage even while the cause lasts, so they are still shown beneath that cause. */
  readonly keepsRemedies?: true
}

/** What remedies need to know of the cluster, beyond the facts of their own problem. */
export interface Circumstances {
  readonly scope: string
  /** The member that has the problem; `null`: the cluster has it. */
  readonly member: string | null
  readonly isOnKubernetes: boolean
  readonly hasFastFailover: boolean
  readonly memberCount: number
  /** The dynamic configuration turns `default_transaction_read_only` on. */
  readonly isConfiguredReadOnly: boolean
  /** The standbys that are being copied or started without a fault. */
  readonly awaitedStandbys: readonly string[]
  /** The first standbys of a small database are being made, which takes little time. */
  readonly isNewSmallCluster: boolean
  /** Another member is known to lead, so that this one can be reinitialized. */
  readonly hasSourceForCopy: boolean
  /** The commits that only this member has. */
  readonly divergedLoss: Loss
  readonly disks: readonly DiskUse[]
  readonly systemdUnitOf: (member: string) => string
  /** The file that the member's logging collector writes. */
  readonly logFileOf: (member: string) => string | null
}

export interface DiskUse {
  readonly totalBytes: number
  /** The space that is used outside the data directory. */
  readonly otherBytes?: number
  readonly retained?: { readonly bytes: number }
}

/** A problem that `status` concludes from the members' answers and the DCS. */
export interface Concluded<Facts> extends Kind {
  /** The field `code` of `status --json`, if it is not this entry's name. The field `reason` is always the name. */
  readonly code?: string | ((facts: Facts) => string)
  readonly severity: Severity | ((facts: Facts) => Severity)
  say(facts: Facts): Wording | string
  remedies?(facts: Facts, around: Circumstances): readonly Proposal[]
  /** The command that a script may run, if that is not the one of the first remedy. */
  command?(facts: Facts, around: Circumstances): string | null | undefined
  /** Identifies what the problem is about, for programs that read the list. */
  subjects?(facts: Facts): readonly string[]
}

export function concluded<Facts = null>(kind: Concluded<Facts>): Concluded<Facts> {
  return kind
}

/** A problem that a member has reported, as its remedies see it. */
export interface Report<Facts, Reason> {
  readonly text: string
  readonly reasons: readonly Reason[]
  /** `null` if the member has sent only the text, as one of 5.6 does. */
  readonly facts: Facts | null
  /** The member's own advice as a remedy. */
  readonly advice: Proposal | null
  readonly manual: Proposal
  /** `advice`, or else the remedy of the manual. */
  readonly usual: Proposal
}

/** A problem that an agent finds on its own member, and publishes. */
export interface Reported<Facts, Reason extends string> extends Kind {
  /** By default `error`. A `note` raises no alert. */
  readonly severity?: Severity | ((reasons: readonly string[]) => Severity)
  /** The cases that need different remedies. They are published beside the code. */
  readonly reasons?: readonly Reason[]
  /** `always`: it concerns the whole cluster. `if alike`: it does if all members report the same. */
  readonly isShared?: 'always' | 'if alike'
  /** It breaks queries only once the member is the primary. These words follow the member's name. */
  readonly defect?: string
  /** Names what the problem is about, for programs that decide by it. Of all facts, only these go into the member key. */
  subjects?(facts: Facts): readonly string[]
  remedies?(report: Report<Facts, Reason>, around: Circumstances): readonly Proposal[]
  /** Whether `status` leaves the member's own advice out of the text, because it knows better. A text without facts is then left out whole. */
  overrulesAdvice?(report: Report<Facts, Reason>, around: Circumstances): boolean
  command?(report: Report<Facts, Reason>, around: Circumstances): string | null | undefined
}

export interface Sentence<Facts> {
  readonly facts: Schema<Facts>
  say(facts: Facts): Wording | string
}

type FactsOf<Entries extends v.ObjectEntries> = Output<v.ObjectSchema<Entries, undefined>>

export function reported<const Entries extends v.ObjectEntries, const Reason extends string = never>(
  facts: Entries,
  kind: Reported<FactsOf<Entries>, Reason> & Pick<Sentence<FactsOf<Entries>>, 'say'>,
): Reported<FactsOf<Entries>, Reason> & Sentence<FactsOf<Entries>> {
  return { ...kind, facts: object(facts) as Schema as Schema<FactsOf<Entries>> }
}

/** One of the ways in which a problem shows. */
interface Case<Facts> {
  readonly entries: v.ObjectEntries
  say(facts: Facts): Wording | string
}

export function when<const Entries extends v.ObjectEntries>(
  entries: Entries,
  say: (facts: FactsOf<Entries>) => Wording | string,
): Case<FactsOf<Entries>> {
  return { entries, say }
}

type Cases = Readonly<Record<string, Case<object>>>
type FactsOfCases<All extends Cases> = {
  [Name in keyof All]: { readonly case: Name } & Parameters<All[Name]['say']>[0]
}[keyof All]

/** A problem whose cases have different facts and sentences. The fact `case` names one. */
export function reportedInCases<const All extends Cases, const Reason extends string = never>(
  cases: All,
  kind: Reported<FactsOfCases<All>, Reason>,
): Reported<FactsOfCases<All>, Reason> & Sentence<FactsOfCases<All>> {
  const entries = Object.fromEntries(Object.entries(cases).map(([name, one]) => [name, one.entries]))
  return {
    ...kind,
    facts: lazy(() => tagged('case', entries)) as Schema as Schema<FactsOfCases<All>>,
    say: (facts) => (cases[facts.case] as Case<object>).say(facts),
  }
}

/** A problem that arrives only as a text, which is shown as it came. */
export function relayed(kind: Reported<never, never>): Reported<never, never> & Sentence<never> {
  return { ...kind, facts: v.never(), say: (facts) => facts }
}

/** The types of facts that members publish. */
export const line = lineOf(300)
export const lines = several(line)
/** An error or a finding that the sentence quotes. */
export const quote = lineOf(1000)
/** Milliseconds since 1970, in the range that can be printed. */
export const moment = v.pipe(v.number(), v.minValue(0), v.maxValue(8e15))

/** A fact that chooses one of these texts. */
export function keyOf<const Key extends string>(texts: Readonly<Record<Key, unknown>>): Schema<Key> {
  return v.picklist(Object.keys(texts) as Key[])
}

export function several<Item extends Schema>(item: Item): Schema<readonly Output<Item>[]> {
  return v.pipe(
    v.array(item),
    v.transform((all) => all.slice(0, 30) as readonly Output<Item>[]),
  )
}

/** A finding of `doctor`. `unknown` means that a check could not run. Its wording's advice is its remedy. */
export interface Checked<Facts> extends ManualEntry {
  /** The published code, if it is that of another entry. */
  readonly code?: string
  readonly severity: Severity | 'unknown' | ((facts: Facts) => Severity | 'unknown')
  say(facts: Facts): Wording | string
}

export function checked<Facts = null>(kind: Checked<Facts>): Checked<Facts> {
  return kind
}
