import { randomInt } from 'node:crypto'
import type { JsonObject } from '../cluster/json.ts'
import type { Budget } from '../ports/clock.ts'
import type { KubernetesApi } from './api.ts'
import { textAt } from './core/fields.ts'
import type { Manifest } from './core/manifest/manifest.ts'
import { labelsOf, secretOf } from './core/names.ts'
import type { Settings } from './core/settings.ts'
import { rightsOf } from './core/steps/roles.ts'

const LETTERS = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789'
const LENGTH = 64

/**
 * The passwords of all who can log in, by user. Each has a Secret; one that is there already counts, so that a cluster can be made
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
  const users = [...manifest.spec.users].filter(([, flags]) => rightsOf(flags).includes('login')).map(([name]) => name)
  const known = new Map<string, string>()
  for (const user of new Set([...system, ...users])) {
    const reference = {
      apiVersion: 'v1',
      kind: 'Secret',
      namespace: manifest.namespace,
      name: secretOf(manifest, user, settings),
    }
    const found = await api.get(reference, budget)
    const outcome = found.kind === 'absent' ? await api.create(secret(manifest, settings, user), budget) : found
    if (outcome.kind !== 'done')
      return `Secret ${reference.name}: ${'reason' in outcome ? outcome.reason : 'it is not there'}`
    const password = Buffer.from(textAt(outcome.object, 'data', 'password'), 'base64').toString('utf8')
    if (password === '') return `Secret ${reference.name} has no password`
    known.set(user, password)
  }
  return known
}

function secret(manifest: Manifest, settings: Settings, user: string): JsonObject {
  return {
    apiVersion: 'v1',
    kind: 'Secret',
    metadata: {
      name: secretOf(manifest, user, settings),
      namespace: manifest.namespace,
      labels: labelsOf(manifest, settings),
    },
    type: 'Opaque',
    stringData: { username: user, password: newPassword() },
  }
}

function newPassword(): string {
  return Array.from({ length: LENGTH }, () => LETTERS[randomInt(LETTERS.length)]).join('')
}
