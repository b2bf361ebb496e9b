import assert from 'node:assert/strict'
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before } from 'node:test'
import { STRICT_PLACEHOLDER } from '../../../src/cluster/connections/standby-names.ts'
import { Cluster } from '../../harness/cluster.ts'
import type { Member } from '../../harness/member.ts'
import { until } from '../../harness/wait.ts'
import { story } from '../../support/story.ts'

const LIMIT_MS = 60_000
let cluster: Cluster

before(async () => {
  cluster = await Cluster.create({
    checkout: process.cwd(),
    scope: 'reloads',
    purpose: 'reloads',
    members: ['n1', 'n2', 'n3'],
    timing: { ttl: 30, loopWait: 2, retryTimeout: 10 },
    dcs: { synchronous_mode: true },
  })
  await cluster.bootstrap(LIMIT_MS)
})
after(() => cluster?.destroy())

function synchronousStandby(): Promise<Member> {
  return until('a standby is synchronous', LIMIT_MS, async () => {
    const row = (await cluster.rows()).find(({ role }) => role === 'sync_standby')
    return row && cluster.member(row.name)
  })
}

async function hasPlaceholder(member: Member): Promise<boolean> {
  return (await member.sql('SHOW synchronous_standby_names'))[0]?.['synchronous_standby_names'] === STRICT_PLACEHOLDER
}

story(
  'a promoted standby that ignores reloads goes on committing under a new agent, also in a pause, and gets a synchronous standby once its file is corrected',
  () => cluster,
  async () => {
    const first = await cluster.healthy(LIMIT_MS)
    await first.sql('CREATE TABLE orders (id int)')
    const next = await synchronousStandby()
    await until('it has the placeholder', LIMIT_MS, () => hasPlaceholder(next))
    const file = join(next.dataDir, 'postgresql.base.conf')
    const intact = readFileSync(file)
    appendFileSync(file, "wrok_mem = '8MB'\n")
    await first.killHost()
    await cluster.store.delete(cluster.key('leader'))
    const commits = () => until('a commit succeeds', LIMIT_MS, () => next.sql('INSERT INTO orders VALUES (1)'))
    await commits()

    for (const pause of [false, true]) {
      assert.equal((await next.rest('PATCH', '/config', { pause }))?.status, 200)
      next.signalAgent('SIGKILL')
      await next.agentEnd()
      await next.start()
      await commits()
      assert.ok(await hasPlaceholder(next))
    }

    assert.equal((await next.rest('PATCH', '/config', { pause: false }))?.status, 200)
    writeFileSync(file, intact)
    await next.sql('SELECT pg_reload_conf()')
    assert.notEqual(await synchronousStandby(), next)
  },
  400_000,
)
