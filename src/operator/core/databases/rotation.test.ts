import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { RotationWay } from '../manifest/manifest.ts'
import { DEFAULT_SETTINGS } from '../settings.ts'
import { isLoginOf, rotationOf } from './rotation.ts'

const at = (way: RotationWay, nextRotation: string) =>
  rotationOf({ user: 'app', way, secret: { nextRotation } }, DEFAULT_SETTINGS, Date.parse('2030-01-01'))
const nextRotation = '2030-04-01T00:00:00.000Z'

test('a password without a rotation date gets such a date, and is not changed before it', () => {
  assert.deepEqual(at('new login', ''), { nextRotation })
  assert.equal(at('new login', '2030-01-02T00:00:00Z'), null)
})

test('a password that is due for rotation gets a new login role, changes in place, or stays, as the manifest says', () => {
  const due = '2029-12-31T00:00:00Z'
  assert.deepEqual(at('new login', due), { nextRotation, username: 'app300101' })
  assert.deepEqual(at('in place', due), { nextRotation, username: 'app' })
  assert.equal(at('never', due), null)
})

test("only a role named after a user plus a six-digit date is recognized as a login role from that user's password rotation", () => {
  assert.deepEqual(
    ['app300101', 'postgres', "app300101'"].map((login) => isLoginOf('app', login)),
    [true, false, false],
  )
})
