import assert from 'node:assert/strict'
import { after, before } from 'node:test'
import { Cluster } from '../harness/cluster.ts'
import { ctl } from '../harness/ctl.ts'
import { STORE_KINDS, type StoreKind } from '../harness/store.ts'
import { sleep } from '../harness/wait.ts'
import { assertLeads, assertNoBug } from '../support/looks.ts'
import { replicasOf, startInOrder, unnoticed } from '../support/moving.ts'
import { Runbook } from '../support/runbook.ts'
import { story, withLogs } from '../support/story.ts'

const TIMING = { ttl: 20, loopWait: 1, retryTimeout: 3 }
const LIMIT_MS = 60_000
/**
 * The cluster moves from the first DCS to the second and back. `./check` uses the two stores that differ most.
 * For another pair, set `MATRIARCH_TEST_MOVE=consul:zookeeper`.
 */
const [FIRST, SECOND] = pairNamed(process.env['MATRIARCH_TEST_MOVE'] ?? 'raft:etcd3')

let cluster: Cluster
const told = (title: string, tell: () => Promise<void>): void => story(title, () => cluster, tell)

before(async () => {
  cluster = await Cluster.create({
    checkout: process.cwd(),
    scope: 'moving',
    members: ['n1', 'n2', 'n3'],
    timing: TIMING,
    store: FIRST,
    purpose: 'moving',
  })
  try {
    await cluster.bootstrap(LIMIT_MS)
    await command('edit-config', '--force', '--set', 'postgresql.parameters.work_mem=5MB')
  } catch (error) {
    throw withLogs(error, cluster)
  }
})

after(() => cluster?.destroy())

for (const [from, to] of [
  [FIRST, SECOND],
  [SECOND, FIRST],
] as const) {
  told(
    `the documented steps move a running cluster from the DCS ${from} to the DCS ${to} without disturbing PostgreSQL or its clients`,
    () =>
      unnoticed(cluster, async (primary, writes) => {
        const runbook = new Runbook(cluster, 'docs/choose-dcs.md')
        await runbook.do('1. Pause', primary)
        for (const member of replicasOf(cluster, primary)) await runbook.do('2. Stop', member)
        // The test waits longer than `ttl` here, as an administrator might between two steps. A paused primary keeps running without its DCS.
        await sleep((TIMING.ttl + 3) * 1000)
        await writes()
        await runbook.do('2. Stop', primary)
        await cluster.changeStore(to)
        await startInOrder(cluster, runbook, primary, { quorum: to === 'raft' ? '4. Start' : null, start: '5. Start' })
        if (to === 'raft') assert.equal((await command('raft', 'status')).stdout.match(/ connected/g)?.length, 3)
        assert.match(await runbook.do('6. Compare', primary), /Maintenance mode: on/)
        await runbook.do('7. Resume', primary)
        await assertLeads(cluster, primary)
        await sleep((TIMING.loopWait + 2) * 1000)
        assert.deepEqual(await primary.sql('SHOW work_mem'), [{ work_mem: '5MB' }])
      }),
  )
}

told('no agent has logged a bug report or a stack trace', async () => assertNoBug(cluster))

function pairNamed(text: string): readonly [StoreKind, StoreKind] {
  const [first, second, ...others] = text.split(':').map((name) => STORE_KINDS.find((kind) => kind === name))
  if (first && second && first !== second && others.length === 0) return [first, second]
  throw new Error(`MATRIARCH_TEST_MOVE=${text}: expected two of ${STORE_KINDS.join(', ')} with a colon between them`)
}

async function command(...words: readonly string[]): Promise<{ readonly stdout: string }> {
  const result = await ctl(cluster, words)
  assert.equal(result.code, 0, `${words.join(' ')}: ${result.stdout}${result.stderr}`)
  return result
}
