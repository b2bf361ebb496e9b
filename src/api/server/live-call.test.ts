import assert from 'node:assert/strict'
import { EventEmitter } from 'node:events'
import { test } from 'node:test'
import type { MemberStatus } from '../../ports/control.ts'
import { TRUSTED } from '../testing/ask.ts'
import { LiveCall } from './live-call.ts'
import type { Service } from './service.ts'

function callOn(destroyed: boolean) {
  const requestAborts = new Set<AbortController>()
  const wire = Object.assign(new EventEmitter(), { destroyed })
  const { signal } = new LiveCall({ requestAborts } as Service, {} as MemberStatus, wire, TRUSTED)
  return { signal, requestAborts, wire }
}

test('a waiting request is registered, so that a stop of the server can abort it, and is aborted and unregistered when its client disconnects', () => {
  const { signal, requestAborts, wire } = callOn(false)
  assert.deepEqual([signal.aborted, requestAborts.size], [false, 1])
  wire.emit('close')
  assert.deepEqual([signal.aborted, requestAborts.size], [true, 0])
})

test('a request whose client has already disconnected is aborted at once, and is not registered with the server as waiting', () => {
  const { signal, requestAborts } = callOn(true)
  assert.deepEqual([signal.aborted, requestAborts.size], [true, 0])
})
