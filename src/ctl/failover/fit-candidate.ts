/**
 * A member is unfit if it lacks a library that the databases need, or has other collation versions, and the leader has no such problem. Queries could
 * fail or return wrong results after its promotion.
 */

import { checkFitnessAskingLeader, takeoverDefectsText } from '../../cluster/reports/fitness.ts'
import { parseJson } from '../../cluster/text/json.ts'
import { readReport } from '../../diagnostics/status/reading/report.ts'
import { switchoverTargets } from '../../ha/leadership/succession/caught-up.ts'
import type { Group } from '../dcs/snapshot.ts'
import { CtlError } from '../errors.ts'
import { callAt, QUICK_MS } from '../members/calls.ts'
import type { Session } from '../session.ts'

/**
 * Keeps a switchover away from an unfit member, as the REST API does. A leader that runs Patroni or 5.6 would accept it, and
 * so would a request through the DCS.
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
  const targets = switchoverTargets(group, { candidate: named, ...(site ? { site } : {}) })
  const fitness = await checkFitnessAskingLeader(group.view, targets, async (apiUrl) => {
    const answer = await callAt(session, apiUrl, { method: 'GET', endpoint: 'dashboard/member', limitMs: QUICK_MS })
    return answer.kind === 'answered' ? readReport(parseJson(answer.body)) : null
  })
  if (fitness.kind === 'refused') throw new CtlError(fitness.because)
  if (fitness.kind !== 'unchecked') return fitness.kind === 'name' ? fitness.candidate : named
  for (const name of targets) {
    const defects = takeoverDefectsText(group.view, name)
    if (defects) session.log.warning(`${name} ${defects}, and the leader has not checked yet whether it does too`)
  }
  return named
}
