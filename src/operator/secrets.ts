import { randomInt } from 'node:crypto'
import type { JsonObject } from '../cluster/json.ts'
import type { Budget } from '../ports/clock.ts'
import { type KubernetesApi, type Reference, troubleOf } from './api.ts'
import { rightsOf, usersOf } from './core/databases/roles.ts'
import { isLoginOf } from './core/databases/rotation.ts'
import { mapAt, textAt } from './core/fields.ts'
import type { Manifest } from './core/manifest/manifest.ts'
import { AGENT_USER, agentsSecret, labelsOf, secretOf } from './core/names.ts'
import type { Settings } from './core/settings.ts'
import type { Look } from './parts/look.ts'

type Scope = Pick<Look, 'api' | 'manifest' | 'settings' | 'budget'>

/** The entries of a Secret, decoded. */
export type SecretData = Readonly<Record<string, string>>

const LETTERS = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789'
const LENGTH = 64

/**
 * The passwords of all who can log in, by the name with which they do. Each has a Secret; one that is there already counts, so that a cluster can be made
 * with known passwords.
 * @returns why they are not known, as text
 */
export async function passwords(
  api: KubernetesApi,
  manifest: Manifest,
  settings: Settings,
  budget: Budget,
): Promise<ReadonlyMap<string, string> | string> {
  const system = [settings.super_username, settings.replication_username]
  const users = [...usersOf(manifest.spec)]
    .filter(([, flags]) => rightsOf(flags).includes('login'))
    .map(([name]) => name)
  const known = new Map<string, string>()
  for (const user of new Set([...system, ...users])) {
    const name = secretOf(manifest, user, settings)
    const data = await ensureSecret({ api, manifest, settings, budget }, name, () => ({
      username: user,
      password: newPassword(),
    }))
    if (typeof data === 'string') return data
    if (!data['password']) return `Secret ${name} has no password`
    const login = data['username'] ?? ''
    known.set(isLoginOf(user, login) && !system.includes(user) ? login : user, data['password'])
  }
  return known
}

/** What the REST servers of the agents ask of requests that change something. @returns why it is not known, as text */
export async function agentPassword(scope: Scope): Promise<{ readonly password: string } | string> {
  const name = agentsSecret(scope.manifest.name)
  const data = await ensureSecret(scope, name, () => ({
    username: AGENT_USER,
    password: newPassword(),
    'router-password': newPassword(),
  }))
  if (typeof data === 'string') return data
  return data['password'] ? { password: data['password'] } : `Secret ${name} has no password`
}

/** Reads a Secret of the cluster; creates it where it is missing. @returns what went wrong, as text */
export async function ensureSecret(scope: Scope, name: string, make: () => SecretData): Promise<SecretData | string> {
  const { api, manifest, settings, budget } = scope
  const reference = secretReference(manifest, name)
  const found = await api.get(reference, budget)
  const metadata = { name, namespace: manifest.namespace, labels: labelsOf(manifest, settings) }
  const outcome =
    found.kind === 'absent'
      ? await api.create({ apiVersion: 'v1', kind: 'Secret', metadata, stringData: make() }, budget)
      : found
  return outcome.kind === 'done' ? secretData(outcome.object) : troubleOf(reference, outcome)
}

/** Other entries stay. @returns what went wrong */
export async function updateSecret(
  { api, manifest, budget }: Scope,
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
