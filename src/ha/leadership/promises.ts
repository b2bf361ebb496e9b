/**
 * In quorum mode the positions that decided an election can be outdated: a voter (a synchronous standby) may still stream from the old primary, and
 * confirm commits that the winner lacks. So before its promotion the winner polls the voters until enough of them have stopped streaming from that
 * primary. Such an answer is a *promise*, and rules/promise-rule.ts judges whether they suffice.
 */
import { withDistance } from '../../cluster/distance.ts'
import { isSyncLeader, isSyncMember, votesNeeded } from '../../cluster/keys/sync-state.ts'
import { boundedWait, type Wait } from '../../cluster/reports/waits.ts'
import { elapsedMs, type Instant, later } from '../../cluster/time.ts'
import { withBudget } from '../../ports/clock.ts'
import type { PeerAddress, PeerStatus } from '../../ports/peers.ts'
import { incompleteWalText } from '../data/incomplete-wal.ts'
import { hasWonByOrder } from '../lease/lease.ts'
import { cappedCycleWaitMs } from '../waiting.ts'
import type { Cycle } from '../world.ts'
import { isQuorumActive } from './facts/facts.ts'
import { updateFreeLock } from './facts/free-lock.ts'
import { otherAddresses } from './facts/known-members.ts'
import { askMembersUntil } from './gathering/ask-members.ts'
import { ownPosition, type PositionSources } from './gathering/own-position.ts'
import { hasOldPrimaryEnded, judgePromises, type PromiseVerdict } from './rules/promise-rule.ts'

type Scope = PositionSources & Pick<Cycle, 'name' | 'view' | 'settings' | 'journal' | 'peers' | 'alarm'>

/** To follow the winner a voter needs only one cycle and a reload, and the cluster has no primary meanwhile, so the first polls come quickly. */
const FIRST_POLL_MS = 4
/** The least time that a voter gets to answer. */
const FIRST_ANSWER_MS = 200
/** One cycle polls for at most this long, and the next cycle goes on. */
const IN_CYCLE_MS = 1000
/** For this long after the polling began, a round of questions does not wait for the old primary's answer. */
const WITHOUT_OLD_PRIMARY_MS = 3000

/** `answers` has the answers of the last round, so that the next step need not ask again. */
type Promises = PromiseVerdict & { readonly answers?: readonly PeerStatus[] }

/** `overdue`: too few voters have left the old primary in time. `give up`: this member may lack commits. */
type Outcome =
  | { readonly kind: 'promote'; readonly answers?: readonly PeerStatus[] }
  | { readonly kind: 'wait'; readonly wait: Wait }
  | { readonly kind: 'give up' | 'overdue'; readonly because: string }

/** The last check of a lock holder before its promotion. It waits for voters at most `ttl`, over several cycles. */
export async function collectPromises(c: Scope): Promise<Outcome> {
  const { memory, view, name, settings, clock } = c
  if (hasWonByOrder(memory) || settings.paused) return { kind: 'promote' }
  if (memory.wal.incomplete !== null) return { kind: 'give up', because: incompleteWalText(memory.wal.incomplete) }
  // No promises are needed outside quorum mode, or if the `sync` key shows that this member needs no other member's vote.
  if (!isQuorumActive(c) || votesNeeded(view.sync, name) === 0) return { kind: 'promote' }
  const since = memory.freeLock.promisesAskedAt ?? clock.now()
  updateFreeLock(memory, { promisesAskedAt: since })
  const until = later(clock.now(), cappedCycleWaitMs(c, IN_CYCLE_MS))
  let verdict = await askVoters(c, since)
  for (let ms = FIRST_POLL_MS; verdict.kind === 'wait' && clock.now() < until && !c.signal.aborted; ms *= 1.3) {
    await clock.sleep(ms, c.signal)
    verdict = await askVoters(c, since)
  }
  const wait = verdict.kind === 'wait' && boundedWait('votes', since, { settings, now: clock.now() }, verdict.because)
  if (wait) {
    c.alarm.set(clock.now())
    return { kind: 'wait', wait }
  }
  updateFreeLock(memory, { promisesAskedAt: null })
  if (verdict.kind === 'promote') return verdict
  return { kind: verdict.kind === 'wait' ? 'overdue' : 'give up', because: verdict.because }
}

/** Asks the voters once, and judges their answers against the end of this member's own WAL. `since` is when the polling began. */
async function askVoters(c: Scope, since: Instant): Promise<Promises> {
  const { memory, view, name } = c
  const { sync } = view
  // This is read before the voters are asked, because an answer from before the stop may lack the last commits.
  const isOldPrimaryStopped = memory.lease.isSelfAcquired && memory.freeLock.isOldPrimaryStopped
  c.sql.forgetObservation()
  const position = await ownPosition(c)
  if (position === null) return { kind: 'wait', because: 'the end of its own WAL is not known' }
  const voters = votersToAsk(c)
  const facts = { name, sync, position, isOldPrimaryStopped, reservedTimeline: view.status.timeline ?? null }
  const waitedMs = elapsedMs(since, c.clock.now())
  // The old primary is usually lost and will not answer, so a round of questions seldom waits for it.
  const needsOldPrimary = (answers: readonly PeerStatus[]): boolean =>
    isOldPrimaryStopped ||
    waitedMs >= WITHOUT_OLD_PRIMARY_MS ||
    answers.filter(({ kind }) => kind === 'reachable').length < votesNeeded(sync, name)
  // The round ends as soon as the promises suffice, or only the old primary (the leader in the `sync` key) has not answered and is not needed.
  const isEnough = (answers: readonly PeerStatus[]): boolean =>
    judgePromises({ ...facts, answers }).kind === 'promote' ||
    (!needsOldPrimary(answers) &&
      voters.every((voter) => isSyncLeader(sync, voter.name) || answers.some((peer) => peer.name === voter.name)))
  // A silent voter must not hold up the next question to the others. A slow one gets more time with each round.
  const limitMs = Math.max(withDistance(FIRST_ANSWER_MS, 'request', c.peers), waitedMs)
  const answers = await withBudget(c.clock, limitMs, c.signal, ({ signal }) =>
    askMembersUntil({ ...c, signal }, voters, isEnough),
  )
  let verdict = judgePromises({ ...facts, answers })
  if (verdict.kind === 'give up') {
    // A voter may seem to be ahead only because both members have received WAL since this one read its position.
    c.sql.forgetObservation()
    verdict = judgePromises({ ...facts, position: (await ownPosition(c)) ?? position, answers })
  }
  if (hasOldPrimaryEnded(view, answers)) updateFreeLock(memory, { isOldPrimaryStopped: true })
  return { ...verdict, answers }
}

/** The other members that the `sync` key names, including the old primary. */
function votersToAsk({ memory, view, name, settings }: Scope): readonly PeerAddress[] {
  const listed = otherAddresses({ view, settings, name, lastLeaderView: memory.store.lastLeaderView })
  // Members that took part in the election, and that the DCS no longer lists.
  const unlisted = memory.freeLock.raced.filter((one) => !listed.some((member) => member.name === one.name))
  return [...listed, ...unlisted].filter((member) => isSyncMember(view.sync, member.name))
}
