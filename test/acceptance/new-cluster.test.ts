import assert from 'node:assert/strict'
import { existsSync, writeFileSync } from 'node:fs'
import { Socket } from 'node:net'
import { join } from 'node:path'
import { after, before } from 'node:test'
import pg from 'pg'
import { Cluster } from '../harness/cluster.ts'
import type { ConfigDocument, Member } from '../harness/member.ts'
import { until } from '../harness/wait.ts'
import { story } from '../support/story.ts'

const LIMIT_MS = 120_000
/** Still loopback, but not an address of the member. */
const OTHER_HOST = '127.0.0.9'

let cluster: Cluster

before(async () => {
  const timing = { ttl: 20, loopWait: 1, retryTimeout: 8 }
  cluster = await Cluster.create({ checkout: process.cwd(), scope: 'new', members: ['n1'], timing, purpose: 'new' })
})

after(() => cluster?.destroy())

async function logInFromOtherHost({ server }: Member): Promise<string> {
  const socket = new Socket()
  const connect = socket.connect.bind(socket)
  Object.assign(socket, { connect: (port: number, host: string) => connect({ port, host, localAddress: OTHER_HOST }) })
  const client = new pg.Client({ ...server, database: 'postgres', stream: () => socket })
  try {
    await client.connect()
    await client.end()
    return 'admitted'
  } catch (error) {
    socket.destroy()
    return String(error)
  }
}

story(
  'until a new cluster has the lock it rejects the superuser from other hosts, while post_bootstrap logs in as any role',
  () => cluster,
  async () => {
    const member = cluster.member('n1')
    const script = join(cluster.folder, 'post-bootstrap')
    const [waits, goOn] = [join(cluster.folder, 'waits'), join(cluster.folder, 'go-on')]
    const psql = join(cluster.programs.postgresBin, 'psql')
    const steps = [
      '#!/bin/sh -e',
      `${psql} -X "$1" -c "CREATE ROLE app LOGIN PASSWORD 'app'"`,
      `PGPASSWORD=app ${psql} -X "$1 user=app" -c 'SELECT 1'`,
      `touch ${waits}`,
      `until [ -e ${goOn} ]; do sleep 0.1; done`,
    ]
    writeFileSync(script, steps.join('\n'), { mode: 0o755 })
    Object.assign(member.config['bootstrap'] as ConfigDocument, { post_bootstrap: script })
    const postgresql = member.config['postgresql'] as { pg_hba: string[] }
    postgresql.pg_hba.push(`host all all ${OTHER_HOST}/32 md5`)
    await member.start()
    await until('post_bootstrap has logged in', LIMIT_MS, () => existsSync(waits))
    assert.match(await logInFromOtherHost(member), /pg_hba\.conf rejects connection for host "127\.0\.0\.9"/)

    writeFileSync(goOn, '')
    await cluster.writable(LIMIT_MS)
    await until('the other host is admitted', LIMIT_MS, async () => (await logInFromOtherHost(member)) === 'admitted')
  },
)
