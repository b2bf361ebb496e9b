import type { ClusterView } from '../cluster/keys/view.ts'
import { type ClusterSettings, clusterSettings } from '../cluster/settings/settings.ts'
import type { JsonObject } from '../cluster/text/json.ts'
import { type Budget, type Clock, withBudget } from '../ports/clock.ts'
import type { AgentControl, MemberStatus, ReadingControl } from '../ports/control.ts'
import type { Log } from '../ports/log.ts'
import { shownReport } from './access/shown.ts'
import type { CommitWatch } from './dashboard/commit-watch.ts'
import type { Observations } from './monitoring/observations.ts'
import type { StatusText } from './monitoring/status-text.ts'
import type { ApiRequest } from './request.ts'
import type { ApiResponse } from './response.ts'

/** What the client of a request may do. */
export interface Caller {
  readonly address: string
  /** A client that may change the cluster also sees its secrets. */
  mayWrite(): Promise<boolean>
  /** Whether an API without any protection is called from no member's host; `null`: this agent cannot tell. */
  isStranger(): Promise<boolean | null>
  /** Without any protection, only root and the agent's user on this host may choose a program that the agent runs. */
  mayRunPrograms(): Promise<boolean>
}

/** The context of one REST request: all that its handler can reach. */
export interface Call<Control extends ReadingControl = AgentControl> {
  /** The agent's operations. A `ReadingControl` has only those that change nothing. */
  readonly control: Control
  readonly caller: Caller
  readonly clock: Clock
  readonly log: Log
  /** Runs the status query on PostgreSQL, which concurrent requests share. */
  readonly observations: Observations
  /** Caches the serialized status document between two changes of this member. */
  readonly statusText: StatusText
  readonly dashboard: DashboardQueries
  /** The member's status when the request came in. */
  readonly status: MemberStatus
  /** This aborts when the client is gone or the server stops. It ends work that only this client waits for. */
  readonly signal: AbortSignal
  /** Returns the OpenAPI description, or `null` if it is not installed. */
  readonly openApi: () => Promise<Buffer | null>
  /** `guarded` means that changes need a password or a certificate. With `open`, only the client's address counts. */
  readonly access: 'open' | 'guarded'
  /** Returns the compressed dashboard page, or `null` if it is not installed. */
  readonly page: () => Promise<Buffer | null>
}

/** The methods of the dashboard that handlers use. The dashboard keeps its state from one request to the next. */
interface DashboardQueries {
  /** Detects commits that are stuck. */
  readonly commits: CommitWatch
  /** Answers a request for the dashboard's stream of updates. */
  readonly viewers: { answer(call: ReadingCall): ApiResponse }
  /** The cluster's state for the page, or `null` before the first read of the DCS. */
  document(call: ReadingCall): Promise<string | null>
  /** How many members could take over from this one, or `null` if that is unknown. */
  successors(call: ReadingCall): number | null
  /** Whether only a switchover can change the leader, and the user has accepted that with `expect_redundancy: false`. */
  isNoFailoverAccepted(call: ReadingCall): boolean
  /** For each other member, whether it has failed to answer. */
  silences(call: ReadingCall): ReadonlyMap<string, boolean>
}

export type Handler<Control extends ReadingControl = AgentControl> = (
  request: ApiRequest,
  call: Call<Control>,
) => ApiResponse | Promise<ApiResponse>

/** A call without the means to change anything. Handlers that need no more than this also serve `matriarch observe`. */
export type ReadingCall = Call<ReadingControl>
export type ReadingHandler = Handler<ReadingControl>

/** Returns the report whole to a caller that may write, and to any other without what may be secret. */
export async function forCaller(call: ReadingCall, report: JsonObject): Promise<JsonObject> {
  return (await call.caller.mayWrite()) ? report : shownReport(report)
}

/** Runs `work` with a budget of `limitMs`, which also ends when the client is gone. */
export function withRequestBudget<T>(
  call: ReadingCall,
  limitMs: number,
  work: (budget: Budget) => Promise<T>,
): Promise<T> {
  return withBudget(call.clock, limitMs, call.signal, work)
}

/** Works like `withRequestBudget`, but the work goes on when the client is gone. */
export function withDetachedBudget<T>(
  call: ReadingCall,
  limitMs: number,
  work: (budget: Budget) => Promise<T>,
): Promise<T> {
  return withBudget(call.clock, limitMs, new AbortController().signal, work)
}

/** Reads the cluster from the DCS now. It returns `null` if the DCS does not answer within `retry_timeout`. */
export function freshView(call: ReadingCall): Promise<ClusterView | null> {
  return withRequestBudget(call, call.status.settings.retryTimeoutMs, (budget) => call.control.loadView(budget))
}

/** Takes the settings from a freshly read view, which may be newer than those in force on this member. */
export function settingsOf(view: ClusterView, { settings }: MemberStatus): ClusterSettings {
  if (!view.config?.valid) return settings
  const { ttlMs, loopWaitMs, retryTimeoutMs } = settings
  const timing = { ttl: ttlMs / 1000, loopWait: loopWaitMs / 1000, retryTimeout: retryTimeoutMs / 1000 }
  return clusterSettings(view.config.document, timing)
}
