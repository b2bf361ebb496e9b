// A standby's part of linking: it builds the new cluster in a folder beside its data, which it only reads.
import { createHash } from 'node:crypto'
import { createReadStream } from 'node:fs'
import { link, lstat, mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { promisify } from 'node:util'
import { createGunzip, gunzip } from 'node:zlib'
import { localTimeMs } from '../../cluster/text/timestamp.ts'
import type { Lsn } from '../../cluster/wal/lsn.ts'
import { syncDirectory } from '../../files/sync.ts'
import { appendFile, writeFile } from '../../files/write.ts'
import { recordEnd } from '../../pg-tools/wal-record.ts'
import type { ControlData } from '../../ports/postgres-data.ts'
import { checkpointMark } from '../core/in-place/descent.ts'
import {
  isMap,
  type LinkedFile,
  type LinkList,
  parseLinkList,
  whyFileUnfit,
  whyListUnfit,
  whyNotAtCheckpoint,
} from '../core/in-place/links.ts'
import type { InPlaceRecord } from '../core/in-place/record.ts'
import { inBatches, LIST_FILE, loggedLength, OFFER_FOLDER, PACK_FILE, sha256 } from './link-files.ts'

/** Reads a part of a file in the leader's data directory. The result is shorter at the end of the file. */
export type ReadAtLeader = (path: string, offset: number, length: number) => Promise<Uint8Array>

export interface Linking {
  readonly record: Pick<InPlaceRecord, 'old' | 'links' | 'lastCheckpoint'>
  /** The data of the stopped standby, and their control file. */
  readonly oldData: string
  readonly control: ControlData
  /** It must not exist yet. */
  readonly newData: string
  readonly leaderLsn: Lsn
  readonly read: ReadAtLeader
}

const CHUNK_BYTES = 2 ** 20
const MAX_LIST_BYTES = 2 ** 27
/** At least the size of a checkpoint record, and less than that of a checkpoint record and any other. */
const CHECKPOINT_RECORD_BYTES = 136

/** Identifies the last checkpoint or restartpoint in a control file. */
export function lastCheckpointOf({ checkpointTimeline, checkpointLsn, items }: ControlData): string | null {
  if (!checkpointTimeline || !checkpointLsn) return null
  return checkpointMark(checkpointTimeline, checkpointLsn, localTimeMs(items['Time of latest checkpoint'] ?? '') / 1000)
}

/**
 * Builds the new cluster as a standby, and syncs it. It has no configuration files yet.
 * @throws {Error} with the reason why this member needs a whole copy
 */
export async function buildFromLinks(linking: Linking, signal: AbortSignal): Promise<void> {
  const { record, control, newData, leaderLsn } = linking
  if (record.links === undefined)
    throw new Error('the upgrade has no list of files: its leader has logged why, or a release before 6.0 took part')
  const walEnd = provenWalEnd(linking)
  await mkdir(join(newData, OFFER_FOLDER), { recursive: true })
  const list = await fetchList(linking, record.links)
  refuseFor(whyListUnfit(list, { checksums: control.items['Data page checksum version'] ?? '', walEnd, leaderLsn }))
  for (const folder of list.folders) await mkdir(join(newData, folder))
  await inBatches(list.linked, signal, (file) => linkFile(linking, file))
  await fetchPack(linking, list.pack)
  await unpack(newData, list.sent, signal)
  // The control file is that of a primary. Without this file the data could be started as a second one.
  await writeFile(join(newData, 'standby.signal'), '')
  // The server has synced the linked files at its stop.
  const written = [...list.sent.map(({ path }) => path), 'standby.signal', ...list.folders, '.', '..']
  await inBatches(written, signal, (path) => syncDirectory(join(newData, path)))
}

function refuseFor(reason: string | null): void {
  if (reason !== null) throw new Error(reason)
}

/** Returns where the standby's WAL ends. @throws {Error} unless that is the old primary's shutdown checkpoint */
function provenWalEnd({ control, record }: Linking): Lsn {
  const { checkpointLsn, minRecoveryLsn, items } = control
  if (control.systemIdentifier !== record.old.system || !checkpointLsn)
    throw new Error('it has other data than the record of the upgrade names')
  const sizes = { pageBytes: Number(items['WAL block size']), segmentBytes: Number(items['Bytes per WAL segment']) }
  const end = recordEnd({ lsn: checkpointLsn, bytes: CHECKPOINT_RECORD_BYTES }, sizes)
  const endsAtCheckpoint =
    minRecoveryLsn !== null && minRecoveryLsn <= end && control.minRecoveryTimeline === control.checkpointTimeline
  const own = { clusterState: control.clusterState, checkpoint: lastCheckpointOf(control), endsAtCheckpoint }
  refuseFor(whyNotAtCheckpoint(own, record.lastCheckpoint))
  return end
}

async function* download(read: ReadAtLeader, path: string, maxBytes: number): AsyncGenerator<Uint8Array> {
  for (let offset = 0; offset <= maxBytes; offset += CHUNK_BYTES) {
    const chunk = await read(path, offset, CHUNK_BYTES)
    yield chunk
    if (chunk.length < CHUNK_BYTES) return
  }
  throw new Error(`the leader's ${path} has more than ${maxBytes} bytes`)
}

async function fetchList({ read, newData }: Linking, digest: string): Promise<LinkList> {
  const chunks = []
  for await (const chunk of download(read, LIST_FILE, MAX_LIST_BYTES)) chunks.push(chunk)
  const content = Buffer.concat(chunks)
  if (sha256(content) !== digest) throw new Error("the leader's list of files is damaged, or is of another upgrade")
  await writeFile(join(newData, LIST_FILE), content)
  const list = parseLinkList(String(await promisify(gunzip)(content, { maxOutputLength: MAX_LIST_BYTES })))
  if (typeof list === 'string') throw new Error(list)
  return list
}

async function linkFile({ oldData, newData, control }: Linking, file: LinkedFile): Promise<void> {
  const from = join(oldData, file.from)
  const found = await lstat(from).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'ENOENT') throw error
    return null
  })
  if (!found) return refuseFor(whyFileUnfit(file, null))
  if (!found.isFile()) throw new Error(`its ${file.from} is no plain file`)
  const isLonger = found.size > file.bytes && !isMap(file.from)
  const pageBytes = Number(control.items['Database block size'])
  const loggedBytes = isLonger ? await loggedLength(from, found.size, pageBytes) : 0
  refuseFor(whyFileUnfit(file, { bytes: found.size, loggedBytes }))
  await link(from, join(newData, file.path))
}

async function fetchPack({ read, newData }: Linking, expected: LinkList['pack']): Promise<void> {
  const hash = createHash('sha256')
  for await (const chunk of download(read, PACK_FILE, expected.bytes)) {
    hash.update(chunk)
    await appendFile(join(newData, PACK_FILE), chunk)
  }
  if (hash.digest('hex') !== expected.sha256) throw new Error("the leader's pack of the new catalogs is damaged")
}

async function unpack(newData: string, sent: LinkList['sent'], signal: AbortSignal): Promise<void> {
  const split = async (content: AsyncIterable<Buffer>): Promise<void> => {
    const chunks = content[Symbol.asyncIterator]()
    let rest: Buffer = Buffer.alloc(0)
    for (const { path, bytes } of sent) {
      // `wx`: a write must never reach the old data through a link.
      await writeFile(join(newData, path), '', { flag: 'wx' })
      for (let left = bytes; left > 0; ) {
        if (rest.length === 0) rest = (await chunks.next()).value
        if (!rest) throw new Error(`the leader's pack ends within ${path}`)
        const part = rest.subarray(0, left)
        await appendFile(join(newData, path), part)
        rest = rest.subarray(part.length)
        left -= part.length
      }
    }
    if (rest.length > 0 || !(await chunks.next()).done) throw new Error("the leader's pack has more than its list says")
  }
  await pipeline(createReadStream(join(newData, PACK_FILE)), createGunzip({ chunkSize: CHUNK_BYTES }), split, {
    signal,
  })
}
