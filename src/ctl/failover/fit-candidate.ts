/**
 * A member is unfit if it lacks a library that the databases need, or has other collation versions, and the leader has no such problem. Queries could
 * fail or return wrong results after its promotion.
 */

import type { Member } from '../../cluster/keys/member.ts'
import { isVoter } from '../../cluster/keys/sync-state.ts'
import { failoverPriority } from '../../cluster/keys/tags.ts'
import { leaderMember } from '../../cluster/keys/view.ts'
import { defectsAsLeader, takeoverDefectsText } from '../../cluster/reports/fitness.ts'
import { syncMode } from '../../cluster/settings/settings.ts'
import { parseJson } from '../../cluster/text/json.ts'
import { readReport } from '../../diagnostics/status/reading/report.ts'
import { type Group, promotionCandidates } from '../dcs/snapshot.ts'
import { CtlError } from '../errors.ts'
import { callAt, QUICK_MS } from '../members/calls.ts'
import type { Session } from '../session.ts'

/**
 * Keeps a switchover away from an unfit member. The agents themselves accept such a switchover, because Kubernetes operators and
 * rolling updates, including those of older releases, need one during an update of the C library, when every updated replica is unfit.
 * @param named the requested candidate, which is empty or `null` if any member will do
 * @returns the candidate to send, which is `named`, or a fit one if the cluster might choose an unfit one
 * @throws {CtlError} if the switchover would end on an unfit member
 */
export async function fitCandidate(
  session: Session,
  group: Group,
  named: string | null,
  site: string | null,
): Promise<string | null> {
  const { view, settings } = group
  const candidates = promotionCandidates(group)
  const isPossible = ({ name, data }: Member): boolean =>
    candidates.includes(name) &&
    data.state === 'running' &&
    (!site || data.site === site) &&
    (syncMode(settings) === 'off' || view.sync.leader === null || isVoter(view.sync, name))
  const possible = view.members.filter((member) => (named ? member.name === named : isPossible(member)))
  const reasons = possible.flatMap(({ name }) =>
    defectsAsLeader(view, name).map(({ text }) => `${name} is unfit: ${text}`),
  )
  if (reasons.length === 0) return named
  const isLocal = ({ data }: Member): number => Number(data.site === view.status.currentSite)
  const [best] = possible
    .filter(({ name }) => defectsAsLeader(view, name).length === 0)
    .sort((a, b) => isLocal(b) - isLocal(a) || failoverPriority(b.data.tags) - failoverPriority(a.data.tags))
  if (best) return best.name
  if (await isLeaderUnchecked(session, group)) {
    for (const { name } of possible)
      session.log.warning(
        `${name} ${takeoverDefectsText(view, name)}, and the leader has not checked yet whether it does too`,
      )
    return named
  }
  throw new CtlError(
    `${reasons.join('\n')}\nRepair that and run matriarchctl doctor, which checks again, or use --allow-unfit`,
  )
}

/**
 * Whether the leader has yet to check its own libraries and collations, as just after its agent's start. Until then its member key shows no
 * problem, whether or not it has one.
 */
async function isLeaderUnchecked(session: Session, { view }: Group): Promise<boolean> {
  const apiUrl = leaderMember(view)?.data.apiUrl
  if (!apiUrl) return false
  const answer = await callAt(session, apiUrl, { method: 'GET', endpoint: 'dashboard/member', limitMs: QUICK_MS })
  return answer.kind === 'answered' && readReport(parseJson(answer.body))?.isCheckupPending === true
}
