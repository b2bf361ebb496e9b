// The leader's part of linking: it lists the files of the new cluster, and packs those that the standbys lack. That must be done before the new
// server starts, which changes them. Nothing is synced, because a standby checks both files by their digests.
import { createHash } from 'node:crypto'
import { createReadStream, createWriteStream } from 'node:fs'
import { lstat, mkdir, readdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { promisify } from 'node:util'
import { createGzip, gzip } from 'node:zlib'
import { writeFile } from '../../files/write.ts'
import type { ControlData } from '../../ports/postgres-data.ts'
import {
  divideFiles,
  type FoundFile,
  isMap,
  isPartOfCluster,
  type LinkList,
  whyTooLarge,
} from '../core/in-place/links.ts'
import { inBatches, LIST_FILE, loggedLength, OFFER_FOLDER, PACK_FILE, sha256 } from './link-files.ts'

const CHUNK_BYTES = 2 ** 20

/** The old cluster as it was when its primary had stopped. */
export interface OldCluster {
  readonly control: ControlData
  readonly files: readonly FoundFile[]
}

/** Call this between the primary's stop and pg_upgrade. */
export async function surveyOldCluster(
  dataDir: string,
  control: ControlData,
  signal: AbortSignal,
): Promise<OldCluster> {
  return { control, files: (await walk(dataDir, 'base', signal)).files }
}

/**
 * Writes the list and the pack into the new cluster that pg_upgrade has just made.
 * @returns the digest of the list
 * @throws {Error} if the standbys cannot link. Nothing is left behind then
 */
export async function offerLinks(old: OldCluster, newData: string, signal: AbortSignal): Promise<string> {
  const { folders, files } = await walk(newData, '', signal)
  const divided = divideFiles(old.files, files)
  const excess = whyTooLarge(divided)
  if (excess !== null) throw new Error(excess)
  const pageBytes = Number(old.control.items['Database block size'])
  const linked = await inBatches(divided.linked, signal, async (file) => ({
    ...file,
    loggedBytes: isMap(file.path) ? 0 : await loggedLength(join(newData, file.path), file.bytes, pageBytes),
  }))
  try {
    await mkdir(join(newData, OFFER_FOLDER))
    const { sent } = divided
    const checksums = old.control.items['Data page checksum version'] ?? ''
    const list: LinkList = { format: 1, checksums, folders, linked, sent, pack: await pack(newData, sent, signal) }
    const content = await promisify(gzip)(JSON.stringify(list), { level: 1 })
    await writeFile(join(newData, LIST_FILE), content)
    return sha256(content)
  } catch (error) {
    await withdrawOffer(newData)
    throw error
  }
}

export function withdrawOffer(dataDir: string): Promise<void> {
  return rm(join(dataDir, OFFER_FOLDER), { recursive: true, force: true })
}

async function pack(dataDir: string, sent: LinkList['sent'], signal: AbortSignal): Promise<LinkList['pack']> {
  const hash = createHash('sha256')
  const output = createWriteStream(join(dataDir, PACK_FILE))
  await pipeline(
    async function* () {
      for (const { path, bytes } of sent)
        if (bytes > 0) yield* createReadStream(join(dataDir, path), { highWaterMark: Math.min(bytes, CHUNK_BYTES) })
    },
    createGzip({ level: 1, chunkSize: CHUNK_BYTES }),
    async function* (chunks: AsyncIterable<Buffer>) {
      for await (const chunk of chunks) {
        hash.update(chunk)
        yield chunk
      }
    },
    output,
    { signal },
  )
  return { bytes: output.bytesWritten, sha256: hash.digest('hex') }
}

/** Lists what belongs to the cluster below `top`. @throws {Error} for a tablespace, and for any other symbolic link */
async function walk(
  dataDir: string,
  top: string,
  signal: AbortSignal,
): Promise<{ readonly folders: string[]; readonly files: FoundFile[] }> {
  const folders = [top]
  const files: FoundFile[] = []
  for (const folder of folders) {
    const paths = (await readdir(join(dataDir, folder))).map((name) => join(folder, name)).filter(isPartOfCluster)
    await inBatches(paths, signal, async (path) => {
      if (folder === 'pg_tblspc') throw new Error('the cluster has a tablespace')
      const found = await lstat(join(dataDir, path), { bigint: true })
      const { dev, ino, size, mtimeNs } = found
      if (found.isDirectory()) folders.push(path)
      else if (found.isFile()) files.push({ path, bytes: Number(size), identity: `${dev} ${ino} ${size} ${mtimeNs}` })
      else throw new Error(`${path} is neither a file nor a directory`)
    })
  }
  return { folders: folders.slice(1), files }
}
