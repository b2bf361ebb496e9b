import { isStep, type JournalEvent, textOf } from './events.ts'
import { askerWords } from './step-words.ts'

/**
 * Names the client that sent the last matching REST request in a time range. The request may have gone to any member.
 * @param matches tests the request and the member that received it, such as `POST /restart` on `n2`
 * @returns `null` if no journal has such a request
 */
export function askerIn(
  events: readonly JournalEvent[],
  { from, until }: { readonly from: number; readonly until: number },
  matches: (request: string, member: string) => boolean,
): string | null {
  const asked = events.findLast(
    (event) =>
      isStep(event, 'saw', 'REST request') &&
      event.at >= from &&
      event.at <= until &&
      matches(textOf(event.detail.request) ?? '', event.member),
  )
  return asked && isStep(asked, 'saw', 'REST request') ? askerWords(asked.detail) : null
}
