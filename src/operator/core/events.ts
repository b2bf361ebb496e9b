/*
 * The Kubernetes Events of a cluster. Most are derived from the difference between two versions of its status, so that a lasting state causes only
 * one.
 */
import type { JsonObject } from '../../cluster/text/json.ts'
import { CAPACITY_WARNINGS } from './capacity-conditions.ts'
import type { ClusterWord } from './cluster-word.ts'
import { listAt, textAt } from './fields.ts'
import { changedHealthConditions } from './health.ts'
import { labelsOf } from './names.ts'
import { NODE_WARNINGS, NODES_HEALTHY } from './nodes-condition.ts'
import type { Settings } from './settings.ts'
import { stepText } from './status.ts'
import type { RolloutStep } from './steps/rollout.ts'

/** A line of `kubectl describe` and `kubectl events`. */
export interface ClusterEvent {
  readonly type: 'Normal' | 'Warning'
  readonly reason: string
  readonly message: string
}

const STEP_REASONS = { replace: 'Update', restart: 'Restart', switchover: 'Switchover', scale: 'Scale' } as const
const FAILURE_STATUSES: readonly ClusterWord[] = ['CreateFailed', 'UpdateFailed', 'Invalid']
const MESSAGE_MAX = 1000
/** The reasons that cause a Warning, by the type of their condition. */
const WARNINGS = { [NODES_HEALTHY]: NODE_WARNINGS, ...CAPACITY_WARNINGS }

/** @returns `null` for steps that touch no member */
export function stepEvent(step: RolloutStep): ClusterEvent | null {
  if (step.kind === 'nothing' || step.kind === 'wait') return null
  return { type: 'Normal', reason: STEP_REASONS[step.kind], message: stepText(step) }
}

/**
 * Lists the Events for the change of the cluster's status from `before` to `now`.
 * @param step the Event of the rollout step that this reconcile has taken, such as a restart, or `null` if there is none
 */
export function statusEvents(before: JsonObject, now: JsonObject, step: ClusterEvent | null): readonly ClusterEvent[] {
  const isNew = (key: string): boolean => textAt(before, key) !== textAt(now, key)
  const clusterStatus = textAt(now, 'PostgresClusterStatus') as ClusterWord
  const [message, primary] = [textAt(now, 'reason'), textAt(now, 'currentPrimary')]
  const events: readonly (ClusterEvent | false)[] = [
    before['PostgresClusterStatus'] === undefined &&
      clusterStatus === 'Creating' && { type: 'Normal', reason: 'Create', message: 'the cluster is being created' },
    isNew('currentPrimary') &&
      primary !== '' && { type: 'Normal', reason: 'Primary', message: `${primary} is the leader` },
    (isNew('reason') || isNew('PostgresClusterStatus')) &&
      FAILURE_STATUSES.includes(clusterStatus) && { type: 'Warning', reason: clusterStatus, message },
    // `SyncFailed` is an outage or a missing member that no change of the manifest explains. Its `reason` changes many times. So there is an Event
    // only when it begins, and when the condition `Reconciled` stops being true.
    clusterStatus === 'SyncFailed' &&
      (isNew('PostgresClusterStatus') || (isReconciled(before) && !isReconciled(now))) && {
        type: 'Warning',
        reason: clusterStatus,
        message,
      },
    isNew('PostgresClusterStatus') && clusterStatus === 'Running' && { type: 'Normal', reason: clusterStatus, message },
    ...changedHealthConditions(before, now).map(
      ({ status, reason, message }): ClusterEvent => ({
        type: status === 'True' ? 'Normal' : 'Warning',
        reason,
        message,
      }),
    ),
    ...Object.entries(WARNINGS).map(([type, reasons]) => conditionWarning(before, now, type, reasons)),
    // A rollout step gets an Event, unless the status has already shown it.
    step !== null && step.message !== before['reason'] && step,
  ]
  return events.filter((event) => event !== false)
}

function isReconciled(status: JsonObject): boolean {
  return listAt(status, 'conditions').some(
    (one) => textAt(one, 'type') === 'Reconciled' && textAt(one, 'status') === 'True',
  )
}

/** Returns a Warning if the condition `type` has just got one of these `reasons`, and `false` otherwise. */
function conditionWarning(
  before: JsonObject,
  now: JsonObject,
  type: string,
  reasons: readonly string[],
): ClusterEvent | false {
  const [old, next] = [before, now].map((status) =>
    listAt(status, 'conditions').find((one) => textAt(one, 'type') === type),
  )
  const reason = textAt(next, 'reason')
  const isNews = reasons.includes(reason) && reason !== textAt(old, 'reason')
  return isNews && { type: 'Warning', reason, message: textAt(next, 'message') }
}

/** Reports that a password was generated. The user may be new, but if its Secret was deleted, clients with the old password can no longer log in. */
export function newPasswordEvent(user: string, secret: string): ClusterEvent {
  return {
    type: 'Normal',
    reason: 'NewPassword',
    message: `Secret ${secret} did not exist: ${user} gets a new password`,
  }
}

export function skippedChecksEvent(what: string): ClusterEvent {
  return {
    type: 'Warning',
    reason: 'CheckSkipped',
    message: `the change of the pods goes ahead without these checks: ${what}`,
  }
}

export function lostPoolerEvent(pod: string, node: string): ClusterEvent {
  const message = `node ${node} does not answer, so its pooler pod ${pod} is deleted and new clients go to the other poolers`
  return { type: 'Warning', reason: 'PoolerLost', message }
}

/**
 * The kinds for the `kubectl delete` commands that the Event suggests. The workloads come first, because a running agent would recreate its
 * ConfigMaps.
 */
const DELETIONS = ['cronjob,deploy,sts --cascade=foreground', 'pvc,secret,pdb,svc,ep,cm,rolebinding,role,sa']

type ClusterName = { readonly namespace: string; readonly name: string }

function deletionCommand({ namespace, name }: ClusterName, settings: Settings, kinds: string): string {
  const labels = Object.entries(labelsOf({ name }, settings)).map((label) => label.join('='))
  return `kubectl delete -n ${namespace} ${kinds} -l ${labels.join(',')}`
}

/**
 * Warns that a manifest is gone, and that the operator has deleted nothing. The cluster returns if the manifest is applied again.
 * @param cause such as `enable_finalizers is false`
 */
export function leftoversEvent(
  cluster: ClusterName,
  settings: Settings,
  cause = 'enable_finalizers is false',
): ClusterEvent {
  const left = settings.enable_owner_references ? 'volumes and Secrets' : 'pods, volumes, Secrets and Services'
  const command = DELETIONS.map((kinds) => deletionCommand(cluster, settings, kinds)).join(' && ')
  const message = `As ${cause}, its ${left} remain. To delete them with their data: ${command}`
  return { type: 'Warning', reason: 'Leftovers', message }
}

export function keptEvent(cluster: ClusterName, settings: Settings): ClusterEvent {
  const command = deletionCommand(cluster, settings, 'pvc,secret,svc,ep,cm')
  const message = `The volumes remain, and a manifest of this name gets their data again. To delete the data for good: ${command}`
  return { type: 'Normal', reason: 'DataKept', message }
}

export function resumedEvent(system: string): ClusterEvent {
  const message = `an earlier cluster of this name has left its volumes (system identifier ${system}): this one goes on with their data, and with the passwords in the Secrets that remain`
  return { type: 'Normal', reason: 'ExistingData', message }
}

/** @param about `apiVersion`, `kind`, `namespace`, `name` and `uid` of the object */
export function eventObject(about: JsonObject, { type, reason, message }: ClusterEvent, nowIso: string): JsonObject {
  return {
    apiVersion: 'v1',
    kind: 'Event',
    metadata: { generateName: `${textAt(about, 'name')}-`, namespace: textAt(about, 'namespace') },
    involvedObject: about,
    type,
    reason,
    message: message.slice(0, MESSAGE_MAX),
    source: { component: 'postgres-operator' },
    firstTimestamp: nowIso,
    lastTimestamp: nowIso,
    count: 1,
  }
}
