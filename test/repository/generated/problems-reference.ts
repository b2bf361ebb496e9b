import { ACTIONS, STATUS_REASONS } from '../../../src/cluster/reports/advice-codes.ts'
import { PROBLEMS } from '../../../src/cluster/reports/member-problem.ts'
import { code, table } from './markdown.ts'

export function problemsReference(): string {
  const rows = Object.entries(PROBLEMS).map(([name, { meaning, remedy }]) => [code(name), meaning, remedy])
  const meanings = (codes: Readonly<Record<string, string>>): string[][] =>
    Object.entries(codes).map(([name, meaning]) => [code(name), meaning])
  return `## Codes

${table(['Code', 'Meaning', 'Remedy'], rows)}
## Reasons

Each item of \`matriarchctl status --json\` has a \`reason\`. It is one of these conclusions, or else the item's \`code\`. Later releases may add reasons.

${table(['Reason', 'Meaning'], meanings(STATUS_REASONS))}
## Actions

Each of an item's [\`ways\`](monitoring.md#exit-codes-and-json) has one of these as its \`action\`. Later releases may add actions.

${table(['Action', 'Meaning'], meanings(ACTIONS))}`
}
