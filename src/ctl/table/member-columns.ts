import type { MemberRow, WalPosition } from '../../cluster/reports/member-rows.ts'
import { isObject, type Json, type JsonObject } from '../../cluster/text/json.ts'
import { isTruthy, roundHalfEven, textForm } from '../../cluster/text/values.ts'
import { printLsn } from '../../cluster/wal/lsn.ts'
import type { Snapshot } from '../dcs/snapshot.ts'
import { type PendingChange, pendingChanges } from '../members/pending-changes.ts'

/** A value of the member table before layout. An empty string is a blank cell. */
export type Cell = string | number | JsonObject

export type ColumnName =
  | 'Cluster'
  | 'Site'
  | 'Group'
  | 'Member'
  | 'Host'
  | 'Role'
  | 'State'
  | 'TL'
  | 'Receive LSN'
  | 'Receive Lag'
  | 'Replay LSN'
  | 'Replay Lag'
  | 'Pending restart'
  | 'Pending restart reason'
  | 'Scheduled restart'
  | 'Tags'

export type MemberCells = Readonly<Record<ColumnName, Cell>>

export interface MemberRecord {
  readonly group: number | null
  readonly row: MemberRow
  readonly cells: MemberCells
}

const EXTRA_COLUMNS = ['Pending restart', 'Pending restart reason', 'Scheduled restart', 'Tags'] as const

/** One record per member, groups in order, by name within a group (spec ctl.md 4.2). */
export function memberRecords(snapshot: Snapshot): MemberRecord[] {
  const rows = snapshot.groups.flatMap((group) => group.rows)
  const hosts = rows.map((row) => row.host).filter((host) => host !== null)
  // Ports are shown if any member has another than the default, or two members share a host.
  const showPorts = rows.some((row) => row.port !== null && row.port !== 5432) || new Set(hosts).size < hosts.length
  return snapshot.groups.flatMap((group) =>
    group.rows.map((row) => ({
      group: group.number,
      row,
      cells: cellsOf(row, snapshot.cluster, group.number, showPorts),
    })),
  )
}

/**
 * Returns the columns in order. `Site` appears if the members' sites differ, and `Group` for Citus. The last four appear only if a member with an
 * address has a value for them, or with `extended` (spec ctl.md 4.3).
 */
export function memberColumns(snapshot: Snapshot, records: readonly MemberRecord[], extended: boolean): ColumnName[] {
  const isUsed = (column: ColumnName): boolean =>
    extended || records.some(({ row, cells }) => row.host !== null && cells[column] !== '')
  return [
    'Cluster',
    ...(new Set(records.map(({ cells }) => cells.Site)).size > 1 ? (['Site'] as const) : []),
    ...(snapshot.extent === 'cluster' ? [] : (['Group'] as const)),
    'Member',
    'Host',
    'Role',
    'State',
    'TL',
    'Receive LSN',
    'Receive Lag',
    'Replay LSN',
    'Replay Lag',
    ...EXTRA_COLUMNS.filter(isUsed),
  ]
}

function cellsOf(row: MemberRow, cluster: string, group: number | null, showPort: boolean): MemberCells {
  const timeline = row.published['timeline']
  const tags = row.published['tags']
  const site = row.published['site']
  return {
    Cluster: cluster,
    Site: typeof site === 'string' ? site : '',
    Group: group ?? '',
    Member: row.name,
    Host: row.host === null ? '' : showPort && row.port !== null ? `${row.host}:${row.port}` : row.host,
    Role: capitalised(row.role),
    State: row.state,
    TL: typeof timeline === 'number' || typeof timeline === 'string' ? timeline : '',
    ...positionCells(row),
    'Pending restart': isTruthy(row.published['pending_restart']) ? '*' : '',
    'Pending restart reason': pendingChanges(row.published['pending_restart_reason']).map(printReason).join('\n'),
    'Scheduled restart': scheduledRestart(row.published['scheduled_restart']),
    Tags: isObject(tags) && isTruthy(tags) ? tags : '',
  }
}

function capitalised(words: string): string {
  return words
    .split('_')
    .map((word) => word.charAt(0).toUpperCase() + word.slice(1))
    .join(' ')
}

function positionCells(row: MemberRow): Pick<MemberCells, 'Receive LSN' | 'Receive Lag' | 'Replay LSN' | 'Replay Lag'> {
  if (!row.positions) return { 'Receive LSN': '', 'Receive Lag': '', 'Replay LSN': '', 'Replay Lag': '' }
  let { receive, replay } = row.positions
  const { location } = row.positions
  // Members that run Patroni before 4.1 publish only one position: the received one while they stream, and otherwise the replayed one.
  if (!receive && !replay && location) {
    if (row.state === 'streaming') receive = location
    else replay = location
  }
  return {
    'Receive LSN': receive ? printLsn(receive.lsn) : 'unknown',
    'Receive Lag': megabytes(receive),
    'Replay LSN': replay ? printLsn(replay.lsn) : 'unknown',
    'Replay Lag': megabytes(replay),
  }
}

function megabytes(position: WalPosition | null): number | string {
  if (!position) return ''
  return position.lag === null ? 'unknown' : roundHalfEven(position.lag / 1024 ** 2)
}

function printReason({ name, before, after }: PendingChange): string {
  return `${name}: ${before}->${after}`
}

/** The pending-restart reason of a server that was started before its agent, and with other configuration files. No single setting has changed. */
const OTHER_FILES = 'config_file: the server still reads other files'

/** Hides long reasons, which would push everything else off the screen in a pretty table. */
export function shortenedReasons(row: MemberRow): string {
  return pendingChanges(row.published['pending_restart_reason']).map(shortenedReason).join('\n')
}

function shortenedReason(reason: PendingChange): string {
  if (reason.name === 'config_file') return OTHER_FILES
  const text = printReason(reason)
  return text.length > 50 ? `${reason.name}: [hidden - too long]` : text
}

function scheduledRestart(value: Json | undefined): string {
  if (!isObject(value) || !isTruthy(value)) return ''
  const version = value['postgres_version']
  const condition = isTruthy(version) ? ` if version < ${textForm(version)}` : ''
  return textForm(value['schedule'] ?? '') + condition
}
