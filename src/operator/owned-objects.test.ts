import assert from 'node:assert/strict'
import { test } from 'node:test'
import { OwnedObjects } from './owned-objects.ts'

test('an edit and a deletion are noticed, also between two watches; a list of known objects is no change', () => {
  const told: string[] = []
  const objects = new OwnedObjects('Secret', 'cluster-name', ({ cluster, name }) => told.push(`${cluster} ${name}`))
  const secret = (name: string, resourceVersion: string) => ({
    metadata: { namespace: 'a', name, resourceVersion, labels: { 'cluster-name': 'shop' } },
  })
  for (const name of ['x', 'y', 'z', 'x']) objects.notice(secret(name, '1'), false)
  assert.equal(told.length, 0)
  objects.notice(secret('x', '2'), false)
  objects.notice(secret('y', '2'), true)
  objects.noticeAbsent([secret('x', '2')])
  assert.deepEqual(told, ['shop x', 'shop y', 'shop z'])
})
