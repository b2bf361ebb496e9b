/*
 * A clone or a standby cluster has the system identifier of its source, so a backup tool would let it write into its source's repository. Such a copy
 * must therefore first be listed in the repository as a writer. This file reads the facts for that decision (core/writers.ts) and adds the entry.
 */

import { readFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import type { JsonObject } from '../cluster/text/json.ts'
import { parseInteger } from '../cluster/text/values.ts'
import { ARCHIVE_GUARD, readCopyMark, readLineage } from '../pg-tools/copy-mark.ts'
import type { Repository } from './core/repository.ts'
import { timelineOfFile } from './core/wal-archive.ts'
import {
  type ArchiveUse,
  type Claimant,
  type ClaimFacts,
  judgeRepositoryClaim,
  type WriterVerdict,
} from './core/writers.ts'
import type { BackupTool } from './tools/port.ts'

/**
 * Lists the WAL archive, to find its range of timelines and the time of its last write.
 * @returns `null` if the archive is empty, or an error text if it cannot be listed
 */
export async function archiveUse(
  { archive }: Pick<BackupTool, 'archive'>,
  repository: Repository,
  signal: AbortSignal,
): Promise<ArchiveUse | null | string> {
  const use = { lastWriteMs: 0, lowestTimeline: Number.POSITIVE_INFINITY, highestTimeline: 0 }
  const listed = await archive.list(
    repository,
    ({ name, archivedMs }) => {
      const timeline = timelineOfFile(name)
      if (timeline === null) return
      use.lastWriteMs = Math.max(use.lastWriteMs, archivedMs)
      use.lowestTimeline = Math.min(use.lowestTimeline, timeline)
      use.highestTimeline = Math.max(use.highestTimeline, timeline)
    },
    signal,
  )
  if (listed.kind === 'failed') return listed.reason
  return use.highestTimeline === 0 ? null : use
}

/**
 * The file that describes a cluster which wrote to the repository and is known to have ended. The container image writes it beside the script
 * that guards `archive_command`. It is neither in the data directory nor in the DCS, so no backup or clone has it.
 */
export const ENDED_WRITER = 'archive-ended-writer'

/** A missing or malformed file is harmless, because this cluster then only waits the full time before it takes the repository over. */
async function readEndedWriter(guard: string): Promise<Pick<Claimant, 'endedWriter'>> {
  const text = await readFile(join(dirname(guard), ENDED_WRITER), 'utf8').catch(() => '')
  const [, timeline, backup] = /^(\d{1,10}) (\S+)$/.exec(text) ?? []
  return backup === undefined ? {} : { endedWriter: { timeline: Number(timeline), backup } }
}

/**
 * Reads the local facts about this cluster as a claimant, which is a copy that wants to write to the repository. Returns `null` if the data is not a
 * copy of another cluster.
 */
export async function readClaimant(dataDir: string, parameters: JsonObject): Promise<Claimant | null> {
  const mark = await readCopyMark(dataDir)
  if (!mark) return null
  const command = parameters['archive_command']
  const guardScript = typeof command === 'string' ? ARCHIVE_GUARD.exec(command)?.[1] : undefined
  return {
    mark,
    ...(await readLineage(dataDir)),
    ...(guardScript === undefined ? {} : await readEndedWriter(guardScript)),
    holdsWalBack: guardScript !== undefined,
    archiveTimeoutMs: 1000 * (parseInteger(parameters['archive_timeout'], 's') ?? 0),
  }
}

type ClaimTool = Pick<BackupTool, 'name' | 'archive' | 'writers'>
type ClaimInput = Claimant & Pick<ClaimFacts, 'takeOverMs' | 'nowMs'> & { readonly repository: Repository }

/**
 * A bid announces that a cluster wants to write to the repository. It is the cluster's ID in reverse, and is listed among the writers so that
 * other clusters see it, but it gives no right to write.
 */
const bidOf = (id: string): string => id.split('').toReversed().join('')

/** One cluster's attempts to get the right to write to a backup repository. It keeps its state from one attempt to the next. */
export class RepositoryClaim {
  readonly #now: () => number
  /** The writers and bids that the last `examine` found, without this cluster's own bid. */
  #otherWriters: readonly string[] = []
  /** The last listing of the writers and the archive, and since when it has been the same. */
  #lastListing = { state: '', since: 0 }

  /** @param now a monotonic clock */
  constructor(now: () => number) {
    this.#now = now
  }

  /**
   * Decides whether this cluster may write to the repository, without writing anything. The archive is listed only if the list of writers does not
   * settle that.
   */
  async examine(tool: ClaimTool, given: ClaimInput, signal: AbortSignal): Promise<WriterVerdict> {
    const unreadable = (reason: string): WriterVerdict => ({
      kind: 'refused',
      reason: `the repository cannot be read: ${reason}`,
    })
    const listed = await tool.writers.list(signal)
    if (typeof listed === 'string') return unreadable(listed)
    const writers = listed.filter((id) => id !== bidOf(given.mark.id))
    this.#otherWriters = writers
    const facts = { ...given, writers, isPathPerVersion: tool.name === 'wal-g' }
    const claim = judgeRepositoryClaim({ ...facts, unchangedMs: 0 })
    if (claim.kind !== 'needs listing') return claim
    const use = await archiveUse(tool, given.repository, signal)
    if (typeof use === 'string') return unreadable(use)
    const state = JSON.stringify([writers, use])
    if (state !== this.#lastListing.state) this.#lastListing = { state, since: this.#now() }
    return judgeRepositoryClaim({ ...facts, use, unchangedMs: this.#now() - this.#lastListing.since })
  }

  /**
   * Adds this cluster to the repository's list of writers, after `examine` has allowed it. Each cluster first writes a bid and then reads the
   * list, so of two clusters that race at least one sees the other and gives up.
   * @returns the reason why the ID was not listed, or `null` on success
   */
  async registerAsWriter({ writers }: ClaimTool, id: string, signal: AbortSignal): Promise<string | null> {
    const bid = await writers.add(bidOf(id), signal)
    const listed = bid.kind === 'failed' ? bid.reason : await writers.list(signal)
    if (typeof listed === 'string') return `the repository cannot be written to: ${listed}`
    // An entry that `examine` has not seen, other than this cluster's own bid, comes from a rival.
    if (listed.some((one) => one !== bidOf(id) && !this.#otherWriters.includes(one)))
      return 'another cluster has claimed the repository at the same time: give this cluster a repository of its own'
    const added = await writers.add(id, signal)
    return added.kind === 'failed' ? `the repository cannot be written to: ${added.reason}` : null
  }
}
