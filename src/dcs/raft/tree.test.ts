import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualClock } from '../../../test/support/manual-clock.ts'
import type { Command } from '../../raft/kv/command.ts'
import type { StoreDeps, StoreIdentity } from '../tree/store.ts'
import type { Backend } from './backend.ts'
import { RaftTree } from './tree.ts'

const HANGS = 'raft: the leader does not answer'

/** A member whose group commits every command. Its own copy follows only while its disk works. */
async function member() {
  const group = { index: 0, applied: 0, renewals: 0, reads: 0, refuses: false, isDiskHung: false }
  const submit = async (command: Command) => {
    group.index += 1
    if (!group.isDiskHung) group.applied = group.index
    if (command.kind !== 'transaction') return { kind: 'result', result: { kind: 'opened', session: 1 } }
    if (command.transaction.branches[0]?.changes.some(({ kind }) => kind === 'lease')) group.renewals += 1
    return { kind: 'result', result: { kind: 'carried-out', branch: group.refuses ? null : 0, version: group.index } }
  }
  const local = {
    get index() {
      return group.applied
    },
    whenCurrent: async () => {
      group.reads += 1
      return group.isDiskHung ? HANGS : ((group.applied = group.index), null)
    },
    withPrefix: () => [{ key: '/c/leader', value: 'n2', version: group.applied, lease: null }],
    get: () => null,
    onChange: () => () => {},
    onLeaderRegained: () => () => {},
  }
  const backend = { start: async () => ({ kind: 'ready' }), access: { submit }, local } as unknown as Backend
  const identity = { name: 'n1', prefix: '/c/', mode: 'member', timing: { ttlMs: 30_000, loopWaitMs: 10_000 } }
  const clock = new ManualClock()
  const deps = { clock, random: { next: () => 0 } } as unknown as StoreDeps
  const tree = new RaftTree(backend, identity as unknown as StoreIdentity, deps)
  const budget = { deadline: clock.now(), signal: new AbortController().signal }
  await tree.start(budget.signal)
  return {
    group,
    renew: () => tree.prolong({ key: 'leader', text: 'n1', session: tree.session, mustAskDcs: true }, budget),
    publish: () =>
      tree.write(
        { key: 'members/n1', newValue: { text: '{}', onSession: true }, onlyIf: [[]], effort: 'once' },
        budget,
      ),
    release: () => tree.write({ key: 'leader', newValue: null, onlyIf: [[]], effort: 'once' }, budget),
  }
}

test('a member whose Raft log hangs before its copy shows the lock renews its lease at most once more, and goes on when the disk is back', async () => {
  const { group, renew, publish } = await member()
  group.isDiskHung = true
  assert.equal((await renew()).kind, 'kept')
  assert.deepEqual(await publish(), { kind: 'unknown', reason: HANGS })
  assert.deepEqual(await renew(), { kind: 'unknown', reason: HANGS })
  assert.equal(group.renewals, 1)
  group.isDiskHung = false
  assert.equal((await renew()).kind, 'kept')
})

test('a refused write shows the present key without a read, but only from a copy that includes the refusal', async () => {
  const { group, release } = await member()
  group.refuses = true
  const refused = await release()
  assert.equal(refused.kind === 'not-applied' && refused.present?.text, 'n2')
  assert.equal(group.reads, 0)
  group.isDiskHung = true
  assert.deepEqual(await release(), { kind: 'unknown', reason: HANGS })
})

test('a member whose Raft log hangs can still release the leader lock', async () => {
  const { group, renew, release } = await member()
  group.isDiskHung = true
  await renew()
  assert.equal((await release()).kind, 'applied')
})
