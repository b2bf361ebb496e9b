/** The sentence of a problem, in the parts that screens show or leave out separately. No code takes the whole text apart again. */

import * as v from 'valibot'
import { line, nonEmptyText, type Output, object, orAbsent } from '../text/schema.ts'
import { inOneLine } from '../text/values.ts'

const part = /* @__PURE__ */ line(1000, nonEmptyText)

export const WORDING = /* @__PURE__ */ object({
  /** What is wrong. */
  headline: part,
  /** The headline without its figures. A screen shows it for several members whose figures differ. */
  summary: orAbsent(part),
  /** The evidence, such as another program's error. */
  detail: orAbsent(part),
  /** What stands between the headline and the detail, if that is not a colon. */
  joint: orAbsent(v.picklist([' ', ', ', '; ', '. '])),
  /** What to do, for places that show no remedies, such as the log and `list`. */
  advice: orAbsent(part),
})
export type Wording = Output<typeof WORDING>

export function wordingOf(said: Wording | string): Wording {
  return typeof said === 'string' ? { headline: said } : said
}

/** What is wrong, without the advice. */
export function statementOf({ headline, detail, joint }: Wording): string {
  return detail ? `${headline}${joint ?? ': '}${detail}` : headline
}

/** Cuts the detail before the advice, which may be what keeps a DBA from destroying data. */
export function shortTextOf(wording: Wording, max: number): string {
  const excess = textOf(wording).length - max
  const { detail } = wording
  if (excess <= 0 || !detail) return inOneLine(textOf(wording), max)
  return inOneLine(textOf({ ...wording, detail: inOneLine(detail, Math.max(40, detail.length - excess - 1)) }), max)
}

export function textOf(said: Wording | string): string {
  const wording = wordingOf(said)
  return wording.advice ? `${statementOf(wording)}. ${wording.advice}` : statementOf(wording)
}
