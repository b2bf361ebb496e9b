import assert from 'node:assert/strict'
import { test } from 'node:test'
import { KEYS, viewFromKeys } from '../../../src/cluster/keys/view.ts'
import { perform, type Stage } from '../scenario.ts'
import { STORE } from '../store/service.ts'

/**
 * The primary's machine is frozen. The first winner of the election writes its own name into the sync key as the leader, and loses the DCS at that
 * moment. It is never promoted, and still streams from the old primary.
 */
async function play(stage: Stage): Promise<void> {
  const { world, leader: old } = stage
  await stage.run(20_000)
  const { agent, guard } = old
  const { postmaster } = old.server
  for (const one of [guard, agent, postmaster]) one?.process.freeze()
  let reconnect: (() => void) | undefined
  world.store.tree.onChange((key) => {
    const { leader } = viewFromKeys(world.store.tree.keys).sync
    if (key === KEYS.sync && leader !== null && leader !== old.name)
      reconnect ??= world.network.cutBothWays(leader, STORE)
  })
  await stage.until('the first winner has lost the DCS', () => reconnect !== undefined, 60_000)
  // This frees the lock for a second election. The first winner's member key still exists, so the second winner asks that member for its vote.
  world.store.tree.delete(KEYS.leader, null)
  await stage.run(15_000)
  world.exemptions.allow('resumed writer', world.scheduler.now + 8010)
  postmaster?.process.thaw({ timersFirst: false })
  let isAcknowledged = false
  postmaster?.commits.commit(100, () => {
    isAcknowledged = true
  })
  await stage.run(8000)
  const hasSuccessor = world.singleWriter.writers().some((one) => one !== old.server)
  stage.expect(isAcknowledged, 'the old primary still has a standby')
  stage.expect(!hasSuccessor, 'no member was promoted beside it')
  guard.process.thaw({ timersFirst: true })
  await stage.run(100)
  agent?.process.thaw({ timersFirst: true })
  reconnect?.()
  await stage.run(60_000)
  await stage.settled()
}

test('if the sync key names as leader an election winner that was never promoted, the next winner does not take that standby for the demoted old primary, and is not promoted while the real old primary can still commit', async () => {
  const scenario = {
    name: 'unpromoted',
    config: { synchronous_mode: 'quorum' },
    guard: { name: 'none', out: {} },
    play,
  }
  const { violations, trace } = await perform(scenario, { guarded: true, traceLines: 60 })
  assert.deepEqual(violations, [], trace.join('\n'))
})
