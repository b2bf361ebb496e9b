import { RefusedError } from '../../client/client.ts'
import { isStatusUnknown } from '../../cluster/switchover-check.ts'
import { errorText } from '../../cluster/text/error-text.ts'
import { pollUntil } from '../../ports/clock.ts'
import { apiFailureText } from '../api.ts'
import type { RolloutStep } from '../core/steps/rollout.ts'
import { leads, type Observation } from '../observation.ts'
import type { ReconcileScope, ScopeByName } from './reconcile-scope.ts'
import { statefulSetOf } from './stateful-set.ts'

/** How long the operator polls for a new leader if the result of a switchover is unknown. On a busy node it can outlast the agent's own wait. */
const LATE_SWITCHOVER_MS = 60_000

/**
 * Carries out one step of a rollout: it scales the StatefulSet, deletes a pod so that it is replaced, restarts PostgreSQL, or makes a switchover.
 * @param onRestart called if PostgreSQL was really restarted
 * @returns what went wrong, or `null`
 */
export async function performRolloutStep(
  { api, clock, manifest, budget }: ScopeByName & Pick<ReconcileScope, 'clock'>,
  step: RolloutStep,
  { agents }: Pick<Observation, 'agents'>,
  onRestart: () => void = () => {},
): Promise<string | null> {
  const { signal } = budget
  switch (step.kind) {
    case 'nothing':
    case 'wait':
      return null
    case 'scale': {
      const statefulSet = statefulSetOf(manifest)
      const outcome = await api.merge(statefulSet, { spec: { replicas: step.to } }, budget)
      return outcome.kind === 'done' ? null : apiFailureText(statefulSet, outcome)
    }
    case 'replace': {
      const pod = { apiVersion: 'v1', kind: 'Pod', namespace: manifest.namespace, name: step.pod.name }
      const outcome = await api.delete(pod, budget, { uid: step.pod.uid })
      return 'reason' in outcome ? apiFailureText(pod, outcome) : null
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
        try {
          await agents.get(step.from)?.switchover({ leader: step.from, candidate: step.to }, { signal })
        } catch (error) {
          const isResultUnknown = !(error instanceof RefusedError) || isStatusUnknown(error.body)
          const hasMoved = async (): Promise<boolean> => {
            const topology = await agents
              .get(step.to)
              ?.cluster({ signal })
              .catch(() => null)
            return topology?.members.some(({ name, role }) => name !== step.from && leads(role)) ?? false
          }
          const polling = { everyMs: 1000, limitMs: isResultUnknown ? LATE_SWITCHOVER_MS : 0, signal }
          if (!(await pollUntil(clock, polling, hasMoved))) throw error
        }
      })
  }
}

function attempt(what: string, work: () => Promise<void>): Promise<string | null> {
  return work().then(
    () => null,
    (error: unknown) => `${what}: ${errorText(error)}`,
  )
}
