// Writes the page of results from the recorded runs.
import { median, seconds, valuesOf } from '../rows.ts'
import { CHANGED_SHARE } from './backups.ts'
import { backlogMb, MB } from './data.ts'
import { CROWD } from './monitoring.ts'
import { PROCESSES, REQUEST_MS } from './object-store.ts'
import type { Measurement, Subject } from './task.ts'

interface Line {
  readonly title: string
  readonly task: string
  readonly figure: string
  readonly peer: Exclude<Subject, 'matriarch'> | null
  /** The task in which the peer is measured, if it is another. */
  readonly peerTask?: string
}

const CHANGES = [
  { title: 'Switchover', task: 'switchover', figure: 'gapMs' },
  { title: 'Lost host', task: 'lost-host', figure: 'gapMs' },
  { title: "A replica's return", task: 'return', figure: 'ms' },
]

const LINES: readonly Line[] = [
  ...CHANGES.flatMap((one): Line[] => [
    { ...one, peer: 'patroni' },
    { ...one, title: `${one.title}, with backups`, task: `${one.task}-backups`, peer: 'patroni' },
  ]),
  { title: 'Failover with a replay backlog', task: 'backlog', figure: 'failoverMs', peer: 'patroni' },
  { title: 'Rejoin of the former primary', task: 'backlog', figure: 'rejoinMs', peer: 'patroni' },
  { title: 'New replica', task: 'new-replica', figure: 'ms', peer: 'patroni' },
  { title: '`reinit`', task: 'reinit', figure: 'ms', peer: 'patroni' },
  { title: 'Archiving a backlog', task: 'archiving', figure: 'ms', peer: 'by-hand' },
  { title: 'Full backup', task: 'backup', figure: 'ms', peer: 'by-hand' },
  { title: 'Getting back one table', task: 'one-table', figure: 'ms', peer: 'by-hand' },
  { title: '`clone`', task: 'clone', figure: 'ms', peer: 'by-hand' },
  { title: '`restore`', task: 'restore', figure: 'ms', peer: 'by-hand', peerTask: 'clone' },
  { title: 'Upgrade in place, until the leader is back', task: 'in-place', figure: 'leaderMs', peer: 'by-hand' },
  { title: 'Upgrade in place, until a replica streams', task: 'in-place', figure: 'ms', peer: null },
  { title: 'Upgrade with a second cluster', task: 'second-cluster', figure: 'ms', peer: 'by-hand' },
]

const CPU_LINES = { '`GET /metrics`': 'metricsCpuMs', '`GET /cluster`': 'clusterCpuMs', 'One cycle': 'cycleCpuMs' }
const GROWTH_BAR = 12

type Key = Pick<Measurement, 'task' | 'subject' | 'sizeMb'>
/** A figure, or why there is none. */
type Value = number | 'failed' | 'not run'

/** The runs of the last command that has measured this. */
export function latest(all: readonly Measurement[], { task, subject, sizeMb }: Key): readonly Measurement[] {
  const alike = all.filter((one) => one.task === task && one.subject === subject && one.sizeMb === sizeMb)
  return alike.filter(({ batch }) => batch === alike.at(-1)?.batch)
}

/** One failed run spoils the median. */
function medianOf(runs: readonly Measurement[], figure: string): Value {
  if (runs.some(({ failure }) => failure !== undefined)) return 'failed'
  return runs.length === 0 ? 'not run' : median(valuesOf({ runs }, figure))
}

function ratio(above: Value, below: Value): Value {
  return typeof above === 'string' ? above : typeof below === 'string' ? below : above / below
}

/** Rounded up, so that a ratio never looks better than it is. */
function shown(value: Value, digits = 2): string {
  return typeof value === 'string' ? value : (Math.ceil(value * 10 ** digits - 1e-9) / 10 ** digits).toFixed(digits)
}

function judged(value: Value, bar: number, digits = 2): string {
  if (typeof value === 'string') return `**${value}**`
  return value <= bar ? shown(value, digits) : `**${shown(value, digits)}, missed**`
}

function table(header: readonly string[], rows: readonly (readonly string[])[]): string {
  return [header, header.map(() => '---'), ...rows].map((cells) => `| ${cells.join(' | ')} |`).join('\n')
}

function timeCell(runs: readonly Measurement[], figure: string): string {
  const ms = medianOf(runs, figure)
  if (typeof ms === 'string') return ms
  return runs.length === 1
    ? seconds(ms)
    : `${seconds(ms)} (${seconds(Math.max(...valuesOf({ runs }, figure)))} in ${runs.length})`
}

function storeCell(runs: readonly Measurement[]): string {
  const [requests, bytes] = [medianOf(runs, 'requests'), medianOf(runs, 'storeBytes')]
  return typeof requests === 'string' || Number.isNaN(requests)
    ? ''
    : `${shown(requests, 0)}, ${shown(ratio(bytes, MB), 0)} MB`
}

function sizeSection(all: readonly Measurement[], sizeMb: number): string {
  const rows = LINES.map(({ title, task, figure, peer, peerTask = task }) => {
    const ours = latest(all, { task, subject: 'matriarch', sizeMb })
    const theirs = peer === null ? [] : latest(all, { task: peerTask, subject: peer, sizeMb })
    const beside = peer === null ? '' : `${peer === 'patroni' ? 'Patroni' : 'by hand'}: ${timeCell(theirs, figure)}`
    return [title, timeCell(ours, figure), beside, storeCell(ours), storeCell(theirs)]
  })
  const sent = ratio(medianOf(latest(all, { task: 'in-place', subject: 'matriarch', sizeMb }), 'replicaBytes'), MB)
  return `## ${sizeMb} MB

${table(['Task', 'Seconds', 'Beside it', 'Requests to the store, and their size', 'Beside it'], rows)}

MB that a replica received in the upgrade in place: ${shown(sent, 0)}.`
}

function bars(all: readonly Measurement[], sizes: readonly number[]): string {
  const of = (task: string, figure: string, sizeMb: number, subject: Subject = 'matriarch'): Value =>
    medianOf(latest(all, { task, subject, sizeMb }), figure)
  const row = (title: string, bar: number, at: (sizeMb: number) => Value): readonly string[] => [
    title,
    String(bar),
    ...sizes.map((size) => judged(at(size), bar)),
  ]
  const overByHand = (task: string) => (size: number) => ratio(of(task, 'ms', size), of(task, 'ms', size, 'by-hand'))
  const share = (size: number): Value =>
    ratio(of('in-place', 'replicaBytes', size), all.findLast((one) => one.sizeMb === size)?.dataBytes ?? 'not run')
  const largest = sizes.at(-1) ?? 0
  const growths = LINES.map(({ title, task, figure }) => ({
    title,
    value: ratio(of(task, figure, largest), of(task, figure, largest / 10)),
  }))
  const [steepest] = growths
    .filter(({ value }) => typeof value === 'number')
    .sort((a, b) => Number(b.value) - Number(a.value))
  const unknown = growths.filter(({ value }) => typeof value === 'string').length
  const growth = steepest
    ? `${judged(steepest.value, GROWTH_BAR)}: ${steepest.title}${unknown > 0 ? `; **${unknown} tasks failed or did not run**` : ''}`
    : '**not run**'
  const atLargest = (cell: string, other: (size: number) => string): readonly string[] =>
    sizes.map((size) => (size === largest ? cell : other(size)))
  return table(
    ['Ratio', 'At most', ...sizes.map((size) => `${size} MB`)],
    [
      ...CHANGES.map(({ title, task, figure }) =>
        row(`${title}, with backups over without`, 1.2, (size) =>
          ratio(of(`${task}-backups`, figure, size), of(task, figure, size)),
        ),
      ),
      row('Archiving, over pgBackRest by hand', 1.1, overByHand('archiving')),
      [
        "Bytes to a replica in an upgrade, over the database's size",
        '0.05 at the larger size',
        ...atLargest(judged(share(largest), 0.05, 3), (size) => shown(share(size), 3)),
      ],
      row('Getting back one table, over a full restore by hand', 0.5, overByHand('one-table')),
      ['The steepest time, over that at a tenth of the size', String(GROWTH_BAR), ...atLargest(growth, () => '')],
    ],
  )
}

function cpuTable(all: readonly Measurement[]): string {
  const rows = Object.entries(CPU_LINES).map(([title, figure]) => {
    const of = (subject: Subject): Value => medianOf(latest(all, { task: 'monitoring', subject, sizeMb: 0 }), figure)
    return [title, shown(of('matriarch'), 1), shown(of('patroni'), 1), shown(ratio(of('matriarch'), of('patroni')), 1)]
  })
  return table(['Milliseconds of CPU', 'Matriarch', 'Patroni', 'Ratio'], rows)
}

export function page(all: readonly Measurement[]): string {
  const sizes = [...new Set(all.map(({ sizeMb }) => sizeMb))].filter((size) => size > 0).sort((a, b) => a - b)
  const shownRuns = all.filter((one) => latest(all, one).includes(one))
  const listed = (of: (one: Measurement) => string): string => [...new Set(shownRuns.map(of))].join('; ')
  return `# Large databases

\`npm run bench -- large\` writes this page from \`large.jsonl\`, which also has the reason of each failure.
The runs are of ${listed(({ batch }) => batch.slice(0, 10))}, at commit ${listed(({ version }) => version)}, with ${listed(({ machine }) => machine)}.

${bars(all, sizes)}

${sizes.map((size) => sizeSection(all, size)).join('\n\n')}

## Many databases and connections

A primary with ${CROWD.databases} databases and ${CROWD.connections} idle connections, on etcd, with a \`loop_wait\` of 1 s. The time is that of the agent and its sessions together. Each route is asked every six seconds. A cycle's time leaves out less frequent work, such as test logins.

${cpuTable(all)}

## Method

The cluster is that of the quick start, with three members and \`shared_buffers\` of 1 GB. Patroni gets the same configuration on etcd. It has four equal databases of orders and customers, which compress to about a third.
All servers and the store share one machine's CPUs and disk. The store is SeaweedFS behind a relay that delays each request by ${REQUEST_MS} ms. Its requests are counted over the whole run, including a former primary's rejoin.
A cell has the median, and in brackets the worst and the number of runs. A run fails if a commit is lost or the rows of a copy differ.

| Task | What is timed |
|---|---|
| Switchover, lost host | The longest time without a commit, as in [the failover benchmark](failover.md). Backups are those of \`backups --setup\`, without restore tests. Patroni archives and fetches with pgBackRest by hand, as below. All later tasks but the upgrades have backups. |
| A replica's return | From the start of its agent until it streams and has replayed ${backlogMb({ sizeMb: sizes[0] ?? 0 })} MB of WAL, which the primary still has. |
| Failover with a backlog, rejoin | The standbys have not replayed that much WAL. The primary is killed. From the deletion of its leader lock until the first commit; from the start of the former primary's agent until it streams. |
| Archiving | That much WAL. By hand, pgBackRest works asynchronously with ${PROCESSES} processes, zstd and bundles, also in backups and restores. |
| Getting back one table | \`dropped-tables\` until it shows the commit, \`clone --database\` and \`dump-missing\`, for a table with a tenth of one database. Applying the script is not counted. By hand: a restore of everything to a known LSN. |
| \`clone\`, \`restore\` | The command, with WAL of ${CHANGED_SHARE * 100} % of the size to replay. \`restore\` includes the return of both replicas, while by hand only one server is restored. |
| Upgrade in place | From the start of the command, including its checks. By hand: \`initdb\`, \`pg_upgrade --link\` and the start of one server. |
| Upgrade with a second cluster | Two members on etcd, from \`prepare\` to the end of \`switch\`. By hand: a local copy, \`pg_upgrade --link\` and a second copy, without replication. |
`
}
