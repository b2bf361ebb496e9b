import assert from 'node:assert/strict'
import { test } from 'node:test'
import { listAt, mapAt, textAt } from '../../../test/support/json-paths.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import { budgetOf } from '../../ports/clock.ts'
import { systemClock } from '../../system/clock.ts'
import { absent, type KubernetesApi, succeeded } from '../api.ts'
import { asKind } from '../core/kubernetes.ts'
import type { Manifest } from '../core/manifest/manifest.ts'
import { parseManifest } from '../core/manifest/parse-manifest.ts'
import { repositorySecretOf } from '../core/names.ts'
import { statefulSet } from '../core/objects/stateful-set.ts'
import { originSecretOf } from '../core/origin/clone.ts'
import { DEFAULT_SETTINGS as settings } from '../core/settings.ts'
import type { DcsConfigObject } from '../store.ts'
import { prepareOrigin } from './origin.ts'
import { readData, readRepositoryVariables, writeSecret } from './variables.ts'

const NOON = '2030-05-01T12:00:00Z'
const FROM_BACKUP = { clone: { backup: 'last' } }

function manifestOf(name: string, path: string, more: JsonObject = {}): Manifest {
  const backup = { s3: { bucket: 'b', region: 'eu-central-1' }, path }
  const spec = { numberOfInstances: 2, postgresql: { version: '17' }, volume: { size: '1Gi' }, backup, ...more }
  const parsed = parseManifest({ metadata: { name, namespace: 'a' }, spec })
  assert.ok(parsed.kind === 'manifest', JSON.stringify(parsed))
  return parsed.manifest
}

/**
 * Sets up a namespace in which only a Backup is left of the deleted cluster `shop`, whose `spec.backup.path` was `own`.
 * @returns a function that reconciles a new manifest, and returns the value that its pods get for the environment variable `variable`
 */
async function afterDeletion(
  variable = 'BACKUP_TAKE_OVER',
): Promise<(manifest: Manifest, now?: string, isEndSeen?: boolean) => Promise<string | undefined>> {
  const objects = new Map<string, JsonObject>([['last', { status: { phase: 'Completed', label: 'F' } }]])
  const api: Pick<KubernetesApi, 'get' | 'apply'> = {
    async get({ kind, name }) {
      const object = objects.get(name)
      return object ? succeeded(asKind(kind, object)) : absent({ kind, name })
    },
    async apply(object) {
      objects.set(textAt(object, 'metadata', 'name'), object)
      return succeeded(object)
    },
  }
  const budget = budgetOf(systemClock, 60_000, new AbortController().signal)
  const scope = { api: api as KubernetesApi, namespace: 'a', budget }
  const set = statefulSet(manifestOf('shop', 'own'), settings, { replicas: 2, firstConfiguration: '' })
  await writeSecret(
    scope,
    { name: repositorySecretOf('last') },
    await readRepositoryVariables(scope, mapAt(set, 'spec', 'template')),
  )
  const [container] = listAt(set, 'spec', 'template', 'spec', 'containers')
  const env = [...listAt(container, 'env'), { name: 'AWS_STS_REGIONAL_ENDPOINTS', value: 'regional' }]
  const pod: JsonObject = { spec: { containers: [{ env }] } }
  return async (manifest, now = NOON, isEndSeen = false) => {
    const ended = isEndSeen ? { backup: 'F', timeline: 3, pod } : null
    const clock = { ...systemClock, wallMs: () => Date.parse(now) }
    assert.equal(
      await prepareOrigin({ ...scope, clock, manifest, settings }, { systemIdentifier: '' } as DcsConfigObject, ended),
      null,
    )
    return (await readData(scope, 'Secret', originSecretOf(manifest.name)))[variable]
  }
}

test('a cluster that is restored from its own Backup gets BACKUP_TAKE_OVER, the time for taking over the repository, and later reconciles keep that time', async () => {
  const reconcile = await afterDeletion()
  for (const now of [NOON, '2030-05-01T15:00:00Z'])
    assert.equal(await reconcile(manifestOf('shop', 'own', FROM_BACKUP), now), '2030-05-01T12:01:30.000Z')
})

test('a clone with another name, another repository or no Backup takes over no backup repository', async () => {
  const reconcile = await afterDeletion()
  assert.equal(await reconcile(manifestOf('drill', 'own', FROM_BACKUP)), undefined)
  assert.equal(await reconcile(manifestOf('shop', 'production', FROM_BACKUP)), undefined)
  assert.equal(await reconcile(manifestOf('shop', 'own', { clone: { cluster: 'shop', timestamp: NOON } })), undefined)
})

test('a clone gets BACKUP_ENDED_WRITER only if the operator saw the deleted cluster of the same name stop, and both have the same backup repository', async () => {
  const reconcile = await afterDeletion('BACKUP_ENDED_WRITER')
  const clone = { clone: { cluster: 'shop', timestamp: NOON } }
  assert.equal(await reconcile(manifestOf('shop', 'own', clone)), undefined)
  assert.equal(await reconcile(manifestOf('shop', 'production', clone), NOON, true), undefined)
  assert.equal(await reconcile(manifestOf('shop', 'own', clone), NOON, true), '3 F')
  assert.equal(await reconcile(manifestOf('shop', 'own', clone)), '3 F', 'it stays while the first pod starts')
})
