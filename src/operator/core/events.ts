/*
 * The Kubernetes Events of a cluster. Most are derived from the difference between two versions of its status, so that a lasting state causes only
 * one.
 */
import { CAPACITY_WARNINGS } from './capacity-conditions.ts'
import type { ClusterWord } from './cluster-word.ts'
import { changedHealthConditions } from './health.ts'
import { type ClusterStatus, MESSAGE_MAX } from './kinds/status.ts'
import {
  type AnyObject,
  conditionOf,
  type Kinds,
  type ObjectName,
  objectOf,
  referenceOf,
  selectorText,
  typeOf,
  uidOf,
} from './kubernetes.ts'
import { printMoment } from './moments.ts'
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

export const normal = (reason: string, message: string): ClusterEvent => ({ type: 'Normal', reason, message })
export const warning = (reason: string, message: string): ClusterEvent => ({ type: 'Warning', reason, message })

const STEP_REASONS = { replace: 'Update', restart: 'Restart', switchover: 'Switchover', scale: 'Scale' } as const
const FAILURE_STATUSES: readonly ClusterWord[] = ['CreateFailed', 'UpdateFailed', 'Invalid']
/** The reasons that cause a Warning, by the type of their condition. */
const WARNINGS = { [NODES_HEALTHY]: NODE_WARNINGS, ...CAPACITY_WARNINGS }

/** @returns `null` for steps that touch no member */
export function stepEvent(step: RolloutStep): ClusterEvent | null {
  if (step.kind === 'nothing' || step.kind === 'wait') return null
  return normal(STEP_REASONS[step.kind], stepText(step))
}

/**
 * Lists the Events for the change of the cluster's status from `before` to `now`.
 * @param step the Event of the rollout step that this reconcile has taken, such as a restart, or `null` if there is none
 */
export function statusEvents(
  before: ClusterStatus,
  now: ClusterStatus,
  step: ClusterEvent | null,
): readonly ClusterEvent[] {
  const isNew = (key: keyof ClusterStatus): boolean => (before[key] ?? '') !== (now[key] ?? '')
  const clusterStatus = (now.PostgresClusterStatus ?? '') as ClusterWord
  const [message, primary] = [now.reason ?? '', now.currentPrimary ?? '']
  const events: readonly (ClusterEvent | false)[] = [
    before.PostgresClusterStatus === undefined &&
      clusterStatus === 'Creating' &&
      normal('Create', 'the cluster is being created'),
    isNew('currentPrimary') && primary !== '' && normal('Primary', `${primary} is the leader`),
    (isNew('reason') || isNew('PostgresClusterStatus')) &&
      FAILURE_STATUSES.includes(clusterStatus) &&
      warning(clusterStatus, message),
    // `SyncFailed` is an outage or a missing member that no change of the manifest explains. Its `reason` changes many times. So there is an Event
    // only when it begins, and when the condition `Reconciled` stops being true.
    clusterStatus === 'SyncFailed' &&
      (isNew('PostgresClusterStatus') || (isReconciled(before) && !isReconciled(now))) &&
      warning(clusterStatus, message),
    isNew('PostgresClusterStatus') && clusterStatus === 'Running' && normal(clusterStatus, message),
    ...changedHealthConditions(before, now).map(({ status, reason, message }) =>
      (status === 'True' ? normal : warning)(reason, message),
    ),
    ...Object.entries(WARNINGS).map(([type, reasons]) => {
      const { reason = '', message = '' } = conditionOf(now, type) ?? {}
      const isNews = reasons.includes(reason) && reason !== conditionOf(before, type)?.reason
      return isNews && warning(reason, message)
    }),
    // A rollout step gets an Event, unless the status has already shown it.
    step !== null && step.message !== before.reason && step,
  ]
  return events.filter((event) => event !== false)
}

const isReconciled = (status: ClusterStatus): boolean => conditionOf(status, 'Reconciled')?.status === 'True'

/** Reports that a password was generated. The user may be new, but if its Secret was deleted, clients with the old password can no longer log in. */
export function newPasswordEvent(user: string, secret: string): ClusterEvent {
  return normal('NewPassword', `Secret ${secret} did not exist: ${user} gets a new password`)
}

export function skippedChecksEvent(what: string): ClusterEvent {
  return warning('CheckSkipped', `the change of the pods goes ahead without these checks: ${what}`)
}

export function lostPoolerEvent(pod: string, node: string): ClusterEvent {
  const message = `node ${node} does not answer, so its pooler pod ${pod} is deleted and new clients go to the other poolers`
  return warning('PoolerLost', message)
}

/**
 * The kinds for the `kubectl delete` commands that the Event suggests. The workloads come first, because a running agent would recreate its
 * ConfigMaps.
 */
const DELETIONS = ['cronjob,deploy,sts --cascade=foreground', 'pvc,secret,pdb,svc,ep,cm,rolebinding,role,sa']

function deletionCommand({ namespace, name }: ObjectName, settings: Settings, kinds: string): string {
  return `kubectl delete -n ${namespace} ${kinds} -l ${selectorText(labelsOf({ name }, settings))}`
}

/**
 * Warns that a manifest is gone, and that the operator has deleted nothing. The cluster returns if the manifest is applied again.
 * @param cause such as `enable_finalizers is false`
 */
export function leftoversEvent(
  cluster: ObjectName,
  settings: Settings,
  cause = 'enable_finalizers is false',
): ClusterEvent {
  const left = settings.enable_owner_references ? 'volumes and Secrets' : 'pods, volumes, Secrets and Services'
  const command = DELETIONS.map((kinds) => deletionCommand(cluster, settings, kinds)).join(' && ')
  const message = `As ${cause}, its ${left} remain. To delete them with their data: ${command}`
  return warning('Leftovers', message)
}

export function keptEvent(cluster: ObjectName, settings: Settings): ClusterEvent {
  const command = deletionCommand(cluster, settings, 'pvc,secret,svc,ep,cm')
  const message = `The volumes remain, and a manifest of this name gets their data again. To delete the data for good: ${command}`
  return normal('DataKept', message)
}

export function resumedEvent(systemIdentifier: string): ClusterEvent {
  const message = `an earlier cluster of this name has left its volumes (system identifier ${systemIdentifier}): this one goes on with their data, and with the passwords in the Secrets that remain`
  return normal('ExistingData', message)
}

export function eventObject(about: AnyObject, event: ClusterEvent, nowMs: number): Kinds['Event'] {
  const { kind, namespace, name } = referenceOf(about)
  return objectOf('Event', {
    metadata: { generateName: `${name}-`, namespace },
    involvedObject: { ...typeOf(kind), namespace, name, uid: uidOf(about) },
    ...event,
    message: event.message.slice(0, MESSAGE_MAX),
    source: { component: 'postgres-operator' },
    firstTimestamp: printMoment(nowMs),
    lastTimestamp: printMoment(nowMs),
    count: 1,
  })
}
