import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { after, before } from 'node:test'
import { until } from '../../harness/wait.ts'
import { ArchiveCluster, LIMIT_MS } from '../../support/archive-cluster.ts'
import { story } from '../../support/story.ts'

let site: ArchiveCluster
before(async () => {
  site = await ArchiveCluster.start()
})
after(() => site?.cluster.destroy())

story(
  "a promotion replays all archived WAL although each restore_command takes longer than restore_command_timeout and the DCS has lost the last leader's position",
  () => site.cluster,
  async () => {
    const { cluster } = site
    const [old, next, other] = await site.whole()
    await next.stop(LIMIT_MS)
    await old.sql('CREATE TABLE only_archived AS SELECT 1 AS id')
    const [end] = await old.sql('SELECT pg_walfile_name(pg_switch_wal()) AS file')
    await until('the segment is archived', LIMIT_MS, () => existsSync(join(site.archive, String(end?.['file']))))
    await Promise.all([old.killHost(), other.killHost()])
    for (const key of ['leader', 'status', 'sync', `members/${old.name}`, `members/${other.name}`])
      await cluster.store.delete(cluster.key(key))
    site.before('restore', 'sleep 4')
    await next.start()
    await until('it is a primary', 2 * LIMIT_MS, async () => {
      const [row] = await next.sql('SELECT pg_is_in_recovery() AS standby').catch(() => [])
      return row?.['standby'] === false
    })
    assert.deepEqual(await next.sql('SELECT id FROM only_archived'), [{ id: 1 }])
  },
  400_000,
)
