import { resolve, sep } from 'node:path'
import { parseInteger, shortForm } from '../../cluster/text/values.ts'
import type { DivergedWalConfig } from '../types.ts'
import type { Section } from './section.ts'
import type { Place } from './section-postgresql.ts'

const DAY_MS = 86_400_000

/** Section `diverged_wal`. Its directory is outside the data directory, which a rewind or a new copy overwrites. */
export function divergedWalConfig(section: Section, dataDir: string, place: Pick<Place, 'cwd'>): DivergedWalConfig {
  const fallback = `${dataDir}.diverged`
  const dir = resolve(place.cwd, section.text('dir') ?? fallback)
  const isInside = dir === dataDir || dir.startsWith(dataDir + sep)
  if (isInside) section.warning('dir', `is inside the data directory, using ${fallback}`)
  const [defaultSize, defaultDays] = [section.defaultOf('max_size'), Number(section.defaultOf('retention_days'))]
  const size = section.get('max_size') ?? defaultSize
  const bytes = parseInteger(size, 'B') ?? -1
  if (bytes < 0)
    section.warning('max_size', `'${shortForm(size)}' is not a size such as 512MB, using ${shortForm(defaultSize)}`)
  const days = section.integer('retention_days')
  if (days < 1) section.warning('retention_days', `${days} is less than 1, using ${defaultDays}`)
  return {
    dir: isInside ? fallback : dir,
    maxBytes: bytes < 0 ? Number(parseInteger(defaultSize, 'B')) : bytes,
    retentionMs: (days < 1 ? defaultDays : days) * DAY_MS,
  }
}
