// The dashboard's two SVG plots over time: the replication lag of each standby, and the rate at which WAL is written.

import type { ComponentChildren } from 'preact'
import { bytesText } from '../cluster/text/quantities.ts'
import { type Histories, type Point, replicationLag, walRate } from '../diagnostics/status/views/wal-series.ts'
import { clock } from './clock.ts'
import { currentModel } from './model.ts'
import { Axis, Canvas, overlaps, percentAt, type Scale } from './scale.tsx'

/** The style sheet has this many pairs of a colour and a dash pattern. */
const LINES_MAX = 6
/** The value axis reaches at least this high. Otherwise the trickle of WAL in an idle cluster would fill the plot. */
const LEAST_AXIS_MAX = 10_000

interface PlotProps {
  readonly scale: Scale
  readonly histories: Histories
}

/** Draws a line for each standby, or for the `LINES_MAX` with the highest peaks of lag. */
export function LagPlot({ scale, histories, members }: PlotProps & { readonly members: readonly string[] }) {
  const all = members
    .map((name) => ({ name, points: replicationLag(histories, name).filter((one) => overlaps(one, scale)) }))
    .filter(({ points }) => points.length > 0)
  const worst = all.toSorted((a, b) => peakOf(b.points) - peakOf(a.points)).slice(0, LINES_MAX)
  const lines = all.filter((one) => worst.includes(one))
  const axisMax = axisMaximum(peakOf(worst[0]?.points ?? []))
  // While there are enough styles for all members, each member keeps its colour whichever lines are shown.
  const styleOf = (name: string, i: number): string =>
    `series s${members.length > LINES_MAX ? i : members.indexOf(name)}`
  return (
    <Plot
      title="Replication lag"
      scale={scale}
      axisMax={axisMax}
      unit=""
      isEmpty={lines.length === 0}
      legend={lines.map(({ name, points }, i) => (
        <li key={name}>
          <svg aria-hidden="true">
            <line class={styleOf(name, i)} x2="100%" y1="50%" y2="50%" />
          </svg>
          <b>{name}</b> {readout(points, scale, '')}
        </li>
      ))}
    >
      {lines.map(({ name, points }, i) => (
        <path
          key={name}
          class={styleOf(name, i)}
          d={splitAtGaps(points)
            .map((run) => lineOf(run, scale, axisMax))
            .join('')}
        />
      ))}
    </Plot>
  )
}

export function RatePlot({ scale, histories }: PlotProps) {
  const points = walRate(histories).filter((one) => overlaps(one, scale))
  const axisMax = axisMaximum(peakOf(points))
  return (
    <Plot
      title="WAL rate"
      scale={scale}
      axisMax={axisMax}
      unit="/s"
      isEmpty={points.length === 0}
      legend={<li>{readout(points, scale, '/s')}</li>}
    >
      <path
        class="area"
        d={splitAtGaps(points)
          .map((run) => areaOf(run, scale, axisMax))
          .join('')}
      />
    </Plot>
  )
}

function Plot(props: {
  readonly title: string
  readonly scale: Scale
  readonly axisMax: number
  readonly unit: string
  readonly isEmpty: boolean
  readonly legend: ComponentChildren
  readonly children: ComponentChildren
}) {
  const { title, scale, axisMax, unit, isEmpty, legend, children } = props
  const emptyText =
    currentModel().histories.size === 0 ? 'no member has sent its samples yet' : 'no samples in this period'
  return (
    <figure class="plot" aria-label={title}>
      <figcaption>
        <h3>{title}</h3>
        <ul class="legend">{isEmpty ? <li>{emptyText}</li> : legend}</ul>
      </figcaption>
      <div class="levels" aria-hidden="true">
        {[axisMax, axisMax / 2, 0].map((value) => (
          <span key={value}>{value === 0 ? '0' : bytesText(value).replace('.0', '') + unit}</span>
        ))}
      </div>
      <Canvas scale={scale} label={`${title} from ${clock(scale.from)} to ${clock(scale.until)}`}>
        <line class="grid" x2="100%" />
        <line class="grid" x2="100%" y1="50%" y2="50%" />
        <svg viewBox="0 0 100 100" preserveAspectRatio="none" aria-hidden="true">
          {children}
        </svg>
      </Canvas>
      <Axis scale={scale} />
    </figure>
  )
}

function peakOf(points: readonly Point[]): number {
  return points.reduce((peak, { value }) => Math.max(peak, value), 0)
}

/** Returns the top of the value axis: a round number that is at least the peak, and whose half is round too. */
function axisMaximum(peak: number): number {
  const power = 10 ** Math.floor(Math.log10(Math.max(peak, LEAST_AXIS_MAX)))
  return ([1, 2, 4, 6].find((factor) => factor * power >= peak) ?? 10) * power
}

/** Prints a plot's figures: the value under the pointer, or else the last value and the peak. */
function readout(points: readonly Point[], { cursor }: Scale, unit: string): string {
  const text = (point: Point | undefined): string => (point ? bytesText(Math.round(point.value)) + unit : 'no sample')
  if (cursor === null) return `last ${text(points.at(-1))}, peak ${bytesText(Math.round(peakOf(points)))}${unit}`
  return `${text(points.find(({ from, until }) => from <= cursor && cursor <= until))} at ${clock(cursor)}`
}

/** Splits the points where a sample is missing, because a line across the gap would suggest values. */
function splitAtGaps(points: readonly Point[]): readonly (readonly Point[])[] {
  const runs: Point[][] = []
  for (const point of points) {
    const run = runs.at(-1)
    // A point continues the run if the gap before it is shorter than the period that the point itself covers.
    if (run && point.from - (run.at(-1)?.until ?? 0) < point.until - point.from) run.push(point)
    else runs.push([point])
  }
  return runs
}

/** Returns the y coordinate of a value. Zero lies just above the lower edge, so that a line at zero stays visible. */
function heightOf(value: number, axisMax: number): string {
  return (99 - (value / axisMax) * 98).toFixed(1)
}

/** Returns the SVG path of a line through the points. */
function lineOf(run: readonly Point[], scale: Scale, axisMax: number): string {
  const corners = run.map(({ until, value }) => `${percentAt(scale, until)} ${heightOf(value, axisMax)}`)
  return `M${percentAt(scale, run[0]?.from ?? 0)} ${heightOf(run[0]?.value ?? 0, axisMax)}L${corners.join('L')}`
}

/** Returns the SVG path of the area under the points, drawn as steps. Its base at y = 102 lies just outside the plot. */
function areaOf(run: readonly Point[], scale: Scale, axisMax: number): string {
  const steps = run.map(({ until, value }) => `V${heightOf(value, axisMax)}H${percentAt(scale, until)}`)
  return `M${percentAt(scale, run[0]?.from ?? 0)} 102${steps.join('')}V102`
}
