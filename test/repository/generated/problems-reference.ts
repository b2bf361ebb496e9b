import { PROBLEMS } from '../../../src/cluster/reports/member-problem.ts'
import { code, table } from './markdown.ts'

export function problemsReference(): string {
  const rows = Object.entries(PROBLEMS).map(([name, { meaning, remedy }]) => [code(name), meaning, remedy])
  return `## Codes\n\n${table(['Code', 'Meaning', 'Remedy'], rows)}`
}
