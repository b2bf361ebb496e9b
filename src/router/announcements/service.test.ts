import assert from 'node:assert/strict'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import type { HoldOutcome } from '../../cluster/reports/routing.ts'
import { systemClock } from '../../system/clock.ts'
import { holdClients } from './hold.ts'
import { announcementServer } from './service.ts'

const authorization = `Basic ${Buffer.from('router:weak').toString('base64')}`
const asked: string[] = []
const server = announcementServer([
  {
    scope: 'orders',
    authorization,
    announce: async (member): Promise<HoldOutcome | null> => {
      asked.push(member)
      return member === 'db1' ? 'held' : null
    },
  },
])
let url = ''
let folder = ''

before(async () => {
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  folder = await mkdtemp(join(tmpdir(), 'hold-'))
})
after(async () => {
  server.close()
  await rm(folder, { recursive: true })
})

async function hold(configuration: string): Promise<string> {
  const file = join(folder, 'patroni.yml')
  await writeFile(file, configuration)
  const lines: string[] = []
  await holdClients(file, [url], { clock: systemClock, say: (line) => lines.push(line.replace(`${url}: `, '')) })
  return lines.join()
}

const USERS =
  'restapi: {authentication: {username: admin, password: strong}, routers: {username: router, password: weak}}'

test('the before_stop script asks the router to hold clients, and prints whether they now wait or are not routed to this member', async () => {
  assert.equal(await hold(`{scope: orders, name: db1, ${USERS}}`), 'clients wait')
  assert.equal(await hold(`{scope: orders, name: db2, ${USERS}}`), 'clients are not led to db2')
  assert.deepEqual(asked, ['db1', 'db2'])
})

test('the before_stop script reports missing credentials, an unknown cluster or an invalid configuration in one line, and does not throw', async () => {
  assert.equal(await hold('{scope: orders, name: db1}'), 'not authenticated')
  assert.equal(await hold(`{scope: other, name: db1, ${USERS}}`), 'no clients of other are led here')
  assert.match(await hold('{'), /no "scope" and "name"/)
})

test('an unknown path or method gets 404, and an invalid body gets 400', async () => {
  for (const [method, path, body, status] of [
    ['GET', '/hold', undefined, 404],
    ['POST', '/', '{}', 404],
    ['POST', '/hold', '[]', 400],
    ['POST', '/hold', '{"scope": "orders", "member": "db1", "limit_ms": 1e9}', 400],
  ] as const) {
    const answer = await fetch(`${url}${path}`, { method, ...(body === undefined ? {} : { body }) })
    assert.equal(answer.status, status, `${method} ${path} ${body}`)
    await answer.text()
  }
})
