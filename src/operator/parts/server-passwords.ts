/*
 * Sets the passwords of the system users in the leader's PostgreSQL to those in their Secrets. The Secret `NAME.applied` says only what the operator
 * last wrote, and a cluster's volumes may be reused without that Secret, or be older than it. So the operator logs in and compares. If PostgreSQL
 * refuses every password that the operator knows, the leader's agent sets the superuser's through the Unix socket, as it does for a clone.
 */
import type { Client } from 'pg'
import { type MatriarchClient, RefusedError } from '../../client/client.ts'
import { errorText } from '../../cluster/text/error-text.ts'
import { setPassword } from '../../postgres/bootstrap/provisioning.ts'
import { isSecretOf, isTooCostly } from '../../postgres/bootstrap/scram.ts'
import type { AppliedPasswords, SystemPasswords } from '../core/databases/applied-passwords.ts'
import { lockoutText, passwordsRestoredEvent } from '../core/databases/refused-password.ts'
import { appliedSecret, EXPORTER_USER, secretOf } from '../core/names.ts'
import type { ReachablePod } from '../observation.ts'
import { inDatabase, type LeaderLogin, withLeader } from './leader-access.ts'
import type { ReconcileScope } from './reconcile-scope.ts'
import type { Report } from './report.ts'

const INVALID_PASSWORD = '28P01'
const NOT_IMPLEMENTED = 501

export interface PasswordTask {
  readonly leader: ReachablePod
  readonly agent: MatriarchClient | undefined
  /** The passwords that the operator last wrote, from the Secret `NAME.applied`. */
  readonly before: AppliedPasswords | null
  readonly wanted: SystemPasswords
  /**
   * Whether a Secret has ever been edited, not only just now. If so, a password that cannot be checked is a failure. Otherwise only a wrong password
   * is one, because `pg_hba` or a network policy may keep the operator out of a cluster that needs no SQL from it.
   */
  readonly isEdited: boolean
  /**
   * Whether the agent may be asked to overwrite the superuser's password. That needs evidence that the database has other passwords than the members
   * use.
   */
  readonly mayRepair: boolean
  /** Whether the replicas are refused by the leader, because of the replication user's password. */
  readonly areRefused: boolean
}

export interface PasswordCheck {
  readonly failure: string | null
  /** The operator has just logged in and compared the passwords. */
  readonly isChecked: boolean
}

const STILL_REFUSED_HINT = "the role's VALID UNTIL may have expired, or the pod has started with another password"

/**
 * Logs in to the leader and sets the passwords that differ. If the login is refused and `mayRepair` is set, it asks the agent to set the
 * superuser's password, and tries once more.
 */
export async function ensureServerPasswords(
  scope: ReconcileScope,
  task: PasswordTask,
  report: Pick<Report, 'createEvent'>,
): Promise<PasswordCheck> {
  const { manifest, settings, recent, log, budget } = scope
  const { leader, wanted, isEdited, mayRepair, areRefused } = task
  const { namespace, name } = manifest
  const superuser = settings.super_username
  const secret = secretOf(manifest, superuser, settings)
  const cannotSet = (why: string): string =>
    `the system passwords, such as in Secret ${secret}, cannot be set: ${why}. Set them by hand, and delete the Secret ${appliedSecret(name)}`
  // `unlessDone` skips the check if it has succeeded with the same input within the last minute.
  const input = [wanted, leader.uid, isEdited, mayRepair, areRefused]
  let isChecked = false
  const failure = await recent.unlessDone(`${manifest.uid} system passwords`, input, async () => {
    try {
      const firstLogin = await loginAndSetPasswords(scope, task)
      if (firstLogin.kind === 'refused' && !mayRepair) return cannotSet(firstLogin.refusal)
      const agentFailure = firstLogin.kind === 'refused' ? await askAgentToSetPassword(scope, task) : null
      const lastLogin =
        firstLogin.kind === 'refused' && agentFailure === null ? await loginAndSetPasswords(scope, task) : firstLogin
      if (lastLogin.kind === 'refused') {
        const lockout = { namespace, pod: leader.name, superuser, secret, refusal: lastLogin.refusal }
        return lockoutText({ ...lockout, obstacle: agentFailure ?? STILL_REFUSED_HINT })
      }
      isChecked = true
      // An event names the users whose password the operator had to restore. Once a Secret has been edited, a differing password counts as a
      // requested change and gets no event, unless the operator was locked out.
      const restored = firstLogin.kind === 'refused' ? [superuser, ...lastLogin.users] : isEdited ? [] : lastLogin.users
      if (restored.length > 0) await report.createEvent(passwordsRestoredEvent([...new Set(restored)]), budget)
      return null
    } catch (error) {
      if (isEdited) return cannotSet(errorText(error))
      log.debug(`${namespace}/${name}: the system passwords are not compared with their Secrets: ${errorText(error)}`)
      return null
    }
  })
  return { failure, isChecked }
}

type LoginAttempt =
  /** `users` have got another password. */
  { readonly kind: 'set'; readonly users: readonly string[] } | { readonly kind: 'refused'; readonly refusal: string }

/**
 * Logs in as the superuser, and sets the passwords that differ. It tries the wanted password, the one last written, and the one before that, because
 * a failover may have undone a change that was not replicated yet.
 * @throws for every failure but a wrong password
 */
function loginAndSetPasswords(scope: ReconcileScope, task: PasswordTask): Promise<LoginAttempt> {
  const { leader, before, wanted } = task
  const candidates = [wanted.superuser, before?.superuser ?? '', before?.previousSuperuser ?? '']
  return withLeader(scope, leader, new Map(), (access) =>
    withFirstValidPassword(access, candidates, (client) => setChangedPasswords(client, scope, task)),
  )
}

/** An agent that has set the password is not asked again for a minute, since it would set the same one. @returns why it has not set it */
function askAgentToSetPassword(
  { manifest, recent, budget }: ReconcileScope,
  { leader, agent }: PasswordTask,
): Promise<string | null> {
  return recent.unlessDone(`${manifest.uid} superuser password`, leader.uid, async () => {
    if (!agent) return 'its REST API cannot be used'
    try {
      await agent.setSuperuserPassword({ signal: budget.signal })
      return null
    } catch (error) {
      const isOld = error instanceof RefusedError && error.status === NOT_IMPLEMENTED
      return isOld ? 'that needs the image of Matriarch 5.6 or later' : errorText(error)
    }
  })
}

/** @returns the users whose passwords have changed */
async function setChangedPasswords(
  client: Client,
  { manifest, settings }: ReconcileScope,
  { wanted, isEdited, areRefused }: PasswordTask,
): Promise<readonly string[]> {
  const passwords = new Map([
    [settings.replication_username, wanted.replication],
    [settings.super_username, wanted.superuser],
  ])
  // `ensureUsersAndDatabases` also sets the pooler's and the exporter's passwords, but after an edit the server needs them before any pod is
  // replaced.
  if (isEdited && manifest.spec.pooler) passwords.set(manifest.spec.pooler.user, wanted.pooler)
  if (isEdited) passwords.set(EXPORTER_USER, wanted.exporter)
  const { rows } = await client.query<{ rolname: string; stored: string }>(
    "SELECT rolname, coalesce(rolpassword, '') AS stored FROM pg_authid WHERE rolname = ANY($1) ORDER BY rolname",
    [[...passwords.keys()]],
  )
  const changed: string[] = []
  for (const { rolname, stored } of rows) {
    const password = passwords.get(rolname) ?? ''
    const isRefused = areRefused && rolname === settings.replication_username
    // A password whose hash is too costly cannot be compared, and may well be right. It is set only after an edit of a
    // Secret, or if the leader refuses it for the replicas.
    const isIncomparable = isTooCostly(stored) && !isRefused
    if ((await isSecretOf(stored, rolname, password)) || (!isEdited && isIncomparable)) continue
    if ((await setPassword(client, rolname, password, stored)) > 0) changed.push(rolname)
  }
  return changed
}

/** Logs in with the first of the passwords that the server accepts. */
async function withFirstValidPassword(
  access: LeaderLogin,
  candidates: readonly string[],
  work: (client: Client) => Promise<readonly string[]>,
): Promise<LoginAttempt> {
  const [password = '', ...others] = new Set(candidates.filter(Boolean))
  try {
    return {
      kind: 'set',
      users: await inDatabase({ ...access, login: { ...access.login, password } }, 'postgres', work),
    }
  } catch (error) {
    if ((error as { code?: unknown }).code !== INVALID_PASSWORD) throw error
    return others.length === 0
      ? { kind: 'refused', refusal: errorText(error) }
      : withFirstValidPassword(access, others, work)
  }
}
