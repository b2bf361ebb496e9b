import { isVersionBelow } from '../../cluster/keys/member.ts'
import type { BackupToolName } from '../../cluster/settings/backup-plan.ts'

/**
 * For each major version of PostgreSQL, the first release of each tool whose release notes or history name that version. pgBackRest refuses a version
 * that it does not know. WAL-G does not refuse unknown versions, and its release notes name none after 15.
 */
const FIRST_RELEASES: Readonly<Record<BackupToolName, ReadonlyMap<number, string>>> = {
  pgbackrest: new Map([
    [13, '2.30'],
    [14, '2.34'],
    [15, '2.39'],
    [16, '2.46'],
    [17, '2.53.1'],
    [18, '2.55'],
    // 2.59.0 and 2.59.1 know only the WAL format of earlier betas of PostgreSQL 19.
    [19, '2.59.2'],
  ]),
  'wal-g': new Map([[15, '2.0.1']]),
}

/** The makers of WAL-G test this release with PostgreSQL up to this version. Earlier releases may work with it too. */
const WAL_G_TESTED = { release: [3, 0, 9], major: 18 } as const

export type Support = { readonly kind: 'supported' | 'unknown' } | { readonly kind: 'too old'; readonly needed: string }

/** @param version of the tool, such as `2.55.1` */
export function supportOf(tool: BackupToolName, version: string, major: number): Support {
  const releases = FIRST_RELEASES[tool]
  // What is too old for one major version is too old for the later ones.
  const [, needed] = [...releases].findLast(([known]) => known <= major) ?? []
  if (needed !== undefined && isVersionBelow(version, needed.split('.').map(Number))) return { kind: 'too old', needed }
  const isTested = tool === 'wal-g' && !isVersionBelow(version, WAL_G_TESTED.release)
  return { kind: major > (isTested ? WAL_G_TESTED.major : Math.max(...releases.keys())) ? 'unknown' : 'supported' }
}

/** Returns a hint for an error of pgBackRest after an upgrade, because pgBackRest does not say that it is too old for the new version. */
export function pgBackRestNeeded(major: string): string {
  const first = FIRST_RELEASES.pgbackrest.get(Number(major))
  return `PostgreSQL ${major} needs ${first ? `pgBackRest ${first} or later` : 'a pgBackRest that supports it'} on every host`
}
