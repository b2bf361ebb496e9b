/*
 * After an outage of the DCS, a site stays closed if its standby cluster (the partner) shows signs of a promotion. But a sign that this site's
 * primary had already seen while it took writes, as in a drill, is no reason to close it. These pure rules record such signs, and separate the new
 * findings (news) from them.
 *
 * Invariants:
 * - A promotion is identified by the partner's last timeline switch. Its later failovers keep that switch in their history, and a second promotion
 *   after a rejoin does not.
 * - An error is old only if the same server had sent the same error since its last proper answer, or if the partner was already promoted.
 */
import { type PartnerRecord, RECORD_ITEMS_MAX, RECORD_TEXT_MAX } from '../../cluster/reports/partner-record.ts'
import type { Finding } from '../state/partner.ts'
import { isAnswer } from './partner-finding.ts'

/**
 * What this site's primary has seen of the partner: the last timeline switch of each promoted or suspect primary (`promotions`) and standby
 * (`forks`), and the servers' `errors`. A mark is the text that identifies one timeline switch. A finding, which is what one server has shown, has a
 * `lineage` only if that server's history shows a takeover or may. The lineage has the marks of that history, oldest first.
 */
export type KnownPartnerSigns = Omit<PartnerRecord, 'timeline'>
export const NO_SIGNS: KnownPartnerSigns = { promotions: [], forks: [], errors: [] }

/** Whether the finding is an error message, or a suspicion that rests on no timeline history. */
const isError = ({ kind, lineage }: Finding): boolean => kind === 'failing' || (kind === 'suspect' && !lineage)

/** Names and numbers are left out, because an error may name the member that asks, or count connections. */
const errorFingerprint = ({ address, text }: Finding): string =>
  `${address} ${text.replace(/"[^"]*"|\d+/g, '')}`.slice(0, RECORD_TEXT_MAX)

/** Adds one round of answers. Silence erases nothing, because a server that fails is often silent in between. */
export function signsAfter(before: KnownPartnerSigns, found: readonly Finding[]): KnownPartnerSigns {
  // An old mark is dropped once servers answer and none has it in its history. An old error is dropped once its server answers properly.
  const answers = found.filter((one) => isAnswer(one) && !isError(one))
  const stillHolds = (mark: string): boolean =>
    answers.length === 0 || answers.some(({ lineage }) => lineage?.marks.includes(mark))
  const lastMarks = (isPrimary: boolean): readonly string[] =>
    answers.flatMap(({ lineage }) => (lineage?.isPrimary === isPrimary ? lineage.marks.slice(-1) : []))
  const stillFails = (error: string): boolean => !answers.some(({ address }) => error.startsWith(`${address} `))
  const merged = (old: readonly string[], fresh: readonly string[]): readonly string[] =>
    [...new Set([...fresh, ...old])].slice(0, RECORD_ITEMS_MAX)
  return {
    promotions: merged(before.promotions.filter(stillHolds), lastMarks(true)),
    forks: merged(before.forks.filter(stillHolds), lastMarks(false)),
    errors: merged(before.errors.filter(stillFails), found.filter(isError).map(errorFingerprint)),
  }
}

/**
 * A history is known if it includes a known promotion, or is a standby's and ends in a known fork. An error is known if the same server has sent it
 * before. After a known promotion, every error and every slow server counts as known.
 */
function isAlreadyKnown(finding: Finding, { promotions, forks, errors }: KnownPartnerSigns): boolean {
  const { kind, lineage } = finding
  if (lineage)
    return (
      lineage.marks.some((mark) => promotions.includes(mark)) ||
      (!lineage.isPrimary && forks.includes(lineage.marks.at(-1) ?? ''))
    )
  if (isError(finding)) return promotions.length > 0 || errors.includes(errorFingerprint(finding))
  return kind === 'slow' && promotions.length > 0
}

/**
 * Returns all findings, with each that was already known downgraded to the kind `primary` or `any role`. Those kinds show no takeover, and let the
 * site open, with the problem `partner_in_doubt`.
 */
export function downgradeKnownFindings(findings: readonly Finding[], known: KnownPartnerSigns): readonly Finding[] {
  return findings.map((one) => {
    if (!isAlreadyKnown(one, known)) return one
    const kind = one.lineage?.isPrimary ? 'primary' : 'any role'
    return { address: one.address, kind, text: `${one.text}, which is no news since the outage of the DCS began` }
  })
}
