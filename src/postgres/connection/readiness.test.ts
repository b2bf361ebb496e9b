import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { InstanceState } from '../../cluster/instance.ts'
import type { PostmasterFile } from '../processes/postmaster-file.ts'
import { isNotAcceptingYet, readFirstMessage } from './readiness.ts'

function errorMessage(sqlState: string): Buffer {
  const fields = Buffer.from(`SFATAL\0C${sqlState}\0Mthe database system is starting up\0\0`)
  const head = Buffer.alloc(5)
  head.write('E')
  head.writeInt32BE(4 + fields.length, 1)
  return Buffer.concat([head, fields])
}

test('a server whose first message is an authentication message counts as accepting connections', () => {
  assert.equal(readFirstMessage(Buffer.from([0x52, 0, 0, 0, 8, 0, 0, 0, 0])), 'accepting')
})

test('a server counts as rejecting connections if it answers "cannot connect now", and as accepting them after any other error', () => {
  assert.equal(readFirstMessage(errorMessage('57P03')), 'rejecting')
  assert.equal(readFirstMessage(errorMessage('53300')), 'accepting')
  assert.equal(readFirstMessage(errorMessage('28000')), 'accepting')
})

test('an incomplete first message gives no result yet, and bytes of another protocol count as no response', () => {
  const whole = errorMessage('57P03')
  for (let n = 0; n < whole.length; n++) assert.equal(readFirstMessage(whole.subarray(0, n)), null)
  assert.equal(readFirstMessage(Buffer.from('HTTP/1.1 400')), 'no-response')
})

const notThere = (status: string | null, state: InstanceState): boolean =>
  isNotAcceptingYet(status === null ? null : ({ status } as PostmasterFile), state)

test('the agent does not connect to a starting server that has not yet written postmaster.pid', () => {
  assert.equal(notThere(null, 'starting'), true)
  assert.equal(notThere(null, 'running'), false)
})

test('the agent does not connect to a server whose postmaster.pid says that it is not ready', () => {
  for (const status of ['starting', 'standby', '']) assert.equal(notThere(status, 'starting'), true, status)
  assert.equal(notThere('ready', 'starting'), false)
})
