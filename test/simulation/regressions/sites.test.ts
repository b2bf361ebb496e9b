import assert from 'node:assert/strict'
import { test } from 'node:test'
import { viewFromKeys } from '../../../src/cluster/keys/view.ts'
import type { JsonObject } from '../../../src/cluster/text/json.ts'
import { cutReplication, requestSwitchover } from '../faults/operator.ts'
import { crashHost } from '../faults/processes.ts'
import { runSeed } from '../run.ts'
import { perform, type Scenario, type Stage } from '../scenario.ts'
import { overriding } from '../world/filters.ts'
import type { Host } from '../world/host.ts'

const SITES: Readonly<Record<string, string>> = { a: 'east', b: 'east', c: 'west', d: 'west' }
const siteOf = (host: Host | null): string | undefined => SITES[host?.name ?? '']
const neighbour = (stage: Stage): Host => stage.standbys.find((host) => siteOf(host) === siteOf(stage.leader)) as Host
const remote = (stage: Stage): Host[] => stage.standbys.filter((host) => siteOf(host) !== siteOf(stage.leader))
const voters = (stage: Stage): readonly string[] => viewFromKeys(stage.world.store.tree.keys).sync.voters

function incident(name: string, config: JsonObject, play: Scenario['play'], filters: Scenario['filters'] = {}): void {
  test(name, async () => {
    const guard = { name: 'none', out: {} }
    const scenario = {
      name,
      members: Object.keys(SITES),
      config,
      options: { sites: SITES, writeEveryMs: 1000 },
      filters,
      guard,
      play,
    }
    const { violations, trace } = await perform(scenario, { guarded: true, traceLines: 60 })
    assert.deepEqual(
      violations.map(({ invariant, text }) => `${invariant}: ${text}`),
      [],
      trace.join('\n'),
    )
  })
}

async function loseLeader(stage: Stage): Promise<Host> {
  const { leader } = stage
  crashHost(stage.world, leader)
  await stage.until('another member leads', () => stage.primary !== null && stage.primary !== leader, 90_000)
  return stage.leader
}

// The replica in the failed primary's site must win, although the replicas in the other site have a higher `failover_priority`.
for (const mode of [false, 'quorum'])
  incident(
    `a failover stays in the site, against a higher priority elsewhere (synchronous_mode ${mode})`,
    { synchronous_mode: mode },
    async (stage) => {
      const local = neighbour(stage)
      for (const host of remote(stage)) host.tags = { failover_priority: 9 }
      await stage.run(20_000)
      assert.equal((await loseLeader(stage)).name, local.name)
    },
  )

// The replica in the failed primary's site lags, so a replica in the other site must win.
incident('a failover leaves the site for a replica with more WAL', {}, async (stage) => {
  const site = siteOf(stage.leader)
  cutReplication(stage.world, [neighbour(stage)])
  await stage.run(3000)
  assert.notEqual(siteOf(await loseLeader(stage)), site)
})

// The synchronous standby is in the other site, and must win against the replica in the failed primary's site.
incident(
  'a failover leaves the site for the synchronous standby',
  { synchronous_mode: true, synchronous_cross_site: 'remote_only' },
  async (stage) => {
    await stage.run(20_000)
    const site = siteOf(stage.leader)
    const [standby] = voters(stage)
    assert.notEqual(SITES[standby ?? ''], site)
    assert.equal((await loseLeader(stage)).name, standby)
  },
)

let barred = ''
// The replica in the failed primary's site is preferred, but the DCS refuses it the lock. A replica in the other site must then take over.
incident(
  'a preferred member that cannot get the lock is not waited for without end',
  {},
  async (stage) => {
    const site = siteOf(stage.leader)
    await stage.run(10_000)
    barred = neighbour(stage).name
    assert.notEqual(siteOf(await loseLeader(stage)), site)
  },
  {
    dcs: (dcs, host) =>
      overriding(dcs, {
        acquire: async (budget, basis) =>
          host.name === barred ? { kind: 'refused', reason: 'barred' } : dcs.acquire(budget, basis),
      }),
  },
)

// A switchover to the other site must promote a member of that site, although a replica in the primary's site has a higher `failover_priority`.
incident('a switchover to a site ends there, against a higher priority in the old site', {}, async (stage) => {
  const { leader } = stage
  neighbour(stage).tags = { failover_priority: 9 }
  await stage.run(10_000)
  requestSwitchover(stage.world, leader, null)
  await stage.until('another member leads', () => stage.primary !== null && stage.primary !== leader)
  assert.notEqual(siteOf(stage.leader), siteOf(leader))
  await stage.settled()
})

incident('a switchover to a site that lags is refused, although another member could take over', {}, async (stage) => {
  const { leader, world } = stage
  const repair = cutReplication(world, remote(stage))
  await stage.run(3000)
  requestSwitchover(world, leader, null)
  await stage.run(20_000)
  assert.equal(stage.primary?.name, leader.name)
  assert.match(viewFromKeys(world.store.tree.keys).failover?.refusal ?? '', /no candidate caught up/)
  repair()
})

// `synchronous_cross_site` changes to `remote_only` while the other site is down. The standby in the primary's own site must then leave the sync
// key.
for (const mode of [true, 'quorum'])
  incident(
    `strict remote_only stops waiting for a voter that turns out to be local (synchronous_mode ${mode})`,
    { synchronous_mode: mode, synchronous_mode_strict: true, synchronous_cross_site: 'local_only' },
    async (stage) => {
      const { tree } = stage.world.store
      await stage.run(20_000)
      assert.deepEqual(voters(stage), [neighbour(stage).name])
      for (const host of remote(stage)) crashHost(stage.world, host)
      await stage.run(30_000)
      const document = { ...viewFromKeys(tree.keys).config?.document, synchronous_cross_site: 'remote_only' }
      tree.put('config', JSON.stringify(document), null, null)
      await stage.until('the sync key names nobody', () => voters(stage).length === 0)
    },
  )

test('random faults break no invariant in clusters with sites', async () => {
  for (const seed of ['1', '2', '3']) {
    const request = {
      seed,
      hours: 0.15,
      without: new Set<number>(),
      traceLines: 0,
      pardoned: new Set<string>(),
      store: null,
    }
    assert.equal((await runSeed({ ...request, hasSites: true })).violation, null)
  }
})
