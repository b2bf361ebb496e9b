// The options that say where a pgBackRest repository is and how to open it, and those that name a recovery target.

import { randomBytes } from 'node:crypto'
import { availableParallelism } from 'node:os'
import { positionPoint, type RecoveryPoint } from '../../backup/core/restorable.ts'
import {
  CONFIG_DIR,
  commandWith,
  configFileIn,
  configText,
  parseStorage,
  restoreProcesses,
  type Storage,
} from '../../backup/core/storage.ts'
import { installedStorage } from '../../backup/storage/file.ts'
import { LSN_FORM, RESTORE_POINT_FORM } from '../../cluster/wal/recovery-target.ts'
import type { Given } from '../cli/command.ts'
import { flag, text } from '../cli/command.ts'
import { CtlError, UsageError } from '../errors.ts'
import type { Session } from '../session.ts'
import { askSecret } from '../term/prompts.ts'

/** No option takes a secret, because every user of the host can read a command's arguments. */
export const STORAGE_OPTIONS = {
  s3Region: text('--s3-region', 'The region of the bucket', 'REGION'),
  s3Endpoint: text('--s3-endpoint', "For S3 other than Amazon's: https://HOST or https://HOST:PORT", 'URL'),
  s3CaFile: text('--s3-ca-file', "The CA of that endpoint's certificate", 'FILE'),
  encrypted: flag('--encrypted', 'The repository is encrypted with a passphrase'),
}

export const REPOSITORY_OPTION = text(
  '--repository',
  'On a host that lacks the settings: the directory or s3://BUCKET/PATH that backups --setup was given',
  'LOCATION',
)

/** @throws {UsageError} for an option of pgBackRest beside `--tool wal-g` */
export function checkToolOptions({
  tool,
  stanza,
  repository,
}: Record<'tool' | 'stanza' | 'repository', string | null>): void {
  if (tool === 'wal-g' && stanza !== null) throw new UsageError('WAL-G has no stanzas: leave out --stanza.')
  if (tool === 'wal-g' && repository !== null) throw new UsageError('--repository is for pgBackRest.')
}

const PASSPHRASE = 'PGBACKREST_REPO1_CIPHER_PASS'

/**
 * Reads the storage options, with the secrets from the environment or a prompt. Returns `null` if no location was given.
 * @param option the name of the command-line option whose value is `location`, for error messages
 */
export async function readStorage(
  { tools, terminal }: Pick<Session, 'tools' | 'terminal'>,
  option: string,
  location: string | null,
  { s3Region, s3Endpoint, s3CaFile, encrypted }: Given<typeof STORAGE_OPTIONS>,
): Promise<Storage | null> {
  const [, bucket, prefix = ''] = /^s3:\/\/([^/]*)(.*)$/.exec(location ?? '') ?? []
  if (bucket === undefined && (s3Region ?? s3Endpoint ?? s3CaFile) !== null)
    throw new UsageError(`--s3-region, --s3-endpoint and --s3-ca-file need ${option} s3://BUCKET/PATH.`)
  if (location === null && encrypted) throw new UsageError(`--encrypted needs ${option}.`)
  if (location === null) return null
  if (bucket === undefined ? !location.startsWith('/') : bucket.includes('@'))
    throw new UsageError(`Invalid value for '${option}': expected an absolute path, or s3://BUCKET/PATH.`)
  if (bucket !== undefined && (s3Region ?? s3Endpoint) === null)
    throw new UsageError("Missing option '--s3-region', or '--s3-endpoint' for S3 other than Amazon's.")
  const [, host, port = '443'] = /^https:\/\/([\w.-]+)(?::(\d+))?\/?$/.exec(s3Endpoint ?? '') ?? []
  if (s3Endpoint !== null && host === undefined)
    throw new UsageError("Invalid value for '--s3-endpoint': expected https://HOST or https://HOST:PORT.")
  const secret = async (name: string): Promise<string> => tools.env(name) ?? askSecret(terminal, name)
  const storage = parseStorage({
    path: (bucket === undefined ? location : prefix).replace(/\/+$/, '') || '/',
    s3:
      bucket === undefined
        ? null
        : {
            bucket,
            region: s3Region ?? 'us-east-1',
            endpoint: host === undefined ? null : `${host}:${port}`,
            authorities: s3CaFile === null ? null : await tools.readFile(s3CaFile),
            key: await secret('AWS_ACCESS_KEY_ID'),
            secret: await secret('AWS_SECRET_ACCESS_KEY'),
          },
    passphrase: encrypted ? await secret(PASSPHRASE) : tools.env(PASSPHRASE),
    salt: randomBytes(16).toString('hex'),
  })
  if (typeof storage === 'string') throw new CtlError(`Nothing was changed: ${storage}`)
  return storage
}

/** Reads the storage settings that `backups --setup` left on this host, for when the DCS cannot supply them. */
export function storageOfHost(stanza: string): Promise<Storage | null> {
  return installedStorage(configFileIn(CONFIG_DIR, stanza))
}

/** Gives `use` the command that starts pgBackRest for this storage, and leaves no file behind. Without a storage, `use` gets `null`. */
export function withStorage<T>(
  { tools }: Pick<Session, 'tools'>,
  storage: Storage | null,
  use: (command: readonly string[] | null) => Promise<T>,
): Promise<T> {
  if (storage === null) return use(null)
  const name = (suffix: string): { prefix: string; suffix: string } => ({ prefix: 'matriarch-pgbackrest-', suffix })
  return tools.withTemporaryFile(name('.crt'), storage.s3?.authorities ?? '', ({ path: caFile }) => {
    // The stanza and the data directory are dummy values, because a restore passes the real ones to pgBackRest.
    const config = configText(storage, {
      stanza: 'unused',
      dataDir: '/unused',
      caFile,
      lockDir: null,
      retention: null,
      restoreProcesses: restoreProcesses(availableParallelism()),
    })
    return tools.withTemporaryFile(name('.conf'), config, ({ path }) => use(commandWith(path)))
  })
}

/** The recovery targets besides `--at`. */
export const POINT_OPTIONS = {
  lsn: text('--lsn', 'The recovery target LSN, such as 16/B374D848', 'LSN'),
  restorePoint: text('--restore-point', 'The recovery target: a name given to pg_create_restore_point', 'NAME'),
  backup: text('--backup', 'With --restore-point: a backup from before it. Without it: the oldest', 'LABEL'),
}

export type GivenPoint = Given<typeof POINT_OPTIONS>

/** @throws {UsageError} */
export function readPoint({ at, lsn, restorePoint, backup }: GivenPoint & { at: string | null }): RecoveryPoint | null {
  if ([at, lsn, restorePoint].filter((one) => one !== null).length > 1)
    throw new UsageError('Give only one of --at, --lsn and --restore-point.')
  if (backup !== null && restorePoint === null) throw new UsageError('--backup needs --restore-point.')
  if (restorePoint !== null && !RESTORE_POINT_FORM.form.test(restorePoint))
    throw new UsageError(`--restore-point: expected ${RESTORE_POINT_FORM.expected}.`)
  if (restorePoint !== null) return { kind: 'name', name: restorePoint }
  const point = lsn === null ? null : positionPoint(lsn)
  if (lsn !== null && point === null) throw new UsageError(`--lsn ${lsn}: expected ${LSN_FORM.expected}.`)
  return point
}
