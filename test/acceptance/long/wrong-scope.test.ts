import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { after, before } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { Cluster } from '../../harness/cluster.ts'
import type { Member } from '../../harness/member.ts'
import { until } from '../../harness/wait.ts'
import { testStore } from '../../support/store.ts'
import { story } from '../../support/story.ts'

const LIMIT_MS = 90_000
let cluster: Cluster
const told = (title: string, tell: () => Promise<void>): void => story(title, () => cluster, tell, 240_000)

before(async () => {
  const timing = { ttl: 20, loopWait: 1, retryTimeout: 3 }
  const options = { checkout: process.cwd(), store: testStore(), timing, dcs: { synchronous_mode: true } }
  cluster = await Cluster.create({ ...options, scope: 'c1', purpose: 'scope', members: ['n1', 'n2'] })
  await cluster.bootstrap(LIMIT_MS)
})
after(() => cluster?.destroy())

function startWith(member: Member, settings: Readonly<Record<string, string>>): Promise<void> {
  Object.assign(member.config, settings)
  member.writeConfig()
  return member.start()
}

const leads = (member: Member): Promise<unknown> =>
  until(`${member.name} takes writes`, LIMIT_MS, () => member.sql('SELECT txid_current()'))

async function synchronousPair(): Promise<readonly [primary: Member, standby: Member]> {
  const primary = await cluster.healthy(LIMIT_MS)
  await until('the standby is synchronous', LIMIT_MS, async () => {
    const rows = await primary.sql("SELECT FROM pg_stat_replication WHERE sync_state = 'sync'")
    return rows.length === 1 && JSON.stringify((await primary.rest('GET', '/cluster'))?.json).includes('sync_standby')
  })
  return [primary, cluster.members.find((one) => one !== primary) ?? assert.fail('there are two members')]
}

for (const [key, wrong] of [
  ['scope', 'c1-staging'],
  ['namespace', '/staging/'],
] as const)
  told(
    `a former primary with a wrong ${key} does not start, names both, and rejoins once its file is corrected`,
    async () => {
      const [former, standby] = await synchronousPair()
      const right = (former.config[key] as string | undefined) ?? '/service/'
      // A reload of the wrong file must not make it look right.
      Object.assign(former.config, { [key]: wrong })
      former.writeConfig()
      await former.rest('POST', '/reload')
      await sleep(3000)
      await former.stop(LIMIT_MS)
      const from = former.logSize()
      await startWith(former, { [key]: wrong })
      assert.equal((await former.agentEnd()).code, 1)
      assert.match(
        former.logSince(from),
        new RegExp(`names .*staging.* belong to scope "c1".*"${standby.name}" still runs`),
      )
      assert.equal(former.postmasterPid(), null)
      await leads(standby)
      await startWith(former, { [key]: right })
      await cluster.healthy(LIMIT_MS)
    },
  )

told('a stopped cluster can be renamed', async () => {
  const [primary, standby] = await synchronousPair()
  for (const member of [standby, primary]) await member.stop(LIMIT_MS)
  for (const member of [primary, standby]) await startWith(member, { scope: 'c2' })
  await leads(primary)
  await synchronousPair()
})

told("a copy that is restored at a member's own path and address leads its own scope, beside its source", async () => {
  const [primary, standby] = await synchronousPair()
  await standby.stop(LIMIT_MS)
  const backup = join(standby.folder, 'backup')
  execFileSync('cp', ['-a', standby.dataDir, backup])
  rmSync(standby.dataDir, { recursive: true })
  execFileSync('cp', ['-a', backup, standby.dataDir])
  await startWith(standby, { scope: 'c2-copy' })
  await leads(standby)
  await leads(primary)
})
