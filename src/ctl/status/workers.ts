import { agentKind } from '../../cluster/agent-kind.ts'
import { type ClusterView, leaderMember } from '../../cluster/keys/view.ts'
import { describe, found, unknownCircumstances } from '../../cluster/problems/table.ts'
import type { Problem } from '../../cluster/reports/problem.ts'
import { VERDICTS } from '../../diagnostics/status/verdict-codes.ts'
import { tryStore } from '../dcs/reading.ts'
import type { Session } from '../session.ts'
import { askAgents, STORE_MS } from './ask.ts'

/** One problem for each worker group of a Citus formation that is not known to take writes. */
export async function workerProblems(session: Session, cluster: string): Promise<readonly Problem[]> {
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
