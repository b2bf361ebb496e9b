/*
 * In failsafe mode a primary goes on without the DCS while every member consents, which is a promise not to lead for
 * `ttl`. If it then shuts down, that would keep the cluster without a primary. So it sends the members a release. Its
 * member key cannot always do that: the DCS may still be out of reach, and Kubernetes hides the key of a terminating
 * pod that has no lock.
 *
 * Invariant: a release lets no member lead beside a server that takes writes, and frees none that lacks a commit of
 * that server.
 * - It is sent only by an agent that is exiting, after the shutdown checkpoint of its server is written. That agent
 *   starts no server again.
 * - It ends only a consent that was given for its own outage alone (lease/failsafe.ts). The next agent of this member
 *   needs the lock before it can lead, and has another number for its outage. So it does not matter when a release
 *   arrives, or how often.
 * - It is sent only if every member that gave consent has the shutdown checkpoint. Without the lock the primary cannot
 *   publish `shutdown_lsn`, which would hold back a member that lags. To skip only that member is not enough: if its
 *   agent has restarted, only the others' consent keeps it waiting.
 *
 * A release elects no member, and every rule of the election still applies. Without one, a consent ends after `ttl`, or
 * with the primary's last member key, whatever WAL the member has.
 */
import { EMPTY_VIEW } from '../../cluster/keys/view.ts'
import type { Lsn } from '../../cluster/wal/lsn.ts'
import { pollUntil, withBudget } from '../../ports/clock.ts'
import type { PeerAddress } from '../../ports/peers.ts'
import { bytesShortOf } from '../leadership/facts/facts.ts'
import { positionOf } from '../leadership/rules/member-rules.ts'
import { endFailsafeOutage, openFailsafeConsents } from '../lease/failsafe.ts'
import { type Ha, journalAction } from '../world.ts'
import { lsnAfterRecordStart } from './handover.ts'

type ReleaseScope = Pick<Ha, 'name' | 'memory' | 'clock' | 'peers' | 'journal' | 'log'>

/** How long a member may take to show the shutdown checkpoint, and then to answer the release. */
const ANSWER_MS = 3000
const POLL_MS = 50

/** Releases the members from their failsafe promises, provided that all of them have received this server's shutdown `checkpoint`. */
export async function sendFailsafeRelease(ha: ReleaseScope, checkpoint: Lsn, signal: AbortSignal): Promise<void> {
  const { name, clock, peers, log } = ha
  const consents = openFailsafeConsents(ha)
  if (consents === null) return
  const { members, outage } = consents
  // A released member asks this agent at once, and must not hear that failsafe mode is still active here.
  endFailsafeOutage(ha)
  const hasCheckpoint = await Promise.all(members.map((member) => awaitCheckpointOn(ha, member, checkpoint, signal)))
  const lacking = members.filter((_, i) => !hasCheckpoint[i]).map((member) => member.name)
  if (lacking.length > 0) {
    const because = `the shutdown checkpoint was not seen on ${lacking.join(', ')}`
    return log.warning(`The members may keep their failsafe consent for ttl, because ${because}`)
  }
  const release = async (member: PeerAddress): Promise<readonly string[]> => {
    const isReleased = await withBudget(clock, ANSWER_MS, signal, (budget) =>
      peers.endFailsafe(member, { name, outage }, budget),
    )
    if (isReleased) log.info(`Released ${member.name} from its failsafe consent`)
    return isReleased ? [member.name] : []
  }
  const released = (await Promise.all(members.map(release))).flat()
  journalAction(ha, 'end failsafe', { asked: members.map((member) => member.name), released })
}

/**
 * Whether the member is a standby that has received the shutdown checkpoint's record, which starts at `checkpoint`. It polls, because the last WAL
 * may still be on its way, also through a cascading standby.
 */
async function awaitCheckpointOn(
  ha: ReleaseScope,
  member: PeerAddress,
  checkpoint: Lsn,
  signal: AbortSignal,
): Promise<boolean> {
  const { memory, clock, peers } = ha
  // The timeline history keeps WAL of a diverged timeline from counting.
  const view = memory.store.lastLeaderView ?? EMPTY_VIEW
  const found = await withBudget(clock, ANSWER_MS, signal, (budget) =>
    pollUntil(clock, { everyMs: POLL_MS, limitMs: ANSWER_MS, signal: budget.signal }, async () => {
      const [peer] = await peers.statuses([member], budget, 'quiet')
      return (
        peer?.kind === 'reachable' &&
        peer.inRecovery &&
        bytesShortOf(view, positionOf(peer), lsnAfterRecordStart(checkpoint)) <= 0
      )
    }),
  )
  return found === true
}
