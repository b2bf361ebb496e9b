/**
 * After a PITR of the leader, the replicas still have the abandoned timeline. This file brings them to the restored data: by their own pg_rewind
 * where that is safe, and otherwise by a new copy (`reinit`).
 */
import { agentKind, isOutdated } from '../../cluster/agent-kind.ts'
import { leaderMember } from '../../cluster/keys/view.ts'
import { elapsedMs, type Instant } from '../../cluster/time.ts'
import type { Group, Target } from '../dcs/snapshot.ts'
import { CtlError } from '../errors.ts'
import { waitForMembers } from '../follow.ts'
import { callMember, hasStatus, saysBusy, textOf } from '../members/calls.ts'
import { isInService, type LiveStatus, statusOf } from '../members/live-status.ts'
import { lastingObstacle, poll } from '../poll.ts'
import type { Session } from '../session.ts'

const DAY_MS = 86_400_000
const RETRY_MS = 2000
/** The interval is short, because the command has to see the copy under way, and the copy of a small database takes less than a second. */
const COPY_POLL_MS = 100
const COPY_ATTEMPTS = 3
/**
 * A replica that is not starting, makes no progress and reports no reason gets this long, plus three cycles, to begin a rewind. A replica also gets
 * this long to accept a `reinit`, and again to begin the copy.
 */
const PATIENCE_MS = 60_000

function replicasOf(group: Group): readonly Target[] {
  const leader = leaderMember(group.view)
  // The member with the problem `way_back` is left out. It stays stopped with the data of the old major version until `upgrade finish`.
  return group.view.members
    .filter((one) => one !== leader && !one.data.problems.some(({ code }) => code === 'way_back'))
    .map((member) => ({ name: member.name, group, member }))
}

/** Asks a replica to reinitialize. Without `force` its agent refuses while pg_rewind runs. @returns the refusal, or `null` if it has accepted */
async function requestReinit(session: Session, target: Target, force: boolean): Promise<string | null> {
  const body = { force, from_leader: true, allow_slot_loss: true }
  const answer = await callMember(session, target, { method: 'POST', endpoint: 'reinitialize', body })
  if (hasStatus(answer, 200)) return null
  return `${target.name}: ${textOf(answer)}`
}

/**
 * Has a replica reinitialize, and waits until its status shows the copy under way, which alone proves that the old data are gone. An accepted
 * request is no proof, because the agent may then check the leader for hours, or give up. Being on the leader's timeline is no proof either, because
 * the agent may have got there by a rewind, even while the cluster is paused.
 * @returns why the old data may still be there, or `null` if they are gone
 */
async function discardData(session: Session, target: Target): Promise<string | null> {
  const refusal = await lastingObstacle(session, { everyMs: RETRY_MS, limitMs: PATIENCE_MS }, () =>
    requestReinit(session, target, true),
  )
  if (refusal !== null) return refusal
  const isCopying = async (): Promise<boolean> => {
    const status = await statusOf(session, target)
    return status?.state === 'creating replica' || status?.role === 'uninitialized'
  }
  let attempts = 1
  const outcome = await poll(session, { everyMs: COPY_POLL_MS, limitMs: DAY_MS }, async () => {
    if (await poll(session, { everyMs: COPY_POLL_MS, limitMs: PATIENCE_MS }, isCopying)) return 'gone'
    // The status does not say whether the agent is still preparing the copy, but its answer to another request does. If the agent has given up,
    // that request starts the next attempt.
    const isPreparingCopy = (await requestReinit(session, target, false))?.includes('reinitialize already in progress')
    return !isPreparingCopy && ++attempts > COPY_ATTEMPTS && 'given up'
  })
  return outcome === 'gone' ? null : `${target.name} has accepted the request, but has not begun the copy: see its log`
}

/**
 * Reinitializes the replicas that Patroni or an outdated agent runs. They would run pg_rewind after any PITR, and it can succeed although it
 * leaves changes in place that the PITR has undone.
 * @returns the names of those replicas
 * @throws {CtlError} unless each of them has given up its data
 */
export async function copyOlderReplicas(session: Session, group: Group): Promise<readonly string[]> {
  const older = replicasOf(group).filter(
    ({ member }) => agentKind(member.data) !== 'matriarch' || isOutdated(member.data),
  )
  for (const target of older) {
    session.terminal.write(`${target.name} is run by Patroni or an outdated agent. Waiting until it is reinitialized\n`)
    const obstacle = await discardData(session, target)
    if (obstacle !== null)
      throw new CtlError(
        `${target.name} must be reinitialized, because its agent could rewind wrongly. ${obstacle}\n` +
          `The data are restored${group.settings.paused ? ', and the cluster is still paused' : ''}. ` +
          `Remove the cause, or stop the agent of ${target.name} and reinitialize it later. Then run this command again`,
      )
  }
  return older.map(({ name }) => name)
}

/**
 * Waits while the replicas rewind by themselves. A replica that cannot rewind is reinitialized, unless it is among `alreadyCopied`.
 * @returns whether all follow the leader's timeline
 */
export async function awaitReplicas(
  session: Session,
  group: Group,
  alreadyCopied: readonly string[],
): Promise<boolean> {
  const { clock, terminal, log } = session
  const { view, settings } = group
  const leader = leaderMember(view)
  const copied = new Set(alreadyCopied)
  const refusals = new Set<string>()
  const lastProgress = new Map<string, { readonly progress: string; readonly since: Instant }>()
  // Whether a replica's state, timeline and WAL position have stood still for too long. A starting server may be replaying WAL, so it is exempt.
  const isStuck = (name: string, status: LiveStatus): boolean => {
    const progress = JSON.stringify([status.state, status.timeline, status.xlog])
    if (lastProgress.get(name)?.progress !== progress) lastProgress.set(name, { progress, since: clock.now() })
    const stillMs = elapsedMs(lastProgress.get(name)?.since ?? clock.now(), clock.now())
    return status.state !== 'starting' && stillMs > PATIENCE_MS + 3 * settings.loopWaitMs
  }
  const copyIfNeeded = async (target: Target, status: LiveStatus): Promise<void> => {
    const cannotRewind = status.problems.some(({ code }) => code === 'cannot_rewind')
    // A delayed replica would reach the new timeline only after its delay, which may be hours.
    const isDelayed = status.vote?.replayWaits === true
    if (copied.has(target.name) || !(isStuck(target.name, status) || cannotRewind || isDelayed)) return
    const refusal = await requestReinit(session, target, false)
    if (refusal === null) {
      copied.add(target.name)
      const why = isDelayed ? 'has a delayed or paused replay' : 'cannot be rewound'
      return terminal.write(`${target.name} ${why}, and is reinitialized\n`)
    }
    if (!refusals.has(refusal) && !saysBusy(refusal)) log.warning(refusal)
    refusals.add(refusal)
  }
  return waitForMembers(session, replicasOf(group), {
    announcement: 'Waiting for the replicas: ',
    finished: (name) => `${name} follows the restored data`,
    // The timeline is compared too, because a replica that is stuck on the abandoned timeline is in archive recovery, and so seems to be in
    // service.
    isDone: (_name, status) => isInService(status) && (status.timeline ?? -1) >= (leader?.data.timeline ?? 0),
    whileUnfinished: copyIfNeeded,
    limitMs: DAY_MS,
  })
}
