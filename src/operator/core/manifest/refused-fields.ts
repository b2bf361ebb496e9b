import type { MemberProblem } from '../../../cluster/reports/member-problem.ts'
import { inManifestTerms } from '../manifest-terms.ts'
import { namesIn } from '../problems.ts'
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

function fieldsOf({ spec }: Manifest, problem: MemberProblem): readonly string[] {
  const { code } = problem
  if (code === 'access_file_refused')
    return spec.patroni.pgHba && namesIn(problem).includes('pg_hba.conf') ? ['spec.patroni.pg_hba'] : []
  if (code !== 'parameter_refused' && code !== 'dynamic_configuration') return []
  const names = new Set(namesIn(problem).map((name) => name.toLowerCase().replace(/^.*postgresql\.parameters\./, '')))
  return Object.keys(spec.parameters)
    .filter((name) => names.has(name.toLowerCase()))
    .map((name) => `spec.postgresql.parameters.${name}`)
}
