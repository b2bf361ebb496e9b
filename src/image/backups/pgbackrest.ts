/*
 * Builds pgBackRest's configuration file and archive commands from the container's variables. It accepts the variables of Spilo, Zalando's PostgreSQL
 * image, which were made for WAL-G, and translates them for S3, Google Cloud Storage and Azure.
 * The `prefix` of a variable selects the repository: none for the cluster's own, `CLONE_` or `STANDBY_` for that of its source.
 */
import { ARCHIVE_PUSH_SECTION, archivePushOptions } from '../../backup/core/archive-push.ts'
import { restoreProcesses, sectionText } from '../../backup/core/storage.ts'
import { isStanza } from '../../cluster/settings/backup-plan.ts'
import type { Variables } from '../variables.ts'
import { type Archive, type ArchiveRequest, readBucket, readFolder, readRegion } from './location.ts'

/** These options have the names that pgBackRest's configuration file uses. */
type RepositoryOptions = Readonly<Record<string, string>>

const FILES = { '': 'pgbackrest.conf', CLONE_: 'pgbackrest-clone.conf', STANDBY_: 'pgbackrest-standby.conf' } as const

/** @returns `null` if no variable names a repository */
export function pgBackRestArchive(variables: Variables, request: ArchiveRequest): Archive | null {
  const { prefix, scope, facts, places, fullBackupsKept } = request
  const repository = readRepository(variables, request)
  if (repository === null) return null
  if (!isStanza(scope))
    variables.reportInvalid(`${prefix}SCOPE`, 'letters, digits, `.`, `_` and `-`, as pgBackRest wants it for backups')
  const options = {
    ...(fullBackupsKept ? { 'repo1-retention-full': String(fullBackupsKept) } : {}),
    'compress-type': 'zst',
    'process-max': String(Math.min(facts.processors, 4)),
    'start-fast': 'y',
    // pgBackRest needs no log file, because its errors go to the program that called it.
    'log-level-file': 'off',
    // The root file system may be read-only.
    'lock-path': `${places.run}/pgbackrest`,
    'spool-path': `${places.root}/pgbackrest-spool`,
    ...repository,
  }
  // The repository changes only with a new container, and so with a new run of the server. An option that the user has set applies to archiving too.
  const host = { dataDir: places.data, lockDir: options['lock-path'], processors: facts.processors }
  const archivePush = Object.entries(archivePushOptions(host, 'image')).filter(([name]) => !(name in repository))
  const sections = [
    sectionText('global', options),
    ...(prefix === '' ? [sectionText(ARCHIVE_PUSH_SECTION, Object.fromEntries(archivePush))] : []),
    ...('process-max' in repository
      ? []
      : [sectionText('global:restore', { 'process-max': restoreProcesses(facts.processors) })]),
    sectionText(scope, { 'pg1-path': places.data }),
  ]
  const path = `${places.run}/${FILES[prefix]}`
  // The cluster's own archive needs no `--config`, because pgBackRest's default file, /etc/pgbackrest.conf, is a link to `path`.
  const command = prefix === '' ? ['pgbackrest'] : ['pgbackrest', `--config=${path}`]
  return {
    tool: 'pgbackrest',
    files: [{ path, text: sections.join('\n') }],
    folder: null,
    command,
    archiveCommand: `${command.join(' ')} --stanza=${scope} archive-push "%p"`,
    restoreCommand: `${command.join(' ')} --stanza=${scope} archive-get %f "%p"`,
  }
}

/** Builds the options from Spilo's variables, and from pgBackRest's own (such as `PGBACKREST_REPO1_TYPE`), which win. */
function readRepository(variables: Variables, request: ArchiveRequest): RepositoryOptions | null {
  const { prefix } = request
  const nativeOptions = Object.entries(variables.beginningWith(`${prefix}PGBACKREST_`)).map(
    ([name, value]) => [name.toLowerCase().replaceAll('_', '-'), value] as const,
  )
  const spiloOptions = storageOptions(variables, request)
  if (spiloOptions === null && nativeOptions.length === 0) return null
  const hasCipherPass = nativeOptions.some(([name]) => name === 'repo1-cipher-pass')
  const all = { ...spiloOptions, ...encryption(variables, prefix, hasCipherPass), ...Object.fromEntries(nativeOptions) }
  for (const [name, value] of Object.entries(all))
    if (/[\r\n]/.test(name + value))
      variables.problems.push(
        `${prefix}PGBACKREST_${name.toUpperCase().replace(/\W/g, '_')}: this variable, or the one that it is made of, has more than one line`,
      )
  return all
}

/** pgBackRest 2.58 added plain HTTP, Azure managed identities and EKS Pod Identity. */
const hasPgBackRest258 = ({ pgBackRestMinor = 0 }: ArchiveRequest['facts']): boolean => pgBackRestMinor >= 58
const TOO_OLD = 'needs pgBackRest 2.58, which this image does not have'

const CLOUDS = { s3, gs: gcs, azure }

function storageOptions(variables: Variables, request: ArchiveRequest): RepositoryOptions | null {
  const bucket = readBucket(variables, request)
  if (bucket)
    return { ...CLOUDS[bucket.kind](variables, request, bucket.name), 'repo1-path': `${bucket.path}/pgbackrest` }
  const folder = readFolder(variables, request)
  return folder === null ? null : { 'repo1-type': 'posix', 'repo1-path': `${folder}/pgbackrest` }
}

function s3(variables: Variables, { prefix, facts }: ArchiveRequest, bucket: string): RepositoryOptions {
  const read = (name: string): string | null => variables.text(prefix + name)
  const endpoint = read('AWS_ENDPOINT') ?? read('WALE_S3_ENDPOINT')
  // Spilo's `WALE_S3_ENDPOINT` may have a scheme such as `https+path`, whose suffix is ignored.
  const [, protocol, host, port] = /^(https?)(?:\+\w+)?:\/\/([^/:]+)(?::(\d+))?\/*$/.exec(endpoint ?? '') ?? []
  if (endpoint !== null && protocol === undefined)
    variables.problems.push(`${prefix}AWS_ENDPOINT: expected https://HOST or https://HOST:PORT`)
  if (protocol === 'http' && !hasPgBackRest258(facts))
    variables.problems.push(`${prefix}AWS_ENDPOINT: expected https://HOST or https://HOST:PORT: plain HTTP ${TOO_OLD}`)
  const region = readRegion(variables, prefix, bucket)
  if (region === null && endpoint === null)
    variables.problems.push(`${prefix}AWS_REGION: is not set, and the name of the bucket ${bucket} does not say it`)
  const [key, secret] = [read('AWS_ACCESS_KEY_ID'), read('AWS_SECRET_ACCESS_KEY')]
  const hasRole = read('AWS_ROLE_ARN') !== null && read('AWS_WEB_IDENTITY_TOKEN_FILE') !== null
  // EKS sets this variable for the whole pod, so it has no `CLONE_` or `STANDBY_` prefix.
  const hasPodIdentity = hasPgBackRest258(facts) && variables.text('AWS_CONTAINER_CREDENTIALS_FULL_URI') !== null
  const isByPath = endpoint !== null || variables.flag(`${prefix}AWS_S3_FORCE_PATH_STYLE`)
  const [kms, authority] = [read('WALG_S3_SSE_KMS_ID'), read('WALG_S3_CA_CERT_FILE')]
  return {
    'repo1-type': 's3',
    'repo1-s3-bucket': bucket,
    'repo1-s3-region': region ?? 'us-east-1',
    'repo1-s3-endpoint': protocol === 'http' ? `http://${host}` : (host ?? `s3.${region}.amazonaws.com`),
    'repo1-s3-uri-style': isByPath ? 'path' : 'host',
    // Without an access key, pgBackRest uses the pod's web identity, else EKS Pod Identity, else the role of the instance (`auto`).
    ...(key && secret
      ? { 'repo1-s3-key': key, 'repo1-s3-key-secret': secret }
      : { 'repo1-s3-key-type': hasRole ? 'web-id' : hasPodIdentity ? 'pod-id' : 'auto' }),
    ...(port || protocol === 'http' ? { 'repo1-storage-port': port ?? '80' } : {}),
    ...(kms ? { 'repo1-s3-kms-key-id': kms } : {}),
    ...(authority ? { 'repo1-storage-ca-file': authority } : {}),
  }
}

function gcs(variables: Variables, { prefix }: ArchiveRequest, bucket: string): RepositoryOptions {
  const key = variables.text(`${prefix}GOOGLE_APPLICATION_CREDENTIALS`)
  return {
    'repo1-type': 'gcs',
    'repo1-gcs-bucket': bucket,
    ...(key ? { 'repo1-gcs-key': key } : { 'repo1-gcs-key-type': 'auto' }),
  }
}

function azure(variables: Variables, { prefix, facts }: ArchiveRequest, container: string): RepositoryOptions {
  const read = (name: string): string | null => variables.text(prefix + name)
  const [account, key, token] = ['AZURE_STORAGE_ACCOUNT', 'AZURE_STORAGE_ACCESS_KEY', 'AZURE_STORAGE_SAS_TOKEN'].map(
    read,
  )
  if (!account) variables.problems.push(`${prefix}AZURE_STORAGE_ACCOUNT: is not set`)
  if (!key && !token && !hasPgBackRest258(facts))
    variables.problems.push(
      `${prefix}AZURE_STORAGE_ACCESS_KEY: neither this nor ${prefix}AZURE_STORAGE_SAS_TOKEN is set, and a managed identity ${TOO_OLD}`,
    )
  return {
    'repo1-type': 'azure',
    'repo1-azure-container': container,
    'repo1-azure-account': account ?? '',
    ...(key || token ? { 'repo1-azure-key': key ?? token ?? '' } : {}),
    ...(key ? {} : { 'repo1-azure-key-type': token ? 'sas' : 'auto' }),
  }
}

/** pgBackRest cannot use these encryption keys. They are refused, because a user who has one must not get unencrypted backups. */
const OTHER_KEYS = ['WALG_PGP_KEY', 'WALG_PGP_KEY_PATH', 'WALG_LIBSODIUM_KEY_PATH', 'WALE_GPG_KEY_ID']

/** pgBackRest's own `repo1-cipher-pass` wins. Otherwise WAL-G's libsodium key serves as the passphrase. */
function encryption(variables: Variables, prefix: string, hasCipherPass: boolean): RepositoryOptions {
  const key = variables.text(`${prefix}WALG_LIBSODIUM_KEY`)
  const others = OTHER_KEYS.map((name) => prefix + name).filter((name) => variables.text(name) !== null)
  if (hasCipherPass) return { 'repo1-cipher-type': 'aes-256-cbc' }
  if (key !== null) return { 'repo1-cipher-type': 'aes-256-cbc', 'repo1-cipher-pass': key }
  for (const name of others)
    variables.problems.push(
      `${name}: pgBackRest cannot encrypt with it; set ${prefix}PGBACKREST_REPO1_CIPHER_PASS to a long random text`,
    )
  return {}
}
