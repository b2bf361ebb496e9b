import assert from 'node:assert/strict'
import { after, before } from 'node:test'
import { Cluster } from '../../harness/cluster.ts'
import { ctl } from '../../harness/ctl.ts'
import { until } from '../../harness/wait.ts'
import { testStore } from '../../support/store.ts'
import { story } from '../../support/story.ts'

const LIMIT_MS = 90_000

let cluster: Cluster

before(async () => {
  cluster = await Cluster.create({
    checkout: process.cwd(),
    store: testStore(),
    witnesses: 2,
    scope: 'loss',
    members: ['n1', 'n2', 'n3'],
    timing: { ttl: 20, loopWait: 1, retryTimeout: 5 },
    purpose: 'single-loss',
    dcs: { synchronous_mode: 'quorum', synchronous_mode_strict: true },
  })
  await cluster.bootstrap(LIMIT_MS)
})

after(() => cluster?.destroy())

function statusSays(code: number, text: RegExp): Promise<unknown> {
  return until(`status says ${text}`, LIMIT_MS, async () => {
    const result = await ctl(cluster, ['status'])
    assert.match(result.stdout.replace(/\s+/g, ' '), text)
    return result.code === code
  })
}

story(
  'with the only standby stopped in strict mode, status predicts that a new leader would take no writes; once the leader is lost too, turning strict mode off as status advises restores writes',
  () => cluster,
  async () => {
    const leader = await cluster.healthy(LIMIT_MS)
    await statusSays(0, /takes over/)
    await cluster.members.find((one) => one !== leader)?.stop(LIMIT_MS)
    await statusSays(1, /would be promoted, but commits would block/)
    await until('the metric has no successor', LIMIT_MS, async () =>
      /^matriarch_successors\S* 0$/m.test((await leader.rest('GET', '/metrics'))?.text ?? ''),
    )

    await leader.killHost()
    await statusSays(2, /set synchronous_mode_strict to false/)
    await ctl(cluster, ['edit-config', '--set', 'synchronous_mode_strict=false', '--force'])
    await (await cluster.writable(LIMIT_MS)).sql('CREATE TABLE orders (id int)')
  },
)
