import { parseJson } from '../cluster/text/json.ts'
import { bytesText } from '../cluster/text/quantities.ts'
import type { ClusterState } from '../diagnostics/status/state.ts'
import {
  busiestFirst,
  isBusy,
  readActivity,
  sessionStateText,
  terminateCommand,
  waitingOrder,
} from '../diagnostics/status/views/activity.ts'
import type { TreeEntry } from '../diagnostics/status/views/trees.ts'
import type {
  Activity,
  BackendUse,
  BackgroundProcess,
  DeviceActivity,
  HostActivity,
  Session,
} from '../ports/activity.ts'
import { ask, signIn } from './ask.ts'
import { Branch } from './members.tsx'
import { currentModel, type Model, updateModel } from './model.ts'
import { SignIn, signInFields } from './sign-in.tsx'

const EVERY_MS = 2_000
const LIMIT_MS = 5_000

/**
 * Shows the activity of one host and its sessions. Members collect this data only while the user has this part of the page open. It has the CPU,
 * memory and I/O of each backend, and the throughput, wait and utilization of the disks of data and WAL.
 */
export function HostAndSessions({
  model: { activity },
  state,
}: {
  readonly model: Model
  readonly state: ClusterState
}) {
  const names = state.members.filter(({ hasPage }) => hasPage).map(({ name }) => name)
  return (
    <details open={activity !== null} onToggle={toggle}>
      <summary>
        <h2>Host and sessions</h2>
      </summary>
      {activity && (
        <>
          <p class="actions">
            {names.map((name) => (
              <button key={name} type="button" aria-pressed={name === activity.member} onClick={() => watch(name)}>
                {name}
              </button>
            ))}
          </p>
          {activity.needsPassword && (
            <form onSubmit={submit}>
              <p>Queries may contain secrets. Enter the user name and password of the REST API.</p>
              <SignIn />
              <button type="submit">Show</button>
            </form>
          )}
          <p role="alert">{activity.error}</p>
          {activity.found && <ActivityDetails activity={activity.found} hidesQueries={activity.hidesQueries} />}
        </>
      )}
    </details>
  )
}

function ActivityDetails({
  activity: { host, devices, sessions, processes, unreadable },
  hidesQueries,
}: {
  readonly activity: Activity
  readonly hidesQueries: boolean
}) {
  const rows = waitingOrder(sessions?.sessions ?? [])
  const background = busiestFirst(sessions?.background.toSorted((a, b) => a.pid - b.pid) ?? [])
  return (
    <>
      <dl>
        {[...hostFacts(host), ...deviceFacts(devices)].map(([name, value]) => [
          <dt key={name}>{name}</dt>,
          <dd key={`${name}=`}>{value}</dd>,
        ])}
        {sessions && (
          <>
            <dt>Connections</dt>
            <dd>
              {sessions.connections} of {sessions.connectionsMax}, {sessions.active} active
            </dd>
          </>
        )}
      </dl>
      {unreadable.map((reason) => (
        <p key={reason}>
          <b>Some figures are missing:</b> {reason}
        </p>
      ))}
      {!sessions && (
        <p class="error">
          <b>PostgreSQL does not answer.</b>{' '}
          {processes === null
            ? 'It does not run.'
            : `Of its ${processes.all} processes ${processes.inDiskWait} wait for the disk.`}
        </p>
      )}
      {rows.length + background.length > 0 && (
        <table class="sessions">
          <thead>
            <tr>
              <th scope="col">PID</th>
              <th scope="col">Activity</th>
              <th scope="col">CPU</th>
              <th scope="col" class="wide">
                Memory
              </th>
              <th scope="col" class="wide">
                Read
              </th>
              <th scope="col" class="wide">
                Written
              </th>
            </tr>
          </thead>
          <tbody>
            {rows.map((row) => (
              <Row key={row.item.pid} row={row} />
            ))}
            {background.map((one) => (
              <BackgroundRow key={one.pid} process={one} />
            ))}
          </tbody>
        </table>
      )}
      {hidesQueries && rows.length > 0 && <p>Query texts need authentication: set restapi.authentication.</p>}
    </>
  )
}

function Row({ row }: { readonly row: TreeEntry<Session> }) {
  const { item: session, depth, below } = row
  const { pid, database, user, application, client, query, isQueryCut } = session
  const command = terminateCommand(row)
  return (
    <tr class={isBusy(session) ? 'busy' : undefined}>
      <th scope="row">
        <Branch depth={depth} />
        {pid}
      </th>
      <td>
        {below > 0 && <b>blocks {below}, </b>}
        {sessionStateText(session)}
        <small>
          {user} in {database}
          {application === '' ? '' : `, ${application}`}
          {client === '' ? '' : ` at ${client}`}
        </small>
        {query && <small class="query">{isQueryCut ? `${query}…` : query}</small>}
        {query && isQueryCut && (
          <small>
            The agent has cut this query. PostgreSQL keeps it up to track_activity_query_size:{' '}
            <code>SELECT query FROM pg_stat_activity WHERE pid = {pid}</code>
          </small>
        )}
        {command !== null && (
          <>
            To terminate it: <code>{command}</code>
          </>
        )}
        <NarrowUse use={session} />
      </td>
      <UseCells use={session} />
    </tr>
  )
}

function BackgroundRow({ process }: { readonly process: BackgroundProcess }) {
  return (
    <tr class={isBusy(process) ? 'busy' : 'background'}>
      <th scope="row">{process.pid}</th>
      <td>
        {process.type}
        <NarrowUse use={process} />
      </td>
      <UseCells use={process} />
    </tr>
  )
}

function UseCells({
  use: { cpu, memoryBytes, readBytesPerSecond, writtenBytesPerSecond },
}: {
  readonly use: BackendUse
}) {
  return (
    <>
      <td class="figure cpu">
        {cpu === null ? '' : percent(cpu)}
        {cpu !== null && cpu >= 0.01 && <progress value={cpu} aria-hidden="true" />}
      </td>
      <td class="figure wide">{memoryBytes === null ? '' : bytesText(memoryBytes)}</td>
      <td class="figure wide">{readBytesPerSecond === null ? '' : rate(readBytesPerSecond)}</td>
      <td class="figure wide">{writtenBytesPerSecond === null ? '' : rate(writtenBytesPerSecond)}</td>
    </>
  )
}

/** Shows a backend's memory, reads and writes as one line of text, for a phone screen that has no room for their columns. */
function NarrowUse({ use: { memoryBytes, readBytesPerSecond, writtenBytesPerSecond } }: { readonly use: BackendUse }) {
  const parts = [
    memoryBytes && `memory ${bytesText(memoryBytes)}`,
    readBytesPerSecond && `reads ${rate(readBytesPerSecond)}`,
    writtenBytesPerSecond && `writes ${rate(writtenBytesPerSecond)}`,
  ]
  return (
    <span class="narrow">
      <small>{parts.filter(Boolean).join(', ')}</small>
    </span>
  )
}

function deviceFacts(devices: readonly DeviceActivity[]): readonly (readonly [string, string])[] {
  const [data, wal] = devices
  if (data && wal && data.name === wal.name && data.reason === wal.reason)
    return [['Data and WAL disk', deviceText(data)]]
  return devices.map((device) => [device.of === 'wal' ? 'WAL disk' : 'Data disk', deviceText(device)])
}

function deviceText({ name, rates, reason }: DeviceActivity): string {
  if (name === null || rates === null) return name ?? `not measured: ${reason}`
  const { readBytesPerSecond, writtenBytesPerSecond, requestsPerSecond, waitMs, utilization, inFlight } = rates
  const wait = waitMs === null ? '' : `, wait ${waitMs.toFixed(1)} ms`
  const throughput = `reads ${rate(readBytesPerSecond)}, writes ${rate(writtenBytesPerSecond)}, ${requestsPerSecond} IOPS`
  return `${name}: ${percent(utilization)} utilized${wait}, ${throughput}, ${inFlight} in flight`
}

function rate(bytesPerSecond: number): string {
  return bytesPerSecond === 0 ? '0' : `${bytesText(bytesPerSecond)}/s`
}

function hostFacts(host: HostActivity): readonly (readonly [string, string])[] {
  const { processors, busy, load, memory, stalled } = host
  const stolen = busy && busy.stolen > 0.01 ? `, ${percent(busy.stolen)} steal` : ''
  return [
    ['CPUs', `${processors}${busy ? `, ${percent(busy.work)} busy, ${percent(busy.disk)} I/O wait${stolen}` : ''}`],
    ['Load average', `${load.length > 0 ? load.join(', ') : 'unknown'} (1, 5 and 15 minutes)`],
    ...(memory ? [['Memory', `${bytesText(memory.freeBytes)} free of ${bytesText(memory.totalBytes)}`] as const] : []),
    ...(stalled
      ? [
          [
            'Pressure',
            `CPU ${percent(stalled.cpu)}, I/O ${percent(stalled.disk)}, memory ${percent(stalled.memory)} (last 10 s)`,
          ] as const,
        ]
      : []),
  ]
}

function percent(share: number): string {
  return `${Math.round(share * 100)} %`
}

function toggle(event: Event): void {
  const isUnfolded = event.currentTarget instanceof HTMLDetailsElement && event.currentTarget.open
  const { activity, state } = currentModel()
  if (!isUnfolded) updateModel({ activity: null })
  else if (!activity) {
    const first = state?.members.find(({ isLeader }) => isLeader) ?? state?.members.find(({ hasPage }) => hasPage)
    if (first) watch(first.name)
  }
}

function submit(event: SubmitEvent): void {
  event.preventDefault()
  const { activity } = currentModel()
  if (!activity || !(event.currentTarget instanceof HTMLFormElement)) return
  signIn(...signInFields(new FormData(event.currentTarget)))
  watch(activity.member)
}

/** Each call of `watch` increments this, which ends the polling that the previous call began. */
let pollGeneration = 0

/** Polls a member's activity while it is shown and the page is visible. */
function watch(member: string): void {
  const begun = { member, found: null, hidesQueries: false, needsPassword: false, error: '' }
  updateModel({ activity: begun })
  pollGeneration += 1
  const generation = pollGeneration
  const isShown = (): boolean => pollGeneration === generation && currentModel().activity !== null
  const step = async (): Promise<void> => {
    if (!isShown()) return
    if (!document.hidden) {
      const answer = await ask(`activity?member=${encodeURIComponent(member)}`, { limitMs: LIMIT_MS })
      if (!isShown()) return
      if (answer?.status === 401) return updateModel({ activity: { ...begun, needsPassword: true } })
      const body = answer?.status === 200 ? parseJson(answer.text) : undefined
      const found = readActivity(body)
      const hidesQueries = (body as { readonly access?: unknown } | undefined)?.access === 'open'
      const error = found ? '' : answer === null ? `${member} does not answer.` : answer.text.slice(0, 200)
      updateModel({ activity: { ...begun, found, hidesQueries, error } })
    }
    setTimeout(() => void step(), EVERY_MS)
  }
  void step()
}
