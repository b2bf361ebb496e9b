import assert from 'node:assert/strict'
import { EventEmitter } from 'node:events'
import type { Socket } from 'node:net'
import { test } from 'node:test'
import { UnauthenticatedSockets } from './unauthenticated.ts'

function socketFrom(remoteAddress: string, remotePort: number): Socket {
  const socket = Object.assign(new EventEmitter(), { remoteAddress, remotePort, destroyed: false })
  return Object.assign(socket, { destroy: () => void (socket.destroyed = true) }) as unknown as Socket
}

test('at the limit of unauthenticated connections, a new one is accepted, the address with the most loses its oldest, and authenticated ones stay open', () => {
  const strangers = new UnauthenticatedSockets({ all: 5, ofOneAddress: 3 })
  const sockets = ['evil', 'evil', 'member', 'evil', 'evil', 'other', 'another', 'last'].map(socketFrom)
  for (const socket of sockets) {
    strangers.admit(socket)
    if (socket.remoteAddress === 'member') strangers.forget(socket)
  }
  const lost = sockets.flatMap(({ destroyed }, i) => (destroyed ? [i] : []))
  assert.deepEqual(lost, [0, 1])
})
