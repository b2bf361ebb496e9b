/* Lays out the text of `matriarchctl status`. It must fit one terminal screen, so optional parts are left out one by one until it does. */
import { progressText } from '../../cluster/reports/work-progress.ts'
import { bytesText, spanText } from '../../cluster/text/quantities.ts'
import { hasLeaderChangedSince, leaderChangedText } from '../../diagnostics/incidents/find-incidents.ts'
import type { Incident } from '../../diagnostics/incidents/incident.ts'
import { incidentTitle } from '../../diagnostics/incidents/print.ts'
import { reasonWords } from '../../diagnostics/incidents/reasons.ts'
import { byUrgency, isOutage } from '../../diagnostics/status/problems/items.ts'
import { databaseLine } from '../../diagnostics/status/reading/database.ts'
import type { ClusterState, MemberState } from '../../diagnostics/status/state.ts'
import { VERDICTS } from '../../diagnostics/status/verdict-codes.ts'
import { otherLosses, roleCell, takeoverCell, witnessWords } from '../../diagnostics/status/views/member-texts.ts'
import { displayWidth, wrap } from '../../terminal/width.ts'
import { canWaitLines, type TodoOmissions, todoLines } from './todo.ts'

const WIDTH = 80
/** The output is shortened until it fits a terminal of this size. A narrower terminal shows the same words on more lines. */
const SCREEN = { lines: 24, columns: 100 }

/**
 * Each field is true if that part of the screen is left out. `last` is the last incident, `cause` its reason, and `otherLosses` the forecasts for the
 * loss of hosts other than the leader's. The inherited fields shorten the list under TO DO (todo.ts).
 */
interface Omissions extends TodoOmissions {
  readonly database: boolean
  readonly cause: boolean
  readonly otherLosses: boolean
  readonly last: boolean
}

/**
 * The parts that are left out, in this order, until the screen fits. Every error and warning with its first remedy, the members, and the forecast for
 * the loss of the leader always stay.
 */
const OMISSION_ORDER: readonly (keyof Omissions)[] = [
  'database',
  'cause',
  'otherLosses',
  'lesserAdvice',
  'consequences',
  'last',
  'newHosts',
]

function omitFirst(count: number): Omissions {
  const isOmitted = (part: keyof Omissions): boolean => OMISSION_ORDER.indexOf(part) < count
  return {
    database: isOmitted('database'),
    cause: isOmitted('cause'),
    otherLosses: isOmitted('otherLosses'),
    lesserAdvice: isOmitted('lesserAdvice'),
    consequences: isOmitted('consequences'),
    last: isOmitted('last'),
    newHosts: isOmitted('newHosts'),
  }
}

/** The first screen for a DBA who was paged: whether clients can write, what to do, which members are left, and what happened. */
export function statusScreen(state: ClusterState, last: Incident | null, width = WIDTH): string {
  const columns = Math.max(width, SCREEN.columns)
  const fitting = OMISSION_ORDER.findIndex(
    (_, count) => screenLines(state, last, columns, omitFirst(count)).length <= SCREEN.lines,
  )
  return `${screenLines(state, last, Math.max(40, width), omitFirst(fitting < 0 ? OMISSION_ORDER.length : fitting)).join('\n')}\n`
}

function screenLines(state: ClusterState, last: Incident | null, width: number, omitted: Omissions): readonly string[] {
  const { scope, verdict, members, ifLeaderIsLost, rehearsal, planned, lockOwner } = state
  const { urgent, later } = byUrgency(state)
  const wrapped = (text: string): string[] => wrap(text, width, '')
  // `teller` is the member whose agent has compiled this report.
  const seen = `Seen by ${state.teller}${dcsAgeText(state)}.`
  const database = omitted.database ? null : databaseLine(state)
  const more = [
    ...(last ? ['matriarchctl why'] : []),
    ...(omitted.otherLosses || later.length > 0 ? ['matriarchctl status --json'] : []),
  ]
  return [
    ...wrapped(`${scope}: ${VERDICTS[verdict.code].word}. ${verdict.sentence}`),
    // The line about the database follows the verdict. In an outage it moves below the members, so that the remedies come first.
    ...(database === null || isOutage(state) ? [] : wrapped(database)),
    ...(urgent.length + later.length === 0 ? ['Nothing to do.'] : ['', 'TO DO']),
    ...todoLines(urgent, width, omitted),
    ...canWaitLines(later, width),
    '',
    ...memberLines(state, Math.max(width, SCREEN.columns)),
    ...members.flatMap(({ name, work }) =>
      work.flatMap((one) => wrapped(`${name}: ${one.operation}, ${one.step}: ${progressText(one)}`)),
    ),
    ...(database !== null && isOutage(state) ? wrapped(database) : []),
    ...(state.otherSite ? wrapped(state.otherSite.text) : []),
    ...(ifLeaderIsLost === null ? [] : wrapped(ifLeaderIsLost)),
    ...(omitted.otherLosses ? [] : otherLosses(state).flatMap(wrapped)),
    // The rehearsal tests whether the members could replicate from each possible leader. A failure is an item under TO DO, and a pass is no news.
    ...(rehearsal?.result === 'unknown' ? wrapped(rehearsal.text) : []),
    ...(planned ? [`Planned: switchover at ${planned.at}${planned.to === null ? '' : ` to ${planned.to}`}`] : []),
    ...(last && !omitted.last ? ['', ...lastIncidentLines(last, lockOwner, width, omitted)] : []),
    ...wrapped(more.length === 0 ? seen : `${seen} More: ${more.join(', ')}`),
  ]
}

/** An agent reads the DCS once per cycle, so the age of that reading is shown only once it exceeds two thirds of `ttl`. */
function dcsAgeText({ storeHeardMsAgo, settings }: ClusterState): string {
  return storeHeardMsAgo > Math.max(1000, (2 * settings.ttlMs) / 3)
    ? `, which last heard from the DCS ${spanText(storeHeardMsAgo)} ago`
    : ''
}

function lastIncidentLines(
  last: Incident,
  lockOwner: string | null,
  width: number,
  omitted: Omissions,
): readonly string[] {
  const texts = hasLeaderChangedSince(last, lockOwner)
    ? [`${leaderChangedText(lockOwner)} Before it: ${incidentTitle(last)}`]
    : [incidentTitle(last), ...(omitted.cause ? [] : [reasonWords(last)])]
  const [first = '', ...rest] = texts.flatMap((text) => wrap(text, width - 6, '      '))
  return [`LAST  ${first.trimStart()}`, ...rest]
}

const HEADERS = ['Member', 'Role', 'State', 'TL', 'Received', 'Replayed', 'Could take over']

/** The last column is wrapped, unless long member names leave it narrower than this many characters. */
const LAST_COLUMN_MIN = 20

function memberLines({ members, witnesses }: ClusterState, width: number): string[] {
  if (members.length === 0) return []
  const rows = [HEADERS, ...members.map(memberCells), ...witnesses.map(witnessWords)]
  const widths = HEADERS.slice(0, -1).map((_, at) => Math.max(...rows.map((row) => displayWidth(row[at] ?? ''))))
  return rows.flatMap((row) => {
    const start = widths
      .map((most, at) => (row[at] ?? '') + ' '.repeat(most + 2 - displayWidth(row[at] ?? '')))
      .join('')
    const used = displayWidth(start)
    const [first = '', ...rest] = wrap(
      row[widths.length] ?? '',
      Math.max(LAST_COLUMN_MIN, width - used),
      ' '.repeat(used),
    )
    return [(start + first.trimStart()).trimEnd(), ...rest]
  })
}

function memberCells(member: MemberState): string[] {
  const { name, state, answers, silentForMs, timeline } = member
  return [
    name,
    roleCell(member),
    answers ? state : `silent${silentForMs === null ? '' : ` ${spanText(silentForMs)}`}`,
    timeline === null ? '' : String(timeline),
    ...[member.receivedBehind, member.replayedBehind].map((bytes) =>
      member.hasDiverged ? 'diverged' : lagText(bytes),
    ),
    takeoverCell(member),
  ]
}

function lagText(bytes: number | null): string {
  return bytes === null ? '' : bytes === 0 ? 'all' : `${bytesText(bytes)} behind`
}
