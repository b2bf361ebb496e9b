import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type JsonObject, printJson } from '../../../cluster/text/json.ts'
import type { Instant } from '../../../cluster/time.ts'
import { lsn } from '../../../cluster/wal/lsn.ts'
import type { PeerAddress, PeerStatus } from '../../../ports/peers.ts'
import { Scene } from '../../testing/scene.ts'

const url = (name: string): string => `http://${name}:8008/patroni`

/** The lock is free, and the failsafe record names the members in `record`. `b` and `c` have less WAL than this member, `a`. */
function scene(record: readonly string[], more: JsonObject = {}): Scene {
  const s = new Scene().config({ failsafe_mode: true, ...more }).leader(null)
  s.keys.set('failsafe', printJson(Object.fromEntries(record.map((name) => [name, url(name)]))))
  return s.peer('b', { lsn: lsn(900) }).peer('c', { lsn: lsn(900) })
}

const ANSWERS: readonly (readonly [title: string, answer: Partial<PeerStatus>, rule: string])[] = [
  ['is a standby', {}, 'promote-by-acquiring'],
  ['is a primary', { inRecovery: false }, 'follow-not-healthiest'],
  [
    'runs as a primary without the DCS, or has consented to one that does',
    { failsafeActive: true },
    'follow-not-healthiest',
  ],
  ['does not answer', { kind: 'unreachable' }, 'follow-not-healthiest'],
  ['says that its server is stopped', { kind: 'unreachable', stopped: true }, 'promote-by-acquiring'],
]
for (const [title, answer, rule] of ANSWERS) {
  test(`a member outside the failsafe record takes the lock only if no member in that record can be a primary; here one of them ${title}`, async () => {
    const s = scene(['b', 'c'])
    s.peers.set('c', { ...s.peers.get('c'), ...answer } as PeerStatus)
    assert.equal((await s.cycle()).rule, rule)
  })
}

test('a member that the failsafe record names takes the free lock even if no other member answers', async () => {
  const s = scene(['a', 'b', 'c'])
  s.peers.clear()
  assert.equal((await s.cycle()).rule, 'promote-by-acquiring')
})

test('in a standby cluster a member outside the failsafe record takes the free lock, because no member there can be a primary', async () => {
  const s = scene(['b'], { standby_cluster: { host: 'far' } })
  s.peers.clear()
  assert.equal((await s.cycle()).rule, 'standby-leader-by-acquiring')
})

test('a member does not yield to a member with a higher priority that cannot take over because it is outside the failsafe record', async () => {
  const s = scene(['a', 'b']).peer('c', { tags: { failover_priority: 5 } })
  assert.equal((await s.cycle()).rule, 'follow-not-healthiest', 'b answers, so c takes over')
  s.peers.delete('b')
  assert.equal((await s.cycle()).rule, 'promote-by-acquiring')
})

test('if the member with the most WAL cannot take over because it is outside the failsafe record, another member first streams that WAL from it', async () => {
  const upstreamWith = async (isRecordAnswering: boolean): Promise<string | null> => {
    const s = scene(['a', 'b']).peer('c', { lsn: lsn(900_000) })
    if (!isRecordAnswering) s.peers.delete('b')
    assert.equal((await s.cycle()).rule, 'follow-not-healthiest')
    return s.ha.memory.freeLock.catchUpFrom
  }
  assert.equal(await upstreamWith(true), null, 'c takes over itself')
  assert.equal(await upstreamWith(false), 'c')
})

test('a manual failover to a member outside the failsafe record warns of each member in that record that does not answer, and so may be a primary', async () => {
  const warning = (who: string): string => `WARNING manual failover: ${who} does not answer and may be a primary`
  const s = scene(['b', 'c']).request({ member: 'a' })
  s.peers.delete('c')
  assert.equal((await s.cycle()).rule, 'promote-by-acquiring')
  assert.ok(s.said(warning('c')) && !s.said(warning('b')))
  const named = scene(['a', 'c']).request({ member: 'a' })
  named.peers.delete('c')
  assert.equal((await named.cycle()).rule, 'promote-by-acquiring')
  assert.ok(!named.said(warning('c')), 'it would have been asked for its consent')
})

test('a switchover candidate that is outside the failsafe record or the sync key logs why it cannot take over, and clears the request so that others can', async () => {
  const leftOut = scene(['b', 'c']).request({ leader: 'b', member: 'a' })
  leftOut.peers.delete('c')
  const sync = scene(['a'], { synchronous_mode: true }).request({ leader: 'b', member: 'a' })
  sync.keys.set('sync', printJson({ leader: 'b', quorum: 0, sync_standby: 'c' }))
  for (const [s, because] of [
    [leftOut, 'the failsafe record of the last leader does not name it, and c may be a primary without a DCS'],
    [sync, 'it is no synchronous standby'],
  ] as const) {
    assert.equal((await s.cycle()).rule, 'follow-not-healthiest')
    assert.ok(
      s.said(`WARNING switchover: I do not take over, because ${because}; any other member may`),
      s.log.join('\n'),
    )
    assert.equal(s.keys.get('failover'), '{}')
  }
})

test('an agent that has just started does not take the free lock while another member has given failsafe consent to a primary', async () => {
  const s = scene(['a', 'b', 'c']).peer('b', { failsafeActive: true })
  s.remembers('consent', { agentStartedAt: s.nowMs as Instant })
  assert.equal((await s.cycle()).rule, 'follow-not-healthiest')
  s.peer('b')
  assert.equal((await s.cycle()).rule, 'promote-by-acquiring')
})

test('a server whose data directory has become inaccessible is reported as stopped', async () => {
  const s = new Scene().leader('b')
  Object.assign(s.server, { alive: false, directory: { kind: 'inaccessible', reason: 'no such disk' } })
  assert.equal((await s.cycle()).rule, 'directory-inaccessible')
  assert.equal(s.server.state, 'stopped')
})

test('before it takes the lock, a newly started agent asks for the status of the others at the addresses in their member keys if the primary was shut down cleanly, and otherwise at those in the failsafe record', async () => {
  const coldStart = async (status: JsonObject): Promise<string> => {
    const s = scene(['a', 'b', 'c'])
    s.remembers('consent', { agentStartedAt: s.nowMs as Instant })
    s.keys.set('failsafe', printJson({ a: url('old-a'), b: url('old-b'), c: url('old-c') }))
    s.keys.set('status', printJson(status))
    const statuses = async (members: readonly PeerAddress[]): Promise<readonly unknown[]> =>
      members.map(({ name, apiUrl }) => (apiUrl === url(name) ? s.peers.get(name) : { kind: 'unreachable', name }))
    Object.assign(s.ha.peers, { statuses })
    return (await s.cycle()).rule
  }
  assert.equal(await coldStart({ optime: 900, shutdown_lsn: 900 }), 'promote-by-acquiring')
  assert.equal(await coldStart({ optime: 900 }), 'follow-not-healthiest')
})
