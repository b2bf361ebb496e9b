import type { ClusterView } from '../cluster/keys/view.ts'
import { type ClusterSettings, clusterSettings } from '../cluster/settings/settings.ts'
import { later } from '../cluster/time.ts'
import type { Budget, Clock } from '../ports/clock.ts'
import type { AgentControl, MemberStatus, ReadingControl } from '../ports/control.ts'
import type { Log } from '../ports/log.ts'
import type { CommitWatch } from './dashboard/commit-watch.ts'
import type { Observer } from './observer.ts'
import type { ApiRequest } from './request.ts'
import type { ApiResponse } from './response.ts'
import type { StatusText } from './status-text.ts'

/** All that handlers know of the world around a request. */
export interface Call<Control extends ReadingControl = AgentControl> {
  readonly control: Control
  readonly clock: Clock
  readonly log: Log
  readonly observer: Observer
  readonly statusText: StatusText
  readonly dashboard: DashboardQueries
  /** This member when the request came in. */
  readonly status: MemberStatus
  /** Ends what only this client waits for: it is gone, or the server stops. */
  readonly signal: AbortSignal
  /** The text of the machine-readable description; `null` where it is not installed. */
  readonly openApi: () => Promise<Buffer | null>
  /** Whether those who may act are known by a password or a certificate; `open`: anybody may. */
  readonly access: 'open' | 'guarded'
  /** The page for people, compressed; `null` where it is not installed. */
  readonly page: () => Promise<Buffer | null>
}

/** What handlers ask of the dashboard, whose state outlives a request. */
interface DashboardQueries {
  readonly commits: CommitWatch
  readonly viewers: { answer(call: ReadingCall): ApiResponse }
  document(call: ReadingCall): Promise<string | null>
  successors(call: ReadingCall): number | null
  isNoFailoverAccepted(call: ReadingCall): boolean
}

export type Handler<Control extends ReadingControl = AgentControl> = (
  request: ApiRequest,
  call: Call<Control>,
) => ApiResponse | Promise<ApiResponse>

/** For handlers that change nothing, and so also serve `matriarch observe`. */
export type ReadingCall = Call<ReadingControl>
export type ReadingHandler = Handler<ReadingControl>

/** Runs `work` under a budget of so many milliseconds that ends with the request. */
export async function within<T>(call: ReadingCall, limitMs: number, work: (budget: Budget) => Promise<T>): Promise<T> {
  const deadline = later(call.clock.now(), limitMs)
  const { signal, done } = call.clock.deadline(deadline, call.signal)
  try {
    return await work({ deadline, signal })
  } finally {
    done()
  }
}

/** As `within`, for work that goes on when the client is gone. */
export async function onItsOwn<T>(
  call: ReadingCall,
  limitMs: number,
  work: (budget: Budget) => Promise<T>,
): Promise<T> {
  const deadline = later(call.clock.now(), limitMs)
  const { signal, done } = call.clock.deadline(deadline)
  try {
    return await work({ deadline, signal })
  } finally {
    done()
  }
}

/** The cluster as the store has it now; `null`: the store did not answer within `retry_timeout`. */
export function freshView(call: ReadingCall): Promise<ClusterView | null> {
  return within(call, call.status.settings.retryTimeoutMs, (budget) => call.control.loadView(budget))
}

/** The settings that a view just read brings, which may be newer than those in force here. */
export function settingsOf(view: ClusterView, { settings }: MemberStatus): ClusterSettings {
  if (!view.config?.valid) return settings
  const { ttlMs, loopWaitMs, retryTimeoutMs } = settings
  const timing = { ttl: ttlMs / 1000, loopWait: loopWaitMs / 1000, retryTimeout: retryTimeoutMs / 1000 }
  return clusterSettings(view.config.document, timing)
}
