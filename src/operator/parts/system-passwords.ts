import { isDeepStrictEqual } from 'node:util'
import type { Client } from 'pg'
import { errorText } from '../../cluster/text/error-text.ts'
import {
  type AppliedPasswords,
  appliedAfter,
  parseApplied,
  printApplied,
  type SystemPasswords,
} from '../core/databases/applied-passwords.ts'
import { appliedSecret, EXPORTER_USER, secretOf } from '../core/names.ts'
import { done, failed, type Outcome } from '../core/outcome.ts'
import { setPassword } from '../databases.ts'
import type { Observation } from '../observation.ts'
import { readData } from '../origin/variables.ts'
import { ensureSecret, updateSecret } from '../secrets.ts'
import { type Access, inDatabase, withLeader } from './leader-access.ts'
import type { ReconcileScope } from './reconcile-scope.ts'

const INVALID_PASSWORD = '28P01'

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
 * Secrets, without any `ALTER ROLE`.
 * @returns what went wrong
 */
export async function recordFirstPasswords(scope: ReconcileScope, wanted: SystemPasswords): Promise<string | null> {
  const stored = await ensureSecret(scope, appliedSecret(scope.manifest.name), () =>
    printApplied(appliedAfter(null, wanted)),
  )
  return typeof stored === 'string' ? stored : null
}

/**
 * Applies an edited Secret of a system user: first to the server, then to the Secret `NAME.applied`, whose counters replace the pods.
 * @returns whether `NAME.applied` has changed
 */
export async function applySystemPasswords(
  scope: ReconcileScope,
  { leader, members, isPaused }: Pick<Observation, 'leader' | 'members' | 'isPaused'>,
  before: AppliedPasswords | null,
  wanted: SystemPasswords,
  areMembersCurrent: boolean,
): Promise<Outcome<boolean>> {
  const { manifest, settings, recent, log } = scope
  const after = appliedAfter(before, wanted, areMembersCurrent)
  const changes = after.memberChanges + after.poolerChanges
  const isChange = before !== null && changes > before.memberChanges + before.poolerChanges
  // A change is refused during a pause, because no pod is replaced then, and the replicas would be left with the old password.
  if (isChange && isPaused) return failed('a Secret of a system user has changed: resume the cluster to apply it')
  // A standby cluster gets its roles from its source.
  if (changes > 0 && !manifest.spec.standby && settings.enable_database_access) {
    if (!leader || !members?.some(({ isLeader, isHealthy }) => isLeader && isHealthy)) return done(false)
    const candidates = [wanted.superuser, before?.superuser ?? '', before?.previousSuperuser ?? '']
    const failure = await recent.unlessDone(`${manifest.uid} system passwords`, [wanted, leader.uid], () =>
      withLeader(scope, leader, new Map(), (access) =>
        loggedIn(access, candidates, (client) => setAll(client, scope, wanted)),
      ).then(
        () => null,
        (error: unknown) =>
          `the system passwords, such as in Secret ${secretOf(manifest, settings.super_username, settings)}, cannot be set: ${errorText(error)}`,
      ),
    )
    if (failure !== null) return failed(failure)
  }
  const name = appliedSecret(manifest.name)
  const data = printApplied(after)
  const stored = await ensureSecret(scope, name, () => data)
  if (typeof stored === 'string') return failed(stored)
  if (isChange) log.info(`${manifest.namespace}/${manifest.name}: a system password has changed; its pods are replaced`)
  const trouble = isDeepStrictEqual(parseApplied(stored), after) ? null : await updateSecret(scope, name, data)
  return trouble === null ? done(isChange) : failed(trouble)
}

async function setAll(client: Client, { manifest, settings }: ReconcileScope, wanted: SystemPasswords): Promise<void> {
  const { rows } = await client.query<{ rolname: string; rolpassword: string | null }>(
    'SELECT rolname, rolpassword FROM pg_authid',
  )
  const passwords = new Map([
    [settings.replication_username, wanted.replication],
    [manifest.spec.pooler?.user, wanted.pooler],
    [EXPORTER_USER, wanted.exporter],
    [settings.super_username, wanted.superuser],
  ])
  for (const { rolname, rolpassword } of rows)
    await setPassword(client, rolname, passwords.get(rolname) ?? '', rolpassword ?? '')
}

/** Logs in with the first of the passwords that the server accepts. */
async function loggedIn(
  access: Access,
  candidates: readonly string[],
  work: (client: Client) => Promise<void>,
): Promise<void> {
  const [password = '', ...others] = new Set(candidates.filter(Boolean))
  try {
    await inDatabase({ ...access, login: { ...access.login, password } }, 'postgres', work)
  } catch (error) {
    if (others.length === 0 || (error as { code?: unknown }).code !== INVALID_PASSWORD) throw error
    await loggedIn(access, others, work)
  }
}
