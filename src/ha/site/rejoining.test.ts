import assert from 'node:assert/strict'
import { test } from 'node:test'
import { lsn } from '../../cluster/wal/lsn.ts'
import { timeline } from '../../cluster/wal/timeline.ts'
import { Scene, SYSTEM_ID } from '../testing/scene.ts'

function rejoining(rejoined: readonly string[]): Scene {
  return new Scene().config({ standby_cluster: { host: 'west1', port: 5432, rejoined } }).leader(null)
}

test('a member that cannot set its data aside keeps no other member from copying the partner', async () => {
  const waiting = rejoining([]).stopped('in production')
  assert.equal((await waiting.cycle()).rule, 'site-closed')
  assert.deepEqual([waiting.problems.list[0]?.code, waiting.did('set data aside')], ['site_rejoin_waits', false])

  const empty = rejoining(['a'])
  Object.assign(empty.server, { directory: { kind: 'empty' }, alive: false })
  empty.keys.delete('members/c')
  empty.member('b', { state: 'stopped' })
  assert.equal((await empty.cycle()).rule, 'wait-for-standby-leader')
  empty.member('b', { state: 'stopped', problems: waiting.problems.list.map(({ code, text }) => ({ code, text })) })
  assert.equal((await empty.cycle()).rule, 'clone')
})

test('a member that has been waiting to rejoin starts with its old data when the rejoin is called off', async () => {
  const s = rejoining([]).stopped('in production')
  assert.equal((await s.cycle()).rule, 'site-closed')
  s.config({})
  await s.cycle()
  await s.cycle()
  assert.ok(s.did('start following'), s.calls.join())
})

/**
 * The partner has the system identifier 99 since its upgrade.
 * @param system the identifier with which the partner answers
 */
function behindUpgraded(rejoined: readonly string[], replaces: readonly string[], system = '99'): Scene {
  const section = { host: 'west1', port: 5432, rejoined, upgraded: { system: '99', replaces } }
  const record = { old: { system: SYSTEM_ID }, new: { system: '99' } }
  const s = new Scene().config({ standby_cluster: section, upgrade_in_place: record })
  s.leader(null).stopped('shut down in recovery')
  s.server.rewindSource = { kind: 'primary', systemIdentifier: system, timeline: timeline(1), lsn: lsn(9), history: [] }
  return s
}

test("the first member to rejoin an upgraded partner writes the partner's system identifier to the DCS", async () => {
  const s = behindUpgraded([], ['a'])
  await s.cycle()
  assert.ok(s.did('set data aside as replaced') && !s.did('initialize 99'), s.calls.join())
  s.server.directory = { kind: 'empty' }
  await s.cycle()
  assert.equal(s.keys.get('initialize'), '99')
})

test('a member that rejoins an upgraded partner after the DCS has got the new system identifier does not exit over the mismatch, and keeps its old data aside if demote-cluster has not marked them as replaceable', async () => {
  const s = behindUpgraded(['b'], ['b'])
  s.keys.set('initialize', '9999999999')
  assert.equal((await s.cycle()).rule, 'site-closed')
  assert.ok(s.did('set data aside as kept'), s.calls.join())
})

test('a member with an unrelated database that joins after a rejoin is not stopped, and its data is not set aside', async () => {
  for (const s of [rejoining(['b', 'c']), behindUpgraded(['b', 'c'], [])]) {
    Object.assign(s.server, { systemIdentifier: '6000000000000000006', alive: true, state: 'running' })
    assert.deepEqual(
      [(await s.cycle()).rule, s.did('stop'), s.did('set data aside')],
      ['system-id-mismatch', false, false],
    )
  }
})

test('a member keeps its data in place if the partner no longer has the system identifier that demote-cluster has recorded', async () => {
  const s = behindUpgraded([], ['a'], '98')
  await s.cycle()
  assert.deepEqual([s.problems.list[0]?.code, s.did('set data aside')], ['site_rejoin_waits', false])
})
