// The dashboard's chart of the members' roles over time, with a lane for each member.

import { inferredLane, laneUntil, type RolePeriod } from '../diagnostics/incidents/lanes.ts'
import type { ClusterState, MemberState } from '../diagnostics/status/state.ts'
import { replicationLag } from '../diagnostics/status/views/wal-series.ts'
import { clock } from './clock.ts'
import type { Model } from './model.ts'
import { Axis, Canvas, overlaps, percentAt, type Scale } from './scale.tsx'

/** Each role has its own bar height or pattern, so that it can be told apart without colour. Heights are percent of a member's row. */
const ROLE_BARS: Readonly<Record<RolePeriod['role'], { readonly word: string; readonly height: number }>> = {
  leads: { word: 'leader', height: 76 },
  follows: { word: 'replica', height: 24 },
  busy: { word: 'in transition', height: 50 },
  down: { word: 'down', height: 76 },
}

/** Shows the role of each member over time. */
export function Timeline(props: { readonly model: Model; readonly state: ClusterState; readonly scale: Scale }) {
  const { model, state, scale } = props
  return (
    <figure aria-label="Timeline">
      <figcaption>
        <h3>Roles</h3>
        <ul class="legend">
          {(['leads', 'follows', 'busy', 'down'] as const).map((role) => (
            <li key={role}>
              <svg aria-hidden="true">
                <Bar role={role} left={0} right={100} />
              </svg>
              {ROLE_BARS[role].word}
            </li>
          ))}
        </ul>
      </figcaption>
      <svg class="marks" aria-hidden="true">
        <pattern id="hatch" width="6" height="6" patternUnits="userSpaceOnUse" patternTransform="rotate(45)">
          <rect width="2" height="6" />
        </pattern>
        {scale.marks.map(({ at, number }) => (
          <svg key={number} x={`${percentAt(scale, at)}%`}>
            <circle r="9" cy="11" />
            <text y="15">{number}</text>
          </svg>
        ))}
      </svg>
      {state.members.map((member) => (
        <Lane key={member.name} name={member.name} lane={laneFor(member, model, state)} scale={scale} />
      ))}
      <Axis scale={scale} />
    </figure>
  )
}

/** A member's lane comes from its own journal. Without that, it is inferred from the other members' journals and from the replication lag. */
function laneFor(
  { name, answers, silentForMs }: MemberState,
  model: Model,
  state: ClusterState,
): readonly RolePeriod[] {
  const { lanes, events, histories } = model
  // A member whose agent does not answer is shown as down from its last sign of life on.
  const downSince = answers ? null : state.at - (silentForMs ?? 0)
  const own = lanes.get(name) ?? []
  if (own.length > 0) return laneUntil(own, state.at, downSince)
  const from = Math.min(state.at, ...[...lanes.values()].map((lane) => lane[0]?.from ?? state.at))
  const replicated = replicationLag(histories, name)
  const lane = inferredLane(name, { events, lockOwner: state.lockOwner, known: { from, until: state.at }, replicated })
  return answers ? lane : laneUntil(lane, state.at, downSince)
}

function Lane(props: { readonly name: string; readonly lane: readonly RolePeriod[]; readonly scale: Scale }) {
  const { name, lane, scale } = props
  const shown = lane.filter((one) => overlaps(one, scale))
  // The label for screen readers names only the last six periods.
  const words = shown.slice(-6).map(periodText).join(', ')
  return (
    <>
      <b class="name" title={name}>
        {name}
      </b>
      <Canvas scale={scale} label={`${name}: ${words || 'unknown'}`}>
        {shown.map((one, i) => (
          <Bar
            key={i}
            role={one.role}
            left={percentAt(scale, one.from)}
            right={percentAt(scale, one.until)}
            title={periodText(one)}
          />
        ))}
      </Canvas>
    </>
  )
}

function Bar(props: {
  readonly role: RolePeriod['role']
  readonly left: number
  readonly right: number
  readonly title?: string
}) {
  const { role, left, right, title } = props
  const { height } = ROLE_BARS[role]
  // A bar is clipped just outside the chart, and keeps a minimum width so that a short period stays visible. All values are in percent.
  const x = Math.max(-1, left)
  const width = Math.max(0.2, Math.min(101, right) - x)
  return (
    <rect class={role} x={`${x}%`} width={`${width}%`} y={`${(100 - height) / 2}%`} height={`${height}%`}>
      {title && <title>{title}</title>}
    </rect>
  )
}

function periodText({ role, from, until }: RolePeriod): string {
  return `${ROLE_BARS[role].word} ${clock(from)} to ${clock(until)}`
}
