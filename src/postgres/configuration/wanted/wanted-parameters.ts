import { isAbsolute, join } from 'node:path'
import { slotName } from '../../../cluster/connections/slot-name.ts'
import { parseStandbyNames, STRICT_PLACEHOLDER } from '../../../cluster/connections/standby-names.ts'
import { type Role, roleClass } from '../../../cluster/instance.ts'
import { type ClusterSettings, syncMode } from '../../../cluster/settings/settings.ts'
import { parseBool, parseInteger } from '../../../cluster/text/values.ts'
import type { Config } from '../../../config/types.ts'
import { listeningOf, localAddress } from '../../connection/local-address.ts'
import { isRecoverySetting } from '../../core/recovery-names.ts'
import { type SyncNamesFacts, writtenSyncNames } from '../../core/sync-names.ts'
import { derivedParameters, type Parameters, parametersFrom, valueOf, withParameters } from '../../parameters.ts'
import type { ServerVersion } from '../../version.ts'
import { SYNC_NAMES } from '../files/main-file.ts'
import { librariesIn, printLibraries } from './preload-libraries.ts'

export interface WantedParameters {
  readonly parameters: Parameters
  /** The user's settings for a standby, from `recovery_conf` and from `parameters`. */
  readonly recoveryConf: Parameters
}

interface Member extends SyncNamesFacts {
  readonly config: Config
  readonly version: ServerVersion
}

/** New values by parameter name. `null` removes the parameter. */
type Changes = Record<string, string | null>

/** The rules by which the agent replaces values that the user has configured. Each rule sees the results of the earlier ones. */
const RULES: readonly ((given: Parameters, member: Member) => Changes)[] = [
  (_, { config }) => ({ ...derivedParameters(config), config_file: null }),
  // `hot_standby` is the old name of the level `replica`.
  (given) => (/^hot_standby$/i.test(valueOf(given, 'wal_level') ?? '') ? { wal_level: 'replica' } : {}),
  walRetention,
  accessPaths,
  // `synchronous_standby_names`, which the agent sets itself in the synchronous modes.
  (given, member) => ({ [SYNC_NAMES]: writtenSyncNames(member, valueOf(given, SYNC_NAMES) ?? null) }),
  standbySlots,
  (given, { config }) => (config.citus ? citusParameters(given, config) : {}),
]

/** The parameters that the configuration asks for on this member's server. `planSettings` checks later whether PostgreSQL accepts them. */
export function wantedParameters(member: Member): WantedParameters {
  const { postgresql } = member.config
  const given = [...parametersFrom(postgresql.parameters)]
  const serverParameters: Parameters = new Map(given.filter(([name]) => !isRecoverySetting(name)))
  const recoveryParameters = given.filter(([name]) => isRecoverySetting(name))
  return {
    parameters: RULES.reduce((soFar, rule) => withParameters(soFar, rule(soFar, member)), serverParameters),
    recoveryConf: withModernRecoveryNames(new Map([...parametersFrom(postgresql.recoveryConf), ...recoveryParameters])),
  }
}

/**
 * Converts between `wal_keep_size` and `wal_keep_segments`, because the dynamic configuration outlives a major upgrade. A segment counts as 16
 * MB.
 */
function walRetention(given: Parameters, { version }: Member): Changes {
  const [size, segments] = [valueOf(given, 'wal_keep_size'), valueOf(given, 'wal_keep_segments')]
  return version >= 130000
    ? { wal_keep_segments: null, wal_keep_size: size ?? `${16 * (parseInteger(segments) ?? 8)}MB` }
    : { wal_keep_size: null, wal_keep_segments: segments ?? `${Math.round((parseInteger(size, 'MB') ?? 128) / 16)}` }
}

/** Resolves relative paths of the access files against `config_dir`, because PostgreSQL would look for them in its working directory. */
function accessPaths(given: Parameters, { config }: Member): Changes {
  const changes: Changes = {}
  for (const name of ['hba_file', 'ident_file', 'hosts_file']) {
    const path = valueOf(given, name)
    if (path && !isAbsolute(path)) changes[name] = join(config.postgresql.configDir, path)
  }
  return changes
}

/** Translates recovery settings that were written for PostgreSQL before 12. `standby_mode` has become a signal file. */
export function withModernRecoveryNames(given: Parameters): Parameters {
  const pauses = parseBool(valueOf(given, 'pause_at_recovery_target'))
  const action = pauses === undefined ? null : pauses ? 'pause' : 'promote'
  return withParameters(given, {
    promote_trigger_file: valueOf(given, 'promote_trigger_file') ?? valueOf(given, 'trigger_file') ?? null,
    recovery_target_action: valueOf(given, 'recovery_target_action') ?? action,
    trigger_file: null,
    pause_at_recovery_target: null,
    standby_mode: null,
  })
}

/** What Citus needs, whatever is configured (spec postgres.md 10.2). */
function citusParameters(parameters: Parameters, config: Config): Record<string, string> {
  const libraries = librariesIn(valueOf(parameters, 'shared_preload_libraries') ?? '')
  const connections = parseInteger(valueOf(parameters, 'max_connections')) ?? 100
  // Citus commits distributed transactions in two phases.
  const prepared = parseInteger(valueOf(parameters, 'max_prepared_transactions')) ?? 0
  return {
    shared_preload_libraries: printLibraries([...new Set(['citus', ...libraries])]),
    ...(prepared === 0 ? { max_prepared_transactions: String(2 * connections) } : {}),
    // Citus moves shards by logical replication.
    wal_level: 'logical',
    'citus.local_hostname': ownHost(parameters, config),
  }
}

/** The host by which Citus connects to its own server: the one that the agent uses, or the TCP address if no socket directory is configured. */
function ownHost(parameters: Parameters, config: Config): string {
  const listening = listeningOf(parameters)
  const { superuser, tcp } = localAddress(config, listening, null)
  return listening.unixSocketDirectories === null ? tcp.host : superuser.host
}

export const STANDBY_SLOTS = 'synchronized_standby_slots'

interface SlotsInput {
  readonly config: Pick<Config, 'name'>
  readonly settings: ClusterSettings
  readonly role: Role
  readonly version: ServerVersion
  readonly syncNames: string | null | undefined
}

/**
 * Computes `synchronized_standby_slots` (17 and later): the slots of the standbys that must have WAL before the consumer of a failover slot gets
 * it.
 */
function standbySlots(configured: Parameters, input: SlotsInput): Record<string, string | null> {
  const { config, settings, role, syncNames, version } = input
  if (version < 170000) return {}
  if (settings.managesStandbySlots && settings.useSlots && syncMode(settings) !== 'off') {
    const standbys = roleClass(role) === 'primary' && syncNames ? (parseStandbyNames(syncNames)?.members ?? []) : []
    const slots = standbys.filter((name) => name !== STRICT_PLACEHOLDER).map(slotName)
    return { [STANDBY_SLOTS]: slots.join(',') || null }
  }
  // This member's own slot is removed from `synchronized_standby_slots`. A value for the whole cluster names it too, but a primary has no slot for
  // itself, so consumers would wait for ever.
  const named = valueOf(configured, STANDBY_SLOTS)?.split(',') ?? []
  const others = named.filter((one) => one.trim().replaceAll('"', '').toLowerCase() !== slotName(config.name))
  return others.length < named.length ? { [STANDBY_SLOTS]: others.join(',').trim() || null } : {}
}
