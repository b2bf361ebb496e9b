// `matriarchctl drill` runs test clients during a switchover or a fault, and measures the outage and the lost commits. This file has the wording of
// its report, which the terminal output and the HTML page share.
import { wrap } from '../../terminal/width.ts'
import type { Outage, Span } from './checker.ts'
import { type Report, seconds } from './report.ts'

const LABEL_WIDTH = 18
const SHOWN_ERRORS = 12
/** A smaller difference between the outage and its phases is left unmentioned, because the drill's clients need time to reconnect. */
const UNEXPLAINED_MS = 500
const FAULTS = { switchover: 'a switchover', command: 'the fault command', manual: 'caused by the user' } as const

/** Names the target of a test client. `null` is the client that uses the application's address (`--via`) and not a member's. */
export function nameOf(member: string | null): string {
  return member ?? 'application'
}

export function headline(report: Report): string {
  return `Drill of ${report.cluster}: ${report.result.toUpperCase()}${report.lost ? ', with lost commits' : ''}`
}

/** The verdict in one sentence. With `--via` it gives the application's outage, which is never the shorter one. */
export function verdictSentence(report: Report): string {
  const { cluster, result, primaries, applicationOutage, lost, acknowledged } = report
  const [first, last] = [primaries[0], primaries.at(-1)]
  const { ms, isOver } = applicationOutage ?? report.outage
  const change =
    report.twoWriters.length > 0
      ? 'two servers took writes at once, '
      : first && last && first !== last
        ? `${last} took over from ${first}, `
        : ''
  const pause = report.wasDisturbed
    ? `${applicationOutage ? "the application's " : ''}commits stopped for ${isOver ? '' : 'at least '}${seconds(ms)}`
    : 'the clients noticed no fault'
  const loss =
    lost === null
      ? 'it is unknown whether commits were lost'
      : `${lost || 'none'} of ${acknowledged} acknowledged commits ${lost > 1 ? 'were' : 'was'} lost`
  return `The drill of ${cluster} ${result === 'inconclusive' ? 'was ' : ''}${result}: ${change}${pause}, and ${loss}.`
}

export function spanPhrase({ fromMs, toMs }: Span): string {
  return fromMs === toMs ? `at ${seconds(fromMs)}` : `from ${seconds(fromMs)} to ${seconds(toMs)}`
}

/** The findings, each with its label. */
export function reportRows(report: Report): readonly (readonly [string, string])[] {
  const { applicationOutage, unknown, warned, twoWriters, forecast, outages } = report
  const uncertainCommits = ({ count, present }: Report['unknown'], what: string): string | false =>
    count > 0 &&
    `${count} ${what}${present === null ? '' : `; the primary has ${present} of them`}. They do not count as lost.`
  const others = outages.filter(({ fromMs }) => fromMs !== report.outage.fromMs)
  const rows: readonly (readonly [string, string | false | null])[] = [
    ['Outage', outageWords(report.outage)],
    ['Other outages', others.map((one) => `${seconds(one.ms)}, ${spanPhrase(one)}`).join('; ')],
    ['Application', applicationOutage && `${outageWords(applicationOutage)}, through ${report.applicationAddress}`],
    [
      'Cut off',
      report.cutOff.length > 0 &&
        `This host heard no other member ${report.cutOff.map(spanPhrase).join(' and ')}. Other clients may have had a shorter outage, or a second writer.`,
    ],
    ['Lost commits', lossWords(report)],
    ['Unknown outcome', uncertainCommits(unknown, 'got no answer')],
    ['With a warning', uncertainCommits(warned, 'got a warning, as after a cancelled wait for a standby')],
    [
      'Two writers',
      twoWriters.map((one) => `YES: ${one.members.map(nameOf).join(' and ')}, ${spanPhrase(one)}`).join('; ') ||
        'none seen',
    ],
    ['Primary', report.primaries.map(nameOf).join(', then ') || 'none took a commit'],
    ['Redundancy', redundancyWords(report)],
    ['Fault', faultWords(report)],
    ['Replication', `${report.replication}, with synchronous_commit = ${report.synchronousCommit}`],
    [
      'Forecast',
      forecast ? (forecast.text ?? 'status gave none') : 'none, because status needs a Matriarch agent or --observer',
    ],
    ['What happened', takeoverWords(report)],
    ['Unhealthy before', report.unhealthyAtStart.join(' ')],
    ['Not seen', report.unseen ?? null],
  ]
  return rows.flatMap(([label, text]) => (text ? [[label, text] as const] : []))
}

/** Describes the change of leader with the phases that the agents' journals have measured. Any further outage is reported as unexplained. */
function takeoverWords({ takeover, forecast, primaries, outage, fault }: Report): string {
  const isPlanned = takeover?.wasRequested ?? fault === 'switchover'
  const caveat = forecast?.text && isPlanned ? ['The forecast is for a lost host, and does not apply here.'] : []
  if (!takeover) {
    // The primary has changed, and the journals do not show how. That is left unsaid without a forecast, which needs the same agents as the journals.
    const isMissed = forecast !== null && primaries.length > 1
    return [...caveat, ...(isMissed ? ['No single change of leader in the journals explains the outage.'] : [])].join(
      ' ',
    )
  }
  const phases = takeover.phases.map(({ what, ms, isLimit }) => `${isLimit ? 'up to ' : ''}${seconds(ms)} ${what}`)
  const restMs = takeover.phases.reduce((rest, { ms }) => rest - ms, outage.ms)
  return [
    takeover.why,
    ...caveat,
    ...(phases.length > 0 ? [`The journals show ${phases.join(', ')}.`] : []),
    ...(restMs >= UNEXPLAINED_MS ? [`That leaves ${seconds(restMs)} of the outage unexplained.`] : []),
  ].join(' ')
}

function outageWords(outage: Outage): string {
  return outage.isOver
    ? `${seconds(outage.ms)} without a commit, ${spanPhrase(outage)}`
    : `at least ${seconds(outage.ms)}: no commit succeeded from ${seconds(outage.fromMs)} to the end`
}

function lossWords({ lost, acknowledged, losses, finalRows }: Report): string {
  if (lost === null) return `unknown, of ${acknowledged} acknowledged: ${finalRows.unreadBecause}`
  const where = losses.map(
    (one) => `; ${nameOf(one.member)} acknowledged ${one.rows.length} of them ${spanPhrase(one)}`,
  )
  return `${lost} of ${acknowledged} acknowledged, counted on ${finalRows.member}${where.join('')}`
}

/** Says how long after the fault one standby, and then every member, replayed new commits again. */
function redundancyWords({ redundancy: { oneStandbyMs, allMembersMs }, wasDisturbed }: Report): string {
  if (!wasDisturbed) return 'never lost'
  if (oneStandbyMs === null) return 'not back: no standby replayed new commits at the end'
  const one = oneStandbyMs === 0 ? 'one standby throughout' : `one standby ${seconds(oneStandbyMs)} after the fault`
  return `${one}, ${allMembersMs === null ? 'but not every member' : `all members after ${seconds(allMembersMs)}`}`
}

function faultWords({ fault, faultAtMs, wasDisturbed }: Report): string {
  if (faultAtMs === null) return 'none'
  return `${FAULTS[fault]}, at ${seconds(faultAtMs)}${wasDisturbed ? '' : '; the clients noticed nothing of it'}`
}

export function reportText(report: Report, width: number): string {
  const indent = ' '.repeat(LABEL_WIDTH)
  const labelled = (label: string, text: string): string[] => {
    const [first = '', ...rest] = wrap(text, Math.max(30, width - LABEL_WIDTH), indent)
    return [`${label.padEnd(LABEL_WIDTH - 1)} ${first.trimStart()}`, ...rest]
  }
  const { errors } = report
  const lines = [
    headline(report),
    ...report.reasons.flatMap((reason) => wrap(reason, width, '')),
    '',
    ...reportRows(report).flatMap(([label, text]) => labelled(label, text)),
    '',
    errors.length === 0 ? 'The clients saw no error.' : 'Errors that the clients saw:',
    ...errors
      .slice(0, SHOWN_ERRORS)
      .flatMap((one) => labelled(`  ${nameOf(one.member)}`, `${one.count} x ${one.text}`)),
    ...(errors.length > SHOWN_ERRORS
      ? [`  and ${errors.length - SHOWN_ERRORS} more, which --json and --html show`]
      : []),
  ]
  return `${lines.join('\n')}\n`
}
