import assert from 'node:assert/strict'
import { describe } from 'node:test'
import { walGLayer, withPostgres } from '../harness/pods/image.ts'
import { postgresBin } from '../harness/programs.ts'
import { postgresOf } from '../harness/upgrade/installation.ts'
import { textAt } from '../support/json-paths.ts'
import {
  agree,
  answers,
  applyCluster,
  ask,
  run,
  running,
  statusSays,
  story,
  useKubernetes,
  WITH_BACKUPS,
} from './site.ts'

const older = '13'
const newer = postgresBin().split('/').at(-2) ?? ''
const withWalG = walGLayer()
const { additionalVolumes } = WITH_BACKUPS
const WORDS = "SELECT string_agg(word, ' ' ORDER BY word) FROM notes"

function setVersion(version: string, value = '/backups/orders/{major}'): Promise<string> {
  const env = [{ name: 'WALG_FILE_PREFIX', value }]
  return applyCluster('orders', { env, additionalVolumes, numberOfInstances: 2, postgresql: { version } })
}

void describe('an upgrade with WAL-G', { skip: !withWalG && 'wal-g or envdir is not in PATH' }, () => {
  assert(withWalG)
  const installed = postgresOf(older)
  useKubernetes((image) => withWalG(withPostgres(image, installed)))

  story(
    'a major upgrade is refused if WALG_FILE_PREFIX would give the old and the new version the same archive',
    async () => {
      await run('helm install ours examples/operator/chart --set image=lab --wait')
      await setVersion(older, '/backups/orders')
      await ask(await running('orders'), "CREATE TABLE notes AS SELECT 'a'::text AS word")
      await run('kubectl matriarch backup orders --name first')
      await setVersion(newer, '/backups/orders')
      await statusSays('orders', 'reason', /Add \/{major} to the end of WALG_FILE_PREFIX/)
    },
  )

  story(
    "the new version can be backed up right after the upgrade, and the old version after a rollback; another upgrade is refused while the first one's archive exists",
    async () => {
      await setVersion(newer)
      const leader = textAt(await statusSays('orders', 'reason', /To finish/), 'status', 'currentPrimary')
      await ask(leader, "INSERT INTO notes VALUES ('b')")
      await run('kubectl matriarch backup orders --name upgraded')
      await answers(leader, 'SELECT archived_count > 0, failed_count FROM pg_stat_archiver', 't|0')
      await setVersion(older)
      await agree(/To go back/)
      await ask(await running('orders'), "INSERT INTO notes VALUES ('c')")
      await run('kubectl matriarch backup orders --name returned')
      await setVersion(newer)
      await statusSays('orders', 'reason', /First move or delete WAL-G's archive/)
    },
  )

  story(
    'a point-in-time clone to a time after the rollback has the rows that the old version had at that time',
    async () => {
      const leader = textAt(await statusSays('orders', 'currentPrimary', /./), 'status', 'currentPrimary')
      const timestamp = await ask(leader, 'SELECT now()')
      await ask(leader, "INSERT INTO notes VALUES ('d')")
      await applyCluster('timed', {
        clone: { cluster: 'orders', timestamp },
        additionalVolumes,
        postgresql: { version: older },
      })
      assert.equal(await ask(await running('timed'), WORDS), 'a c')
    },
  )

  story(
    'a clone can be made from a Backup taken before the upgrade, from one taken on the new version, and from one taken after the rollback',
    async () => {
      await run('kubectl delete pg orders --wait=false')
      for (const [backup, version, words] of [
        ['first', older, 'a'],
        ['upgraded', newer, 'a b'],
        ['returned', older, 'a c'],
      ] as const) {
        await applyCluster(backup, { clone: { backup }, additionalVolumes, postgresql: { version } })
        assert.equal(await ask(await running(backup), WORDS), words)
      }
    },
  )
})
