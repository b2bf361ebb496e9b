import assert from 'node:assert/strict'
import { answers, applyCluster, ask, run, running, statusSays, story, useKubernetes, WITH_BACKUPS } from './site.ts'

useKubernetes()

const NOTES = "SELECT string_agg(word, ' ' ORDER BY word) FROM notes"
const { additionalVolumes } = WITH_BACKUPS
const uids = async (cluster: string): Promise<string[]> =>
  (await run(`kubectl get pods -l cluster-name=${cluster} -o jsonpath='{.items[*].metadata.uid}'`)).split(' ')
/** A time after the row `c` was written to the table of notes, and before the row `d`. */
let timestamp: string | null = null

async function note(cluster: string, word: string): Promise<void> {
  assert.equal(await ask(await running(cluster), `INSERT INTO notes VALUES ('${word}')`), 'INSERT 0 1')
}

story('one manifest installs the operator, and the status of a cluster names its first backup', async () => {
  await run('kubectl apply -f examples/operator/install.yaml && kubectl wait --for=condition=Established crd --all')
  await applyCluster('orders', { ...WITH_BACKUPS, numberOfInstances: 2 })
  await ask(await running('orders'), "CREATE TABLE notes AS SELECT 'a'::text AS word")
  await statusSays('orders', 'backup.last', /^\d+-\d+F$/)
})

story('a Backup object and a ScheduledBackup object each result in a completed backup', async () => {
  await run('kubectl apply -f examples/operator/backups.yaml')
  await run("kubectl wait --timeout=4m --for=jsonpath='{.status.lastScheduleTime}' pgschedule/orders-hourly")
  await run('kubectl delete pgschedule/orders-hourly')
  await run("kubectl wait --timeout=4m --for=jsonpath='{.status.phase}'=Completed pgbackup --all")
  assert.match(await run("kubectl get pgbackup -o jsonpath='{.items[*].status.label}'"), /^\S+F \S+I/)
  await assert.rejects(
    run(`kubectl patch pgbackup before-release --type=merge -p '{"spec":{"type":"incremental"}}'`),
    /cannot be changed/,
  )
})

story('the kubectl plugin moves the leader, and shows the cluster and its logs', async () => {
  const next = (await running('orders')) === 'orders-0' ? 'orders-1' : 'orders-0'
  await assert.rejects(run('kubectl matriarch promote orders 7'), /orders-7 is no member of orders/)
  await run(`kubectl matriarch promote orders ${next}`)
  await statusSays('orders', 'currentPrimary', new RegExp(next))
  await note('orders', 'b')
  assert.match(await run('kubectl matriarch backup orders --incremental'), /Success: the repository has it as \S+I/)
  const screen = await run('kubectl matriarch status orders')
  assert.match(screen, new RegExp(`${next} +\\| primary .*Last backup: \\d.*before-release +\\| Completed`, 's'))
  assert.match(await run('kubectl matriarch logs orders --tail 1'), /^(\[pod\/orders-[01]\/postgres\] .*\n){2}$/)
})

story(
  'a clone to a point in time has no later rows; until its manifest is right, the status says what is wrong',
  async () => {
    await note('orders', 'c')
    timestamp = await ask(await running('orders'), 'SELECT now()')
    await note('orders', 'd')
    await applyCluster('earlier', { clone: { cluster: 'orders', timestamp: '2020-01-01T00:00:00Z' } })
    await statusSays('earlier', 'reason', /^spec.clone.timestamp is 2020.*expected a time after/)
    await applyCluster('earlier', { clone: { cluster: 'orders', timestamp } })
    await statusSays('earlier', 'reason', /^spec.additionalVolumes has no volume for \/backups\/orders/)
    await applyCluster('earlier', { clone: { cluster: 'orders', timestamp }, additionalVolumes })
    assert.equal(await ask(await running('earlier'), NOTES), 'a b c')
  },
)

story(
  "the copy of the source's credentials is deleted once a clone runs, and removing spec.clone replaces none of its pods",
  async () => {
    await run('kubectl wait --timeout=1m --for=delete secret/earlier.origin.operator.matriarch')
    const before = await uids('earlier')
    await applyCluster('earlier', { additionalVolumes })
    await running('earlier')
    assert.deepEqual(await uids('earlier'), before)
    await assert.rejects(run('kubectl matriarch backup earlier'), /Failed: the cluster has no place for backups/)
  },
)

story('the kubectl plugin restarts a cluster', async () => {
  const before = await uids('earlier')
  await run('kubectl matriarch restart earlier')
  assert.notDeepEqual(await uids('earlier'), before)
  assert.equal(await ask(await running('earlier'), NOTES), 'a b c')
  await run('kubectl delete pg earlier --wait=false')
})

story(
  'a standby cluster is marked as a copy and follows its source; promoted, it takes writes and makes backups',
  async () => {
    await applyCluster('reserve', { ...WITH_BACKUPS, standby: { standby_host: 'orders' }, numberOfInstances: 2 })
    const leader = await running('reserve')
    await answers(leader, "SELECT pg_read_file('matriarch.copy') ~ 'standby'", 't')
    await note('orders', 'e')
    for (const pod of ['reserve-0', 'reserve-1']) await answers(pod, NOTES, 'a b c d e')
    assert.match(await run('kubectl matriarch status reserve'), /Not Writable: reserve-\d follows another cluster/)
    await run('kubectl delete pg orders')
    await run('kubectl matriarch promote reserve --standby')
    assert.equal(await ask(leader, "INSERT INTO notes VALUES ('f')"), 'INSERT 0 1')
    for (const pod of ['reserve-0', 'reserve-1']) await answers(pod, NOTES, 'a b c d e f')
    await run('kubectl matriarch backup reserve')
    await run('kubectl delete pg reserve --wait=false')
  },
)

story('a deleted cluster comes back under its name from a Backup, and makes backups again', async () => {
  const patroni = {
    loop_wait: 3,
    ttl: 120,
    retry_timeout: 40,
    dynamicConfig: {
      postgresql: { parameters: { archive_timeout: '5s' } },
    },
  }
  await run('kubectl delete pvc -l application=spilo,cluster-name=orders')
  await applyCluster('orders', { ...WITH_BACKUPS, clone: { backup: 'before-release' }, patroni })
  await note('orders', 'z')
  await statusSays('orders', 'backup.last', /F$/)
  await answers('orders-0', NOTES, 'a z')
  await run('kubectl matriarch backup orders')
})

story(
  'a clone to a time before the cluster was restored from a Backup needs CLONE_TARGET_TIMELINE, and then has the data of that time',
  async () => {
    const spec = { clone: { backup: 'before-release', timestamp }, additionalVolumes }
    await applyCluster('again', spec)
    const advice = await run(
      "until kubectl logs again-0 | grep -m1 -o 'CLONE_TARGET_TIMELINE to [0-9]*'; do sleep 2; done",
    )
    await applyCluster('again', { ...spec, env: [{ name: 'CLONE_TARGET_TIMELINE', value: advice.replace(/\D/g, '') }] })
    assert.equal(await ask(await running('again'), NOTES), 'a b c')
  },
)
