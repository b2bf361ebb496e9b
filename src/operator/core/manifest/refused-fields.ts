import type { MemberProblem } from '../../../cluster/reports/member-problem.ts'
import { inManifestTerms } from '../manifest-terms.ts'
import type { Manifest } from './manifest.ts'

/**
 * Lists the manifest's fields that the agents could not apply, with the reason. The operator cannot check such values itself, because only
 * PostgreSQL can judge them. A refused value that does not come from the manifest is left out, and so is a field that the status already lists as
 * ignored.
 */
export function refusedFields(manifest: Manifest, problems: readonly MemberProblem[]): readonly string[] {
  const lines = problems.flatMap((problem) => {
    const fields = fieldsOf(manifest, problem).filter(
      (field) => !manifest.ignored.some((one) => one.startsWith(`${field} `)),
    )
    return fields.length === 0 ? [] : [`${fields.join(', ')}: ${inManifestTerms(problem.text)}`]
  })
  return [...new Set(lines)]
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
