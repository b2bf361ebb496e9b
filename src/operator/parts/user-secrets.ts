/*
 * Reconciles the Secret that holds each database user's password. Invariants: renaming a Secret never changes the password, and a Secret that merely
 * has the custom name that the manifest asks for is neither read for a password nor written. The default name comes from
 * `secret_name_template`, and a custom name from `spec.userSecrets`.
 */

import { rightsOf } from '../../cluster/provisioning/roles.ts'
import { isForbidden } from '../api.ts'
import type { AppliedPasswords } from '../core/databases/applied-passwords.ts'
import { usersOf } from '../core/databases/roles.ts'
import { isLoginOf, rotationOf, rotationWay } from '../core/databases/rotation.ts'
import { connectionEntriesPatch, USER_ANNOTATION, withoutConnection } from '../core/databases/user-secrets.ts'
import { newPasswordEvent } from '../core/events.ts'
import type { Texts } from '../core/kinds/parts.ts'
import {
  annotationOf,
  fullName,
  hasLabels,
  labelOf,
  nameOf,
  objectOf,
  type Reference,
  referenceTo,
  type Secret,
  secretData,
} from '../core/kubernetes.ts'
import { DATABASE_LABEL, EXPORTER_USER, labelsOf, secretNamespaceOf, secretOf } from '../core/names.ts'
import { done, failed, type Outcome } from '../core/outcome.ts'
import { applyInheritedMetadata, foreignSecretLabels, newPassword } from '../secrets.ts'
import { isOwn } from './objects.ts'
import type { ReconcileScope } from './reconcile-scope.ts'
import type { Report } from './report.ts'

type Scope = Pick<ReconcileScope, 'api' | 'manifest' | 'settings' | 'recent' | 'budget'>

type SecretReference = Reference<'Secret'>

export interface UserSecrets {
  /** The key is the name with which the user logs in. */
  readonly passwords: ReadonlyMap<string, string>
  /** Where each user's Secret is. */
  readonly references: ReadonlyMap<string, SecretReference>
  /** These failures do not keep any pod from running. */
  readonly failures: readonly string[]
}

/**
 * Finds or creates a Secret for each user who can log in. A Secret that already exists under the default name is used, so that a cluster can be
 * created with known passwords. A deleted Secret of a system user (superuser or replication) is recreated with the password in `applied`, the last
 * that the operator has set. If that is unknown and the cluster has data, no password is generated, because a restore may still bring the Secret.
 */
export async function reconcileUserSecrets(
  scope: Scope,
  { applied, hasData }: { readonly applied: AppliedPasswords | null; readonly hasData: boolean },
  report: Pick<Report, 'createEvent'>,
): Promise<Outcome<UserSecrets>> {
  const { manifest, settings } = scope
  const appliedPasswords = new Map([
    [manifest.spec.pooler?.user, applied?.pooler],
    [EXPORTER_USER, applied?.exporter],
    [settings.super_username, applied?.superuser],
    [settings.replication_username, applied?.replication],
  ])
  const system = [settings.super_username, settings.replication_username]
  const users = [...usersOf(manifest.spec)]
    .filter(([, flags]) => rightsOf(flags).includes('login'))
    .map(([name]) => name)
  const [passwords, references] = [new Map<string, string>(), new Map<string, SecretReference>()]
  const failures: string[] = []
  for (const user of new Set([...system, ...users])) {
    const namespace = system.includes(user) ? manifest.namespace : secretNamespaceOf(manifest, user, settings)
    const byDefault = referenceTo('Secret', { namespace }, secretOf(manifest, user, settings))
    let generated: string | undefined
    const make = (): Texts | string => {
      const password = appliedPasswords.get(user)
      if (password) return { username: user, password }
      if (hasData && system.includes(user))
        return `Secret ${byDefault.name} is missing, and the cluster has data: recreate it with the password that ${user} has`
      generated = newPassword()
      return { username: user, password: generated }
    }
    const found = await findOrCreate(scope, { user, byDefault, make, mayHaveMoved: !system.includes(user) })
    if (typeof found === 'string') return failed(found)
    const { reference, secret } = found
    if (databaseOf(secret) !== '' && !system.includes(user)) {
      failures.push(
        `${user} has no password, because the Secret ${reference.name} belongs to the Database ${reference.namespace}/${databaseOf(secret)}: choose another name, or remove that Secret's label ${DATABASE_LABEL}`,
      )
      continue
    }
    const { username = '', password } = secretData(secret)
    if (!password) return failed(`Secret ${reference.name} has no password`)
    // A Secret that the operator owns in the cluster's namespace also gets the labels and annotations that it inherits from the manifest.
    const trouble =
      namespace === manifest.namespace && isOwn(scope, secret)
        ? await applyInheritedMetadata(scope, reference, secret)
        : null
    if (trouble !== null) return failed(trouble)
    if (hasData && password === generated)
      await report.createEvent(newPasswordEvent(user, reference.name), scope.budget)
    const updateFailure = await updateUserSecret(scope, user, { reference, secret })
    failures.push(...[found.failure, updateFailure].filter((one) => typeof one === 'string'))
    passwords.set(loginOf(scope, user, username), password)
    references.set(user, reference)
  }
  return done({ passwords, references, failures })
}

/** The role to log in as: the dated role of a password rotation if the Secret names one, or else the user itself. */
function loginOf({ settings }: Pick<Scope, 'settings'>, user: string, username = ''): string {
  const isSystem = [settings.super_username, settings.replication_username].includes(user)
  return isLoginOf(user, username) && !isSystem ? username : user
}

interface FoundSecret {
  readonly reference: SecretReference
  readonly secret: Secret
  readonly failure?: string | null
}

/**
 * Writes `changes` into the user's Secret. The same request updates the connection details that are derived from the Secret's entries.
 * @returns what went wrong
 */
export async function updateUserSecret(
  scope: Omit<Scope, 'recent'>,
  user: string,
  { reference, secret }: FoundSecret,
  changes: Texts = {},
): Promise<string | null> {
  const data = { ...secretData(secret), ...changes }
  const username = loginOf(scope, user, data['username'])
  const connection = hasOwnLabels(scope, reference, secret)
    ? connectionEntriesPatch(scope.manifest, user, { ...data, username }, secret)
    : null
  if (!connection && Object.keys(changes).length === 0) return null
  const patch = {
    ...(connection ? { metadata: { annotations: connection.annotations } } : {}),
    stringData: { ...connection?.data, ...changes },
  }
  return (await scope.api.merge(reference, patch, scope.budget)).failure
}

type Owner = Pick<Scope, 'manifest' | 'settings'>

/** The labels that mark a Secret as this cluster's. They differ for a Secret outside the cluster's namespace. */
function labelsAt({ manifest, settings }: Owner, { namespace }: SecretReference): Texts {
  return namespace === manifest.namespace ? labelsOf(manifest, settings) : foreignSecretLabels(manifest)
}

function hasOwnLabels(owner: Owner, reference: SecretReference, secret: Secret): boolean {
  return hasLabels(secret, labelsAt(owner, reference))
}

/** The user for whom the operator has created a Secret under a custom name; empty for any other Secret. */
const userOf = (secret: Secret): string => annotationOf(secret, USER_ANNOTATION)
/** Names the Database that this Secret belongs to, if any. Its users' Secrets have names of the same form as the manifest's. */
const databaseOf = (secret: Secret): string => labelOf(secret, DATABASE_LABEL)

interface WantedSecret {
  readonly user: string
  /** This is the default name, from `secret_name_template`. */
  readonly byDefault: SecretReference
  /** Returns the entries of a new Secret, or a text that says why it must not be created. */
  readonly make: () => Texts | string
  /** The Secret may exist under another name, which an earlier manifest set in `spec.userSecrets`. */
  readonly mayHaveMoved: boolean
}

/**
 * If the name from `spec.userSecrets` is taken by an unrelated Secret, the user keeps its present Secret, or gets one with the default name. The
 * status reports the collision.
 * @returns the Secret, or a text that says what went wrong
 */
async function findOrCreate(scope: Scope, wanted: WantedSecret): Promise<FoundSecret | string> {
  const { api, manifest, budget } = scope
  const { user, byDefault } = wanted
  const reference = { ...byDefault, name: manifest.spec.userSecrets.get(user)?.name ?? byDefault.name }
  const hasCustomName = reference.name !== byDefault.name
  const found = await api.get(reference, budget)
  if ('reason' in found) return found.failure
  if (found.kind === 'done' && (!hasCustomName || belongsToUser(scope, user, reference, found.object)))
    return { reference, secret: found.object }
  const earlier = hasCustomName || wanted.mayHaveMoved ? await findEarlier(scope, wanted) : null
  if (typeof earlier === 'string') return earlier
  if (found.kind === 'absent') return create(scope, wanted, reference, earlier)
  // The custom name is taken by an unrelated Secret.
  const kept = earlier ?? (await create(scope, wanted, byDefault, null))
  if (typeof kept === 'string') return kept
  const failure = `spec.userSecrets.${user}.name is ${reference.name}, and that Secret is in use: choose another name. Until then ${user} has the Secret ${kept.reference.name}`
  return { ...kept, failure }
}

/** Whether the operator has created this Secret for this user, under a name from `spec.userSecrets`. */
function belongsToUser(owner: Owner, user: string, reference: SecretReference, secret: Secret): boolean {
  return userOf(secret) === user && hasOwnLabels(owner, reference, secret)
}

/**
 * Finds the user's Secret under another name than the wanted one.
 * @returns the Secret, `null` if there is none, or a text that says why that is not known
 */
async function findEarlier(scope: Scope, { user, byDefault }: WantedSecret): Promise<FoundSecret | null | string> {
  const { api, budget } = scope
  const listed = await api.listOrFailure(
    { kind: 'Secret', namespace: byDefault.namespace, labels: labelsAt(scope, byDefault) },
    budget,
  )
  // In another namespace, the operator's RBAC may allow only single Secrets and no list.
  if ('reason' in listed && !isForbidden(listed))
    return `the Secrets of ${byDefault.namespace} cannot be listed: ${listed.reason}`
  const named = 'items' in listed ? listed.items.find((one) => userOf(one) === user) : undefined
  if (named) return { reference: { ...byDefault, name: nameOf(named) }, secret: named }
  const found = await api.get(byDefault, budget)
  if ('reason' in found) return found.failure
  return found.kind === 'done' && databaseOf(found.object) === ''
    ? { reference: byDefault, secret: found.object }
    : null
}

/**
 * Creates the user's Secret at `reference`. A returned text says what went wrong.
 * @param earlier the earlier Secret, whose entries move into the new one; it is deleted only if it has the cluster's labels
 */
async function create(
  scope: Scope,
  wanted: WantedSecret,
  reference: SecretReference,
  earlier: FoundSecret | null,
): Promise<FoundSecret | string> {
  const { api, manifest, budget } = scope
  const { user, byDefault } = wanted
  const { namespace, name } = reference
  const data = earlier ? secretData(earlier.secret) : wanted.make()
  if (typeof data === 'string') return data
  // The host, port, database and URIs are dropped from the entries, and derived anew.
  const bare = { ...withoutConnection(data), username: loginOf(scope, user, data['username']) }
  const connection = connectionEntriesPatch(manifest, user, bare, {}, data['database'])
  const hasCustomName = name !== byDefault.name
  const annotations = { ...connection?.annotations, ...(hasCustomName ? { [USER_ANNOTATION]: user } : {}) }
  const metadata = { name, namespace, labels: labelsAt(scope, reference), annotations }
  const made = await api.create(objectOf('Secret', { metadata, stringData: { ...bare, ...connection?.data } }), budget)
  if (made.kind === 'absent') return `Secret ${name}: the namespace ${namespace} does not exist`
  if (made.kind !== 'done') return made.failure
  if (hasCustomName && !belongsToUser(scope, user, reference, made.object))
    return `Secret ${name} has just been created by another`
  const isOurs = earlier && hasOwnLabels(scope, earlier.reference, earlier.secret)
  const deleted = isOurs ? await api.delete(earlier.reference, budget) : null
  return { reference, secret: made.object, failure: deleted?.failureUnlessAbsent ?? null }
}

/**
 * Writes new passwords into the Secrets that are due. The next reconcile gives them to the server.
 * @param secrets by user name
 * @returns whether a password has changed
 */
export async function rotatePasswords(
  scope: Omit<ReconcileScope, 'recent'>,
  secrets: UserSecrets['references'],
): Promise<Outcome<boolean>> {
  const { api, clock, log, manifest, settings, budget } = scope
  const { spec } = manifest
  if (spec.standby || spec.instances === 0 || !settings.enable_database_access) return done(false)
  for (const [user, reference] of secrets) {
    const way = rotationWay(user, spec, settings)
    if (way === 'never') continue
    const found = await api.get(reference, budget)
    if (found.kind !== 'done') continue
    const change = rotationOf({ user, way, secret: secretData(found.object) }, settings, clock.wallMs())
    if (!change) continue
    const changes = { ...change, ...(change.username ? { password: newPassword() } : {}) }
    const trouble = await updateUserSecret(scope, user, { reference, secret: found.object }, changes)
    if (trouble !== null) return failed(trouble)
    // A change without `username` only schedules the next rotation.
    if (!change.username) continue
    log.info(`${fullName(manifest)}: the Secret of ${user} has a new password`)
    return done(true)
  }
  return done(false)
}
