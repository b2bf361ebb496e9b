import assert from 'node:assert/strict'
import { mkdirSync, readdirSync, rmSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import type { ConfigDocument } from '../harness/member.ts'
import { giveTo, serverUser } from '../harness/server-user.ts'
import { until } from '../harness/wait.ts'
import { backUp, backupStories, clone, LIMIT_MS, rowsOfCopy, told } from '../support/backup-stories.ts'
import { withoutWalG } from '../support/wal-g.ts'

const skip = withoutWalG()

if (skip) test('the backup tests with WAL-G, which are skipped because it is not available', { skip }, () => {})
else {
  backupStories({
    section: { tool: 'wal-g' },
    env: (folder) => ({ WALG_FILE_PREFIX: join(dirname(folder), 'repository') }),
    share({ members }) {
      for (const member of members) {
        const { parameters } = member.config['postgresql'] as { parameters: ConfigDocument }
        Object.assign(parameters, { archive_mode: 'on', archive_command: 'wal-g wal-push %p' })
        member.writeConfig()
      }
    },
    open({ folder }) {
      mkdirSync(join(folder, 'repository'))
      giveTo(serverUser(), join(folder, 'repository'))
    },
    afterFailover: /base_00000002\w{16} +\| full /,
  })

  told(
    'matriarchctl clone from a backup with tablespaces is refused, because it would overwrite the tablespaces of the cluster',
    async (cluster) => {
      await backUp('full')
      const refused = await clone('n2', join(cluster.member('n2').folder, 'scattered'))
      assert.match(refused.stderr, /the backup has tablespaces/)
      await cluster.member('n2').sql('DROP TABLESPACE more')
    },
  )

  told(
    'backups beyond keep_full are deleted, and a new delta backup can be restored although an older backup has lost its metadata file',
    async (cluster) => {
      const leader = cluster.member('n2')
      const folder = join(cluster.folder, 'repository/basebackups_005')
      const names = (): readonly string[] =>
        readdirSync(folder)
          .flatMap((one) => /^(.*)_backup_stop/.exec(one)?.[1] ?? [])
          .sort()
      await leader.rest('PATCH', '/config', { backup: { keep_full: 2 } })
      await until('two are left', LIMIT_MS, async () => {
        await backUp('full')
        return names().length === 2
      })
      rmSync(join(folder, names()[0] ?? '', 'metadata.json'))
      await leader.sql('DELETE FROM kept WHERE id = 1')
      await backUp('incremental')
      assert.match(names().at(-1) ?? '', /_D_/)
      assert.deepEqual(await rowsOfCopy(join(leader.folder, 'delta')), [{ id: 3 }])
    },
  )
}
