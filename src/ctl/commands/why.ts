import { lastLeaderOf } from '../../cluster/keys/last-leader.ts'
import { stallWords } from '../../cluster/problems/concluded/stalls.ts'
import type { MemberProblem } from '../../cluster/reports/member-problem.ts'
import { printJson } from '../../cluster/text/json.ts'
import { costDocument, costLines, withComparedWal } from '../../diagnostics/incidents/cost.ts'
import { type MemberJournal, mergedEvents } from '../../diagnostics/incidents/events.ts'
import {
  findIncidents,
  hasLeaderChangedSince,
  lastMajorIncident,
  leaderChangedText,
} from '../../diagnostics/incidents/find-incidents.ts'
import type { Incident } from '../../diagnostics/incidents/incident.ts'
import { incidentDocument, incidentText, incidentTitle } from '../../diagnostics/incidents/print.ts'
import { failoverWords } from '../../diagnostics/status/problems/stalls.ts'
import { readReport } from '../../diagnostics/status/reading/report.ts'
import { noDcsAccessField, noDcsAccessNotice } from '../application-host/router-file.ts'
import { defineCommand, GROUP_OPTION, JSON_OPTION, optional, text } from '../cli/command.ts'
import { clusterName, groupOrConfigured, readSnapshotOrMembers } from '../dcs/reading.ts'
import { allTargets, type Snapshot } from '../dcs/snapshot.ts'
import { DcsUnreachableError } from '../dcs/without-store.ts'
import { CtlError, SetupError } from '../errors.ts'
import { callAt, documentOf } from '../members/calls.ts'
import type { Session } from '../session.ts'
import { askAgents } from '../status/ask.ts'
import { type MemberAddress, type MissingJournal, readJournals } from '../why/journals.ts'

/** At most this many other incidents are listed below the one that is explained. */
const OTHERS_MAX = 5

/**
 * Explains what happened and why. It merges the journals of all members, and divides their events into incidents. A second round asks the former
 * leaders that have no key in the DCS. `stories` are the incidents that are explained in full: the last major one, or with `--since` all of that
 * time. The text has the stories, the present state, the missing journals, and the titles of other incidents, in that order.
 */
export default defineCommand({
  description:
    'Explain the last failover, switchover, demotion, refusal or restart: the observations, the deciding rule, the other candidates and the duration.',
  arguments: { cluster: optional('CLUSTER_NAME') },
  options: {
    group: GROUP_OPTION,
    json: JSON_OPTION,
    since: text('--since', 'Show all incidents since then: a time with its zone, or 30m, 2h, 7d ago'),
  },
  async run(session, args, { group, json, since }) {
    const { terminal, clock } = session
    const sinceMs = since === null ? null : parseSince(since, clock.wallMs())
    const name = clusterName(session, args.cluster)
    const present = await presentState(session, name, groupOrConfigured(session, group))
    const [{ journals, withoutJournal }, stallText] = await Promise.all([
      readJournals(session, present.members, sinceMs),
      json ? '' : stalledMembersText(session, present.members),
    ])
    const incidentsOfListed = incidentsIn(journals)
    // A former leader's journal says why it stepped down, so that member is looked for even if it has no key in the DCS.
    const isFormerLeaderUnlisted = formerLeaders(incidentsOfListed).some(
      (member) => !present.members.some((one) => one.name === member),
    )
    const unlistedMembers = isFormerLeaderUnlisted
      ? await membersOutsideStore(session, name, groupOrConfigured(session, group), present)
      : []
    const unlistedJournals =
      unlistedMembers.length > 0 ? (await readJournals(session, unlistedMembers, sinceMs)).journals : []
    const incidents = unlistedJournals.length > 0 ? incidentsIn([...journals, ...unlistedJournals]) : incidentsOfListed
    const lastMajor = lastMajorIncident(incidents)
    const stories =
      sinceMs === null ? (lastMajor ? [lastMajor] : []) : incidents.filter(({ until }) => until >= sinceMs)
    // These former leaders have no key in the DCS, and gave no journal.
    const gone = formerLeaders(stories)
      .filter(
        (member) =>
          !present.members.some((one) => one.name === member) && !unlistedJournals.some((one) => one.member === member),
      )
      .map((member) => ({
        member,
        reason: 'it is not in the DCS now, so its agent does not run or does not reach the DCS',
      }))
    const missingJournals = [...withoutJournal, ...gone]
    if (json) {
      const document = {
        cluster: name,
        stories: stories.map((story) => ({ ...incidentDocument(story), commits: costDocument(story) })),
        unanswered: missingJournals.map((one) => ({ ...one })),
        ...noDcsAccessField(session),
      }
      terminal.write(`${JSON.stringify(JSON.parse(printJson(document)), null, 2)}\n`)
      return
    }
    for (const story of stories) terminal.write(`${incidentText(story, costLines(story))}\n`)
    terminal.write(`Now: ${present.words(withoutJournal)}\n${stallText}`)
    for (const { member, reason } of present.namesUnreachableMembers ? [] : missingJournals)
      terminal.write(`${member} gave no journal: ${reason}\n`)
    if (present.lastLeader && ![...journals, ...unlistedJournals].some(({ member }) => member === present.lastLeader))
      terminal.write(
        `${present.lastLeader} led last. Its journal is missing, so the last incident may be missing too.\n`,
      )
    if (withoutJournal.some(({ member, answers }) => member === present.leader && !answers))
      terminal.write(
        `${present.leader} is the leader, and its agent does not answer. If it is gone, another member takes over when its lease ends.\n`,
      )
    if (stories.length === 0) terminal.write(sinceMs === null ? NOTHING : `Nothing has happened since ${since}.\n`)
    // The incident may have ended with another leader than the present one. It is then not the whole explanation.
    if (lastMajor && stories.includes(lastMajor) && hasLeaderChangedSince(lastMajor, present.leader))
      terminal.write(`\n${leaderChangedText(present.leader)}\n`)
    const rest = sinceMs === null ? incidents.filter((one) => one !== lastMajor) : []
    // If the list is too long, agent starts are left out. Each reboot causes one, and they must not push a failover out of the list.
    const others = (rest.length > OTHERS_MAX ? rest.filter(({ kind }) => kind !== 'start') : rest).slice(-OTHERS_MAX)
    if (others.length > 0)
      terminal.write(
        `\nAlso (--since shows more):\n${others
          .toReversed()
          .map((one) => `  ${incidentTitle(one)}\n`)
          .join('')}`,
      )
    terminal.write(noDcsAccessNotice(session))
  },
})

function incidentsIn(journals: readonly MemberJournal[]): readonly Incident[] {
  const events = mergedEvents(journals)
  return withComparedWal(findIncidents(events), events)
}

/** The members that these incidents took the lead from: the former leader in a change of leader, or the `subject` of a time without a leader. */
function formerLeaders(stories: readonly Incident[]): readonly string[] {
  return [
    ...new Set(
      stories.flatMap(({ leaders, kind, subject }) => leaders?.before ?? (kind === 'leaderless' ? subject : [])),
    ),
  ]
}

/**
 * Finds the members that have no key in the DCS but answer the other agents. Such a member may be unable to reach the DCS, and only its own journal
 * says why.
 */
async function membersOutsideStore(
  session: Session,
  name: string,
  group: number | null,
  present: PresentState,
): Promise<readonly MemberAddress[]> {
  const { state } = await askAgents(session, name, group)
  return state?.members.filter((one) => one.answers && !present.members.some((known) => known.name === one.name)) ?? []
}

const NOTHING = 'The journals hold no failover, switchover, demotion, refusal or restart.\n'

interface PresentState {
  /** The text after `Now:`. */
  words(withoutJournal: readonly MissingJournal[]): string
  /** That text already names the members that do not answer. */
  readonly namesUnreachableMembers: boolean
  readonly leader: string | null
  /** Set only while no member leads. */
  readonly lastLeader?: string | null
  readonly members: readonly MemberAddress[]
}

/** Describes the present state. Without the DCS it comes from the members that answer. */
async function presentState(session: Session, name: string, group: number | null): Promise<PresentState> {
  try {
    const snapshot = await readSnapshotOrMembers(session, name, group)
    const members = allTargets(snapshot).map((target) => ({ name: target.name, apiUrl: target.member.data.apiUrl }))
    if (members.length === 0) throw new SetupError(`${name} cluster doesn't have any members`)
    return {
      words: (withoutJournal) => nowWords(snapshot, withoutJournal),
      namesUnreachableMembers: false,
      leader: snapshot.groups[0].view.leader?.name ?? null,
      lastLeader: snapshot.groups[0].view.leader ? null : lastLeaderOf(snapshot.groups[0].view),
      members,
    }
  } catch (error) {
    if (!(error instanceof DcsUnreachableError) || error.members.length === 0) throw error
    session.recordFailure()
    return { words: () => `${error.message}\n`, namesUnreachableMembers: true, leader: null, members: error.members }
  }
}

/** A member whose agent is unreachable is shown as not answering, because its key keeps its last state until it expires. */
function nowWords({ groups }: Snapshot, withoutJournal: readonly MissingJournal[]): string {
  const isUnreachable = (name: string): boolean =>
    withoutJournal.some(({ member, answers }) => member === name && !answers)
  const rows = groups.flatMap((group) => group.rows)
  const leads = rows.filter(({ role }) => role === 'leader' || role === 'standby_leader')
  const others = rows
    .filter((row) => !leads.includes(row))
    .map(({ name, state }) => (isUnreachable(name) ? `${name} does not answer` : `${name} ${state}`))
  const leader = leads.map(({ name, state }) => `${name} leads${state === 'running' ? '' : ` (${state})`}`).join(', ')
  const problems = groups.flatMap(({ view }) =>
    view.members.flatMap(({ name, data }) => data.problems.map((problem) => problemWords(name, problem))),
  )
  return [`${[leader || 'no leader', ...others].join(', ')}.`, ...problems].join('\n')
}

function problemWords(name: string, { text }: MemberProblem): string {
  return `Problem of ${name}: ${text}`
}

const UNITS: Readonly<Record<string, number>> = { s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 }

function parseSince(since: string, nowMs: number): number {
  const ago = /^(\d+)\s*([smhd])$/.exec(since)
  if (ago) return nowMs - Number(ago[1]) * (UNITS[ago[2] as string] as number)
  const at = Date.parse(since)
  if (/^\d{4}-\d\d-\d\d/.test(since) && Number.isFinite(at)) return at
  throw new CtlError(`Unable to parse --since ${since}: a time like 2026-01-31T14:00:00Z, or 30m, 2h, 7d is expected`)
}

/** A line for each member that is stalled now. The DCS cannot tell: such a member still publishes `running`. */
async function stalledMembersText(session: Session, members: readonly MemberAddress[]): Promise<string> {
  const lines = members.map(async ({ name, apiUrl }): Promise<string> => {
    if (apiUrl === null) return ''
    const answer = await callAt(session, apiUrl, { method: 'GET', endpoint: 'patroni' })
    const progress = readReport(documentOf(answer))?.progress
    if (!progress || progress.stalls.length === 0) return ''
    return `Problem of ${name}: ${progress.stalls.map(stallWords).join(', ')}.${failoverWords(progress.failover)}\n`
  })
  return (await Promise.all(lines)).join('')
}
