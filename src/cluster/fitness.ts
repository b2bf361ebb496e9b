import type { MemberProblem, ProblemCode } from './member-problem.ts'
import { type ClusterView, leaderMember, memberNamed } from './view.ts'

/** Problems that a standby lives with, and that break queries once it is the primary. */
const DEFECTS: Readonly<Partial<Record<ProblemCode, string>>> = {
  library_missing: 'lacks a library',
  collation_mismatch: 'has other collation versions',
}

export function isDefect({ code }: Pick<MemberProblem, 'code'>): boolean {
  return code in DEFECTS
}

/** The defects that would be new to clients if this member took over. One that the leader has too changes nothing for them. */
export function unfitness(view: ClusterView, name: string): readonly MemberProblem[] {
  const shared = leaderMember(view)?.data.problems ?? []
  const own = memberNamed(view, name)?.data.problems ?? []
  return own.filter((problem) => isDefect(problem) && !shared.some(({ text }) => text === problem.text))
}

/** After the member's name; `null`: nothing is known against it. */
export function unfitnessWords(view: ClusterView, name: string): string | null {
  const words = unfitness(view, name).map(({ code }) => DEFECTS[code])
  return words.length === 0 ? null : words.join(' and ')
}
