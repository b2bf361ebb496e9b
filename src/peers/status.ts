/*
 * Turns another member's answer to `GET /patroni` into the facts that an election needs: whether it is a primary, where
 * its WAL ends, and whether it is stopped or about to start. A Matriarch standby adds the section `vote`, with the
 * proven end of its WAL. Patroni reports only the received and the replayed LSN.
 */
import { parseRole } from '../cluster/instance.ts'
import { isNofailover } from '../cluster/keys/tags.ts'
import { whyFromWrongMember } from '../cluster/reports/answerer.ts'
import { parsePartnerRecord } from '../cluster/reports/partner-record.ts'
import { parseVote } from '../cluster/reports/vote.ts'
import { isObject, type Json, type JsonObject, parseJson } from '../cluster/text/json.ts'
import { isTruthy } from '../cluster/text/values.ts'
import { maxLsn, parseLsn, ZERO_LSN } from '../cluster/wal/lsn.ts'
import { parseTimeline, type Timeline } from '../cluster/wal/timeline.ts'
import { walEnd } from '../cluster/wal/wal-end.ts'
import type { PeerStatus } from '../ports/peers.ts'

/**
 * Reads another member's status document (spec rest-api.md 14.2). The HTTP status says nothing here: a replica answers 503 to
 * some paths. Without a WAL position, which a stopped server does not have, the member counts as not reachable.
 */
export function readPeerStatus(name: string, body: string): PeerStatus {
  const document = parseJson(body)
  const status = statusIn(name, document)
  // If the answer carries another member's name, its vote, its WAL position and its claim to be stopped are ignored. But an election must not
  // overlook a primary, whatever its name.
  const isPrimary = status.kind === 'reachable' && !status.inRecovery
  if (whyFromWrongMember(name, document) !== null) return isPrimary ? status : { kind: 'unreachable', name }
  const record = isObject(document) ? parsePartnerRecord(document['partner_record']) : null
  const heardTimeline = isObject(document) ? heardIn(document) : null
  return {
    ...status,
    ...(record ? { partnerRecord: record } : {}),
    ...(heardTimeline ? { heardTimeline } : {}),
  }
}

/**
 * Reads the timeline that the member has heard of and the DCS lacks, as after a restore of the DCS. A running standby has it in its vote. A member
 * whose server does not answer has no vote, and sends it as `heard_timeline`.
 */
function heardIn(document: JsonObject): Timeline | null {
  return parseVote(document['vote'])?.heardTimeline ?? parseTimeline(document['heard_timeline'])
}

function statusIn(name: string, document: Json | undefined): PeerStatus {
  const unreachable: PeerStatus = { kind: 'unreachable', name }
  if (!isObject(document)) return unreachable
  const wal = document['wal'] ?? document['xlog']
  // In failsafe mode a primary may still run without the DCS, so a member that reports this mode never counts as `stopped`.
  const failsafeActive = isTruthy(document['failsafe_mode_is_active'])
  if (!isObject(wal)) {
    const start = walBeforeStart(document)
    const isSurelyStopped = isStopped(document) && !failsafeActive && start.aboutToStartFrom !== null
    return { ...unreachable, ...(isSurelyStopped ? { stopped: true } : {}), ...start }
  }
  const role = parseRole(document['role'])
  const inRecovery = !(isTruthy(wal['location']) || role === 'primary')
  const tags = document['tags']
  const vote = inRecovery ? parseVote(document['vote']) : null
  if (vote?.walEnd === null) {
    // This standby cannot tell for certain where its WAL ends. So it counts as possibly ahead of the others, like a server that is about to start
    // from an unknown position. The exception is a standby that may lack WAL which it has confirmed (`isIncomplete`), for which waiting is useless.
    const start = vote.isIncomplete ? {} : walBeforeStart({ ...document, wal_on_disk: null })
    return { ...unreachable, unproven: true, ...(failsafeActive ? {} : { stopped: true }), ...start }
  }
  return {
    kind: 'reachable',
    name,
    inRecovery,
    lsn: vote?.walEnd ?? walEnd(inRecovery ? receivedOrReplayed(wal) : ZERO_LSN),
    ...(vote ? { follows: vote.follows } : {}),
    ...(vote?.replayed ? { replayed: vote.replayed } : {}),
    ...(vote?.promotionFailed ? { promotionFailed: true } : {}),
    ...(vote?.seesPrimary ? { seesPrimary: vote.seesPrimary } : {}),
    ...(vote?.replayWaits ? { replayWaits: true } : {}),
    role,
    timeline: parseTimeline(document['timeline']),
    tags: isObject(tags) ? tags : {},
    watchdogFailed: isTruthy(document['watchdog_failed']),
    ...(failsafeActive ? { failsafeActive } : {}),
    ...(document['lacks_standby'] === true ? { lacksStandby: true } : {}),
  }
}

/**
 * Reads where the WAL on disk ends for a member whose server is about to start. A member that is not allowed to take over gets no position, so that
 * no candidate waits for it. `aboutToStartFrom` is `null` if the member has not read its position yet. With `isMeasuring` it comes from the control file,
 * and the real end of the WAL is about to follow.
 */
function walBeforeStart(
  document: JsonObject,
): Pick<Extract<PeerStatus, { kind: 'unreachable' }>, 'aboutToStartFrom' | 'isMeasuring'> {
  const { wal_on_disk: onDisk, tags, watchdog_failed: watchdogFailed } = document
  if (onDisk === undefined || isTruthy(watchdogFailed) || (isObject(tags) && isNofailover(tags))) return {}
  if (onDisk === null) return { aboutToStartFrom: null }
  const lsn = isObject(onDisk) ? parseLsn(onDisk['location']) : null
  if (!isObject(onDisk) || lsn === null) return {}
  const aboutToStartFrom = { lsn, timeline: parseTimeline(onDisk['timeline']) }
  return onDisk['measuring'] === true ? { aboutToStartFrom, isMeasuring: true } : { aboutToStartFrom }
}

/** Whether the server is down, and is not about to come up as a primary either. */
function isStopped({ state, role }: JsonObject): boolean {
  // A demoted server that is still stopping only archives, because its shutdown checkpoint is already written.
  if (state === 'stopping') return role === 'demoted'
  return state === 'stopped' || state === 'crashed' || state === 'creating replica'
}

/** This is all that Patroni reports. After a restart its server may have more WAL on disk than either. */
function receivedOrReplayed(wal: JsonObject) {
  return maxLsn(parseLsn(wal['received_location']), parseLsn(wal['replayed_location']))
}
