import { replicatefrom } from '../../cluster/keys/tags.ts'
import { lockOwner } from '../../cluster/keys/view.ts'
import type { MemberRow } from '../../cluster/reports/member-rows.ts'
import { scheduledSwitchover } from '../../cluster/reports/member-rows.ts'
import { isObject, type Json, type JsonObject } from '../../cluster/text/json.ts'
import { inOneLine } from '../../cluster/text/values.ts'
import { type PrettyColumn, prettyTable } from '../../terminal/pretty.ts'
import { displayWidth } from '../../terminal/width.ts'
import type { Group, Snapshot } from '../dcs/snapshot.ts'
import { type Format, printRecords, printTsv, yamlFlowText, yamlText } from './format.ts'
import {
  type Cell,
  type ColumnName,
  type MemberRecord,
  memberColumns,
  memberRecords,
  shortenedReasons,
} from './member-columns.ts'

const RIGHT_ALIGNED: readonly ColumnName[] = ['Group', 'TL', 'Receive LSN', 'Receive Lag', 'Replay LSN', 'Replay Lag']

/** The maximum length of a site name in the title, in characters. */
const SITE_SHOWN = 63

export interface TableOptions {
  readonly format?: Format
  readonly extended?: boolean
  /** Only the members of this site. */
  readonly site?: string | null
  /** Shows the members as a replication tree, in the `pretty` format only. */
  readonly tree?: boolean
  /** Names the routers below the table. A command that acts leaves them out, because it prints the table before and after its work. */
  readonly routers?: boolean
  /** The width of the terminal. Columns that do not fit are left out, and a note names them. */
  readonly width?: number | undefined
}

/** Prints the members of a cluster in the requested format, with the footer (spec ctl.md 4). */
export async function memberTable(snapshot: Snapshot, options: TableOptions = {}): Promise<string> {
  const { format = 'pretty', extended = false } = options
  const all = memberRecords(snapshot)
  const columns = memberColumns(snapshot, all, extended)
  const records = options.site ? all.filter(({ cells }) => cells.Site === options.site) : all
  if (format === 'pretty') return fittedMembers(snapshot, records, columns, options)
  if (format === 'tsv') {
    const rows = records.map(({ cells }) => columns.map((column) => plainCell(cells[column])))
    return printTsv(columns, await Promise.all(rows.map((row) => Promise.all(row))))
  }
  return printRecords(
    format,
    records.map((record) => documentOf(record, columns)),
  )
}

/** Blank cells are left out. */
function documentOf({ cells }: MemberRecord, columns: readonly ColumnName[]): JsonObject {
  return Object.fromEntries(
    columns.map((column): [string, Json] => [column, cells[column]]).filter(([, cell]) => cell !== ''),
  )
}

async function plainCell(cell: Cell): Promise<string> {
  return isObject(cell) ? yamlFlowText(cell) : String(cell)
}

/** The columns that a narrow terminal drops, least important first. */
const LEFT_OUT_FIRST: readonly ColumnName[] = [
  'Tags',
  'Pending restart reason',
  'Receive LSN',
  'Replay LSN',
  'Scheduled restart',
  'Receive Lag',
]

/** The table with as many columns as the terminal is wide enough for. */
async function fittedMembers(
  snapshot: Snapshot,
  records: readonly MemberRecord[],
  columns: readonly ColumnName[],
  { tree = false, routers = false, width }: TableOptions,
): Promise<string> {
  let shown = columns
  const hidden: ColumnName[] = []
  let table = await prettyMembers(snapshot, records, shown, tree)
  for (const column of LEFT_OUT_FIRST) {
    if (width === undefined || widthOf(table) <= width) break
    if (!shown.includes(column)) continue
    hidden.push(column)
    shown = shown.filter((one) => one !== column)
    table = await prettyMembers(snapshot, records, shown, tree)
  }
  const note = ` Not shown, the terminal has ${width} columns: ${hidden.join(', ')} (-f yaml shows everything)\n`
  return table + footer(snapshot, routers) + (hidden.length > 0 ? note : '')
}

function widthOf(table: string): number {
  return displayWidth(table.slice(0, table.indexOf('\n')))
}

async function prettyMembers(
  snapshot: Snapshot,
  records: readonly MemberRecord[],
  columns: readonly ColumnName[],
  tree: boolean,
): Promise<string> {
  // The title already names the cluster, and the group if only one is shown.
  const shown = columns.filter((column) => column !== 'Cluster' && !(column === 'Group' && snapshot.extent === 'group'))
  const lines = tree ? asTree(records) : records.map((record) => ({ record, label: record.row.name }))
  const texts = async (record: MemberRecord, label: string, column: ColumnName): Promise<string> => {
    if (column === 'Member') return label
    if (column === 'Pending restart reason') return shortenedReasons(record.row)
    const cell = record.cells[column]
    return isObject(cell) && !tree ? (await yamlText(cell)).trimEnd() : plainCell(cell)
  }
  const rows = await Promise.all(
    lines.map(({ record, label }) => Promise.all(shown.map((column) => texts(record, label, column)))),
  )
  return prettyTable(shown.map(prettyColumn), rows, commonSite(records, columns) + title(snapshot))
}

function asTree(records: readonly MemberRecord[]): { readonly record: MemberRecord; readonly label: string }[] {
  const groups = [...new Set(records.map(({ group }) => group))]
  return groups.flatMap((group) => {
    const own = records.filter((record) => record.group === group)
    return replicationTree(own.map(({ row }) => row)).map(({ row, label }) => ({
      record: own.find((record) => record.row === row) as MemberRecord,
      label,
    }))
  })
}

function prettyColumn(column: ColumnName): PrettyColumn {
  return {
    header: column === 'Receive Lag' || column === 'Replay Lag' ? 'Lag' : column,
    align: RIGHT_ALIGNED.includes(column) ? 'right' : 'left',
  }
}

/** A site that all members share is shown in the title instead of a column. */
function commonSite(records: readonly MemberRecord[], columns: readonly ColumnName[]): string {
  const site = records[0]?.cells.Site
  return typeof site === 'string' && site !== '' && !columns.includes('Site')
    ? ` Site: ${inOneLine(site, SITE_SHOWN)},`
    : ''
}

/** `extent` says what the table covers: a plain cluster, one Citus group, or all Citus groups (`formation`). See spec ctl.md 4.4. */
function title({ cluster, extent, groups }: Snapshot): string {
  if (extent === 'formation') return ` Citus cluster: ${cluster} `
  const [{ number, view }] = groups
  const identity =
    view.initialize === null ? 'uninitialized' : view.initialize === '' ? 'initializing' : view.initialize
  return extent === 'group'
    ? ` Citus cluster: ${cluster} (group: ${number}, ${identity}) `
    : ` Cluster: ${cluster} (${identity}) `
}

/** The maximum length of the list of routers, in characters. */
const ROUTERS_SHOWN = 200

/** The lines below the table: maintenance mode, a scheduled switchover, and problems that need a DBA (spec ctl.md 4.7). */
function footer(snapshot: Snapshot, withRouters: boolean): string {
  return snapshot.groups
    .flatMap((group) => {
      const lines = groupLines(group, withRouters)
      return lines.length > 0 && snapshot.extent === 'formation' ? [`Citus group: ${group.number}`, ...lines] : lines
    })
    .map((line) => `${line}\n`)
    .join('')
}

function groupLines(group: Group, withRouters: boolean): string[] {
  const lines = group.settings.paused ? [' Maintenance mode: on'] : []
  const swap = group.settings.clusterSwap
  if (swap)
    lines.push(
      ` Unfinished swap with cluster ${inOneLine(swap.peer, ROUTERS_SHOWN)} (${swap.phase}): swap-clusters resumes it, --rollback undoes it`,
    )
  const scheduled = scheduledSwitchover(group.view)
  if (scheduled && (scheduled.from || scheduled.to)) {
    lines.push(` Switchover scheduled at: ${scheduled.at}`)
    if (scheduled.from) lines.push(`${'from'.padStart(24)}: ${scheduled.from}`)
    if (scheduled.to) lines.push(`${'to'.padStart(24)}: ${scheduled.to}`)
  }
  const routers = group.view.members.find(({ name }) => name === lockOwner(group.view))?.data.routers ?? []
  const isFailing = group.view.members.some(({ data }) => data.problems.some(({ code }) => code === 'router_fails'))
  if (withRouters && routers.length > 0)
    lines.push(
      ` ${isFailing ? 'Routers' : 'Clients wait when the primary moves'}: ${inOneLine(routers.join(', '), ROUTERS_SHOWN)}`,
    )
  for (const { name, data } of group.view.members)
    for (const { text } of data.problems) lines.push(` Problem of ${name}: ${text}`)
  return lines
}

interface TreeRow {
  readonly row: MemberRow
  /** The member's name, preceded by the indentation of the tree. */
  readonly label: string
}

/**
 * Arranges one group as a replication tree (spec ctl.md 4.6). Members whose `replicatefrom` tags form a cycle come
 * last, below the root, so that no member is hidden.
 */
function replicationTree(rows: readonly MemberRow[]): TreeRow[] {
  const root = rows.find((row) => row.role.endsWith('leader')) ?? null
  const others = rows.filter((row) => row !== root)
  const parentOf = (row: MemberRow): MemberRow | null => {
    const tags = row.published['tags']
    const from = isObject(tags) ? replicatefrom(tags) : null
    return others.find((other) => other !== row && other.name === from) ?? null
  }
  const drawn: TreeRow[] = root ? [{ row: root, label: root.name }] : []
  const below = (parent: MemberRow | null, depth: number): void => {
    for (const row of others.filter((one) => parentOf(one) === parent)) {
      drawn.push({ row, label: `${'  '.repeat(depth - 1)}+ ${row.name}` })
      below(row, depth + 1)
    }
  }
  below(null, 1)
  const isDrawn = new Set(drawn.map(({ row }) => row))
  const circling = others.filter((row) => !isDrawn.has(row))
  return [...drawn, ...circling.map((row) => ({ row, label: `+ ${row.name}` }))]
}
