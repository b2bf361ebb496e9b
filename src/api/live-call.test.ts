import assert from 'node:assert/strict'
import { EventEmitter } from 'node:events'
import { test } from 'node:test'
import type { MemberStatus } from '../ports/control.ts'
import { LiveCall } from './live-call.ts'
import type { Service } from './service.ts'

function callOn(destroyed: boolean) {
  const waiting = new Set<AbortController>()
  const wire = Object.assign(new EventEmitter(), { destroyed })
  const { signal } = new LiveCall({ waiting } as Service, {} as MemberStatus, wire)
  return { signal, waiting, wire }
}

test('a call is kept as waiting until its client leaves', () => {
  const { signal, waiting, wire } = callOn(false)
  assert.deepEqual([signal.aborted, waiting.size], [false, 1])
  wire.emit('close')
  assert.deepEqual([signal.aborted, waiting.size], [true, 0])
})

test('a call whose client has left already is not kept', () => {
  const { signal, waiting } = callOn(true)
  assert.deepEqual([signal.aborted, waiting.size], [true, 0])
})
