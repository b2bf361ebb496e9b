import { isStep, textOf } from './events.ts'
import type { Incident } from './incident.ts'
import { isLockAcquisition } from './lock-events.ts'
import { candidateVerdictText } from './step-words.ts'

/* Tells for `matriarchctl why` how the members judged each candidate in an election. */

/** The verdict of the member `by` on a candidate for the leader lock. */
export interface Considered {
  readonly by: string
  readonly member: string
  readonly verdict: string
  readonly words: string
  /** The election rule that kept the member from competing for the lock. */
  readonly rule?: string
}

/** Returns the last verdict on each candidate that was considered during an incident. */
export function consideredIn({ events, leaders, anchor }: Incident): readonly Considered[] {
  const found = new Map<string, Considered>()
  const decidedAt = leaders && isLockAcquisition(anchor) ? anchor.at : Number.POSITIVE_INFINITY
  // The former and the new leader made the choice, so only their verdicts are shown. If neither recorded one, all verdicts are shown.
  const judges = events.filter(({ kind }) => kind === 'considered').map(({ member }) => member)
  const judgingLeaders = [leaders?.before, leaders?.after].filter(
    (member) => typeof member === 'string' && judges.includes(member),
  )
  const deciders = judgingLeaders.length > 0 ? judgingLeaders : judges
  for (const event of events) {
    const { member, at } = event
    if (isStep(event, 'decided', 'stand back')) {
      const words = `did not stand for leader: ${textOf(event.detail.because) ?? ''}`
      const rule = textOf(event.detail.rule)
      found.set(`${member} ${member}`, {
        by: member,
        member,
        verdict: 'stood-back',
        words,
        ...(rule === null ? {} : { rule }),
      })
    }
    if (event.kind !== 'considered' || (leaders && (at > decidedAt || !deciders.includes(member)))) continue
    const verdict = textOf(event.detail.verdict) ?? ''
    found.set(`${member} ${event.what}`, {
      by: member,
      member: event.what,
      verdict,
      words: candidateVerdictText(event.detail),
    })
  }
  return [...found.values()]
}
