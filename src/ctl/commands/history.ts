import type { HistoryRecord } from '../../cluster/keys/history.ts'
import { type PrettyColumn, prettyTable } from '../../terminal/pretty.ts'
import { defineCommand } from '../cli/command.ts'
import { choice, integer, optional, withDefault } from '../cli/options.ts'
import { clusterName, groupOrConfigured, readSnapshot } from '../dcs/reading.ts'
import { FORMATS, printRecords, printTsv } from '../table/format.ts'

const COLUMNS: readonly PrettyColumn[] = [
  { header: 'TL', align: 'right' },
  { header: 'LSN', align: 'right' },
  { header: 'Reason', align: 'left' },
  { header: 'Timestamp', align: 'left' },
  { header: 'New Leader', align: 'left' },
]

/** `matriarchctl history` prints the `history` key of the DCS. */
export default defineCommand({
  description: 'List the past timelines: where and when each ended, and which member led next.',
  arguments: { cluster: optional('CLUSTER_NAME') },
  options: {
    group: integer('--group', 'Citus group'),
    format: withDefault(choice('-f, --format', FORMATS, 'Output format'), 'pretty'),
  },
  async run(session, args, { group, format }) {
    const name = clusterName(session, args.cluster)
    const { groups } = await readSnapshot(session, name, groupOrConfigured(session, group))
    const rows = (groups[0].view.history?.records ?? []).map(cells)
    session.terminal.write(await printed(rows, format))
  },
})

function cells({ timeline, lsn, reason, at, leader }: HistoryRecord): readonly (string | number)[] {
  return [timeline, lsn, reason, at ?? '', leader ?? '']
}

async function printed(
  rows: readonly (readonly (string | number)[])[],
  format: (typeof FORMATS)[number],
): Promise<string> {
  const texts = rows.map((row) => row.map(String))
  if (format === 'pretty') return prettyTable(COLUMNS, texts)
  const headers = COLUMNS.map(({ header }) => header)
  if (format === 'tsv') return printTsv(headers, texts)
  return printRecords(
    format,
    rows.map((row) => Object.fromEntries(headers.map((header, i) => [header, row[i] ?? '']))),
  )
}
