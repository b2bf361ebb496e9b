import * as v from 'valibot'
import { parseRole } from '../instance.ts'
import { SilenceReport } from '../silences.ts'
import * as s from '../text/schema.ts'
import { Lsn } from '../wal/lsn.ts'
import { Timeline } from '../wal/timeline.ts'
import { ProgressVerdict } from './progress.ts'
import { Vote } from './vote.ts'

export const XlogPrimary = s.lazy(() => s.object({ location: Lsn }))
export const XlogReplica = s.lazy(() =>
  s.object({
    received_location: s.orNull(Lsn),
    replayed_location: s.orNull(Lsn),
    replayed_timestamp: s.orNull(s.text),
    paused: s.flag,
  }),
)

/** A row of `pg_stat_replication`. */
export const ReplicationEntry = s.lazy(() => {
  const text = s.orNull(s.text)
  return s.object({
    usename: text,
    application_name: text,
    client_addr: text,
    state: text,
    sync_state: text,
    sync_priority: s.orNull(s.number),
  })
})

/**
 * The answer of `GET /patroni` and of the health checks, from Matriarch or from Patroni. Its keys are in the order of spec rest-api.md 5.
 * An election reads it by stricter rules of its own (peers/status.ts).
 */
export type StatusDocument = s.Output<typeof StatusDocument>
export const StatusDocument = s.lazy(() => {
  const flag = s.sparse(s.flag)
  const word = s.or(s.text, '')
  const unlessEmpty = <S extends s.Schema>(schema: S) => s.sparse(s.orUndefined(schema))
  return s.object({
    state: s.or(s.text, 'unknown'),
    postmaster_start_time: s.orAbsent(s.text),
    role: s.orNull(s.parsed(s.text, parseRole)),
    server_version: s.orAbsent(s.number),
    /** It is left out if the server did not answer. */
    xlog: s.orAbsent(v.union([XlogPrimary, XlogReplica])),
    sync_standby: s.optionalFlag,
    quorum_standby: s.optionalFlag,
    timeline: s.orAbsent(v.nullable(Timeline)),
    replication_state: unlessEmpty(v.picklist(['streaming', 'in archive recovery'])),
    replication: unlessEmpty(s.goodItems(ReplicationEntry)),
    pause: flag,
    cluster_unlocked: flag,
    failsafe_mode_is_active: flag,
    dcs_last_seen: s.or(s.number, 0),
    tags: s.sparse(s.or(s.jsonObject, {})),
    database_system_identifier: s.orUndefined(s.text),
    pending_restart: flag,
    pending_restart_reason: unlessEmpty(s.jsonObject),
    problems: s.orAbsent(s.json),
    ignored_settings: unlessEmpty(s.text),
    progress: s.orUndefined(ProgressVerdict),
    heartbeat_silences: s.orUndefined(SilenceReport),
    patroni: s.or(s.object({ version: word, scope: word, name: word }), { version: '', scope: '', name: '' }),
    site: s.orUndefined(s.text),
    scheduled_restart: s.orUndefined(s.jsonObject),
    watchdog_failed: flag,
    lacks_standby: flag,
    vote: s.orUndefined(Vote),
    wal_on_disk: s.orUndefined(
      v.nullable(s.object({ location: Lsn, timeline: s.orNull(Timeline), measuring: s.optionalFlag })),
    ),
    heard_timeline: unlessEmpty(Timeline),
    partner_record: s.orUndefined(s.jsonObject),
    clone: s.orUndefined(s.object({ done_bytes: s.number, total_bytes: s.orUndefined(s.number) })),
    logger_queue_size: s.orAbsent(s.number),
    logger_records_lost: unlessEmpty(s.number),
  })
})

/** Reads `null` only for what is no JSON object. */
export const readStatusDocument = s.reader(StatusDocument)
