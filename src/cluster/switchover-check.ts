/**
 * The checks of an operator's request for a switchover or a failover: whether the request makes sense, whether any member could fulfil it, and how it
 * has ended. Clients know the status codes and texts from Patroni.
 */
import type { Member } from './keys/member.ts'
import { isVoter } from './keys/sync-state.ts'
import { type ClusterView, lockOwner, memberNamed } from './keys/view.ts'
import { checkSchedule } from './settings/schedule.ts'
import { type ClusterSettings, syncMode } from './settings/settings.ts'
import type { Json, JsonObject } from './text/json.ts'
import type { Timestamp } from './text/timestamp.ts'
import { isTruthy, textForm } from './text/values.ts'

export type ManualAction = 'switchover' | 'failover'

/** An operator's request. `leader` is the member to switch away from. */
export interface ManualRequest {
  readonly action: ManualAction
  readonly leader: string | null
  readonly candidate: string | null
  /** A switchover without a candidate may name the site of the next leader. */
  readonly site?: string
  /** `null`: now. */
  readonly scheduledAt: Timestamp | null
  /** The leader refuses the switchover rather than end a client's transaction. */
  readonly gentle?: true
  /** The switchover goes ahead even if the candidate lacks logical slots. */
  readonly allowSlotLoss?: true
  /** The switchover goes ahead even if the candidate is unfit (reports/fitness.ts). */
  readonly allowUnfit?: true
  /** The caller has made sure that no primary runs in failsafe mode (second-primary.ts). */
  readonly oldPrimaryIsDown?: true
}

export interface Refusal {
  readonly kind: 'refused'
  readonly status: 400 | 412 | 422
  readonly text: string
}

export type RequestCheck = { readonly kind: 'valid'; readonly request: ManualRequest } | Refusal

/** `member` is the old name of `candidate`. */
export function requestedCandidate({ candidate, member }: JsonObject): Json | undefined {
  return isTruthy(candidate) ? candidate : member
}

const FLAGS = ['gentle', 'allow_slot_loss', 'allow_unfit', 'old_primary_is_down']

/**
 * Whether the body of `POST /switchover` or `/failover` makes sense by itself, whatever the cluster looks like. Empty values count as absent. A
 * failover that names a leader is a switchover from here on.
 */
export function checkRequest(
  action: ManualAction,
  body: JsonObject,
  now: { readonly paused: boolean; readonly wallMs: number },
): RequestCheck {
  const nameIn = (value: Json | undefined): string | null => (isTruthy(value) ? textForm(value) : null)
  const leader = nameIn(body['leader'])
  const candidate = nameIn(requestedCandidate(body))
  const schedule = isTruthy(body['scheduled_at']) ? (body['scheduled_at'] as Json) : null
  if (action === 'failover' && candidate === null)
    return refused(400, 'Failover could be performed only to a specific candidate')
  if (action === 'switchover' && leader === null)
    return refused(400, 'Switchover could be performed only from a specific leader')
  const badFlag = FLAGS.find((key) => key in body && typeof body[key] !== 'boolean')
  if (badFlag) return refused(400, `${badFlag}: expected true or false`)
  if (body['gentle'] === true && leader === null) return refused(400, 'Only a switchover can be gentle')
  // A named candidate overrides `site`, which is then ignored.
  const site = candidate === null && isTruthy(body['site']) ? body['site'] : undefined
  if (site !== undefined && typeof site !== 'string') return refused(400, 'site: expected the name of a site')
  if (action === 'failover' && schedule !== null) return refused(400, "Failover can't be scheduled")
  if (schedule !== null && now.paused) return refused(400, "Can't schedule switchover in the paused state")
  const due = schedule === null ? null : checkSchedule(schedule, 'switchover', now.wallMs)
  if (due?.kind === 'refused') return due
  if (now.paused && candidate === null)
    return refused(400, 'Switchover is possible only to a specific candidate in a paused state')
  if (leader !== null && leader === candidate) return refused(400, 'Switchover target and source are the same')
  const request: ManualRequest = {
    action: leader === null ? 'failover' : 'switchover',
    leader,
    candidate,
    ...(site === undefined ? {} : { site }),
    scheduledAt: due?.at ?? null,
    ...(body['gentle'] === true ? { gentle: true } : {}),
    ...(body['allow_slot_loss'] === true ? { allowSlotLoss: true } : {}),
    ...(body['allow_unfit'] === true ? { allowUnfit: true } : {}),
    ...(body['old_primary_is_down'] === true ? { oldPrimaryIsDown: true } : {}),
  }
  return { kind: 'valid', request }
}

export type PossibilityCheck = { readonly kind: 'ask'; readonly members: readonly Member[] } | Refusal

/**
 * Checks whether the DCS lists a member that could fulfil this request.
 * @returns the members to ask whether they can take over. One that can is enough. If none can, the caller refuses with `noGoodCandidates`.
 */
export function checkPossibility(
  view: ClusterView,
  settings: ClusterSettings,
  request: Pick<ManualRequest, 'action' | 'leader' | 'candidate' | 'site'>,
): PossibilityCheck {
  const { action, leader, candidate, site } = request
  const owner = lockOwner(view)
  // In quorum mode any member may be asked. With `synchronous_mode: on`, only a synchronous standby (a voter in the `sync` key) may.
  const needsSyncStandby = syncMode(settings) === 'on'
  if (leader !== null && leader !== owner) return refused(412, 'leader name does not match')
  if (candidate !== null) {
    if (action === 'switchover' && needsSyncStandby && !isVoter(view.sync, candidate))
      return refused(412, 'candidate name does not match with sync_standby')
    const member = memberNamed(view, candidate)
    return member ? { kind: 'ask', members: [member] } : refused(412, 'candidate does not exists')
  }
  const unknown = unknownSite(view, request)
  if (unknown) return unknown
  const members = view.members.filter(({ data }) => site === undefined || data.site === site)
  if (needsSyncStandby) {
    const standbys = members.filter((member) => isVoter(view.sync, member.name))
    return standbys.length > 0
      ? { kind: 'ask', members: standbys }
      : refused(412, `${action} is not possible: can not find sync_standby`)
  }
  const others = owner === null ? members : members.filter((one) => one.name !== owner && one.data.apiUrl !== null)
  return others.length > 0
    ? { kind: 'ask', members: others }
    : refused(412, `${action} is not possible: cluster does not have members except leader`)
}

/** Refuses a request for a site that has no member; `null`: the site has one, or the request names none. */
export function unknownSite(
  view: ClusterView,
  { action, site }: Pick<ManualRequest, 'action' | 'site'>,
): Refusal | null {
  if (site === undefined || view.members.some(({ data }) => data.site === site)) return null
  return refused(412, `${action} is not possible: can not find members in site ${site}`)
}

/** The refusal for when each member that was asked is unreachable, is barred from promotion, or lacks its watchdog. */
export function noGoodCandidates(action: ManualAction): Refusal {
  return refused(412, `${action} is not possible: no good candidates have been found`)
}

function refused(status: Refusal['status'], text: string): Refusal {
  return { kind: 'refused', status, text }
}

/** The outcome of a request so far, as the DCS shows it while the client waits. */
export type RequestProgress =
  | { readonly kind: 'succeeded'; readonly text: string }
  | { readonly kind: 'failed'; readonly text: string }
  | { readonly kind: 'pending' }

/**
 * A request has succeeded as soon as another member has the lock. It has failed if the `failover` key was emptied without that.
 * @param leaderBefore who held the lock when the request arrived
 */
export function requestProgress(
  view: ClusterView,
  request: Pick<ManualRequest, 'action' | 'candidate'>,
  leaderBefore: string | null,
): RequestProgress {
  const owner = lockOwner(view)
  if (owner !== null && owner !== leaderBefore) return { kind: 'succeeded', text: successText(request, owner) }
  const asked = view.failover
  if (!asked || (asked.leader === null && asked.candidate === null))
    return { kind: 'failed', text: `${title(request.action)} failed` }
  return { kind: 'pending' }
}

export function successText({ action, candidate }: Pick<ManualRequest, 'action' | 'candidate'>, owner: string): string {
  const verb = action === 'switchover' ? 'Switched' : 'Failed'
  return !candidate || candidate === owner
    ? `Successfully ${verb.toLowerCase()} over to "${owner}"`
    : `${verb} over to "${owner}" instead of "${candidate}"`
}

/** The client gets this text if its wait times out before the outcome is known. */
export function statusUnknown(action: ManualAction, waitedSeconds: number): string {
  return `${title(action)} status unknown after ${waitedSeconds} seconds; operation may still be in progress`
}

/**
 * Whether a REST answer says that the outcome of a switchover or failover is unknown. The answer has no code for that, so its text is matched.
 * Patroni's answer has the same words.
 */
export function isStatusUnknown(answer: string): boolean {
  return answer.toLowerCase().includes('status unknown')
}

function title(action: ManualAction): string {
  return action === 'switchover' ? 'Switchover' : 'Failover'
}

/**
 * Whether the successor of a switchover could commit, as `checkSuccessors` finds. In strict mode it cannot if it refuses the replication login of
 * every member that could be its synchronous standby.
 */
export type SuccessorCheck =
  | { readonly kind: 'go' }
  /** The election might choose a member that cannot commit or is unfit, so the request has to name this one. */
  | { readonly kind: 'name'; readonly candidate: string; readonly because: string }
  | { readonly kind: 'refused'; readonly because: string }

/**
 * Keeps a switchover away from the members against which there is an objection.
 * @param targets the members on which it may end, the best first
 * @param objections one for each target; `null`: there is none
 */
export function avoidObjections(targets: readonly string[], objections: readonly (string | null)[]): SuccessorCheck {
  const because = objections.filter((objection) => objection !== null).join('; ')
  if (because === '') return { kind: 'go' }
  const candidate = targets.find((_, at) => objections[at] === null)
  return candidate === undefined ? { kind: 'refused', because } : { kind: 'name', candidate, because }
}
