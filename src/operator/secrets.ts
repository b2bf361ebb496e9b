import { randomInt } from 'node:crypto'
import type { JsonObject } from '../cluster/text/json.ts'
import { type Reference, troubleOf } from './api.ts'
import type { AppliedPasswords } from './core/databases/applied-passwords.ts'
import { rightsOf, usersOf } from './core/databases/roles.ts'
import { isLoginOf } from './core/databases/rotation.ts'
import { newPasswordEvent } from './core/events.ts'
import { listAt, mapAt, textAt } from './core/fields.ts'
import type { Manifest } from './core/manifest/manifest.ts'
import { AGENT_USER, agentsSecret, EXPORTER_USER, labelsOf, secretNamespaceOf, secretOf } from './core/names.ts'
import { inheritedMetadata } from './core/objects/metadata.ts'
import { isOwn } from './parts/objects.ts'
import type { ReconcileScope } from './parts/reconcile-scope.ts'
import type { Report } from './parts/report.ts'

type Scope = Pick<ReconcileScope, 'api' | 'manifest' | 'settings' | 'recent' | 'budget'>

/** The entries of a Secret, decoded. */
export type SecretData = Readonly<Record<string, string>>

const LETTERS = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789'
const LENGTH = 64

/**
 * The passwords of all who can log in, by the name with which they do. Each has a Secret; one that is there already counts, so that a cluster can be made
 * with known passwords. A deleted Secret of a system user is restored, and never invented for data that exist.
 * @returns why they are not known, as text
 */
export async function passwords(
  scope: Scope,
  { applied, hasData }: { readonly applied: AppliedPasswords | null; readonly hasData: boolean },
  report: Pick<Report, 'note'>,
): Promise<ReadonlyMap<string, string> | string> {
  const { manifest, settings } = scope
  const earlier = new Map([
    [manifest.spec.pooler?.user, applied?.pooler],
    [EXPORTER_USER, applied?.exporter],
    [settings.super_username, applied?.superuser],
    [settings.replication_username, applied?.replication],
  ])
  const system = [settings.super_username, settings.replication_username]
  const users = [...usersOf(manifest.spec)]
    .filter(([, flags]) => rightsOf(flags).includes('login'))
    .map(([name]) => name)
  const known = new Map<string, string>()
  for (const user of new Set([...system, ...users])) {
    const name = secretOf(manifest, user, settings)
    let invented: string | undefined
    const make = (): SecretData | string => {
      const password = earlier.get(user)
      if (password) return { username: user, password }
      if (hasData && system.includes(user))
        return `Secret ${name} is missing, and the cluster has data: recreate it with the password that ${user} has`
      invented = newPassword()
      return { username: user, password: invented }
    }
    const namespace = system.includes(user) ? manifest.namespace : secretNamespaceOf(manifest, user, settings)
    const data = await ensureSecret(scope, name, make, namespace)
    if (typeof data === 'string') return data
    if (!data['password']) return `Secret ${name} has no password`
    if (hasData && data['password'] === invented) await report.note(newPasswordEvent(user, name), scope.budget)
    const login = data['username'] ?? ''
    known.set(isLoginOf(user, login) && !system.includes(user) ? login : user, data['password'])
  }
  return known
}

/** What the REST servers of the agents ask of requests that change something. @returns why it is not known, as text */
export async function agentPassword(
  scope: Scope,
  applied: AppliedPasswords | null,
): Promise<Pick<AppliedPasswords, 'agent' | 'router'> | string> {
  const name = agentsSecret(scope.manifest.name)
  const data = await ensureSecret(scope, name, () => ({
    username: AGENT_USER,
    password: applied?.agent || newPassword(),
    'router-password': applied?.router || newPassword(),
  }))
  if (typeof data === 'string') return data
  return data['password']
    ? { agent: data['password'], router: data['router-password'] ?? '' }
    : `Secret ${name} has no password`
}

/** On Secrets in another namespace, in place of the cluster's labels: a cluster of the same name there would delete them. */
export function foreignSecretLabels({
  namespace,
  name,
}: Pick<Manifest, 'namespace' | 'name'>): Readonly<Record<string, string>> {
  return { 'operator.matriarch/cluster-namespace': namespace, 'operator.matriarch/cluster': name }
}

/**
 * Reads a Secret of the cluster; creates it where it is missing.
 * @param make its data; as text: why it must not be created
 * @returns what went wrong, as text
 */
export async function ensureSecret(
  scope: Scope,
  name: string,
  make: () => SecretData | string,
  namespace = scope.manifest.namespace,
): Promise<SecretData | string> {
  const { api, manifest, settings, budget } = scope
  const reference = secretReference({ namespace }, name)
  const isHere = namespace === manifest.namespace
  let outcome = await api.get(reference, budget)
  if (outcome.kind === 'absent') {
    const stringData = make()
    if (typeof stringData === 'string') return stringData
    const metadata = { name, namespace, labels: isHere ? labelsOf(manifest, settings) : foreignSecretLabels(manifest) }
    outcome = await api.create({ apiVersion: 'v1', kind: 'Secret', metadata, stringData }, budget)
    if (outcome.kind === 'absent') return `Secret ${name}: the namespace ${namespace} does not exist`
  }
  if (outcome.kind !== 'done') return troubleOf(reference, outcome)
  const trouble = isHere && isOwn(scope, outcome.object) ? await inherit(scope, reference, outcome.object) : null
  return trouble ?? secretData(outcome.object)
}

/** A field manager of its own: it removes what is no longer inherited, and never the data. */
const METADATA_MANAGER = 'matriarch-operator-metadata'

function inherit(
  { api, manifest, settings, recent, budget }: Scope,
  reference: Reference,
  secret: JsonObject,
): Promise<string | null> {
  const { labels, ...added } = inheritedMetadata(manifest, settings, 'Secret')
  const hadSome = listAt(secret, 'metadata', 'managedFields').some((one) => textAt(one, 'manager') === METADATA_MANAGER)
  if (!hadSome && !labels && Object.keys(added).length === 0) return Promise.resolve(null)
  const { apiVersion, kind, namespace, name } = reference
  // With the uid, a Secret that was just deleted is not created empty.
  const uid = textAt(secret, 'metadata', 'uid')
  const metadata = { ...added, namespace, name, uid, labels: { ...mapAt(labels), ...labelsOf(manifest, settings) } }
  return recent.unlessDone(`${manifest.uid} metadata ${name}`, metadata, async () => {
    const outcome = await api.apply({ apiVersion, kind, metadata }, budget, METADATA_MANAGER)
    return 'reason' in outcome ? troubleOf(reference, outcome) : null
  })
}

/** Other entries stay. @returns what went wrong */
export async function updateSecret(
  { api, manifest, budget }: Pick<Scope, 'api' | 'budget'> & { readonly manifest: Pick<Manifest, 'namespace'> },
  name: string,
  data: SecretData,
): Promise<string | null> {
  const reference = secretReference(manifest, name)
  const outcome = await api.merge(reference, { stringData: data }, budget)
  return outcome.kind === 'done' ? null : troubleOf(reference, outcome)
}

export function secretReference({ namespace }: Pick<Manifest, 'namespace'>, name: string): Reference {
  return { apiVersion: 'v1', kind: 'Secret', namespace, name }
}

export function secretData(secret: JsonObject): SecretData {
  const entries = Object.entries(mapAt(secret, 'data'))
  return Object.fromEntries(entries.map(([key, value]) => [key, Buffer.from(textAt(value), 'base64').toString('utf8')]))
}

export function newPassword(): string {
  return Array.from({ length: LENGTH }, () => LETTERS[randomInt(LETTERS.length)]).join('')
}
