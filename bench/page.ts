// Writes results/failover.md from the recorded runs. This module is pure.
import { isDeepStrictEqual } from 'node:util'
import { AGENT_TITLES, type Conditions, USUAL } from './conditions.ts'
import {
  DCS_OUTAGE_MS,
  HANG_MS,
  lacksBackups,
  median,
  PAUSE_MS,
  REBOOT_MS,
  type Row,
  rowsOf,
  SECOND_LOSS_MS,
  type Series,
  seconds,
  specialOf,
  valuesOf,
} from './rows.ts'
import type { Run } from './run.ts'

export const NOT_MEASURED = 'not measured yet'

const SHORTER_LEASE =
  '[`fast_failover_timeout`](../../docs/failover-timing.md#fast-failover), or without fast failover [`ttl`](../../docs/failover-timing.md#what-each-setting-does)'

/** The title of each fault, and the setting that shortens its outage. */
const FAULTS: Readonly<Record<string, readonly [string, string]>> = {
  switchover: ['Switchover', 'none, but the [router](../../docs/routing.md) holds clients meanwhile'],
  crash: [
    'PostgreSQL crashes',
    '[`primary_start_timeout: 0`](../../docs/failover-timing.md#what-each-setting-does), if crash recovery is long',
  ],
  'host-silent': ["The primary's host goes silent", SHORTER_LEASE],
  'agent-killed': [
    "The primary's agent is killed",
    'a restart of the agent within [the grace](harm.md), or without fast failover within `ttl`',
  ],
  partition: ['The primary is partitioned', 'as for a silent host'],
  'disk-hung': [
    "The primary's disk hangs",
    '[`primary_stall_timeout`](../../docs/failover-timing.md#a-stalled-primary)',
  ],
  'standby-silent': ['A standby is lost', 'none, because the other standby confirms commits'],
  'pause-one-off': [
    `A pause of ${PAUSE_MS / 1000} s with one member off`,
    'none, because commits wait for the paused host',
  ],
  'dcs-outage': [
    `The DCS is down for ${DCS_OUTAGE_MS / 1000} s`,
    '[`failsafe_mode`](../../docs/choose-dcs.md#failsafe-mode)',
  ],
  'site-lost': ["The primary's site is lost", 'as for a silent host'],
}

/** The rows of the table of times after a failover: title, scenario, name of the figure, and whether the row applies only to fast failover. */
const AFTERWARDS: readonly (readonly [string, string, string, boolean])[] = [
  [
    `No commits after a second loss ${SECOND_LOSS_MS / 1000} s after the first new commit, with five members`,
    'second-loss',
    'gapMs',
    true,
  ],
  ['The lost primary streams again', 'host-silent', 'rejoinMs', false],
  ['A deposed primary that was started by hand streams again', 'deposed-primary', 'rejoinMs', false],
]

/** Scenarios whose result is not a time. */
const OF_AGENTS = ['rest', 'bootstrap', 'health-checks', 'pgbench', 'faulty-switchover']

const METHOD = `## Method

\`npm run bench -- failover\` (as root) measures the first table and writes this page; \`--help\` says how to measure single cells, other settings and earlier releases.
Every run is in [failover.jsonl](failover.jsonl). A cell counts the runs of the version that was measured last, and times are rounded up.

- **The cluster** runs from the files that \`matriarch init\` writes by default: three members, the built-in Raft, TLS, strict quorum mode, fast failover and \`ttl\` 30. It heals between its runs.
  Its backups are those of \`matriarchctl backups --setup\`, in a directory that no fault reaches.
  Each member has a network namespace and an ext4 file system in memory, with \`fsync\` on. All share one machine, so the network adds no delay. To shorten the rewinds, \`max_wal_size\` is 64 MB and \`wal_keep_size\` is 16 MB; \`shared_buffers\` has PostgreSQL's default.
- **Patroni** has its own defaults for replication and timing: it is asynchronous, with \`ttl\` 30, \`loop_wait\` 10 and \`retry_timeout\` 10. Otherwise it runs from the same files, with \`use_pg_rewind\`, and ignores the settings that it does not know.
  It archives and fetches WAL with pgBackRest too, one segment at a time. Its DCS is one etcd server on a host of its own, which is not lost with a member.
- **‡ Without backups.** These runs had no WAL archive, and Patroni was in strict quorum mode like Matriarch. No cell has runs of both kinds.
- **The clients and the checker** are those of [\`matriarchctl drill\`](../../docs/monitoring.md#failover-drill). A client at each member commits a row every 10 ms, and a figure is the longest time in which no member acknowledged one. Lost commits are acknowledged rows that the final primary lacks, summed over the runs.
  An asynchronous primary goes on acknowledging commits in a partition. That shortens its figure. Such commits are lost unless they reach the successor through the archive, which this partition leaves within reach.
  A client that has one connection, or tries the hosts in turn, also waits for [its own deadlines](../../docs/failover-timing.md#clients).
- **† Side by side.** Runs that mostly wait share the machine with other clusters that have faults at the same time, and their clients commit every 0.1 s. Such a figure can be longer than it would be alone, above all the time of a rejoin. In the other runs only one cluster at a time has a fault.
- **Without fast failover**, the outage depends on when the fault falls between two renewals of the lock. That moment is random, so a few runs can differ by \`loop_wait\` (10 s).

| Scenario | What happens |
| --- | --- |
| \`crash\` | The postmaster gets SIGKILL. |
| \`host-silent\`, \`standby-silent\` | The host is unplugged and its processes are killed, so it sends neither an answer nor a reset. Its agent starts again when commits have resumed, and "streams again" counts from then. |
| \`hosts-in-a-row\` | The primary's host goes silent again and again, each time 0 to 10 s after all members stream. |
| \`host-reboots\` | As \`host-silent\`, but the agent starts ${REBOOT_MS / 1000} s after the loss, however long the failover took. A busy cluster has its load again from then on. |
| \`new-copy\` | A standby is reinitialized, and "streams again" counts from the request. |
| \`agent-killed\` | The agent gets SIGKILL, and is not started again until another member commits. |
| \`partition\` | The primary reaches neither its standbys nor the DCS, but its clients reach it. |
| \`disk-hung\` | \`fsfreeze\` blocks the writes to the primary's disk, which also holds its Raft log, until commits resume or for ${HANG_MS / 1000} s. Each run is the first stall in 10 minutes. |
| \`pause-one-off\` | A standby's host goes silent and stays off. \`loop_wait\` after its member key has expired, every process of the primary's host is suspended for ${PAUSE_MS / 1000} s, like a paused virtual machine. The time counts from that pause. |
| \`dcs-outage\` | No packet reaches etcd, or the Raft port of any member. |
| \`site-lost\` | \`init\` gets five members, in sites of two, two and one, with \`synchronous_cross_site: remote_only\`. The primary's host and the other one in its site go silent. Patroni ignores the sites. |
| \`second-loss\` | \`init\` gets five members. The primary's host goes silent, and then that of its successor. The time counts from the second loss. |
| \`deposed-primary\` | The primary's agent is stopped, and hands over. \`pg_ctl\` starts its server as a primary, which commits once. The time counts from the start of the agent, which has to rewind it. |
`

/** The page explains only the terms that its tables use. */
const TERMS: Readonly<Record<string, string>> = {
  busy: "pgbench scale 50 (750 MB) or the given one, on the machine's disk, `shared_buffers` 1 GB, a checkpoint, and then 1,000 transactions a second until the event is over. The table has the rate that was reached and the WAL since the checkpoint. Under either agent, `pg_rewind` takes the largest part of a rejoin. Scale 540 is 8 GB, so the three copies do not fit into the machine's memory.",
  'mixed load':
    'Half of the runs have `pgbench -N` at 200 transactions a second. A third have short queries on each standby, and a third have a transaction there that blocks replay. In a third, 2 % of the packets between the hosts are dropped.',
  'plain cluster': 'Three members with asynchronous replication and without TLS, in place of the files of `init`.',
  router: 'One more client writes through PgBouncer, which is configured as `matriarch router print` prints it.',
  rest: "All agents' clusters are watched at the same time, from 40 s after their start. Memory is in units of 1,048,576 bytes; [the soak](soak.md) shows it under load. On the quick start's cluster, Matriarch's figures include the built-in Raft, and Patroni's do not include etcd.",
}

export function page(runs: readonly Run[]): string {
  const rows = rowsOf(runs)
  const isInTable = ({ scenario, conditions }: Row, { agent }: Series): boolean =>
    specialOf(conditions).length === 0 &&
    agent in AGENT_TITLES &&
    (scenario in FAULTS || AFTERWARDS.some(([, name]) => name === scenario))
  const further = [
    eventTable(rows, (row, series) => !isInTable(row, series) || valuesOf(series, 'routerGapMs').length > 0),
    agentTable(rows),
  ].filter((text) => text !== '')
  const used = Object.entries(TERMS).filter(([term]) => new RegExp(`\\b${term}\\b`).test(further.join()))
  return [
    "# What each fault costs\n\nThese are the seconds without commits on the quick start's cluster, as median / worst, with the number of runs in brackets.\nThis table is the reference for the time of a switchover. Other tables measure it under other conditions.\n",
    faultTable(rows),
    '## After a failover\n',
    afterwardsTable(rows),
    ...further,
    METHOD,
    used.map(([term, meaning]) => `- **${term}**: ${meaning}\n`).join(''),
    versions(rows),
  ]
    .filter((text) => text !== '')
    .join('\n')
}

/** Returns a table of just these runs. */
export function summary(runs: readonly Run[]): string {
  return eventTable(rowsOf(runs), () => true) + agentTable(rowsOf(runs))
}

/** The runs of an agent in the scenario `name`, on the idle cluster of the quick start with these `changes`. */
export function seriesIn(
  rows: readonly Row[],
  name: string,
  agent: string,
  changes: Partial<Conditions> = {},
): Series | undefined {
  const wanted = specialOf({ ...USUAL, ...changes })
  return rows
    .find(({ scenario, conditions }) => scenario === name && isDeepStrictEqual(specialOf(conditions), wanted))
    ?.series.find((one) => one.agent === agent)
}

function faultTable(rows: readonly Row[]): string {
  return table(
    ['Fault', ...Object.values(AGENT_TITLES), 'Lost commits, in that order', 'The setting that shortens it'],
    Object.entries(FAULTS).map(([name, [title, setting]]) => {
      const each = Object.keys(AGENT_TITLES).map((agent) => seriesIn(rows, name, agent))
      return [title, ...each.map((series) => cell(series, 'gapMs')), each.map(lostOf).join(' / '), setting]
    }),
  )
}

function afterwardsTable(rows: readonly Row[]): string {
  return table(
    ['Seconds', ...Object.values(AGENT_TITLES)],
    AFTERWARDS.map(([title, name, figure, isOfFastFailover]) => [
      title,
      ...Object.keys(AGENT_TITLES).map((agent) => {
        const series = seriesIn(rows, name, agent)
        const isMeasured = series !== undefined && valuesOf(series, figure).length > 0
        return isOfFastFailover && agent !== 'matriarch' && !isMeasured ? '-' : cell(series, figure)
      }),
    ]),
  )
}

function eventTable(rows: readonly Row[], isShown: (row: Row, series: Series) => boolean): string {
  const lines = rows
    .filter(({ scenario }) => !OF_AGENTS.includes(scenario))
    .flatMap((row) =>
      row.series
        .filter((series) => isShown(row, series))
        .map((series) => {
          const has = (figure: string): boolean => valuesOf(series, figure).length > 0
          const usual = (figure: string): number => Math.floor(median(valuesOf(series, figure)))
          const notes = [
            ...(has('routerGapMs') ? [`through the router ${cell(series, 'routerGapMs')}`] : []),
            ...(has('rejoinMs') ? [`streams again after ${cell(series, 'rejoinMs')}`] : []),
            ...(has('tps') ? [`${usual('tps')} tps, ${usual('walMb')} MB of WAL`] : []),
          ]
          const outage = has('gapMs') || notes.length === 0 ? cell(series, 'gapMs') : '-'
          return [titleOf(row), series.title, outage, lostOf(series), notes.join('; ')]
        }),
    )
  return section('Other conditions', ['Scenario', 'Agent', 'Seconds without commits', 'Lost commits', 'Notes'], lines)
}

function agentTable(rows: readonly Row[]): string {
  const lines = rows
    .filter(({ scenario }) => OF_AGENTS.includes(scenario))
    .flatMap((row) =>
      row.series.map((one) => [titleOf(row), one.title, runCount(one) + backupMark(one), resultOf(row.scenario, one)]),
    )
  return section('The agent', ['Scenario', 'Agent', 'Runs', 'Result'], lines)
}

function versions(rows: readonly Row[]): string {
  const loads = new Map<string, readonly number[]>()
  for (const { date, agent, version, machine, loadAverage, sideBySide } of rows.flatMap(({ series }) =>
    series.flatMap((one) => one.runs),
  )) {
    const title = `${agent === 'patroni' ? 'Patroni' : 'Matriarch'} ${version}${sideBySide ? ' †' : ''}`
    const key = [date.slice(0, 10), title, machine].join(' | ')
    loads.set(key, [...(loads.get(key) ?? []), loadAverage])
  }
  const lines = [...loads.keys()].sort().map((key) => {
    const all = loads.get(key) ?? []
    return [key, `${Math.min(...all)} to ${Math.max(...all)}`]
  })
  return section('Machines and versions', ['Date', 'Agent', 'Machine', 'Load average, with the benchmark'], lines)
}

/** Names the failed runs, the outages that lasted until the repair, and two writable primaries. */
export function warningsOf(series: Series, figure: string): readonly string[] {
  const failed = series.runs.filter(({ failure }) => failure !== undefined).length
  const unrepaired = total(series, 'untilRepair')
  return [
    ...(failed > 0 ? [`${failed} failed`] : []),
    ...(unrepaired > 0 ? [`${unrepaired} ended only with the repair`] : []),
    ...(figure === 'gapMs' && total(series, 'dualWriteMs') > 0 ? ['**two writers**'] : []),
  ]
}

const percentOfCpu = (msPerMinute: number): string => `${(Math.ceil(msPerMinute / 6) / 100).toFixed(2)} %`

/** The median and the worst of a figure, with its warnings. */
function cell(series: Series | undefined, figure: string): string {
  if (series === undefined) return NOT_MEASURED
  const times = valuesOf(series, figure)
  const notes = warningsOf(series, figure)
  if (times.length === 0) return notes.join(', ') || NOT_MEASURED
  const mark = (series.runs.some(({ sideBySide }) => sideBySide) ? ' †' : '') + backupMark(series)
  return [`${seconds(median(times))} / ${seconds(Math.max(...times))} (${times.length})${mark}`, ...notes].join(', ')
}

const backupMark = (series: Series): string => (lacksBackups(series) ? ' ‡' : '')

function lostOf(series: Series | undefined): string {
  return series === undefined || valuesOf(series, 'lost').length === 0 ? '-' : String(total(series, 'lost'))
}

function titleOf({ scenario, conditions }: Row): string {
  return [`\`${scenario}\``, ...specialOf(conditions)].join(', ')
}

function resultOf(scenario: string, series: Series): string {
  if (series.runs.every(({ failure }) => failure !== undefined)) return ''
  const usual = (figure: string): number => Math.ceil(median(valuesOf(series, figure)) * 10) / 10
  const totals = (...figures: readonly string[]): string =>
    figures.map((figure) => `${total(series, figure)} ${figure}`).join(', ')
  switch (scenario) {
    case 'rest': {
      const requests = usual('storeRequestsPerMinute')
      const use = (rss: string, children: string, cpu: string): string =>
        `${usual(rss)} MB RSS, ${usual(children)} MB private in child processes and ${percentOfCpu(usual(cpu))} of a CPU`
      const leader = Number.isNaN(usual('leaderCpuMsPerMinute'))
        ? ''
        : `the leader ${use('leaderRssMb', 'leaderChildrenMb', 'leaderCpuMsPerMinute')}; each `
      const writes = usual('storeWritesPerMinute')
      const ofThem = Number.isNaN(writes) ? '' : `, ${writes} of them writes`
      const dcs = Number.isNaN(requests) ? '' : `; all three send ${requests} DCS requests a minute${ofThem}`
      return `${leader}at most ${use('rssMb', 'childrenMb', 'cpuMsPerMinute')}${dcs}`
    }
    case 'bootstrap':
      return `writable after ${seconds(usual('firstWritableMs'))} s, streaming after ${seconds(usual('allStreamingMs'))} s`
    case 'health-checks':
      return `${usual('perSecond')} a second, 99th percentile ${usual('p99Ms')} ms`
    case 'pgbench': {
      const rates = valuesOf(series, 'tps')
      return `${Math.floor(median(rates))} tps (${Math.min(...rates)} to ${Math.max(...rates)}), with 8 clients at scale 10 for 8 s`
    }
    default:
      return `${totals('moved', 'refused', 'resumed')}; rows: ${totals('acknowledged', 'lost')}`
  }
}

function runCount({ runs }: Series): string {
  const failed = runs.filter(({ failure }) => failure !== undefined).length
  return `${runs.length - failed}${failed > 0 ? `, and ${failed} failed` : ''}`
}

const total = (series: Series, figure: string): number => valuesOf(series, figure).reduce((sum, each) => sum + each, 0)

function section(title: string, header: readonly string[], rows: readonly (readonly string[])[]): string {
  return rows.length === 0 ? '' : `## ${title}\n\n${table(header, rows)}`
}

export function table(header: readonly string[], rows: readonly (readonly string[])[]): string {
  return [header, header.map(() => '---'), ...rows].map((cells) => `| ${cells.join(' | ')} |\n`).join('')
}
