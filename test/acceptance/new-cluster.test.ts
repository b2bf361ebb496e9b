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
/** The address from which a test client connects as if from another host: a loopback address that the member does not use. */
const OTHER_HOST = '127.0.0.9'

let cluster: Cluster

before(async () => {
  const timing = { ttl: 20, loopWait: 1, retryTimeout: 8 }
  cluster = await Cluster.create({ checkout: process.cwd(), scope: 'new', members: ['n1'], timing, purpose: 'new' })
})

after(() => cluster?.destroy())

async function commitFromOtherHost({ server }: Member): Promise<string> {
  const socket = new Socket()
  const connect = socket.connect.bind(socket)
  Object.assign(socket, { connect: (port: number, host: string) => connect({ port, host, localAddress: OTHER_HOST }) })
  const client = new pg.Client({ ...server, database: 'postgres', stream: () => socket })
  try {
    await client.connect()
    await client.query('CREATE TABLE orders ()')
    await client.end()
    return 'acknowledged'
  } catch (error) {
    socket.destroy()
    return String(error)
  }
}

story(
  'until a new cluster has the lock commits from other hosts wait, whereas the post_bootstrap script can commit, even if it unsets PGOPTIONS',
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
      `env -u PGOPTIONS ${psql} -X "$1" -c 'CREATE TABLE migrations ()'`,
    ]
    writeFileSync(script, steps.join('\n'), { mode: 0o755 })
    Object.assign(member.config['bootstrap'] as ConfigDocument, { post_bootstrap: script })
    const postgresql = member.config['postgresql'] as { pg_hba: string[] }
    postgresql.pg_hba.push(`host all all ${OTHER_HOST}/32 md5`)
    await member.start()
    await until('post_bootstrap has logged in', LIMIT_MS, () => existsSync(waits))
    const commit = commitFromOtherHost(member)
    const waiting = "SELECT FROM pg_stat_activity WHERE wait_event = 'SyncRep'"
    await until('the commit waits', LIMIT_MS, async () => (await member.sql(waiting)).length === 1)

    writeFileSync(goOn, '')
    const first = await until(
      'the lock',
      LIMIT_MS,
      async () => (await member.rest('GET', '/leader'))?.status === 200 && member.rest('GET', '/'),
    )
    assert.equal(first.status, 200)
    assert.match(first.text, /"state": ?"running"/)
    assert.equal(await commit, 'acknowledged')
  },
)
