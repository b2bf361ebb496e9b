/** Builds the facts of a cluster of three members, in which n1 leads and n2 reports the status. */
import { version } from '../../../cluster/keys/stored.ts'
import { viewFromKeys } from '../../../cluster/keys/view.ts'
import { clusterSettings, DEFAULT_TIMING } from '../../../cluster/settings/settings.ts'
import type { JsonObject } from '../../../cluster/text/json.ts'
import type { ClusterFacts, SeenMember } from '../facts.ts'
import { readReport } from '../reading/report.ts'

export const NOW = Date.UTC(2030, 4, 1, 3, 14)

export const WAL = 100_000_000
export const leader = (changes: JsonObject = {}, own: JsonObject = {}): JsonObject => ({
  state: 'running',
  role: 'primary',
  xlog: { location: WAL },
  timeline: 4,
  patroni: { version: '5.0.0' },
  dashboard: { now: NOW, holds_lock: true, lease_left_ms: 20_000, store_heard_ms_ago: 400, ...own },
  ...changes,
})
export const replica = (changes: JsonObject = {}, own: JsonObject = {}): JsonObject => ({
  state: 'running',
  role: 'replica',
  xlog: { received_location: WAL, replayed_location: WAL },
  replication_state: 'streaming',
  timeline: 4,
  dashboard: { now: NOW, holds_lock: false, store_heard_ms_ago: 400, ...own },
  ...changes,
})

export interface Scene {
  /** A member with `null` does not answer. */
  readonly members?: Readonly<Record<string, JsonObject | null>>
  readonly keys?: JsonObject
  readonly config?: JsonObject
  readonly facts?: Partial<ClusterFacts>
  readonly fit?: readonly string[]
}

export function factsOf({ members, keys = {}, config = {}, facts = {}, fit = ['n2', 'n3'] }: Scene): ClusterFacts {
  const answers = { n1: leader(), n2: replica(), n3: replica(), ...members }
  const documents: JsonObject = {
    initialize: '7412345678901234567',
    leader: 'n1',
    ...Object.fromEntries(
      Object.keys(answers).map((name) => [
        `members/${name}`,
        { conn_url: `postgres://${name}:5432/`, api_url: `http://${name}:8008/patroni` },
      ]),
    ),
    ...keys,
  }
  const stored = Object.entries(documents).map(
    ([key, value]): [string, Parameters<typeof viewFromKeys>[0] extends ReadonlyMap<string, infer V> ? V : never] => [
      key,
      { text: typeof value === 'string' ? value : JSON.stringify(value), version: version('1'), session: null },
    ],
  )
  const seen = Object.entries(answers).map(([name, document]): SeenMember => {
    const report = document === null ? null : readReport(document)
    return {
      name,
      apiUrl: null,
      report,
      silentBecause: report ? null : 'timed out',
      silentForMs: report ? null : 5_000,
    }
  })
  return {
    at: NOW,
    reporter: 'n2',
    scope: 'orders',
    view: viewFromKeys(new Map(stored)),
    settings: clusterSettings(config, DEFAULT_TIMING),
    storeHeardMsAgo: 400,
    members: seen,
    candidates: fit.map((member) => ({ member, verdict: 'fit' })),
    standbysOf: (...gone) => Object.keys(answers).filter((name) => !gone.includes(name)),
    silentLeaderRole: null,
    ...facts,
  }
}
