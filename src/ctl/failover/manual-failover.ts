/*
 * Runs `matriarchctl switchover` and `matriarchctl failover`. It completes the request from the options and from prompts, warns of its risks, and
 * sends it to the leader, or to the candidate if there is no leader. If that member cannot be reached, the request is written into the DCS.
 */
import type { FailoverRequest } from '../../cluster/keys/failover-request.ts'
import { isSyncMember } from '../../cluster/keys/sync-state.ts'
import { leaderMember, lockOwner, memberNamed } from '../../cluster/keys/view.ts'
import { withOtherAccessRules } from '../../cluster/reports/rehearsal.ts'
import { possibleWaitForOldPrimary, secondPrimaryRisk } from '../../cluster/second-primary.ts'
import { syncMode } from '../../cluster/settings/settings.ts'
import { type ManualAction, successText } from '../../cluster/switchover-check.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import { printTimestamp, type Timestamp } from '../../cluster/text/timestamp.ts'
import { printNames } from '../../cluster/text/values.ts'
import { readSnapshot, tryStore } from '../dcs/reading.ts'
import { allTargets, type Group, loopWaitSeconds, promotionCandidates, type Snapshot } from '../dcs/snapshot.ts'
import { CtlError, messageOf } from '../errors.ts'
import { waitForMembers } from '../follow.ts'
import { answerText, callMember } from '../members/calls.ts'
import { isInService, isLeading } from '../members/live-status.ts'
import { requireKnownSite } from '../members/roles.ts'
import type { MemberAnswer, Session } from '../session.ts'
import { memberTable } from '../table/member-table.ts'
import { askInteger, askText, requireYes } from '../term/prompts.ts'
import { exampleTime, parseScheduled, printMoment } from '../term/time-text.ts'
import { fitCandidate } from './fit-candidate.ts'
import { DROPPED, lateOutcome, leavesOutcomeOpen } from './late-outcome.ts'
import { failoverLoss } from './lost-commits.ts'

const FOLLOW_LIMIT_MS = 600_000

export interface ManualOptions {
  readonly action: ManualAction
  readonly cluster: string
  readonly group: number | null
  readonly leader: string | null
  readonly candidate: string | null
  readonly site?: string | null
  readonly scheduled: string | null
  /** The command asks no questions. */
  readonly force: boolean
  /** The command waits until every member follows the new leader. */
  readonly wait: boolean
  /** The switchover happens only if no client would notice it. */
  readonly gentle?: boolean
  /** The switchover may go to a member that lacks a logical slot. */
  readonly allowSlotLoss?: boolean
  /** The switchover may go to a member that is unfit to lead, for example because it lacks a library. */
  readonly allowUnfit?: boolean
  /** The user has made sure that no primary runs in failsafe mode. */
  readonly oldPrimaryIsDown?: boolean
}

/** The request to the cluster, after all prompts have been answered. */
interface FailoverOrder {
  readonly action: ManualAction
  readonly leader: string | null
  /** Empty if the user left the prompt blank. */
  readonly candidate: string | null
  /** The target site of a switchover without a candidate. */
  readonly site: string | null
  readonly at: Timestamp | null
  readonly conditions: Pick<FailoverRequest, 'gentle' | 'allowSlotLoss' | 'allowUnfit' | 'oldPrimaryIsDown'>
}

/** Runs a manual switchover or failover (spec ctl.md 8.13). */
export async function manualFailover(session: Session, options: ManualOptions): Promise<void> {
  const { terminal } = session
  const { action, cluster } = options
  if (options.wait && options.scheduled) throw new CtlError('--wait and --scheduled are mutually exclusive options')
  if (options.candidate && options.site) throw new CtlError('--candidate and --site are mutually exclusive options')
  const shown = await readSnapshot(session, cluster, options.group)
  terminal.write(`Current cluster topology\n${await memberTable(shown)}`)
  const snapshot = await oneGroup(session, shown, options)
  const [group] = snapshot.groups
  requireKnownSite(options.site, [snapshot])
  const order = await decideOrder(session, group, options)
  const answer = await send(session, group, order)
  if (answer.kind === 'not sent') {
    await requestThroughDcs(session, snapshot, order, answer.reason)
    return
  }
  const conclude = async (text: string): Promise<void> => {
    const after = await showResult(session, snapshot, text)
    if (options.wait && !order.at && after) await followNewLeader(session, after)
  }
  if (answer.kind === 'answered' && (answer.status === 200 || answer.status === 202))
    return conclude(answerText(answer.body))
  const isOpen = leavesOutcomeOpen(answer)
  const late = isOpen && !order.at ? await lateOutcome(session, { cluster, group: group.number }, order, answer) : null
  if (late?.kind === 'moved') return conclude(successText(order, late.to))
  const details = answer.kind === 'answered' ? `${answer.status}, ${answerText(answer.body)}` : answer.reason
  if (late?.kind === 'failed') terminal.write(`${title(action)} failed, details: ${DROPPED}\n`)
  else terminal.write(`${title(action)} ${isOpen ? 'result unknown' : 'failed'}, details: ${details}\n`)
  session.recordFailure()
}

/** A Citus cluster (a formation) has a leader in each group, so one group must be chosen. */
async function oneGroup(session: Session, snapshot: Snapshot, { force, cluster }: ManualOptions): Promise<Snapshot> {
  if (snapshot.extent !== 'formation') return snapshot
  if (force) throw new CtlError('For Citus clusters the --group must me specified')
  return readSnapshot(session, cluster, await askInteger(session.terminal, 'Citus group'))
}

/** Determines the leader, the candidate and the time, from the options and from prompts. */
async function decideOrder(session: Session, group: Group, options: ManualOptions): Promise<FailoverOrder> {
  const { action, force } = options
  const leader = lockOwner(group.view)
  if (action === 'switchover') await checkLeader(session, group, options)
  const named = await chooseCandidate(session, group, options)
  const candidate =
    action === 'switchover' && !options.allowUnfit
      ? await fitCandidate(session, group, named, options.site ?? null)
      : named
  // Without a named candidate, each member with other rules gets a warning.
  for (const name of withOtherAccessRules(group.view).filter((one) => one === (candidate || one)))
    session.log.warning(`pg_hba.conf on ${name} differs from that on ${leader}, so clients may be locked out there`)
  // A manual failover may give up the last leader's commits, or leave that leader running in failsafe mode.
  const loss = action === 'failover' ? failoverLoss(group.view, candidate) : null
  if (loss !== null && !group.settings.standbyCluster) session.log.warning(loss)
  const risk = action === 'failover' ? secondPrimaryRisk(group, candidate ?? '') : null
  // The member refuses this too, but the request may go straight into the DCS, or to an agent of 5.6.
  if (risk !== null && !options.oldPrimaryIsDown) throw new CtlError(`Nothing was changed: ${risk}`)
  const wait = action === 'failover' ? possibleWaitForOldPrimary(group, candidate ?? '') : null
  if (wait !== null && !options.oldPrimaryIsDown) session.log.warning(wait)
  if (action === 'failover' && !force) await acceptAsynchronous(session, group, candidate ?? '')
  const at = action === 'switchover' ? await schedule(session, group, options) : null
  const site = candidate ? null : (options.site ?? null)
  const conditions: FailoverOrder['conditions'] = {
    ...(options.gentle && { gentle: true }),
    ...(options.allowSlotLoss && { allowSlotLoss: true }),
    ...(options.allowUnfit && { allowUnfit: true }),
    ...(options.oldPrimaryIsDown && { oldPrimaryIsDown: true }),
  }
  const order = { action, leader, candidate, site, at, conditions }
  if (!force) await confirmOrder(session, order, options.cluster, siteChange(group, order))
  return order
}

async function checkLeader(session: Session, group: Group, options: ManualOptions): Promise<void> {
  const leader = lockOwner(group.view)
  if (leader === null) throw new CtlError('This cluster has no leader')
  const question = group.settings.standbyCluster ? 'Standby Leader' : 'Primary'
  const named = options.leader ?? (options.force ? leader : await askText(session.terminal, question, leader))
  if (named !== leader) throw new CtlError(`Member ${named} is not the leader of cluster ${options.cluster}`)
  // A leader to which no router is connected, such as one that Patroni runs, would ignore `--gentle`.
  if (options.gentle && !leaderMember(group.view)?.data.routers.length)
    throw new CtlError(`No router lets clients of ${leader} wait: see docs/routing.md`)
}

/** Returns the candidate that the user has named. For a switchover without one it returns `null` or an empty string, and the cluster chooses. */
async function chooseCandidate(session: Session, group: Group, options: ManualOptions): Promise<string | null> {
  const { action, cluster, site } = options
  const leader = lockOwner(group.view)
  const isInSite = (name: string): boolean => !site || memberNamed(group.view, name)?.data.site === site
  const candidates = promotionCandidates(group).filter(isInSite)
  if (candidates.length === 0) {
    const forbidden = group.view.members.map(({ name }) => name).filter((name) => name !== leader && isInSite(name))
    if (forbidden.length > 0) session.log.warning(`Tagged as nofailover: ${forbidden.join(', ')}`)
    throw new CtlError(`No candidates found to ${action} to${site ? ` in site ${site}` : ''}`)
  }
  const question = `Candidate ${printNames(candidates)}`
  const named = options.candidate ?? (options.force ? null : await askText(session.terminal, question, ''))
  if (action === 'failover' && !named) throw new CtlError('Failover could be performed only to a specific candidate')
  if (!named || candidates.includes(named)) return named
  if (named === leader) throw new CtlError(`Member ${named} is already the leader of cluster ${cluster}`)
  const place = site ? `site ${site} of cluster ${cluster}` : `cluster ${cluster}`
  throw new CtlError(`Member ${named} does not exist in ${place} or is tagged as nofailover`)
}

/** In a synchronous mode, asks for another confirmation if the candidate is no synchronous standby, because it may lack acknowledged commits. */
async function acceptAsynchronous(session: Session, group: Group, candidate: string): Promise<void> {
  const { view, settings } = group
  if (syncMode(settings) === 'off' || view.sync.leader === null || isSyncMember(view.sync, candidate)) return
  const question = `Are you sure you want to failover to the asynchronous node ${candidate}?`
  await requireYes(session.terminal, question, 'Aborting failover')
}

async function schedule(
  session: Session,
  group: Group,
  { scheduled, force }: ManualOptions,
): Promise<Timestamp | null> {
  const wallMs = session.clock.wallMs()
  const question = `When should the switchover take place (e.g. ${exampleTime(wallMs)} ) `
  const text = scheduled ?? (force ? null : await askText(session.terminal, question, 'now'))
  const at = parseScheduled(text, wallMs)
  if (at && group.settings.paused) throw new CtlError("Can't schedule switchover in the paused state")
  return at
}

/** Returns the phrase about a change of site, which is empty if the leader stays in its site. */
function siteChange({ view }: Group, { candidate, site }: FailoverOrder): string {
  const from = view.status.currentSite
  const to = site ?? memberNamed(view, candidate)?.data.site
  return from && to && from !== to ? `, moving from site ${from} to site ${to}` : ''
}

async function confirmOrder(
  session: Session,
  { action, leader, at }: FailoverOrder,
  cluster: string,
  moving: string,
): Promise<void> {
  const demoting = leader === null ? '' : `, demoting current leader ${leader}`
  const question = at
    ? `Are you sure you want to schedule ${action} of cluster ${cluster} at ${printTimestamp(at)}${demoting}${moving}?`
    : `Are you sure you want to ${action} cluster ${cluster}${demoting}${moving}?`
  await requireYes(session.terminal, question, `Aborting ${at ? 'scheduled ' : ''}${action}`)
}

async function send(session: Session, group: Group, order: FailoverOrder): Promise<MemberAnswer> {
  const name = lockOwner(group.view) ?? order.candidate
  const member = memberNamed(group.view, name)
  if (name === null || !member) return { kind: 'not sent', reason: `member ${name} has no REST address` }
  // The time limit is longer than the member itself waits for the outcome, so that its answer "status unknown" can still arrive.
  const limitMs = 2 * Math.max(10, loopWaitSeconds(group)) * 1000 + 10_000
  const { conditions } = order
  const body: JsonObject = {
    candidate: order.candidate,
    ...(order.action === 'switchover' ? { leader: order.leader } : {}),
    ...(order.site ? { site: order.site } : {}),
    ...(order.at ? { scheduled_at: printTimestamp(order.at) } : {}),
    ...(conditions.gentle && { gentle: true }),
    ...(conditions.allowSlotLoss && { allow_slot_loss: true }),
    ...(conditions.allowUnfit && { allow_unfit: true }),
    ...(conditions.oldPrimaryIsDown && { old_primary_is_down: true }),
  }
  return callMember(session, { name, member }, { method: 'POST', endpoint: order.action, body, limitMs })
}

/** Prints the server's answer and returns the cluster's new state. The request was accepted, so a DCS failure now is only a warning. */
async function showResult(session: Session, snapshot: Snapshot, text: string): Promise<Snapshot | null> {
  const { terminal, clock, log } = session
  const [{ number }] = snapshot.groups
  const resultLine = `${printMoment(clock.wallMs())} ${text}\n`
  try {
    const after = await readSnapshot(session, snapshot.cluster, number)
    terminal.write(resultLine + (await memberTable(after)))
    return after
  } catch (error) {
    terminal.write(resultLine)
    log.warning(messageOf(error))
    return null
  }
}

/** Waits until the old leader is back as a replica, perhaps after a rewind, and the other members follow the new leader. */
async function followNewLeader(session: Session, after: Snapshot): Promise<void> {
  const [group] = after.groups
  const leader = lockOwner(group.view)
  await waitForMembers(session, allTargets(after), {
    announcement: 'Waiting for members to be in service again: ',
    finished: (name) => `Member ${name} is ${name === leader ? 'leading' : 'following'}`,
    isDone: (name, status) => isInService(status) && isLeading(status) === (name === leader),
    limitMs: FOLLOW_LIMIT_MS,
  })
  const { cluster } = after
  session.terminal.write(await memberTable(await readSnapshot(session, cluster, group.number)))
}

/**
 * Writes the switchover or failover request into the DCS, where the leader sees it. This is used if the member's REST API could not be reached. The
 * write fails if another request has been put there meanwhile.
 */
async function requestThroughDcs(
  session: Session,
  snapshot: Snapshot,
  order: FailoverOrder,
  reason: string,
): Promise<void> {
  const { terminal, clock, log, stores } = session
  const { action, leader, candidate, site, at, conditions } = order
  const [{ number, view }] = snapshot.groups
  log.warning(reason)
  log.warning('Failing over to DCS')
  terminal.write(`${printMoment(clock.wallMs())} Could not ${action} using Patroni api, falling back to DCS\n`)
  const request = {
    leader: action === 'switchover' ? leader : null,
    candidate: candidate === '' ? null : candidate,
    ...(site ? { site } : {}),
    scheduledAt: at ? printTimestamp(at) : null,
    ...conditions,
  }
  const written = await tryStore(session, { cluster: snapshot.cluster, group: number }, (store, budget) =>
    store.writeFailover(request, view.failover?.version ?? null, budget),
  )
  if (written.kind !== 'done') log.error(`The request was not written to ${stores.description}: ${written.reason}`)
  if (written.kind !== 'done') session.recordFailure()
  terminal.write(await memberTable(snapshot))
}

function title(action: ManualAction): string {
  return action === 'switchover' ? 'Switchover' : 'Failover'
}
