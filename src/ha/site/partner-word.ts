/*
 * A partner's errors and timelines look the same before and after a person has decided to make it production. So these pure rules rest on the
 * partner's *word*: what its record `site_promotion` says, compared with this site's.
 *
 * Invariants:
 * - Only a higher number for production closes a site that runs, and only with a login to PostgreSQL, in either direction. Anybody on a partner's
 *   host could answer for its REST API.
 * - Without a word, trouble is excused only if the site's primary had seen it while it took writes, and its agent has outlasted the outage.
 */
import type { PartnerState, SiteNote, SiteStatement } from '../../cluster/site-promotion.ts'
import type { Finding, Word } from '../state/partner.ts'
import { isAnswer } from './partner-finding.ts'

/** @param own this site's promotion number. The purpose of a promotion counts only with a higher one. */
export function wordOf(statements: readonly SiteStatement[], own: number): Word | null {
  const promoted = statements.filter(({ isStandby }) => !isStandby)
  if (promoted.some(({ kind, number }) => kind === 'production' && number > own)) return 'production'
  if (promoted.length > 0)
    return promoted.every(({ kind, number }) => kind === 'drill' && number > own) ? 'drill' : 'promoted'
  return statements.length > 0 ? 'standby' : null
}

/** In rising order. A partner that was in one of these states is excused for it, and for those before it. */
const TROUBLES: readonly PartnerState[] = ['failing', 'refusing', 'forked', 'primary']
const gravity = (state: PartnerState | undefined): number => TROUBLES.indexOf(state ?? 'sound')

function troubleOf({ kind, shows }: Finding): PartnerState | undefined {
  return shows ?? (kind === 'suspect' ? 'refusing' : kind === 'failing' ? 'failing' : undefined)
}

/**
 * Replaces each finding that the partner's word or its earlier state explains by one that lets the site open.
 * @param before the state in the record of a primary that has outlasted the outage
 */
export function excuse(findings: readonly Finding[], word: Word | null, before?: PartnerState): readonly Finding[] {
  if (word === 'production') return findings
  const isKnownPrimary = word === 'drill' || before === 'primary'
  const excused = gravity(isKnownPrimary ? 'primary' : word === 'promoted' ? 'sound' : before)
  return findings.map((one) => {
    const { address, text } = one
    const trouble = gravity(troubleOf(one))
    if (word === 'standby' && !one.shows && one.kind !== 'primary') return { address, kind: 'standby', text }
    if (trouble < 0 ? !isKnownPrimary || isAnswer(one) : trouble > excused) return one
    const why = word === 'drill' ? 'and its promotion is recorded as a drill' : 'as before the outage of the DCS'
    return { address, kind: 'any role', text: `${text}, ${why}` }
  })
}

/**
 * The state that a running primary finds its partner in. Silence erases no trouble, because a server that fails is often silent in between.
 * @param notes what the partner's leader has lately said on this server
 */
export function stateOf(
  { findings, word }: { readonly findings: readonly Finding[]; readonly word: Word | null },
  notes: readonly SiteNote[],
  before: PartnerState | undefined,
): PartnerState {
  const gravest = TROUBLES.findLast((state) => findings.some((one) => troubleOf(one) === state))
  if (gravest === 'primary' || word === 'drill' || word === 'production') return 'primary'
  if (findings.some(({ kind }) => kind === 'primary')) return 'absent'
  if (gravest !== 'forked' && word !== 'promoted') {
    const isStandby = ({ kind, isHarmless }: Finding): boolean => kind === 'standby' || isHarmless === true
    if (word === 'standby' || findings.some(isStandby) || notes.some(({ says }) => says === 'standby')) return 'sound'
  }
  if (gravest && word === 'promoted') return 'primary'
  return TROUBLES[Math.max(gravity(gravest), gravity(before))] ?? 'absent'
}
