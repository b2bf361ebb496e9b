import type { FailoverRequest } from '../../cluster/keys/failover-request.ts'
import { type ClusterView, lockOwner } from '../../cluster/keys/view.ts'
import { checkFitnessAskingLeader } from '../../cluster/reports/fitness.ts'
import { secondPrimaryRisk } from '../../cluster/second-primary.ts'
import type { ClusterSettings } from '../../cluster/settings/settings.ts'
import {
  checkPossibility,
  checkRequest,
  type ManualAction,
  type ManualRequest,
  requestedCandidate,
  unknownSite,
} from '../../cluster/switchover-check.ts'
import { type JsonObject, parseJson } from '../../cluster/text/json.ts'
import { printTimestamp } from '../../cluster/text/timestamp.ts'
import { textForm } from '../../cluster/text/values.ts'
import { readReport } from '../../diagnostics/status/reading/report.ts'
import { switchoverTargets } from '../../ha/leadership/succession/caught-up.ts'
import { withBody } from '../body.ts'
import { type Call, freshView, type Handler, settingsOf, withDetachedBudget, withRequestBudget } from '../call.ts'
import { type ApiResponse, errorPage, storeUnavailable, text } from '../response.ts'
import { awaitOutcome, DcsChanges } from './switchover-outcome.ts'
import { prewarmCandidates } from './warm-endpoint.ts'

/*
 * The API performs no switchover itself. It checks a request, writes it into the DCS's `failover` key for the agents' cycles, and watches the
 * DCS until the new leader takes writes or the request has failed.
 */

/** The limit for asking the candidates about their state. They get 2 s to answer, and the rest is a margin for this member's own work. */
const PROBE_LIMIT_MS = 4_000

export const switchover = withBody('required', (body, call) => serveManualRequest('switchover', body, call))
export const failover = withBody('required', (body, call) => serveManualRequest('failover', body, call))

/** Serves `POST /switchover` and `POST /failover`, on any member (spec rest-api.md 13.1). */
function serveManualRequest(calledAs: ManualAction, body: JsonObject, call: Call): Promise<ApiResponse> {
  const shown = [body['leader'], requestedCandidate(body), body['scheduled_at']].map((value) =>
    textForm(value === '' ? null : value),
  )
  call.log.info(`received ${calledAs} request with leader=${shown[0]} candidate=${shown[1]} scheduled_at=${shown[2]}`)
  return checkAndWrite(calledAs, body, call, false)
}

/**
 * Checks the request against a fresh view, has the candidates warm their caches if that is configured, and then writes the request.
 * @param calledAs the endpoint that was called. A `failover` that names a leader is handled as a switchover
 * @param isWarm the candidates have already loaded the primary's hot blocks into their caches. That takes seconds, so the checks, except for the test
 * of the logins, run again afterwards
 */
async function checkAndWrite(
  calledAs: ManualAction,
  body: JsonObject,
  call: Call,
  isWarm: boolean,
): Promise<ApiResponse> {
  const view = await freshView(call)
  if (!view) return storeUnavailable()
  const settings = settingsOf(view, call.status)
  const { paused } = settings
  const checked = checkRequest(calledAs, body, { paused, wallMs: call.clock.wallMs() })
  if (checked.kind === 'refused') return text(checked.status, checked.text)
  const { request } = checked
  if (request.action !== calledAs && !isWarm)
    call.log.warning('The failover request names a leader, so it is handled as a switchover')

  const targets =
    request.action === 'switchover' && !request.allowUnfit ? switchoverTargets({ view, settings }, request) : []
  const fitness = await checkFitnessAskingLeader(view, targets, (apiUrl) => reportAt(apiUrl, call))
  if (fitness.kind === 'refused') return text(412, `switchover is not possible: ${fitness.because}`)
  if (fitness.kind === 'unchecked')
    call.log.warning(`The switchover goes ahead, because the leader has not checked itself yet. ${fitness.because}`)
  // For a scheduled switchover, the leader names the fit member when it is due.
  if (fitness.kind === 'name' && !request.scheduledAt) {
    call.log.warning(`Switching over to ${fitness.candidate}: ${fitness.because}`)
    return checkAndWrite(calledAs, { ...body, candidate: fitness.candidate }, call, false)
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
    return checkAndWrite(calledAs, { ...body, candidate: successors.candidate }, call, false)
  }
  if (isWarm || !settings.warmsStandbys || calledAs === 'failover' || request.scheduledAt)
    return writeAndAwait(view, request, call)
  await prewarmCandidates(view, request, call)
  return checkAndWrite(calledAs, body, call, true)
}

async function reportAt(apiUrl: string, call: Call): Promise<ReturnType<typeof readReport>> {
  const reply = await withRequestBudget(call, PROBE_LIMIT_MS, (budget) =>
    call.control.insight.ask(apiUrl, { method: 'GET', endpoint: 'dashboard/member' }, budget),
  )
  return reply.kind === 'silent' ? null : readReport(parseJson(reply.body))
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
  const mayOldPrimaryRun = request.action === 'failover' && !request.oldPrimaryIsDown
  const risk = mayOldPrimaryRun ? secondPrimaryRisk({ view, settings }, request.candidate ?? '') : null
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
