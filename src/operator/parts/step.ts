import { RefusedError } from '../../client/client.ts'
import { defectsBeyond, isDefect } from '../../cluster/reports/fitness.ts'
import { type MemberProblem, parseProblems } from '../../cluster/reports/member-problem.ts'
import { isStatusUnknown } from '../../cluster/switchover-check.ts'
import { errorText } from '../../cluster/text/error-text.ts'
import { awaitLateSwitchover, type Leadership } from '../../ports/late-switchover.ts'
import { type Reference, referenceTo } from '../core/kubernetes.ts'
import { statefulSetOf } from '../core/names.ts'
import { type RolloutStep, unfitText } from '../core/steps/rollout.ts'
import { leads, type Observation } from '../observation.ts'
import type { ReconcileScope, ScopeByName } from './reconcile-scope.ts'
import { isSwitchoverRequested } from './requested-switchover.ts'

/** A switchover that is still under way after this wait is left to the next reconciliation. */
const LATE_SWITCHOVER_MS = 60_000
const CHECKUP_MS = 20_000

/**
 * Carries out one step of a rollout: it scales the StatefulSet, deletes a pod so that it is replaced, restarts PostgreSQL, or makes a switchover.
 * @param store the object with the dynamic configuration, if the caller knows it
 * @param onRestart called if PostgreSQL was really restarted
 * @returns what went wrong, or `null`
 */
export async function performRolloutStep(
  { api, clock, manifest, budget }: ScopeByName & Pick<ReconcileScope, 'clock'>,
  step: RolloutStep,
  { agents, pods, store }: Pick<Observation, 'agents' | 'pods'> & { readonly store?: Reference },
  onRestart: () => void = () => {},
): Promise<string | null> {
  const { signal } = budget
  switch (step.kind) {
    case 'nothing':
    case 'wait':
      return null
    case 'scale': {
      return (await api.merge(statefulSetOf(manifest), { spec: { replicas: step.to } }, budget)).failure
    }
    case 'replace': {
      const pod = referenceTo('Pod', manifest, step.pod.name)
      return (await api.delete(pod, budget, { uid: step.pod.uid })).failureUnlessAbsent
    }
    case 'restart':
      return attempt(`restart of ${step.member}`, async () => {
        const agent = agents.get(step.member)
        // The member is asked again, because the DCS may be a moment behind what the member itself knows.
        const status = await agent?.status({ signal })
        if (!status?.pending_restart || status.state !== 'running') return
        if (status.problems?.some(({ code }) => code === 'parameters_reverted')) return
        await agent?.restart({ restart_pending: true }, { signal })
        onRestart()
      })
    case 'switchover':
      return attempt('switchover', async () => {
        if (pods.some(({ name, isCurrent }) => name === step.from && !isCurrent)) await requireFit(agents, step, signal)
        try {
          await agents.get(step.from)?.switchover({ leader: step.from, candidate: step.to }, { signal })
        } catch (error) {
          const wasStored = error instanceof RefusedError && isStatusUnknown(error.body)
          const look = async (): Promise<Leadership | null> => {
            // The request is read first. It outlasts the old leader's lock, so a success between the reads is no failure.
            const isRequested = store
              ? await isSwitchoverRequested({ api, manifest, budget }, store, step.from)
              : wasStored
            const topology = await agents
              .get(step.to)
              ?.cluster({ signal })
              .catch(() => null)
            return topology
              ? { leader: topology.members.find(({ role }) => leads(role))?.name ?? null, isRequested }
              : null
          }
          // After a refusal one look tells whether the leader has changed for another reason.
          const limitMs = wasStored || !(error instanceof RefusedError) ? LATE_SWITCHOVER_MS : 0
          const { kind } = await awaitLateSwitchover(
            clock,
            { leaderBefore: step.from, wasStored, limitMs, signal },
            look,
          )
          if (kind === 'failed' && wasStored)
            throw new Error(`the request has ended, and ${step.from} still leads`, { cause: error })
          if (kind === 'failed' || kind === 'unknown') throw error
        }
      })
  }
}

/**
 * Has the candidate check its libraries and collations now, because a pod with a new image does that only after a
 * minute. If an agent gives no checkup, the leader decides by what the members have published.
 */
async function requireFit(
  agents: Observation['agents'],
  { from, to }: { readonly from: string; readonly to: string },
  signal: AbortSignal,
): Promise<void> {
  const problemsOf = async (name: string): Promise<readonly MemberProblem[] | null> => {
    const answer = await agents
      .get(name)
      ?.checkup({ signal, timeoutMs: CHECKUP_MS })
      .catch(() => null)
    return answer?.checkup ? parseProblems(answer.checkup['problems']) : null
  }
  const own = (await problemsOf(to)) ?? []
  const leaders = own.some(isDefect) ? await problemsOf(from) : null
  const [defect] = leaders ? defectsBeyond(own, leaders) : []
  if (defect) throw new Error(unfitText(from, to, defect.text))
}

function attempt(what: string, work: () => Promise<void>): Promise<string | null> {
  return work().then(
    () => null,
    (error: unknown) => `${what}: ${errorText(error)}`,
  )
}
