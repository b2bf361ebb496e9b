import { type Budget, budgetOf, type Clock } from '../../ports/clock.ts'
import { failureText, type SqlConnection, textColumn } from '../connection/sql.ts'
import { type HotFile, runsOf } from './hot-blocks.ts'

/**
 * Before a switchover, a candidate loads the blocks that the primary has in its shared_buffers (the hot blocks) into
 * its own, in the databases that have pg_prewarm.
 *
 * Invariant: replay waits for one call of pg_prewarm at most. A call is a transaction of its own on one relation, which
 * the server ends by itself after CALL_LIMIT_MS. Between two calls the session has no lock, snapshot or pin.
 */

const CALL_LIMIT_MS = 250
/** One call loads at most this many blocks, usually 8 MB, so that it ends within its time limit. */
const CALL_BLOCKS = 1024
const CALL_RANGES = 128
/** The short lock timeout makes a call of pg_prewarm give up on a lock that replay holds or waits for. */
export const PREWARM_OPTIONS = `-c statement_timeout=${CALL_LIMIT_MS} -c lock_timeout=10 -c pg_stat_statements.track=none`
const ANSWER_LIMIT_MS = 3_000
/** The number of failures is limited, because each leaves an ERROR in the server's log. */
const FAILURES_MAX = 3
const TIMED_OUT = '57014'
const RELATION_FILE = /^(?:base|pg_tblspc\/(\d+)\/[^/]+)\/(\d+)\/(\d+)(?:_(fsm|vm))?(?:\.(\d+))?$/

/** Lists the databases that take connections. A `datconnlimit` of -2 marks one that an interrupted DROP DATABASE has left invalid. */
const DATABASES = `SELECT oid, datname,
  (SELECT setting::int8 FROM pg_settings WHERE name = 'shared_buffers') AS buffers,
  (SELECT setting::int8 FROM pg_settings WHERE name = 'segment_size') AS segment_blocks
FROM pg_database WHERE datallowconn AND datconnlimit <> -2`

/** Also asks whether a superuser owns the extension's schema. Any other owner could replace pg_prewarm with a function that a superuser must not run. */
const EXTENSION = `SELECT quote_ident(nspname) AS schema, (SELECT rolsuper FROM pg_roles WHERE oid = CASE
    WHEN nspowner::regrole::text = 'pg_database_owner' THEN (SELECT datdba FROM pg_database WHERE datname = current_database())
    ELSE nspowner END) AS is_safe
FROM pg_extension JOIN pg_namespace n ON n.oid = extnamespace WHERE extname = 'pg_prewarm'`

/**
 * Prewarms the block ranges from $4 to $5 of the fork $3, in the relation with the tablespace $1 and the file node $2. The relation may be shorter
 * here than on the primary, or gone.
 */
const prewarmSql = (schema: string): string => `SELECT sum(
  ${schema}.pg_prewarm(relation, 'buffer'::text, $3::text, first, least(last, blocks - 1)))::int8 AS blocks
FROM pg_filenode_relation($1, $2) relation,
  LATERAL (SELECT pg_relation_size(relation, $3::text) / current_setting('block_size')::int8 AS blocks OFFSET 0) size,
  unnest($4::int8[], $5::int8[]) ranges(first, last) WHERE first < blocks`

export interface Prewarming {
  readonly clock: Clock
  /** Opens a superuser's session with `PREWARM_OPTIONS` that does not reconnect. Without `database` it uses the agent's own database. */
  readonly session: (database?: string) => SqlConnection
  /** Whether to continue. It is asked before each call of pg_prewarm. */
  readonly shouldContinue: () => boolean
  readonly signal: AbortSignal
}

export interface Prewarmed {
  blocks: number
  /** The paths of the files whose hot blocks are all in shared_buffers. */
  readonly complete: Set<string>
  readonly obstacles: string[]
}

interface Relation extends HotFile {
  readonly database: number
  readonly identity: readonly [tablespace: number, node: number, fork: string]
  readonly segment: number
}

interface Range {
  readonly first: number
  last: number
}

/**
 * @param files the hot files, the most used first. Those that no longer fit into shared_buffers are left out, because they would evict the others.
 */
export async function prewarm(files: readonly HotFile[], parts: Prewarming): Promise<Prewarmed> {
  const done: Prewarmed = { blocks: 0, complete: new Set(), obstacles: [] }
  const relations = files.flatMap(relationOf)
  if (relations.length === 0) return done
  const own = parts.session()
  const listed = await own.query(DATABASES, [], budget(parts)).finally(() => own.close())
  if (listed.kind !== 'rows') return { ...done, obstacles: [failureText(listed)] }
  for (const oid of new Set(relations.map(({ database }) => database))) {
    const row = listed.rows.find((one) => one['oid'] === oid)
    if (!row || !parts.shouldContinue()) continue
    const name = textColumn(row, 'datname')
    const server = { buffers: Number(row['buffers']), segmentBlocks: Number(row['segment_blocks']) }
    const session = parts.session(name)
    const ofDatabase = relations.filter(({ database }) => database === oid)
    const obstacle = await loadDatabase(session, ofDatabase, { ...parts, ...server }, done).finally(() =>
      session.close(),
    )
    if (obstacle !== null && parts.shouldContinue()) done.obstacles.push(`database ${name}: ${obstacle}`)
  }
  return done
}

/** Prewarms the relations of one database. @returns why some of them were left out */
async function loadDatabase(
  session: SqlConnection,
  relations: readonly Relation[],
  parts: Prewarming & { readonly buffers: number; readonly segmentBlocks: number },
  done: Prewarmed,
): Promise<string | null> {
  const found = await session.query(EXTENSION, [], budget(parts))
  if (found.kind !== 'rows') return failureText(found)
  const [extension] = found.rows
  if (!extension) return null
  const schema = textColumn(extension, 'schema')
  if (extension['is_safe'] !== true) return `pg_prewarm is in the schema ${schema}, whose owner is no superuser`
  const failures: string[] = []
  for (const { path, entries, identity, segment } of relations) {
    const failedBefore = failures.length
    for (const ranges of callsFor(entries, segment * parts.segmentBlocks)) {
      if (done.blocks >= parts.buffers || !parts.shouldContinue()) return failures[0] ?? null
      const bounds = [ranges.map(({ first }) => first), ranges.map(({ last }) => last)]
      const outcome = await session.query(prewarmSql(schema), [...identity, ...bounds], budget(parts))
      if (outcome.kind === 'rows') done.blocks += Number(outcome.rows[0]?.['blocks'] ?? 0)
      else if (failures.push(failureText(outcome)) === FAILURES_MAX || outcome.kind === 'unreachable')
        return failures[0] ?? null
      // After a timeout the next call is tried. Any other error, such as a lock, would recur for the rest of the file.
      else if (outcome.sqlState !== TIMED_OUT) break
    }
    if (failures.length === failedBefore) done.complete.add(path)
  }
  return failures[0] ?? null
}

function budget({ clock, signal }: Prewarming): Budget {
  return budgetOf(clock, ANSWER_LIMIT_MS, signal)
}

/** The relation of a hot file. The result is empty for a shared catalog, which belongs to no database and is small. */
function relationOf(file: HotFile): readonly Relation[] {
  // 1663 is the OID of `pg_default`, the tablespace of the files in `base`.
  const [, tablespace = 1663, database, node, fork = 'main', segment = 0] = RELATION_FILE.exec(file.path) ?? []
  if (database === undefined) return []
  const identity = [Number(tablespace), Number(node), fork] as const
  return [{ ...file, database: Number(database), identity, segment: Number(segment) }]
}

/**
 * Splits the hot blocks of one file into calls of pg_prewarm, and yields the block ranges of each call. No range includes a cold block.
 * @param offset the number of the file's first block in its relation
 */
function* callsFor(entries: Buffer, offset: number): Generator<readonly Range[]> {
  let [ranges, blocks]: [Range[], number] = [[], 0]
  for (const run of runsOf(entries, 0)) {
    if (blocks + run.length > CALL_BLOCKS || ranges.length === CALL_RANGES) {
      yield ranges
      ranges = []
      blocks = 0
    }
    const [first, before] = [offset + run.first, ranges.at(-1)]
    if (before?.last === first - 1) before.last += run.length
    else ranges.push({ first, last: first + run.length - 1 })
    blocks += run.length
  }
  if (ranges.length > 0) yield ranges
}
