// The status of each kind. The operator also keeps there what it must remember across its own restarts.

import * as v from 'valibot'
import { goodItems, type Output, object, or, orAbsent } from '../../../cluster/text/schema.ts'
import { short, stored, unlisted } from './field.ts'

const [string, number, boolean] = [v.string(), v.number(), v.boolean()]
const orBlank = or(string, '')
const orZero = or(number, 0)

const CONDITION = object({
  type: orBlank,
  status: or(v.picklist(['True', 'False', 'Unknown']), 'Unknown'),
  reason: orBlank,
  message: orBlank,
  observedGeneration: orAbsent(number),
  lastTransitionTime: orAbsent(string),
})
export type Condition = Output<typeof CONDITION>

/** A restart that the operator has carried out, with the `changes` that were pending. Another `generation` allows a new attempt. */
const RESTART = object({ member: orBlank, changes: orBlank, generation: orZero, attempts: orZero, atMs: orZero })
export type RestartRecord = Output<typeof RESTART>

const INSTANCE = stored({
  name: string,
  role: string,
  healthy: boolean,
  lagBytes: number,
  pendingRestart: goodItems(string),
})

const BACKUP_SUMMARY = stored({
  /** The label of the newest backup without errors. */
  last: string,
  lastFinishedAt: string,
  restorableFrom: string,
  archiving: string,
  /** The newest range that PITR can reach. */
  recoveryWindow: stored({ from: string, until: string, isOpen: boolean }),
  problem: string,
})
export type BackupSummary = Output<typeof BACKUP_SUMMARY>

const BOOTSTRAP_RECORD = stored({
  phase: string,
  message: string,
  /** When the scripts were planned. */
  since: string,
  /** The versions of the manifest and the scripts that have failed, and are not tried again. */
  attempt: string,
})
export type BootstrapRecord = Output<typeof BOOTSTRAP_RECORD>

export const CLUSTER_STATUS = stored({
  PostgresClusterStatus: short(string),
  majorVersion: short(string),
  /** The version to which the manifest may still be set back. */
  previousMajorVersion: short(string),
  volumeSize: short(string),
  walVolumeSize: short(string),
  ...unlisted({
    observedGeneration: number,
    reason: string,
    /** Since when the operator has been waiting for something that has a deadline, such as a pod that does not start. */
    stalledSince: string,
    /** Since when a pod or the writes have been missing for a reason other than a change, such as a drain. */
    disruptedSince: string,
    /** Since when the operator's own SQL has timed out at every attempt. */
    slowSince: string,
    phase: v.picklist(['Healthy', 'Degraded', 'Unavailable', 'Stopped', 'Deleting']),
    currentPrimary: string,
    targetPrimary: string,
    readyInstances: number,
    instances: goodItems(INSTANCE),
    poolers: goodItems(object({ name: orBlank, readyInstances: orZero })),
    secureConnections: boolean,
    verifyServerCertificates: boolean,
    volumeWarning: string,
    restarts: goodItems(RESTART),
    backup: BACKUP_SUMMARY,
    bootstrapSQL: BOOTSTRAP_RECORD,
    conditions: goodItems(CONDITION),
  }),
})
export type ClusterStatus = Output<typeof CLUSTER_STATUS>

export const BACKUP_STATUS = stored(
  unlisted({
    phase: v.picklist(['Pending', 'Running', 'Completed', 'Failed', 'Expired']),
    reason: string,
    waitingSince: string,
    /** The backup must begin at `notBefore` or later, and must not be `after`, which was the newest when it was ordered. */
    order: stored({ at: string, attempts: number, notBefore: string, after: string }),
    label: string,
    type: string,
    startedAt: string,
    finishedAt: string,
    bytes: number,
    version: string,
    /** A digest of the repository's ID and address. */
    series: string,
  }),
)
export type BackupStatus = Output<typeof BACKUP_STATUS>

export const SCHEDULE_STATUS = stored(unlisted({ reason: string, lastScheduleTime: string, nextScheduleTime: string }))
export type ScheduleStatus = Output<typeof SCHEDULE_STATUS>

export const DATABASE_STATUS = stored({
  observedGeneration: v.pipe(number, v.integer()),
  ...unlisted({
    phase: string,
    reason: string,
    conditions: goodItems(CONDITION),
    secrets: goodItems(object({ user: string, name: string })),
  }),
})
export type DatabaseStatus = Output<typeof DATABASE_STATUS>

export function newCondition(type: string, status: Condition['status'], reason: string, message: string): Condition {
  return { type, status, reason, message: message.slice(0, MESSAGE_MAX) }
}

/** A message in a status or an Event is cut at this length. */
export const MESSAGE_MAX = 1000
