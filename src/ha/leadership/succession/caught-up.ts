/**
 * Asks the judge without asking the members. A switchover sends the last WAL to every standby, so the present positions do not limit who may win it.
 */
import type { FailoverRequest } from '../../../cluster/keys/failover-request.ts'
import { clusterTimeline } from '../../../cluster/keys/history.ts'
import type { Member } from '../../../cluster/keys/member.ts'
import { failoverPriority } from '../../../cluster/keys/tags.ts'
import { lockOwner } from '../../../cluster/keys/view.ts'
import { walEnd } from '../../../cluster/wal/wal-end.ts'
import type { ClusterFacts } from '../facts/facts.ts'
import { standbyAt } from './preview.ts'
import { judgeSuccession, type SuccessionQuestion } from './succession.ts'

/** Who could win if just `members` took part, and each had all WAL. The leader's site comes first, then `failover_priority`, then the least lag. */
export function winnersAmong(question: SuccessionQuestion, members: readonly Member[]): readonly string[] {
  const { status, history } = question.view
  // The judge also tries each member with its rivals one byte behind, and their position must then still be a valid one.
  const answers = members.map((member) => standbyAt(member, walEnd(status.lastLsn + 2), clusterTimeline(history)))
  const { winners } = judgeSuccession(question, answers)
  const isLocal = ({ data }: Member): number => Number(data.site === status.currentSite)
  const better = (a: Member, b: Member): number =>
    isLocal(b) - isLocal(a) ||
    failoverPriority(b.data.tags) - failoverPriority(a.data.tags) ||
    (b.data.xlogLocation ?? 0) - (a.data.xlogLocation ?? 0)
  return members.toSorted(better).flatMap(({ name }) => (winners.includes(name) ? [name] : []))
}

/** The members on which a switchover may end, the best first. */
export function switchoverTargets(
  { view, settings }: ClusterFacts,
  { candidate, site }: Pick<FailoverRequest, 'candidate' | 'site'>,
): readonly string[] {
  if (candidate) return [candidate]
  const name = lockOwner(view) ?? ''
  const request = { version: null, leader: name, candidate: null, scheduledAt: null, ...(site ? { site } : {}) }
  const running = view.members.filter((member) => member.name !== name && member.data.state === 'running')
  return winnersAmong({ view, settings, name, request, becomes: 'standby' }, running)
}
