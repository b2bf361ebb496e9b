/*
 * Where the backups and WAL of a cluster are. The location is read from the same variables as in Spilo, Zalando's PostgreSQL image, so that a
 * migrated cluster finds its archive. pgbackrest.ts and wal-g.ts turn it into each tool's settings.
 */
import type { BackupToolName } from '../../cluster/settings/backup-plan.ts'
import type { Container, WrittenFile } from '../container.ts'
import type { Variables } from '../variables.ts'

export interface ArchiveRequest extends Container {
  /**
   * The names of the archive's variables begin with this. It is empty for this cluster's own archive. It is unrelated to a `_PREFIX` at the end of a
   * variable's name, which means a URL or a directory (`WALG_S3_PREFIX`), or a text before the scope (`WAL_BUCKET_SCOPE_PREFIX`).
   */
  readonly prefix: '' | 'CLONE_' | 'STANDBY_'
  /** The cluster that writes to the archive. */
  readonly scope: string
  /** It is set only for the archive into which this cluster makes its backups. */
  readonly fullBackupsKept?: number
}

/** Describes how this container reaches the backups and WAL of one cluster. */
export interface Archive {
  readonly tool: BackupToolName
  /** These files hold the tool's settings, including secrets. */
  readonly files: readonly WrittenFile[]
  /** The tool needs this folder, and does not create it. */
  readonly folder: string | null
  /** This command line starts the tool with these settings. */
  readonly command: readonly string[]
  readonly archiveCommand: string
  /** This `restore_command` is meant for a standby, which tries again after every failure. */
  readonly restoreCommand: string
}

/** Locates a repository in object storage. */
export interface Bucket {
  readonly kind: 's3' | 'gs' | 'azure'
  readonly name: string
  /** The path is empty, or begins with `/` and does not end with one. */
  readonly path: string
  /** The variables name only the bucket, so `path` is Spilo's default. */
  readonly hasDefaultPath: boolean
}

/** A variable with a whole URL takes precedence over one that names only a bucket. */
const CLOUDS = [
  { kind: 's3', bucketVariables: ['WAL_S3_BUCKET'], urlVariables: ['WALG_S3_PREFIX', 'WALE_S3_PREFIX'] },
  {
    kind: 'gs',
    bucketVariables: ['WAL_GS_BUCKET', 'WAL_GCS_BUCKET'],
    urlVariables: ['WALG_GS_PREFIX', 'WALE_GS_PREFIX'],
  },
  { kind: 'azure', bucketVariables: [], urlVariables: ['WALG_AZ_PREFIX'] },
] as const

/** Reads Spilo's variables for a bucket, such as `WAL_S3_BUCKET` and `WALG_GS_PREFIX`. */
export function readBucket(variables: Variables, request: ArchiveRequest): Bucket | null {
  const { prefix } = request
  const spiloPath = defaultPath(variables, request)
  for (const { kind, bucketVariables, urlVariables } of CLOUDS) {
    for (const variable of urlVariables.map((one) => prefix + one)) {
      const text = variables.text(variable)
      if (text === null) continue
      const [, name, path = ''] = /^\w+:\/\/([\w.-]+)((?:\/.*[^/])?)\/*$/.exec(text) ?? []
      if (name) return { kind, name, path, hasDefaultPath: false }
      variables.reportInvalid(variable, `${kind}://BUCKET/PATH`)
    }
    for (const variable of bucketVariables) {
      const text = variables.matching(prefix + variable, /^[\w.-]+(\/[\w.-]+)*$/, 'the name of a bucket')
      const [name, ...folders] = text?.split('/') ?? []
      if (name) return { kind, name, path: ['', ...folders].join('/') + spiloPath, hasDefaultPath: true }
    }
  }
  return null
}

/**
 * Returns Spilo's default path: `/spilo/`, then the scope between the values of `WAL_BUCKET_SCOPE_PREFIX` and `WAL_BUCKET_SCOPE_SUFFIX`. The first
 * defaults to the namespace and a dash, or to nothing in the namespace `default`.
 */
function defaultPath(variables: Variables, { prefix, scope }: ArchiveRequest): string {
  const ofPod = variables.text('DCS_ENABLE_KUBERNETES_API') && variables.text('POD_NAMESPACE')
  const namespace = variables.text('NAMESPACE') ?? ofPod ?? 'default'
  const scopePrefix =
    variables.textEvenIfEmpty(`${prefix}WAL_BUCKET_SCOPE_PREFIX`) ?? (namespace === 'default' ? '' : `${namespace}-`)
  return `/spilo/${scopePrefix}${scope}${variables.text(`${prefix}WAL_BUCKET_SCOPE_SUFFIX`) ?? ''}`
}

/** Returns the directory of an archive on a file system, or `null` if none is set. */
export function readFolder(variables: Variables, { prefix }: ArchiveRequest): string | null {
  return (
    variables.matching(`${prefix}WALG_FILE_PREFIX`, /^\/.+$/, 'a path that begins with /')?.replace(/\/$/, '') ?? null
  )
}

/** Takes `AWS_REGION`, or else the region in a bucket name like `backups-eu-central-1-4711`. */
export function readRegion(variables: Variables, prefix: string, bucket: string): string | null {
  return variables.text(`${prefix}AWS_REGION`) ?? /(?:^|-)([a-z]{2}(?:-[a-z]+)+-\d)(?:-|$)/.exec(bucket)?.[1] ?? null
}
