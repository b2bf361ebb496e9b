import assert from 'node:assert/strict'
import { test } from 'node:test'
import { OwnedObjects } from './owned-objects.ts'

test('edits and deletions are reported, even a deletion between two watches, but an object that is listed again unchanged is not', () => {
  const told: string[] = []
  const objects = new OwnedObjects('Secret', 'cluster-name', ({ owner, name }) => told.push(`${owner} ${name}`))
  const secret = (name: string, resourceVersion: string) => ({
    metadata: { namespace: 'a', name, resourceVersion, labels: { 'cluster-name': 'shop' } },
  })
  for (const name of ['x', 'y', 'z', 'x']) objects.onEvent(secret(name, '1'), false)
  assert.equal(told.length, 0)
  objects.onEvent(secret('x', '2'), false)
  objects.onEvent(secret('y', '2'), true)
  objects.detectDeletions([secret('x', '2')])
  assert.deepEqual(told, ['shop x', 'shop y', 'shop z'])
})
