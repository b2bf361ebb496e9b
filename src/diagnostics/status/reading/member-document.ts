/**
 * A member's answer to `GET /dashboard/member`: its status document, to which a Matriarch agent adds the part `dashboard`. Patroni answers with the
 * status alone. Positions and sizes are in bytes.
 */
import * as v from 'valibot'
import { RehearsedLogins } from '../../../cluster/reports/rehearsal.ts'
import { Vote } from '../../../cluster/reports/vote.ts'
import { RunningWork } from '../../../cluster/reports/work-progress.ts'
import { SilenceReport } from '../../../cluster/silences.ts'
import * as s from '../../../cluster/text/schema.ts'
import { DivergedWal } from '../../../cluster/wal/diverged-wal.ts'
import { RecoveryWindow } from '../../../cluster/wal/recovery-window.ts'
import { readOtherSiteReport } from '../sites/other-site-report.ts'
import { ARCHIVE_STATES } from './database.ts'

const text = s.line(1000, s.nonEmptyText)
const textOrNull = s.orNull(text)
const numberOrNull = s.orNull(s.finite)
const list = <S extends s.Schema>(item: S) => s.atMost(1000, s.listOf(item))

export type MemberDocument = s.Output<typeof MemberDocument>
export const MemberDocument = s.lazy(() =>
  s.snakeCase({
    state: text,
    role: s.or(text, 'unknown'),
    patroni: s.orNull(s.object({ version: textOrNull })),
    serverVersion: numberOrNull,
    timeline: numberOrNull,
    wal: s.orNull(WalPositions),
    xlog: s.orNull(WalPositions),
    replicationState: textOrNull,
    /** The rows of `pg_stat_replication`. */
    replication: list(s.snakeCase({ applicationName: textOrNull, state: textOrNull, syncState: text })),
    vote: s.orNull(Vote),
    progress: s.orAbsent(s.json),
    problems: s.orAbsent(s.json),
    ignoredSettings: textOrNull,
    heartbeatSilences: s.orNull(SilenceReport),
    failsafeModeIsActive: s.flag,
    watchdogFailed: s.flag,
    pendingRestartReason: s.mapOf(s.or(s.jsonObject, {})),
    scheduledRestart: s.orNull(s.object({ schedule: text })),
    clone: s.orNull(s.snakeCase({ doneBytes: s.finite, totalBytes: numberOrNull })),
    dashboard: s.orNull(s.jsonObject),
  }),
)

/** Only a primary reports `location`, and only a standby the other fields. A server that does not answer has no such section. */
const WalPositions = s.lazy(() =>
  s.snakeCase({
    location: numberOrNull,
    receivedLocation: numberOrNull,
    replayedLocation: numberOrNull,
    paused: s.flag,
  }),
)

export type DashboardPart = s.Output<typeof DashboardPart>
export const DashboardPart = s.lazy(() =>
  s.snakeCase({
    /** The member's clock, in milliseconds since 1970. */
    wallMs: s.named('now', numberOrNull),
    /** Whether its lease is valid by its own clock. */
    holdsLock: s.orNull(s.boolean),
    /** The rest of its lease on the leader lock. */
    leaseLeftMs: numberOrNull,
    /** The time since its agent last read the DCS. */
    storeHeardMsAgo: numberOrNull,
    /** The agent's probe of the DCS gets no answer. The probe runs every second while a user is watching the cluster's status. */
    isStoreSilent: s.named('store_silent', s.flag),
    /** The agent's current long action, such as a copy. */
    action: textOrNull,
    wait: s.orNull(ReportedWait),
    /** The address from which it gets WAL. */
    upstream: textOrNull,
    /** For how long no commit has completed, counted from the first status request that saw the wait. */
    stuckMs: numberOrNull,
    stuckOn: s.or(v.picklist(['disk', 'standby']), 'disk'),
    /** Its postmaster was stopped by a signal. */
    isSuspended: s.named('suspended', s.flag),
    /** The cluster takes no clients, because the other cluster of a logical upgrade serves them. */
    isClosed: s.named('closed', s.flag),
    divergedWal: s.listOf(DivergedWal),
    /** Replay waits for `recovery_min_apply_delay`. */
    replayDelayed: s.flag,
    /** For how long it has had neither a stream nor new WAL. Only members of a standby cluster report this. */
    withoutWalMs: numberOrNull,
    /** The ports of other members that it cannot reach. */
    unreachedPorts: list(s.object({ member: text, port: v.picklist(['rest', 'postgres']) })),
    /** Its test logins to each possible leader. */
    logins: s.named('replication_logins', s.orNull(RehearsedLogins)),
    /** It has not checked its libraries and collation versions since its agent started. */
    isCheckupPending: s.named('checkup_pending', s.flag),
    /** Its agent was told to end, and still answers while the poolers pause their clients. */
    isAgentStopping: s.named('agent_stopping', s.flag),
    /** Only the leader sends this. It is `null` if the setting is off there. */
    fastFailover: s.orAbsent(s.json),
    /** It is sent only while commits may wait for a standby. */
    commitSettings: s.orNull(CommitSettings),
    /** Only a leader that has checked the backup repository reports this. */
    recoveryWindow: s.orNull(RecoveryWindow),
    backups: s.orNull(s.snakeCase({ ageSeconds: numberOrNull })),
    /** The routers that are connected to it. */
    routers: s.orNull(s.atMost(1000, s.goodItems(s.line(1000)))),
    /** Its round trip to each other member, by name. */
    roundTripsMs: s.mapOf(s.nonNegative),
    /** `null` if the member does not warm its cache. */
    warmth: s.orNull(s.object({ ratio: numberOrNull, obstacle: textOrNull })),
    /** Only the leader of a cluster with `partner_site` reports this. */
    otherSite: s.orNull(s.parsed(s.json, readOtherSiteReport)),
    /** The file that the logging collector of its PostgreSQL writes. */
    serverLog: textOrNull,
    sizeBytes: numberOrNull,
    archive: s.orNull(v.picklist(ARCHIVE_STATES)),
    /** What the log of a standby that does not stream says about that. */
    streamError: s.orNull(StreamError),
    /** Long operations in progress, such as a backup or a copy. */
    work: list(RunningWork),
    slots: list(Slot),
    disks: list(Disk),
  }),
)

/** What keeps a member from taking the free lock, or from being promoted. */
export type ReportedWait = s.Output<typeof ReportedWait>
const ReportedWait = s.lazy(() =>
  s.snakeCase({
    name: text,
    because: text,
    /** `null`: the wait has no limit. */
    leftMs: numberOrNull,
    /** What follows at the limit, or why there is none. */
    outlook: text,
  }),
)

const CommitSettings = s.lazy(() =>
  s.snakeCase({
    fsync: s.orNull(s.boolean),
    standbyNames: s.named('synchronous_standby_names', s.or(text, '')),
    standbyNamesSource: s.orAbsent(text),
    localCommitSources: list(s.line(1000)),
    commitWait: s.orAbsent(
      s.snakeCase({
        isLoaded: s.named('loaded', s.flag),
        overriddenBy: list(s.line(1000)),
        olderSessions: s.or(s.finite, 0),
      }),
    ),
    applyDelayMs: s.orAbsent(s.finite),
  }),
)

const StreamError = s.lazy(() =>
  v.union([
    s.object({ kind: s.or(v.literal('logged'), 'logged'), text }),
    s.object({ kind: s.or(v.literal('unreadable'), 'unreadable'), reason: text }),
    s.object({ kind: v.literal('none') }),
  ]),
)

const Slot = s.lazy(() =>
  s.snakeCase({
    name: text,
    isActive: s.named('active', s.flag),
    /** The WAL that the server retains for the slot. */
    heldBytes: numberOrNull,
    /** `reserved`, `extended`, `unreserved` or `lost`. It is `null` before PostgreSQL 13. */
    walStatus: textOrNull,
  }),
)

const Disk = s.lazy(() =>
  v.pipe(
    s.snakeCase({
      /** What the disk holds. */
      of: text,
      freeBytes: s.finite,
      totalBytes: s.finite,
      /** The time until the disk is full at the current rate, or `null` if that is not soon. */
      fullInMs: numberOrNull,
      /** What retains the WAL that is filling the disk. */
      retainedBy: textOrNull,
      retainedBytes: numberOrNull,
      /** The space that is used outside the data directory. It is measured only while the disk is nearly full. */
      otherBytes: s.orAbsent(s.finite),
    }),
    v.transform(({ retainedBy: by, retainedBytes: bytes, ...disk }) => ({
      ...disk,
      ...(by !== null && bytes !== null && { retained: { by, bytes } }),
    })),
  ),
)
