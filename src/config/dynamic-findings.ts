import {
  BACKUP_TOOLS,
  isStanza,
  parseBackupTool,
  parseKept,
  parseSchedule,
  SCHEDULE_FORMS,
} from '../cluster/backup-plan.ts'
import { isObject, type Json, type JsonObject } from '../cluster/json.ts'
import { parseFastFailoverTimeout } from '../cluster/peer-lease.ts'
import { isRouterName } from '../cluster/routing.ts'
import {
  isHoldLimit,
  isWholeSeconds,
  MINIMUM_STALL_TIMEOUT,
  parseStallTimeout,
  TIMING_KEYS,
} from '../cluster/settings.ts'
import { CROSS_SITE_MODES, parseCrossSiteMode } from '../cluster/sites.ts'
import { isTruthy, parseBool, parseInteger, parseReal, shortForm, textForm } from '../cluster/values.ts'
import { LOCAL_ONLY } from './dynamic-keys.ts'
import { parametersMapping } from './enforced-parameters.ts'
import { misplacedKeys } from './misplaced-keys.ts'
import { type Finding, Section } from './section.ts'
import { postgresqlConfig } from './section-postgresql.ts'
import { slotFindings } from './slot-findings.ts'

/** What a value of a key must be, and what counts where it is something else. */
interface Rule {
  readonly fits: (value: Json) => boolean
  readonly expected: string
  readonly instead: string
}

const LAST_GOOD = 'the last good value stays in force'
const DEFAULT = 'the default is in force'
const whole = (what: string, unit?: string): Rule => ({
  fits: (value) => parseInteger(value, unit) !== undefined,
  expected: what,
  instead: DEFAULT,
})
const SECONDS = whole('a whole number of seconds')
const BYTES = whole('a whole number of bytes, without a unit')
const NUMBER = whole('a whole number')
const BOOLEAN: Rule = { fits: (value) => parseBool(value) !== undefined, expected: 'true or false', instead: DEFAULT }
const MAPPING: Rule = { fits: isObject, expected: 'a dictionary (key: value)', instead: LAST_GOOD }

const SCHEDULE = { fits: (value: Json) => parseSchedule(value) !== null, expected: SCHEDULE_FORMS }
const KEPT: Rule = {
  fits: (value) => parseKept(value) !== null,
  expected: 'a whole number from 1 on',
  instead: 'no backup is deleted',
}

const RULES: Readonly<Record<string, Rule>> = {
  ...Object.fromEntries(
    Object.keys(TIMING_KEYS).map((key) => [key, { ...SECONDS, fits: isWholeSeconds, instead: LAST_GOOD }]),
  ),
  maximum_lag_on_failover: BYTES,
  maximum_lag_on_syncnode: BYTES,
  max_timelines_history: NUMBER,
  check_timeline: BOOLEAN,
  primary_start_timeout: SECONDS,
  master_start_timeout: SECONDS,
  primary_stall_timeout: {
    fits: (value) => parseStallTimeout(value) !== undefined,
    expected: `a whole number of seconds, at least ${MINIMUM_STALL_TIMEOUT}, or 0 to only report stalls`,
    instead: DEFAULT,
  },
  primary_stop_timeout: SECONDS,
  master_stop_timeout: SECONDS,
  primary_race_backoff: SECONDS,
  synchronous_mode: {
    fits: (value) => parseBool(value) !== undefined || textForm(value).toLowerCase() === 'quorum',
    expected: 'on, off or quorum',
    instead: 'it is off',
  },
  synchronous_mode_strict: BOOLEAN,
  synchronous_node_count: NUMBER,
  synchronous_cross_site: {
    fits: (value) => parseCrossSiteMode(value) !== undefined,
    expected: `one of ${CROSS_SITE_MODES.join(', ')}`,
    instead: DEFAULT,
  },
  failsafe_mode: BOOLEAN,
  fast_failover: BOOLEAN,
  fast_failover_timeout: {
    fits: (value) => parseFastFailoverTimeout(value) !== null,
    expected: 'a number of seconds from 1 to 10',
    instead: DEFAULT,
  },
  pause: BOOLEAN,
  member_slots_ttl: whole('a time, such as 30min', 's'),
  slots: { ...MAPPING, instead: 'there are none' },
  permanent_slots: { ...MAPPING, instead: 'there are none' },
  permanent_replication_slots: { ...MAPPING, instead: 'there are none' },
  acknowledged_slot_gaps: { ...MAPPING, instead: 'no gap is acknowledged' },
  manage_synchronized_standby_slots: BOOLEAN,
  ignore_slots: {
    fits: (value) => Array.isArray(value) && (value as readonly Json[]).every(isObject),
    expected: 'a list of dictionaries',
    instead: 'what is none is ignored',
  },
  standby_cluster: MAPPING,
  routing: { ...MAPPING, instead: DEFAULT },
  'routing.hold_limit': { fits: isHoldLimit, expected: 'a number of seconds from 0 to 60', instead: DEFAULT },
  'routing.max_lag': whole('a number of bytes, such as 10MB', 'B'),
  'routing.required': {
    fits: (value) => Array.isArray(value) && value.every((one) => typeof one === 'string' && isRouterName(one)),
    expected: 'a list of names of routers',
    instead: 'what is no text is ignored',
  },
  backup: { ...MAPPING, instead: 'no backups are made' },
  'backup.tool': {
    fits: (value) => parseBackupTool(value) !== null,
    expected: BACKUP_TOOLS.join(' or '),
    instead: DEFAULT,
  },
  'backup.repository': { ...KEPT, instead: DEFAULT },
  'backup.external': BOOLEAN,
  'backup.keep_full': KEPT,
  'backup.keep_days': KEPT,
  'backup.stanza': {
    fits: isStanza,
    expected: 'letters, digits and . _ -',
    instead: 'it is named as the cluster',
  },
  'backup.full': { ...SCHEDULE, instead: 'it is `sunday 02:00`' },
  'backup.incremental': { ...SCHEDULE, instead: 'there are none' },
  'backup.test_restore': { ...SCHEDULE, instead: 'there are none' },
  postgresql: MAPPING,
  'postgresql.use_slots': BOOLEAN,
  'postgresql.parameters': { ...MAPPING, fits: (value) => parametersMapping(value) !== null },
  'postgresql.pg_ctl_timeout': {
    fits: (value) => parseReal(value) !== undefined,
    expected: 'a number of seconds',
    instead: DEFAULT,
  },
}

/** `off` must not pass for "not set": that leaves the failover on. */
const NOT_A_SWITCH = 'primary_stall_timeout'

/** A null counts as not set everywhere but in a timing. */
const NULL_COUNTS = Object.keys(TIMING_KEYS)

/**
 * What in a dynamic document is unusable (`error`) or has no effect (`warning`); the paths are those in the document. The
 * same for `bootstrap.dcs`, for what `edit-config` and the REST server are asked to store, and for what the store holds.
 */
export function dynamicFindings(document: JsonObject): Finding[] {
  const wrong = Object.entries(RULES).flatMap(([dotted, rule]): Finding[] => {
    const path = dotted.split('.')
    const value = path.reduce<Json | undefined>((at, key) => (isObject(at) ? at[key] : undefined), document)
    const counts = isTruthy(value) || NULL_COUNTS.includes(dotted) || (value === false && dotted === NOT_A_SWITCH)
    if (value === undefined || !counts || rule.fits(value)) return []
    const message = `${shortForm(value)} is not usable, ${rule.instead}; expected: ${rule.expected}`
    return [{ severity: 'error', path, message }]
  })
  return [...wrong, ...misplacedKeys(document), ...slotFindings(document), ...sectionFindings(document['postgresql'])]
}

/** What the reading of the section finds odd, without what only a file can say. */
function sectionFindings(section: Json | undefined): Finding[] {
  if (!isObject(section)) return []
  const findings: Finding[] = []
  const shared = Object.entries(section).filter(([key]) => !LOCAL_ONLY.includes(key))
  postgresqlConfig(new Section(Object.fromEntries(shared), ['postgresql'], findings), { cwd: '/', home: '/' })
  return findings.filter(({ severity, path }) => severity !== 'fatal' && path.join('.') !== 'postgresql.parameters')
}
