import assert from 'node:assert/strict'
import { join } from 'node:path'
import { ends, LIMIT_MS, majorOf, NEWER, nothingIsLost, stories } from '../scene.ts'

const told = stories({ members: ['db1', 'db2'], layout: 'debian' })

told(
  "an in-place upgrade and its rollback work when PostgreSQL's configuration files are in config_dir, outside the data directory",
  async (scene) => {
    const { cluster, newer } = scene
    const leader = cluster.member('db1')
    await ends(newer.inPlace(), 0, /db2 keeps the data of PostgreSQL/)
    assert.equal(await majorOf(leader), NEWER.major)
    assert.deepEqual(await leader.sql('SHOW config_file'), [{ config_file: join(leader.configDir, 'postgresql.conf') }])
    await nothingIsLost(scene)
    await ends(newer.upgrade('back', '--force'), 0, /is back on/)
    assert.equal(await cluster.healthy(LIMIT_MS), cluster.member('db2'))
  },
)
