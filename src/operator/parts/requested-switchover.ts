import { RefusedError } from '../../client/client.ts'
import { isStatusUnknown } from '../../cluster/switchover-check.ts'
import { inOneLine } from '../../cluster/text/values.ts'
import type { Budget } from '../../ports/clock.ts'
import type { KubernetesApi } from '../api.ts'
import type { ClusterStatus } from '../core/kinds/status.ts'
import { annotationOf, type Reference } from '../core/kubernetes.ts'
import type { Manifest } from '../core/manifest/manifest.ts'
import {
  parseSwitchoverRequest,
  SWITCHOVER_ANSWER,
  SWITCHOVER_REQUEST,
  type SwitchoverAnswer,
} from '../core/steps/switchover-request.ts'
import type { Observation } from '../observation.ts'
import type { ScopeByName } from './reconcile-scope.ts'

const TEXT_MAX = 500

/**
 * `kubectl matriarch promote` requests a switchover by an annotation of the `postgresql` object. This hands the request to the agents, which judge
 * it, and replaces the annotation by their answer.
 * @returns whether there was a request, in which case `seen`, the operator's observation of the pods and members, is stale
 */
export async function answerSwitchover(
  api: KubernetesApi,
  manifest: Pick<Manifest, 'namespace' | 'name' | 'annotations'>,
  seen: Observation,
  budget: Budget,
): Promise<boolean> {
  const { namespace, name, annotations } = manifest
  const asked = annotations[SWITCHOVER_REQUEST]
  if (asked === undefined) return false
  const outcome = await switchOver(asked, seen, budget)
  const answer = JSON.stringify({ ...outcome, text: inOneLine(outcome.text, TEXT_MAX) })
  await api.annotate(
    { kind: 'postgresql', namespace, name },
    { [SWITCHOVER_REQUEST]: null, [SWITCHOVER_ANSWER]: answer },
    budget,
  )
  return true
}

/**
 * Tells whether a cluster that was `Running` is in a switchover that a user has asked for, with the plugin or with `matriarchctl`. Until the new
 * leader has the lock, the request in the `failover` key shows that. Afterwards the sign is that the former leader still answers, which it would not
 * do after a failover from a lost leader.
 * @param store the object with the dynamic configuration; the `failover` key is in the annotations of another object of its kind
 */
export async function isUserSwitchoverUnderWay(
  scope: ScopeByName,
  store: Reference,
  { leader, pods, members }: Observation,
  status: ClusterStatus,
): Promise<boolean> {
  if (status.PostgresClusterStatus !== 'Running') return false
  const former = pods.find(({ name }) => name === (status.currentPrimary ?? ''))
  if (!former?.isReady || former.isEnding) return false
  if (leader && leader !== former)
    return members?.some(({ name, isSilent }) => name === former.name && !isSilent) ?? false
  return isSwitchoverRequested(scope, store, former.name)
}

/** Whether the `failover` key asks this leader to hand over now. */
export async function isSwitchoverRequested(
  { api, manifest, budget }: ScopeByName,
  store: Reference,
  leader: string,
): Promise<boolean> {
  const found = await api.get({ ...store, name: `${manifest.name}-failover` }, budget)
  return annotationOf(found.object, 'leader') === leader && annotationOf(found.object, 'scheduled_at') === ''
}

/** Parses the annotation's text and asks an agent for the switchover. `isUnknown` in the answer means that it may have happened all the same. */
async function switchOver(
  asked: string,
  { agent, members }: Observation,
  { signal }: Budget,
): Promise<SwitchoverAnswer> {
  const request = parseSwitchoverRequest(asked)
  if (!request)
    return { isDone: false, text: `${SWITCHOVER_REQUEST} is ${asked}: expected {"from": "POD", "to": "POD"}` }
  const { from, to, allowSlotLoss, allowUnfit } = request
  if (members?.some(({ name, isLeader }) => name === to && isLeader))
    return { isDone: true, text: `${to} is the leader` }
  if (!agent) return { isDone: false, text: 'no agent answers' }
  const body = {
    leader: from,
    candidate: to,
    ...(allowSlotLoss ? { allow_slot_loss: true } : {}),
    ...(allowUnfit ? { allow_unfit: true } : {}),
  }
  try {
    return { isDone: true, text: (await agent.switchover(body, { signal })).text }
  } catch (error) {
    if (error instanceof RefusedError)
      return { isDone: false, text: error.body, isUnknown: isStatusUnknown(error.body) }
    return { isDone: false, text: `${from} gave no answer, and may have handed over all the same`, isUnknown: true }
  }
}
