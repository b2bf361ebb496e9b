import assert from 'node:assert/strict'
import { Client } from 'pg'
import { companionsBin } from '../../scripts/provision/companions.ts'
import { startOperatorLab } from '../harness/operator/operator-lab.ts'
import { behaviour, create, eventually, field, place, run, useOperator } from './installation.ts'

const CONFIGURATION = `[databases]
postgres = host=/run/postgresql user=postgres
[pgbouncer]
listen_addr = *
listen_port = 6432
unix_socket_dir =
auth_type = any
pool_mode = transaction
`

useOperator({
  start: () => {
    const link = `\nln -s ${companionsBin('sid')}/pgbouncer /usr/local/sbin/\n`
    // With this grace period no SIGKILL comes, so the container must end by itself.
    return startOperatorLab({ pod_terminate_grace_period: '1h' }, (image) => ({ ...image, setUp: image.setUp + link }))
  },
})

behaviour(
  "a member's container that runs PgBouncer 1.23 or later exits cleanly when its pod is deleted, although a client stays connected",
  async () => {
    await (await create('shop', { env: [{ name: 'PGBOUNCER_CONFIGURATION', value: CONFIGURATION }] })).settled()
    const container = place.lab.container('shop-0')
    const version = await container.run(['pgbouncer', '--version'], 30_000)
    assert(Number(/ 1\.(\d+)/.exec(version ?? '')?.[1]) >= 23, String(version))
    const host = await field('pod/shop-0', '.status.podIP')
    const client = new Client({ host, port: 6432, user: 'postgres', database: 'postgres', ssl: false })
    client.on('error', () => {})
    await client.connect()
    await client.query('SELECT')
    await run('delete pod shop-0 --wait=false')
    await eventually('the container has ended', async () => container.exit !== null)
    await client.end()
    assert.equal(container.exit?.code, 0)
  },
)
