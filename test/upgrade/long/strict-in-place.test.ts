import assert from 'node:assert/strict'
import { readyForUpgrade } from '../../harness/upgrade/scene.ts'
import { ends, LIMIT_MS, stories } from '../scene.ts'

const told = stories({
  members: ['db1', 'db2', 'db3'],
  dcs: { synchronous_mode: true, synchronous_mode_strict: true },
})

told('an upgrade that copies a replica keeps strict mode in force, and so does its rollback', async (scene) => {
  const { cluster, newer, clients } = scene
  await readyForUpgrade(cluster)
  for (const command of [() => newer.inPlace(), () => newer.upgrade('back', '--force')]) {
    await ends(command(), 0, /synchronous_mode_strict stays in force[^]*Success/)
    await clients.goOn(LIMIT_MS)
    const leader = await cluster.leader()
    assert.doesNotMatch((await leader?.rest('GET', '/config'))?.text ?? assert.fail(), /strict_mode_suspended/)
    for (const member of cluster.members) assert.doesNotMatch(member.logSince(), /strict is in force again/)
  }
})
