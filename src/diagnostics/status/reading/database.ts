/* The line of `status` with the database's version, size, last backup and WAL archiving. This file is bundled into the dashboard's page. */
import { bytesText, spanText } from '../../../cluster/text/quantities.ts'

export const ARCHIVE_STATES = ['off', 'working', 'falling behind', 'failing', 'standing still'] as const
type ArchiveState = (typeof ARCHIVE_STATES)[number]

const ARCHIVE_WORDS: Readonly<Record<ArchiveState, string>> = {
  off: 'off',
  working: 'works',
  'falling behind': 'FALLS BEHIND',
  failing: 'FAILS',
  'standing still': 'STANDS STILL',
}

/** What the leader reports about its database. Each field is `null` if it is unknown. */
export interface DatabaseState {
  readonly version: string | null
  /** The size of all databases, without WAL. It can be some minutes old. */
  readonly sizeBytes: number | null
  readonly archive: ArchiveState | null
}

interface DatabaseFacts {
  readonly database?: DatabaseState
  readonly backups: { readonly lastMsAgo: number | null } | null
}

/** `PostgreSQL 17.2, 1.2 GB. Last backup: 3 h ago. WAL archiving: works.` It is `null` if no leader reports these facts. */
export function databaseLine({ database, backups }: DatabaseFacts): string | null {
  if (!database?.version) return null
  const { version, sizeBytes, archive } = database
  const size = sizeBytes === null ? '' : `, ${bytesText(sizeBytes)}`
  // Matriarch knows only the backups that it manages itself.
  const backup =
    backups === null ? 'none known' : backups.lastMsAgo === null ? 'NONE' : `${spanText(backups.lastMsAgo)} ago`
  return `PostgreSQL ${version}${size}. Last backup: ${backup}. WAL archiving: ${archive ? ARCHIVE_WORDS[archive] : 'unknown'}.`
}
