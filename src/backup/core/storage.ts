/*
 * `matriarchctl backups --setup` lets the agents write pgBackRest's configuration file. This file validates the location and secrets that the user
 * has given, and prints that configuration. They are also kept as JSON in its first comment, from which an agent reads them back.
 */
import type { BackupPlan, Retention } from '../../cluster/settings/backup-plan.ts'
import { isObject, type Json, type JsonObject, parseJson } from '../../cluster/text/json.ts'
import { ARCHIVE_PUSH_SECTION } from './archive-push.ts'

/** Where `backups --setup` keeps the backups, and the secrets that open that place. None of this is ever written into the DCS. */
export type Storage = {
  /** The directory, or the prefix in the bucket. */
  readonly path: string
  readonly s3: S3Access | null
  /** It is `null` if the repository is not encrypted. */
  readonly passphrase: string | null
  /** A random salt for the hash of these settings, which is their ID in the DCS. It keeps the secrets from being guessed from that hash. */
  readonly salt: string
}

export type S3Access = {
  readonly bucket: string
  readonly region: string
  /** The endpoint as `host:port`, or `null` for Amazon S3. */
  readonly endpoint: string | null
  /** The CA certificates in PEM format, or `null` for the CAs of the system. */
  readonly authorities: string | null
  readonly key: string
  readonly secret: string
}

/** The systemd unit creates this directory, and only the agent's user has access to it. */
export const CONFIG_DIR = '/var/lib/matriarch'

/** Such a path needs no quotes in `archive_command` and `backup.command`. */
const PLAIN_PATH = /^\/[\w./+@=-]{0,500}$/
/** A value has no line break, which would begin another option in pgBackRest's file, and no outer blanks, which pgBackRest would trim. */
const ONE_LINE = /^(?! )[^\p{Cc}]{1,1000}(?<! )$/u
const HEADER =
  '# Written by Matriarch, which undoes changes. Use matriarchctl backups --setup. The next line has the secrets too.\n# '
/** pgBackRest refuses a file with a line of 64 KiB, even a comment. A CA bundle can be longer. */
const LINE_BYTES_MAX = 65_500
const CONTINUATION = '\n#+ '

/** Whether the path is absolute, needs no quotes, and has no `//`, no `.` or `..` part and no trailing slash. */
export function isPlainPath(path: string): boolean {
  return PLAIN_PATH.test(path) && !/\/\/|\/\.\.?(?:\/|$)|.\/$/.test(path)
}

/** @returns the storage, or a text that says what is wrong and quotes no secret */
export function parseStorage(value: Json | undefined): Storage | string {
  const { path, s3 = null, passphrase = null, salt } = isObject(value) ? value : {}
  if (typeof path !== 'string' || !isPlainPath(path))
    return `the path ${shown(path)}: expected an absolute one of letters, digits and . _ - + @ = /`
  if (passphrase !== null && !isOneLine(passphrase)) return 'the passphrase: expected one line without outer spaces'
  if (!isOneLine(salt)) return 'the salt is missing'
  const access = s3 === null ? null : parseS3(s3)
  return typeof access === 'string' ? access : { path, s3: access, passphrase, salt }
}

function parseS3(value: Json): S3Access | string {
  const { bucket, region, endpoint = null, authorities = null, key, secret } = isObject(value) ? value : {}
  if (!matches(bucket, /^\w[\w.-]{1,254}$/)) return `the bucket ${shown(bucket)}: expected letters, digits and . _ -`
  if (!matches(region, /^[\w-]{1,64}$/)) return `the region ${shown(region)}: expected a name such as eu-central-1`
  if (endpoint !== null && !matches(endpoint, /^[\w.-]{1,255}:\d{1,5}$/))
    return `the endpoint ${shown(endpoint)}: expected https://HOST or https://HOST:PORT`
  if (authorities !== null && !(matches(authorities, /-----BEGIN CERTIFICATE-----/) && authorities.length < 500_000))
    return 'the CA file: expected certificates in PEM format, of at most 500 kB'
  if (!isOneLine(key) || !isOneLine(secret)) return 'the S3 keys: expected one line each, without outer spaces'
  return { bucket, region, endpoint, authorities, key, secret }
}

function matches(value: Json | undefined, form: RegExp): value is string {
  return typeof value === 'string' && form.test(value)
}

function isOneLine(value: Json | undefined): value is string {
  return matches(value, ONE_LINE)
}

function shown(value: Json | undefined): string {
  return JSON.stringify(value ?? null).slice(0, 100)
}

export function secretsOf({ s3, passphrase }: Storage): readonly string[] {
  return [s3?.secret, s3?.key, passphrase].filter((one) => typeof one === 'string')
}

export function locationOf({ path, s3 }: Storage): string {
  return s3 ? `s3://${s3.bucket}${path}${s3.endpoint === null ? '' : ` at ${s3.endpoint}`}` : path
}

export function configFileIn(folder: string, stanza: string): string {
  return `${folder}/pgbackrest-${stanza}.conf`
}

export function commandWith(configFile: string): readonly string[] {
  return ['pgbackrest', `--config=${configFile}`]
}

/** @returns the configuration file that the agents maintain, or `null` if the tool is configured by hand */
export function managedFile(plan: BackupPlan | null): string | null {
  const file = plan?.command.find((word) => word.startsWith('--config='))?.slice('--config='.length)
  // Only `backups --setup` puts a `storageId`, the hash of the settings, into the dynamic configuration.
  return plan?.storageId !== undefined && file !== undefined && isPlainPath(file) ? file : null
}

/** The settings that differ between the hosts or come from the dynamic configuration. */
export interface HostSettings {
  readonly stanza: string
  readonly dataDir: string
  readonly caFile: string
  /** It is `null` for pgBackRest's default. */
  readonly lockDir: string | null
  readonly retention: Retention | null
  readonly restoreProcesses: number
  /** The options of archiving. A file that only serves to read the repository has none. */
  readonly archivePush?: Readonly<Record<string, string>>
}

/** pgBackRest's configuration file. */
export function configText(storage: Storage, host: HostSettings): string {
  const { path, s3, passphrase } = storage
  const options = {
    'repo1-path': path,
    ...(s3 && s3Options(s3, host.caFile)),
    ...(passphrase !== null && { 'repo1-cipher-type': 'aes-256-cbc', 'repo1-cipher-pass': passphrase }),
    ...retentionOptions(host.retention),
    'repo1-bundle': 'y',
    'compress-type': 'zst',
    'process-max': 2,
    // No log file is needed, because the program that calls pgBackRest gets its errors.
    'log-level-file': 'off',
    ...(host.lockDir !== null && { 'lock-path': host.lockDir }),
  }
  const sections = [
    sectionText('global', options),
    ...(host.archivePush ? [sectionText(ARCHIVE_PUSH_SECTION, host.archivePush)] : []),
    sectionText('global:restore', { 'process-max': host.restoreProcesses }),
    sectionText(host.stanza, { 'pg1-path': host.dataDir }),
  ]
  return `${HEADER}${wrapped(JSON.stringify(storage))}\n${sections.join('\n')}`
}

/** One section of pgBackRest's configuration file. */
export function sectionText(name: string, options: Readonly<Record<string, string | number>>): string {
  const lines = Object.entries(options).map(([option, value]) => `${option}=${value}\n`)
  return `[${name}]\n${lines.join('')}`
}

/** Splits the JSON over several comment lines if it is too long for one. */
function wrapped(line: string): string {
  if (new TextEncoder().encode(line).length <= LINE_BYTES_MAX) return line
  // 16,000 characters fit into one line, because a character takes at most four bytes.
  return (line.match(/.{1,16000}/gsu) ?? []).join(CONTINUATION)
}

function s3Options({ bucket, region, endpoint, authorities, key, secret }: S3Access, caFile: string): JsonObject {
  const [host, port] = endpoint?.split(':') ?? []
  return {
    'repo1-type': 's3',
    'repo1-s3-bucket': bucket,
    'repo1-s3-region': region,
    'repo1-s3-endpoint': host ?? `s3.${region}.amazonaws.com`,
    // Amazon's certificate does not cover the host name of a bucket whose name has a dot.
    'repo1-s3-uri-style': host === undefined && !bucket.includes('.') ? 'host' : 'path',
    'repo1-s3-key': key,
    'repo1-s3-key-secret': secret,
    ...(port !== undefined && { 'repo1-storage-port': port }),
    ...(authorities !== null && { 'repo1-storage-ca-file': caFile }),
  }
}

/**
 * pgBackRest's retention counts either backups or days. If the user has set both, no option is written, because either one could delete what the
 * other was to keep. `days` 0 and `fullBackups` 1 are the values that add nothing to the other limit.
 */
function retentionOptions(retention: Retention | null): JsonObject {
  if (retention?.days === 0) return { 'repo1-retention-full': retention.fullBackups }
  if (retention?.fullBackups === 1)
    return { 'repo1-retention-full-type': 'time', 'repo1-retention-full': retention.days }
  return {}
}

/** @returns `null` if Matriarch has not written this file */
export function readConfigText(text: string): { readonly storage: Storage; readonly dataDir: string } | null {
  if (!text.startsWith(HEADER)) return null
  const [line = ''] = text.slice(HEADER.length).replaceAll(CONTINUATION, '').split('\n', 1)
  const storage = parseStorage(parseJson(line))
  return typeof storage === 'string' ? null : { storage, dataDir: /^pg1-path=(.*)$/m.exec(text)?.[1] ?? '' }
}

/** How many processes restore a backup, unless the user has chosen. They also wait for the repository, so a small host gets more than it has cores. */
export function restoreProcesses(cores: number): number {
  return Math.min(Math.max(cores, 4), 16)
}
