import assert from 'node:assert/strict'
import { test } from 'node:test'
import { mapAt, valueAt } from '../../../../test/support/json-paths.ts'
import type { JsonObject } from '../../../cluster/text/json.ts'
import { parseManifest } from '../manifest/parse-manifest.ts'
import { DEFAULT_SETTINGS as settings } from '../settings.ts'
import { withNewestDefaults } from './defaults.ts'
import { spiloConfiguration } from './pod-environment.ts'
import { statefulSet } from './stateful-set.ts'

function template(more: JsonObject, before?: JsonObject): JsonObject {
  const spec = { numberOfInstances: 2, postgresql: { version: '17' }, volume: { size: '1Gi' }, ...more }
  const read = parseManifest({ metadata: { name: 'shop' }, spec })
  assert.ok(read.kind === 'manifest')
  const set = statefulSet(read.manifest, settings, { replicas: 2, firstConfiguration: '{}', before })
  return mapAt(withNewestDefaults(set, read.manifest, settings, before), 'spec', 'template')
}

const generation = (number: string): JsonObject => ({ podAnnotations: { 'operator.matriarch/defaults': number } })
const links = (pod: JsonObject): unknown => valueAt(pod, 'spec', 'enableServiceLinks')
const SIDECAR = { sidecars: [{ name: 'metrics', image: 'x' }] }

test('the pods of a new cluster get no environment variables for Services, and their template is the same in the next reconcile', () => {
  const first = template({})
  assert.equal(links(first), false)
  assert.deepEqual(template({}, first), first)
})

test('the pods keep the environment variables for Services if the manifest refers to such a variable or has a sidecar', () => {
  for (const value of ['http://$(MINIO_SERVICE_HOST)', '$(MINIO_SERVICE_PORT_API)', '$(MINIO_PORT_9000_TCP_ADDR)'])
    assert.equal(links(template({ env: [{ name: 'AWS_ENDPOINT', value }] })), undefined)
  assert.equal(links(template(SIDECAR)), undefined)
})

test("no container of a new cluster reads a password from a system user's own Secret, because the server may not have that password yet", () => {
  assert.doesNotMatch(JSON.stringify(template(SIDECAR)), /credentials\.postgresql/)
})

test("a pod template that was made with version 2 of the operator's defaults stays as it is until the manifest asks for the newest version", () => {
  const second = template(generation('2'))
  assert.equal(links(second), undefined)
  assert.doesNotMatch(JSON.stringify(second), /shop\.applied/)
  assert.deepEqual(template({}, second), second)
  assert.deepEqual(template(generation('4'), second), template({}))
})

const SITE = /"name":"PATRONI_SITE","valueFrom":[^}]*"spec.nodeName"/
const crossSite = (mode: string): JsonObject => ({ patroni: { dynamicConfig: { synchronous_cross_site: mode } } })
const REMOTE = crossSite('prefer_remote')

test("PATRONI_SITE is set to the pod's node only if the manifest has synchronous_cross_site: prefer_remote and does not set that variable itself", () => {
  assert.match(JSON.stringify(template(REMOTE)), SITE)
  assert.match(JSON.stringify(template(REMOTE, template({}))), SITE)
  const others = ['any', 'local_only', 'remote_only', 'prefer_local', 'balanced'].map(crossSite)
  const ownSite = { ...REMOTE, env: [{ name: 'PATRONI_SITE', value: 'east' }] }
  for (const spec of [{}, { patroni: { synchronous_mode: true } }, ownSite, ...others])
    assert.doesNotMatch(JSON.stringify(template(spec)), SITE)
})

test("pods made with an older version of the operator's defaults get no PATRONI_SITE under prefer_remote until the manifest asks for the newest version", () => {
  const third = template({ ...REMOTE, ...generation('3') })
  assert.doesNotMatch(JSON.stringify(third), SITE)
  assert.equal(links(third), false)
  assert.deepEqual(template(REMOTE, third), third)
  assert.match(JSON.stringify(template({ ...REMOTE, ...generation('4') }, third)), SITE)
})

test("under prefer_remote, pods made with an older version of the operator's defaults get PATRONI_SITE with a new image, unless the manifest pins that version", () => {
  const third = template({ ...REMOTE, ...generation('3') })
  assert.match(JSON.stringify(template({ ...REMOTE, dockerImage: 'next' }, third)), SITE)
  assert.doesNotMatch(JSON.stringify(template({ ...REMOTE, ...generation('3'), dockerImage: 'next' }, third)), SITE)
})

test('the operator does not set synchronous_cross_site for a new cluster whose manifest lacks it', () => {
  const spec = { numberOfInstances: 3, postgresql: { version: '17' }, volume: { size: '1Gi' } }
  const read = parseManifest({ metadata: { name: 'shop' }, spec })
  assert.ok(read.kind === 'manifest')
  assert.doesNotMatch(JSON.stringify(spiloConfiguration(read.manifest, settings)), /synchronous_cross_site/)
})
