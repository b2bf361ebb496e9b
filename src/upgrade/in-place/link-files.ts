// What the leader's and a standby's part of linking have in common. core/in-place/links.ts explains the method.
import { createHash } from 'node:crypto'
import { open } from 'node:fs/promises'

/**
 * The list and the pack are in the new data directory, because the rewind user may read only there. Base backups leave out a name with this prefix.
 * A standby that has used them keeps them too, as it may be the leader when another member asks.
 */
export const OFFER_FOLDER = 'pgsql_tmp.upgrade'
export const LIST_FILE = `${OFFER_FOLDER}/list.json.gz`
export const PACK_FILE = `${OFFER_FOLDER}/pack.gz`

const AT_ONCE = 32
/** More than PostgreSQL adds to a relation in advance. */
const UNLOGGED_PAGES_MAX = 1024

export function sha256(content: Uint8Array): string {
  return createHash('sha256').update(content).digest('hex')
}

/** Maps several items at once. After a failure no work goes on in the background, so the caller may remove the files. */
export async function inBatches<T, R>(
  items: readonly T[],
  signal: AbortSignal,
  work: (item: T) => Promise<R>,
): Promise<R[]> {
  const results: R[] = []
  for (let at = 0; at < items.length; at += AT_ONCE) {
    signal.throwIfAborted()
    const batch = items.slice(at, at + AT_ONCE).map(work)
    await Promise.allSettled(batch)
    results.push(...(await Promise.all(batch)))
  }
  return results
}

/** Returns where the last page with an LSN ends, or 0 if there is none near the end of the file. */
export async function loggedLength(path: string, bytes: number, pageBytes: number): Promise<number> {
  if (bytes === 0) return 0
  const file = await open(path, 'r')
  try {
    const pages = Math.floor(bytes / pageBytes)
    for (let page = pages; page > Math.max(0, pages - UNLOGGED_PAGES_MAX); page -= 1) {
      const { buffer: lsn } = await file.read(Buffer.alloc(8), 0, 8, (page - 1) * pageBytes)
      if (lsn.some((byte) => byte !== 0)) return page * pageBytes
    }
    return 0
  } finally {
    await file.close()
  }
}
