import assert from 'node:assert/strict'
import { withPostgres } from '../harness/pods/image.ts'
import { postgresBin } from '../harness/programs.ts'
import { postgresOf } from '../harness/upgrade/installation.ts'
import { textAt } from '../support/json-paths.ts'
import {
  agree,
  answers,
  applyCluster,
  ask,
  inPod,
  run,
  running,
  statusSays,
  story,
  useKubernetes,
  WITH_BACKUPS,
} from './site.ts'

// The tests upgrade from PostgreSQL 13 to the version that is installed on this machine, because the installed pgBackRest supports that version.
const older = '13'
const newer = postgresBin().split('/').at(-2) ?? ''
const installed = postgresOf(older)
useKubernetes((image) => withPostgres(image, installed))

const PODS = ['orders-0', 'orders-1']
const STATE =
  "SELECT current_setting('server_version_num')::int / 10000, string_agg(word, ' ' ORDER BY word) FROM notes"
const WAYS = `SELECT value ->> 'way', value ->> 'why'
  FROM json_each(pg_read_file('patroni.dynamic.json')::json #> '{upgrade_in_place,replicas}')`

const setVersion = (version: string): Promise<string> =>
  applyCluster('orders', {
    ...WITH_BACKUPS,
    numberOfInstances: PODS.length,
    connectionPooler: { numberOfInstances: 1 },
    postgresql: { version },
  })

story(
  'helm installs an operator whose rights are limited to one namespace, and that operator creates a cluster there',
  async () => {
    await run(
      "helm install ours examples/operator/chart -n system --create-namespace --set image=lab --set 'watchedNamespaces={default}' --wait",
    )
    await assert.rejects(run('kubectl get secrets -n kube-system --as system:serviceaccount:system:ours'), /forbidden/)
    await setVersion(older)
    await ask(
      await running('orders'),
      "CREATE TABLE notes AS SELECT 'a'::text AS word; CREATE TABLE obstacle (f regproc)",
    )
    await run('kubectl matriarch backup orders --name older')
  },
)

story('a major upgrade that fails the checks of pg_upgrade is aborted without stopping the primary', async () => {
  const since = 'SELECT pg_postmaster_start_time()'
  const started = await ask(await running('orders'), since)
  await setVersion(newer)
  const leader = textAt(
    await statusSays('orders', 'reason', /was aborted.*reg\*.*To upgrade now/s),
    'status',
    'currentPrimary',
  )
  assert.equal(await ask(leader, STATE), `${older}|a`)
  assert.equal(await ask(leader, since), started)
  assert.equal(await ask(leader, 'DROP TABLE obstacle'), 'DROP TABLE')
})

story(
  "a retried major upgrade succeeds and has planner statistics; a rollback needs the user's consent, and works even after the pod with the old data was deleted",
  async () => {
    await agree(/To upgrade now/)
    const cluster = await statusSays('orders', 'reason', /To finish/)
    const leader = textAt(cluster, 'status', 'currentPrimary')
    assert.equal(await ask(leader, "SELECT count(*) FROM pg_stats WHERE tablename = 'notes'"), '1')
    // pg_upgrade leaves out the pooler's lookup.
    await ask(
      leader,
      "CREATE ROLE client LOGIN; SET password_encryption = 'scram-sha-256'; ALTER ROLE client PASSWORD 'x'",
    )
    const login = 'host=orders-pooler dbname=postgres user=client password=x'
    assert.match((await inPod(leader, ['psql', '-XAtw', login, '-c', 'SELECT user'])) ?? '', /client/)
    await ask(leader, "INSERT INTO notes VALUES ('b')")
    await run(`kubectl delete pod ${/(\S+) keeps/.exec(textAt(cluster, 'status', 'reason'))?.[1]}`)
    await setVersion(older)
    await statusSays('orders', 'reason', /LOSES/)
    assert.equal(await ask(leader, STATE), `${newer}|a b`)
    await agree(/To go back/)
    await running('orders')
    for (const pod of PODS) await answers(pod, STATE, `${older}|a`)
  },
)

story(
  'after the user has finished a major upgrade, all members run the new version, and the old version is rejected in the manifest',
  async () => {
    await setVersion(newer)
    await agree(/went back.*To upgrade now/)
    await agree(/To finish/)
    await running('orders')
    for (const pod of PODS) await answers(pod, STATE, `${newer}|a`)
    assert.equal(await ask(await running('orders'), WAYS), "linked|it had replayed exactly the old primary's WAL")
    await assert.rejects(setVersion(older), /cannot go back/)
    await run('kubectl matriarch backup orders')
  },
)

story(
  'cloning a Backup from before the upgrade is refused with the new PostgreSQL version, and succeeds with the old one',
  async () => {
    await run('kubectl delete pg orders --wait=false')
    const clone = { clone: { backup: 'older' }, additionalVolumes: WITH_BACKUPS.additionalVolumes }
    await applyCluster('copy', clone)
    await statusSays('copy', 'reason', new RegExp(`^spec.postgresql.version is ${newer}: expected ${older}`))
    await applyCluster('copy', { ...clone, postgresql: { version: older } })
    assert.equal(await ask(await running('copy'), STATE), `${older}|a`)
  },
)
