import {
  EVENT_TITLES,
  median,
  outageRows,
  type Row,
  rowsOf,
  type Series,
  seconds,
  specialOf,
  titleOf,
  valuesOf,
} from './rows.ts'
import type { Run } from './run.ts'

const METHOD = `## Method

\`npm run bench -- failover\` (as root) measures the rows and writes this page; \`--help\` lists further scenarios, DCSs and loads.
Every run is in [failover.jsonl](failover.jsonl). A row counts the runs of the version that was measured last.

- Three members in network namespaces of one machine; \`ttl\` 30, \`loop_wait\` 10, \`retry_timeout\` 10; asynchronous replication unless stated.
  PostgreSQL runs with fsync on, and idle with \`shared_buffers\` 16 MB. The DCS is one etcd (API v3, without fsync) unless stated.
- A client at each member inserts a row every 10 ms. The figure is the longest time between two acknowledged rows.
  A run also counts as failed if the old primary does not stream again within 10 minutes.
- Load is the machine's one-minute load average at the end of a run, as a median. It includes the benchmark's own clusters.`

/** The page explains only the terms that its tables use. */
const TERMS: Readonly<Record<string, string>> = {
  busy: 'pgbench scale 50, `shared_buffers` 1 GB, a checkpoint, then 1,000 transactions a second for 40 s. The table has the rate that was reached and the WAL since the checkpoint.',
  large: 'as busy with scale 500, and a bulk update after the checkpoint for ten times the WAL.',
  'quorum mode': '`synchronous_mode: quorum` with `synchronous_mode_strict`.',
  killed: "SIGKILL to the host's agent and PostgreSQL.",
  silent: "the host's link drops every packet.",
  crash: 'SIGKILL to the postmaster.',
  'led the DCS': "three etcd or Raft servers run on the members' hosts, and the lost one was their leader.",
  'site silent':
    'five members in three sites (2, 2 and 1) with `synchronous_cross_site: remote_only`; the primary and its neighbour are lost. Patroni 4.1 ignores the sites.',
  'disk hangs':
    "fsfreeze on the primary's data directory, an ext4 image in memory, until writes go on or for 60 s. Patroni ignores `primary_stall_timeout`.",
  'streams again':
    "from the start of the lost primary's agent, about a second after the failover and with the load stopped, until `pg_stat_replication` shows it as streaming.",
  rest: "all agents' clusters at the same time, for two minutes from 40 s after their start. An agent's memory grows afterwards: in one run with embedded Raft, from 61 to 73 MB PSS in 90 minutes.",
  router: 'one more client writes through PgBouncer in the same run.',
}

function method(text: string): string {
  const used = Object.entries(TERMS).filter(([term]) => new RegExp(`\\b${term}\\b`).test(text))
  return `${[METHOD, ...used.map(([term, meaning]) => `- **${term}**: ${meaning}`)].join('\n')}\n`
}

export function page(runs: readonly Run[]): string {
  const figures = tables(runs)
  return `# Failover and switchover times

![Seconds without writes for each event, Matriarch beside Patroni](failover.svg)

${figures}
${method(figures)}
${versions(runs)}`
}

function versions(runs: readonly Run[]): string {
  const shown = rowsOf(runs).flatMap(({ series }) => series.flatMap((one) => one.runs))
  const rows = shown.map(({ date, agent, version, machine }) =>
    [date.slice(0, 10), `${agent === 'patroni' ? 'Patroni' : 'Matriarch'} ${version}`, machine].join(' | '),
  )
  const distinct = [...new Set(rows)].sort().map((row) => [row])
  return table('Machines and versions', ['Date', 'Agent', 'Machine'], distinct)
}

/** Returns the tables of the page for which there are runs. */
export function tables(runs: readonly Run[]): string {
  const outages = outageRows(runs)
  const others = rowsOf(runs.filter(({ scenario }) => !(scenario in EVENT_TITLES)))
  return [
    table(
      'Seconds without writes',
      ['Event', 'Agent', 'Runs', 'Median', 'Range', 'Rows lost', 'tps, WAL', 'Load'],
      outages.flatMap((row) => row.series.map((series, i) => [i === 0 ? titleOf(row) : '', ...outage(series)])),
    ),
    table(
      'Seconds until the old primary streams again',
      ['Event', 'Agent', 'Runs', 'Median', 'Range', 'Load'],
      outages.flatMap((row) => row.series.flatMap((series) => rejoined(row, series))),
    ),
    table(
      'Through the router',
      ['Event', 'Agent', 'Runs', 'Median', 'More than direct, median', 'At worst'],
      outages.flatMap((row) => row.series.flatMap((series) => routed(row, series))),
    ),
    table(
      'The agent',
      ['Scenario', 'Agent', 'Runs', 'Result', 'Load'],
      others.flatMap(({ scenario, conditions, series }) =>
        series.map((one) => [
          [scenario, ...specialOf(conditions)].join(', '),
          one.title,
          runCount(one),
          resultOf(scenario, one),
          loadOf(one),
        ]),
      ),
    ),
  ]
    .filter((text) => text !== '')
    .join('\n')
}

function outage(series: Series): readonly string[] {
  const gaps = valuesOf(series, 'gapMs')
  if (gaps.length === 0) return [series.title, runCount(series), '', '', '', '', loadOf(series)]
  const tps = valuesOf(series, 'tps')
  const twoWriters = valuesOf(series, 'dualWriteMs').some((ms) => ms > 0) ? ', **split-brain**' : ''
  return [
    series.title,
    runCount(series),
    seconds(median(gaps)),
    rangeOf(gaps),
    `${total(series, 'lost')}${twoWriters}`,
    tps.length === 0 ? '' : `${Math.floor(median(tps))}, ${Math.floor(median(valuesOf(series, 'walMb')))} MB`,
    loadOf(series),
  ]
}

function rangeOf(times: readonly number[]): string {
  return times.length === 1 ? '' : `${seconds(Math.min(...times))} to ${seconds(Math.max(...times))}`
}

function rejoined(row: Row, series: Series): readonly (readonly string[])[] {
  const times = valuesOf(series, 'rejoinMs')
  if (times.length === 0) return []
  return [[titleOf(row), series.title, String(times.length), seconds(median(times)), rangeOf(times), loadOf(series)]]
}

function routed(row: Row, series: Series): readonly (readonly string[])[] {
  const runs = series.runs.filter(({ figures }) => 'routerGapMs' in figures)
  if (runs.length === 0) return []
  const more = runs.map(({ figures }) => (figures['routerGapMs'] ?? 0) - (figures['gapMs'] ?? 0))
  const figures = [median(valuesOf({ runs }, 'routerGapMs')), median(more), Math.max(...more)]
  return [[titleOf(row), series.title, String(runs.length), ...figures.map(seconds)]]
}

function resultOf(scenario: string, series: Series): string {
  if (series.runs.every(({ failure }) => failure !== undefined)) return ''
  const usual = (figure: string): number => Math.ceil(median(valuesOf(series, figure)) * 10) / 10
  const totals = (...figures: readonly string[]): string =>
    figures.map((figure) => `${total(series, figure)} ${figure}`).join(', ')
  switch (scenario) {
    case 'rest': {
      const requests = usual('storeRequestsPerMinute')
      const use = (pss: string, cpu: string): string =>
        `${usual(pss)} MB PSS and ${(Math.ceil(usual(cpu) / 6) / 100).toFixed(2)} % of a CPU`
      const leader = Number.isNaN(usual('leaderPssMb'))
        ? ''
        : `the leader ${use('leaderPssMb', 'leaderCpuMsPerMinute')}; each `
      const writes = usual('storeWritesPerMinute')
      const ofThem = Number.isNaN(writes) ? '' : `, ${writes} of them writes`
      const dcs = Number.isNaN(requests) ? '' : `; all three send ${requests} DCS requests a minute${ofThem}`
      return `${leader}at most ${use('pssMb', 'cpuMsPerMinute')}${dcs}`
    }
    case 'bootstrap':
      return `writable after ${seconds(usual('firstWritableMs'))} s, streaming after ${seconds(usual('allStreamingMs'))} s`
    case 'health-checks':
      return `${usual('perSecond')} a second, 99th percentile ${usual('p99Ms')} ms`
    case 'ctl-list':
      return `${usual('listCpuMs')} ms of CPU; a bare Node.js takes ${usual('bareCpuMs')} ms`
    case 'faulty-switchover':
      return `${totals('moved', 'refused', 'resumed')}; rows: ${totals('acknowledged', 'lost')}`
    case 'diverged-commits':
      return totals('lostRows', 'reportedCommits')
    default:
      // The worst run counts: a median would hide it.
      return `two members accept writes for ${Math.max(...valuesOf(series, 'dualWriteMs'))} ms`
  }
}

function runCount({ runs }: Series): string {
  const failed = runs.filter(({ failure }) => failure !== undefined).length
  return `${runs.length - failed}${failed > 0 ? `, and ${failed} failed` : ''}`
}

const loadOf = ({ runs }: Series): string => median(runs.map(({ loadAverage }) => loadAverage)).toFixed(1)
const total = (series: Series, figure: string): number => valuesOf(series, figure).reduce((sum, each) => sum + each, 0)

function table(title: string, header: readonly string[], rows: readonly (readonly string[])[]): string {
  if (rows.length === 0) return ''
  const lines = [header, header.map(() => '---'), ...rows].map((cells) => `| ${cells.join(' | ')} |`)
  return `## ${title}\n\n${lines.join('\n')}\n`
}
