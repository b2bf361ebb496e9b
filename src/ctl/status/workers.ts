import { agentKind } from '../../cluster/agent-kind.ts'
import { type ClusterView, leaderMember } from '../../cluster/keys/view.ts'
import type { Problem } from '../../cluster/reports/problem.ts'
import { commandLine } from '../../diagnostics/status/advice/command-line.ts'
import { problemOf, proposeRemedy } from '../../diagnostics/status/advice/ways.ts'
import { VERDICTS } from '../../diagnostics/status/verdict-codes.ts'
import { tryStore } from '../dcs/reading.ts'
import type { Session } from '../session.ts'
import { askAgents, STORE_MS } from './ask.ts'

/** One problem for each worker group of a Citus formation that is not known to take writes. */
export async function workerProblems(session: Session, cluster: string): Promise<readonly Problem[]> {
  const place = { cluster, group: null }
  const read = await tryStore(session, place, (store, budget) => store.loadGroups(budget), STORE_MS).catch(() => null)
  if (read?.kind !== 'done') {
    const text = 'the worker groups are unknown, because the DCS does not answer'
    const ways = [proposeRemedy('inspect', 'Run this on a host of each group.')]
    return [problemOf(null, { reason: 'worker_group', severity: 'warning', text, ways })]
  }
  const workers = [...read.value].filter(([group]) => group !== 0).sort(([a], [b]) => a - b)
  const found = workers.map(async ([group, view]): Promise<readonly Problem[]> => {
    const trouble = await troubleOf(session, cluster, group, view)
    if (trouble === null) return []
    const command = commandLine`matriarchctl status ${cluster} --group ${String(group)}`
    const ways = [proposeRemedy('inspect', 'Ask that group.', { command })]
    return [
      problemOf(null, { reason: 'worker_group', severity: 'error', text: `worker group ${group}: ${trouble}`, ways }),
    ]
  })
  return (await Promise.all(found)).flat()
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
