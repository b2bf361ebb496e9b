import type { Stretch } from '../diagnostics/incidents/lanes.ts'
import type { Story } from '../diagnostics/incidents/story.ts'
import type { Action } from '../diagnostics/status/actions.ts'
import type { ClusterState } from '../diagnostics/status/state.ts'
import type { Activity } from '../ports/activity.ts'

/** What the page shows. */
export interface Model {
  readonly state: ClusterState | null
  /** For how long no answer has come; 0: they come. */
  readonly silentMs: number
  /** Bytes of WAL a second, by member. */
  readonly rates: ReadonlyMap<string, number>
  /** How those who act are known here; `open`: by nothing, so the page does not act. */
  readonly access: 'open' | 'guarded'
  readonly stories: readonly Story[]
  readonly lanes: readonly { readonly member: string; readonly lane: readonly Stretch[] }[]
  readonly asked: Asked | null
  /** `null`: that part is closed. */
  readonly activity: ShownActivity | null
  readonly copied: string | null
}

/** What one member and its host do. */
export interface ShownActivity {
  readonly member: string
  readonly found: Activity | null
  /** The members know nobody, and so show no queries. */
  readonly isOpen: boolean
  readonly needsPassword: boolean
  readonly trouble: string
}

/** An action in its dialog. */
export interface Asked {
  readonly action: Action
  readonly step: 'asked' | 'password' | 'running' | 'done' | 'refused'
  readonly answer: string
}

let model: Model = {
  state: null,
  silentMs: 0,
  rates: new Map(),
  access: 'open',
  stories: [],
  lanes: [],
  asked: null,
  activity: null,
  copied: null,
}
let show: (model: Model) => void = () => {}

export function current(): Model {
  return model
}

export function change(changes: Partial<Model>): void {
  model = { ...model, ...changes }
  show(model)
}

export function onChange(listener: typeof show): void {
  show = listener
}
