import type { ComponentChildren } from 'preact'
import type { Span } from '../diagnostics/incidents/lanes.ts'
import { ticksIn } from '../diagnostics/incidents/time-axis.ts'
import { clock } from './clock.ts'
import { updateModel } from './model.ts'

/** The time axis that the timeline and the plots share. */
export interface Scale extends Span {
  /** The time under the pointer. */
  readonly cursor: number | null
  /** When the incidents began, with their numbers. */
  readonly marks: readonly { readonly at: number; readonly number: number }[]
}

/** Returns the position of a time within the span, from 0 to 100. */
export function percentAt({ from, until }: Span, ms: number): number {
  return Math.round(((ms - from) / (until - from)) * 10_000) / 100
}

export function overlaps(one: Span, other: Span): boolean {
  return one.until >= other.from && one.from <= other.until
}

function ticksOf(scale: Scale): ReturnType<typeof ticksIn> {
  return ticksIn(scale, -new Date(scale.until).getTimezoneOffset() * 60_000)
}

function VerticalLine(props: { readonly scale: Scale; readonly at: number; readonly kind: string }) {
  const x = `${percentAt(props.scale, props.at)}%`
  return <line class={props.kind} x1={x} x2={x} y2="100%" />
}

/** A drawing on the time axis, with grid, incident marks and cursor. */
export function Canvas(props: { readonly scale: Scale; readonly label: string; readonly children: ComponentChildren }) {
  const { scale, label, children } = props
  const point = ({ currentTarget, clientX }: PointerEvent): void => {
    if (!(currentTarget instanceof Element)) return
    const { left, width } = currentTarget.getBoundingClientRect()
    updateModel({ cursor: (clientX - left) / width })
  }
  // A touch fires `leave` as soon as the finger is lifted, which would hide the values at the touched time.
  const leave = ({ pointerType }: PointerEvent): void =>
    pointerType === 'touch' ? undefined : updateModel({ cursor: null })
  return (
    <svg
      class="canvas"
      role="img"
      aria-label={label}
      onPointerMove={point}
      onPointerDown={point}
      onPointerLeave={leave}
    >
      {ticksOf(scale).map(({ at }) => (
        <VerticalLine key={at} scale={scale} at={at} kind="grid" />
      ))}
      {children}
      {scale.marks.map(({ at, number }) => (
        <VerticalLine key={number} scale={scale} at={at} kind="mark" />
      ))}
      {scale.cursor !== null && <VerticalLine scale={scale} at={scale.cursor} kind="cursor" />}
    </svg>
  )
}

export function Axis({ scale }: { readonly scale: Scale }) {
  const ticks = ticksOf(scale)
  const hasSeconds = ticks.some(({ at }) => at % 60_000 !== 0)
  // A label at the edge would be cut off.
  const inside = ticks.filter(({ at }) => percentAt(scale, at) < 96)
  return (
    <svg class="axis" aria-hidden="true">
      {inside.map(({ at, isMajor }) => (
        <text key={at} class={isMajor ? '' : 'wide'} x={`${percentAt(scale, at)}%`} y="14">
          {clock(at).slice(0, hasSeconds ? 8 : 5)}
        </text>
      ))}
    </svg>
  )
}
