import { median } from '../rows.ts'
import type { Setup, Throughput } from './stage.ts'

export const EVENTS = ['switchover', 'failover', 'cost'] as const

/** A line of `warm-standbys.jsonl`. */
export interface Run extends Throughput, Omit<Setup, 'patroniVersion'> {
  readonly event: (typeof EVENTS)[number]
  readonly version: string
  readonly date: string
  readonly machine: string
  readonly loadAverage: number
  /** Page cache that the kernel reclaimed during the run. Some virtual machines do that without a lack of memory. */
  readonly evictedMb: number
}

type Series = readonly [Run, ...Run[]]

const METHOD = `## Method

\`npm run bench -- warm-standbys\` (as root) measures and writes this page; \`--help\` lists the options. Every run is in [warm-standbys.jsonl](warm-standbys.jsonl).

- Two members on one machine, with asynchronous replication. Matriarch has \`warm_standbys\` and \`fast_failover\`.
- Each member has a loop device whose reads a cgroup limits to 3,000 a second and 125 MB/s, like a cloud volume.
- pgbench runs 99 % \`select-only\` and 1 % \`simple-update\` on 8 connections, without a rate limit. The primary has all data cached.
- The standby restarts with its files dropped from the page cache. The load then runs for 25 s plus 0.6 s per unit of scale, with either agent, and for 35 s on the new primary.
- The full throughput is the median of the last 10 s on the old primary. Time counts from the promotion, in whole seconds, to the end of the first second with 90 % of it.
  The [time without writes](failover.md) comes before that, and so does the top-up of a switchover. In a failover the primary's agent and PostgreSQL get SIGKILL.
- **Control** is the same share for the first 10 s on the old primary. That server is warm and only the connections are new, so no agent can be expected to do better.
- **Evicted** is the page cache that the kernel reclaimed during a run. Where it exceeds the data, the standby has probably lost blocks that it had read.
`

const COST_METHOD = `- **cost** alternates a minute without \`warm_standbys\` and a minute with it. The standby's reads use the same CPUs, and so count too.
  Where the throughput varies by more than a few percent from minute to minute, this row cannot show a cost of that size.
`

const hasCost = (runs: readonly Run[]): boolean => runs.some(({ event }) => event === 'cost')

const mean = (values: readonly number[]): number => values.reduce((sum, one) => sum + one, 0) / values.length
const shares = ({ before, after }: Run): readonly number[] => after.map((tps) => (100 * tps) / median(before))
const percent = (share: number): string => (Math.floor(share * 10) / 10).toFixed(1)
const agentOf = ({ agent, version }: Run): string => `${agent === 'patroni' ? 'Patroni' : 'Matriarch'} ${version}`
const caseOf = ({ event, scale, sharedBuffersMb }: Run): string =>
  `${event}, scale ${scale}, shared_buffers ${sharedBuffersMb} MB`

/** Of each case and agent, the runs of the version that was measured last. */
function seriesOf(runs: readonly Run[]): readonly Series[] {
  const key = (run: Run): string => `${caseOf(run)} ${run.agent}`
  return [...new Map(runs.map((run) => [key(run), run]))]
    .toSorted(([a], [b]) => a.localeCompare(b, 'en', { numeric: true }))
    .map(([name, last]) => [
      last,
      ...runs.filter((run) => run !== last && key(run) === name && run.version === last.version),
    ])
}

function spread(values: readonly number[], show: (value: number) => string): string {
  const range = values.length > 1 ? ` (${show(Math.min(...values))} to ${show(Math.max(...values))})` : ''
  return `${show(median(values))}${range}`
}

function cells(runs: Series): readonly string[] {
  const reached = runs.map((run) => shares(run).findIndex((share) => share >= 90) + 1 || Number.POSITIVE_INFINITY)
  const isCost = runs[0].event === 'cost'
  const kept = runs.map((run) => (isCost ? (100 * mean(run.after)) / mean(run.before) : mean(shares(run).slice(0, 10))))
  const controls = runs.flatMap(({ control, before }) => (control ? (100 * mean(control)) / median(before) : []))
  return [
    caseOf(runs[0]),
    agentOf(runs[0]),
    String(runs.length),
    isCost ? '' : spread(reached, (s) => (Number.isFinite(s) ? String(s) : `over ${runs[0].after.length}`)),
    spread(kept, percent),
    controls.length > 0 ? spread(controls, percent) : '',
    median(runs.map(({ before }) => median(before))).toFixed(0),
    median(runs.map(({ evictedMb }) => evictedMb)).toFixed(0),
    median(runs.map(({ loadAverage }) => loadAverage)).toFixed(1),
  ]
}

export function table(runs: readonly Run[]): string {
  const header = [
    'Event',
    'Agent',
    'Runs',
    'Seconds until 90 %',
    `% in the first 10 s${hasCost(runs) ? ' (cost: in all)' : ''}`,
    'Control, %',
    'Full tps',
    'Evicted, MB',
    'Load',
  ]
  return [header, header.map(() => '---'), ...seriesOf(runs).map(cells)]
    .map((row) => `| ${row.join(' | ')} |\n`)
    .join('')
}

export function page(runs: readonly Run[]): string {
  const machines = new Set(
    seriesOf(runs).flatMap((series) =>
      series.map((run) => `${agentOf(run)} ran on ${run.date.slice(0, 10)}: ${run.machine}`),
    ),
  )
  return `# Throughput after a change of primary

![Throughput in each second after the promotion of a standby that began cold](warm-standbys.svg)

Medians, with the range in brackets.

${table(runs)}
${METHOD}${hasCost(runs) ? COST_METHOD : ''}
${[...machines].map((line) => `${line}.\n`).join('')}`
}

const COLOURS = { matriarch: '#1668b8', patroni: '#b8560f' } as const
const [LEFT, WIDTH, HEIGHT, PANEL, TOP_SHARE] = [50, 700, 150, 220, 125]

/** One panel for each case, with the median of each second. */
export function plot(runs: readonly Run[]): string {
  const all = seriesOf(runs.filter(({ event }) => event !== 'cost'))
  const cases = [...new Set(all.map(([run]) => caseOf(run)))]
  const panels = cases.map((title, i) => {
    const series = all.filter(([run]) => caseOf(run) === title)
    return `<g transform="translate(${LEFT} ${i * PANEL + 30})">\n${panel(title, series).join('\n')}\n</g>`
  })
  const [width, height] = [LEFT + WIDTH + 30, cases.length * PANEL]
  return `<svg xmlns="http://www.w3.org/2000/svg" width="${width}" height="${height}" viewBox="0 0 ${width} ${height}" font-family="sans-serif" font-size="12" role="img">
<title>Throughput after the promotion</title>
<rect width="${width}" height="${height}" fill="#fff"/>
${panels.join('\n')}
</svg>
`
}

function panel(title: string, series: readonly Series[]): readonly string[] {
  const seconds = Math.min(...series.flat().map(({ after }) => after.length))
  const x = (second: number): number => Math.round((second / seconds) * WIDTH)
  const y = (share: number): number => Math.round(HEIGHT * (1 - Math.min(share, TOP_SHARE) / TOP_SHARE))
  const step = seconds > 100 ? 30 : 5
  const ticks = Array.from({ length: Math.floor(seconds / step) + 1 }, (_, i) => i * step)
  return [
    `<text y="-10" font-weight="bold">${title}</text>`,
    ...[0, 50, 90].map(
      (share) =>
        `<path d="M0 ${y(share)}H${WIDTH}" stroke="#ccc"/><text x="-6" y="${y(share) + 4}" text-anchor="end">${share} %</text>`,
    ),
    ...ticks.map((second) => `<text x="${x(second)}" y="${HEIGHT + 16}" text-anchor="middle">${second} s</text>`),
    ...series.map((runs, i) => {
      const each = runs.map(shares)
      const points = Array.from(
        { length: seconds },
        (_, s) => `${x(s + 1)},${y(median(each.map((one) => one[s] ?? 0)))}`,
      )
      const colour = COLOURS[runs[0].agent]
      return `<polyline points="0,${HEIGHT} ${points.join(' ')}" fill="none" stroke="${colour}" stroke-width="2"/><text x="${380 + i * 180}" y="-10" fill="${colour}">${agentOf(runs[0])}</text>`
    }),
  ]
}
