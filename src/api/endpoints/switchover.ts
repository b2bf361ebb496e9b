import type { FailoverRequest } from '../../cluster/keys/failover-request.ts'
import { type ClusterView, lockOwner } from '../../cluster/keys/view.ts'
import { checkFitnessAskingLeader } from '../../cluster/reports/fitness.ts'
import { secondPrimaryRisk } from '../../cluster/second-primary.ts'
import { type ClusterSettings } from '../../cluster/settings/settings.ts'
import {
  checkPossibility,
  checkRequest,
  type ManualAction,
  type ManualRequest,
  requestedCandidate,
  requestProgress,
  statusUnknown,
  unknownSite,
} from '../../cluster/switchover-check.ts'
import { whyNoWrites } from '../../cluster/switchover-writes.ts'
import { isObject, type JsonObject, parseJson } from '../../cluster/text/json.ts'
import { printTimestamp } from '../../cluster/text/timestamp.ts'
import { textForm } from '../../cluster/text/values.ts'
import { elapsedMs, later } from '../../cluster/time.ts'
import { readReport } from '../../diagnostics/status/reading/report.ts'
import { switchoverTargets } from '../../ha/leadership/succession/caught-up.ts'
import { parseBody } from '../body.ts'
import { type Call, freshView, type Handler, settingsOf, withDetachedBudget, withRequestBudget } from '../call.ts'
import { type ApiResponse, errorPage, storeUnavailable, text } from '../response.ts'
import { badRequest } from './actions.ts'
import { prewarmCandidates } from './warm-endpoint.ts'

/*
 * The API performs no switchover itself. It checks a request, writes it into the DCS's `failover` key for the agents' cycles, and watches the
 * DCS until the new leader takes writes or the request has failed.
 */

/** The limit for asking the candidates about their state. They get 2 s to answer, and the rest is a margin for this member's own work. */
const PROBE_LIMIT_MS = 4_000
/** Without a watch event the view is read again after this time, because a watch may have broken silently. */
const READ_AGAIN_MS = 2_000
/** The new leader is polled, because the DCS does not show the moment when it takes writes. */
const FIRST_POLL_MS = 30
const POLL_MAX_MS = 1_000

export const switchover: Handler = (request, call) => serveManualRequest('switchover', request.body, call)
export const failover: Handler = (request, call) => serveManualRequest('failover', request.body, call)

type Body = Parameters<typeof parseBody>[0]

/** Serves `POST /switchover` and `POST /failover`, on any member (spec rest-api.md 13.1). */
async function serveManualRequest(calledAs: ManualAction, requestBody: Body, call: Call): Promise<ApiResponse> {
  const body = parseBody(requestBody, 'required')
  if (body.kind === 'bad') return badRequest(call, body)
  const raw = body.object
  const shown = [raw['leader'], requestedCandidate(raw), raw['scheduled_at']].map((value) =>
    textForm(value === '' ? null : value),
  )
  call.log.info(`received ${calledAs} request with leader=${shown[0]} candidate=${shown[1]} scheduled_at=${shown[2]}`)
  return checkAndWrite(calledAs, raw, call, false)
}

/**
 * Checks the request against a fresh view, has the candidates warm their caches if that is configured, and then writes the request.
 * @param calledAs the endpoint that was called. A `failover` that names a leader is handled as a switchover
 * @param isWarm the candidates have already loaded the primary's hot blocks into their caches. That takes seconds, so the checks, except for the test
 * of the logins, run again afterwards
 */
async function checkAndWrite(
  calledAs: ManualAction,
  raw: JsonObject,
  call: Call,
  isWarm: boolean,
): Promise<ApiResponse> {
  const view = await freshView(call)
  if (!view) return storeUnavailable()
  const settings = settingsOf(view, call.status)
  const { paused } = settings
  const checked = checkRequest(calledAs, raw, { paused, wallMs: call.clock.wallMs() })
  if (checked.kind === 'refused') return text(checked.status, checked.text)
  const { request } = checked
  if (request.action !== calledAs && !isWarm)
    call.log.warning('The failover request names a leader, so it is handled as a switchover')

  const targets =
    request.action === 'switchover' && !request.allowUnfit ? switchoverTargets({ view, settings }, request) : []
  const fitness = await checkFitnessAskingLeader(view, targets, async (apiUrl) => {
    const reply = await withRequestBudget(call, PROBE_LIMIT_MS, (budget) =>
      call.control.insight.ask(apiUrl, { method: 'GET', endpoint: 'dashboard/member' }, budget),
    )
    return reply.kind === 'silent' ? null : readReport(parseJson(reply.body))
  })
  if (fitness.kind === 'refused') return text(412, `switchover is not possible: ${fitness.because}`)
  if (fitness.kind === 'unchecked')
    call.log.warning(`The switchover goes ahead, because the leader has not checked itself yet. ${fitness.because}`)
  // For a scheduled switchover, the leader names the fit member when it is due.
  if (fitness.kind === 'name' && !request.scheduledAt) {
    call.log.warning(`Switching over to ${fitness.candidate}: ${fitness.because}`)
    return checkAndWrite(calledAs, { ...raw, candidate: fitness.candidate }, call, false)
  }
  // A switchover first tests the replication logins to the possible new leaders. For a scheduled one, the leader does that when it is due.
  const triesLogins = request.action === 'switchover' && !request.scheduledAt && !isWarm
  // Of a scheduled request only the named site is checked now, because the members' state can change before it is due.
  const [refusal, successors] = await Promise.all([
    request.scheduledAt ? (unknownSite(view, request)?.text ?? null) : whyImpossibleNow(view, settings, request, call),
    triesLogins ? call.control.checkSuccessors(view, failoverKeyOf(request), call.signal) : null,
  ])
  if (refusal !== null) return text(412, refusal)
  if (successors?.kind === 'refused') return text(412, `switchover is not possible: ${successors.because}`)
  // The login test has picked a particular candidate, so the request is checked again with that name in it.
  if (successors?.kind === 'name') {
    call.log.warning(`Switching over to ${successors.candidate}: ${successors.because}`)
    return checkAndWrite(calledAs, { ...raw, candidate: successors.candidate }, call, false)
  }
  if (isWarm || !settings.warmsStandbys || calledAs === 'failover' || request.scheduledAt)
    return writeAndAwait(view, request, call)
  await prewarmCandidates(view, request, call)
  return checkAndWrite(calledAs, raw, call, true)
}

/** Explains why the request cannot succeed now, or returns `null` if it can (spec rest-api.md 13.2). */
async function whyImpossibleNow(
  view: ClusterView,
  settings: ClusterSettings,
  request: ManualRequest,
  call: Call,
): Promise<string | null> {
  const possible = checkPossibility(view, settings, request)
  if (possible.kind === 'refused') return possible.text
  const isUnstated = request.action === 'failover' && !request.oldPrimaryIsDown
  const risk = isUnstated ? secondPrimaryRisk({ view, settings }, request.candidate ?? '') : null
  if (risk !== null) return `failover is not possible: ${risk}`
  return withRequestBudget(call, PROBE_LIMIT_MS, (budget) =>
    call.control.switchoverObstacle(view, { ...failoverKeyOf(request), scheduledAt: null }, budget),
  )
}

/** The value for the `failover` key. With `gentle`, the leader refuses the switchover rather than end a client's transaction. */
function failoverKeyOf({
  leader,
  candidate,
  scheduledAt,
  gentle,
  site,
  allowSlotLoss,
  allowUnfit,
  oldPrimaryIsDown,
}: ManualRequest): Omit<FailoverRequest, 'version'> {
  const at = scheduledAt && printTimestamp(scheduledAt)
  return {
    leader,
    candidate,
    scheduledAt: at,
    ...(gentle ? { gentle } : {}),
    ...(site ? { site } : {}),
    ...(allowSlotLoss ? { allowSlotLoss } : {}),
    ...(allowUnfit ? { allowUnfit } : {}),
    ...(oldPrimaryIsDown && leader === null ? { oldPrimaryIsDown } : {}),
  }
}

/** Writes the `failover` key, even if the client disconnects meanwhile. Unless the request is scheduled, it then waits for the outcome. */
async function writeAndAwait(before: ClusterView, request: ManualRequest, call: Call): Promise<ApiResponse> {
  const { control, status } = call
  // The subscription begins before the request is written, because the leader may act on it before this member's next read.
  const changes = new DcsChanges(call)
  try {
    const written = await withDetachedBudget(call, status.settings.retryTimeoutMs, (budget) =>
      control.dcs.writeFailover(failoverKeyOf(request), null, budget),
    )
    if (written.kind !== 'done') return text(503, 'failed to write failover key into DCS')
    control.wake()
    if (request.scheduledAt) return text(202, 'Switchover scheduled')
    return await awaitOutcome(request, lockOwner(before), changes, call)
  } finally {
    changes.close()
  }
}

/**
 * Follows the request in the DCS until it is decided, and reads the view at every change (spec rest-api.md 13.3). Once the new leader has the lock,
 * it polls that leader until it takes writes, quickly at first. `noWritesWarning` is empty until the first of those polls.
 */
async function awaitOutcome(
  request: ManualRequest,
  leaderBefore: string | null,
  changes: DcsChanges,
  call: Call,
): Promise<ApiResponse> {
  const { clock, control, status } = call
  const limitSeconds = 2 * Math.max(10, Math.round(status.settings.loopWaitMs / 1000))
  const since = clock.now()
  const deadline = later(since, limitSeconds * 1000)
  const begunMs = clock.wallMs()
  let waitMs = READ_AGAIN_MS
  let noWritesWarning = ''
  while (!call.signal.aborted) {
    const leftMs = elapsedMs(clock.now(), deadline)
    if (leftMs <= 0) break
    await changes.next(Math.min(leftMs, waitMs))
    const readMs = Math.max(1, elapsedMs(clock.now(), deadline))
    const view = await withRequestBudget(call, Math.min(readMs, status.settings.retryTimeoutMs), (budget) =>
      control.loadView(budget),
    )
    const progress = view ? requestProgress(view, request, leaderBefore) : null
    if (view && progress?.kind === 'succeeded') {
      const because = await whyNoWrites(view, settingsOf(view, status), request.action, async (apiUrl, endpoint) => {
        const askMs = Math.min(Math.max(1, elapsedMs(clock.now(), deadline)), POLL_MAX_MS)
        const reply = await withRequestBudget(call, askMs, (budget) =>
          control.insight.ask(apiUrl, { method: 'GET', endpoint }, budget),
        )
        return reply.kind === 'silent' ? null : reply
      })
      if (because === null) return text(200, progress.text)
      waitMs = noWritesWarning === '' ? FIRST_POLL_MS : Math.min(waitMs * 1.3, POLL_MAX_MS)
      noWritesWarning = `${lockOwner(view)} has the leader lock and takes no writes yet: ${because}`
    }
    if (progress?.kind === 'failed') return text(503, `${progress.text}${refusalSuffix(call, begunMs, view)}`)
  }
  // What the switchover still waits for goes only into the log, because programs match the text of the answer.
  if (noWritesWarning !== '') call.log.warning(noWritesWarning)
  // The wait can be shorter than its limit, because an agent that stops ends it early.
  const waitedSeconds = Math.min(limitSeconds, Math.round(elapsedMs(since, clock.now()) / 1000))
  return text(503, statusUnknown(request.action, waitedSeconds))
}

/** Finds why the leader refused the switchover or failover, in this member's journal or else in the DCS. */
function refusalSuffix({ control }: Call, sinceMs: number, view: ClusterView | null): string {
  const steps = control.journal?.(sinceMs).flatMap(({ entries }) => entries) ?? []
  const dismissed = steps.findLast(({ what, at }) => what === 'dismiss request' && at >= sinceMs)
  const because = isObject(dismissed?.detail) ? dismissed.detail['because'] : view?.failover?.refusal
  return typeof because === 'string' ? `. ${because}` : ''
}

/** Lets a caller wait for changes in the DCS. Several changes between two waits count as one. */
class DcsChanges {
  readonly #call: Call
  readonly #unsubscribe: () => void
  #unread = false
  #wake: (() => void) | null = null

  constructor(call: Call) {
    this.#call = call
    this.#unsubscribe = call.control.dcs.onChange(() => {
      this.#unread = true
      this.#wake?.()
    })
  }

  /** Resolves at the next change, at once if there was one since the last call, or after `limitMs`. */
  async next(limitMs: number): Promise<void> {
    const timer = new AbortController()
    const stop = (): void => timer.abort()
    this.#call.signal.addEventListener('abort', stop, { once: true })
    this.#wake = stop
    if (this.#unread || this.#call.signal.aborted) stop()
    await this.#call.clock.sleep(limitMs, timer.signal)
    this.#call.signal.removeEventListener('abort', stop)
    this.#wake = null
    this.#unread = false
  }

  close(): void {
    this.#unsubscribe()
  }
}

/** `DELETE /switchover` cancels a scheduled switchover, and leaves alone one under way (spec rest-api.md 13.4). */
export const cancelSwitchover: Handler = async (_request, call) => {
  const view = await freshView(call)
  if (!view) return storeUnavailable()
  if (!view.failover?.scheduledAt) return text(404, 'no switchover is scheduled')
  const { version } = view.failover
  const blank = { leader: null, candidate: null, scheduledAt: null }
  const written = await withRequestBudget(call, call.status.settings.retryTimeoutMs, (budget) =>
    call.control.dcs.writeFailover(blank, version, budget),
  )
  if (written.kind === 'refused') return errorPage(409)
  return written.kind === 'done' ? text(200, 'scheduled switchover deleted') : storeUnavailable()
}
