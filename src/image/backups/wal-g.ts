/*
 * Configures WAL-G from the container's variables, which have the names and meanings of the Spilo image. The request's `prefix` selects the archive:
 * the cluster's own (empty), the one to clone (`CLONE_`), or the one that a standby cluster reads (`STANDBY_`).
 */
import type { Variables } from '../variables.ts'
import { type Archive, type ArchiveRequest, readBucket, readFolder, readRegion } from './location.ts'

type Settings = Readonly<Record<string, string>>

/** WAL-G gets these variables unchanged. */
const PASSED =
  /^((WALG|AWS|AZURE|GCS)_\w+|GOOGLE_APPLICATION_CREDENTIALS|WALE_GPG_KEY_ID|SSH_(PORT|USERNAME|PASSWORD|PRIVATE_KEY_PATH))$/
/**
 * WAL-G does not get these variables. They are meant for Spilo's scripts, or they name a repository, and WAL-G must get only one `_PREFIX` variable.
 */
const NOT_PASSED =
  /^(WALG_(BACKUP_FROM_REPLICA|BACKUP_COMPRESSION_METHOD|DISABLE_S3_SSE|[A-Z3]+_PREFIX)|AWS_INSTANCE_PROFILE)$/
const URL_SETTINGS = { s3: 'WALG_S3_PREFIX', gs: 'WALG_GS_PREFIX', azure: 'WALG_AZ_PREFIX' } as const
/** The folders have Spilo's names, because commands in the dynamic configuration of migrated clusters refer to them. */
const FOLDERS = { '': 'env', CLONE_: 'env-clone', STANDBY_: 'env-standby' } as const
/** In a repository's URL this stands for the major version. */
const MAJOR = '{major}'

/**
 * Describes the archive at the location that Spilo uses. Its settings are files for `envdir`.
 * @returns `null` if no variable names a repository
 */
export function walGArchive(variables: Variables, request: ArchiveRequest): Archive | null {
  const { prefix, facts, places, major } = request
  const repository = readRepository(variables, request)
  if (repository === null) return null
  // These switches are read only so that they are not reported as unused. The image has no WAL-E, and uses WAL-G whatever they say.
  for (const name of ['USE_WALG', 'USE_WALG_BACKUP', 'USE_WALG_RESTORE']) variables.text(prefix + name)
  const concurrency = String(Math.min(facts.processors, 10))
  const url = repository.url.replaceAll(MAJOR, major)
  // The wrapper script packaging/image/wal-g reads these two variables to choose the archive that belongs to the major version of the data.
  const byVersion = {
    MATRIARCH_WALG_PLACE: `${repository.urlSetting}=${repository.url}`,
    MATRIARCH_WALG_VERSION_FILE: `${places.data}/PG_VERSION`,
  }
  const settings: Settings = {
    WALG_DOWNLOAD_CONCURRENCY: concurrency,
    WALG_UPLOAD_CONCURRENCY: concurrency,
    // Otherwise a new cluster that is given an old cluster's repository would overwrite the old cluster's WAL.
    WALG_PREVENT_WAL_OVERWRITE: 'true',
    ...repository.defaults,
    ...variables.beginningWith(prefix, (name) => PASSED.test(name) && !NOT_PASSED.test(name)),
    [repository.urlSetting]: url,
    ...(prefix === '' && url !== repository.url ? byVersion : {}),
  }
  const folder = `${places.run}/etc/wal-e.d/${FOLDERS[prefix]}`
  return {
    tool: 'wal-g',
    // envdir reads only the first line, and turns zero bytes into line breaks. That is how a PGP key keeps its many lines.
    files: Object.entries(settings).map(([name, value]) => ({
      path: `${folder}/${name}`,
      text: `${value.trimEnd().replaceAll('\n', '\0')}\n`,
    })),
    folder: settings['WALG_FILE_PREFIX'] ?? null,
    command: ['envdir', folder, 'wal-g'],
    archiveCommand: `envdir ${folder} wal-g wal-push "%p"`,
    restoreCommand: `envdir ${folder} /scripts/restore_command.sh "%f" "%p"`,
  }
}

interface Repository {
  readonly urlSetting: string
  readonly url: string
  /** Settings that the user's own variables override. */
  readonly defaults: Settings
}

function readRepository(variables: Variables, request: ArchiveRequest): Repository | null {
  const { prefix } = request
  const bucket = readBucket(variables, request)
  if (bucket) {
    const { kind, name, path, hasDefaultPath } = bucket
    const url = `${kind}://${name}${path}${hasDefaultPath ? `/wal/${MAJOR}` : ''}`
    return { urlSetting: URL_SETTINGS[kind], url, defaults: kind === 's3' ? s3Defaults(variables, prefix, name) : {} }
  }
  const sshUrl = variables.matching(`${prefix}WALG_SSH_PREFIX`, /^ssh:\/\/.+$/, 'ssh://HOST/PATH')
  if (sshUrl !== null) return { urlSetting: 'WALG_SSH_PREFIX', url: sshUrl, defaults: {} }
  const folder = readFolder(variables, request)
  return folder === null ? null : { urlSetting: 'WALG_FILE_PREFIX', url: folder, defaults: {} }
}

/** The endpoint of another S3 provider, or else Amazon's region and its server-side encryption, unless that is turned off. */
function s3Defaults(variables: Variables, prefix: string, bucket: string): Settings {
  const walEEndpoint = variables.matching(
    `${prefix}WALE_S3_ENDPOINT`,
    /^https?(\+\w+)?:\/\/\S+$/,
    'https+path://HOST:PORT',
  )
  const endpoint = variables.text(`${prefix}AWS_ENDPOINT`) ?? walEEndpoint?.replace(/\+\w+:/, ':')
  const isUnencrypted = ['WALG', 'WALE'].map((tool) => variables.flag(`${prefix}${tool}_DISABLE_S3_SSE`)).includes(true)
  // Buckets are addressed by path, unless WAL-E's endpoint names another style, as in `https+virtualhost://`.
  if (endpoint)
    return { AWS_ENDPOINT: endpoint, AWS_S3_FORCE_PATH_STYLE: String(!/\+(?!path:)\w+:/.test(walEEndpoint ?? '')) }
  const region = readRegion(variables, prefix, bucket)
  return { ...(region ? { AWS_REGION: region } : {}), ...(isUnencrypted ? {} : { WALG_S3_SSE: 'AES256' }) }
}
