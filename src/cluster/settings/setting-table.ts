import { AGENT_GRACE_MS, isPeerLeaseMs, isShortTimeout, PEER_LEASE_MS } from '../keys/peer-lease.ts'
import { isRouterName } from '../reports/routing.ts'
import { isObject, type Json, type JsonObject } from '../text/json.ts'
import { isTruthy, parseBool, parseInteger, parseReal, shortForm, textForm } from '../text/values.ts'
import { BACKUP_SETTINGS } from './backup-plan.ts'
import { BOOLEAN, integerKind, type Kind, MAPPING, optional, pureTable, type Setting, setting } from './setting.ts'
import { CROSS_SITE_MODES, type CrossSiteMode, parseCrossSiteMode } from './sites.ts'

/**
 * The table of dynamic settings. The agent's parser (`settings.ts`), `--validate-config`, `edit-config`, the REST API, the JSON Schema and
 * docs/configuration.md all read it: a new setting needs only a row here, and the code that uses it.
 *
 * A row has a `Kind`, which parses the value, a default, and the manual's text (`meaning`). It may also have:
 * - `isOurs`: Patroni lacks the setting, so the REST API may refuse an invalid value.
 * - `instead`: what applies in place of an invalid value, if not the default.
 * - `inFile`: the check of `--validate-config` under `bootstrap.dcs`.
 * - `validates`: normally an empty value (0, false, '') or `null` counts as unset. With `'empty'` the former is checked too, and with `'null'` both
 *   are.
 *
 * A `Kind` may have `fits`, which validation uses instead of `parse`. `optional` makes a row without a default. `pureTable` lets the bundler drop a
 * table that a program does not read.
 */

type SyncMode = 'off' | 'on' | 'quorum'

/** The lowest timings of a member without a lease guard. With one, `MINIMUM_GUARDED_TIMING` in `settings.ts` applies. */
export const LEAST_SECONDS = { ttl: 20, loopWait: 1, retryTimeout: 3 } as const
/**
 * The lowest ordinary `primary_stall_timeout`, in seconds. It is this high because storage snapshots and migrations of virtual machines stall a
 * healthy primary for several seconds.
 */
export const MINIMUM_STALL_TIMEOUT = 20
const MINIMUM_QUICK_STALL_TIMEOUT = 5
/** This is 68 years. No DCS accepts a longer lease. */
const SECONDS_MAX = 2 ** 31 - 1
/** The highest limit for holding clients in a pooler, because no client would wait for longer than a minute. */
const HOLD_LIMIT_MAX_S = 60

const SECONDS = integerKind('a whole number of seconds')
const BYTES = integerKind('a whole number of bytes, without a unit')
const NUMBER = integerKind('a whole number')

/** Parses like Python's int(): it accepts whole numbers and their decimal text, and truncates a fraction. */
const TIMING: Kind<number> = {
  ...SECONDS,
  parse: (value) => {
    if (typeof value === 'boolean') return value ? 1 : 0
    const isText = typeof value === 'string' && /^\s*[-+]?\d+\s*$/.test(value)
    const number = isText ? Number(value) : typeof value === 'number' ? Math.trunc(value) : Number.NaN
    return Math.abs(number) <= SECONDS_MAX ? number : undefined
  },
}

/** A `Kind` for a time in seconds that `accepts` allows. `expected` is the text for an error, and `type` the JSON Schema type. */
const seconds = (expected: string, type: string, accepts: (given: number) => boolean): Kind<number> => ({
  parse: (value) => {
    const given = parseReal(value, 's')
    return given !== undefined && accepts(given) ? given : undefined
  },
  expected,
  schema: { type },
})

const STALL_TIMEOUT = seconds(
  `a whole number of seconds, at least ${MINIMUM_STALL_TIMEOUT} (${MINIMUM_QUICK_STALL_TIMEOUT} with fast_failover and synchronous_mode), or 0 to only report stalls`,
  'integer',
  (given) => Number.isInteger(given) && (given === 0 || (given >= MINIMUM_QUICK_STALL_TIMEOUT && given <= SECONDS_MAX)),
)

const RAFT_STALL_TIMEOUT = seconds(
  `a whole number of seconds, at least ${MINIMUM_STALL_TIMEOUT}, or 0 to leave it to primary_stall_timeout`,
  'integer',
  (given) => Number.isInteger(given) && (given === 0 || (given >= MINIMUM_STALL_TIMEOUT && given <= SECONDS_MAX)),
)

/**
 * @returns `primary_stall_timeout`, or `undefined` if it is unset, invalid, or shorter than the other settings allow; 0 means that stalls are only
 * reported
 */
export function stallTimeout(document: JsonObject): number | undefined {
  const given = STALL_TIMEOUT.parse(document['primary_stall_timeout'])
  if (!given || given >= MINIMUM_STALL_TIMEOUT) return given
  // A shorter timeout needs two settings: fast failover, by which the operator has accepted a failover after a short stall, and a synchronous
  // mode, in which that failover loses no commit.
  const isSynchronous = SETTINGS.synchronous_mode.read(document['synchronous_mode']) !== 'off'
  return isSynchronous && SETTINGS.fast_failover.read(document['fast_failover']) ? given : undefined
}

const PEER_LEASE = seconds('a number of seconds from 1 to 10 (from 0.5 with synchronous_mode)', 'number', (given) =>
  isPeerLeaseMs(Math.round(given * 1000)),
)

/** @returns `fast_failover_timeout`, or `undefined` if it is unset, invalid, or below 1 s without a synchronous mode */
export function peerLeaseTimeout(document: JsonObject): number | undefined {
  const given = PEER_LEASE.parse(document['fast_failover_timeout'])
  if (given === undefined || !isShortTimeout(Math.round(given * 1000))) return given
  return SETTINGS.synchronous_mode.read(document['synchronous_mode']) === 'off' ? undefined : given
}

const AGENT_GRACE = seconds(
  `a number of seconds from 0 to ${AGENT_GRACE_MS.max / 1000}`,
  'number',
  (given) => given >= 0 && given * 1000 <= AGENT_GRACE_MS.max,
)

const HOLD_LIMIT = seconds(
  `a number of seconds from 0 to ${HOLD_LIMIT_MAX_S}`,
  'number',
  (given) => given >= 0 && given <= HOLD_LIMIT_MAX_S,
)

/** Eight WAL segments of the usual size. Each member checks the value against its own disk too. */
const LEAST_WAL_SPACE = 128 * 2 ** 20
const WAL_SPACE: Kind<number> = {
  ...integerKind('a size of at least 128MB, such as 20GB', 'B'),
  parse: (value) => {
    const bytes = parseInteger(value, 'B')
    return bytes !== undefined && bytes >= LEAST_WAL_SPACE ? bytes : undefined
  },
}

const SYNC_MODE: Kind<SyncMode> = {
  parse: (value) => {
    if (textForm(value).toLowerCase() === 'quorum') return 'quorum'
    const isOn = parseBool(value)
    return isOn === undefined ? undefined : isOn ? 'on' : 'off'
  },
  expected: 'on, off or quorum',
  schema: {},
}

const ORIGINS = ['new', 'converted', 'chosen', 'requested', 'adopted'] as const
const SYNC_DEFAULT: Kind<(typeof ORIGINS)[number]> = {
  parse: (value) => ORIGINS.find((one) => one === value),
  expected: `one of ${ORIGINS.join(', ')}`,
  schema: { type: 'string' },
}

const ADDRESSES: Kind<readonly string[]> = {
  parse: (value) => (Array.isArray(value) && value.every((one) => typeof one === 'string') ? value : undefined),
  expected: 'a list of addresses',
  schema: { type: 'array', items: { type: 'string' } },
}

const MEMBERS: Kind<readonly string[]> = { ...ADDRESSES, expected: 'a list of names of members' }

const CROSS_SITE: Kind<CrossSiteMode> = {
  parse: parseCrossSiteMode,
  expected: `one of ${CROSS_SITE_MODES.join(', ')}`,
  schema: { type: 'string' },
}

const ZONES: Kind<JsonObject> = {
  parse: (value) => (isObject(value) ? value : undefined),
  fits: (value) => isObject(value) && Object.values(value).every((zone) => zone === null || typeof zone === 'string'),
  expected: 'a dictionary (site: zone)',
  schema: { type: 'object' },
}

const items = (value: Json | undefined): readonly Json[] | undefined =>
  Array.isArray(value) ? (value as readonly Json[]) : undefined

const MAPPINGS: Kind<readonly JsonObject[]> = {
  parse: (value) => items(value)?.filter(isObject),
  fits: (value) => items(value)?.every(isObject) ?? false,
  expected: 'a list of dictionaries',
  schema: { type: 'array', items: { type: 'object' } },
}

/** A text that is no valid router name stays in the list. That router is then reported as missing, which shows the mistake. */
const ROUTERS: Kind<readonly string[]> = {
  parse: (value) => items(value)?.filter((one) => typeof one === 'string'),
  fits: (value) => items(value)?.every((one) => typeof one === 'string' && isRouterName(one)) ?? false,
  expected: 'a list of names of routers',
  schema: { type: 'array', items: { type: 'string' } },
}

/** An `instead` text, for a setting whose invalid value does not bring back the default. */
export const LAST_GOOD = 'the last good value stays in force'
const KEEPS_LAST_GOOD = { instead: LAST_GOOD, validates: 'null' } as const
const NO_SLOTS = 'there are none'
/** An `inFile` check for a whole number that is at least `least`. */
const atLeast = (least: number) => ({ kind: 'whole', least }) as const

/** The settings at the top level of the dynamic configuration. `--validate-config` reports in this order. */
export const SETTINGS = /* @__PURE__ */ pureTable(() => ({
  ttl: setting(TIMING, 30, {
    meaning: 'Lifetime of the leader lock, in seconds: at least 20, or 5 with the lease guard.',
    inFile: atLeast(LEAST_SECONDS.ttl),
    ...KEEPS_LAST_GOOD,
  }),
  loop_wait: setting(TIMING, 10, {
    meaning: 'Maximum interval between HA cycles, in seconds.',
    inFile: atLeast(LEAST_SECONDS.loopWait),
    ...KEEPS_LAST_GOOD,
  }),
  retry_timeout: setting(TIMING, 10, {
    meaning: 'Timeout of DCS and PostgreSQL operations, including retries, in seconds.',
    inFile: atLeast(LEAST_SECONDS.retryTimeout),
    ...KEEPS_LAST_GOOD,
  }),
  maximum_lag_on_failover: setting(BYTES, 1_048_576, {
    meaning: 'Maximum replication lag of a failover candidate, in bytes.',
    inFile: atLeast(0),
  }),
  check_unconfirmed_lag: setting(BOOLEAN, false, {
    meaning:
      'In synchronous modes, `maximum_lag_on_failover` also counts WAL that no standby has confirmed. For clients that commit with `synchronous_commit` `local` or `off`.',
    isOurs: true,
  }),
  restore_command_timeout: setting(SECONDS, 3, {
    meaning:
      'Seconds that `restore_command` may hold up a standby or a promotion without delivering WAL; then the archive is skipped. 0: no limit.',
    inFile: atLeast(0),
    isOurs: true,
  }),
  maximum_lag_on_syncnode: setting(BYTES, -1, {
    meaning: 'Replication lag, in bytes, above which a synchronous standby is replaced; 0 or less: never.',
    inFile: atLeast(-1),
  }),
  member_slots_ttl: setting(integerKind('a time, such as 30min', 's'), '30min', {
    meaning: 'Slot retention for an absent member; seconds, or with a unit.',
    inFile: { ...atLeast(0), unit: 's' },
  }),
  give_up_member_slots: setting(BOOLEAN, true, {
    meaning: 'Before WAL fills a disk, the agent stops retaining WAL for members that make no progress.',
    isOurs: true,
  }),
  min_free_wal_space: optional(WAL_SPACE, {
    meaning:
      'Free space for WAL below which the agent stops retaining WAL for slots, and forces checkpoints; from `128MB` to half of the disk. Default: 10 % of the disk, at least 8 WAL segments.',
    validates: 'empty',
    isOurs: true,
  }),
  max_timelines_history: setting(NUMBER, 0, { meaning: 'Timeline history entries kept in the DCS; 0: all.' }),
  check_timeline: setting(BOOLEAN, false, { meaning: 'A replica on an older timeline does not become primary.' }),
  primary_start_timeout: setting(SECONDS, 300, {
    meaning: 'Seconds that a crashed primary may take to start before another takes over.',
    inFile: atLeast(0),
  }),
  master_start_timeout: optional(SECONDS, { meaning: 'Older spelling of `primary_start_timeout`.' }),
  primary_stall_timeout: optional(
    { ...STALL_TIMEOUT, fits: (_, document): boolean => stallTimeout(document) !== undefined },
    {
      meaning:
        'Seconds that a running primary may make no progress before it fails over; at least 20, or 0 to only report. With `fast_failover` and `synchronous_mode`, a hung disk may get as little as 5. Default: the greater of `ttl` and 20, or of `ttl` and an explicit `primary_start_timeout`.',
      // `off` must be reported as invalid. If it silently counted as unset, the default would apply and a stalled primary would still fail over.
      validates: 'empty',
      isOurs: true,
    },
  ),
  raft_stall_timeout: optional(RAFT_STALL_TIMEOUT, {
    meaning:
      'Seconds after which a stalled primary fails over at the latest if its log of the built-in Raft fails too, even if `primary_stall_timeout` is longer or 0; at least 20, or 0 to leave that to `primary_stall_timeout`. Default: the greater of `ttl` and 20.',
    validates: 'empty',
    isOurs: true,
  }),
  primary_stop_timeout: setting(SECONDS, 0, {
    meaning:
      'Seconds that a primary may take to stop, in synchronous mode; then it is killed; 0: as long as it makes progress.',
    inFile: atLeast(0),
  }),
  master_stop_timeout: optional(SECONDS, { meaning: 'Older spelling of `primary_stop_timeout`.' }),
  primary_race_backoff: setting(SECONDS, 0, {
    meaning: 'Seconds that replicas delay the leader race while WAL still arrives.',
  }),
  synchronous_node_count: setting(NUMBER, 1, { meaning: 'Number of synchronous standbys.', inFile: atLeast(1) }),
  synchronous_mode: setting(SYNC_MODE, false, {
    meaning: 'Synchronous replication: `on` waits for chosen standbys, `quorum` for any `synchronous_node_count`.',
    instead: 'it is off',
    inFile: { kind: 'boolean-or', word: 'quorum' },
  }),
  synchronous_mode_strict: setting(BOOLEAN, false, {
    meaning: 'Commits block while no synchronous standby is available.',
    inFile: { kind: 'boolean' },
  }),
  synchronous_default: optional(SYNC_DEFAULT, {
    meaning:
      'Matriarch keeps here whether you have named `synchronous_mode` (`chosen`), or it is the default. Leave it as it is.',
    isOurs: true,
  }),
  strict_mode_suspended: setting(BOOLEAN, false, {
    meaning:
      'Set by `matriarchctl recover`, `restore --suspend-strict-mode` and an in-place upgrade. Strict mode is off until a standby has caught up; the leader then removes this key.',
    isOurs: true,
  }),
  recovered_at: setting(NUMBER, 0, {
    meaning: 'Set by `matriarchctl recover`, in seconds since 1970. Routers avoid members with a lower value.',
    isOurs: true,
  }),
  recovered_timeline: setting(NUMBER, 0, {
    meaning:
      "Set by `matriarchctl recover`: the survivor's timeline. `raft add` takes back no old host with a later one.",
    isOurs: true,
  }),
  expect_redundancy: optional(BOOLEAN, {
    meaning:
      'Whether `status` warns that one loss can stop writes in a cluster of fewer than three hosts. `matriarchctl member` sets it when the third host leaves.',
    isOurs: true,
  }),
  joining_hosts: setting(ADDRESSES, [], {
    meaning: 'Set by `matriarchctl member`. `status` reports these addresses while they are not in the Raft group.',
    isOurs: true,
  }),
  removed_members: setting(MEMBERS, [], {
    meaning: 'Set by the operator. These members are not reported as lost.',
    isOurs: true,
  }),
  synchronous_cross_site: setting(CROSS_SITE, 'any', {
    meaning: `The sites of synchronous standbys: ${CROSS_SITE_MODES.join(', ')}.`,
    inFile: { kind: 'text' },
    isOurs: true,
  }),
  site_zones: setting(
    ZONES,
    {},
    {
      meaning:
        'The zone of each site. `prefer_remote` chooses standbys in other zones first. The operator sets it for nodes.',
      isOurs: true,
    },
  ),
  failsafe_mode: setting(BOOLEAN, false, {
    meaning: 'During a DCS outage the primary keeps running while all members consent.',
  }),
  fast_failover: setting(BOOLEAN, false, {
    meaning: 'The replicas replace a lost primary after `fast_failover_timeout` instead of `ttl`.',
    isOurs: true,
  }),
  fast_failover_timeout: setting(
    { ...PEER_LEASE, fits: (_, document): boolean => peerLeaseTimeout(document) !== undefined },
    PEER_LEASE_MS.default / 1000,
    {
      meaning:
        'Seconds without a heartbeat after which the replicas revoke the leader lock, from 1 to 10, or from 0.5 with `synchronous_mode`.',
      validates: 'empty',
      isOurs: true,
    },
  ),
  fast_failover_agent_grace: setting(AGENT_GRACE, 0, {
    meaning: 'Seconds for which stalled or crashed agents cause no fast failover while their hosts run, up to 30.',
    validates: 'empty',
    isOurs: true,
  }),
  rebuild_replicas: setting(BOOLEAN, false, {
    meaning: 'A replica whose WAL is gone is reinitialized, if that destroys no commit.',
    isOurs: true,
  }),
  warm_standbys: setting(BOOLEAN, false, {
    meaning: "Members that could take over keep the primary's hot blocks in their page cache.",
    isOurs: true,
  }),
  pause: setting(BOOLEAN, false, { meaning: 'Maintenance mode, without automatic failover: `matriarchctl pause`.' }),
  slots: setting(
    MAPPING,
    {},
    {
      meaning: 'Replication slots that are kept through a failover: name to attributes.',
      instead: NO_SLOTS,
    },
  ),
  permanent_slots: optional(MAPPING, { meaning: 'Another spelling of `slots`.', instead: NO_SLOTS }),
  permanent_replication_slots: optional(MAPPING, { meaning: 'Another spelling of `slots`.', instead: NO_SLOTS }),
  acknowledged_slot_gaps: setting(
    MAPPING,
    {},
    {
      meaning: 'Slot name to the LSN of a gap that is accepted.',
      instead: 'no gap is acknowledged',
      isOurs: true,
    },
  ),
  manage_synchronized_standby_slots: setting(BOOLEAN, false, {
    meaning: 'In synchronous mode `synchronized_standby_slots` names the synchronous standbys; PostgreSQL 17+.',
    isOurs: true,
  }),
  ignore_slots: setting(MAPPINGS, [], {
    meaning: 'Slots that are left alone: a list of mappings with `name`, `type`, `database`, `plugin`.',
    instead: 'what is none is ignored',
  }),
}))

export const ROUTING_SETTINGS = /* @__PURE__ */ pureTable(() => ({
  hold_limit: setting(HOLD_LIMIT, 5, {
    meaning:
      'Seconds that a primary waits before a planned stop until poolers with `matriarch router` hold their clients.',
  }),
  max_lag: setting(integerKind('a number of bytes, such as 10MB', 'B'), '10MB', {
    meaning: 'Maximum replication lag of a standby that serves readers, such as `10MB`.',
  }),
  required: setting(ROUTERS, [], {
    meaning: 'Routers that must hold their clients before a switchover or primary restart.',
    instead: 'what is no text is ignored',
  }),
}))

/** The other keys of this section are those of a member's file: see `src/config/sections/section-postgresql.ts`. */
export const POSTGRESQL_SETTINGS = /* @__PURE__ */ pureTable(() => ({
  use_slots: setting(BOOLEAN, true, { meaning: 'Standbys have replication slots.', inFile: { kind: 'boolean' } }),
}))

/** The part of a row that validation needs. */
type SettingRule = Omit<Setting, 'meaning' | 'schema'>
type Rules = readonly (readonly [dotted: string, rule: SettingRule])[]

/** Returns the rules for a section and its settings. The section must be a mapping, and its settings inherit its `isOurs`. */
function section(name: string, notes: Pick<Setting, 'instead' | 'isOurs'>, rows: Record<string, Setting>): Rules {
  const ours = notes.isOurs ? { isOurs: notes.isOurs } : {}
  return [
    [name, { ...MAPPING, ...notes }],
    ...Object.entries(rows).map(([key, row]) => [`${name}.${key}`, { ...row, ...ours }] as const),
  ]
}

const RULES: Rules = /* @__PURE__ */ pureTable(() => [
  ...Object.entries(SETTINGS),
  ...section('standby_cluster', { instead: LAST_GOOD }, {}),
  ...section('routing', { isOurs: true }, ROUTING_SETTINGS),
  ...section('backup', { instead: 'no backups are made', isOurs: true }, BACKUP_SETTINGS),
  ...section('postgresql', { instead: LAST_GOOD }, POSTGRESQL_SETTINGS),
])

export interface InvalidSetting {
  readonly path: readonly string[]
  readonly value: Json
  readonly rule: SettingRule
}

/**
 * Lists the values of a dynamic configuration that are set and invalid.
 * @param more rules for keys that this module cannot parse
 */
export function invalidSettings(document: JsonObject, more: Rules = []): readonly InvalidSetting[] {
  return [...RULES, ...more].flatMap(([dotted, rule]) => {
    const path = dotted.split('.')
    const value = path.reduce<Json | undefined>((at, key) => (isObject(at) ? at[key] : undefined), document)
    if (value === undefined || !isSet(value, rule)) return []
    return (rule.fits?.(value, document) ?? rule.parse(value) !== undefined) ? [] : [{ path, value, rule }]
  })
}

function isSet(value: Json, { validates }: SettingRule): boolean {
  return isTruthy(value) || validates === 'null' || (validates === 'empty' && value !== null)
}

/** What is wrong with a stored value, and what the agent uses in its place. */
export function invalidSettingText({ value, rule }: InvalidSetting): string {
  return `${shortForm(value)} is not usable, ${rule.instead ?? 'the default is in force'}; expected: ${rule.expected}`
}
