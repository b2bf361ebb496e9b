import { isStep, type JournalEvent, textOf } from './events.ts'
import { askerWords } from './step-words.ts'

/**
 * Who asked for something over REST, the last time between two moments. Any member may have been asked.
 * @param isIt whether this is what was asked for, such as `POST /restart` of `n2`
 * @returns `null`: nobody wrote it down
 */
export function askerIn(
  events: readonly JournalEvent[],
  { from, until }: { readonly from: number; readonly until: number },
  isIt: (request: string, member: string) => boolean,
): string | null {
  const asked = events.findLast(
    (event) =>
      isStep(event, 'saw', 'REST request') &&
      event.at >= from &&
      event.at <= until &&
      isIt(textOf(event.detail.request) ?? '', event.member),
  )
  return asked && isStep(asked, 'saw', 'REST request') ? askerWords(asked.detail) : null
}
