// Renders the report of a drill as one HTML page without scripts or other files. Every text goes through `escaped`.
import { withoutControlCharacters } from '../../terminal/visible.ts'
import type { LaneState, Span } from './checker.ts'
import { type Report, seconds } from './report.ts'
import { headline, nameOf, reportRows, spanPhrase, verdictSentence } from './text.ts'

type Mark = LaneState | 'outage' | 'harm'

const MARKS: Readonly<Record<Mark, { readonly words: string; readonly paint: string }>> = {
  commits: { words: 'takes commits', paint: '#1a7f4b' },
  follows: { words: 'standby with new commits', paint: '#7db4e6' },
  standby: { words: 'standby without new commits', paint: '#d5e2ee' },
  waits: { words: 'commits wait, or read-only', paint: '#e9b430' },
  refuses: { words: 'refuses', paint: 'repeating-linear-gradient(135deg,#d9772b 0 4px,#f3c9a5 4px 8px)' },
  silent: { words: 'no answer', paint: '#6b7280' },
  outage: { words: 'no commit anywhere', paint: '#c62828' },
  harm: { words: 'lost commits, or two writers', paint: '#7b1fa2' },
}

const STYLE = `
body{font:15px/1.45 system-ui,sans-serif;color:#1c2430;background:#fff;max-width:62rem;margin:2rem auto;padding:0 1rem;overflow-wrap:anywhere}
*{print-color-adjust:exact;box-sizing:border-box}
h1{font-size:1.35rem;line-height:1.3;margin:0;padding-left:.6rem;border-left:.4rem solid #1a7f4b}
h1.failed{border-color:#c62828}h1.inconclusive,h1.lossy{border-color:#e9b430}
h2{font-size:1.1rem;margin:1.8rem 0 .5rem}
table{border-collapse:collapse;width:100%}
th,td{text-align:left;vertical-align:top;padding:.3rem .8rem .3rem 0;border-top:1px solid #e1e5ea}
th,td:not(:last-child){overflow-wrap:break-word}th{width:11rem}
.quiet,.axis,.legend{color:#56606e;font-size:.85rem}
.lanes{display:grid;grid-template-columns:fit-content(25%) 1fr;gap:.35rem .8rem;padding-right:1.2rem}
.lane{position:relative;height:1.4rem}.lane.filled{background:#f4f6f8}
.lane i{position:absolute;height:100%;min-width:2px}
.lane b{position:absolute;font-weight:400;white-space:nowrap;border-left:1px solid #56606e;padding-left:2px}
.legend span{display:inline-block;margin-right:1rem}.legend i{display:inline-block;width:.8rem;height:.8rem;margin-right:.3rem}
@media(max-width:40rem){h1{font-size:1.15rem}table,tbody,tr,th,td{display:block;width:auto}th,td{border:0;padding:0}tr{border-top:1px solid #e1e5ea;padding:.35rem 0}}
${Object.entries(MARKS)
  .map(([mark, { paint }]) => `i.${mark}{background:${paint}}`)
  .join('')}`

export function reportPage(report: Report): string {
  const title = escaped(headline(report))
  const errors = report.errors.map((one) =>
    row([nameOf(one.member), `${one.count === 1 ? 'once' : `${one.count} times`}, ${spanPhrase(one)}`, one.text]),
  )
  return `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width,initial-scale=1">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'">
<title>${title}</title>
<style>${STYLE}</style>
<h1 class="${report.result === 'passed' && report.lost ? 'lossy' : report.result}">${escaped(verdictSentence(report))}</h1>
<p class="quiet">${escaped(`Begun at ${report.startedAt} with matriarchctl ${report.version}. All times count from then.`)}</p>
${report.reasons.map((reason) => `<p>${escaped(reason)}</p>`).join('')}
<table>${reportRows(report).map(row).join('\n')}</table>
<h2>Time line</h2>
${timeLine(report)}
<table>${report.events.map(({ atMs, text }, i) => row([`${i + 1}. at ${seconds(atMs)}`, text])).join('\n')}</table>
<h2>Errors that the clients saw</h2>
${errors.length === 0 ? '<p>None.</p>' : `<table>${errors.join('\n')}</table>`}
</html>
`
}

/** Draws one row (lane) each for the events, the outages, any harm to the data and every member, above a time axis. */
function timeLine(report: Report): string {
  const total = Math.max(1, report.durationMs)
  const share = (ms: number): string => `${((100 * ms) / total).toFixed(2)}%`
  const bar = (mark: Mark, span: Span): string =>
    `<i class="${mark}" style="left:${share(span.fromMs)};width:${share(span.toMs - span.fromMs)}" title="${MARKS[mark].words}, ${spanPhrase(span)}"></i>`
  const tick = (ms: number, label: string): string => `<b style="left:${share(ms)}">${label}</b>`
  const lane = (name: string, kind: string, parts: readonly string[]): string =>
    `<div>${escaped(name)}</div><div class="lane ${kind}">${parts.join('')}</div>`
  // The ticks of the axis are a round number of seconds apart, so that there are at most eight. None is in the last 4%, where its label would not
  // fit.
  const step = ([1, 2, 5, 10, 20, 30, 60, 120, 300].find((one) => one * 8000 >= total) ?? total / 8000) * 1000
  const axis = Array.from({ length: Math.ceil((0.96 * total) / step) }, (_, i) =>
    tick(i * step, `${Math.round((i * step) / 1000)} s`),
  )
  // An event gets no mark on the time axis where it would cover the previous mark. The page's list of events has them all.
  let markedAt = -total
  const events = report.events.flatMap(({ atMs }, i) => {
    if (atMs - markedAt < total / 40) return []
    markedAt = atMs
    return [tick(atMs, String(i + 1))]
  })
  const harms = [...report.losses, ...report.twoWriters].map((span) => bar('harm', span))
  const outages = (report.outages.length > 0 ? report.outages : [report.outage]).map((span) => bar('outage', span))
  const lanes = [
    lane('Events', 'axis', events),
    lane('Outage', 'filled', outages),
    ...(harms.length === 0 ? [] : [lane('Data', 'filled', harms)]),
    ...report.lanes.map(({ member, spans }) =>
      lane(
        nameOf(member),
        'filled',
        spans.map((span) => bar(span.state, span)),
      ),
    ),
    lane('', 'axis', axis),
  ]
  const legend = Object.entries(MARKS).map(([mark, { words }]) => `<span><i class="${mark}"></i>${words}</span>`)
  return `<div class="lanes">${lanes.join('\n')}</div>\n<p class="legend">${legend.join('')}</p>`
}

function row([head = '', ...cells]: readonly string[]): string {
  return `<tr><th>${escaped(head)}</th>${cells.map((cell) => `<td>${escaped(cell)}</td>`).join('')}</tr>`
}

function escaped(text: string): string {
  return withoutControlCharacters(text).replace(/[&<>"']/g, (character) => `&#${character.charCodeAt(0)};`)
}
