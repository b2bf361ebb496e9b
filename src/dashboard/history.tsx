import { lastMajorIncident } from '../diagnostics/incidents/find-incidents.ts'
import type { Incident } from '../diagnostics/incidents/incident.ts'
import type { Span } from '../diagnostics/incidents/lanes.ts'
import { incidentTitle } from '../diagnostics/incidents/print.ts'
import { spanAround } from '../diagnostics/incidents/time-axis.ts'
import type { ClusterState } from '../diagnostics/status/state.ts'
import { type Model, updateModel, type Zoom } from './model.ts'
import { LagPlot, RatePlot } from './plots.tsx'
import { overlaps, type Scale } from './scale.tsx'
import { Timeline } from './timeline.tsx'

const RANGES = [
  { label: '5 min', ms: 300_000 },
  { label: '15 min', ms: 900_000 },
  { label: '1 h', ms: 3_600_000 },
  { label: '6 h', ms: 21_600_000 },
  { label: '24 h', ms: 86_400_000 },
] as const
/** Only the newest incidents get a button here. Every one has a link under "Last incident". */
const BUTTONS_MAX = 4

/** Shows roles, replication lag and WAL rate on one time axis. */
export function History({ model, state }: { readonly model: Model; readonly state: ClusterState }) {
  const zoom = model.zoom ?? firstZoom(model, state)
  const span = 'lastMs' in zoom ? { from: state.at - zoom.lastMs, until: state.at } : zoomedSpan(zoom, model, state)
  const numbered = model.incidents.filter(getsMark).map((incident, i) => ({ incident, number: i + 1 }))
  const shown = numbered.filter(({ incident }) => overlaps(incident, span))
  const scale: Scale = {
    ...span,
    // The model has the pointer's place as a share of the axis, and the scale needs it as a time.
    cursor: model.cursor === null ? null : span.from + model.cursor * (span.until - span.from),
    marks: shown
      .filter(({ incident }) => incident.from >= span.from)
      .map(({ incident, number }) => ({ at: incident.from, number })),
  }
  return (
    <section aria-labelledby="history" class="history">
      <header>
        <h2 id="history">History</h2>
        <p class="ranges">
          {RANGES.map(({ label, ms }) => (
            <button
              key={ms}
              type="button"
              aria-pressed={'lastMs' in zoom && zoom.lastMs === ms}
              onClick={() => show({ lastMs: ms })}
            >
              {label}
            </button>
          ))}
        </p>
      </header>
      <p class="incidents">
        {(shown.length > 0 ? shown : numbered).slice(-BUTTONS_MAX).map(({ incident, number }) => (
          <button
            key={number}
            type="button"
            title="Zoom to this incident"
            aria-pressed={'from' in zoom && zoom.from === incident.from}
            onClick={() => zoomTo(incident)}
          >
            <span class="number">{number}</span> {incidentTitle(incident).replace(/\d{4}-\d\d-\d\d /, '')}
          </button>
        ))}
      </p>
      <Timeline model={model} state={state} scale={scale} />
      <LagPlot scale={scale} histories={model.histories} members={state.members.map(({ name }) => name)} />
      <RatePlot scale={scale} histories={model.histories} />
    </section>
  )
}

function getsMark({ kind }: Incident): boolean {
  return !['start', 'refusal', 'pause', 'resume'].includes(kind)
}

/** Chooses the initial time range. It is the last hour, or less if a shorter range includes the last incident or nothing older is known. */
function firstZoom({ incidents, lanes }: Model, { at, settings }: ClusterState): Zoom {
  const last = lastMajorIncident(incidents)
  const agoMs = last ? at - spanAround(last, settings.ttlMs).from : Number.POSITIVE_INFINITY
  const knownMs = at - Math.min(at, ...[...lanes.values()].map((lane) => lane[0]?.from ?? at))
  const { ms } = RANGES.slice(0, 2).find((range) => range.ms >= agoMs) ?? RANGES[2]
  return { lastMs: Math.min(ms, Math.max(knownMs, 60_000)) }
}

/** Returns the time range that is shown for an incident. The range grows while the incident is still going on. */
function zoomedSpan(zoom: Span, { incidents }: Model, { at, settings }: ClusterState): Span {
  const { from, until } = spanAround(incidents.find((one) => one.from === zoom.from) ?? zoom, settings.ttlMs)
  return { from, until: Math.max(zoom.until, Math.min(until, at)) }
}

function show(zoom: Zoom): void {
  updateModel({ zoom, cursor: null })
}

export function zoomTo({ from, until }: Incident): void {
  show({ from, until })
}
