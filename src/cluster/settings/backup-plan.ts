/*
 * Declares and parses the section `backup` of the dynamic configuration: the tool, the schedules and the retention.
 */
import { isObject, type Json, type JsonObject } from '../text/json.ts'
import { parseEpochMs } from '../text/timestamp.ts'
import { isTruthy, parseInteger, textForm } from '../text/values.ts'
import { type Cron, nearestMs, parseCron } from './cron.ts'
import { BOOLEAN, type Kind, optional, pureTable, setting } from './setting.ts'

/**
 * A recurring due time. Intervals are counted in UTC from the start of 1970, not from the last run, so every host computes the same due times.
 * Daylight saving time neither moves nor doubles them.
 */
export type Schedule = { readonly everyMs: number; readonly offsetMs: number } | Cron

export const BACKUP_TOOLS = ['pgbackrest', 'wal-g'] as const
export type BackupToolName = (typeof BACKUP_TOOLS)[number]

/** The agent never deletes the newest `fullBackups` full backups, nor anything that a restore to a moment of the last `days` needs. */
export interface Retention {
  readonly fullBackups: number
  readonly days: number
}

/** Section `backup` of the dynamic configuration. */
export interface BackupPlan {
  readonly tool: BackupToolName
  /** Words of the command that starts the tool. */
  readonly command: readonly string[]
  /** `null` if the stanza has the cluster's name. */
  readonly stanza: string | null
  /** Which of pgBackRest's repositories gets the backups. */
  readonly repository?: number
  /** How many processes of pgBackRest restore a backup. */
  readonly processes?: number
  /** This is set if `backups --setup` has configured the backup tool. The agents then maintain the tool's configuration file. */
  readonly storageId?: string
  /** A job outside of the cluster makes the scheduled backups. */
  readonly isExternal?: true
  /** A replica makes the scheduled backups. Only WAL-G can do that without access to the primary's files. */
  readonly isFromStandby?: true
  /** `backup.take_over`: the cluster that wrote to the repository before has been gone since this time, so this cluster may write to it. */
  readonly takeOverMs?: number
  readonly full: Schedule
  readonly incremental: Schedule | null
  readonly testRestore: Schedule | null
  /** `null`: the agent deletes nothing. */
  readonly retention: Retention | null
}

const MINUTE_MS = 60_000
const DAY_MS = 24 * 60 * MINUTE_MS
const UNITS_MS: Readonly<Record<string, number>> = {
  minute: MINUTE_MS,
  hour: 60 * MINUTE_MS,
  day: DAY_MS,
  week: 7 * DAY_MS,
}
/** The list begins with Thursday, because schedules count from 1 January 1970, which was a Thursday. */
const WEEKDAYS = ['thursday', 'friday', 'saturday', 'sunday', 'monday', 'tuesday', 'wednesday']

export const SCHEDULE_FORMS = '`daily 02:00`, `sunday 02:00` (UTC), `every 6 hours`, or a cron expression'

/** Parses `daily 02:00`, `sunday 02:00`, `every 6 hours` or `30 1 * * *`, and returns `null` for anything else. */
export function parseSchedule(value: Json | undefined): Schedule | null {
  const text = typeof value === 'string' ? value.trim().toLowerCase().slice(0, 40) : ''
  const interval = /^every (?:(\d{1,4}) )?(minute|hour|day|week)s?$/.exec(text)
  if (interval) {
    const everyMs = Number(interval[1] ?? 1) * (UNITS_MS[interval[2] as string] as number)
    return everyMs > 0 ? { everyMs, offsetMs: 0 } : null
  }
  const moment = /^([a-z]+) (\d{1,2}):(\d{2})$/.exec(text)
  if (!moment) return typeof value === 'string' ? parseCron(value) : null
  const [, name = '', hour, minute] = moment
  if (Number(hour) > 23 || Number(minute) > 59) return null
  const timeMs = (Number(hour) * 60 + Number(minute)) * MINUTE_MS
  if (name === 'daily') return { everyMs: DAY_MS, offsetMs: timeMs }
  const day = WEEKDAYS.indexOf(name)
  return day < 0 ? null : { everyMs: 7 * DAY_MS, offsetMs: day * DAY_MS + timeMs }
}

/** The last moment of the schedule, not after `nowMs`. */
export function lastDueMs(schedule: Schedule, nowMs: number): number {
  if (!('everyMs' in schedule)) return nearestMs(schedule, nowMs, -1)
  const { everyMs, offsetMs } = schedule
  return Math.floor((nowMs - offsetMs) / everyMs) * everyMs + offsetMs
}

export function nextDueMs(schedule: Schedule, nowMs: number): number {
  return 'everyMs' in schedule ? lastDueMs(schedule, nowMs) + schedule.everyMs : nearestMs(schedule, nowMs, 1)
}

export function isStanza(value: Json): boolean {
  return typeof value === 'string' && /^[A-Za-z0-9][\w.-]{0,127}$/.test(value)
}

export function parseBackupTool(value: Json | undefined): BackupToolName | null {
  return BACKUP_TOOLS.find((name) => name === value) ?? null
}

export const TAKE_OVER_FORM = 'a time with its zone, such as 2026-12-17T17:30:00Z'

/**
 * `take_over` permits writing to a backup repository that another cluster has used. Its value is the time since which that cluster has been gone,
 * and not a boolean. So if the setting is left in a manifest, a later clone cannot use it to claim a repository that has been written to since then.
 */
export function parseTakeOver(value: Json | undefined): number | null {
  return typeof value === 'string' && /\d:\d\d/.test(value) ? parseEpochMs(value) : null
}

/** pgBackRest refuses more. */
const PROCESSES_MAX = 999
const TEXT = { type: 'string' }
const COUNT: Kind<number> = {
  parse: (value) => {
    const count = parseInteger(value) ?? 0
    return count >= 1 ? count : undefined
  },
  expected: 'a whole number from 1 on',
  schema: { type: 'integer' },
}
const SCHEDULE: Kind<Schedule> = {
  parse: (value) => parseSchedule(value) ?? undefined,
  expected: SCHEDULE_FORMS,
  schema: TEXT,
}
const TOOL: Kind<BackupToolName> = {
  parse: (value) => parseBackupTool(value) ?? undefined,
  expected: BACKUP_TOOLS.join(' or '),
  schema: TEXT,
}
const WORDS: Kind<readonly string[]> = {
  parse: (value) => (isTruthy(value) ? textForm(value).split(/\s+/).filter(Boolean) : undefined),
  expected: 'a command',
  schema: TEXT,
}
const MOMENT: Kind<number> = {
  parse: (value) => parseTakeOver(value) ?? undefined,
  expected: TAKE_OVER_FORM,
  schema: TEXT,
}
const STANZA: Kind<string> = {
  parse: (value) => (value !== undefined && isStanza(value) ? textForm(value) : undefined),
  expected: 'letters, digits and . _ -',
  schema: TEXT,
}

/** Section `backup` of the table in `setting-table.ts`. */
export const BACKUP_SETTINGS = /* @__PURE__ */ pureTable(() => ({
  tool: setting(TOOL, 'pgbackrest', { meaning: 'Backup tool: `pgbackrest` or `wal-g`.' }),
  command: optional(WORDS, {
    meaning: 'Starts the tool, which has its own file for the repository.',
    otherwise: 'the name of the tool',
  }),
  keep_full: optional(COUNT, {
    meaning:
      'Retention with WAL-G or after `backups --setup`: full backups to keep. Without this and `keep_days` nothing is deleted.',
    instead: 'no backup is deleted',
  }),
  keep_days: optional(COUNT, {
    meaning: 'The same as a PITR window in days. pgBackRest takes only one of the two: with both it deletes nothing.',
    instead: 'no backup is deleted',
  }),
  stanza: optional(STANZA, {
    meaning: 'Name of the cluster in the repository of pgBackRest.',
    otherwise: '`scope`',
    instead: 'it is named as the cluster',
  }),
  storage_id: optional(STANZA, {
    meaning:
      '`matriarchctl backups --setup` writes it: a hash of the repository settings, which only the members have.',
  }),
  repository: optional(COUNT, {
    meaning: 'Number of the pgBackRest repository that gets the backups.',
    otherwise: 'the lowest',
  }),
  processes: optional(COUNT, {
    meaning: 'Number of processes with which pgBackRest restores a backup.',
    otherwise: 'your own `process-max`, or else one for each core, from 4 to 16',
  }),
  external: setting(BOOLEAN, false, {
    meaning: 'A job of yours makes the scheduled backups; the agents only monitor and test them.',
  }),
  from_standby: setting(BOOLEAN, false, {
    meaning:
      'With WAL-G, a replica takes the scheduled backups. The leader takes the first, and one that is 12 hours overdue.',
  }),
  take_over: optional(MOMENT, {
    meaning: 'Lets a clone write to a repository that is in use, if its former writer has been gone since this time.',
    instead: 'a clone writes to no repository that is in use',
  }),
  full: setting(SCHEDULE, 'sunday 02:00', {
    meaning: `When a full backup is due: ${SCHEDULE_FORMS}.`,
    instead: 'it is `sunday 02:00`',
  }),
  incremental: optional(SCHEDULE, {
    meaning: 'Schedule of incremental backups; unset: none.',
    instead: 'there are none',
  }),
  test_restore: optional(SCHEDULE, {
    meaning: 'Schedule of restore tests on a replica; unset: none.',
    instead: 'there are none',
  }),
}))

/** Nothing is deleted if either setting is invalid, because a typing error must not delete the backups that the setting was meant to keep. */
function parseRetention({ keep_full = null, keep_days = null }: JsonObject): Retention | null {
  if (keep_full === null && keep_days === null) return null
  const fullBackups = keep_full === null ? 1 : BACKUP_SETTINGS.keep_full.parse(keep_full)
  const days = keep_days === null ? 0 : BACKUP_SETTINGS.keep_days.parse(keep_days)
  return fullBackups === undefined || days === undefined ? null : { fullBackups, days }
}

/** @returns `null` if nothing is to be backed up. An invalid value counts as unset, except that one for retention turns all retention off. */
export function parseBackupPlan(section: Json | undefined): BackupPlan | null {
  if (!isObject(section)) return null
  const rows = BACKUP_SETTINGS
  const tool = rows.tool.read(section['tool'])
  const repository = rows.repository.parse(section['repository'])
  const processes = rows.processes.parse(section['processes'])
  const storageId = rows.storage_id.parse(section['storage_id'])
  const takeOverMs = rows.take_over.parse(section['take_over'])
  return {
    tool,
    ...(takeOverMs === undefined ? {} : { takeOverMs }),
    ...(storageId === undefined ? {} : { storageId }),
    ...(processes === undefined ? {} : { processes: Math.min(processes, PROCESSES_MAX) }),
    ...(repository === undefined ? {} : { repository }),
    ...(rows.external.read(section['external']) ? { isExternal: true } : {}),
    ...(tool === 'wal-g' && rows.from_standby.read(section['from_standby']) ? { isFromStandby: true } : {}),
    command: rows.command.parse(section['command']) ?? [tool],
    stanza: rows.stanza.parse(section['stanza']) ?? null,
    full: rows.full.read(section['full']),
    incremental: rows.incremental.parse(section['incremental']) ?? null,
    testRestore: rows.test_restore.parse(section['test_restore']) ?? null,
    retention: parseRetention(section),
  }
}
