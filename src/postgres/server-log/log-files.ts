/*
 * Finds and reads the end of PostgreSQL's log, so that the agent can quote an error. The log is in the files of the logging collector, in a file that
 * stderr leads to, or in the copy that the agent's relay process keeps of stderr (stderr-copy.ts).
 */
import { constants, createReadStream, type Stats } from 'node:fs'
import { access, stat } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { text } from 'node:stream/consumers'
import { readText } from '../files.ts'
import type { LogFormat } from './records.ts'
import { copyFiles } from './stderr-copy.ts'

const TAIL_BYTES = 256 * 1024
const FORMATS: readonly LogFormat[] = ['stderr', 'csvlog', 'jsonlog']

export interface LogFile {
  readonly format: LogFormat
  readonly path: string
}

/** The files that the logging collector writes, or last wrote. PostgreSQL lists the plain one first. */
export async function collectorFiles(dataDir: string): Promise<readonly LogFile[]> {
  const listed = (await readText(join(dataDir, 'current_logfiles'))) ?? ''
  return Array.from(listed.matchAll(/^(\w+) (.+)$/gm)).flatMap(([, kind, name = '']) =>
    FORMATS.filter((format) => format === kind).map((format) => ({ format, path: resolve(dataDir, name) })),
  )
}

export function stderrOf(pid: number | 'self'): string {
  return `/proc/${pid}/fd/2`
}

/** @returns `null` unless this is a regular file that the agent may read. To open a pipe or a device could hang, or take its data away. */
export async function readableFile(path: string): Promise<Stats | null> {
  try {
    const found = await stat(path)
    await access(path, constants.R_OK)
    return found.isFile() ? found : null
  } catch {
    return null
  }
}

/**
 * Reads at most `TAIL_BYTES` from the end of a file, and nothing before the offset `from`. A first line that this limit has cut is dropped.
 * @returns `null` if the file cannot be read
 */
export async function tailOf(path: string, from = 0): Promise<string | null> {
  const size = (await readableFile(path))?.size
  if (size === undefined) return null
  // A file that is shorter than before was truncated by a rotation.
  const wanted = from > size ? 0 : from
  const start = Math.max(wanted, size - TAIL_BYTES)
  if (start >= size) return ''
  const tail = await text(createReadStream(path, { start, end: size - 1 })).catch(() => null)
  return tail !== null && start > wanted ? tail.replace(/^.*\n?/, '') : tail
}

/**
 * The end of the relay's copy of stderr. The copy rotates between two files, so the older one is read too while the newer one is short.
 * @returns `null` if there is no copy that was written since `sinceMs`
 */
export async function copiedStderr(dataDir: string, sinceMs = 0): Promise<string | null> {
  const [newer, older] = (await copyFiles(dataDir)) ?? []
  const found = newer ? await readableFile(newer) : null
  if (!newer || !older || !found || found.mtimeMs < sinceMs) return null
  const before = found.size < TAIL_BYTES ? await tailOf(older) : null
  return `${before ?? ''}${(await tailOf(newer)) ?? ''}`
}

/**
 * The end of the log of a running server, in the first of `formats` that it writes.
 * @returns the reason, if the agent cannot read that log
 */
export async function readServerLog(
  dataDir: string,
  postmaster: number | 'self',
  formats: readonly LogFormat[],
): Promise<{ readonly format: LogFormat; readonly log: string } | string> {
  const files = await collectorFiles(dataDir)
  const [file] = formats.flatMap((format) => files.filter((one) => one.format === format))
  if (file) {
    const log = await tailOf(file.path)
    return log === null ? `${file.path} is missing or not readable` : { format: file.format, log }
  }
  // The postmaster writes postmaster.opts when it starts. A copy of stderr that is older belongs to an earlier server, as happens when the present
  // one was started by hand and so has no relay.
  const startedMs = (await readableFile(join(dataDir, 'postmaster.opts')))?.mtimeMs
  const log = (await tailOf(stderrOf(postmaster))) ?? (await copiedStderr(dataDir, startedMs))
  return log === null ? 'it has no copy of the stderr of this server' : { format: 'stderr', log }
}
