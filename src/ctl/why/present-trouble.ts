import { stallWords } from '../../cluster/problems/concluded/stalls.ts'
import { failoverWords } from '../../diagnostics/status/problems/stalls.ts'
import { readReport } from '../../diagnostics/status/reading/report.ts'
import { callAt, documentOf } from '../members/calls.ts'
import type { Session } from '../session.ts'
import type { MemberAddress } from './journals.ts'

/** A line for each member that is stalled now. The DCS cannot tell: such a member still publishes `running`. */
export async function stalledMembersText(session: Session, members: readonly MemberAddress[]): Promise<string> {
  const lines = members.map(async ({ name, apiUrl }): Promise<string> => {
    if (apiUrl === null) return ''
    const answer = await callAt(session, apiUrl, { method: 'GET', endpoint: 'patroni' })
    const progress = readReport(documentOf(answer))?.progress
    if (!progress || progress.stalls.length === 0) return ''
    return `Problem of ${name}: ${progress.stalls.map(stallWords).join(', ')}.${failoverWords(progress.failover)}\n`
  })
  return (await Promise.all(lines)).join('')
}
