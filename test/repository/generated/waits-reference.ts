import { WAITS, type WaitRow } from '../../../src/cluster/reports/waits.ts'

export function waitsReference(): string {
  const rows = Object.entries<WaitRow>(WAITS).map(
    ([name, row]) => `| ${[row.stage, name, row.waitsFor, ...endOf(row)].join(' | ')} |`,
  )
  return [
    '| Stage | Name | The member waits for | Limit | Counted from when | Then |',
    '|---|---|---|---|---|---|',
    ...rows,
    '',
  ].join('\n')
}

function endOf(row: WaitRow): readonly string[] {
  if (!('limit' in row)) return [`**none**, because ${row.endlessBecause}`, '', '']
  const terms = row.limit.map((term) => (typeof term === 'number' ? `${term / 1000} s` : `\`${term}\``))
  return [terms.join(' + '), row.since, row.afterwards]
}
