/* The sections for the directories in which the agent keeps files of its own. Patroni ignores them. */
import { resolve, sep } from 'node:path'
import { parseInteger, shortForm } from '../../cluster/text/values.ts'
import type { DivergedWalConfig, JournalConfig } from '../types.ts'
import type { Section } from './section.ts'

/** A smaller journal could not hold the records of a whole failover. */
const JOURNAL_BYTES_MIN = 1024 * 1024

/** Section `journal`. */
export function journalConfig(journal: Section, dataDir: string, cwd: string): JournalConfig {
  const size = journal.integer('size')
  if (size !== 0 && size < JOURNAL_BYTES_MIN)
    journal.warning('size', `is less than ${JOURNAL_BYTES_MIN} bytes, using ${JOURNAL_BYTES_MIN}`)
  return {
    dir: outsideDataDir(journal, dataDir, 'journal', cwd),
    size: size <= 0 ? 0 : Math.max(size, JOURNAL_BYTES_MIN),
  }
}

const DAY_MS = 86_400_000

/** Section `diverged_wal`. */
export function divergedWalConfig(section: Section, dataDir: string, cwd: string): DivergedWalConfig {
  const dir = outsideDataDir(section, dataDir, 'diverged', cwd)
  const [defaultSize, defaultDays] = [section.defaultOf('max_size'), Number(section.defaultOf('retention_days'))]
  const size = section.get('max_size') ?? defaultSize
  const bytes = parseInteger(size, 'B') ?? -1
  if (bytes < 0)
    section.warning('max_size', `'${shortForm(size)}' is not a size such as 512MB, using ${shortForm(defaultSize)}`)
  const days = section.integer('retention_days')
  if (days < 1) section.warning('retention_days', `${days} is less than 1, using ${defaultDays}`)
  return {
    dir,
    maxBytes: bytes < 0 ? Number(parseInteger(defaultSize, 'B')) : bytes,
    retentionMs: (days < 1 ? defaultDays : days) * DAY_MS,
  }
}

/** Reads `dir`, which is `<data_dir>.<suffix>` by default. Inside the data directory, rewinding or reinitializing would destroy it. */
function outsideDataDir(section: Section, dataDir: string, suffix: string, cwd: string): string {
  const fallback = `${dataDir}.${suffix}`
  const dir = resolve(cwd, section.text('dir') ?? fallback)
  if (dir !== dataDir && !dir.startsWith(dataDir + sep)) return dir
  section.warning('dir', `is inside the data directory, using ${fallback}`)
  return fallback
}
