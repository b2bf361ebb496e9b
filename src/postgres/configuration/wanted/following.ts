/*
 * The recovery settings with which a standby follows its upstream. They always name the latest timeline and no recovery target. The password is in a
 * password file, and never in `primary_conninfo`.
 */
import { slotName } from '../../../cluster/connections/slot-name.ts'
import type { Config } from '../../../config/types.ts'
import type { Upstream } from '../../../ports/upstream.ts'
import { type ConnectionKeywords, parseConninfo, printConninfo } from '../../connection/conninfo.ts'
import { upstreamKeywords } from '../../connection/credentials.ts'
import { isChosenByAgent, STANDBY_DEFAULTS } from '../../core/recovery-names.ts'
import { type Parameters, valueOf, withParameters } from '../../parameters.ts'
import { wrapRestoreCommand } from '../../restore-command/wrapper.ts'
import type { ServerVersion } from '../../version.ts'

export interface RecoverySettings {
  /** The keywords of the connection to the upstream, including the password; `null`: there is no server to stream from. */
  readonly connection: ConnectionKeywords | null
  /** The recovery settings. The password file may move when it is written, so the caller passes its path after that write. */
  settings(passfile: string): Parameters
}

interface Standby {
  readonly config: Config
  readonly recoveryConf: Parameters
  readonly useSlots: boolean
  readonly version: ServerVersion
}

/** These defaults are written explicitly, so that the server's environment cannot change them. */
const LIBPQ_DEFAULTS: ConnectionKeywords = {
  sslmode: 'prefer',
  gssencmode: 'prefer',
  channel_binding: 'prefer',
  sslnegotiation: 'postgres',
}

/** A setting that the agent chooses is written even if it is empty, because an included file may have a value that a restore has left. */
export function recoverySettingsFor(
  upstream: Upstream | null,
  { config, recoveryConf, useSlots, version }: Standby,
): RecoverySettings {
  const remote = upstream?.kind === 'remote' ? upstream.standbyCluster : null
  const member = upstream?.kind === 'member' ? upstream : null
  // On a remote primary the slot is the configured `primary_slot_name`. On a member it is named after this standby, unless that member keeps none.
  const slot = useSlots ? (remote ? remote.primarySlotName : !member?.withoutSlot && config.name) : null
  const login = upstreamKeywords(upstream, config.postgresql.replication, config)
  const connection = login && {
    ...LIBPQ_DEFAULTS,
    ...login,
    application_name: config.name,
    krbsrvname: config.postgresql.krbsrvname ?? '',
    // Of several hosts, only the primary has the slot.
    target_session_attrs: remote?.host?.includes(',') && slot ? 'read-write' : (login['target_session_attrs'] ?? ''),
  }
  const userSettings: Parameters = new Map([...recoveryConf].filter(([name]) => !isChosenByAgent(name)))
  const restore = valueOf(userSettings, 'restore_command')
  const upstreamOrUserValue = (name: string, ofUpstream?: string | null): string | null =>
    ofUpstream || (valueOf(userSettings, name) ?? null)
  const settings = withParameters(userSettings, {
    ...STANDBY_DEFAULTS,
    primary_slot_name: connection && (slot ? slotName(slot) : ''),
    restore_command:
      (remote ?? member)?.restoreCommand || (restore === undefined ? null : wrapRestoreCommand(restore, version)),
    archive_cleanup_command: upstreamOrUserValue('archive_cleanup_command', (remote ?? member)?.archiveCleanupCommand),
    recovery_min_apply_delay: upstreamOrUserValue('recovery_min_apply_delay', remote?.recoveryMinApplyDelay),
  })
  const conninfo = (passfile: string): string =>
    connection ? printConninfo({ ...connection, ...('password' in connection && { passfile }) }, version) : ''
  return { connection, settings: (passfile) => withParameters(settings, { primary_conninfo: conninfo(passfile) }) }
}

/**
 * Whether the server's connection string logs in as the wanted one would. Patroni or a DBA may have written it in another form, or with
 * more keywords, and PostgreSQL 12 would have to restart for a new one.
 */
export function connectsAlike(
  present: string,
  wanted: string,
  password: string | undefined,
  version: ServerVersion,
): boolean {
  if (present === '' || wanted === '') return present === wanted
  const keywords: ConnectionKeywords = { ...LIBPQ_DEFAULTS, port: '5432', ...parseConninfo(present) }
  return Object.entries(parseConninfo(wanted) ?? {}).every(([keyword, value]) => {
    // A password in the string itself is as good as the password file, if it is the right one.
    if (keyword === 'passfile' && 'password' in keywords) return keywords['password'] === password
    // Only slot synchronization (from 17 on) uses `dbname`.
    return keywords[keyword] === value || (keyword === 'dbname' && version < 170000)
  })
}
