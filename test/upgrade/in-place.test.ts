import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { ctl } from '../harness/ctl.ts'
import { until } from '../harness/wait.ts'
import { ends, LIMIT_MS, majorOf, NEWER, nothingIsLost, stories } from './scene.ts'

const told = stories({ members: ['db1', 'db2'], dcs: { synchronous_mode: true } })

told(
  'an in-place upgrade causes no client error, and keeps large objects, tables without a key and ALTER SYSTEM settings',
  async (scene) => {
    const { cluster, newer, clients } = scene
    const [leader, kept] = [cluster.member('db1'), cluster.member('db2')]
    await leader.sql("CREATE TABLE keyless AS SELECT lo_from_bytea(0, 'large') AS object")
    await leader.sql("ALTER SYSTEM SET work_mem = '7MB'")
    await leader.sql("ALTER TABLE counted ADD major int DEFAULT current_setting('server_version_num')::int / 10000")
    const old = await majorOf(leader)
    await ends(newer.inPlace('--keep', 'db1'), 1, /--keep db1: expected a replica that streams and may lead \(db2\)/)
    await ends(newer.inPlace(), 0, /db2 keeps the data of PostgreSQL/)
    assert.equal(await majorOf(leader), NEWER.major)
    const sql = "SELECT encode(lo_get(object), 'escape') AS text, current_setting('work_mem') AS memory FROM keyless"
    assert.deepEqual(await leader.sql(sql), [{ text: 'large', memory: '7MB' }])
    // PostgreSQL 19 needs twice the `max_locks_per_transaction` to hold the same number of locks.
    assert.deepEqual(
      await leader.sql("SELECT setting, pending_restart FROM pg_settings WHERE name = 'max_locks_per_transaction'"),
      [{ setting: Number(NEWER.major) >= 19 ? '128' : '64', pending_restart: false }],
    )
    assert.notDeepEqual(await leader.sql("SELECT FROM pg_stats WHERE tablename = 'keyless'"), [])
    await nothingIsLost(scene)
    assert.deepEqual(clients.errors, [])
    await until('the way back has stopped', LIMIT_MS, () => kept.postmasterPid() === null)
    assert.equal(readFileSync(join(kept.dataDir, 'PG_VERSION'), 'utf8').trim(), old)
    await until('no WAL is kept for it', LIMIT_MS, async () => {
      return (await leader.sql("SELECT FROM pg_replication_slots WHERE slot_name = 'db2'")).length === 0
    })
  },
)

told(
  'after upgrade back, the replica that kept the old version leads with all rows from before the upgrade, and the upgraded data directory is set aside',
  async ({ cluster, newer, clients }) => {
    const [leader, kept] = [cluster.member('db1'), cluster.member('db2')]
    const sql = 'SELECT count(*)::int AS rows FROM counted WHERE major < $1 AND id <= $2'
    const early = [NEWER.major, clients.committed.at(-1)]
    const before = await leader.sql(sql, early)
    await ends(newer.upgrade('abort'), 1, /too late for abort/)
    await ends(newer.upgrade('back', '--force'), 0, /LOSES all that was written since[^]*is back on/)
    await clients.goOn(LIMIT_MS)
    assert.deepEqual(clients.errors, [])
    assert.equal(await cluster.healthy(LIMIT_MS), kept)
    assert.notEqual(await majorOf(leader), NEWER.major)
    assert.deepEqual(await kept.sql(sql, early), before)
    assert.equal(readdirSync(leader.folder).filter((name) => name.startsWith('data.before-back')).length, 1)
    const { stdout } = await ctl(cluster, ['why', '--since', '1h'])
    assert.match(stdout, /Why: db1 upgraded its data in place[^]*Why: db2 took the cluster back/)
    assert.doesNotMatch(stdout, /^Failover/m)
  },
)
