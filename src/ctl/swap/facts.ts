/*
 * The facts from which `matriarchctl swap-clusters` decides. A swap is a planned exchange of roles between a primary cluster and its standby cluster.
 */
import type { ClusterView } from '../../cluster/keys/view.ts'
import type { ClusterSettings } from '../../cluster/settings/settings.ts'
import { isObject, type JsonObject, parseJson } from '../../cluster/text/json.ts'
import { inOneLine, textForm } from '../../cluster/text/values.ts'
import { type Lsn, maxLsn, parseLsn, ZERO_LSN } from '../../cluster/wal/lsn.ts'
import { parseTimeline, type Timeline } from '../../cluster/wal/timeline.ts'

/** One of the two clusters of a swap. The source is the primary cluster before the swap, and the target is its standby cluster. */
export interface Side {
  readonly scope: string
  /** The name for messages: the scope, followed by the DCS if both clusters have the same scope. */
  readonly name: string
  readonly view: ClusterView
  readonly document: JsonObject
  readonly settings: ClusterSettings
  readonly leader: Server
  /** The last primary of a demoted source, if it no longer holds the leader lock. */
  readonly formerLeader: Server | null
}

/** Both clusters as their DCSs had them at one moment. */
export interface Sides {
  /** The cluster that is to be the primary cluster. */
  readonly wanted: Side
  readonly other: Side
}

/** What a member reports about its server. The kind is `down` if only the agent runs, and `silent` if nothing answers. */
export type Server =
  | { readonly kind: 'down' | 'silent'; readonly reason: string }
  | { readonly kind: 'primary'; readonly lsn: Lsn; readonly timeline: Timeline | null }
  | {
      readonly kind: 'standby'
      /** The higher of the received and the replayed position. */
      readonly lsn: Lsn
      readonly replayedLsn: Lsn
      readonly timeline: Timeline | null
      readonly isStreaming: boolean
      readonly isReplayPaused: boolean
    }

const STATE_SHOWN = 40

/** Reads the answer of `GET /patroni`. */
export function parseServer(member: string, body: string): Server {
  const status = parseJson(body)
  if (!isObject(status)) return { kind: 'silent', reason: `${member} does not answer with its status` }
  const { xlog, state } = status
  if (!isObject(xlog) || state !== 'running')
    return { kind: 'down', reason: `PostgreSQL of ${member} is ${inOneLine(textForm(state), STATE_SHOWN)}` }
  const timeline = parseTimeline(status['timeline'])
  const written = parseLsn(xlog['location'])
  if (written !== null) return { kind: 'primary', lsn: written, timeline }
  const replayedLsn = parseLsn(xlog['replayed_location']) ?? ZERO_LSN
  return {
    kind: 'standby',
    lsn: maxLsn(parseLsn(xlog['received_location']) ?? ZERO_LSN, replayedLsn),
    replayedLsn,
    timeline,
    isStreaming: status['replication_state'] === 'streaming',
    isReplayPaused: xlog['paused'] === true,
  }
}
