import type { Instant } from '../../cluster/time.ts'
import type { RestapiConfig } from '../../config/types.ts'
import type { Clock } from '../../ports/clock.ts'
import type { AgentControl, ReadingControl } from '../../ports/control.ts'
import type { Log } from '../../ports/log.ts'
import type { Allowlist } from '../access/allowlist.ts'
import type { Dashboard } from '../dashboard/survey.ts'
import type { Observations } from '../monitoring/observations.ts'
import type { StatusText } from '../monitoring/status-text.ts'
import type { Connections } from './connections.ts'
import type { HeaderSettings } from './headers.ts'
import type { UnreadAnswers } from './unread.ts'

/** The state of the REST server that all requests share. A reload replaces the configuration as a whole. */
export interface RestServerState {
  readonly version: string
  readonly clock: Clock
  readonly log: Log
  readonly allowlist: Allowlist
  readonly openApi: () => Promise<Buffer | null>
  readonly page: () => Promise<Buffer | null>
  readonly connections: Connections
  /** Tracks the answers that clients have not read yet. */
  readonly unread: UnreadAnswers
  /** The size of all request bodies that are being read. */
  bodyBytes: number
  /** The last read of the members' hosts for a client that this agent did not know. */
  hostsInDcs?: { readonly at: Instant; readonly hosts: Promise<readonly string[]> }
  config: RestapiConfig
  headers: HeaderSettings
  /** If this is set, no connection is kept alive any more. */
  isStopping: boolean
  /** The agent is ending. Only `GET /patroni` is answered, so this member is gone for load balancers and routers. */
  isStatusOnly: boolean
  /** One for each request that waits for something. They are aborted when the server stops. */
  readonly requestAborts: Set<AbortController>
}

/** Adds what the handlers need of the agent. */
export interface Service<Control extends ReadingControl = AgentControl> extends RestServerState {
  readonly control: Control
  readonly observations: Observations
  readonly statusText: StatusText
  readonly dashboard: Dashboard
}
