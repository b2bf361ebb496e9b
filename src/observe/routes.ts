import { type ReadingCall, type ReadingHandler, withRequestBudget } from '../api/call.ts'
import { dashboard } from '../api/dashboard/endpoints.ts'
import { activity } from '../api/endpoints/activity-endpoint.ts'
import { checkup } from '../api/endpoints/checks.ts'
import { journal } from '../api/endpoints/journal-page.ts'
import { gauge, METRICS, metricsText } from '../api/monitoring/metrics.ts'
import { takeMemberSnapshot } from '../api/monitoring/snapshot.ts'
import { bare, json, text } from '../api/response.ts'
import type { ObserverRoutes, Route } from '../api/routes.ts'
import { pendingRequest } from '../cluster/keys/failover-request.ts'
import { adjustedTiming, MINIMUM_GUARDED_TIMING } from '../cluster/settings/settings.ts'
import { smallestSafeTimeoutMs } from '../cluster/silences.ts'
import { readFields } from '../cluster/text/schema.ts'
import { conversionText } from '../diagnostics/conversion.ts'
import { migratingMembersOf } from '../diagnostics/migration.ts'
import type { Budget } from '../ports/clock.ts'
import type { ReadingControl } from '../ports/control.ts'
import type { MemberReply } from '../ports/insight.ts'
import { documentOf, readingControl } from './control.ts'
import { differencesFromPatroni, whyNoFastFailover } from './migration.ts'
import { reportText } from './print.ts'
import { readMeasured } from './record.ts'
import { Findings, type ObserverMeasurements, type Report, reportOf } from './report.ts'
import { type Watch, withPortOffset } from './watch.ts'

/*
 * The REST routes of `matriarch observe`, which runs beside Patroni and changes nothing. Any observer serves the dashboard and the whole
 * report, for which it asks the other observers for their measurements.
 */

const REPORT_LIMIT_MS = 4000
const SERVER_SAMPLE_LIMIT_MS = 2000
const PAGE_PATHS = ['', '/', '/state', '/member', '/journal', '/history'].map((path) => `/dashboard${path}`)

/** An observer's routes are guarded as an agent's are. It has no health checks, so no load balancer can take it for a member. */
export function observerRoutes(watch: Watch): ObserverRoutes {
  const open = (handler: ReadingHandler): Route<ReadingControl> => ({ handler, guard: null, readsBody: false })
  const guarded = (handler: ReadingHandler): Route<ReadingControl> => ({ ...open(handler), guard: 'members-of-view' })
  const report: ReadingHandler = async ({ query }, call) => {
    const found = await withRequestBudget(call, REPORT_LIMIT_MS, (budget) => gatherReport(watch, call, budget))
    return query.get('format') === 'json' ? json(200, found) : text(200, reportText(found))
  }
  const { name, scope } = watch.ports
  return {
    reader: readingControl(watch),
    routes: new Map([
      ...PAGE_PATHS.map((path) => [path, open(dashboard)] as const),
      ['/report', open(report)],
      ['/report/member', open(() => json(200, { name, scope, ...ownMeasurements(watch) }))],
      ['/metrics', open((_request, call) => metrics(watch, call))],
      ['/liveness', open(() => bare(200))],
      ['/journal', open(journal)],
      ['/heartbeat', { ...guarded(() => json(200, watch.heartbeat())), admitsAnyAddress: true }],
      ['/checkup', guarded(checkup)],
      ['/activity', guarded(activity)],
    ]),
  }
}

/** This observer's part of the report. */
function ownMeasurements({
  recorder,
  ports,
  failingSources,
  file,
  settings,
  latentFaults,
  roundTrips,
}: Watch): ObserverMeasurements {
  return {
    ...recorder.measured(ports.clock.now()),
    // The report can be read without credentials, so it quotes no error and no line of pg_hba.conf.
    troubles: [...failingSources.keys()].map((what) => `${what}: unavailable, see this observer's log`),
    migration: [
      ...(file.awaitsConversion ? conversionText(ports.name, roundTrips) : []),
      ...differencesFromPatroni(file, settings),
    ],
    obstacle: whyNoFastFailover(file, settings),
    latent_faults: latentFaults?.map((fault) => ({ ...fault, quotes: [] })) ?? null,
  }
}

async function gatherReport(watch: Watch, { control: { insight } }: ReadingCall, budget: Budget): Promise<Report> {
  const { view, settings, dynamic } = watch
  const { name: reportedBy, scope, clock, portOffset, get } = watch.ports
  const ask = async (apiUrl: string | null, endpoint: string): Promise<MemberReply> =>
    apiUrl === null ? { kind: 'silent', reason: 'it has no REST address' } : get(apiUrl, { endpoint }, budget)
  const members = (view?.members ?? []).map(({ name, data }) => ({ name, apiUrl: data.apiUrl }))
  // The observers of members whose keys have expired are asked too.
  const others = new Map([...insight.lostMembers(), ...members].map(({ name, apiUrl }) => [name, apiUrl]))
  others.delete(reportedBy)
  const observerRequests = [...others].map(async ([name, apiUrl]) => {
    const measurements = parseMeasurements(await ask(apiUrl, 'report/member'), name, scope)
    return [name, measurements] as const
  })
  // An observer listens `portOffset` above its Patroni, and the view has the observers' addresses. So the offset is subtracted to ask Patroni.
  const patroniRequests = members.map(async ({ apiUrl }) => {
    const reply = await ask(apiUrl && withPortOffset(apiUrl, -portOffset), 'patroni')
    return documentOf(reply) ?? whyNot(reply)
  })
  // This observer's measurements are taken before the wait for silent members, so that they are of the same moment as the other observers'
  // answers.
  const [wallMs, own] = [clock.wallMs(), ownMeasurements(watch)]
  const [observers, patroniAnswers] = await Promise.all([Promise.all(observerRequests), Promise.all(patroniRequests)])
  const cluster = view && {
    members: migratingMembersOf(view, settings, patroniAnswers),
    isPaused: settings.paused,
    ttl: adjustedTiming(dynamic, MINIMUM_GUARDED_TIMING).timing.ttl,
    isMoving: pendingRequest(view.failover) !== null,
  }
  const facts = { scope, reportedBy, wallMs, dynamic, observers: new Map([[reportedBy, own], ...observers]) }
  return reportOf({ ...facts, cluster: insight.isStoreSilent() ? null : cluster })
}

function whyNot(reply: MemberReply): string {
  return reply.kind === 'silent' ? reply.reason : `its answer, HTTP ${reply.status}, is not the expected one`
}

/** Reads another observer's answer to `GET /report/member`, or returns why it is unusable, as when it comes from another member or cluster. */
function parseMeasurements(reply: MemberReply, name: string, scope: string): ObserverMeasurements | string {
  const document = documentOf(reply)
  const measured = document?.['name'] === name && document['scope'] === scope ? readMeasured(document) : null
  return measured ? { ...measured, ...readFields(Findings, document) } : whyNot(reply)
}

/**
 * The `patroni_` metrics are left out, because Patroni serves them and a second source would count each member twice. The agent's `matriarch_`
 * metrics, such as those of disks, slots and synchronous standbys, are served beside the observer's own.
 */
async function metrics({ recorder, ports }: Watch, call: ReadingCall): Promise<ReturnType<typeof text>> {
  const queryResult = await call.observations.recent(call.status, SERVER_SAMPLE_LIMIT_MS)
  const { silences, heartbeatMs, dcsGapMs } = recorder.measured(ports.clock.now())
  const longestMs = silences[0]?.ms ?? null
  const safeMs = longestMs === null ? null : smallestSafeTimeoutMs(longestMs)
  const own = [
    ['heartbeat_longest_silence', 'The longest time between two heartbeats of the leader.', longestMs],
    ['fast_failover_smallest_safe_timeout', 'The smallest fast_failover_timeout that it would not disturb.', safeMs],
    ['observer_heartbeat', 'For how long this observer has received heartbeats.', heartbeatMs],
    ['observer_dcs_gap', 'For how long this observer could not read the DCS.', dcsGapMs],
  ] as const
  const shown = [
    ...METRICS.filter(({ name }) => name.startsWith('matriarch_')),
    ...own.map(([name, help, ms]) => gauge(`matriarch_${name}_seconds`, help, () => ms && Math.round(ms) / 1000)),
  ]
  const snapshot = takeMemberSnapshot({ ...call.status, name: ports.name }, queryResult)
  const context = { disks: ports.host.disks(), successors: null, leaseLeftMs: null }
  return { status: 200, shape: 'metrics', body: metricsText(snapshot, context, shown) }
}
