import { isStep, type JournalEvent } from './events.ts'
import { stepWords } from './step-words.ts'

/** Why fast failover replaced or suspended the leader; `null`: it did neither. */
export function revocationWords(events: readonly JournalEvent[]): string | null {
  const revoked =
    events.find((event) => isStep(event, 'did', 'revoke leader key')) ??
    events.find((event) => isStep(event, 'saw', 'leader key revoked'))
  if (revoked) return `Fast failover: ${revoked.member} ${stepWords(revoked) ?? ''}.`
  const expired = events.find((event) => isStep(event, 'saw', 'peer lease expired'))
  return expired ? `Fast failover: on ${expired.member} ${stepWords(expired) ?? ''}.` : null
}
