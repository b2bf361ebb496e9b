import { rootCauses } from '../../../cluster/reports/problem.ts'
import type { Json } from '../../../cluster/text/json.ts'
import * as s from '../../../cluster/text/schema.ts'
import type { ClusterState } from '../state.ts'
import { VERDICTS, VerdictCode } from '../verdict-codes.ts'

/** One cluster in the overview of several. */
export type ClusterSummary = s.Output<typeof ClusterSummary>
export const ClusterSummary = s.lazy(() =>
  s.object({
    scope: s.line(1000, s.nonEmptyText),
    code: VerdictCode,
    sentence: s.or(s.line(1000), ''),
    /** The cluster's errors and warnings, worst first. Notes are left out. */
    problems: s.listOf(s.line(1000)),
  }),
)

export function summaryOf(scope: string, state: ClusterState | null, errors: readonly string[]): ClusterSummary {
  if (!state)
    return { scope, code: 'not-known', sentence: `No member could be asked: ${errors.join('; ')}`, problems: [] }
  const problems = rootCauses(state.problems).flatMap(({ severity, member, text }) =>
    severity === 'note' ? [] : [`${member === null ? '' : `${member}: `}${text}`],
  )
  if (problems.length === 0 && state.lacksFailover) problems.push(noFailoverText(state))
  return { scope, code: state.verdict.code, sentence: state.verdict.sentence, problems }
}

export function noFailoverText({ lockOwner }: ClusterState): string {
  return `If ${lockOwner} is lost now, no failover restores writes.`
}

/** Sorts the clusters by urgency, and then by name. */
export function worstFirst(clusters: readonly ClusterSummary[]): readonly ClusterSummary[] {
  return clusters.toSorted((a, b) => urgency(b) - urgency(a) || (a.scope < b.scope ? -1 : 1))
}

function urgency({ code, problems }: ClusterSummary): number {
  const { canWrite } = VERDICTS[code]
  if (code === 'two-primaries') return 5
  if (canWrite === false && code !== 'follows') return 4
  if (canWrite === null) return 3
  return problems.length > 0 ? 2 : code === 'writable-without-store' ? 1 : 0
}

export function readOverview(document: Json | undefined): readonly ClusterSummary[] | null {
  return s.read(s.object({ clusters: s.goodItems(ClusterSummary) }), document)?.clusters ?? null
}
