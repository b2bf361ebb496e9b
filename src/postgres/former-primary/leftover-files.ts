/**
 * Finds relation files that a crash of a primary has left, and that would corrupt a table once the server is a standby. PostgreSQL creates and fills
 * a relation file without waiting for the WAL that reserves its number. After a crash the file may therefore have a number that the OID counter has
 * yet to reach. A primary skips such a number. A standby cannot: replay adopts the file with its stale pages, and a stale init fork makes it empty
 * the table. pg_rewind, too, keeps pages that no WAL mentions.
 *
 * The number alone proves nothing, because the counter wraps around. A file is suspect if the catalog does not name it either. Even then it may
 * belong to a table, so it is never touched.
 */
import { open, readdir, readFile, stat } from 'node:fs/promises'
import { basename, join } from 'node:path'
import type { ControlData } from '../../ports/postgres-data.ts'
import { nextOidInWal } from '../wal/measure-wal.ts'
import type { ReplayParts } from './replay.ts'

const RELATION_FILE = /^(\d+)(?:_[a-z]+)?(?:\.\d+)?$/
const FIRST_NORMAL_OID = 16_384
/** Only file numbers within this distance ahead of the OID counter are suspect. A server uses far fewer OIDs between two flushes of its WAL. */
const SUSPECT_OID_RANGE = 2 ** 24

/** A database's directory in one tablespace, or `global`. */
interface Folder {
  /** The path is relative to the data directory. */
  readonly path: string
  readonly names: readonly string[]
}

/**
 * A leftover behind the OID counter is not found, nor one on a replica that has copied it. After an OID wraparound, a false suspicion can cost a
 * needless copy. The check also finds nothing where `pg_class` or the WAL is unreadable, as with encryption.
 * @returns the suspect files of a stopped primary, as paths from the data directory
 */
export async function findLeftovers(
  parts: ReplayParts,
  control: ControlData,
  signal: AbortSignal,
): Promise<readonly string[]> {
  const { log, dataDirectory } = parts
  const dataDir = dataDirectory.path
  const nextOid = Number(control.items["Latest checkpoint's NextOID"])
  const folders = await listFolders(dataDir, control)
  const suspects: string[] = []
  for (const { path, names } of folders) {
    const ahead = names.filter((name) => isAhead(numberOf(name), nextOid))
    if (ahead.length === 0) continue
    const foldersOfDatabase = folders.filter((other) => basename(other.path) === basename(path))
    // The catalog is in the database's default tablespace, which `pg_filenode.map` marks. `readCatalog` returns the file numbers that it names.
    const catalogFolder = foldersOfDatabase.find((other) => other.names.includes('pg_filenode.map'))
    const catalog =
      catalogFolder && (await readCatalog(join(dataDir, catalogFolder.path), catalogFolder.names, control))
    if (!catalogFolder || !catalog) {
      log.warning(`${path} is not checked for files that a crash has left, because its catalog cannot be read`)
      continue
    }
    const unnamed = ahead.filter((name) => !catalog.has(numberOf(name)))
    for (const name of await withoutEmpty(join(dataDir, path), unnamed)) suspects.push(join(path, name))
  }
  if (suspects.length === 0 || control.clusterState === 'shut down') return suspects
  // Nearly always the WAL since the checkpoint has reserved the numbers of these files, and then they are no longer suspect.
  const nextOidAtWalEnd = await nextOidInWal(parts, nextOid, signal)
  if (nextOidAtWalEnd === null)
    log.warning('Files that a crash has left are not looked for, because the WAL cannot be read')
  return suspects.filter((path) => nextOidAtWalEnd !== null && isAhead(numberOf(basename(path)), nextOidAtWalEnd))
}

function numberOf(name: string): number {
  return Number(RELATION_FILE.exec(name)?.[1] ?? 0)
}

/** Whether the OID counter has yet to reach this file number. `>>> 0` takes the distance modulo 2^32, because the counter wraps around. */
function isAhead(number: number, nextOid: number): boolean {
  return number >= FIRST_NORMAL_OID && Number.isInteger(nextOid) && (number - nextOid) >>> 0 < SUSPECT_OID_RANGE
}

/** An empty file is harmless, because replay would create the same. An init fork does harm even if it is empty. */
async function withoutEmpty(folder: string, names: readonly string[]): Promise<readonly string[]> {
  const sizes = await Promise.all(names.map(async (name) => (await stat(join(folder, name))).size))
  return names.filter((name, i) => sizes[i] !== 0 || name.endsWith('_init'))
}

async function listFolders(dataDir: string, control: ControlData): Promise<readonly Folder[]> {
  // A missing tablespace is for PostgreSQL to complain about.
  const list = (path: string): Promise<string[]> => readdir(join(dataDir, path)).catch(() => [])
  const below = async (parents: readonly string[], wanted: RegExp): Promise<string[]> => {
    const found = await Promise.all(parents.map(async (one) => (await list(one)).map((name) => join(one, name))))
    return found.flat().filter((path) => wanted.test(basename(path)))
  }
  // After pg_upgrade a tablespace also holds the files of the old version.
  const ownVersion = new RegExp(`^PG_[\\d.]+_${Number(control.items['Catalog version number'])}$`)
  const tablespaces = await below(await below(['pg_tblspc'], /^\d+$/), ownVersion)
  const paths = ['global', ...(await below(['base', ...tablespaces], /^\d+$/))]
  return Promise.all(paths.map(async (path) => ({ path, names: await list(path) })))
}

// -- reading `pg_class` straight from the files of a stopped server

const MAP_MAGIC = 0x592717
const PG_CLASS = 1259
const PAGES_PER_READ = 128
/** Offsets in PostgreSQL's page header and tuple header, and that of `relfilenode` in a row since PostgreSQL 12. */
const AT = { lower: 12, linePointers: 24, headerLength: 22, relfilenode: 88 } as const
const LP_NORMAL = 1

/**
 * The file numbers in every row of `pg_class`, committed or not, and in the map of the system catalogs. After a crash a row may be
 * only in the WAL, or on a torn page, so a missing number does not prove that no relation has it.
 * @param folder of a database in its default tablespace, or `global`
 * @returns `null`: the files are encrypted, big-endian, damaged or of an unknown layout
 */
async function readCatalog(
  folder: string,
  names: readonly string[],
  control: ControlData,
): Promise<ReadonlySet<number> | null> {
  try {
    const mapped = parseMap(await readFile(join(folder, 'pg_filenode.map')))
    if (mapped.size === 0) return null
    // The shared catalogs are all in the map, which is synced whenever it changes.
    if (basename(folder) === 'global') return new Set(mapped.values())
    const numbers = new Set<number>()
    const file = String(mapped.get(PG_CLASS))
    for (const name of names.filter((one) => one.split('.')[0] === file))
      for await (const page of pagesOf(join(folder, name), Number(control.items['Database block size'])))
        for (const number of fileNumbersIn(page)) numbers.add(number)
    if (!names.some((name) => numbers.has(Number(name)))) return null
    return new Set([...numbers, ...mapped.values()])
  } catch {
    return null
  }
}

function parseMap(map: Buffer): ReadonlyMap<number, number> {
  const length = map.readUInt32LE(0) === MAP_MAGIC ? map.readUInt32LE(4) : 0
  return new Map(Array.from({ length }, (_, i) => [map.readUInt32LE(8 + 8 * i), map.readUInt32LE(12 + 8 * i)]))
}

function* fileNumbersIn(page: Buffer): Generator<number> {
  for (let at: number = AT.linePointers; at < page.readUInt16LE(AT.lower); at += 4) {
    const pointer = page.readUInt32LE(at)
    const tuple = pointer & 0x7fff
    if (((pointer >>> 15) & 3) === LP_NORMAL)
      yield page.readUInt32LE(tuple + page.readUInt8(tuple + AT.headerLength) + AT.relfilenode)
  }
}

async function* pagesOf(path: string, pageBytes: number): AsyncGenerator<Buffer> {
  const file = await open(path, 'r')
  try {
    const buffer = Buffer.alloc(pageBytes * PAGES_PER_READ)
    for (;;) {
      const { bytesRead } = await file.read(buffer, 0, buffer.length, null)
      if (bytesRead === 0) return
      for (let at = 0; at < bytesRead; at += pageBytes) yield buffer.subarray(at, Math.min(at + pageBytes, bytesRead))
    }
  } finally {
    await file.close()
  }
}
