import assert from 'node:assert/strict'
import { join } from 'node:path'
import { after, before } from 'node:test'
import { ctl } from '../harness/ctl.ts'
import type { Member } from '../harness/member.ts'
import { until } from '../harness/wait.ts'
import { assertNoBug } from '../support/looks.ts'
import { replicasOf, startInOrder, unnoticed } from '../support/moving.ts'
import { Runbook } from '../support/runbook.ts'
import { HEAL_MS, SideBySide } from '../support/side-by-side.ts'
import { story } from '../support/story.ts'

let both: SideBySide
let moving: Runbook
let migration: Runbook
const told = (title: string, tell: () => Promise<void>): void => story(title, () => both.cluster, tell, 4 * HEAL_MS)
const raftDirectory = ({ folder }: Member): string => join(folder, 'raft')

before(async () => {
  both = await SideBySide.start('ppp', {
    store: 'raft',
    timing: { ttl: 30, loopWait: 2, retryTimeout: 10 },
    dcs: { synchronous_mode: true },
    begin(cluster) {
      for (const member of cluster.members)
        Object.assign(member.config['raft'] as object, { data_dir: raftDirectory(member) })
      return cluster.bootstrap(HEAL_MS)
    },
  })
  moving = new Runbook(both.cluster, 'docs/choose-dcs.md', both.patroni)
  migration = new Runbook(both.cluster, 'docs/migration-from-patroni.md', both.patroni)
})

after(() => both?.cluster.destroy())

async function stopAll(runbook: Runbook, primary: Member): Promise<void> {
  await runbook.do('1. Pause', primary)
  for (const member of [...replicasOf(both.cluster, primary), primary]) await runbook.do('2. Stop', member)
  for (const member of both.cluster.members)
    await migration.do('3. Set', member, { '/var/lib/patroni/raft': raftDirectory(member) })
}

async function startAll(runbook: Runbook, primary: Member): Promise<void> {
  await startInOrder(both.cluster, runbook, primary, { quorum: '4. Start', start: '5. Start' })
  assert.match(await runbook.do('6. Compare', primary), /Maintenance mode: on/)
  await runbook.do('7. Resume', primary)
}

const move = (from: Runbook, to: Runbook): Promise<void> =>
  unnoticed(both.cluster, async (primary) => {
    await stopAll(from, primary)
    await startAll(to, primary)
  })

async function switchOver(): Promise<Member> {
  const { cluster } = both
  const { name } = await until('a standby is synchronous', HEAL_MS, async () =>
    (await cluster.rows()).find(({ role }) => role === 'sync_standby'),
  )
  await both.switchTo(cluster.member(name))
  return cluster.member(name)
}

async function assertSettings(primary: Member): Promise<void> {
  const config = (await primary.rest('GET', '/config', undefined, HEAL_MS))?.json as Record<string, unknown>
  assert.deepEqual([config['synchronous_mode_strict'], config['slots']], [true, { keep: { type: 'physical' } }])
  assert.deepEqual(await primary.sql('SHOW work_mem'), [{ work_mem: '77MB' }])
  assert.equal((await primary.sql("SELECT FROM pg_replication_slots WHERE slot_name = 'keep'")).length, 1)
}

told(
  "matriarchctl fails on a cluster that uses Patroni's own Raft as its DCS, and says to use patronictl",
  async () => {
    const { code, stderr } = await ctl(both.cluster, ['pause', '--wait'])
    assert.match(stderr, /If Patroni runs there, use patronictl/)
    assert.equal(code, 1)
  },
)

told(
  'the documented steps move a cluster from Patroni and its Raft to Matriarch and its built-in Raft without disturbing clients',
  async () => {
    await move(migration, moving)
    for (const member of both.cluster.members) assert.equal(await both.runningKind(member), 'matriarch')
  },
)

told(
  'the migration back to Patroni keeps the current configuration and primary, not those that Patroni last had',
  async () => {
    const { cluster } = both
    const slots = { keep: { type: 'physical' } }
    await both.configure({ synchronous_mode_strict: true, slots, postgresql: { parameters: { work_mem: '77MB' } } })
    const primary = await switchOver()
    const refused = await ctl(cluster, ['--strict', 'migrate', '--to', 'patroni'])
    assert.deepEqual([refused.code, refused.stdout.includes("Back to Patroni's Raft")], [3, true])
    assertNoBug(cluster)

    await move(moving, migration)
    for (const member of cluster.members) assert.equal(await both.runningKind(member), 'patroni')
    await assertSettings(primary)
    await assertSettings(await switchOver())
  },
)

told(
  'a second migration to Matriarch keeps the current configuration, not the state that the first migration left',
  async () => {
    await both.configure({ max_timelines_history: 77 })
    await move(migration, moving)
    const primary = await switchOver()
    await assertSettings(primary)
    assert.match((await ctl(both.cluster, ['show-config'])).stdout, /^max_timelines_history: 77$/m)
  },
)
