import { mayBePromoted } from '../../../cluster/keys/member.ts'
import { memberNamed } from '../../../cluster/keys/view.ts'
import { type FoundProblem, proposeRemedy } from '../advice/ways.ts'
import type { AnsweringMember, ClusterFacts } from '../facts.ts'

/**
 * Reports a standby that cannot load the primary's hot blocks despite `warm_standbys`. This is only a note, because a cold standby takes over
 * as safely as a warm one.
 */
export function notWarmed({ name, report }: AnsweringMember, { settings, view }: ClusterFacts): FoundProblem | null {
  const member = memberNamed(view, name)
  if (!settings.warmsStandbys || !member || !mayBePromoted(member) || !report.isStreaming) return null
  const obstacle = report.warmth
    ? report.warmth.obstacle
    : 'it runs Patroni or an older Matriarch, or has not read warm_standbys yet'
  if (obstacle === null) return null
  return {
    reason: 'cache_cold',
    severity: 'note',
    text: `its cache is not fully warmed: ${obstacle}`,
    ways: [proposeRemedy('wait', 'It can take over all the same, and may be slow until it has read those blocks.')],
  }
}
