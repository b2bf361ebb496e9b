import type { MemberProblem } from '../../../cluster/reports/member-problem.ts'
import type { Manifest } from './manifest.ts'

/**
 * Lists the manifest's fields that the agents could not apply, with the reason. Only PostgreSQL can judge them. A value that was set in
 * another way is no fault of the manifest, and a field that the status lists as ignored is not reported twice.
 */
export function refusedFields(manifest: Manifest, problems: readonly MemberProblem[]): readonly string[] {
  const told = problems.flatMap((problem) => {
    const fields = fieldsOf(manifest, problem).filter(
      (field) => !manifest.ignored.some((one) => one.startsWith(`${field} `)),
    )
    return fields.length === 0 ? [] : [`${fields.join(', ')}: ${problem.text}`]
  })
  return [...new Set(told)]
}

function fieldsOf({ spec }: Manifest, { code, text }: MemberProblem): readonly string[] {
  if (code === 'access_file_refused')
    return spec.patroni.pgHba && text.includes('pg_hba') ? ['spec.patroni.pg_hba'] : []
  if (code !== 'parameter_refused' && code !== 'dynamic_configuration') return []
  const words = new Set(text.toLowerCase().split(/[\s,;:]+|postgresql\.parameters\./))
  return Object.keys(spec.parameters)
    .filter((name) => words.has(name.toLowerCase()))
    .map((name) => `spec.postgresql.parameters.${name}`)
}
