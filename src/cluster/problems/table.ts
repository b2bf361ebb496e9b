/*
 * The table of problems. A problem is data: a code, a member and facts. The code's entry has its severity, its sentence, its remedies and its entry in
 * the manual. `reported/` has what members publish, `concluded/` what `status` infers, and doctor.ts what only `doctor` looks for.
 */

import { type MemberProblem, reportedWording, severityOf } from '../reports/member-problem.ts'
import { commandForScripts, type Problem, type Remedy, shownRemedies } from '../reports/problem.ts'
import { own } from '../text/schema.ts'
import { DCS } from './concluded/dcs.ts'
import { LEADERSHIP } from './concluded/leadership.ts'
import { MEMBERS } from './concluded/members.ts'
import { REDUNDANCY } from './concluded/redundancy.ts'
import { SITES } from './concluded/sites.ts'
import { STALLS } from './concluded/stalls.ts'
import { STORAGE } from './concluded/storage.ts'
import type { Causes, Circumstances, Concluded, Kind, Reported } from './kind.ts'
import { type Proposal } from './kind.ts'
import { doctorCommand, isDrastic, plainText, propose, unknownLoss } from './remedies.ts'
import { REPORTED } from './reported/index.ts'
import { textOf, type Wording, wordingOf } from './wording.ts'

export const CONCLUDED = { ...LEADERSHIP, ...MEMBERS, ...STALLS, ...REDUNDANCY, ...STORAGE, ...DCS, ...SITES }

export type ConcludedCode = keyof typeof CONCLUDED
type FactsOf<Code extends ConcludedCode> = Parameters<(typeof CONCLUDED)[Code]['say']>[0]

/** A problem as a check finds it. The caller knows the member. */
export type Found = { readonly code: ConcludedCode; readonly facts: unknown } | MemberProblem

export function found<Code extends ConcludedCode>(code: Code, facts: FactsOf<Code>): Found {
  return { code, facts }
}

export function causesOf(code: string): Causes {
  return (own<Kind>(CONCLUDED, code) ?? own<Kind>(REPORTED, code))?.causes ?? {}
}

/** For a program that knows no more of the cluster than its name. */
export function unknownCircumstances(scope: string, member: string | null): Circumstances {
  return {
    scope,
    member,
    isOnKubernetes: false,
    hasFastFailover: false,
    memberCount: 0,
    isConfiguredReadOnly: false,
    awaitedStandbys: [],
    isNewSmallCluster: false,
    hasSourceForCopy: false,
    divergedLoss: unknownLoss(`the commits that only ${member} has`),
    disks: [],
    systemdUnitOf: () => 'matriarch',
    logFileOf: () => null,
  }
}

interface Entry extends Pick<Problem, 'code' | 'severity'> {
  readonly wording: Wording
  readonly remedies: readonly Proposal[]
  readonly command: string | null | undefined
  readonly subjects: readonly string[] | undefined
}

/** Makes the text of a problem, with the fields that scripts rely on. No drastic remedy comes before a safe one. */
export function describe(problem: Found, around: Circumstances): Problem {
  const { member } = around
  const { code, severity, wording, subjects, ...advice } =
    'text' in problem ? reportedEntry(problem, around) : concludedEntry(problem.code, problem.facts, around)
  const ways = advice.remedies
    .toSorted((a, b) => Number(isDrastic(a)) - Number(isDrastic(b)))
    .map(({ action, member: whose = member, ...rest }): Remedy => ({ action, member: whose, ...rest }))
  const command = commandForScripts(advice.command === undefined ? (ways[0]?.command ?? null) : advice.command, ways)
  const [text, todo] = [textOf(wording), todoOf(ways, command)]
  return {
    code,
    reason: problem.code,
    severity,
    member,
    text,
    todo,
    command,
    ways,
    wording,
    ...(subjects && { subjects }),
  }
}

function manualRemedy({ action = 'repair', remedy }: Kind): Proposal {
  return propose(action, plainText(remedy))
}

function concludedEntry(name: ConcludedCode, facts: unknown, around: Circumstances): Entry {
  const kind = CONCLUDED[name] as Concluded<unknown>
  return {
    code: typeof kind.code === 'function' ? kind.code(facts) : (kind.code ?? name),
    severity: typeof kind.severity === 'function' ? kind.severity(facts) : kind.severity,
    wording: wordingOf(kind.say(facts)),
    remedies: kind.remedies?.(facts, around) ?? [manualRemedy(kind)],
    command: kind.command?.(facts, around),
    subjects: kind.subjects?.(facts),
  }
}

function reportedEntry(problem: MemberProblem, around: Circumstances): Entry {
  const { code, text, reasons = [], facts = null } = problem
  const kind = REPORTED[code] as Reported<unknown, string>
  const { advice: ownAdvice, ...statement } = reportedWording(problem)
  const unadvised = facts ? statement : { headline: plainText(kind.meaning) }
  const advice = ownAdvice === undefined ? null : propose(kind.action ?? 'repair', ownAdvice, { isInText: true })
  const manual = manualRemedy(kind)
  const report = { text, reasons, facts, advice, manual, usual: advice ?? manual }
  // A checkup finds the defects, and `doctor` repeats it.
  const recheck = kind.defect ? propose('inspect', 'Then check again.', { command: doctorCommand(around) }) : null
  return {
    code,
    severity: severityOf(problem),
    wording: kind.overrulesAdvice?.(report, around) ? unadvised : reportedWording(problem),
    remedies: [...(kind.remedies?.(report, around) ?? [report.usual]), ...(recheck ? [recheck] : [])],
    command: recheck?.command ?? kind.command?.(report, around),
    subjects: undefined,
  }
}

/** The remedies as one text. It quotes each remedy's command, except the one that is in the field `command`. */
function todoOf(ways: readonly Remedy[], scripted: string | null): string {
  const shown = shownRemedies({ ways })
  const sentences = shown.map(({ text, command }, at) =>
    command === null || command === scripted
      ? text
      : `${text.replace(/\.$/, ':')} ${command}${at === shown.length - 1 ? '' : '.'}`,
  )
  return sentences.join(' ').trim()
}
