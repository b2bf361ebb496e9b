import { successText } from '../../cluster/switchover-check.ts'
import { elapsedMs, type Instant } from '../../cluster/time.ts'
import { type KeyTreeId, readSnapshot } from '../dcs/reading.ts'
import { allTargets, type Group, loopWaitSeconds, type Snapshot } from '../dcs/snapshot.ts'
import { CtlError } from '../errors.ts'
import { DROPPED, lateOutcome, leavesOutcomeOpen } from '../failover/late-outcome.ts'
import { callMember, hasStatus, reportFailure, saysBusy, textOf } from '../members/calls.ts'
import { statusOf } from '../members/live-status.ts'
import { pendingChanges } from '../members/pending-changes.ts'
import { nameList } from '../members/selection.ts'
import { sleep } from '../poll.ts'
import type { Session } from '../session.ts'
import { memberTable } from '../table/member-table.ts'
import { ProgressDisplay } from '../term/progress.ts'
import { requireYes } from '../term/prompts.ts'
import {
  hasPendingRestart,
  isSelectedForRestart,
  type LiveMember,
  nextRollingStep,
  type RollingRequest,
  type RollingStep,
} from './rolling-plan.ts'
import {
  awaitReturn,
  BACK_IN_SERVICE_MS,
  logRestartFailure,
  RESTART_CONDITIONS_UNMET,
  type Restart,
} from './rolling-restart.ts'

const POLL_MS = 2000
/**
 * A replica that has just restarted needs some cycles to be a synchronous standby, and to have its logical slots. So a refused switchover is
 * repeated for this long before the command stops.
 */
const SWITCHOVER_RETRY_MS = 120_000

/** A step that acts on a member: its restart, or a switchover away from it. */
type Action = Extract<RollingStep, { readonly member: LiveMember }>

/** How a restart or switchover ended. `delayed`: it is not possible yet, and is tried again for up to `limitMs`. */
type Outcome =
  | { readonly kind: 'done'; readonly name: string }
  | { readonly kind: 'failed'; readonly name: string; readonly reason: string }
  | { readonly kind: 'delayed'; readonly reason: string; readonly limitMs: number }

const delayed = (reason: string, limitMs = BACK_IN_SERVICE_MS): Outcome => ({ kind: 'delayed', reason, limitMs })

/**
 * Runs `restart --rolling`, one Citus group after the other. It restarts the replicas and then switches over, which restarts the old leader.
 * @throws {CtlError} at the first failure
 */
export async function rollingUpdate(
  session: Session,
  snapshot: Snapshot,
  order: RollingRequest & { readonly force: boolean },
  restart: Restart,
): Promise<void> {
  const { terminal, log } = session
  const { cluster, extent, groups } = snapshot
  const question = `Are you sure you want to restart ${order.names.join(', ') || 'the members with a pending restart'}, with a switchover for the leader?`
  if (!order.force) await requireYes(terminal, question, 'Aborted restart')
  let restarted = 0
  for (const { number: groupNumber } of groups)
    restarted += await updateGroup(session, cluster, groupNumber, order, restart)
  if (restarted > 0) {
    const after = await readSnapshot(session, cluster, extent === 'formation' ? null : groups[0].number)
    terminal.write(`${await memberTable(after)}Success: rolling restart finished\n`)
  } else
    log.warning(
      `No member has a pending restart, none is restarted. After a change or an update the mark comes within ${loopWaitSeconds(groups[0])} s. Members that you name are restarted without it`,
    )
}

/**
 * Restarts the selected members of one group. It reads their state anew before each step, and waits while no step is safe.
 * @returns how many members it has restarted
 */
async function updateGroup(
  session: Session,
  cluster: string,
  groupNumber: number | null,
  order: RollingRequest,
  restart: Restart,
): Promise<number> {
  const { terminal, clock } = session
  const display = new ProgressDisplay(session)
  const done = new Set<string>()
  /**
   * When each kind of wait began, keyed by its time limit. The kinds are timed separately, so that a long wait for a member does not use up the time
   * allowed for the switchover.
   */
  const delayedSince = new Map<number, Instant>()
  let announced = ''
  const runStep = (step: Action, total: number): Promise<Outcome> => {
    const heading = `[${done.size + 1}/${total}] ${headingOf(step)}\n`
    if (heading !== announced) terminal.write(heading)
    announced = heading
    return step.kind === 'restart'
      ? restartReplica(session, step, restart)
      : switchOver(session, { cluster, group: groupNumber }, step)
  }
  for (;;) {
    const { group, members } = await readLiveMembers(session, cluster, groupNumber)
    const due = members.filter((one) => !done.has(one.name) && isSelectedForRestart(one, order))
    const step = nextRollingStep(group, members, due)
    if (step.kind !== 'wait') display.clear()
    if (step.kind === 'finished') {
      await requireApplied(
        session,
        members.filter((one) => done.has(one.name) && hasPendingRestart(one)),
      )
      return done.size
    }
    if (step.kind === 'refuse') throw stoppedError(step.reason, due)
    const outcome = step.kind === 'wait' ? delayed(step.reason) : await runStep(step, done.size + due.length)
    if (outcome.kind === 'failed')
      throw stoppedError(
        outcome.reason,
        due.filter(({ name }) => name !== outcome.name),
      )
    if (outcome.kind === 'done') {
      done.add(outcome.name)
      delayedSince.clear()
      continue
    }
    const { reason, limitMs } = outcome
    const since = delayedSince.get(limitMs) ?? clock.now()
    delayedSince.set(limitMs, since)
    const [waited, limit] = [Math.round(elapsedMs(since, clock.now()) / 1000), limitMs / 1000]
    if (waited >= limit) {
      display.clear()
      throw stoppedError(`after ${limit} s ${reason}`, due)
    }
    display.show([`Waiting (${waited} s of at most ${limit} s): ${reason}`])
    await sleep(session, POLL_MS)
  }
}

function stoppedError(reason: string, left: readonly LiveMember[]): CtlError {
  return new CtlError(`Stopped because ${reason}${left.length > 0 ? `. Not restarted: ${nameList(left)}` : ''}`)
}

async function readLiveMembers(
  session: Session,
  cluster: string,
  groupNumber: number | null,
): Promise<{ readonly group: Group; readonly members: readonly LiveMember[] }> {
  const snapshot = await readSnapshot(session, cluster, groupNumber)
  const members: LiveMember[] = []
  for (const target of allTargets(snapshot)) members.push({ ...target, status: await statusOf(session, target) })
  return { group: snapshot.groups[0], members }
}

function headingOf({ kind, member }: Action): string {
  const what =
    kind === 'restart' ? `Restarting ${member.name}` : `Switching over from ${member.name}, which restarts it`
  return hasPendingRestart(member) ? `${what} (${pendingText(member)})` : what
}

function pendingText({ status }: LiveMember): string {
  return pendingChanges(status?.pending_restart_reason)
    .map(({ name, before, after }) => `${name}: ${before} -> ${after}`)
    .join(', ')
}

async function restartReplica(session: Session, { member }: Action, restart: Restart): Promise<Outcome> {
  const { name } = member
  const answer = await restart(member)
  const text = textOf(answer)
  // The member has become the leader, or is busy with a restart that an interrupted command has requested.
  if (text === RESTART_CONDITIONS_UNMET || saysBusy(text)) return delayed(`${name} answers: ${text}`)
  if (!hasStatus(answer, 200)) reportFailure(session, `restart for member ${name}`, answer)
  const reason = await awaitReturn(session, member, answer)
  return reason === null ? { kind: 'done', name } : { kind: 'failed', name, reason }
}

/** Asks the leader for a switchover. Unlike `matriarchctl switchover`, it writes no request into the DCS if the leader cannot be reached. */
async function switchOver(
  session: Session,
  place: KeyTreeId,
  { member, candidate }: Action & { kind: 'switchover' },
): Promise<Outcome> {
  const { name } = member
  const body = { leader: name, ...(candidate === null ? {} : { candidate }) }
  const answer = await callMember(session, member, {
    method: 'POST',
    endpoint: 'switchover',
    body,
    limitMs: BACK_IN_SERVICE_MS,
  })
  const text = textOf(answer)
  // With 412 the leader says that the switchover is not possible now.
  if (hasStatus(answer, 412)) return delayed(`the switchover is refused: ${text}`, SWITCHOVER_RETRY_MS)
  const late = leavesOutcomeOpen(answer)
    ? await lateOutcome(session, place, { action: 'switchover', leader: name }, answer)
    : null
  if (late?.kind === 'moved') session.terminal.write(`${successText({ action: 'switchover', candidate }, late.to)}\n`)
  else if (hasStatus(answer, 200)) session.terminal.write(`${text}\n`)
  else if (late === null || late.kind === 'failed')
    return { kind: 'failed', name, reason: `the switchover has not succeeded: ${late ? DROPPED : text}` }
  else return { kind: 'failed', name, reason: `the outcome of the switchover is still unknown: ${text}` }
  return { kind: 'done', name }
}

/**
 * Fails if a restarted member still has a pending restart. For example, the old leader may have fallen back to its last good parameters. It was
 * restarted by the switchover, not by a restart request, so no answer could have reported that fallback.
 */
async function requireApplied(session: Session, stillPending: readonly LiveMember[]): Promise<void> {
  for (const member of stillPending) await logRestartFailure(session, member)
  const texts = stillPending.map((member) => `${member.name} (${pendingText(member)})`)
  if (texts.length > 0) throw new CtlError(`Restarted, but still pending: ${texts.join('; ')}`)
}
