import assert from 'node:assert/strict'
import { test } from 'node:test'
import { KEYS } from '../../../src/cluster/keys/view.ts'
import { requestSwitchover } from '../faults/operator.ts'
import { killAgent, release } from '../faults/processes.ts'
import { perform, type Stage } from '../scenario.ts'
import { STORE } from '../store/service.ts'
import { REAL_STORES } from '../store/styles.ts'

/** The primary `b` loses the DCS for minutes, and goes on in failsafe mode. `c` is a cascading replica of `a`. */
async function play(stage: Stage): Promise<void> {
  if (stage.leader.name !== 'b') requestSwitchover(stage.world, stage.leader, stage.host('b'))
  await stage.until('b is the primary', () => stage.primary?.name === 'b')
  await stage.settled()
  const { world, leader, standbys } = stage
  const upstreams = (): string =>
    standbys.map((one) => one.server.postmaster?.receiver.link?.upstream.server.host).join()
  await stage.run(11_000)
  const expectReplication = async (when: string): Promise<void> => {
    await stage.run(45_000)
    stage.expect(upstreams() === 'b,a', `the replicas stream from b,a ${when}, not from ${upstreams()}`)
    let isAcknowledged = false
    leader.server.postmaster?.commits.commit(100, () => {
      isAcknowledged = true
    })
    await stage.run(1000)
    stage.expect(isAcknowledged, `the primary acknowledges commits ${when}`)
  }
  const reconnect = world.network.cutBothWays(leader.name, STORE)
  await stage.run(25_000)
  // On Kubernetes, a member disappears when its pod is evicted, which this deletion imitates. In any other DCS the member key has expired by now.
  world.store.tree.delete(KEYS.members + leader.name, null)
  await expectReplication('after its member key is gone')
  for (const standby of standbys) {
    killAgent(world, standby, true)
    release(world, standby)
  }
  await expectReplication('after a restart of their agents')
  reconnect()
  await stage.settled()
  stage.expect(stage.primary === leader, 'the primary is the same')
}

for (const [store, style] of Object.entries(REAL_STORES)) {
  test(`replicas go on streaming from a primary in failsafe mode whose member key is gone, on ${store}`, async () => {
    const scenario = {
      name: 'promised primary',
      tags: { c: { replicatefrom: 'a', nofailover: true } },
      config: { failsafe_mode: true, synchronous_mode: true, synchronous_mode_strict: true },
      options: { store: { ...style, tellsAll: false, watchDelayMs: 5 } },
      guard: { name: 'none', out: {} },
      play,
    }
    const { violations, trace } = await perform(scenario, { guarded: true, traceLines: 60 })
    assert.deepEqual(violations, [], trace.join('\n'))
  })
}
