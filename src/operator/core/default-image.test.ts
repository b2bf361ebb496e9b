import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JsonObject } from '../../cluster/text/json.ts'
import { chooseImage, DEFAULT_IMAGE, type ImageChoice, type ImageFacts, ImageTurns } from './default-image.ts'
import { parseManifest } from './manifest/parse-manifest.ts'
import { statefulSet } from './objects/stateful-set.ts'
import { DEFAULT_SETTINGS } from './settings.ts'

const HOUR_MS = 3_600_000
const RUNNING = { PostgresClusterStatus: 'Running', phase: 'Healthy', majorVersion: '17' } as const
const FAILED = { ...RUNNING, PostgresClusterStatus: 'UpdateFailed', phase: 'Degraded' } as const
const LATER = { maintenanceWindows: ['02:00-03:00'] }
const settings = { ...DEFAULT_SETTINGS, docker_image: 'new' }

/** Chooses the image for a cluster whose StatefulSet an earlier release has made with the image `old`. */
function choice(more: JsonObject, changes: Partial<ImageFacts> = {}, turns = new ImageTurns(8)): ImageChoice {
  const spec = { numberOfInstances: 2, postgresql: { version: '17' }, volume: { size: '1Gi' }, ...more }
  const read = parseManifest({ metadata: { name: 'shop' }, spec })
  assert.ok(read.kind === 'manifest')
  const { manifest } = read
  const set = statefulSet(
    manifest,
    { ...DEFAULT_SETTINGS, docker_image: 'old' },
    { replicas: 2, firstConfiguration: '' },
  )
  return chooseImage({ manifest, settings, set, status: RUNNING, nowMs: 25 * HOUR_MS, ...changes }, turns)
}

test('a new default image waits for the maintenance window, even if only the poolers use the default image', () => {
  const delay = { text: 'the image new follows in the next maintenance window', againMs: HOUR_MS }
  assert.deepEqual(choice(LATER), { image: 'old', delay })
  assert.deepEqual(choice(LATER, { nowMs: 26 * HOUR_MS }), { image: 'new' })
  const set = { metadata: { annotations: { [DEFAULT_IMAGE]: 'old' } } }
  assert.equal(choice({ ...LATER, dockerImage: 'own', enableConnectionPooler: true }, { set }).image, 'old')
  for (const status of [
    { ...FAILED, PostgresClusterStatus: 'SyncFailed' },
    { ...FAILED, phase: 'Healthy' },
  ] as const)
    assert.equal(choice(LATER, { status }).image, 'old')
})

test('a new default image does not wait if it replaces no pod, may repair a failed change, or is part of an adoption or a major upgrade', () => {
  const foreign: JsonObject = { spec: { template: { spec: { containers: [{ image: 'spilo' }] } } } }
  for (const [spec, changes] of [
    [{ numberOfInstances: 0 }, {}],
    [{}, { settings: { ...settings, enable_lazy_spilo_upgrade: true } }],
    [{}, { status: FAILED }],
    [{}, { set: null }],
    [{}, { set: foreign }],
    [{ postgresql: { version: '18' } }, {}],
  ] as const)
    assert.deepEqual(choice({ ...LATER, ...spec }, changes), { image: 'new' })
})

test('one cluster gets a new default image first, and several follow only after its success', () => {
  const turns = new ImageTurns(2)
  const going = (nowMs: number, ...uids: string[]): string =>
    uids.filter((uid) => turns.take(uid, nowMs) === 0).join('')
  assert.equal(going(0, 'a', 'b', 'c', 'd'), 'a')
  turns.recordStatus('a', FAILED, HOUR_MS)
  assert.equal(going(HOUR_MS, 'b', 'c', 'd'), '')
  turns.recordStatus('a', RUNNING, HOUR_MS)
  assert.equal(going(HOUR_MS, 'b', 'c', 'd'), 'bc')
  // `b` and `c` have not finished updating after an hour, for reasons other than the image. They stop blocking `d`, which may now update too.
  turns.recordStatus('b', { ...FAILED, phase: 'Healthy' }, 2 * HOUR_MS)
  assert.equal(going(2 * HOUR_MS, 'b', 'c', 'd'), 'bcd')
})
