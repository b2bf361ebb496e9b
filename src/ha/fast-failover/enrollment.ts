import type { Member } from '../../cluster/member.ts'
import type { Voter } from '../../cluster/peer-lease.ts'
import { elapsedMs } from '../../cluster/time.ts'
import { withBudget } from '../../ports/clock.ts'
import type { PeerLeaseContext } from './context.ts'
import { peerTiming } from './timing.ts'

type Enrolling = Pick<PeerLeaseContext, 'name' | 'clock' | 'signal' | 'send'>

export interface Enrollment {
  readonly voters: readonly Voter[]
  /** One for each member that is no voter. */
  readonly refusals: readonly string[]
}

/** Asks members for the tickets of a new epoch, and measures their round trips. */
export async function enroll(c: Enrolling, members: readonly Member[], timeoutMs: number): Promise<Enrollment> {
  const answers = await Promise.all(members.map((member) => enrollOne(c, member, timeoutMs)))
  return {
    voters: answers.filter((one) => typeof one !== 'string'),
    refusals: answers.filter((one) => typeof one === 'string'),
  }
}

async function enrollOne(c: Enrolling, { name, data }: Member, timeoutMs: number): Promise<Voter | string> {
  const url = data.apiUrl
  if (url === null) return `${name}: it has no REST address`
  const { heartbeatMs, silenceMs } = peerTiming(timeoutMs)
  const sentAt = c.clock.now()
  const answer = await withBudget(c.clock, silenceMs, c.signal, (budget) =>
    c.send(url, { kind: 'enroll', leader: c.name, timeout_ms: timeoutMs }, budget),
  )
  if (answer.kind === 'refused') return `${name}: ${answer.reason}`
  // Without the measured figure: the text goes into the member key, and each change of it is a DCS write.
  if (elapsedMs(sentAt, c.clock.now()) > heartbeatMs)
    return `${name}: the round trip exceeds the ${heartbeatMs} ms that fast_failover_timeout ${timeoutMs / 1000} allows`
  return { name, url, ticket: answer.ticket }
}
