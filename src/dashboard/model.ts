import type { JournalEvent } from '../diagnostics/incidents/events.ts'
import type { Incident } from '../diagnostics/incidents/incident.ts'
import type { RolePeriod, Span } from '../diagnostics/incidents/lanes.ts'
import type { Action } from '../diagnostics/status/advice/actions.ts'
import type { ClusterState } from '../diagnostics/status/state.ts'
import type { Histories } from '../diagnostics/status/views/wal-series.ts'
import type { Activity } from '../ports/activity.ts'

/** The whole state of the dashboard page. `updateModel` replaces it, and the page is rendered again. */
export interface Model {
  readonly state: ClusterState | null
  /** The age of `state`. */
  readonly silentMs: number
  /** Bytes of WAL a second, by member. */
  readonly rates: ReadonlyMap<string, number>
  /** With `open` the API has no authentication, so the page offers no actions. With `read-only` the server accepts no actions from anyone. */
  readonly access: 'open' | 'guarded' | 'read-only'
  /** The member leaves out what may be secret, because this page has not signed in. */
  readonly areDetailsHidden: boolean
  /** The user name of the last sign-in, if the member has refused it. */
  readonly refusedUser: string | null
  /** The incidents that the members' journals show. */
  readonly incidents: readonly Incident[]
  readonly events: readonly JournalEvent[]
  /** Holds the roles over time of the members whose journals were read. */
  readonly lanes: ReadonlyMap<string, readonly RolePeriod[]>
  /** Each member's samples of WAL rate and replication lag. */
  readonly histories: Histories
  /** It is `null` until the user chooses a range. */
  readonly zoom: Zoom | null
  /** Where the pointer is on the time axis, from 0 to 1. */
  readonly cursor: number | null
  /** The action whose dialog is open. */
  readonly asked: ActionDialog | null
  /** It is `null` while the page's section on host and sessions is closed. */
  readonly activity: ShownActivity | null
  /** What is shown beside "Copy summary": a confirmation, or the text itself if it could not be copied. */
  readonly copied: string | null
}

/** The time axis shows the recent past, or an incident. */
export type Zoom = { readonly lastMs: number } | Span

export interface ShownActivity {
  readonly member: string
  /** What that member's host and sessions are busy with. It is `null` until the member has answered, and after a failed request. */
  readonly found: Activity | null
  /** The API has no authentication, so the members show no query texts. */
  readonly hidesQueries: boolean
  readonly needsPassword: boolean
  /** Why the last request for the activity has failed, or an empty text. */
  readonly error: string
}

/** Holds the state of an action's dialog. */
export interface ActionDialog {
  readonly action: Action
  readonly step: 'asked' | 'password' | 'running' | 'done' | 'refused'
  /** The dialog's message: the outcome of the action, or what the user has to enter or correct. */
  readonly answer: string
}

let model: Model = {
  state: null,
  silentMs: 0,
  rates: new Map(),
  access: 'open',
  areDetailsHidden: false,
  refusedUser: null,
  incidents: [],
  events: [],
  lanes: new Map(),
  histories: new Map(),
  zoom: null,
  cursor: null,
  asked: null,
  activity: null,
  copied: null,
}
let show: (model: Model) => void = () => {}

export function currentModel(): Model {
  return model
}

export function isStale({ silentMs }: Pick<Model, 'silentMs'>): boolean {
  return silentMs > 5_000
}

export function updateModel(changes: Partial<Model>): void {
  model = { ...model, ...changes }
  show(model)
}

export function onChange(listener: typeof show): void {
  show = listener
}
