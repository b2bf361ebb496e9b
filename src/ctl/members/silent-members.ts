import { inOneLine } from '../../cluster/text/values.ts'
import { allTargets, type Snapshot } from '../dcs/snapshot.ts'
import type { MemberAnswer, Session } from '../session.ts'
import { callAt } from './calls.ts'

/** Whoever lists members waits for it. */
const ASK_MS = 1000
const REASON_SHOWN = 200

/**
 * The store keeps the last word of a member until its lease ends: a leader that was killed is `running` there. So below a table for
 * people stands whose agent does not answer. Where none does, this machine may not reach them, and nothing is said.
 */
export async function silentMembers(session: Session, snapshot: Snapshot): Promise<string> {
  const members = allTargets(snapshot).flatMap(({ name, member: { data } }) =>
    data.apiUrl === null || data.state === 'stopped' ? [] : [{ name, url: data.apiUrl }],
  )
  const answers = await Promise.all(
    members.map(
      async ({ name, url }): Promise<readonly [string, MemberAnswer]> => [
        name,
        await callAt(session, url, { method: 'GET', endpoint: 'liveness', limitMs: ASK_MS }),
      ],
    ),
  )
  if (!answers.some(([, { kind }]) => kind === 'answered')) return ''
  return answers
    .map(([name, answer]) =>
      answer.kind === 'answered'
        ? ''
        : ` ${name} does not answer, the table shows what it said last: ${inOneLine(answer.reason, REASON_SHOWN)}\n`,
    )
    .join('')
}
