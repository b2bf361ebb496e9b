import assert from 'node:assert/strict'
import { test } from 'node:test'
import { runCycle } from '../cycle.ts'
import { Scene } from '../testing/scene.ts'
import { bootstrapOnRequest } from './bootstrap.ts'

test('after a wipe of the DCS, a member that has lost its data waits ttl for members with data before it creates a new cluster', async () => {
  const s = new Scene().leader('b')
  await s.cycle()
  s.newCluster()
  assert.equal((await s.cycle()).rule, 'wait-for-leader')
  assert.ok(!s.did('initialize'))
  s.nowMs += 29_000
  assert.equal((await s.cycle()).rule, 'wait-for-leader')
  s.nowMs += 1000
  assert.equal((await s.cycle()).rule, 'bootstrap', 'nobody has any')
})

test('the wait of ttl before a bootstrap begins again if the initialize key was written in between', async () => {
  const s = new Scene().leader('b')
  await s.cycle()
  await s.newCluster().cycle()
  s.nowMs += 29_000
  s.keys.set('initialize', '7000000000000000001')
  await s.cycle()
  s.newCluster().nowMs += 2000
  assert.equal((await s.cycle()).rule, 'wait-for-leader')
})

test('no new cluster is created while another member shows that it has data', async () => {
  const s = new Scene().newCluster().member('c', { role: 'replica' })
  assert.equal((await s.cycle()).rule, 'wait-for-leader')
  s.nowMs += 600_000
  assert.equal((await s.cycle()).rule, 'wait-for-leader')
  s.keys.delete('members/c')
  assert.equal((await s.cycle()).rule, 'bootstrap', 'its agent is gone')
})

function listing(...members: string[]): Scene {
  const s = new Scene().newCluster()
  Object.assign(s.ha.bootstrap, { listedMembers: () => members })
  return s
}

const request = (s: Scene) => bootstrapOnRequest(s.ha, new AbortController().signal)

test('no cluster is created until every member in bootstrap.members is present and empty', async () => {
  const s = listing('a', 'b', 'c', 'd')
  assert.equal((await s.cycle()).rule, 'wait-for-leader')
  assert.match(s.problems.list[0]?.text ?? '', /: d is absent .* Waiting for its agent to start$/)
  assert.deepEqual(s.problems.list[0]?.reasons, ['members_absent'])
  s.member('d', { role: 'uninitialized', problems: [{ code: 'data_unusable', text: 'EIO' }] })
  assert.equal((await s.cycle()).rule, 'wait-for-leader')
  assert.match(s.problems.list[0]?.text ?? '', /d cannot read its data directory/)
  s.member('d', { role: 'uninitialized' })
  assert.equal((await s.cycle()).rule, 'bootstrap')
  assert.deepEqual(s.problems.list, [])
})

test('if a member stays out of the Raft group because it has the log of an earlier group, a bootstrap request is refused for that reason, and no member is reported as absent', async () => {
  const s = listing('d')
  s.problems.report('raft_outsider', { addresses: ['n3:2380'], isRecovered: false })
  assert.match((await request(s)).text, /a member has the Raft log of an earlier group/)
  await s.cycle()
  assert.doesNotMatch(JSON.stringify(s.problems.list), /absent/)
})

test('without bootstrap.members, no cluster is created until the agent at every Raft address is present and empty', async () => {
  const s = new Scene().newCluster()
  Object.assign(s.ha.dcs, { partnerAgents: () => ['192.0.2.4:2380'] })
  assert.equal((await s.cycle()).rule, 'wait-for-leader')
  assert.match(s.problems.list[0]?.text ?? '', /192.0.2.4:2380 is absent/)
  s.member('d', { role: 'uninitialized', raft_addr: '192.0.2.4:2380' })
  assert.equal((await s.cycle()).rule, 'bootstrap')
})

test('a configuration that must create no cluster creates none on request either, and says why', async () => {
  const s = new Scene().newCluster()
  Object.assign(s.ha.bootstrap, { refusal: () => 'a password is published' })
  assert.equal((await s.cycle()).rule, 'wait-for-leader')
  const text = 'No new cluster is created: a password is published'
  assert.equal(s.problems.list[0]?.text, text)
  assert.deepEqual(await request(s), { ok: false, text })
})

test('bootstrap.members may list a member by the host of its REST address', async () => {
  const s = listing('2001:db8::d')
  assert.equal((await s.cycle()).rule, 'wait-for-leader')
  s.member('d', { role: 'uninitialized', api_url: 'https://[2001:db8::d]:8008/patroni' })
  assert.equal((await s.cycle()).rule, 'bootstrap')
})

test('a bootstrap request overrides the wait for an absent member, but is refused if a member has data or a cluster exists', async () => {
  const withData = listing('d').member('c', { role: 'replica' })
  assert.deepEqual(await request(withData), { ok: false, text: 'No new cluster is created: c has data' })
  const existing = listing('d')
  existing.keys.set('initialize', '7000000000000000001')
  assert.equal((await request(existing)).ok, false)
  assert.ok(!withData.did('initialize') && !existing.did('initialize'))
  assert.deepEqual(await request(listing('d')), { ok: true, text: 'trying to bootstrap a new cluster' })
})

test('no cluster is created while a member key reports the Raft log of an earlier group, even if bootstrap.members is empty', async () => {
  const s = listing()
  s.member('b', { role: 'uninitialized', problems: [{ code: 'raft_outsider', text: '192.0.2.3:2380 stays out' }] })
  assert.equal((await s.cycle()).rule, 'wait-for-leader')
})

for (const [sign, appear] of Object.entries({
  'publishes its key': (s: Scene) => s.member('c', { role: 'replica' }),
  'writes the initialize key': (s: Scene) => s.keys.set('initialize', '7999999999999999999'),
})) {
  test(`a running bootstrap is cancelled and its server stopped when a member with data ${sign}`, async () => {
    const s = listing()
    const create = (signal: AbortSignal) => new Promise((end) => signal.addEventListener('abort', () => end(false)))
    Object.assign(s.ha.bootstrap, { create })
    assert.equal((await runCycle(s.ha, new AbortController().signal)).rule, 'bootstrap')
    appear(s)
    assert.equal((await runCycle(s.ha, new AbortController().signal)).rule, 'bootstrap-failed')
    assert.ok(s.did('stop immediate') && !s.did('take'))
  })
}

test('a bootstrapping member does not take the lock if another member has overwritten the initialize key first', async () => {
  const s = new Scene().primary().leader(null).remembers('bootstrap', { active: true, isSetUp: true })
  for (const name of ['b', 'c']) s.member(name, { role: 'uninitialized' })
  s.keys.set('initialize', '')
  s.answers.initialize = 'refused'
  assert.equal((await s.cycle()).rule, 'initialize-lost')
  assert.ok(!s.did('take'))
})

test('while a member has old data that were set aside for a copy, a new cluster is created only on a bootstrap request', async () => {
  const own = listing()
  Object.assign(own.ha.copies, {
    reportOldData: async () => own.problems.report('old_data_kept', { path: 'data.replaced', keptBecause: 'needed' }),
  })
  const other = listing().member('c', { role: 'uninitialized', problems: [{ code: 'old_data_kept', text: 'x' }] })
  for (const s of [own, other]) {
    assert.equal((await s.cycle()).rule, 'wait-for-leader')
    assert.match(JSON.stringify(s.problems.list), /set aside for a copy/)
    assert.ok((await request(s)).ok)
  }
})

test('a failed bootstrap does not delete the initialize key if another member created it during the stop of the server, or the DCS cannot be read afterwards', async () => {
  const rivalClaims = (s: Scene): void => void s.keys.set('initialize', '')
  const readFails = (s: Scene): void => void Object.assign(s.answers, { load: 'unknown' })
  for (const meanwhile of [rivalClaims, readFails]) {
    const s = new Scene().leader(null).stopped('shut down').remembers('bootstrap', { active: true, isSetUp: false })
    if (meanwhile === rivalClaims) s.keys.delete('initialize')
    else s.keys.set('initialize', '')
    s.ha.lifecycle.stop = async () => {
      meanwhile(s)
      return 'stopped'
    }
    assert.equal((await s.cycle()).rule, 'bootstrap-failed')
    assert.ok(!s.did('delete initialize'), meanwhile.name)
  }
})
