import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { test } from 'node:test'
import { budgetOf } from '../ports/clock.ts'
import type { Log } from '../ports/log.ts'
import { systemClock as clock } from '../system/clock.ts'
import { Connection } from './connection.ts'
import type { ApiServer } from './credentials.ts'

test('if bypass_api_service is set but RBAC does not permit it, requests go through the kubernetes Service, and no warning is logged', async (t) => {
  const server = createServer((_request, response) => response.writeHead(403).end()).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const levels: string[] = []
  const log = { info: () => levels.push('info'), warning: () => levels.push('warning') } as unknown as Log
  const read = () => ({ url, authorization: null, tls: {} }) as ApiServer
  const connection = new Connection({ clock, log, userAgent: 'test', read, bypass: true, closing: t.signal })
  t.after(() => {
    connection.close()
    server.close()
  })
  for (let round = 0; round < 2; round++) {
    const access = await connection.access(budgetOf(clock, 30_000, t.signal))
    assert.deepEqual(typeof access === 'string' ? access : access.endpoints, [url])
    connection.invalidateCredentials()
  }
  assert.deepEqual(levels, ['info'])
})
