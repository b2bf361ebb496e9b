/*
 * The layout of the web dashboard: whether clients can write (the verdict), the open problems, the last incident, and then the details.
 */
import { spanText } from '../cluster/text/quantities.ts'
import { hasLeaderChangedSince, lastMajorIncident, leaderChangedText } from '../diagnostics/incidents/find-incidents.ts'
import type { Incident } from '../diagnostics/incidents/incident.ts'
import { incidentText, incidentTitle } from '../diagnostics/incidents/print.ts'
import { reasonWords } from '../diagnostics/incidents/reasons.ts'
import { byUrgency, type Item, isOutage, itemsOf } from '../diagnostics/status/problems/items.ts'
import { databaseLine } from '../diagnostics/status/reading/database.ts'
import type { ClusterState } from '../diagnostics/status/state.ts'
import { VERDICTS } from '../diagnostics/status/verdict-codes.ts'
import { otherLosses } from '../diagnostics/status/views/member-texts.ts'
import { noFailoverText } from '../diagnostics/status/views/overview.ts'
import { ClusterActions, Dialog } from './actions.tsx'
import { HostAndSessions } from './activity.tsx'
import { BASE } from './ask.ts'
import { clock } from './clock.ts'
import { Details } from './details.tsx'
import { Diagram } from './diagram.tsx'
import { History, zoomTo } from './history.tsx'
import { Members } from './members.tsx'
import { isStale, type Model, updateModel } from './model.ts'
import { SignInForDetails } from './sign-in.tsx'
import { TONES, toneOf } from './tone.ts'
import { MOVED_FROM, otherPages } from './watch.ts'

/** Shows what a DBA needs who was just woken up, in the order of the likely questions. */
export function Page({ model }: { readonly model: Model }) {
  const { state } = model
  if (!state) return <p>{model.silentMs > 2_000 ? 'This member is unreachable.' : 'Loading …'}</p>
  return (
    <>
      <header>
        <h1>{state.scope}</h1>
        {BASE !== '/' && <a href={`${BASE}../clusters`}>All clusters</a>}
        <p>
          reported by {state.teller} at {clock(state.at)}
          {MOVED_FROM && `, because ${MOVED_FROM} did not answer`}
        </p>
      </header>
      <Verdict model={model} state={state} />
      <div class={isStale(model) ? 'old' : ''}>
        {state.members.length === 0 ? <ToDo state={state} /> : <Cluster model={model} state={state} />}
      </div>
      {model.areDetailsHidden && model.access !== 'open' && !model.asked && !model.activity?.needsPassword && (
        <SignInForDetails />
      )}
      <Dialog model={model} />
    </>
  )
}

/** The sections about the cluster. They are left out for an agent that still waits for its Raft group, because it knows nothing of the cluster. */
function Cluster({ model, state }: { readonly model: Model; readonly state: ClusterState }) {
  return (
    <>
      {!isOutage(state) && <Database state={state} />}
      <div class={isOutage(state) ? '' : 'pair'}>
        <ToDo state={state} />
        <LastIncident model={model} />
      </div>
      {isOutage(state) && <Database state={state} />}
      <Diagram members={state.members} lockOwner={state.lockOwner} maximumLag={state.settings.maximumLag} />
      <History model={model} state={state} />
      <Members model={model} state={state} />
      <ClusterActions state={state} />
      <Details state={state} />
      <HostAndSessions model={model} state={state} />
    </>
  )
}

function Database({ state }: { readonly state: ClusterState }) {
  const line = databaseLine(state)
  return line === null ? null : <p>{line}</p>
}

function Verdict({ model, state }: { readonly model: Model; readonly state: ClusterState }) {
  const isLost = isStale(model)
  const { word } = VERDICTS[state.verdict.code]
  const tone = toneOf(model)
  const shown = isLost ? 'NO CONTACT' : word
  return (
    <section class={`verdict ${tone}`} aria-label="Can clients write?">
      {/* A screen reader announces only the word when it changes, because the sentence changes every second. */}
      <strong role="status">
        <span aria-hidden="true">{TONES[tone].sign} </span>
        <span>{shown}</span>
      </strong>
      <p>
        {isLost
          ? `Nothing was heard from ${state.teller} for ${spanText(model.silentMs)}. The data below is stale.`
          : state.verdict.sentence}
      </p>
      {tone === 'degraded' && <p>{degradedText(state)}</p>}
      {isLost && <OtherPages state={state} />}
    </section>
  )
}

/** Says why the cluster is shown as degraded, and what to do. */
function degradedText(state: ClusterState): string {
  const { forecasts, lockOwner, problems } = state
  const leaderLossStopsWrites = forecasts.some(({ host, writes }) => host === lockOwner && writes === 'stop')
  const next = problems.some(({ severity }) => severity !== 'note')
    ? 'See "To do".'
    : 'Add a server, or accept that by setting expect_redundancy to false.'
  return `${leaderLossStopsWrites ? noFailoverText(state) : 'Something needs attention.'} ${next}`
}

function OtherPages({ state }: { readonly state: ClusterState }) {
  return (
    <p>
      Other members:{' '}
      {otherPages(state).map((origin) => (
        <a key={origin} href={`${origin}/dashboard`}>
          {origin}
        </a>
      ))}
    </p>
  )
}

const SIGNS = { error: '✖ ', warning: '! ', note: '· ' } as const

function Items({ items }: { readonly items: readonly Item[] }) {
  return (
    <ul>
      {items.map(({ key, severity, members, headline, details, ways, consequences }) => (
        <li key={key} class={severity}>
          <b>
            <span aria-hidden="true">{SIGNS[severity]}</span>
            {members.length === 0 ? '' : `${members.join(', ')}: `}
            {headline}
          </b>
          {details.map((detail, i) => (
            <p key={i} class="detail">
              {detail}
            </p>
          ))}
          {ways.map(({ text, commands }, i) => (
            <div key={i}>
              {text !== '' && <p>{text}</p>}
              {commands.map(({ command, place }) => (
                <p key={command}>
                  {place !== null && <span class="place">{place} </span>}
                  <code>{command}</code>
                </p>
              ))}
            </div>
          ))}
          {consequences.length > 0 && <Items items={consequences} />}
        </li>
      ))}
    </ul>
  )
}

function ToDo({ state }: { readonly state: ClusterState }) {
  const { problems, ifLeaderIsLost } = state
  const { urgent, later } = byUrgency(state)
  const notes = itemsOf(later)
  return (
    <section aria-labelledby="todo">
      <h2 id="todo">To do</h2>
      {problems.length === 0 && <p>Nothing.</p>}
      <Items items={itemsOf(urgent)} />
      {notes.length > 0 && (
        <details>
          <summary>{notes.length === 1 ? '1 note' : `${notes.length} notes`} can wait</summary>
          <Items items={notes} />
        </details>
      )}
      {state.otherSite && <p>{state.otherSite.text}</p>}
      {ifLeaderIsLost !== null && <p>{ifLeaderIsLost}</p>}
      {otherLosses(state).map((text) => (
        <p key={text}>{text}</p>
      ))}
    </section>
  )
}

function LastIncident({ model: { incidents, copied, state } }: { readonly model: Model }) {
  const last = lastMajorIncident(incidents)
  if (!last || !state) return null
  // An incident that is still going on is not in `incidents` yet, so during an outage `last` is an earlier incident.
  const { canWrite } = VERDICTS[state.verdict.code]
  const others = incidents
    .filter((incident) => incident !== last)
    .toReversed()
    .slice(0, 20)
  return (
    <section aria-labelledby="last">
      <h2 id="last">{canWrite ? 'Last incident' : 'Previous incident'}</h2>
      <p>
        <b>{incidentTitle(last)}</b>
        <br />
        {reasonWords(last)}
      </p>
      {hasLeaderChangedSince(last, state.lockOwner) && <p>{leaderChangedText(state.lockOwner)}</p>}
      <IncidentDetails incident={last} title="Details" />
      <button type="button" onClick={() => void copy(chatText(state, last))}>
        Copy summary
      </button>{' '}
      <span role="log">{copied}</span>
      {others.length > 0 && (
        <details>
          <summary>{others.length} more in the last 24 hours</summary>
          {others.map((incident) => (
            <IncidentDetails
              key={`${incident.from} ${incident.subject}`}
              incident={incident}
              title={incidentTitle(incident)}
            />
          ))}
        </details>
      )}
    </section>
  )
}

function IncidentDetails({ incident, title }: { readonly incident: Incident; readonly title: string }) {
  return (
    <details>
      <summary>{title}</summary>
      <pre tabIndex={0}>{incidentText(incident)}</pre>
      <a href="#history" onClick={() => zoomTo(incident)}>
        Show on the timeline
      </a>
    </details>
  )
}

function chatText({ scope, verdict }: ClusterState, incident: Incident): string {
  return `${scope}: ${VERDICTS[verdict.code].word}. ${verdict.sentence}\n${incidentTitle(incident)}\n${reasonWords(incident)}`
}

/** Browsers offer the clipboard API only to HTTPS pages, so there is a fallback. */
async function copy(text: string): Promise<void> {
  try {
    await navigator.clipboard.writeText(text)
    updateModel({ copied: 'Copied.' })
  } catch {
    const area = document.createElement('textarea')
    area.value = text
    document.body.append(area)
    area.select()
    const isCopied = document.execCommand('copy')
    area.remove()
    updateModel({ copied: isCopied ? 'Copied.' : text })
  }
}
