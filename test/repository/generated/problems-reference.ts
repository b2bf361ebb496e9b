import { HARMLESS_ACTIONS, RISKY_ACTIONS } from '../../../src/cluster/problems/actions.ts'
import { DOCTOR } from '../../../src/cluster/problems/doctor.ts'
import type { ManualEntry } from '../../../src/cluster/problems/kind.ts'
import { REPORTED } from '../../../src/cluster/problems/reported/index.ts'
import { CONCLUDED } from '../../../src/cluster/problems/table.ts'

/** Each code is a heading, which gives it an anchor. */
function entries(kinds: readonly (readonly [string, ManualEntry])[]): string {
  return kinds
    .toSorted(([a], [b]) => (a < b ? -1 : 1))
    .map(([name, { meaning, remedy }]) => `### \`${name}\`\n\n${meaning} ${remedy}\n`)
    .join('\n')
}

function actions(meanings: Readonly<Record<string, string>>): string {
  return Object.entries(meanings)
    .map(([name, meaning]) => `- \`${name}\`: ${meaning}\n`)
    .join('')
}

export function problemsReference(): string {
  return `## Codes

Members report these.

${entries(Object.entries(REPORTED))}
## Reasons

\`status\` concludes these. Its JSON has each name on this page as \`reason\`.

${entries(Object.entries(CONCLUDED))}
## Findings

Only \`doctor\` looks for these.

${entries(Object.entries(DOCTOR).filter(([, { code }]) => code === undefined))}
## Actions

Each remedy in \`ways\` has an \`action\`. Later releases may add actions and codes.

${actions(HARMLESS_ACTIONS)}
These can lose data:

${actions(RISKY_ACTIONS)}`
}
