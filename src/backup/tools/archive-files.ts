/*
 * Lists the WAL archive and fetches single segments with pgBackRest or WAL-G, so that the agent can find gaps in the archive and compute the recovery
 * window.
 */
import { join } from 'node:path'
import { runTool, type ToolOptions, type ToolOutcome } from '../../pg-tools/tool.ts'
import type { Repository } from '../core/repository.ts'
import type { ArchivedFile } from '../core/wal-archive.ts'

/** `walFolders` names the folders that hold the cluster's WAL in pgBackRest's repositories. WAL-G does not need it. */
type WalLocation = Pick<Repository, 'walFolders'>

/** Reads the WAL archive of a repository. Nothing here writes to it. */
export interface ArchiveFiles {
  list(location: WalLocation, onFile: (file: ArchivedFile) => void, signal: AbortSignal): Promise<ToolOutcome>
  /**
   * Fetches the segment `name` into `folder`.
   * @param dataDir the data directory of a member on this host, without which pgBackRest delivers no segment
   */
  segment(
    location: WalLocation,
    request: { readonly name: string; readonly folder: string; readonly dataDir: string | null },
    signal: AbortSignal,
  ): Promise<ToolOutcome>
}

const FILE_LIMIT_MS = 60_000
const LIST_LIMIT_MS = 300_000
const DONE: ToolOutcome = { kind: 'done', output: '' }
/** Matches a file in the JSON of `pgbackrest repo-ls`. The groups are its name, its size and its time in seconds. */
const JSON_ENTRY = /([^"/]{1,100})":\{"type":"file","size":(\d+),"time":(\d+)[,}]/g
/**
 * How many characters of one chunk of a listing are kept for the next. This is longer than any entry, so an entry that spans two chunks is not
 * lost.
 */
const CARRIED_MAX = 1000
/** Matches a line such as `obj 4332547 2026-12-24 23:26:24.125087749 +0000 UTC 000000010000000000000002.lz4`. */
const WAL_G_LINE = /^obj +(\d+) +(\S+) ([\d:]{8})\S* ([+-]\d\d)(\d\d) \S+ +(\S+)/

/** Parses `pgbackrest repo-ls --output=json`, which is one long line, from chunks that may end anywhere. */
export function repoLsReader(onFile: (file: ArchivedFile) => void): (piece: string) => void {
  let rest = ''
  return (piece) => {
    const text = rest + piece
    let end = 0
    for (const { 0: whole, 1: name = '', 2: bytes, 3: seconds, index } of text.matchAll(JSON_ENTRY)) {
      onFile({ name, bytes: Number(bytes), archivedMs: Number(seconds) * 1000 })
      end = index + whole.length
    }
    rest = text.slice(end).slice(-CARRIED_MAX)
  }
}

/** Reads a line of `wal-g st ls`. */
export function parseWalGLine(line: string): ArchivedFile | null {
  const [, bytes, day, time, hours, minutes, name] = WAL_G_LINE.exec(line) ?? []
  const archivedMs = Date.parse(`${day}T${time}${hours}:${minutes}`)
  return name === undefined || Number.isNaN(archivedMs) ? null : { name, bytes: Number(bytes), archivedMs }
}

/** The options for a tool whose output is passed to `read` instead of being collected. */
function listingOptions(signal: AbortSignal, read: (line: string) => void): ToolOptions {
  const onOutputLine = (line: string): boolean => {
    read(line)
    return true
  }
  return { limitMs: LIST_LIMIT_MS, signal, inBackground: true, onOutputLine }
}

/** Reads all repositories of pgBackRest as one archive, because recovery takes each file from any of them. */
export function pgBackRestFiles(command: readonly string[], stanza: string): ArchiveFiles {
  const run = (repository: number, args: readonly string[], options: ToolOptions): Promise<ToolOutcome> =>
    runTool(
      [
        ...command,
        `--stanza=${stanza}`,
        '--log-level-console=off',
        '--log-level-stderr=warn',
        `--repo=${repository}`,
        ...args,
      ],
      options,
    )
  return {
    async list({ walFolders = [] }, onFile, signal) {
      for (const { repository, id } of walFolders) {
        const args = ['--output=json', '--recurse', 'repo-ls', `archive/${stanza}/${id}`]
        const outcome = await run(repository, args, listingOptions(signal, repoLsReader(onFile)))
        if (outcome.kind === 'failed') return outcome
      }
      return DONE
    },
    async segment({ walFolders = [] }, { name, folder, dataDir }, signal) {
      let outcome: ToolOutcome = { kind: 'failed', reason: 'this host has no data directory of the cluster' }
      const args = [`--pg1-path=${dataDir}`, '--no-archive-async', 'archive-get', name, join(folder, name)]
      for (const { repository } of dataDir === null ? [] : walFolders) {
        outcome = await run(repository, args, { limitMs: FILE_LIMIT_MS, signal })
        if (outcome.kind === 'done') break
      }
      return outcome
    },
  }
}

export function walGFiles(command: readonly string[]): ArchiveFiles {
  // With a higher concurrency, WAL-G leaves processes behind that fetch the following segments.
  const env = { WALG_DOWNLOAD_CONCURRENCY: '1' }
  return {
    list: (_location, onFile, signal) =>
      runTool(
        [...command, 'st', 'ls', 'wal_005/'],
        listingOptions(signal, (line) => {
          const file = parseWalGLine(line)
          if (file) onFile(file)
        }),
      ),
    segment: (_location, { name, folder }, signal) =>
      runTool([...command, 'wal-fetch', name, join(folder, name)], { limitMs: FILE_LIMIT_MS, signal, env }),
  }
}
