/*
 * The image finds its backup repository by environment variables, such as `WAL_S3_BUCKET`. The operator needs them to restore a clone from another
 * cluster's backups, and to tell whether two clusters use the same repository. An address is the part that names the bucket or path.
 */

import type { Texts } from '../kinds/parts.ts'

/** The image reads these variables to reach a repository (docs/image.md). */
const REPOSITORY_VARIABLE =
  /^(SCOPE$|USE_WALG|BACKUP_TOOL$|WAL[EG]?_|AWS_|AZURE_|GCS_|SSH_|GOOGLE_APPLICATION_CREDENTIALS$|PGBACKREST_)/
const ADDRESS_VARIABLE =
  /^(WAL_\w+_BUCKET|WAL[EG]_\w+_PREFIX|PGBACKREST_REPO1_(PATH|HOST|S3_BUCKET|GCS_BUCKET|AZURE_CONTAINER))$/
const PATH_VARIABLES = ['WALG_FILE_PREFIX', 'GOOGLE_APPLICATION_CREDENTIALS', 'WALG_S3_CA_CERT_FILE']

function only(variables: Texts, isKept: (name: string, value: string) => boolean): Texts {
  return Object.fromEntries(Object.entries(variables).filter(([name, value]) => isKept(name, value)))
}

/** Picks the variables that locate the backup repository or give access to it. */
export function repositoryVariablesOf(variables: Texts): Texts {
  return only(variables, (name) => REPOSITORY_VARIABLE.test(name))
}

export function isRepositoryAddressVariable(variable: string): boolean {
  return ADDRESS_VARIABLE.test(variable)
}

export function hasAddress(repository: Texts): boolean {
  return Object.entries(repository).some(([name, value]) => ADDRESS_VARIABLE.test(name) && value !== '')
}

/**
 * Explains why WAL-G would mix the WAL of two major versions in this repository. It returns `null` if the image gives each version its own
 * archive.
 */
export function whyVersionsShareArchive(repository: Texts): string | null {
  const mixed = 'WAL-G would write the WAL of both versions into one archive'
  if (!hasAddress(repository)) return `${mixed}. Name its place in spec.env, such as WAL_S3_BUCKET`
  const fixed = Object.keys(
    only(repository, (name, value) => /^WAL[EG]_\w+_PREFIX$/.test(name) && value !== '' && !value.includes('{major}')),
  )
  return fixed.length === 0 ? null : `${mixed}. Add /{major} to the end of ${fixed.join(' and ')}`
}

/** Identifies a repository without its credentials, so that new keys do not make it another repository. */
export function addressOf(repository: Texts): string {
  const named = only(
    repository,
    (name) => ADDRESS_VARIABLE.test(name) || /SCOPE|ENDPOINT|USE_WALG|BACKUP_TOOL/.test(name),
  )
  return Object.entries(named)
    .map(([name, value]) => `${name}=${value}`)
    .sort()
    .join('\n')
}

export function withoutAddress(repository: Texts): Texts {
  return only(repository, (name) => !ADDRESS_VARIABLE.test(name))
}

/** Finds a file or folder that the repository needs and that lies in none of these mounts. */
export function unmountedPath(repository: Texts, mounts: readonly string[]): string | undefined {
  return PATH_VARIABLES.flatMap((name) => repository[name] || []).find(
    (path) => !mounts.some((mount) => `${path}/`.startsWith(mount.endsWith('/') ? mount : `${mount}/`)),
  )
}
