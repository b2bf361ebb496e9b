import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { LogBook } from '../../../test/support/real.ts'
import { systemClock } from '../../system/clock.ts'
import type { SqlConnection } from './sql.ts'
import { TimelineSession } from './timeline-session.ts'

const never = new AbortController().signal

function standby() {
  const server = { timeline: 3, logins: 0, open: 0, isKeptOneBroken: false, letTimePass: (): void => {} }
  const connection = (): SqlConnection => {
    let isOpen = false
    const query: SqlConnection['query'] = async () => {
      if (isOpen && server.isKeptOneBroken) return { kind: 'unreachable', reason: 'connection reset' }
      if (!isOpen) Object.assign(server, { logins: server.logins + 1, open: server.open + 1 })
      isOpen = true
      return { kind: 'rows', rows: [{ timeline: server.timeline }] }
    }
    const close = (): void => {
      if (isOpen) server.open -= 1
      isOpen = false
    }
    return { query, close } as SqlConnection
  }
  const sleep = (): Promise<void> => new Promise((resolve) => (server.letTimePass = resolve))
  const clock = { ...systemClock, sleep }
  const session = new TimelineSession(
    { clock, connector: { connection }, log: new LogBook() },
    { replication: () => ({}), superuser: () => ({}) },
  )
  return { server, identify: (mayKeep = true) => session.identify(() => mayKeep, never) }
}

test('timeline queries in quick succession share one login, and each gets a fresh answer', async () => {
  const { server, identify } = standby()
  assert.equal(await identify(), 3)
  server.timeline = 4
  assert.equal(await identify(), 4)
  assert.deepEqual([server.logins, server.open], [1, 1])
  server.letTimePass()
  await setImmediate()
  assert.equal(server.open, 0)
})

test('if the connection kept from the last timeline query is broken, a new one is opened, and closed again if the caller forbids keeping it', async () => {
  const { server, identify } = standby()
  await identify()
  server.isKeptOneBroken = true
  assert.equal(await identify(false), 3)
  assert.deepEqual([server.logins, server.open], [2, 0])
})
