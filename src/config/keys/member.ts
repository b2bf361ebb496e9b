import { isObject, type Json } from '../../cluster/text/json.ts'
import { type Issue, issue, oneOf, strictInteger, text, wrong } from '../validation/check.ts'
import { section, sectionWithVariables } from './key.ts'

/** The placeholder in `synchronous_standby_names`. No member may have this name, or it would confirm commits that are meant to wait. */
export const RESERVED_NAME = '__patroni_strict_sync_replica_placeholder__'
const memberName = text((name) => (name === RESERVED_NAME ? 'Wrong value' : null))
const siteName = text((site) => (site === '' ? 'expected the name of a site, not an empty text' : null))

const LEVELS = 'DEBUG, INFO, WARNING, ERROR, CRITICAL'

/** The rows of the settings table (key.ts) for the member's identity, and for the agent's work besides managing PostgreSQL. */
export const MEMBER_KEYS = [
  ...section('', 'agent', {
    scope: ['Name of the cluster, the same for all its members.', { mandatory: true, env: 'text' }],
    namespace: ['Key prefix in the DCS: `/<namespace>/<scope>/`.', { default: 'service', type: 'string', env: 'text' }],
    name: [
      'Name of this member; no other member of the cluster, or of a standby cluster of it, has the same.',
      { check: memberName, mandatory: true, env: 'text' },
    ],
    thread_pool_size: [
      'Accepted and without effect: there are no threads.',
      { default: 5, check: strictInteger(5), env: 'number or text' },
    ],
    thread_stack_size: [
      'Accepted and without effect.',
      { default: 524288, type: 'integer', check: stackSize, env: 'number or text' },
    ],
  }),
  ...section('', 'reload', {
    site: ['Data center or availability zone of this member.', { check: siteName, env: 'text' }],
  }),
  ...sectionWithVariables('log', 'reload', {
    type: ['Lines of text, or one JSON object for each line.', { default: 'plain', check: oneOf(['plain', 'json']) }],
    level: [
      'The least severe messages that are logged.',
      { default: 'INFO', check: oneOf(['DEBUG', 'INFO', 'WARN', 'WARNING', 'ERROR', 'FATAL', 'CRITICAL']) },
    ],
    traceback_level: [
      'With `DEBUG`, stack traces are logged only if the level is DEBUG.',
      { default: 'ERROR', check: oneOf(['DEBUG', 'ERROR'], { anyCase: true }) },
    ],
    format: [
      'How a line looks: text with `%(asctime)s` and the like, or for JSON a list of attributes, each a name or `{attribute: name of the field}`.',
      {
        default: '%(asctime)s %(levelname)s: %(message)s',
        schema: { type: ['string', 'array'], items: { type: ['string', 'object'] }, minItems: 1 },
        check: logFormat,
        env: 'format',
      },
    ],
    dateformat: ['How the time is printed, as for strftime.', { defaultText: 'ISO, with milliseconds' }],
    static_fields: ['Fields that each JSON line gets.', { default: {} }],
    max_queue_size: ['Log queue length; excess lines are dropped and counted.', { default: 1000 }],
    dir: ['An existing directory: the log goes into `patroni.log` there and no longer to standard error.', {}],
    mode: [
      'Permissions of the log files; write octal as `0644`.',
      { defaultText: '0666 without the umask', check: strictInteger(0, 511) },
    ],
    file_num: ['How many older log files are kept.', { default: 4 }],
    file_size: ['Log rotation size, in bytes.', { default: 25_000_000 }],
    loggers: [`Levels of parts of the program, name to level (${LEVELS}).`, { default: {} }],
    deduplicate_heartbeat_logs: [
      'Of lines "no action" that are the same as before, only the first is logged.',
      { default: false },
    ],
  }),
  ...section('watchdog', 'reload', {
    mode: [
      'Whether a primary needs the watchdog device (`required`), uses it if it can (`automatic`), or not.',
      { default: 'automatic', schema: { enum: ['off', 'automatic', 'required', false] }, check: watchdogMode },
    ],
    device: ['Path of the device.', { default: '/dev/watchdog' }],
    safety_margin: [
      'Seconds between the reset by the device and the expiry of the leader lock; -1: half of `ttl`.',
      { default: 5, check: strictInteger(-1) },
    ],
    driver: [
      '`testing` writes the device commands to a pipe.',
      { default: 'default', schema: { enum: ['default', 'testing'] } },
    ],
  }),
  ...section('fence', 'agent', {
    mode: [
      'The lease guard, which fences a primary whose agent stops renewing the leader lock. Unknown to Patroni.',
      { default: 'on', schema: { enum: ['on', 'off', true, false] } },
    ],
    safety_margin: [
      'Seconds between fencing and the expiry of the leader lock.',
      { default: 1, schema: { type: 'integer', minimum: 0 } },
    ],
  }),
  ...section('virtual_ip', 'agent', {
    address: ['Virtual IPv4 address of the primary, such as `192.0.2.100/24`. Unknown to Patroni.', { type: 'string' }],
    interface: ['The network interface for it.', { type: 'string' }],
  }),
  ...section('journal', 'agent', {
    dir: [
      'Where the journal is, outside of the data directory. Unknown to Patroni.',
      { defaultText: '`<data_dir>.journal`', type: 'string' },
    ],
    size: [
      'Total size in bytes, at least 1048576; 0 disables the files.',
      { default: 16_777_216, schema: { type: 'integer', minimum: 0 } },
    ],
  }),
  ...section('diverged_wal', 'reload', {
    dir: [
      'Where this member saves WAL that rewinding or reinitializing discards, outside of the data directory. Unknown to Patroni.',
      { defaultText: '`<data_dir>.diverged`', type: 'string' },
    ],
    max_size: [
      'Limit for all saved WAL together, in bytes or with a unit; 0: commits are counted, and no WAL is saved.',
      { default: '1GB', schema: { type: ['integer', 'string'] } },
    ],
    retention_days: [
      'Saved WAL and its report are deleted after so many days.',
      { default: 14, schema: { type: 'integer', minimum: 1 } },
    ],
  }),
  ...section('tags', 'reload', {
    nofailover: ['This member never becomes primary.', { default: false }],
    failover_priority: [
      'Among members with equal WAL, the highest becomes primary; 0: never.',
      { default: 1, check: strictInteger(0) },
    ],
    noloadbalance: ['`GET /replica` answers 503, so that no balancer sends queries here.', { default: false }],
    clonefrom: ['New members may clone this one instead of the primary.', { default: false }],
    nosync: ['This member never is a synchronous standby.', { default: false }],
    sync_priority: [
      'Of members that could be synchronous standbys the highest is preferred; 0: never.',
      { default: 1, check: strictInteger(0) },
    ],
    replicatefrom: 'Upstream member for cascading replication.',
    nostream: ['This member replays from the archive alone, and never becomes primary.', { default: false }],
    '<name>': ['Any other tag: published, shown by `list`, and a filter of health checks.', { type: 'any' }],
  }),
  ...sectionWithVariables('citus', 'agent', {
    group: [
      'Number of the group in a Citus cluster; 0 is the coordinator.',
      { check: strictInteger(0), mandatory: true },
    ],
    database: ['The database in which Citus is installed.', { mandatory: true }],
  }),
]

function logFormat(value: Json): readonly Issue[] {
  if (typeof value === 'string') return []
  if (!Array.isArray(value)) return wrong(value, 'Should be a string or a list')
  const items = value as readonly Json[]
  if (items.length === 0) return wrong(value, 'should contain at least one item')
  const fits = (item: Json): boolean =>
    typeof item === 'string' || (isObject(item) && Object.values(item).every((name) => typeof name === 'string'))
  return items.every(fits) ? [] : wrong(value, 'each item should be a string or a dictionary with string values')
}

function stackSize(value: Json): readonly Issue[] {
  if (!Number.isInteger(value)) return [issue(value, 'is not an integer', 'type')]
  return Number(value) >= 65536 && Number(value) % 65536 === 0 ? [] : wrong(value)
}

function watchdogMode(value: Json): readonly Issue[] {
  if (typeof value !== 'string' && typeof value !== 'boolean')
    return [issue(value, "didn't pass validation: expected type is not a string", 'type')]
  return value === false || ['off', 'automatic', 'required'].includes(String(value)) ? [] : wrong(value)
}
