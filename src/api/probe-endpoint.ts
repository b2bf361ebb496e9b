import type { Handler } from './call.ts'
import { jsonText, text } from './response.ts'

/** With `GET /probe?of=`, a primary that suspects a stall asks for a second opinion. */
export const probe: Handler = async ({ query }, { control }) => {
  const question = query.get('of')
  if (question !== 'leader' && question !== 'candidate') return text(400, 'of: expected leader or candidate')
  return jsonText(200, JSON.stringify({ result: (await control.probe?.(question)) ?? 'unavailable' }))
}
