/*
 * A user may edit the Secret of a system user, such as the superuser, at any time. The Secret `NAME.applied` holds the passwords that are in force,
 * and pods read it. Where the operator manages the roles, a new password goes to the server first, so that no pod starts with one that is refused.
 */
import { isDeepStrictEqual } from 'node:util'
import {
  type AppliedPasswords,
  appliedAfter,
  parseApplied,
  printApplied,
  type SystemPasswords,
} from '../core/databases/applied-passwords.ts'
import { areReplicasRefused, overridesSecret } from '../core/databases/refused-password.ts'
import { fullName, type Pod } from '../core/kubernetes.ts'
import { appliedSecret } from '../core/names.ts'
import { environmentSources } from '../core/objects/stateful-set.ts'
import { done, failed, type Outcome } from '../core/outcome.ts'
import { hasHealthyLeader } from '../core/steps/rollout.ts'
import type { Observation } from '../observation.ts'
import { readData, readEnvironment } from '../origin/variables.ts'
import { ensureSecret, updateSecret } from '../secrets.ts'
import type { ReconcileScope } from './reconcile-scope.ts'
import type { Report } from './report.ts'
import { ensureServerPasswords } from './server-passwords.ts'

/**
 * @returns `null` if no passwords are recorded yet
 * @throws when the API server does not answer
 */
export async function readApplied({ api, manifest, budget }: ReconcileScope): Promise<AppliedPasswords | null> {
  return parseApplied(
    await readData({ api, namespace: manifest.namespace, budget }, 'Secret', appliedSecret(manifest.name)),
  )
}

/**
 * Pods read their passwords from the Secret `NAME.applied`, so it has to exist before them. If it was deleted, it is filled again from the users'
 * Secrets. If no member runs yet, the volumes may hold data with other passwords, so the record gets the mark `isUnchecked`, which
 * `applySystemPasswords` clears.
 * @returns what went wrong
 */
export async function recordFirstPasswords(
  scope: ReconcileScope,
  wanted: SystemPasswords,
  pods: readonly Pod[],
): Promise<string | null> {
  const isUnchecked = managesRoles(scope) && pods.every((pod) => pod.status?.phase === 'Pending')
  const stored = await ensureSecret(scope, appliedSecret(scope.manifest.name), () =>
    printApplied({ ...appliedAfter(null, wanted), ...(isUnchecked ? { isUnchecked } : {}) }),
  )
  return typeof stored === 'string' ? stored : null
}

/** Whether the operator sets the passwords in PostgreSQL. It does not in a standby cluster, which gets its roles from its source. */
function managesRoles({ manifest, settings }: ReconcileScope): boolean {
  return !manifest.spec.standby && settings.enable_database_access
}

/** Whether the members take a system password from elsewhere than its Secret. @throws when the API server does not answer */
async function hasOwnPasswords({ api, manifest, settings, budget }: ReconcileScope): Promise<boolean> {
  const container = { name: 'postgres', env: manifest.spec.pod.env, envFrom: environmentSources(manifest, settings) }
  const scope = { api, namespace: manifest.namespace, budget }
  return Object.keys(await readEnvironment(scope, { spec: { containers: [container] } })).some(overridesSecret)
}

export interface PasswordState {
  /** `NAME.applied` has got a new password. */
  readonly isChanged: boolean
  /** Why the operator cannot log in, although no new edit of a Secret waits. Pods may still be replaced, because a newer image may cure that. */
  readonly lockout: string | null
}

/**
 * Brings the server's passwords, and then their record in the Secret `NAME.applied`, in line with the Secrets of the system users. One login to the
 * leader (`ensureServerPasswords`) serves three jobs:
 * - An *edit* of a Secret goes to the server. The record counts the edits, and a higher count replaces the pods.
 * - A *check* compares the server's passwords with a record that is marked `isUnchecked`, and then clears that mark.
 * - A *repair* sets the passwords again where a check finds others, or the primary refuses its replicas. If the operator's own login is refused, the
 *   leader's agent first sets the superuser's password.
 * @param areMembersCurrent every member pod has the current template, and so the passwords on record
 */
export async function applySystemPasswords(
  scope: ReconcileScope,
  { leader, members, pods, agents, isPaused }: Pick<Observation, 'leader' | 'members' | 'pods' | 'agents' | 'isPaused'>,
  { applied: before, wantedPasswords: wanted }: { applied: AppliedPasswords | null; wantedPasswords: SystemPasswords },
  areMembersCurrent: boolean,
  report: Pick<Report, 'createEvent'>,
): Promise<Outcome<PasswordState>> {
  const { manifest, log } = scope
  // Stage 1: find out whether an edit, a check or a repair is due.
  const after = appliedAfter(before, wanted, areMembersCurrent)
  const changes = after.memberChanges + after.poolerChanges
  const isNewEdit = before !== null && changes > before.memberChanges + before.poolerChanges
  // A change is refused during a pause, because no pod is replaced then, and the replicas would be left with the old password.
  if (isNewEdit && isPaused) return failed('a Secret of a system user has changed: resume the cluster to apply it')
  const wasEverEdited = changes > 0
  const isLeaderHealthy = leader !== null && hasHealthyLeader(members)
  // A new password has to reach the server before the record. After the first edit the server is compared again and again, because a failover can
  // undo a change. So from then on nothing is recorded without a healthy leader.
  if (managesRoles(scope) && wasEverEdited && !isLeaderHealthy) return done({ isChanged: false, lockout: null })
  const canSetPasswords = managesRoles(scope) && isLeaderHealthy
  const areRefused = areReplicasRefused(members ?? [], pods)
  // The server's passwords are in doubt if the record was never checked against the data, or if the primary refuses its replicas.
  const mayDifferOnServer = canSetPasswords && !isPaused && (before?.isUnchecked === true || areRefused)
  // If the members take their passwords from elsewhere, the Secrets do not say what the server should have.
  const mayRepair = mayDifferOnServer && !(await hasOwnPasswords(scope))
  const task = { before, wanted, isEdited: wasEverEdited, mayRepair, areRefused }
  // Stage 2: log in, and set the passwords that differ. `isChecked`: the operator has compared them, or need not because of `hasOwnPasswords`.
  const { failure, isChecked } =
    canSetPasswords && (wasEverEdited || mayRepair)
      ? await ensureServerPasswords(scope, { ...task, leader, agent: agents.get(leader.name) }, report)
      : { failure: null, isChecked: mayDifferOnServer }
  // A failed check or repair does not end the reconciliation, unless a new edit waits too. It is returned as `lockout`.
  if (failure !== null && (isNewEdit || !mayRepair)) return failed(failure)
  // Stage 3: write the record, if it differs from the stored one. `after` never has the mark `isUnchecked`, and `updateSecret` keeps the entries that
  // it is not given. So the mark remains if `data` omits it, and only an explicit 'false' clears it.
  const name = appliedSecret(manifest.name)
  const remainingMark = before?.isUnchecked && !isChecked ? { isUnchecked: before.isUnchecked } : {}
  const data = { ...printApplied(after), ...(before?.isUnchecked && isChecked ? { isUnchecked: 'false' } : {}) }
  const stored = await ensureSecret(scope, name, () => data)
  if (typeof stored === 'string') return failed(stored)
  if (isNewEdit) log.info(`${fullName(manifest)}: a system password has changed; its pods are replaced`)
  const updateError = isDeepStrictEqual(parseApplied(stored), { ...after, ...remainingMark })
    ? null
    : await updateSecret(scope, name, data)
  return updateError === null ? done({ isChanged: isNewEdit, lockout: failure }) : failed(updateError)
}
