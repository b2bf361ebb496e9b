/**
 * The commands of `kubectl matriarch` that show or change a cluster. A change is only a request to the operator, written as an annotation, a field of
 * the manifest or a Backup object. The command then watches for the result.
 */

import type { JsonObject } from '../cluster/text/json.ts'
import { isBackupUnfinished, oldestFirst, phaseOf } from '../operator/core/backups/progress.ts'
import {
  annotationOf,
  conditionOf,
  isGenerationObserved,
  nameOf,
  objectOf,
  type Pod,
  selectorText,
} from '../operator/core/kubernetes.ts'
import { printMoment } from '../operator/core/moments.ts'
import { ordinalOf, RESTARTED_AT } from '../operator/core/names.ts'
import {
  parseSwitchoverAnswer,
  SWITCHOVER_ANSWER,
  SWITCHOVER_REQUEST,
  type SwitchoverAnswer,
} from '../operator/core/steps/switchover-request.ts'
import type { Kubectl } from './kubectl.ts'
import { statusText } from './status.ts'

/** Every command gets this context. A command that fails rejects with a sentence for the user. */
export interface Invocation {
  readonly kubectl: Kubectl
  /** The name of the cluster. */
  readonly name: string
  readonly nowMs: number
  readonly say: (line: string) => void
  /** This signal ends the wait for the result. It is `null` if the command does not wait. */
  readonly waiting: AbortSignal | null
}

export const OF_STATEFUL_SETS = '--selector=statefulset.kubernetes.io/pod-name'

/** Lists the pods of the cluster's StatefulSet, which are named `NAME-0`, `NAME-1` and so on. */
export async function memberPods(kubectl: Kubectl, name: string): Promise<readonly Pod[]> {
  const pods = await kubectl.list('Pod', OF_STATEFUL_SETS)
  return pods.filter((pod) => ordinalOf(nameOf(pod), name) >= 0)
}

export async function status({ kubectl, name, nowMs, say }: Invocation): Promise<void> {
  const cluster = await kubectl.get('postgresql', name)
  // A user who may not list pods or Backups still gets the rest of the status.
  const reportAndSkip = (error: Error): readonly never[] => {
    say(error.message)
    return []
  }
  const [pods, backups] = await Promise.all([
    memberPods(kubectl, name).catch(reportAndSkip),
    kubectl.list('Backup').catch(reportAndSkip),
  ])
  const own = oldestFirst(backups.filter((one) => one.spec?.cluster.name === name))
  say(statusText({ cluster, pods, backups: own, nowMs }))
}

/** Asks the operator for a switchover to `to` by an annotation, and waits for its answer in a second annotation. */
export async function promoteMember(
  { kubectl, name, say, waiting }: Invocation,
  to: string,
  { allowSlotLoss, allowUnfit }: { readonly allowSlotLoss?: true; readonly allowUnfit?: true } = {},
): Promise<void> {
  const cluster = await kubectl.get('postgresql', name)
  const from = cluster.status?.currentPrimary ?? ''
  const members = (cluster.status?.instances ?? []).map((one) => one.name ?? '')
  if (from === '')
    throw new Error(`${name} has no leader that could hand over. See why: kubectl exec ${to} -- matriarchctl status`)
  if (!members.includes(to)) throw new Error(`${to} is no member of ${name}: expected one of ${members.join(', ')}`)
  const setRequest = (request: string | null): Promise<JsonObject> =>
    kubectl.patch('postgresql', name, {
      metadata: { annotations: { [SWITCHOVER_REQUEST]: request, [SWITCHOVER_ANSWER]: null } },
    })
  await setRequest(JSON.stringify({ from, to, allowSlotLoss, allowUnfit }))
  say(`The operator is asked to make ${to} the leader`)
  if (!waiting) return
  let answer: SwitchoverAnswer | null = null
  try {
    for await (const now of kubectl.follow('postgresql', name, waiting)) {
      answer = parseSwitchoverAnswer(annotationOf(now, SWITCHOVER_ANSWER))
      if (!answer) continue
      if (answer.isDone) return say(answer.text)
      if (!answer.isUnknown) throw new Error(answer.text)
      const leader = now.status?.currentPrimary ?? ''
      if (leader === to) return say(`${to} is the leader`)
      if (leader !== '' && leader !== from) throw new Error(`${leader} has become the leader instead of ${to}`)
      say(`${from} has not told the result. Waiting until ${to} is the leader`)
    }
  } finally {
    // The request is withdrawn, so that an operator which comes back tomorrow does not act on it.
    await setRequest(null)
  }
  if (answer) throw new Error(answer.text)
  throw new Error(
    `the operator has not answered, and the request is withdrawn. Without the operator: kubectl exec -it ${to} -- matriarchctl switchover`,
  )
}

/** Turns a standby cluster into a primary cluster by removing `spec.standby`. */
export async function promoteStandby(invocation: Invocation): Promise<void> {
  const { kubectl, name, say } = invocation
  if ((await kubectl.get('postgresql', name)).spec?.standby === undefined)
    throw new Error(`${name} is no standby cluster`)
  await kubectl.patch('postgresql', name, { spec: { standby: null } })
  say(`spec.standby of ${name} is removed. Remove it from your own file too`)
  await awaitCondition(invocation, 'Writable')
}

/** Changes an annotation of the pod template, so that the operator replaces all pods. */
export async function restart(invocation: Invocation): Promise<void> {
  const { kubectl, name, nowMs, say } = invocation
  await kubectl.patch('postgresql', name, { spec: { podAnnotations: { [RESTARTED_AT]: printMoment(nowMs) } } })
  say(`The pods of ${name} are replaced one by one, the leader last`)
  await awaitCondition(invocation, 'Ready')
}

/** Prints what the operator does until a condition of the cluster is true. */
async function awaitCondition(
  { kubectl, name, say, waiting }: Invocation,
  condition: 'Ready' | 'Writable',
): Promise<void> {
  if (!waiting) return
  for await (const cluster of kubectl.follow('postgresql', name, waiting)) {
    const reason = cluster.status?.reason ?? ''
    if (cluster.status?.PostgresClusterStatus === 'Invalid')
      throw new Error(`nothing happens until the manifest is corrected: ${reason}`)
    const found = conditionOf(cluster.status, condition)
    if (isGenerationObserved(cluster) && found?.status === 'True') return say(`Success: ${found.message}`)
    say(isGenerationObserved(cluster) ? reason : 'waits for the operator')
  }
  throw notDone(name)
}

export async function backup(
  { kubectl, name, nowMs, say, waiting }: Invocation,
  type: 'full' | 'incremental',
  backupName?: string,
): Promise<void> {
  // This fails if the cluster does not exist.
  await kubectl.get('postgresql', name)
  const metadata = { name: backupName ?? `${name}-${printMoment(nowMs).replace(/\D/g, '')}` }
  await kubectl.create(objectOf('Backup', { metadata, spec: { cluster: { name }, type } }))
  say(`The Backup ${metadata.name} is created`)
  if (!waiting) return
  for await (const now of kubectl.follow('Backup', metadata.name, waiting)) {
    if (phaseOf(now) === 'Completed') return say(`Success: the repository has it as ${now.status?.label ?? ''}`)
    const phaseText = [phaseOf(now), now.status?.reason].filter(Boolean).join(': ')
    if (!isBackupUnfinished(now)) throw new Error(phaseText)
    say(phaseText)
  }
  throw notDone(name)
}

/** A cluster has at most this many pods. */
const PODS_MAX = 100

/**
 * Prints the log of one pod, or of all pods of the cluster.
 * @param flags for `kubectl logs`
 * @returns the exit code of kubectl
 */
export async function logs(
  { kubectl, name }: Invocation,
  pod: string | undefined,
  flags: readonly string[],
): Promise<number> {
  const command = ['logs', '--container=postgres', ...flags]
  if (pod !== undefined) return kubectl.show([...command, pod])
  const { spec } = await kubectl.get('StatefulSet', name)
  const selector = `--selector=${selectorText(spec?.selector.matchLabels ?? {})}`
  return kubectl.show([...command, selector, '--prefix', '--ignore-errors', `--max-log-requests=${PODS_MAX}`])
}

function notDone(name: string): Error {
  return new Error(`it is not done yet, and goes on without this command: kubectl matriarch status ${name}`)
}
