import type { ProbeQuestion } from '../../ports/peers.ts'
import type { Handler } from '../call.ts'
import { jsonText, text } from '../response.ts'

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
