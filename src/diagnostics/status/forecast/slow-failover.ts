/**
 * Part of the failover forecast of `status`. It finds what would delay commits after a failover although every standby streams now: delayed or paused
 * replay, a replay backlog, and blocked connections between standbys.
 */
import { syncMode } from '../../../cluster/settings/settings.ts'
import { bytesText, namesText, spanText } from '../../../cluster/text/quantities.ts'
import { type AnsweringMember, answeringMembers, type ClusterFacts, leaderOf, successors } from '../facts.ts'

/** A `recovery_min_apply_delay` of at most this is ignored, because it is over before any failover begins. */
const SHORT_DELAY_MS = 1000
/** A replay backlog below this is ignored, because it is usually replayed within a second. */
const BACKLOG_BYTES = 16 * 1024 * 1024
const PORTS = { rest: 'REST API', postgres: 'PostgreSQL port' } as const

/** Whether a standby would be late to follow a new leader. PostgreSQL connects to one only after it has replayed the WAL that it has. */
export function followsLate({ report }: AnsweringMember): boolean {
  // If the member does not report its delay, but its replay is seen waiting for one (`replayDelayed`), the delay counts as long.
  return report.replayPaused || (report.applyDelayMs ?? (report.replayDelayed ? Infinity : 0)) > SHORT_DELAY_MS
}

/**
 * Describes the standbys that a new primary would need for its commits, but whose replay is delayed or paused. For each it gives the expected wait
 * and the remedy.
 */
export function lateStandbysText(facts: ClusterFacts, leader: string): string {
  const wanted = successors(facts).flatMap((name) => facts.standbysOf(name, leader))
  const late = answeringMembers(facts).filter((one) => wanted.includes(one.name) && followsLate(one))
  const sentences = late.map(({ name, report: { replayPaused, applyDelayMs } }) => {
    if (replayPaused) return `Commits would wait until you resume the paused replay on ${name}.`
    const span = applyDelayMs ? ` for up to ${spanText(applyDelayMs)}` : ''
    return `Commits would wait${span} for ${name}, unless you remove its recovery_min_apply_delay.`
  })
  return sentences.join(' ')
}

/**
 * Returns a phrase to append to the estimated failover time, if one of the possible new primaries (`winners`), or a synchronous standby that it
 * needs, has much WAL to replay. The speed of replay depends on the WAL, so the phrase gives the backlog and no time.
 */
export function backlogText(facts: ClusterFacts, leader: string, winners: readonly string[]): string {
  const answering = answeringMembers(facts)
  const backlogOf = ({ report }: AnsweringMember): number => (report.lsn ?? 0) - (report.replayedLsn ?? report.lsn ?? 0)
  const isBehind = (one: AnsweringMember): boolean =>
    backlogOf(one) >= BACKLOG_BYTES || one.report.progress.stalls.some(({ cause }) => cause === 'replay_stuck')
  // The members whose replay the first commit waits for: the winner itself, and its standbys unless enough of them have no backlog.
  const neededForCommits = (winner: string): readonly AnsweringMember[] => {
    const names = syncMode(facts.settings) === 'off' ? [] : facts.standbysOf(winner, leader)
    const standbys = answering.filter((one) => names.includes(one.name) && !followsLate(one))
    const hasEnough =
      standbys.filter((one) => !isBehind(one)).length >= Math.max(1, facts.settings.synchronousNodeCount)
    return [...answering.filter(({ name }) => name === winner), ...(hasEnough ? [] : standbys)]
  }
  const behind = [...new Set(winners.flatMap(neededForCommits))].filter(isBehind)
  const amounts = behind.map((one) => `${bytesText(backlogOf(one))} on ${one.name}`)
  return amounts.length === 0 ? '' : `, plus an unknown time to replay ${namesText(amounts)}`
}

/**
 * Describes the connections between standbys that a failover would need, and that fail now. A standby needs the PostgreSQL port of its future
 * primary. A possible leader needs the REST API of its future standbys and of its rivals. A member that does not answer at all is reported elsewhere.
 */
export function brokenLinks(facts: ClusterFacts): readonly string[] {
  const leader = leaderOf(facts)?.name
  if (leader === undefined) return []
  const standbys = answeringMembers(facts).filter(({ name, report }) => name !== leader && report.isStreaming)
  const mayLead = (name: string): boolean => successors(facts).includes(name)
  const wouldBeStandbyOf = (standby: string, primary: string): boolean =>
    mayLead(primary) && facts.standbysOf(primary, leader).includes(standby)
  return standbys.flatMap(({ name, report }) =>
    report.unreachedPorts
      .filter(({ member }) => standbys.some((one) => one.name === member))
      .filter(({ member, port }) =>
        port === 'postgres'
          ? wouldBeStandbyOf(name, member)
          : wouldBeStandbyOf(member, name) || (mayLead(name) && mayLead(member)),
      )
      .map(({ member, port }) => `${name} cannot reach the ${PORTS[port]} of ${member}`),
  )
}
