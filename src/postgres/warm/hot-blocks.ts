import * as v from 'valibot'
import { type Json, parseJson } from '../../cluster/text/json.ts'
import * as s from '../../cluster/text/schema.ts'

/*
 * The list of the primary's "hot" blocks, those in its shared_buffers, which standbys read ahead of a failover (`warm_standbys`). It is ordered by
 * relation file, the most used file first. Each file has entries of two big-endian 32-bit integers, in ascending order: the number of a stretch of 32
 * blocks, and a bit for each hot block of that stretch.
 */

export const ENTRY_BYTES = 8
export const STRETCH_BLOCKS = 32
/** This covers 100 GB of shared_buffers if the blocks are adjacent, and 3 GB if each is alone in its stretch. */
const ENTRIES_MAX = 400_000
/** The path of a file takes as much room in the document as this number of entries. */
const ENTRIES_PER_PATH = 10
export const DOCUMENT_MAX_BYTES = 8 * 2 ** 20
/** Reading up to this many cold blocks between two hot ones is cheaper than a second read. */
const GAP_BLOCKS = 3
const RELATION_FILE = /^(global|base\/\d+|pg_tblspc\/\d+\/PG_\d+_\d+\/\d+)\/\d+(_fsm|_vm)?(\.\d+)?$/

/**
 * The query that builds the list. It groups the buffers into `stretches` and those into `files`, which it ranks by their mean usage count (`heat`).
 * `rank` is the room that a file and all hotter ones take, so the list is cut off by it. Forks below 3 are the main fork, the free space map and the
 * visibility map; 1663 and 1664 are the tablespaces `pg_default` and `pg_global`. pg_buffercache shows the buffers of all databases. Its function is
 * declared in a transaction that is never committed, so that no dump, upgrade or standby sees it. In the select list it streams its rows; in FROM it
 * would write them to a temporary file. From PostgreSQL 19 on it collects them in any case, so work_mem must hold about 100 bytes for each buffer.
 */
export const LIST_HOT_BLOCKS = `BEGIN READ WRITE;
SELECT set_config('work_mem', (setting::int8 / 10)::text, true) FROM pg_settings WHERE name = 'shared_buffers'
  AND current_setting('server_version_num')::int >= 190000 AND setting::int8 / 10 > pg_size_bytes(current_setting('work_mem')) / 1024;
CREATE FUNCTION pg_temp.matriarch_buffers(OUT id int, OUT node oid, OUT space oid, OUT db oid, OUT fork int2, OUT block int8,
  OUT dirty bool, OUT uses int2, OUT pins int) RETURNS SETOF record AS 'pg_buffercache', 'pg_buffercache_pages' LANGUAGE c;
WITH segment AS (SELECT setting::int8 / ${STRETCH_BLOCKS} AS stretches FROM pg_settings WHERE name = 'segment_size'),
stretches AS (
  SELECT (b).space, (b).db, (b).node, (b).fork, (b).block / ${STRETCH_BLOCKS} AS stretch,
    bit_or(1 << ((b).block % ${STRETCH_BLOCKS})::int) AS bits, count(*) AS blocks, sum((b).uses) AS uses
  FROM (SELECT pg_temp.matriarch_buffers() AS b OFFSET 0) buffers WHERE (b).fork < 3 GROUP BY 1, 2, 3, 4, 5),
files AS (
  SELECT space, db, node, fork, stretch / stretches AS part, sum(blocks) AS blocks, sum(uses) / sum(blocks) AS heat, count(*) AS entries,
    string_agg(int4send((stretch % stretches)::int) || int4send(bits), '' ORDER BY stretch) AS bitmap
  FROM stretches, segment GROUP BY 1, 2, 3, 4, 5),
ranked AS (SELECT *, sum(entries + ${ENTRIES_PER_PATH}) OVER (ORDER BY heat DESC, entries, db, node, fork, part) AS rank FROM files)
SELECT json_build_object('block_size', current_setting('block_size')::int, 'blocks', coalesce(sum(blocks), 0),
  'files', coalesce(json_agg(json_build_array(
    concat(CASE space WHEN 1664 THEN 'global' WHEN 1663 THEN 'base/' || db
        ELSE format('pg_tblspc/%s/PG_%s_%s/%s', space, current_setting('server_version_num')::int / 10000, catalog_version_no, db) END,
      '/', node, (ARRAY['_fsm', '_vm'])[fork], '.' || nullif(part, 0)),
    encode(bitmap, 'base64')) ORDER BY rank) FILTER (WHERE rank <= ${ENTRIES_MAX}), '[]'))::text AS document
FROM ranked, pg_control_system()`

export interface HotFile {
  /** Relative to the data directory. */
  readonly path: string
  /** The file's entries, in the form that the top of this file describes. */
  readonly entries: Buffer
}

export type HotBlocks = s.Output<typeof HotBlocks>
export const HotBlocks = s.lazy(() =>
  s.snakeCase({
    blockBytes: s.named('block_size', v.pipe(s.count, v.minValue(1024), v.maxValue(32768))),
    /** The number of all hot blocks, including those of the least used files, which are left out of `files` if the list gets too long. */
    blocks: s.count,
    files: v.array(s.parsed(s.json, parseFile)),
  }),
)

/** Adjacent blocks, for one read. */
export interface BlockRun {
  readonly first: number
  readonly length: number
  /** The number of hot blocks. The other blocks of the run are bridged gaps. */
  readonly hot: number
}

/** @returns `null`: the text is no list of hot blocks, or names something that is no relation file */
export function parseHotBlocks(text: string): HotBlocks | null {
  return s.read(HotBlocks, parseJson(text))
}

function parseFile(file: Json): HotFile | null {
  const [path, bitmap] = Array.isArray(file) ? (file as readonly Json[]) : []
  if (typeof path !== 'string' || typeof bitmap !== 'string' || !RELATION_FILE.test(path)) return null
  const entries = Buffer.from(bitmap, 'base64')
  return entries.length % ENTRY_BYTES === 0 ? { path, entries } : null
}

/** Yields the runs in the order of the file. No run crosses the end of its stretch. */
export function* runsOf(entries: Buffer, gapBlocks = GAP_BLOCKS): Generator<BlockRun> {
  for (let at = 0; at < entries.length; at += ENTRY_BYTES) {
    const [base, bits] = [entries.readUInt32BE(at) * STRETCH_BLOCKS, entries.readUInt32BE(at + 4)]
    let [first, last, hot] = [0, 0, 0]
    for (let block = 0; block < STRETCH_BLOCKS; block += 1) {
      if (((bits >>> block) & 1) === 0) continue
      if (hot > 0 && block - last - 1 > gapBlocks) {
        yield { first: base + first, length: last - first + 1, hot }
        hot = 0
      }
      if (hot === 0) first = block
      last = block
      hot += 1
    }
    if (hot > 0) yield { first: base + first, length: last - first + 1, hot }
  }
}

/** The blocks of `entries` that `others` lacks. */
export function subtractBlocks(entries: Buffer, others: Buffer | undefined): Buffer {
  if (!others) return entries
  const rest = Buffer.from(entries)
  let other = 0
  for (let at = 0; at < rest.length; at += ENTRY_BYTES) {
    const stretch = rest.readUInt32BE(at)
    while (other < others.length && others.readUInt32BE(other) < stretch) other += ENTRY_BYTES
    if (other < others.length && others.readUInt32BE(other) === stretch)
      rest.writeInt32BE(rest.readInt32BE(at + 4) & ~others.readInt32BE(other + 4), at + 4)
  }
  return rest
}
