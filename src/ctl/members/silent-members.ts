import { inOneLine } from '../../cluster/text/values.ts'
import { allTargets, type Snapshot } from '../dcs/snapshot.ts'
import type { Session } from '../session.ts'
import { callAt } from './calls.ts'

/** The limit is short, because the user who lists the members waits for these requests. */
const ASK_MS = 1000
const REASON_SHOWN = 200

/**
 * Returns a note for each member whose agent does not answer, to print below the pretty table. The DCS keeps a member's last state until
 * its lease ends, so a killed leader is still `running` there. If no agent answers, this machine may be unable to reach them, and there is
 * no note.
 */
export async function silentMembers(session: Session, snapshot: Snapshot): Promise<string> {
  const members = allTargets(snapshot).flatMap(({ name, member: { data } }) =>
    data.apiUrl === null || data.state === 'stopped' ? [] : [{ name, url: data.apiUrl }],
  )
  const notes = await Promise.all(
    members.map(async ({ name, url }) => {
      const answer = await callAt(session, url, { method: 'GET', endpoint: 'liveness', limitMs: ASK_MS })
      if (answer.kind === 'answered') return ''
      return ` ${name} does not answer, the table shows what it said last: ${inOneLine(answer.reason, REASON_SHOWN)}\n`
    }),
  )
  return notes.includes('') ? notes.join('') : ''
}
