// Follows docs/monitoring.md#send-a-message-on-a-failover, with a webhook on loopback.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { hostname } from 'node:os'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import { after, before } from 'node:test'
import { Cluster } from '../../harness/cluster.ts'
import { ctl } from '../../harness/ctl.ts'
import { until } from '../../harness/wait.ts'
import { adapted, stepOf } from '../../installation/documents.ts'
import { loseLeader } from '../../support/lost-host.ts'
import { story } from '../../support/story.ts'

const PAGE = ['docs/monitoring.md', '## Send a message on a failover'] as const
const LIMIT_MS = 90_000

let cluster: Cluster
const requests: unknown[] = []
/** The webhook is unavailable for the first request. */
const webhook = createServer((request, response) => {
  void json(request).then((body) => {
    requests.push([request.method, request.url, request.headers['content-type'], body])
    response.writeHead(requests.length === 1 ? 503 : 200).end()
  })
})

before(async () => {
  await once(webhook.listen(0, '127.0.0.1'), 'listening')
  cluster = await Cluster.create({
    checkout: process.cwd(),
    store: 'raft',
    scope: 'orders',
    members: ['n1', 'n2', 'n3'],
    timing: { ttl: 20, loopWait: 2, retryTimeout: 5 },
    purpose: 'message',
  })
  await cluster.bootstrap(LIMIT_MS)
})

after(async () => {
  webhook.close()
  await cluster?.destroy()
})

async function followManual(): Promise<void> {
  const [script = '', command = ''] = stepOf(...PAGE)
  const [address = ''] = stepOf(...PAGE, 'ini')
  const [scriptFile, addressFile] = [join(cluster.folder, 'notify-failover'), join(cluster.folder, 'webhook')]
  const { port } = webhook.address() as AddressInfo
  writeFileSync(addressFile, `${adapted(address, 'https://chat.example.com', `http://127.0.0.1:${port}`)}noproxy = *\n`)
  writeFileSync(scriptFile, adapted(script, '/etc/matriarch/webhook', addressFile), { mode: 0o755 })
  const [, ...args] = adapted(command, '/usr/local/bin/notify-failover', scriptFile).trim().split(' ')
  const { code, stderr } = await ctl(cluster, args)
  assert.equal(code, 0, stderr)
}

story(
  'a failover sends one message, which is repeated while the webhook fails, and the return of the old primary sends none',
  () => cluster,
  async () => {
    await followManual()
    const old = await cluster.healthy(LIMIT_MS)
    await loseLeader(cluster, old)
    await cluster.writable(LIMIT_MS, { otherThan: old })
    await until('the webhook has accepted a message', LIMIT_MS, async () => requests.length >= 2)
    await old.start()
    await cluster.healthy(LIMIT_MS)
    const message = ['POST', '/hooks/TOKEN', 'application/json', { text: `orders: ${hostname()} is the new primary` }]
    assert.deepEqual(requests, [message, message])
  },
)
