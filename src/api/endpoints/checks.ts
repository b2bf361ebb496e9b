// The endpoints with which a user or another member has this member check something now.

import { loginsJson } from '../../cluster/reports/rehearsal.ts'
import type { ProbeQuestion } from '../../ports/peers.ts'
import type { Handler, ReadingHandler } from '../call.ts'
import { json, jsonText, text } from '../response.ts'

/**
 * `GET /checkup` checks this member for `matriarchctl doctor`. It has access control although it only reads, because it names databases and
 * tables, and logs in to each database.
 */
export const checkup: ReadingHandler = async (_request, { control }) =>
  jsonText(200, JSON.stringify({ checkup: (await control.insight.checkup?.()) ?? null }))

/**
 * `POST /rehearsal` makes this member try the replication logins that it would need after a change of leader. It has access control, because
 * refused logins could lock the replication user's account.
 */
export const rehearse: Handler = async ({ query }, { control }) =>
  json(200, { replication_logins: loginsJson((await control.insight.rehearsal?.tryNow(query.get('member'))) ?? []) })

/**
 * A primary that suspects its own stall calls `GET /probe` on other members. With `of=leader` this member tries to connect to the leader's
 * PostgreSQL. With `of=candidate` it makes a test write to its own disk. With `of=dcs` it reads the DCS. With `of=port:NAME` it tries to
 * connect to the PostgreSQL of that member.
 */
export const probe: Handler = async ({ query }, { control }) => {
  const question = query.get('of') ?? ''
  if (!isQuestion(question)) return text(400, 'of: expected leader, candidate, dcs or port:NAME')
  return jsonText(200, JSON.stringify({ result: (await control.probe?.(question)) ?? 'unavailable' }))
}

const isQuestion = (of: string): of is ProbeQuestion => /^(leader|candidate|dcs|port:.+)$/.test(of)
