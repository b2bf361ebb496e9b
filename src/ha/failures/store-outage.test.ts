import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Scene } from '../testing/scene.ts'

test('a problem that begins during a DCS outage is recorded in the journal, although no member key can be written', async (t) => {
  const scene = new Scene()
  scene.primary().answers.load = 'unknown'
  scene.problems.report('raft_storage', { error: 'no space left', isOnlySlow: false })
  const record = t.mock.method(scene.ha.journal, 'record')
  await scene.cycle()
  const noted = record.mock.calls.map((call) => call.arguments[0]).find(({ what }) => what === 'problems')
  assert.deepEqual(noted?.detail, {
    texts: ['it can neither vote nor hold the leader lock, its Raft log fails: no space left'],
    codes: ['raft_storage'],
  })
})

test('with a hung Raft log a running primary renews its lease, but the leader of a standby cluster lets it expire', async () => {
  const renews = async (scene: Scene, problem: string | null): Promise<boolean> => {
    scene.problems.report('raft_storage', problem === null ? null : { error: problem, isOnlySlow: true })
    await scene.cycle()
    return scene.did('renew')
  }
  const standbyLeader = (): Scene => new Scene().config({ standby_cluster: { host: 'far' } }).leader('a')
  assert.equal(await renews(new Scene().primary(), 'a write hangs'), true)
  assert.equal(await renews(standbyLeader(), null), true)
  assert.equal(await renews(standbyLeader(), 'a write hangs'), false)
})
