import { version } from '../../cluster/keys/stored.ts'
import { type ClusterView, viewFromKeys } from '../../cluster/keys/view.ts'
import type { RoutingState } from '../../cluster/reports/routing.ts'
import { clusterSettings, DEFAULT_TIMING } from '../../cluster/settings/settings.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import type { Instant } from '../../cluster/time.ts'
import { lsn, ZERO_LSN } from '../../cluster/wal/lsn.ts'
import { timeline, UNKNOWN_TIMELINE } from '../../cluster/wal/timeline.ts'
import type { RestapiConfig } from '../../config/types.ts'
import type { Activity } from '../../ports/activity.ts'
import type { AgentControl, MemberStatus } from '../../ports/control.ts'
import { type Dcs, DONE, type StoreEvent } from '../../ports/dcs.ts'
import type { Insight } from '../../ports/insight.ts'
import type { Log } from '../../ports/log.ts'
import type { Observation, ObservationOutcome } from '../../ports/postgres-sql.ts'

/** Builds a view from DCS keys. A string is stored as it is, and any other value as JSON. */
export function viewOf(keys: JsonObject): ClusterView {
  const stored = Object.entries(keys).map(([key, value]) => {
    const text = typeof value === 'string' ? value : JSON.stringify(value)
    return [key, { text, version: version(`v-${key}`), session: null }] as const
  })
  return viewFromKeys(new Map(stored))
}

export function settingsFrom(document: JsonObject) {
  return clusterSettings(document, DEFAULT_TIMING)
}

const API = (name: string): JsonObject => ({
  conn_url: `postgres://127.0.0.1:5432/postgres`,
  api_url: `http://127.0.0.1:8008/patroni`,
  state: 'running',
  role: name === 'n1' ? 'primary' : 'replica',
  timeline: 1,
})

/** Three healthy members: n1 leads, n2 and n3 follow. */
export const HEALTHY_KEYS: JsonObject = {
  initialize: '8169550417203958113',
  config: { ttl: 30, loop_wait: 10 },
  leader: 'n1',
  status: { optime: 91750832 },
  'members/n1': API('n1'),
  'members/n2': API('n2'),
  'members/n3': API('n3'),
}

/** Returns the status of the healthy primary n1, with the test's changes. */
export function statusOf(changes: Partial<MemberStatus> = {}): MemberStatus {
  return {
    name: 'n1',
    scope: 'demo',
    version: '4.1.4',
    role: 'primary',
    state: 'running',
    holdsLock: true,
    view: viewOf(HEALTHY_KEYS),
    dcsLastSeen: 1902122003,
    settings: settingsFrom({}),
    dynamicConfig: {},
    configuredTags: {},
    effectiveTags: {},
    pendingRestart: {},
    scheduledRestart: null,
    failsafeActive: false,
    watchdogFailed: false,
    systemIdentifier: '8169550417203958113',
    serverVersion: 160004,
    localTimeline: timeline(1),
    nextRunAt: 0 as Instant,
    longAction: null,
    ...changes,
  }
}

/** Returns the status of the streaming replica n2. */
export function replicaStatus(changes: Partial<MemberStatus> = {}): MemberStatus {
  return statusOf({ name: 'n2', role: 'replica', holdsLock: false, ...changes })
}

export function primarySeen(changes: Partial<Observation> = {}): Observation {
  return {
    at: 0 as Instant,
    inRecovery: false,
    timeline: timeline(1),
    primaryLsn: lsn(91750832),
    receivedLsn: ZERO_LSN,
    replayedLsn: ZERO_LSN,
    replayedAt: null,
    replayPaused: false,
    postmasterStartTime: '2030-04-11 07:12:41.804117+00',
    walReceiver: null,
    walSenders: [],
    slots: [],
    synchronousStandbyNames: '',
    synchronousCommit: 'on',
    hasRestoreCommand: false,
    ...changes,
  }
}

export function replicaSeen(changes: Partial<Observation> = {}): Observation {
  return primarySeen({
    inRecovery: true,
    timeline: UNKNOWN_TIMELINE,
    primaryLsn: ZERO_LSN,
    receivedLsn: lsn(91750832),
    replayedLsn: lsn(91750832),
    replayedAt: '2030-04-11 07:13:15+00',
    walReceiver: { status: 'streaming', slotName: 'n2', timeline: timeline(1), latestEndLsn: lsn(91750832) },
    ...changes,
  })
}

/** The fake agent's answer to `GET /routing`. */
export const ROUTING: RoutingState = {
  seq: 'a-1',
  scope: 'demo',
  member: 'n1',
  systemIdentifier: '8169550417203958113',
  epoch: 0,
  recoveredAt: 0,
  server: 'writable',
  timeline: 1,
  reads: false,
  host: '127.0.0.1',
  port: 5432,
  members: { n1: 'http://127.0.0.1:8008/patroni' },
  handover: { id: 'n1-a-1', because: 'switchover', limitMs: 5000 },
}

const IDLE: Activity = {
  host: { processors: 1, busy: null, load: [0, 0, 0], memory: null, stalled: null },
  sessions: null,
  processes: null,
  devices: [],
  unreadable: [],
}

/** Records one call to the agent or the DCS, with its name and arguments. */
export type Asked = readonly [name: string, detail?: unknown]

export interface FakeAgent extends AgentControl {
  current: MemberStatus
  /** Stands in for the agent's query to PostgreSQL. A test may replace it with one that hangs. */
  look: () => Promise<ObservationOutcome>
  /** Answers a fresh read of the DCS. */
  read: () => Promise<ClusterView | null>
  readonly asked: Asked[]
  /** Makes the DCS report a change. */
  tell(event: StoreEvent): void
  answers: Partial<Omit<AgentControl, 'dcs' | 'status' | 'observe' | 'loadView'>>
  store: Partial<Dcs>
}

/** Fakes an agent. The test sets its answers, and it records every call. */
export function fakeAgent(
  status: MemberStatus = statusOf(),
  seen: Observation = primarySeen(),
  agentInsight: Partial<Insight> = {},
): FakeAgent {
  const asked: Asked[] = []
  const listeners = new Set<(event: StoreEvent) => void>()
  const note = (name: string, detail?: unknown): void => {
    asked.push(detail === undefined ? [name] : [name, detail])
  }
  const dcs = {
    writeFailover: async (request, cas, budget) => {
      note('writeFailover', { ...request, version: cas })
      return agent.store.writeFailover?.(request, cas, budget) ?? DONE
    },
    writeConfig: async (document, cas, budget) => {
      note('writeConfig', { document, version: cas })
      return agent.store.writeConfig?.(document, cas, budget) ?? DONE
    },
    onChange: (listener) => {
      listeners.add(listener)
      return () => listeners.delete(listener)
    },
  } satisfies Partial<Dcs>
  const agent: FakeAgent = {
    current: status,
    look: async () => ({ kind: 'observed', observation: seen }),
    read: async () => agent.current.view,
    asked,
    answers: {},
    store: {},
    tell: (event) => {
      for (const listener of listeners) listener(event)
    },
    dcs: dcs as Partial<Dcs> as Dcs,
    status: () => agent.current,
    routing: {
      pollRouting: async ({ router, since }) => {
        note('routing', { router, since })
        return ROUTING
      },
      currentRouting: async () => ROUTING,
      recordHoldAnswer: ({ handover }) => handover === ROUTING.handover?.id,
      recordArrival: () => {},
      awaitArrivals: async (routers) => routers,
    },
    insight: {
      view: () => agent.current.view,
      lostMembers: () => [],
      storeHeardMsAgo: () => 0,
      isStoreSilent: () => false,
      isServerSuspended: () => false,
      leaseLeftMs: () => 20_000,
      disks: () => [],
      walHistory: () => [],
      work: () => [],
      activity: async () => IDLE,
      ask: async () => ({ kind: 'silent', reason: 'connect ECONNREFUSED' }),
      serverRole: async () => 'unknown',
      successors: () => [],
      standbysOf: () => [],
      commitSettings: async () => null,
      ...agentInsight,
    },
    observe: (maxAgeMs) => {
      note('observe', maxAgeMs)
      return agent.look()
    },
    loadView: () => {
      note('loadView')
      return agent.read()
    },
    wake: () => note('wake'),
    reload: () => note('reload'),
    restart: async (request, budget) => {
      note('restart', request)
      return agent.answers.restart?.(request, budget) ?? { ok: true, text: 'restarted successfully' }
    },
    scheduleRestart: async (request) => {
      note('scheduleRestart', request)
      return agent.answers.scheduleRestart?.(request) ?? { ok: true, text: '' }
    },
    deleteScheduledRestart: async () => agent.answers.deleteScheduledRestart?.() ?? false,
    setSuperuserPassword: async () => {
      note('setSuperuserPassword')
      return null
    },
    bootstrap: async () => {
      note('bootstrap')
      return { ok: true, text: 'trying to bootstrap a new cluster' }
    },
    reinitialize: async (request, budget) => {
      note('reinitialize', request)
      return agent.answers.reinitialize?.(request, budget) ?? { ok: true, text: 'reinitialize started' }
    },
    switchoverObstacle: async (view, request, budget) =>
      agent.answers.switchoverObstacle?.(view, request, budget) ?? null,
    checkSuccessors: async () => ({ kind: 'go' }),
    journal: (sinceMs) => agent.answers.journal?.(sinceMs) ?? [],
    receiveFailsafe: (body) => {
      note('receiveFailsafe', body)
      return agent.answers.receiveFailsafe?.(body) ?? { status: 200, body: 'Accepted', lsn: null }
    },
    receiveFailsafeRelease: (release) => {
      note('receiveFarewell', release)
      return agent.answers.receiveFailsafeRelease?.(release) ?? true
    },
  }
  return agent
}

/** Returns a log that keeps its lines with their levels. Debug logging is off, as by default. */
export function keptLog(): Log & { readonly lines: string[]; isDebug: boolean } {
  const lines: string[] = []
  const at = (level: string) => (text: string) => {
    lines.push(`${level}: ${text}`)
  }
  return {
    lines,
    isDebug: false,
    debug: at('DEBUG'),
    info: at('INFO'),
    warning: at('WARNING'),
    error: at('ERROR'),
    critical: at('CRITICAL'),
  }
}

export function restConfig(changes: Partial<RestapiConfig> = {}): RestapiConfig {
  return {
    listen: '127.0.0.1:0',
    connectAddress: '127.0.0.1:0',
    authentication: null,
    routers: null,
    certfile: null,
    keyfile: null,
    keyfilePassword: null,
    cafile: null,
    ciphers: null,
    verifyClient: 'none',
    allowlist: [],
    allowlistIncludeMembers: false,
    httpExtraHeaders: {},
    httpsExtraHeaders: {},
    requestQueueSize: 512,
    serverTokens: 'original',
    ...changes,
  }
}
