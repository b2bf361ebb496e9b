import assert from 'node:assert/strict'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { VERSION } from '../../../src/cluster/version.ts'
import { lacksCommit, PREVIOUS_RELEASE } from '../../harness/checkouts.ts'
import { Cluster } from '../../harness/cluster.ts'
import type { Member } from '../../harness/member.ts'
import { until } from '../../harness/wait.ts'
import { STEP_MS } from '../../runbooks/rows.ts'
import { section } from '../../runbooks/site.ts'
import { withLogs } from '../../support/story.ts'
import { PATRONI, provide, TODAY } from '../settings/agents.ts'
import { createCluster, type Outcome, Scene } from '../settings/scene.ts'
import { restoreFrom, streamsFrom } from '../settings/standbys.ts'

/** Starts a primary with a plain, a cascading and a delayed standby, and the leader of a standby cluster with a lower `max_connections`. */
async function start(scene: Scene): Promise<{ readonly leaders: readonly Member[]; readonly all: readonly Member[] }> {
  const [primary, standby] = [await scene.member('primary'), await scene.member('standby')]
  const [cascading, delayed] = [await scene.member('cascading'), await scene.member('delayed')]
  const remote = await scene.member('standby_leader', 'remote')
  section(primary, 'bootstrap', 'dcs')['slots'] = { site_b: { type: 'physical' } }
  section(primary, 'bootstrap', 'dcs', 'postgresql', 'parameters')['max_connections'] = 130
  section(standby, 'postgresql')['recovery_conf'] = { restore_command: restoreFrom('a') }
  section(cascading, 'tags')['replicatefrom'] = standby.name
  section(delayed, 'postgresql')['recovery_conf'] = { recovery_min_apply_delay: '1h' }
  section(remote, 'bootstrap', 'dcs')['standby_cluster'] = {
    host: '127.0.0.1',
    port: primary.pgPort,
    primary_slot_name: 'site_b',
    restore_command: restoreFrom('b'),
  }
  await scene.step('the start', async () => {
    await scene.lead(primary)
    await standby.start()
    // An upstream that is copied after its cascading standby lacks the WAL between the two copies.
    await streamsFrom(standby, primary)
    for (const member of [cascading, delayed]) await member.start()
    await scene.lead(remote)
    await streamsFrom(cascading, standby)
  })
  return { leaders: [primary, remote], all: [delayed, cascading, remote, primary, standby] }
}

const HARMLESS: Outcome = {
  // The current agent wraps `restore_command` in shell code of its own.
  'standby restore_command': `wrapped: ${restoreFrom('a')}`,
  // `pg_settings` shows the lower `max_connections` as pending only after the first reload. The REST API reported it as pending from the start.
  'standby_leader pending in pg_settings': 'max_connections',
}

function assertUndisturbed(outcome: Outcome): void {
  const disturbances = Object.entries(outcome).filter(([fact, value]) =>
    fact.endsWith(' effect') ? !['nothing', 'reload'].includes(value) : HARMLESS[fact] !== value,
  )
  assert.deepEqual(disturbances, [])
}

/** Patroni is stopped in a paused cluster, as in a migration. An older Matriarch agent is killed without a pause, as in a package upgrade. */
async function replaceAgents(scene: Scene, former: string, useToday: (member: Member) => void): Promise<void> {
  const { leaders, all } = await start(scene)
  const step = async (title: string, action: () => Promise<void>): Promise<void> =>
    assertUndisturbed(await scene.step(title, action))
  const pause = (title: string, value: true | null): Promise<void> =>
    step(title, async () => {
      for (const leader of leaders) await scene.patch(leader, { pause: value })
    })
  if (former === PATRONI) await pause('the pause', true)
  await step('the replacement', async () => {
    for (const member of all) {
      if (former === PATRONI) await member.stop(STEP_MS)
      else member.signalAgent('SIGKILL')
      await member.agentEnd()
      useToday(member)
      await member.start()
    }
  })
  for (const member of all) assert.equal((await member.report())?.patroni?.version, VERSION)
  if (former === PATRONI) await pause('the end of the pause', null)
  await step('a reload, which writes the files anew', async () => {
    for (const member of all) await scene.reload(member)
  })
}

for (const former of [PATRONI, PREVIOUS_RELEASE])
  test(`when agents of the current build replace running agents of ${former}, no server restarts or changes its settings`, {
    skip: former !== PATRONI && lacksCommit(former),
  }, async (t) => {
    const cluster = await createCluster()
    t.after(() => cluster.destroy())
    const scene = new Scene(cluster, { assign: await provide(former, cluster) })
    await replaceAgents(scene, former, await provide(TODAY, cluster)).catch((error: unknown) => {
      throw withLogs(error, cluster)
    })
  })

for (const former of [PATRONI, PREVIOUS_RELEASE])
  test(`after a rollback to ${former} beside the running server, logins work, and its next reload drops matriarch_commit_wait`, {
    skip: former !== PATRONI && lacksCommit(former),
  }, async (t) => {
    const cluster = await Cluster.create({
      checkout: process.cwd(),
      scope: 'rollback',
      members: ['n1'],
      timing: { ttl: 30, loopWait: 1, retryTimeout: 5 },
      purpose: 'rollback',
      dcs: { synchronous_mode: 'quorum' },
    })
    t.after(() => cluster.destroy())
    const [member, useFormer] = [cluster.member('n1'), await provide(former, cluster)]
    const hasLibrary = async () => JSON.stringify(await member.sql('SHOW session_preload_libraries')).includes('_wait')
    try {
      await cluster.bootstrap(STEP_MS)
      await until('the library is loaded', STEP_MS, hasLibrary)
      const postmaster = member.postmasterPid()
      member.signalAgent('SIGKILL')
      await member.agentEnd()
      rmSync(join(cluster.programs.agent, '../../extension'), { recursive: true })
      assert.ok(await hasLibrary())
      useFormer(member)
      await member.start()
      await cluster.healthy(STEP_MS)
      await member.rest('PATCH', '/config', { postgresql: { parameters: { work_mem: '5MB' } } })
      await until('the library is gone', STEP_MS, async () => !(await hasLibrary()))
      assert.equal(member.postmasterPid(), postmaster)
      assert.equal((await member.rest('POST', '/restart', {}, STEP_MS))?.status, 200)
      assert.equal(await hasLibrary(), false)
    } catch (error) {
      throw withLogs(error, cluster)
    }
  })
