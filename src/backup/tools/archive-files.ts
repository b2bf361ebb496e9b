/*
 * Lists the WAL archive and fetches single segments with pgBackRest or WAL-G, so that the agent can find gaps in the archive and compute the recovery
 * window.
 */

import { join } from 'node:path'
import { runTool, type ToolOutcome } from '../../pg-tools/tool.ts'
import type { ArchivedFile } from '../core/wal-archive.ts'
import { type ArchiveFiles, DONE, NOT_UNDERSTOOD, PGBACKREST_QUIET, REPOSITORY_QUERY_LIMIT_MS } from './port.ts'

type OnFile = (file: ArchivedFile) => void

const LIST_LIMIT_MS = 300_000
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
export function repoLsReader(onFile: OnFile): (piece: string) => void {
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

/** Streams a listing through its reader. One that names WAL and yields no file has an unknown format, and must not pass for an empty archive. */
async function listFiles(
  argv: readonly string[],
  readerFor: (onFile: OnFile) => (piece: string) => void,
  onFile: OnFile,
  signal: AbortSignal,
): Promise<ToolOutcome> {
  let [namesWal, hasFile] = [false, false]
  const read = readerFor((file) => {
    hasFile = true
    onFile(file)
  })
  const onOutputLine = (piece: string): boolean => {
    namesWal ||= /[0-9A-F]{24}/.test(piece)
    read(piece)
    return true
  }
  const outcome = await runTool(argv, { limitMs: LIST_LIMIT_MS, signal, inBackground: true, onOutputLine })
  return outcome.kind === 'done' && namesWal && !hasFile ? { kind: 'failed', reason: NOT_UNDERSTOOD } : outcome
}

/** Reads all repositories of pgBackRest as one archive, because recovery takes each file from any of them. */
export function pgBackRestFiles(command: readonly string[], stanza: string): ArchiveFiles {
  const commandFor = (repo: number) => [...command, `--stanza=${stanza}`, ...PGBACKREST_QUIET, `--repo=${repo}`]
  return {
    async list({ walFolders = [] }, onFile, signal) {
      for (const { repository, id } of walFolders) {
        const args = ['--output=json', '--recurse', 'repo-ls', `archive/${stanza}/${id}`]
        const outcome = await listFiles([...commandFor(repository), ...args], repoLsReader, onFile, signal)
        if (outcome.kind === 'failed') return outcome
      }
      return DONE
    },
    async segment({ walFolders = [] }, { name, folder, dataDir }, signal) {
      let outcome: ToolOutcome = { kind: 'failed', reason: 'this host has no data directory of the cluster' }
      const args = [`--pg1-path=${dataDir}`, '--no-archive-async', 'archive-get', name, join(folder, name)]
      for (const { repository } of dataDir === null ? [] : walFolders) {
        outcome = await runTool([...commandFor(repository), ...args], { limitMs: REPOSITORY_QUERY_LIMIT_MS, signal })
        if (outcome.kind === 'done') break
      }
      return outcome
    },
  }
}

export function walGFiles(command: readonly string[]): ArchiveFiles {
  // With a higher concurrency, WAL-G leaves processes behind that fetch the following segments.
  const env = { WALG_DOWNLOAD_CONCURRENCY: '1' }
  const lineReader = (onFile: OnFile) => (line: string) => {
    const file = parseWalGLine(line)
    if (file) onFile(file)
  }
  return {
    list: (_location, onFile, signal) => listFiles([...command, 'st', 'ls', 'wal_005/'], lineReader, onFile, signal),
    segment: (_location, { name, folder }, signal) =>
      runTool([...command, 'wal-fetch', name, join(folder, name)], { limitMs: REPOSITORY_QUERY_LIMIT_MS, signal, env }),
  }
}
