import { parseSchedule } from '../../cluster/backup-plan.ts'
import type { JsonObject } from '../../cluster/json.ts'
import type { Variables } from '../variables.ts'
import { readArchive } from './archive.ts'
import type { Archive, Container } from './place.ts'

export interface BackupSettings extends Archive {
  /** `backup` of the dynamic configuration: the agent of the leader makes the backups. */
  readonly section: JsonObject
}

/** @returns `null`: no variable says where backups belong */
export function backupSettings(variables: Variables, container: Container, scope: string): BackupSettings | null {
  const kept = variables.integer('BACKUP_NUM_TO_RETAIN', [1, 9999]) ?? 5
  const archive = readArchive(variables, { ...container, prefix: '', scope, kept })
  const full = readSchedule(variables)
  if (archive === null) return null
  const { tool, command } = archive
  // As in Spilo: at least two, and the backups of as many days.
  const least = Math.max(2, kept)
  const walG = { tool, command: command.join(' '), keep_full: least, keep_days: least }
  const section = { full, ...(tool === 'wal-g' ? walG : {}) }
  // run-member applies them: the first where the cluster has no section, the second where it has one.
  const patches = {
    'backup-section': section,
    'backup-tool': tool === 'wal-g' ? walG : Object.fromEntries(Object.keys(walG).map((key) => [key, null])),
  }
  const files = Object.entries(patches).map(([name, backup]) => ({
    path: `${container.places.run}/${name}.json`,
    text: JSON.stringify({ backup }),
  }))
  return { ...archive, section, files: [...archive.files, ...files] }
}

const WEEKDAYS = ['sunday', 'monday', 'tuesday', 'wednesday', 'thursday', 'friday', 'saturday', 'sunday']

/** `BACKUP_SCHEDULE`: as the agent has it, or the lines of cron that mean the same. */
function readSchedule(variables: Variables): string {
  const text = variables.text('BACKUP_SCHEDULE') ?? '0 1 * * *'
  if (parseSchedule(text)) return text
  const [, minute = '', hour = '', day = ''] =
    /^(\d{1,2}) (\d{1,2}|\*\/\d{1,2}) \* \* ([0-7]|\*)$/.exec(text.trim()) ?? []
  const every = /^\*\/(\d+)$/.exec(hour)
  const time = `${hour.padStart(2, '0')}:${minute.padStart(2, '0')}`
  const schedule = every ? `every ${every[1]} hours` : `${day === '*' ? 'daily' : WEEKDAYS[Number(day)]} ${time}`
  if (minute !== '' && (!every || day === '*') && parseSchedule(schedule)) return schedule
  variables.refuse('BACKUP_SCHEDULE', 'a time of day (`0 1 * * *`), of a week (`0 1 * * 0`), or `every 6 hours`')
  return 'daily 01:00'
}
