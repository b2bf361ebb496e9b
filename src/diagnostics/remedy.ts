import { PROBLEMS, type ProblemCode } from '../cluster/reports/member-problem.ts'

/** The manual's remedy for a problem, as plain text. */
export function remedyText(code: ProblemCode): string {
  return PROBLEMS[code].remedy
    .replaceAll(/\[([^\]]*)\]\((#[^)]*)\)/g, '$1 (docs/problems.md$2)')
    .replaceAll(/\[([^\]]*)\]\(([^)]*)\)/g, '$1 (docs/$2)')
    .replaceAll('`', '')
}
