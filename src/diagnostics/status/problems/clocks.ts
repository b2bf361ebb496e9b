import { spanText } from '../../../cluster/text/quantities.ts'
import { type FoundProblem, proposeRemedy } from '../advice/ways.ts'
import { type AnsweringMember, answeringMembers, type ClusterFacts } from '../facts.ts'

/** A smaller difference between clocks is not reported, because an answer may have taken up to two seconds to arrive. */
const APART_MS = 4_000

/** A clock is called wrong only if most clocks agree on another time. The clock of the reporting member counts no more than any other. */
export function clockSkew({ report: { wallMs } }: AnsweringMember, facts: ClusterFacts): FoundProblem | null {
  const clocks = answeringMembers(facts).flatMap(({ name, report }) =>
    report.wallMs === null ? [] : [{ name, ms: report.wallMs }],
  )
  const common = clocks.find(
    ({ ms }) => 2 * clocks.filter((one) => Math.abs(one.ms - ms) < APART_MS).length > clocks.length,
  )
  const other = common ?? clocks[0]
  if (wallMs === null || !other || Math.abs(wallMs - other.ms) < APART_MS) return null
  const span = spanText(Math.abs(wallMs - other.ms))
  const [text, todo] = common
    ? [`its clock is ${span} off`, 'Check NTP on its host.']
    : [
        `its clock is ${span} ${wallMs > other.ms ? 'ahead of' : 'behind'} that of ${other.name}`,
        'Either may be wrong, so check NTP on both hosts.',
      ]
  return { reason: 'clock_skew', severity: 'warning', text, ways: [proposeRemedy('repair', todo)] }
}
