/*
 * A logical slot survives a failover only if the standby has it at the consumer's position. So the agent reads the slot's state file from the
 * primary, and writes it into `pg_replslot` of the stopped standby.
 */
import { chmod, mkdir, open, readdir, rename, rm } from 'node:fs/promises'
import { join } from 'node:path'
import type { Member } from '../../cluster/keys/member.ts'
import { parseLsn } from '../../cluster/wal/lsn.ts'
import { onFile, writeFile } from '../../files/write.ts'
import { budgetOf, type Clock } from '../../ports/clock.ts'
import { rewindUser, upstreamKeywords } from '../connection/credentials.ts'
import {
  failureText,
  nullableText,
  queryOnce,
  rowsOrThrow,
  type SqlConnection,
  type SqlOutcome,
  type SqlRow,
  textColumn,
} from '../connection/sql.ts'
import type { Context } from '../context.ts'
import type { WantedSlot } from '../core/wanted-slots.ts'
import { dataDirectoryModes, syncDirectory, withFile } from '../files.ts'
import type { ServerVersion } from '../version.ts'
import type { PrimarySlotState } from './copy-limits.ts'
import { oldestWal, type WalRange, walFilesIn } from './copy-limits.ts'

type QuestionContext = Pick<Context, 'config' | 'connector' | 'clock' | 'log'>

/** A slot as it lies on the primary's disk. */
export interface SlotCopy {
  readonly name: string
  /** The content of the slot's state file. */
  readonly state: Uint8Array
  /** The slot's positions on the primary when the file was read. */
  readonly original: PrimarySlotState
}

export interface PrimarySlot extends PrimarySlotState {
  readonly type: 'logical' | 'physical'
  readonly catalogXmin: string | null
}

const ANSWER_LIMIT_MS = 3000
const OPTIONS = '-c statement_timeout=2000'

function positionColumns(version: ServerVersion): string {
  return `restart_lsn::text AS restart_lsn, confirmed_flush_lsn::text AS confirmed_flush_lsn,
${version >= 130000 ? "wal_status = 'lost'" : 'false'} AS is_lost`
}

function slotStateOf(row: SqlRow): PrimarySlotState {
  return {
    restartLsn: parseLsn(row['restart_lsn']),
    confirmedFlushLsn: parseLsn(row['confirmed_flush_lsn']),
    isLost: row['is_lost'] === true,
  }
}

/** The connection keywords for a session on the leader as the rewind user; `null`: the leader has no address. */
export function leaderSession(context: Pick<Context, 'config'>, leader: Member) {
  const config = context.config()
  const keywords = upstreamKeywords({ kind: 'member', member: leader }, rewindUser(config), config)
  return keywords && { connect_timeout: '3', ...keywords, options: OPTIONS }
}

async function askLeader(
  context: QuestionContext,
  leader: Member,
  question: { readonly sql: string; readonly parameters: readonly unknown[] },
  signal: AbortSignal,
): Promise<SqlOutcome> {
  const session = leaderSession(context, leader)
  if (!session) return { kind: 'unreachable', reason: `${leader.name} has no address` }
  return queryOnce(context, session, { ...question, limitMs: ANSWER_LIMIT_MS }, signal)
}

/**
 * Reads the state files of the wanted slots from the primary. A slot that differs from its configured definition is left out, and so is a `failover`
 * slot, which PostgreSQL 17 and later synchronize themselves.
 */
export async function readSlots(
  context: QuestionContext,
  leader: Member,
  wanted: readonly Extract<WantedSlot, { kind: 'logical' }>[],
  version: ServerVersion,
  signal: AbortSignal,
): Promise<readonly SlotCopy[]> {
  const sql = `SELECT slot_name::text AS name, database::text AS database, plugin::text AS plugin, ${positionColumns(version)},
pg_catalog.pg_read_binary_file('pg_replslot/' || slot_name || '/state') AS state
FROM pg_catalog.pg_replication_slots
WHERE NOT pg_catalog.pg_is_in_recovery() AND slot_type = 'logical' AND slot_name = ANY($1)${version >= 170000 ? ' AND NOT failover' : ''}`
  const names = wanted.map((slot) => slot.name)
  const outcome = await askLeader(context, leader, { sql, parameters: [names] }, signal)
  if (outcome.kind !== 'rows') {
    context.log.error(
      `The logical slots of ${leader.name} could not be copied to this standby: ${failureText(outcome)}`,
    )
    return []
  }
  return outcome.rows.flatMap((row): SlotCopy[] => {
    const name = textColumn(row, 'name')
    const want = wanted.find((slot) => slot.name === name)
    const { state } = row
    if (want?.database === row['database'] && want?.plugin === row['plugin'] && state instanceof Uint8Array)
      return [{ name, state, original: slotStateOf(row) }]
    context.log.warning(
      `Logical slot ${name} is not copied: its database or plugin on the primary differs from its entry in slots`,
    )
    return []
  })
}

/** Writes the copies while the server is down. After a crash each slot is either complete or absent. */
export async function writeSlots(dataDir: string, slots: readonly Pick<SlotCopy, 'name' | 'state'>[]): Promise<void> {
  const modes = await dataDirectoryModes(dataDir)
  const slotsDir = join(dataDir, 'pg_replslot')
  for (const { name, state } of slots) {
    const temporaryDir = join(slotsDir, `${name}.tmp`)
    const slotDir = join(slotsDir, name)
    await rm(temporaryDir, { recursive: true, force: true })
    await mkdir(temporaryDir, { mode: modes.directory })
    await chmod(temporaryDir, modes.directory)
    await writeFile(join(temporaryDir, 'state'), state, { mode: modes.file, flush: true })
    await syncDirectory(temporaryDir)
    await rm(slotDir, { recursive: true, force: true })
    await rename(temporaryDir, slotDir)
    await syncDirectory(slotsDir)
  }
}

/** These slots as the primary has them, by name; `null`: the leader cannot be asked now, or is still in recovery. */
export async function readPrimarySlots(
  context: QuestionContext,
  leader: Member,
  names: readonly string[],
  version: ServerVersion,
  signal: AbortSignal,
): Promise<ReadonlyMap<string, PrimarySlot> | null> {
  const sql = `SELECT slot_name::text AS name, slot_type AS type, catalog_xmin::text AS catalog_xmin, ${positionColumns(version)},
pg_catalog.pg_is_in_recovery() AS recovering FROM pg_catalog.pg_get_replication_slots() WHERE slot_name = ANY($1)`
  const outcome = await askLeader(context, leader, { sql, parameters: [names] }, signal)
  if (outcome.kind !== 'rows' || outcome.rows.some((row) => row['recovering'] === true)) return null
  return new Map(
    outcome.rows.map((row) => {
      const type = row['type'] === 'logical' ? 'logical' : 'physical'
      return [textColumn(row, 'name'), { type, catalogXmin: nullableText(row, 'catalog_xmin'), ...slotStateOf(row) }]
    }),
  )
}

/** All arguments are given, because the rewind user is granted only these signatures of the functions. */
const LIST = "SELECT pg_catalog.pg_ls_dir('pg_wal', false, false) AS name"
const READ = "SELECT pg_catalog.pg_read_binary_file('pg_wal/' || $1, $2, $3, false) AS bytes"
/** WAL is read in chunks of the smallest possible segment size. */
const CHUNK_BYTES = 1024 * 1024

/**
 * A logical slot that is copied from the primary needs the WAL from its `restart_lsn` on, but the WAL of a new or rewound standby begins at its own
 * checkpoint. This class reads the missing segments from the primary with SQL, and moves them into `pg_wal` while the standby is down.
 */
export class OlderWal {
  readonly #dataDir: string
  readonly #segmentBytes: number
  readonly #wal: string
  /** The directory in which fetched segments wait. In pg_wal the running server would remove them before the slot exists to retain them. */
  readonly #stagingDir: string
  #fetched: WalRange | null = null

  constructor(dataDir: string, segmentBytes: number) {
    this.#dataDir = dataDir
    this.#segmentBytes = segmentBytes
    this.#wal = join(dataDir, 'pg_wal')
    this.#stagingDir = join(this.#wal, 'matriarch_slot_wal')
  }

  /** The LSN at which the oldest segment in pg_wal begins; `null`: there is none. */
  async oldest(): Promise<number | null> {
    return oldestWal(await readdir(this.#wal).catch(() => []), this.#segmentBytes)
  }

  /**
   * Downloads the segments of `range` into the staging directory, and discards any that were fetched earlier.
   * @throws {Error} with the error text of the primary or of the disk
   */
  async fetch(primary: SqlConnection, range: WalRange, clock: Clock, signal: AbortSignal): Promise<void> {
    const ask = async (sql: string, parameters: readonly unknown[]): Promise<readonly SqlRow[]> =>
      rowsOrThrow(await primary.query(sql, parameters, budgetOf(clock, ANSWER_LIMIT_MS, signal)))
    const modes = await dataDirectoryModes(this.#dataDir)
    await this.discard()
    await mkdir(this.#stagingDir, { mode: modes.directory })
    const listed = (await ask(LIST, [])).map((row) => textColumn(row, 'name'))
    for (const name of walFilesIn(listed, range, this.#segmentBytes)) {
      await withFile(open(join(this.#stagingDir, name), 'wx', modes.file), async (file) => {
        for (let offset = 0; offset < this.#segmentBytes; offset += CHUNK_BYTES) {
          const bytes = (await ask(READ, [name, offset, CHUNK_BYTES]))[0]?.['bytes']
          if (!(bytes instanceof Uint8Array) || bytes.length !== CHUNK_BYTES) throw new Error(`${name} is incomplete`)
          await onFile(this.#stagingDir, file.appendFile(bytes))
        }
        await onFile(this.#stagingDir, file.sync())
      })
    }
    this.#fetched = range
  }

  /** Call this while the server is down. The newest segment is moved first, so that a crash leaves no gap. */
  async putInPlace(): Promise<void> {
    // If a restartpoint has removed more WAL meanwhile, the fetched segments would not join up with the rest.
    if (this.#fetched === null || this.#fetched.to !== (await this.oldest())) return
    const { file: mode } = await dataDirectoryModes(this.#dataDir)
    // A segment's name without its first eight digits, the timeline, sorts by LSN.
    const position = (name: string): string => name.slice(8)
    const names = await readdir(this.#stagingDir)
    for (const name of names.sort((a, b) => position(b).localeCompare(position(a)))) {
      // The segment is marked as archived: archiving it is the primary's job, and many archive commands fail for a file that exists.
      await writeFile(join(this.#wal, 'archive_status', `${name}.done`), '', { mode })
      await rename(join(this.#stagingDir, name), join(this.#wal, name))
    }
    await syncDirectory(this.#wal)
  }

  discard(): Promise<void> {
    return rm(this.#stagingDir, { recursive: true, force: true })
  }
}
