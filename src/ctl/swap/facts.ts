/*
 * The facts from which `matriarchctl swap-clusters` decides. A swap is a planned exchange of roles between a primary cluster and its standby cluster.
 */
import type { ClusterView } from '../../cluster/keys/view.ts'
import { readStatusDocument } from '../../cluster/reports/member-status.ts'
import type { ClusterSettings } from '../../cluster/settings/settings.ts'
import { type JsonObject, parseJson } from '../../cluster/text/json.ts'
import { inOneLine } from '../../cluster/text/values.ts'
import { type Lsn, maxLsn, ZERO_LSN } from '../../cluster/wal/lsn.ts'
import type { Timeline } from '../../cluster/wal/timeline.ts'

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
  const status = readStatusDocument(parseJson(body))
  if (!status) return { kind: 'silent', reason: `${member} does not answer with its status` }
  const { xlog, state, timeline = null } = status
  if (!xlog || state !== 'running')
    return { kind: 'down', reason: `PostgreSQL of ${member} is ${inOneLine(state, STATE_SHOWN)}` }
  if ('location' in xlog) return { kind: 'primary', lsn: xlog.location, timeline }
  return {
    kind: 'standby',
    lsn: maxLsn(xlog.received_location, xlog.replayed_location),
    replayedLsn: xlog.replayed_location ?? ZERO_LSN,
    timeline,
    isStreaming: status.replication_state === 'streaming',
    isReplayPaused: xlog.paused,
  }
}
