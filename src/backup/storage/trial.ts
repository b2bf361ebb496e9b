/*
 * Tries a backup location on one member before pgBackRest is configured with it. Otherwise a wrong location would show only when archiving fails and
 * WAL piles up.
 */
import { createHash } from 'node:crypto'
import { readFile, realpath, rm } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { isVersionBelow } from '../../cluster/keys/member.ts'
import { historyFileName, type Timeline } from '../../cluster/wal/timeline.ts'
import { LEAST_SEGMENT_BYTES } from '../../cluster/wal/wal-segment.ts'
import { putFile } from '../../files/put-file.ts'
import { walFolder } from '../../pg-tools/history-files.ts'
import { runTool } from '../../pg-tools/tool.ts'
import { RepositoryClaim, readClaimant } from '../claim.ts'
import { harmfulWalIn } from '../core/abandoned.ts'
import type { Repository } from '../core/repository.ts'
import { commandWith, locationOf, type Storage, secretsOf } from '../core/storage.ts'
import { supportOf } from '../core/tool-versions.ts'
import { ArchiveListing, segmentBytesOf } from '../core/wal-archive.ts'
import { pgBackRest } from '../tools/pgbackrest.ts'
import { type BackupSource, type BackupTool, REPOSITORY_QUERY_LIMIT_MS } from '../tools/port.ts'
import { fileObstacle, storageId, withTrialFile } from './file.ts'

/** A backup location as one member would use it. Each check in this file returns why the member cannot use it, or `null` if it can. */
export interface RepositoryTrial {
  readonly storage: Storage
  readonly file: string
  readonly stanza: string
  readonly source: BackupSource
  /** The system identifier of the cluster, or `null` if it is unknown. */
  readonly systemIdentifier: string | null
  /** The timeline of this member, if it is the primary and the storage is new to the cluster. The archive is compared with its history. */
  readonly timeline?: Timeline | undefined
}

/** Version 2.41 added annotations, in which the results of restore tests are stored. */
const OLDEST_MINOR = 41

/**
 * Finds what would make archiving fail on this member, such as a missing or old pgBackRest, a wrong secret, a directory that is not shared, or
 * another cluster's stanza of the same name.
 */
export async function tryRepository(
  trial: RepositoryTrial,
  mode: 'stanza may be missing' | 'create stanza' | 'stanza must exist',
  signal: AbortSignal,
): Promise<string | null> {
  const { storage, file, stanza, source } = trial
  const obstacle = (await toolObstacle(source.dataDir, signal)) ?? (await fileObstacle(file, source.dataDir))
  if (obstacle !== null) return obstacle
  const member = { stanza, dataDir: source.dataDir, retention: null }
  const failure = await withTrialFile(file, storage, member, async (trialFile) => {
    const tool = pgBackRest(commandWith(trialFile), stanza)
    const read = await tool.list(signal)
    if (read.kind === 'unknown') return unreadable(storage, read.reason)
    const refusal = whyUnusable(read.repository, trial)
    if (refusal !== null) return refusal
    if (mode === 'stanza must exist')
      return read.repository.database ? null : `${locationOf(storage)} ${NOT_SHARED}: it has no stanza ${stanza} here`
    const abandoned = await whyArchiveHasAbandonedWal(tool, read.repository, trial, signal)
    if (abandoned !== null) return abandoned
    // A clone or a standby cluster has its source's system identifier, and could archive into its source's repository. So such a copy (the claimant)
    // must be listed in the repository as a writer, which is checked and done here. A trial ignores `backup.take_over`, so it never takes a
    // repository over from its former writer.
    const claimant = await readClaimant(source.dataDir, {})
    const ownership = new RepositoryClaim(() => performance.now())
    const given = { repository: read.repository, takeOverMs: null, nowMs: Date.now() }
    const claim = claimant && (await ownership.examine(tool, { ...given, ...claimant }, signal))
    if (claim?.kind === 'refused') return `${locationOf(storage)}: ${claim.reason}`
    if (mode === 'stanza may be missing') return null
    const made = await tool.createStanza?.(source, signal)
    if (made?.kind === 'failed') return `pgBackRest cannot create the stanza ${stanza}: ${made.reason}`
    return claimant && claim?.kind !== 'listed' ? ownership.registerAsWriter(tool, claimant.mark.id, signal) : null
  }).catch((error: Error) => `the agent cannot write into ${dirname(file)} (see --config-dir): ${error.message}`)
  return failure && secretsOf(storage).reduce((text, secret) => text.replaceAll(secret, '***'), failure)
}

async function toolObstacle(dataDir: string, signal: AbortSignal): Promise<string | null> {
  const versionOutput = await runTool(['pgbackrest', 'version'], { limitMs: REPOSITORY_QUERY_LIMIT_MS, signal })
  if (versionOutput.kind === 'failed')
    return `pgBackRest does not run: ${versionOutput.reason}. Install the package pgbackrest`
  const [version = '', major, minor] = /(\d+)\.(\d+)(?:\.\d+)?/.exec(versionOutput.output) ?? []
  const isRecent = Number(major) > 2 || Number(minor) >= OLDEST_MINOR
  // A new member has no data yet.
  const postgres = Number(await readFile(join(dataDir, 'PG_VERSION'), 'utf8').catch(() => ''))
  const support = supportOf('pgbackrest', version, postgres)
  // The message names the higher of two minimum versions: the one that this PostgreSQL needs, or the one that the agent needs.
  if (support.kind === 'too old' && !isVersionBelow(support.needed, [2, OLDEST_MINOR]))
    return `pgBackRest is ${version}, which cannot archive the WAL of PostgreSQL ${postgres}: expected ${support.needed} or later`
  return isRecent ? null : `pgBackRest is ${version}: expected 2.${OLDEST_MINOR} or later`
}

function whyUnusable(
  { problem, database }: Repository,
  { storage, stanza, systemIdentifier }: RepositoryTrial,
): string | null {
  if (problem !== null) return unreadable(storage, problem)
  return database && systemIdentifier !== null && database.systemIdentifier !== systemIdentifier
    ? `${locationOf(storage)} has the backups of another cluster named ${stanza}: their system identifier is ${database.systemIdentifier}, not ${systemIdentifier}. Choose another path`
    : null
}

/** Refuses an archive with WAL from a history that the cluster does not share, because a member could replay it in place of its own. */
async function whyArchiveHasAbandonedWal(
  tool: BackupTool,
  repository: Repository,
  { storage, source, timeline }: RepositoryTrial,
  signal: AbortSignal,
): Promise<string | null> {
  if (timeline === undefined || !repository.database) return null
  const folder = walFolder(source.dataDir)
  // If the segment size is unknown, the smallest is a safe guess. It makes segments seem to begin earlier, so no repository is refused wrongly.
  const segmentBytes = segmentBytesOf(repository.backups) ?? LEAST_SEGMENT_BYTES
  const listing = new ArchiveListing(segmentBytes)
  const listed = await tool.archive.list(repository, (file) => listing.add(file), signal)
  if (listed.kind === 'failed') return unreadable(storage, listed.reason)
  const histories = listing.historyFiles.length === 0 ? new Map() : await tool.histories(repository, timeline, signal)
  if (typeof histories === 'string') return unreadable(storage, histories)
  // The first timeline has no history file.
  const history = await readFile(join(folder, historyFileName(timeline)), 'utf8').catch(() => '')
  const found = harmfulWalIn({ segmentBytes, runs: listing.runs, histories }, { timeline, history })
  return (
    found &&
    `${locationOf(storage)} has abandoned WAL, which can crash a member that restores it: ${found}. Choose a new, empty location`
  )
}

/** The message for a repository that cannot be read, with the likely cause if pgBackRest's error shows one. */
function unreadable(storage: Storage, reason: string): string {
  const hint = /\b403\b/.test(reason)
    ? 'S3 refuses the keys, or they have no access to the bucket'
    : /CryptoError|FormatError/.test(reason) && !/certificate|TLS/.test(reason)
      ? 'the passphrase is wrong or missing, or the repository is not encrypted'
      : 'it cannot be read'
  return `${locationOf(storage)}: ${hint}: ${reason}`
}

const NOT_SHARED = 'is not the same storage on every member'

/**
 * The path of the file by which the members check that they share the backup directory. Its name depends only on the stanza and the member, so
 * that a later run replaces what a killed run has left.
 */
function markerPath({ storage, stanza }: RepositoryTrial, member: string): string {
  const name = createHash('sha256').update(`${stanza}/${member}`).digest('hex').slice(0, 16)
  return join(storage.path, `.matriarch-setup-${name}`)
}

/**
 * Writes a file into the backup directory, for the other members to find. A missing directory is not created, because an empty mount point would
 * then become a local repository.
 */
export async function writeSharingMarker(trial: RepositoryTrial, member: string): Promise<string | null> {
  const { storage, source } = trial
  if (storage.s3) return null
  try {
    const [folder, dataDir] = [await realpath(storage.path), await realpath(source.dataDir)]
    if (`${folder}/`.startsWith(`${dataDir}/`)) return `${storage.path} is inside the data directory`
    await putFile(markerPath(trial, member), storageId(storage), 0o640)
    return null
  } catch (error) {
    return `${storage.path}: expected a directory that the agent's user can write to: ${(error as Error).message}`
  }
}

/** Checks that the file which each of these members has written into the backup directory can be read here. */
export async function checkSharingMarkers(trial: RepositoryTrial, members: readonly string[]): Promise<string | null> {
  const { storage } = trial
  const missing: string[] = []
  for (const member of storage.s3 ? [] : members)
    if ((await readFile(markerPath(trial, member), 'utf8').catch(() => '')) !== storageId(storage)) missing.push(member)
  return missing.length === 0
    ? null
    : `${storage.path} ${NOT_SHARED}: a file written by ${missing.join(', ')} cannot be read here. Mount one shared file system there, or use S3`
}

export async function removeSharingMarker(trial: RepositoryTrial, member: string): Promise<null> {
  if (!trial.storage.s3) await rm(markerPath(trial, member), { force: true })
  return null
}
