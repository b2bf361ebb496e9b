/*
 * A logical slot survives a failover only if the standby has it at the consumer's position. So the agent reads the slot's state file from the
 * primary, and writes it into `pg_replslot` of the stopped standby.
 */
import { chmod, mkdir, rename, rm } from 'node:fs/promises'
import { join } from 'node:path'
import type { Member } from '../../cluster/keys/member.ts'
import { parseLsn } from '../../cluster/wal/lsn.ts'
import { writeFile } from '../../files/write.ts'
import { rewindUser, upstreamKeywords } from '../connection/credentials.ts'
import { failureText, nullableText, queryOnce, type SqlOutcome, type SqlRow, textColumn } from '../connection/sql.ts'
import type { Context } from '../context.ts'
import type { WantedSlot } from '../core/wanted-slots.ts'
import { dataDirectoryModes, syncDirectory } from '../files.ts'
import type { ServerVersion } from '../version.ts'
import type { PrimarySlotState } from './copy-limits.ts'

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
