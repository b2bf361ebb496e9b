import assert from 'node:assert/strict'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { readyForUpgrade } from '../../harness/upgrade/scene.ts'
import { until } from '../../harness/wait.ts'
import { addWalDisk, onWalDisk, walOf } from '../../support/wal-disks.ts'
import { ends, LIMIT_MS, majorOf, NEWER, nothingIsLost, stories } from '../scene.ts'

const told = stories({ members: ['db1', 'db2', 'db3'], dcs: { synchronous_mode: true } })

told(
  'after postgresql.wal_dir is set on the members of a running cluster, a reload and a restart move their WAL there, and no row is lost',
  async (scene) => {
    for (const member of scene.cluster.members.toReversed()) {
      addWalDisk(member)
      await member.rest('POST', '/reload')
      await until(`the WAL of ${member.name} is moved`, LIMIT_MS, async () => {
        const answer = await member.rest('POST', '/restart', {}, LIMIT_MS)
        return answer?.status === 200 && onWalDisk(member).length > 0
      })
      assert.deepEqual(onWalDisk(member), [walOf(member)])
      await readyForUpgrade(scene.cluster)
    }
    await nothingIsLost(scene)
  },
)

told(
  'an upgrade in place keeps the WAL of each member on its WAL disk, including that of the replica kept for a rollback',
  async (scene) => {
    const { cluster, newer } = scene
    const [leader, kept] = [cluster.member('db1'), cluster.member('db2')]
    await leader.sql("ALTER TABLE counted ADD major int DEFAULT current_setting('server_version_num')::int / 10000")
    const wayBack = walOf(kept)
    await ends(newer.inPlace('--keep', 'db2'), 0, /db2 keeps the data of PostgreSQL/)
    await nothingIsLost(scene)
    for (const member of [leader, cluster.member('db3')])
      await until(`${member.name} is upgraded`, LIMIT_MS, async () => (await majorOf(member)) === NEWER.major)
    for (const member of cluster.members) assert.deepEqual(onWalDisk(member), [walOf(member)])
    assert.equal(walOf(kept), wayBack)
  },
)

told(
  'upgrade back restores the rows from before the upgrade, and sets the upgraded data directory aside together with its WAL directory',
  async (scene) => {
    const { cluster, newer, clients } = scene
    const [leader, kept] = [cluster.member('db1'), cluster.member('db2')]
    const sql = 'SELECT count(*)::int AS rows FROM counted WHERE major < $1 AND id <= $2'
    const early = [NEWER.major, clients.committed.at(-1)]
    const before = await leader.sql(sql, early)
    await ends(newer.upgrade('back', '--force'), 0, /is back on/)
    assert.equal(await cluster.healthy(LIMIT_MS), kept)
    assert.deepEqual(await kept.sql(sql, early), before)
    const aside = readdirSync(leader.folder).find((name) => name.startsWith('data.before-back')) ?? ''
    assert.deepEqual(onWalDisk(leader), [walOf(leader), walOf(leader, join(leader.folder, aside))].sort())
  },
)
