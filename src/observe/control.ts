/**
 * Lets an observer (`matriarch observe`, which runs beside Patroni) present the cluster to the dashboard and `status`. Each member's status comes
 * from its Patroni, and the details from its observer.
 */
import { EMPTY_VIEW, lockOwner, memberNamed } from '../cluster/keys/view.ts'
import { isObject, type JsonObject, parseJson } from '../cluster/text/json.ts'
import { elapsedMs, later } from '../cluster/time.ts'
import { VERSION } from '../cluster/version.ts'
import { readReport } from '../diagnostics/status/reading/report.ts'
import { previewStandbys, previewSuccession } from '../ha/leadership/succession/preview.ts'
import { readPeerStatus } from '../peers/status.ts'
import type { Budget } from '../ports/clock.ts'
import type { MemberStatus, ReadingControl } from '../ports/control.ts'
import type { Insight, MemberReply } from '../ports/insight.ts'
import { DCS_GAP_MS } from './record.ts'
import { type Watch, withPortOffset } from './watch.ts'

const MEMBER_REQUEST = { endpoint: 'dashboard/member', needsCredentials: true } as const
/** An agent reports these fields about itself. They are left out here, because an observer cannot know their values for Patroni. */
const AGENT_ONLY_FIELDS = ['holds_lock', 'lease_left_ms', 'store_heard_ms_ago', 'store_silent']

/**
 * The read-only interface through which the REST server gets its answers. `watch` holds what the observer has last read from the DCS, and its ports.
 */
export function readingControl(watch: Watch): ReadingControl {
  return {
    status: () => statusOf(watch),
    observe: (_maxAgeMs, { signal }) => watch.ports.server.observeNow(signal),
    loadView: async () => watch.view,
    insight: insightOf(watch),
  }
}

/**
 * Returns the observer's own status. It deliberately carries a name that no member has. So the dashboard does not take it for the status of the
 * member on this host, and queries that member like any other.
 */
function statusOf({ ports, view, viewAt, settings, dynamic }: Watch): MemberStatus {
  const { name, scope, clock, host } = ports
  return {
    name: `the observer on ${name}`,
    scope,
    version: VERSION,
    // With this role and state, the REST server always queries PostgreSQL, whose answer gives the real role.
    role: 'replica',
    state: 'running',
    holdsLock: view !== null && lockOwner(view) === name,
    view,
    dcsLastSeen: Math.floor((clock.wallMs() - elapsedMs(viewAt, clock.now())) / 1000),
    settings,
    dynamicConfig: dynamic,
    configuredTags: {},
    effectiveTags: {},
    pendingRestart: {},
    problems: host.problems(),
    scheduledRestart: null,
    failsafeActive: false,
    watchdogFailed: false,
    systemIdentifier: null,
    serverVersion: 0,
    localTimeline: null,
    nextRunAt: later(viewAt, settings.loopWaitMs),
    longAction: null,
  }
}

/** The queries behind `status` and the dashboard, answered from what the observer has read. It has no lease and does no work of its own. */
function insightOf(watch: Watch): Insight {
  const { clock, host, server, lostMembers, get } = watch.ports
  const cluster = () => ({ view: watch.view ?? EMPTY_VIEW, settings: watch.settings })
  const dcsReadMsAgo = (): number => elapsedMs(watch.viewAt, clock.now())
  return {
    view: () => watch.view,
    storeHeardMsAgo: dcsReadMsAgo,
    isStoreSilent: () => dcsReadMsAgo() > DCS_GAP_MS,
    lostMembers: () => lostMembers.list(clock.now(), watch.settings),
    leaseLeftMs: () => 0,
    isServerSuspended: () => false,
    disks: host.disks,
    walHistory: (sinceMs) => watch.history.since(sinceMs),
    work: () => [],
    activity: host.activity,
    checkup: () => host.checkup(watch.settings),
    commitSettings: (signal) => server.commitSettings(signal),
    async ask(apiUrl, { method, ...request }, budget) {
      if (method !== 'GET') return { kind: 'silent', reason: 'an observer only reads' }
      return request.endpoint === MEMBER_REQUEST.endpoint
        ? memberReply(watch, apiUrl, budget)
        : get(apiUrl, request, budget)
    },
    async serverRole(name, budget) {
      const apiUrl = memberNamed(cluster().view, name)?.data.apiUrl
      const inRecovery = apiUrl ? readReport(documentOf(await get(apiUrl, MEMBER_REQUEST, budget)))?.inRecovery : null
      return inRecovery === true ? 'standby' : inRecovery === false ? 'primary' : 'unknown'
    },
    successors: (leader, documents) =>
      previewSuccession(
        cluster(),
        leader,
        [...documents].map(([name, document]) => readPeerStatus(name, document)),
      ),
    standbysOf: (primary, gone) => previewStandbys(cluster(), primary, gone),
  }
}

/**
 * Merges the answers of a member's Patroni and of its observer. Both get the same request. Patroni does not know that path, and so answers with its
 * ordinary status document. A member counts as unreachable when its Patroni is, whatever its observer does.
 * @param apiUrl the observer's address. Patroni listens on the same host, at a port that is lower by `portOffset`
 */
async function memberReply({ ports }: Watch, apiUrl: string, budget: Budget): Promise<MemberReply> {
  const [ofPatroni, ofObserver] = await Promise.all([
    ports.get(withPortOffset(apiUrl, -ports.portOffset), MEMBER_REQUEST, budget),
    ports.get(apiUrl, MEMBER_REQUEST, budget),
  ])
  const status = documentOf(ofPatroni)
  const { dashboard, problems = [] } = documentOf(ofObserver) ?? {}
  if (!status || !isObject(dashboard)) return ofPatroni
  const details = Object.fromEntries(Object.entries(dashboard).filter(([key]) => !AGENT_ONLY_FIELDS.includes(key)))
  return { kind: 'answered', status: 200, body: JSON.stringify({ dashboard: details, problems, ...status }) }
}

export function documentOf(reply: MemberReply): JsonObject | null {
  const document = reply.kind === 'answered' ? parseJson(reply.body) : null
  return isObject(document) ? document : null
}
