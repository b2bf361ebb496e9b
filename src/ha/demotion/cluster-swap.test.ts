import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JsonObject } from '../../cluster/text/json.ts'
import { lsn } from '../../cluster/wal/lsn.ts'
import { permissionToLaunch } from '../recovery/start.ts'
import { Scene } from '../testing/scene.ts'

const SWAP = { id: '1', role: 'source', phase: 'demoted', peer: 'west' }
const DEMOTED = { standby_cluster: { host: 'far' }, cluster_swap: SWAP }

/** @returns what the primary writes into `cluster_swap` while it is demoted */
async function published(s: Scene): Promise<readonly unknown[]> {
  const sections: unknown[] = []
  Object.assign(s.ha.dcs, {
    writeConfig: async (document: JsonObject) => {
      sections.push(document['cluster_swap'])
      s.config(document)
      return { kind: 'done', value: undefined }
    },
  })
  await s.cycle()
  for (let i = 0; i < 500; i++) await Promise.resolve()
  assert.ok(s.did('stop fast'))
  return sections
}

test('a primary that is demoted by a swap publishes its shutdown checkpoint, and keeps the lock although a replica has all WAL', async () => {
  const s = new Scene()
    .primary()
    .config(DEMOTED)
    .peer('b', { lsn: lsn(1120) })
  assert.deepEqual(await published(s), [{ ...SWAP, leader: 'a', shutdown_lsn: 1000, timeline: 1 }])
  assert.ok(!s.did('release'))
})

test('in a swap, a primary that does not hold the lock publishes no shutdown checkpoint', async () => {
  assert.deepEqual(await published(new Scene().primary().config(DEMOTED).leader('b')), [])
})

test('a stopped primary of the cluster that a swap has demoted is started as the standby leader, not as a primary', async () => {
  const s = new Scene().primary().config(DEMOTED)
  s.server.alive = false
  s.server.clusterState = 'shut down'
  assert.equal((await s.cycle()).rule, 'start-standby-leader-with-lock')
  s.server.recoverySignal = false
  assert.equal(await permissionToLaunch(s.ha), null)
})

test('in a swap, the lock holder of the new primary cluster is promoted only once its WAL includes the shutdown checkpoint of the demoted cluster', async () => {
  const ruleAt = async (position: number): Promise<string> => {
    const cluster_swap = { id: '1', role: 'target', phase: 'promoted', peer: 'east', shutdown_lsn: 1000, timeline: 1 }
    const s = new Scene().config({ cluster_swap }).leader(null)
    s.server.lsn = position
    return (await s.cycle()).rule
  }
  assert.equal(await ruleAt(1000), 'lock-released-swap')
  assert.equal(await ruleAt(1120), 'promote-by-acquiring')
})
