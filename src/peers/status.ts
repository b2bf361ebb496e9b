/*
 * Turns another member's answer to `GET /patroni` into the facts that an election needs: whether it is a primary, where
 * its WAL ends, and whether it is stopped or about to start. A Matriarch standby adds the section `vote`, with the
 * proven end of its WAL. Patroni reports only the received and the replayed LSN.
 */

import * as v from 'valibot'
import { parseRole } from '../cluster/instance.ts'
import { isNofailover } from '../cluster/keys/tags.ts'
import { whyFromWrongMember } from '../cluster/reports/answerer.ts'
import { parsePartnerRecord } from '../cluster/reports/partner-record.ts'
import { Vote } from '../cluster/reports/vote.ts'
import { type Json, parseJson } from '../cluster/text/json.ts'
import * as s from '../cluster/text/schema.ts'
import { isTruthy } from '../cluster/text/values.ts'
import { Lsn, maxLsn, ZERO_LSN } from '../cluster/wal/lsn.ts'
import { Timeline } from '../cluster/wal/timeline.ts'
import { walEnd } from '../cluster/wal/wal-end.ts'
import type { PeerStatus } from '../ports/peers.ts'

/** Patroni takes any value that is not empty for true. */
const truthy = s.or(s.parsed(s.boolean, isTruthy), false)

/** `xlog` or `wal`. Only a primary has a `location`. */
const WalPositions = s.lazy(() =>
  s.snakeCase({
    isOfPrimary: s.named('location', truthy),
    receivedLocation: s.orNull(Lsn),
    replayedLocation: s.orNull(Lsn),
  }),
)

/** The fields of `GET /patroni` that an election needs. A damaged one costs only itself, so that no primary is overlooked. */
type ElectionFields = s.Output<typeof ElectionFields>
const ElectionFields = s.lazy(() =>
  s.snakeCase({
    state: s.orNull(s.text),
    role: s.orNull(s.parsed(s.text, parseRole)),
    wal: s.orNull(s.json),
    xlog: s.orNull(s.json),
    timeline: s.orNull(Timeline),
    tags: s.or(s.jsonObject, {}),
    watchdogFailed: truthy,
    failsafeActive: s.named('failsafe_mode_is_active', truthy),
    lacksStandby: s.flag,
    vote: s.orNull(Vote),
    /** It is `null` if a start is pending and the member has not read its position yet. */
    walOnDisk: s.orAbsent(
      v.nullable(
        s.snakeCase({
          lsn: s.named('location', Lsn),
          timeline: s.orNull(Timeline),
          isMeasuring: s.named('measuring', s.flag),
        }),
      ),
    ),
    /** A member whose server does not answer has no vote, and sends this in its place. */
    heardTimeline: s.orNull(Timeline),
    partnerRecord: s.orNull(s.parsed(s.jsonObject, parsePartnerRecord)),
  }),
)

/** As `peerStatusOf`, for a document that is not parsed yet. */
export function readPeerStatus(name: string, body: string): PeerStatus {
  return peerStatusOf(name, parseJson(body))
}

/**
 * Reads another member's status document (spec rest-api.md 14.2). The HTTP status says nothing here: a replica answers 503 to
 * some paths. Without a WAL position, which a stopped server does not have, the member counts as not reachable.
 */
export function peerStatusOf(name: string, document: Json | undefined): PeerStatus {
  const fields = s.readFields(ElectionFields, document)
  const status = serverStatus(name, fields)
  // If the answer carries another member's name, its vote, its WAL position and its claim to be stopped are ignored. But an election must not
  // overlook a primary, whatever its name.
  const isPrimary = status.kind === 'reachable' && !status.inRecovery
  if (whyFromWrongMember(name, document) !== null) return isPrimary ? status : { kind: 'unreachable', name }
  const { partnerRecord } = fields
  const heardTimeline = fields.vote?.heardTimeline ?? fields.heardTimeline
  return { ...status, ...(partnerRecord && { partnerRecord }), ...(heardTimeline && { heardTimeline }) }
}

function serverStatus(name: string, fields: ElectionFields): PeerStatus {
  const { role, timeline, tags, watchdogFailed, failsafeActive, lacksStandby } = fields
  const wal = s.read(WalPositions, fields.wal ?? fields.xlog)
  // In failsafe mode a primary may still run without the DCS, so a member that reports this mode never counts as `stopped`.
  if (!wal) {
    const start = pendingStart(fields)
    const isSurelyStopped = isStopped(fields) && !failsafeActive && start.aboutToStartFrom !== null
    return { kind: 'unreachable', name, ...(isSurelyStopped && { stopped: true }), ...start }
  }
  const inRecovery = !wal.isOfPrimary && role !== 'primary'
  const vote = inRecovery ? fields.vote : null
  if (vote?.walEnd === null) {
    // This standby cannot tell for certain where its WAL ends. So it counts as possibly ahead of the others, like a server that is about to start
    // from an unknown position. The exception is a standby that may lack WAL which it has confirmed, for which waiting is useless.
    const start = vote.isIncomplete ? {} : pendingStart({ ...fields, walOnDisk: null })
    return { kind: 'unreachable', name, unproven: true, ...(!failsafeActive && { stopped: true }), ...start }
  }
  // This is all that Patroni reports. After a restart its server may have more WAL on disk than either.
  const reportedLsn = maxLsn(wal.receivedLocation, wal.replayedLocation)
  return {
    kind: 'reachable',
    name,
    inRecovery,
    lsn: vote?.walEnd ?? walEnd(inRecovery ? reportedLsn : ZERO_LSN),
    ...(vote ? { follows: vote.follows } : {}),
    ...(vote?.replayed ? { replayed: vote.replayed } : {}),
    ...(vote?.promotionFailed ? { promotionFailed: true } : {}),
    ...(vote?.seesPrimary ? { seesPrimary: vote.seesPrimary } : {}),
    ...(vote?.replayWaits ? { replayWaits: true } : {}),
    role,
    timeline,
    tags,
    watchdogFailed,
    ...(failsafeActive ? { failsafeActive } : {}),
    ...(lacksStandby ? { lacksStandby } : {}),
  }
}

type PendingStart = Pick<Extract<PeerStatus, { kind: 'unreachable' }>, 'aboutToStartFrom' | 'isMeasuring'>

/** A member that is not allowed to take over gets no position, so that no candidate waits for it. */
function pendingStart({ walOnDisk, tags, watchdogFailed }: ElectionFields): PendingStart {
  if (walOnDisk === undefined || watchdogFailed || isNofailover(tags)) return {}
  if (walOnDisk === null) return { aboutToStartFrom: null }
  const { isMeasuring, ...aboutToStartFrom } = walOnDisk
  return isMeasuring ? { aboutToStartFrom, isMeasuring } : { aboutToStartFrom }
}

/** Whether the server is down, and is not about to come up as a primary either. */
function isStopped({ state, role }: ElectionFields): boolean {
  // A demoted server that is still stopping only archives, because its shutdown checkpoint is already written.
  if (state === 'stopping') return role === 'demoted'
  return state === 'stopped' || state === 'crashed' || state === 'creating replica'
}
