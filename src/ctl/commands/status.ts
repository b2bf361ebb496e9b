import { agentKind } from '../../cluster/agent-kind.ts'
import { type ClusterView, leaderMember } from '../../cluster/keys/view.ts'
import { describe, found, unknownCircumstances } from '../../cluster/problems/table.ts'
import type { Problem } from '../../cluster/reports/problem.ts'
import { mergedEvents } from '../../diagnostics/incidents/events.ts'
import { findIncidents, isRefusalToLead, lastMajorIncident } from '../../diagnostics/incidents/find-incidents.ts'
import type { Incident } from '../../diagnostics/incidents/incident.ts'
import { incidentDocument } from '../../diagnostics/incidents/print.ts'
import { EXIT, exitCode } from '../../diagnostics/status/exit-code.ts'
import {
  isAboutDivergedCommits,
  withHarmlessLossesAsNotes,
} from '../../diagnostics/status/problems/diverged-commits.ts'
import type { ClusterState } from '../../diagnostics/status/state.ts'
import { servesClients, VERDICTS } from '../../diagnostics/status/verdict-codes.ts'
import { noDcsAccessField, noDcsAccessNotice } from '../application-host/router-file.ts'
import { defineCommand, GROUP_OPTION, JSON_OPTION, optional } from '../cli/command.ts'
import { clusterName, groupOrConfigured, tryStore } from '../dcs/reading.ts'
import { type RaftTrouble, raftTrouble } from '../dcs/without-store.ts'
import type { Session } from '../session.ts'
import { askAgents, STORE_MS } from '../status/ask.ts'
import { statusScreen } from '../status/screen.ts'
import { WATCH_OPTIONS, watched } from '../term/watch.ts'
import { readJournals } from '../why/journals.ts'

/** A DBA who was paged wants to see the incidents of the last day. */
const INCIDENT_WINDOW_MS = 24 * 3_600_000
const JOURNAL_LIMIT_MS = 2_000

/** `matriarchctl status`, the overview that a DBA who was paged reads first. */
export default defineCommand({
  description:
    'Show whether clients can write, open problems, failover candidates and the last incident. Works during a DCS outage. Exit code: 0 healthy, 1 writable with problems, 2 not writable, 3 unknown.',
  arguments: { cluster: optional('CLUSTER_NAME') },
  options: {
    group: GROUP_OPTION,
    json: JSON_OPTION,
    ...WATCH_OPTIONS,
  },
  async run(session, args, options) {
    const name = clusterName(session, args.cluster)
    const group = groupOrConfigured(session, options.group)
    // The status of a Citus coordinator also covers the worker groups, because the coordinator's clients need every worker.
    const coversWorkers = options.group === null && session.config.citus?.group === 0
    // The incidents (stories) that the journals show. `of` identifies the cluster state for which they were read.
    let incidents: { readonly of: string; readonly stories: readonly Incident[] } | null = null
    const render = async (): Promise<string> => {
      const { state: reported, failed } = await askAgents(session, name, group)
      if (reported === null) {
        session.exitWith(EXIT.unknown)
        // The Raft port is asked too, because a witness, and an agent in its first seconds, answer only there.
        return unknownText(session, name, failed, await raftTrouble(session), options.json)
      }
      // The journals are read again only when something has changed, not at each refresh of `--watch`.
      const of = `${reported.verdict.code} ${reported.lockOwner} ${reported.problems.length}`
      if (incidents?.of !== of) incidents = { of, stories: await readIncidents(session, reported) }
      const ofWorkers = coversWorkers ? await workerProblems(session, name) : []
      // A warning about diverged commits becomes a note if the journals show that they were never acknowledged, or that a restore undid them.
      const state = { ...reported, problems: [...withHarmlessLossesAsNotes(reported, incidents.stories), ...ofWorkers] }
      const recent = incidents.stories.filter(({ until }) => until >= state.at - INCIDENT_WINDOW_MS)
      // While the cluster works as intended, incidents in which a member merely stayed out of an election are not shown.
      const last = lastMajorIncident(
        servesClients(state.verdict) ? recent.filter((one) => !isRefusalToLead(one)) : recent,
      )
      session.exitWith(exitCode(state))
      const groupNotice = group === null ? '' : `This is Citus group ${group}; --group shows another.\n`
      if (!options.json)
        return statusScreen(state, last, session.terminal.width) + groupNotice + noDcsAccessNotice(session)
      return `${JSON.stringify({ ...state, last: last && incidentDocument(last), ...noDcsAccessField(session) }, null, 2)}\n`
    }
    await watched(session, options, render, { clears: true })
  },
})

/** The output if no agent's REST API could be asked. */
function unknownText(
  session: Session,
  scope: string,
  restFailures: readonly string[],
  raft: RaftTrouble | null,
  asJson: boolean,
): string {
  const failed = raft ? [...restFailures, raft.text] : restFailures
  if (asJson)
    return `${JSON.stringify({ scope, verdict: { code: 'not-known' }, failed, ...noDcsAccessField(session) }, null, 2)}\n`
  // The verdict is not NO PRIMARY, because a primary may run among the Raft voters that this agent cannot reach.
  if (raft?.waitingAgent)
    return `${scope}: NOT KNOWN. The agent at ${raft.waitingAgent} runs, and waits for its Raft group.
${raft.text}
These requests failed:
${restFailures.map((one) => `  ${one}\n`).join('')}`
  const lines = [`${scope}: NOT KNOWN. No agent of this cluster could be asked:`, ...failed.map((one) => `  ${one}`)]
  return `${lines.join('\n')}
PostgreSQL may run without its agent. On the host of a member: systemctl status matriarch
To ask another member, run this on its host, or name its configuration file with -c.
${noDcsAccessNotice(session)}`
}

async function readIncidents(session: Session, { members, problems, at }: ClusterState): Promise<readonly Incident[]> {
  // If diverged commits are reported, the whole journal is read. It tells whether those commits waited for a standby, and that may have been
  // journalled long ago.
  const sinceMs = problems.some(isAboutDivergedCommits) ? null : at - INCIDENT_WINDOW_MS
  const answering = members.filter(({ answers }) => answers)
  const { journals } = await readJournals(session, answering, sinceMs, JOURNAL_LIMIT_MS)
  return findIncidents(mergedEvents(journals))
}

/** One problem for each worker group of a Citus formation that is not known to take writes. */
async function workerProblems(session: Session, cluster: string): Promise<readonly Problem[]> {
  const place = { cluster, group: null }
  const read = await tryStore(session, place, (store, budget) => store.loadGroups(budget), STORE_MS).catch(() => null)
  const around = unknownCircumstances(cluster, null)
  if (read?.kind !== 'done') return [describe(found('worker_group', null), around)]
  const workers = [...read.value].filter(([group]) => group !== 0).sort(([a], [b]) => a - b)
  const troubles = workers.map(async ([group, view]): Promise<readonly Problem[]> => {
    const trouble = await troubleOf(session, cluster, group, view)
    return trouble === null ? [] : [describe(found('worker_group', { group, trouble }), around)]
  })
  return (await Promise.all(troubles)).flat()
}

async function troubleOf(session: Session, cluster: string, group: number, view: ClusterView): Promise<string | null> {
  const { state } = await askAgents(session, cluster, group)
  if (state) {
    const { canWrite, word } = VERDICTS[state.verdict.code]
    return canWrite || state.verdict.code === 'follows' ? null : `${word}. ${state.verdict.sentence}`
  }
  // Patroni gives no verdict, so the state in its member key is used instead.
  const leader = leaderMember(view)?.data
  if (leader && agentKind(leader) === 'patroni') return leader.state === 'running' ? null : 'its primary does not run'
  return `${view.leader ? '' : 'it has no leader, and '}none of its agents answers`
}
