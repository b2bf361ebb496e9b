import type { HistoryRecord } from '../../cluster/keys/history.ts'
import { prettyTable, rightAligned } from '../../terminal/pretty.ts'
import { choice, defineCommand, GROUP_OPTION, optional, withDefault } from '../cli/command.ts'
import { clusterName, groupOrConfigured, readGroup } from '../dcs/reading.ts'
import type { Format } from '../table/format.ts'
import { FORMATS, printRecords, printTsv } from '../table/format.ts'

const HEADERS = ['TL', 'LSN', 'Reason', 'Timestamp', 'New Leader']
const COLUMNS = HEADERS.map((header, i) => (i < 2 ? rightAligned(header) : header))

/** `matriarchctl history` prints the `history` key of the DCS. */
export default defineCommand({
  description: 'List the past timelines: where and when each ended, and which member led next.',
  arguments: { cluster: optional('CLUSTER_NAME') },
  options: {
    group: GROUP_OPTION,
    format: withDefault(choice('-f, --format', FORMATS, 'Output format'), 'pretty'),
  },
  async run(session, args, { group, format }) {
    const name = clusterName(session, args.cluster)
    const { view } = await readGroup(session, name, groupOrConfigured(session, group))
    const rows = (view.history?.records ?? []).map(cells)
    session.terminal.write(await printed(rows, format))
  },
})

function cells({ timeline, lsn, reason, at, leader }: HistoryRecord): readonly (string | number)[] {
  return [timeline, lsn, reason, at ?? '', leader ?? '']
}

async function printed(rows: readonly (readonly (string | number)[])[], format: Format): Promise<string> {
  const texts = rows.map((row) => row.map(String))
  if (format === 'pretty') return prettyTable(COLUMNS, texts)
  if (format === 'tsv') return printTsv(HEADERS, texts)
  const records = rows.map((row) => Object.fromEntries(HEADERS.map((header, i) => [header, row[i] ?? ''])))
  return printRecords(format, records)
}
