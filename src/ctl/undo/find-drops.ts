/* Reads archived WAL from new to old, a few segments at a time, so that the newest mistake is reported first. */
import { rename } from 'node:fs/promises'
import { join } from 'node:path'
import { lsn, printLsn } from '../../cluster/wal/lsn.ts'
import { type Timeline, type TimelineSwitch, timelineHex } from '../../cluster/wal/timeline.ts'
import { segmentName } from '../../cluster/wal/wal-segment.ts'
import { withScratchFolder } from '../../files/scratch.ts'
import { runTool, type ToolOutcome } from '../../pg-tools/tool.ts'
import { isSegmentSwitch, parseWalRecord, transactionEndMs, type WalRecord } from '../../pg-tools/wal-record.ts'
import { type Server, ServerRefused } from '../../upgrade/server.ts'
import { type Catalog, type DeletingCommit, DropTally, type Effect, effectOf } from './drops.ts'

const BATCH_BYTES = 64 * 2 ** 20
const BATCH_LIMIT_MS = 600_000

export interface ArchivedWal {
  readonly segmentBytes: number
  readonly timeline: Timeline
  readonly switches: readonly TimelineSwitch[]
  /** The numbers of the oldest and the newest segment to read. */
  readonly first: number
  readonly last: number
  fetch(name: string, folder: string): Promise<ToolOutcome>
}

export interface DropSearch {
  readonly wal: ArchivedWal
  readonly binDir: string
  readonly sinceMs: number
  readonly production: Server | null
  readonly signal: AbortSignal
  readonly onDrop: (drop: Drop) => void
  /** Gets the time back to which the WAL has been read. */
  readonly onProgress: (reachedMs: number) => void
}

export interface Drop extends DeletingCommit {
  readonly database: string | null
  readonly effect: Effect
}

/** @returns why the search ended early, or `null` if it has read all that was asked for */
export async function findDrops(search: DropSearch): Promise<string | null> {
  const { wal, sinceMs } = search
  const tally = new DropTally()
  const batchSegments = Math.ceil(BATCH_BYTES / wal.segmentBytes)
  let reachedMs = Number.POSITIVE_INFINITY
  let failure: string | null = null
  for (let to = wal.last, isLast = to < wal.first; !isLast; to -= batchSegments) {
    const from = Math.max(wal.first, to - batchSegments + 1)
    failure = await readSegments(search, from, to, (record) => {
      tally.read(record)
      if (record.resourceManager === 'Transaction')
        reachedMs = Math.min(reachedMs, transactionEndMs(record) ?? reachedMs)
    })
    isLast = failure !== null || from === wal.first || reachedMs < sinceMs
    await report(search, tally, isLast)
    if (failure === null && Number.isFinite(reachedMs)) search.onProgress(reachedMs)
  }
  return failure
}

/** A commit stays in the tally while older WAL may still show it to be a drop. Production is asked again only when such WAL was found. */
async function report(search: DropSearch, tally: DropTally, isLast: boolean): Promise<void> {
  for (const commit of tally.takeChanged(isLast).filter(({ atMs }) => atMs >= search.sinceMs)) {
    const traces = tally.traces(commit)
    if (traces.locked.size === 0 && !isLast) continue
    const catalog = search.production && (await catalogOf(search.production, commit.databaseOid, [...traces.locked]))
    const effect = effectOf(traces, catalog)
    if (effect.kind === 'harmless') continue
    tally.settle(commit)
    search.onDrop({ ...commit, database: catalog?.database ?? null, effect })
  }
}

async function catalogOf(production: Server, databaseOid: number, oids: readonly number[]): Promise<Catalog | null> {
  try {
    const [[database] = []] = await production.rows(
      'postgres',
      `SELECT datname FROM pg_database WHERE oid = ${databaseOid}`,
    )
    if (!database) return null
    const [[classes, types] = []] = await production.rows(
      database,
      "SELECT pg_relation_filenode('pg_class'), pg_relation_filenode('pg_type')",
    )
    const rows = await production.rows(
      database,
      `SELECT oid, oid::regclass, relkind FROM pg_class WHERE oid = ANY ('{${oids.join()}}')`,
    )
    const relations = new Map(
      rows.map(([oid, name, relkind]) => [Number(oid), { name: String(name), relkind: String(relkind) }]),
    )
    return { database, classFilenode: Number(classes), typeFilenode: Number(types), relations }
  } catch (error) {
    if (error instanceof ServerRefused) return null
    throw error
  }
}

/** @returns why not all records that begin in these segments were read, or `null` */
function readSegments(
  { wal, binDir, signal }: DropSearch,
  from: number,
  to: number,
  onRecord: (record: WalRecord) => void,
): Promise<string | null> {
  const { segmentBytes, timeline } = wal
  const nameOn = (one: Timeline, number: number): string => segmentName(timelineHex(one), number, segmentBytes)
  // The last record may end in the next segment.
  const fetchedTo = Math.min(to + 1, wal.last)
  const end = lsn((to + 1) * segmentBytes)
  return withScratchFolder({ prefix: 'matriarch-wal-' }, async (folder) => {
    const fetches = Array.from({ length: fetchedTo - from + 1 }, async (_, offset) => {
      const number = from + offset
      // The segment in which a timeline ends is whole only under the next timeline's name.
      const name = nameOn(
        wal.switches.find(({ switchpoint }) => switchpoint >= (number + 1) * segmentBytes)?.timeline ?? timeline,
        number,
      )
      const fetched = await wal.fetch(name, folder)
      if (fetched.kind === 'failed') return `WAL ${name} cannot be fetched: ${fetched.reason}`
      // pg_waldump reads the files of one timeline.
      await rename(join(folder, name), join(folder, nameOn(timeline, number)))
      return null
    })
    const failure = (await Promise.all(fetches)).findLast((one) => one !== null)
    if (failure) return failure
    let isEndReached = false
    const onOutputLine = (line: string): boolean => {
      const record = parseWalRecord(line)
      if (record && record.lsn < end) onRecord(record)
      if (record) isEndReached ||= record.lsn >= end || (isSegmentSwitch(record) && record.lsn >= to * segmentBytes)
      return true
    }
    const range = [
      `--start=${printLsn(lsn(from * segmentBytes))}`,
      `--end=${printLsn(lsn((fetchedTo + 1) * segmentBytes))}`,
    ]
    const dumped = await runTool([join(binDir, 'pg_waldump'), `--path=${folder}`, `--timeline=${timeline}`, ...range], {
      limitMs: BATCH_LIMIT_MS,
      signal,
      env: { TZ: 'UTC' },
      inBackground: true,
      onOutputLine,
    })
    // pg_waldump reports the unused rest of a switched segment as an error.
    return dumped.kind === 'done' || isEndReached ? null : `pg_waldump failed: ${dumped.reason}`
  })
}
