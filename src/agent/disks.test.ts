import assert from 'node:assert/strict'
import { test } from 'node:test'
import { inodeLack } from './disks.ts'

test('a lack of inodes is reported only by a file system that has a limit', () => {
  assert.equal(inodeLack({ files: 65_536, ffree: 0 }), 'has no free inodes')
  assert.equal(inodeLack({ files: 65_536, ffree: 1000 }), 'has few inodes left')
  assert.equal(inodeLack({ files: 65_536, ffree: 2000 }), null)
  assert.equal(inodeLack({ files: 0, ffree: 0 }), null)
})
