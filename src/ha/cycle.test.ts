import assert from 'node:assert/strict'
import { test } from 'node:test'
import { printJson } from '../cluster/text/json.ts'
import { lsn } from '../cluster/wal/lsn.ts'
import { timeline } from '../cluster/wal/timeline.ts'
import type { RuleId } from './messages.ts'
import { recordStartRequested } from './recovery/start.ts'
import { Scene, SYSTEM_ID } from './testing/scene.ts'

interface Case {
  readonly title: string
  readonly scene: (scene: Scene) => void
  readonly rule: RuleId
  /** Calls that the cycle must make, among others. */
  readonly did?: readonly string[]
  readonly didNot?: readonly string[]
  readonly said?: string
  readonly check?: (scene: Scene) => void
}

/** The server was told to promote, and is still in recovery. */
function promoting(scene: Scene): Scene {
  Object.assign(scene.server, { role: 'promoted', inRecovery: true })
  return scene
}

const CASES: readonly Case[] = [
  // -- the DCS
  {
    title: 'a replica waits when the store does not answer',
    scene: (s) => {
      s.leader('b').answers.load = 'unknown'
    },
    rule: 'store-inaccessible',
    didNot: ['stop'],
  },
  {
    title: 'a primary is demoted when the store does not answer',
    scene: (s) => {
      s.primary().answers.load = 'unknown'
    },
    rule: 'demoted-store-inaccessible',
    did: ['stop fast', 'start following nobody as replica'],
    didNot: ['release'],
  },
  {
    title: 'in a pause a primary keeps running when the store does not answer',
    scene: (s) => {
      s.primary().config({ pause: true })
      s.remembers('settings', { paused: true })
      s.answers.load = 'unknown'
    },
    rule: 'store-inaccessible',
    didNot: ['stop'],
  },
  {
    title:
      'a primary whose lock renewal gets no answer is stopped in fast mode, as in a DCS outage, and not in immediate mode, as for a lost lock',
    scene: (s) => {
      s.primary().answers.renew = 'unknown'
    },
    rule: 'demoted-store-inaccessible',
    did: ['stop fast'],
    didNot: ['stop immediate'],
  },
  // -- data directory
  {
    title: 'an empty member copies the leader',
    scene: (s) => {
      s.leader('b').server.directory = { kind: 'empty' }
      s.server.alive = false
    },
    rule: 'clone',
    did: ['clone', 'start following b as replica'],
  },
  {
    title: 'an empty member copies a replica that has the tag clonefrom',
    scene: (s) => {
      s.leader('b').member('c', { tags: { clonefrom: true } })
      Object.assign(s.server, { directory: { kind: 'empty' }, alive: false })
    },
    rule: 'clone',
    said: "bootstrapped from replica 'c'",
  },
  {
    title: 'without an initialize key, the member that creates it bootstraps the cluster',
    scene: (s) => {
      s.newCluster()
    },
    rule: 'bootstrap',
    did: ['initialize ', 'bootstrap'],
  },
  {
    title: 'a member that loses the race for the initialize key does not bootstrap',
    scene: (s) => {
      s.newCluster().answers.initialize = 'refused'
    },
    rule: 'initialize-lost',
    didNot: ['bootstrap'],
  },
  {
    title: 'a member with the tag nofailover does not bootstrap a new cluster',
    scene: (s) => {
      s.newCluster().tags = { nofailover: true }
    },
    rule: 'wait-for-leader',
  },
  {
    title: 'a member with an empty data directory releases the lock',
    scene: (s) => {
      s.primary()
      Object.assign(s.server, { directory: { kind: 'empty' }, alive: false })
    },
    rule: 'lock-released-directory-empty',
    did: ['release'],
  },
  {
    title: 'an unreadable data directory is reported as a problem, and left untouched',
    scene: (s) => {
      s.leader('b')
      Object.assign(s.server, { directory: { kind: 'inaccessible', reason: 'EACCES' }, alive: false })
    },
    rule: 'directory-inaccessible',
    didNot: ['clone', 'remove'],
    check: (s) =>
      assert.deepEqual(s.problems.list, [
        {
          code: 'data_unusable',
          text: 'its data directory cannot be read: EACCES',
          facts: { case: 'unreadable', error: 'EACCES' },
        },
      ]),
  },
  {
    title: 'data that pg_controldata cannot read keep the server down, and are reported as a problem',
    scene: (s) => {
      s.leader('b')
      Object.assign(s.server, { systemIdentifier: null, alive: false })
    },
    rule: 'system-id-invalid',
    didNot: ['clone', 'remove', 'start'],
    said: 'ERROR This member cannot be started: pg_controldata finds no database',
    check: (s) => assert.equal(s.problems.list[0]?.code, 'data_unusable'),
  },
  {
    title: 'a stopped leader whose data pg_controldata cannot read releases the lock',
    scene: (s) => {
      s.primary()
      Object.assign(s.server, { systemIdentifier: null, alive: false })
    },
    rule: 'system-id-invalid',
    did: ['release'],
    didNot: ['clone', 'remove', 'start'],
  },
  {
    title: 'a leader whose data pg_controldata cannot read does not release the lock while its server runs',
    scene: (s) => {
      s.primary()
      Object.assign(s.server, { systemIdentifier: null })
    },
    rule: 'system-id-invalid',
    didNot: ['release'],
  },
  {
    title: 'a new cluster writes its system identifier, its configuration and the leader key, in this order',
    scene: (s) => {
      s.primary().leader(null).keys.set('initialize', '')
      for (const name of ['b', 'c']) s.member(name, { role: 'uninitialized' })
      s.remembers('bootstrap', { active: true, isSetUp: true })
    },
    rule: 'initialized',
    check: (s) => {
      const order = s.calls.filter((call) => /^(initialize|config|take)/.test(call))
      assert.deepEqual(order, [`initialize ${SYSTEM_ID}`, 'config', 'take'])
    },
  },
  {
    title: 'a member abandons its bootstrap if another member has created the cluster meanwhile',
    scene: (s) => {
      s.primary().leader('b').keys.set('initialize', '7999999999999999999')
      s.remembers('bootstrap', { active: true, isSetUp: true })
    },
    rule: 'bootstrap-failed',
    did: ['stop immediate', 'move data directory aside'],
    didNot: ['take', 'initialize', 'delete initialize'],
  },
  {
    title: 'a failed bootstrap deletes the initialize key and moves its data aside',
    scene: (s) => {
      s.leader(null).stopped('shut down').keys.set('initialize', '')
      s.remembers('bootstrap', { active: true, isSetUp: false })
    },
    rule: 'bootstrap-failed',
    did: ['delete initialize', 'move data directory aside'],
  },
  // -- system identifier
  {
    title: 'the agent exits if its data belong to another cluster',
    scene: (s) => {
      s.leader('b').keys.set('initialize', '7999999999999999999')
    },
    rule: 'system-id-mismatch',
    said: 'CRITICAL system ID mismatch, node a belongs to a different cluster: 7999999999999999999 != 7000000000000000001',
  },
  {
    title: 'a replica that no agent has managed before does not join a cluster without a leader',
    scene: (s) => {
      s.keys.delete('initialize')
      s.server.callbackAttempted = false
    },
    rule: 'join-aborted',
    didNot: ['stop', 'initialize'],
  },
  {
    title: 'a replica that no agent has managed before takes the lock if a failover request names it',
    scene: (s) => {
      s.keys.delete('initialize')
      s.keys.set('failover', '{"member":"a"}')
      s.server.callbackAttempted = false
    },
    rule: 'promote-by-acquiring',
    did: ['initialize', 'acquire'],
  },
  // -- not running
  {
    title: 'a crashed primary that still has the lock is started again as a primary',
    scene: (s) => {
      s.primary().stopped('in production')
    },
    rule: 'start-in-place',
    did: ['renew', 'start as primary'],
  },
  {
    title: 'a server that exited during its promotion leaves the lock to a member that can take over',
    scene: (s) => {
      s.leader('a').stopped('in archive recovery').peer('b')
      s.remembers('promotion', { failed: true })
    },
    rule: 'lock-released-promotion',
    did: ['release'],
    didNot: ['follow'],
  },
  {
    title: 'a server that exited during its promotion is started again with the lock if no other member can take over',
    scene: (s) => {
      s.leader('a').stopped('in archive recovery')
      s.remembers('promotion', { failed: true })
    },
    rule: 'start-readonly-with-lock',
    didNot: ['release'],
  },
  {
    title: 'a promotion that failed on a full disk is not tried again at once',
    scene: (s) => {
      s.leader('a').stopped('in archive recovery')
      s.remembers('promotion', { failed: true })
      s.remembers('report', { problems: [{ code: 'disk_full', text: 'the disk is full' }] })
      Object.assign(s.ha.postgres, { stateSince: s.nowMs - 1000 })
    },
    rule: 'promotion-waits-for-room',
    didNot: ['release', 'follow'],
  },
  {
    title: 'with primary_start_timeout 0 a crashed primary fails over if another member can take over',
    scene: (s) => {
      s.config({ primary_start_timeout: 0 }).primary().stopped('in production').peer('b')
    },
    rule: 'crashed-fail-over',
    did: ['release'],
    didNot: ['start as primary'],
  },
  {
    title: 'with primary_start_timeout 0 a crashed primary is started again if no other member can take over',
    scene: (s) => {
      s.config({ primary_start_timeout: 0 }).primary().stopped('shut down')
    },
    rule: 'start-readonly-with-lock',
  },
  {
    title: 'a lock holder whose primary is stopped when the agent starts first starts it as a standby',
    scene: (s) => {
      s.primary().stopped('shut down')
      s.server.role = 'demoted'
    },
    rule: 'start-readonly-with-lock',
    did: ['start following nobody as replica'],
  },
  {
    title:
      'a crashed server without the lock runs crash recovery in single-user mode, because pg_rewind needs a clean shutdown',
    scene: (s) => {
      s.leader('b').stopped('in production')
    },
    rule: 'single-user-recovery',
    did: ['single user recovery'],
  },
  {
    title: 'a stopped replica is started, and follows the leader',
    scene: (s) => {
      s.leader('b').stopped('shut down in recovery')
    },
    rule: 'start-secondary',
    did: ['start following b as replica'],
  },
  {
    title: 'a server whose history has diverged is rewound',
    scene: (s) => {
      s.leader('b').stopped('shut down')
      Object.assign(s.server, { inRecovery: false, timeline: 1, lsn: 2000 })
      const history = [{ timeline: timeline(1), switchpoint: lsn(1500), reason: '' }]
      s.server.rewindSource = { kind: 'primary', timeline: timeline(2), lsn: lsn(5000), history }
    },
    rule: 'rewind',
    did: ['rewind'],
  },
  {
    title: 'in pause a stopped primary stays stopped and gives the lock back',
    scene: (s) => {
      s.primary().config({ pause: true }).stopped('shut down')
    },
    rule: 'paused-lock-removed-not-running',
    did: ['release'],
    didNot: ['start'],
  },
  {
    title: 'a primary whose start has failed releases the lock',
    scene: (s) => {
      s.primary().stopped('in production')
      recordStartRequested(s.ha.memory)
    },
    rule: 'lock-removed-start-failed',
    did: ['on_role_change demoted', 'release'],
  },
  // -- the race
  {
    title: 'a replica takes the free lock and is promoted if no member is ahead',
    scene: (s) => {
      s.leader(null)
        .peer('b')
        .peer('c', { lsn: lsn(900) })
    },
    rule: 'promote-by-acquiring',
    did: ['acquire', 'promote'],
  },
  {
    title: 'a replica does not take the free lock if another member is ahead',
    scene: (s) => {
      s.leader(null).peer('b', { lsn: lsn(1001) })
    },
    rule: 'follow-not-healthiest',
    didNot: ['acquire'],
    said: 'Wal position of b is ahead of my wal position',
  },
  {
    title: 'a replica stands back while the old primary still runs',
    scene: (s) => {
      s.leader(null).peer('b', { inRecovery: false, role: 'primary', lsn: lsn(0) })
    },
    rule: 'follow-not-healthiest',
    didNot: ['acquire'],
    said: 'Primary (b) is still alive',
  },
  {
    title: 'a replica stands back if it is too far behind the position that the last leader published',
    scene: (s) => {
      s.leader(null).keys.set('status', printJson({ optime: 5_000_000 }))
    },
    rule: 'follow-not-healthiest',
    said: 'My wal position exceeds maximum replication lag',
  },
  {
    title: 'a replica is not promoted if another member takes the free lock first',
    scene: (s) => {
      s.leader(null).answers.acquire = 'refused'
    },
    rule: 'follow-race-lost',
    didNot: ['promote'],
  },
  {
    title: 'a member that must not be promoted does not take the free lock',
    scene: (s) => {
      s.leader(null).tags = { nofailover: true }
    },
    rule: 'follow-not-allowed',
    didNot: ['acquire'],
  },
  {
    title: "a primary on an older timeline than the cluster's does not take the lock back",
    scene: (s) => {
      s.primary()
        .leader(null)
        .keys.set('history', printJson([[1, 500, 'x', 't', 'b']]))
    },
    rule: 'demote-not-healthiest',
    did: ['stop immediate'],
    said: 'My timeline 1 is behind last known cluster timeline 2',
  },
  {
    title: 'a running primary whose leader key has vanished takes the lock back',
    scene: (s) => {
      s.primary().leader(null)
    },
    rule: 'acquired-lock',
    did: ['acquire'],
    didNot: ['promote', 'stop'],
  },
  {
    title: 'a member whose required watchdog does not work stays out of the race',
    scene: (s) => {
      s.leader(null).fenceHealthy = false
    },
    rule: 'follow-not-healthiest',
    said: 'This member cannot take over while its watchdog does not work',
  },
  {
    title: 'with synchronous replication a member that the sync key does not name does not take the free lock',
    scene: (s) => {
      s.config({ synchronous_mode: true })
        .leader(null)
        .keys.set('sync', printJson({ leader: 'b', sync_standby: 'c', quorum: 0 }))
    },
    rule: 'follow-not-healthiest',
    didNot: ['acquire'],
  },
  {
    title: 'the candidate of a manual failover takes over although it is behind',
    scene: (s) => {
      s.leader(null)
        .request({ member: 'a' })
        .keys.set('status', printJson({ optime: 5_000_000 }))
    },
    rule: 'promote-by-acquiring',
    did: ['failover'],
  },
  {
    title: 'the other members leave the lock to the candidate of a switchover',
    scene: (s) => {
      s.leader(null).request({ leader: 'b', member: 'c' }).peer('c')
    },
    rule: 'follow-not-healthiest',
    didNot: ['acquire'],
    said: 'switchover: a leaves the lock to the candidate c',
  },
  {
    title: 'if the candidate of a switchover has the tag nofailover, another member logs that and takes the lock',
    scene: (s) => {
      s.leader(null)
        .request({ leader: 'b', member: 'c' })
        .member('c', { tags: { nofailover: true } })
        .peer('c', { tags: { nofailover: true } })
    },
    rule: 'promote-by-acquiring',
    said: 'WARNING switchover: member c is not allowed to promote',
  },
  {
    title: 'a switchover that is scheduled for later does not reserve a free lock for its candidate',
    scene: (s) => {
      s.leader(null).request({ leader: 'b', member: 'c', scheduled_at: '2030-01-01T00:00:00+00:00' }).peer('c')
    },
    rule: 'promote-by-acquiring',
  },
  {
    title: 'in a pause a replica does not take the free lock',
    scene: (s) => {
      s.leader(null).config({ pause: true })
    },
    rule: 'no-action',
    didNot: ['acquire'],
  },
  // -- locked
  {
    title: 'a healthy primary renews its lock and publishes its WAL position',
    scene: (s) => {
      s.primary()
    },
    rule: 'leader-with-lock',
    did: ['renew', 'status 1000'],
  },
  {
    title: 'a primary is demoted at once if the DCS refuses the renewal of its lock',
    scene: (s) => {
      s.primary().answers.renew = 'refused'
    },
    rule: 'demoted-renewal-refused',
    did: ['stop immediate'],
    said: 'ERROR failed to update leader lock',
  },
  {
    title: 'in a pause a primary keeps running if the DCS refuses the renewal of its lock',
    scene: (s) => {
      s.primary().config({ pause: true }).answers.renew = 'refused'
    },
    rule: 'paused-keep-primary-without-renewal',
    didNot: ['stop'],
  },
  {
    title: 'a primary without the lock is demoted at once',
    scene: (s) => {
      s.primary().leader('b')
    },
    rule: 'demote-no-lock',
    did: ['stop immediate'],
  },
  {
    title: 'a replica that already follows the leader is neither reloaded nor restarted',
    scene: (s) => {
      s.leader('b')
    },
    rule: 'following-leader',
    didNot: ['start', 'reload', 'stop'],
  },
  {
    title: 'a replica that follows another server is pointed at the leader by a reload',
    scene: (s) => {
      s.leader('b').server.difference = 'reload'
    },
    rule: 'following-leader',
    did: ['reload following b as replica'],
  },
  {
    title: 'a replica whose recovery settings need a restart is restarted by a long action',
    scene: (s) => {
      s.leader('b').server.difference = 'restart'
    },
    rule: 'following-leader',
    did: ['start following b as replica'],
  },
  {
    title: 'a primary whose required fence cannot work is demoted',
    scene: (s) => {
      s.primary().fenceWorks = false
    },
    rule: 'demote-fence',
    did: ['stop immediate', 'release'],
  },
  {
    title: 'a server that is being promoted is stopped if its required fence cannot work',
    scene: (s) => {
      promoting(s.primary()).fenceWorks = false
    },
    rule: 'demote-fence',
    did: ['stop immediate', 'release'],
  },
  {
    title: 'a server that is being promoted is stopped when another member has the lock',
    scene: (s) => {
      promoting(s.leader('b'))
    },
    rule: 'demote-no-lock',
    did: ['stop immediate', 'start following b as replica'],
  },
  {
    title: 'a server that is being promoted is stopped when the DCS refuses the renewal of its lock',
    scene: (s) => {
      promoting(s.primary()).answers.renew = 'refused'
    },
    rule: 'demoted-renewal-refused',
    did: ['stop immediate'],
  },
  {
    title: 'a server that is being promoted is stopped when the store does not answer',
    scene: (s) => {
      promoting(s.primary()).answers.load = 'unknown'
    },
    rule: 'demoted-store-inaccessible',
    did: ['stop fast'],
  },
  {
    title: 'in pause a primary without the lock keeps running, even if a check for divergence is due',
    scene: (s) => {
      s.primary().leader('b').config({ pause: true })
      s.remembers('store', { isResumed: true })
      s.remembers('divergence', { isComparisonPending: true })
    },
    rule: 'paused-primary-without-lock',
    didNot: ['stop', 'rewind'],
  },
  {
    title: 'in pause a standby gives the lock back',
    scene: (s) => {
      s.leader('a').config({ pause: true })
    },
    rule: 'paused-lock-removed-not-primary',
    did: ['release'],
  },
  // -- requests
  {
    title: 'a switchover with a healthy candidate demotes the primary',
    scene: (s) => {
      s.primary()
        .request({ leader: 'a', member: 'b' })
        .peer('b', { lsn: lsn(1120) })
    },
    rule: 'demoting-for-request',
    did: ['stop fast', 'release', 'start following'],
  },
  {
    title: 'a switchover without a healthy candidate is dismissed, and the failover key is emptied',
    scene: (s) => {
      s.primary().request({ leader: 'a', member: 'b' })
    },
    rule: 'leader-with-lock',
    did: ['failover'],
    didNot: ['stop'],
    said: 'switchover: no healthy members found, switchover is not possible',
  },
  {
    title: 'a switchover that names another member as the leader is dismissed',
    scene: (s) => {
      s.primary().request({ leader: 'c', member: 'b' }).peer('b')
    },
    rule: 'leader-with-lock',
    said: 'switchover: leader name does not match: c != a',
  },
  {
    title: 'a switchover that is scheduled for later stays pending, and the primary keeps running',
    scene: (s) => {
      s.primary().request({ leader: 'a', member: 'b', scheduled_at: '2026-01-02T13:00:00+00:00' }).peer('b')
    },
    rule: 'leader-with-lock',
    didNot: ['failover', 'stop'],
    said: 'A switchover is scheduled for 2026-01-02T13:00:00+00:00, in 3600 s',
  },
  {
    title: 'a scheduled switchover whose time was missed is dropped',
    scene: (s) => {
      s.primary().request({ leader: 'a', member: 'b', scheduled_at: '2026-01-02T11:00:00+00:00' }).peer('b')
    },
    rule: 'leader-with-lock',
    did: ['failover'],
    said: 'is dropped: that time has passed, or is not valid',
  },
  // -- standby cluster
  {
    title: 'the standby leader follows the remote primary and never promotes',
    scene: (s) => {
      s.config({ standby_cluster: { host: 'far' } }).leader('a').server.role = 'standby_leader'
    },
    rule: 'standby-leader-with-lock',
    didNot: ['promote'],
  },
  {
    title: 'a replica in a standby cluster follows its standby leader',
    scene: (s) => {
      s.config({ standby_cluster: { host: 'far' } }).leader('b')
    },
    rule: 'following-standby-leader',
  },
]

for (const { title, scene, rule, did = [], didNot = [], said, check } of CASES) {
  test(`${title}: ${rule}`, async () => {
    const s = new Scene()
    scene(s)
    const result = await s.cycle()
    const story = `${result.text}\ncalls: ${s.calls.join(', ')}\n${s.log.join('\n')}`
    assert.equal(result.rule, rule, story)
    for (const call of did) assert.ok(s.did(call), `did not ${call}\n${story}`)
    for (const call of didNot) assert.ok(!s.did(call), `did ${call}\n${story}`)
    if (said !== undefined) assert.ok(s.said(said), `did not say ${said}\n${story}`)
    assert.ok(!s.said('BUG') && !s.said('Unexpected exception'), story)
    check?.(s)
  })
}
