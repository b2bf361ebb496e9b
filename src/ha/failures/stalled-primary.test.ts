import assert from 'node:assert/strict'
import { test } from 'node:test'
import { printStatus, type Status } from '../../cluster/keys/status.ts'
import type { JournalEvent } from '../../cluster/reports/journal-event.ts'
import { longAction } from '../../cluster/reports/long-action.ts'
import { type Observed } from '../../cluster/reports/member-problem.ts'
import { PROGRESSING, parseProgress, progressJson } from '../../cluster/reports/progress.ts'
import { type JsonObject, printJson } from '../../cluster/text/json.ts'
import type { Instant } from '../../cluster/time.ts'
import { lsn } from '../../cluster/wal/lsn.ts'
import type { ProbeAnswer, ProbeQuestion } from '../../ports/peers.ts'
import { type LoginFailure, Probe, type ProbeOutcome, type ProbeReadings } from '../../ports/postgres-probes.ts'
import type { Observation, ObservationOutcome, ServerActivity } from '../../ports/postgres-sql.ts'
import { progressVerdict } from '../progress/watch.ts'
import { Scene } from '../testing/scene.ts'

const PASSES = Promise.resolve<ProbeOutcome>({ kind: 'passed' })
const HANGS = new Promise<never>(() => {})
const CALM: ServerActivity = {
  freeConnections: 9,
  waitsForIo: false,
  startupWait: null,
  checkpointerPid: 1,
  endedXids: '1',
  clientMark: '',
}
const STANDBY = {
  pid: 7,
  applicationName: 'b',
  userName: 'r',
  clientAddr: 'b',
  state: 'streaming',
  syncState: 'async',
  syncPriority: 0,
  writeLsn: lsn(1000),
  flushLsn: lsn(1000),
  replayLsn: lsn(1000),
}

/** An idle, healthy primary with a cycle every 2 s; each test breaks one thing. */
class Primary {
  readonly scene = new Scene()
  readonly journal: JournalEvent[] = []
  disk = PASSES
  diskTests = 0
  connection = PASSES
  process: ProbeReadings['process'] = 'sleeping'
  readings: Partial<ProbeReadings> = {}
  seen: Partial<Observation> = {}
  activity: Partial<ServerActivity> = {}
  loginFault: LoginFailure['fault'] | null = null
  login: LoginFailure | undefined
  refusal: ObservationOutcome | null = null
  peers: Record<ProbeQuestion, ProbeAnswer> = { leader: 'passed', candidate: 'passed', dcs: 'failed' }
  /** The members whose PostgreSQL port the primary reaches. */
  reached = ['a', 'b']

  constructor(config: JsonObject = {}) {
    const { scene } = this
    const { ha } = scene
      .config({ ttl: 20, loop_wait: 2, retry_timeout: 3, ...config })
      .primary()
      .peer('b')
    const now = (): Instant => scene.nowMs as Instant
    const disk = new Probe(now, () => {
      this.diskTests++
      return this.disk
    })
    const connection = new Probe(now, () => this.connection)
    Object.assign(ha.probes, {
      read: () => ({
        at: now(),
        process: this.process,
        disk: disk.state,
        connection: connection.state,
        login: this.login,
        ...this.readings,
      }),
      testLogin: () => {
        const fault = this.loginFault
        this.login = fault ? { fault, since: this.login?.since ?? now(), at: now(), error: 'FATAL: no' } : undefined
      },
      testDisk: () => disk.start(),
      isDiskTestPending: () => disk.isRunning,
      testConnection: () => connection.start(),
      reaches: async (url: string) => this.reached.includes(new URL(url).hostname),
    })
    ha.peers.probe = async (_, question) => this.peers[question] ?? 'failed'
    ha.journal.record = (event) => void this.journal.push(event)
    ha.dcs.writeStatus = async (status: Status) => {
      scene.keys.set('status', printJson(printStatus(status)))
      return { kind: 'done', value: undefined }
    }
    ha.sql.observe = async (signal) => {
      const answer = this.refusal ?? (await ha.sql.observeNow(signal))
      if (answer.kind !== 'observed') return answer
      const changes = { walSenders: [STANDBY], activity: { ...CALM, ...this.activity }, ...this.seen }
      return { ...answer, observation: { ...answer.observation, ...changes } }
    }
  }

  hangDisk(): this {
    return Object.assign(this, { disk: HANGS, seen: { commitsWaitFor: 'disk' } })
  }

  /** @returns after how many seconds it failed over; `null`: it did not */
  async run(seconds: number, each: (second: number) => void = () => {}): Promise<number | null> {
    for (let second = 0; second < seconds; second += 2) {
      each(second)
      if ((await this.scene.cycle()).rule === 'stopped-stalled-primary') return second
      assert.ok(!this.scene.did('stop') && !this.scene.said('Unexpected'), this.scene.log.join('\n'))
      this.scene.nowMs += 2000
    }
    return null
  }

  get causes(): readonly string[] {
    return progressVerdict(this.scene.ha).stalls.map(({ cause }) => cause)
  }

  get blockedBy(): string | null | undefined {
    return progressVerdict(this.scene.ha).failover?.blockedBy
  }
}

test('an idle primary gets no test write, also when its WAL ends at a segment boundary', async () => {
  const p = new Primary()
  p.seen = { primaryLsn: lsn(2 ** 24), insertLsn: lsn(2 ** 24 + 40) }
  assert.equal(await p.run(60), null)
  assert.deepEqual([p.diskTests, progressVerdict(p.scene.ha)], [0, PROGRESSING])
})

test('logins that wait for a lock never stop the primary, whether or not its agent has a session', async () => {
  for (const refusal of [null, { kind: 'unreachable', reason: 'no connection in time', silent: true } as const]) {
    const p = new Primary()
    await p.run(4)
    Object.assign(p, { refusal, readings: { loginLock: { detail: 'session 7 holds it' } }, seen: { walSenders: [] } })
    p.peers.leader = 'failed'
    assert.equal(await p.run(700), null)
    assert.deepEqual(p.causes, ['logins_wait'])
  }
})

test('nothing is said about the replies of standbys while the agent cannot read them', async () => {
  const p = new Primary()
  await p.run(4)
  p.refusal = { kind: 'unreachable', reason: 'canceling statement due to statement timeout', sqlState: '57014' }
  p.peers.leader = 'failed'
  assert.equal(await p.run(90), null)
  assert.deepEqual(p.causes, [])
})

test('a primary with a hung disk is stopped before it releases the lock, and the DCS records the time of that failover', async () => {
  const p = new Primary().hangDisk()
  await p.run(8)
  const verdict = progressVerdict(p.scene.ha)
  assert.deepEqual([p.causes, verdict.stalls[0]?.forMs, verdict.failover?.inMs], [['disk_stalled'], 8000, 12_000])
  assert.deepEqual(parseProgress(progressJson(verdict)['progress']), verdict)
  assert.equal(await p.run(60), 12)
  assert.deepEqual(
    p.scene.calls.filter((call) => /^(stop|release)/.test(call)),
    ['stop immediate', 'release'],
  )
  assert.match(p.scene.keys.get('status') ?? '', /"stall_failover_at": ?1767355200/)
  assert.equal(p.diskTests, 1)
})

for (const [config, seconds] of [
  [{ ttl: 30 }, 30],
  [{ primary_stall_timeout: 40 }, 40],
  [{ primary_stall_timeout: 5 }, 20],
  [{ primary_start_timeout: 50 }, 50],
  [{ master_start_timeout: 50 }, 50],
  [{ primary_start_timeout: 0 }, 20],
  [{ primary_start_timeout: 300, primary_stall_timeout: 24 }, 24],
  [{ primary_start_timeout: 0, primary_stall_timeout: 0 }, null],
  [{ pause: true }, null],
] as const)
  test(`with ${JSON.stringify(config)} a hung disk ${seconds ? `fails over after ${seconds} s` : 'is only reported'}`, async () => {
    const p = new Primary(config).hangDisk()
    assert.equal(await p.run(60), seconds)
    assert.deepEqual(p.causes, ['disk_stalled'])
  })

const QUICK = { primary_stall_timeout: 5, fast_failover: true, synchronous_mode: true }

/** A primary with a hung disk, and with b as its synchronous standby. */
function synchronous(config: JsonObject = {}, seen: Partial<Observation> = {}): Primary {
  const p = new Primary({ ...QUICK, ...config }).hangDisk()
  p.scene.keys.set('sync', printJson({ leader: p.scene.ha.name, sync_standby: 'b' }))
  p.seen = { ...p.seen, synchronousStandbyNames: 'b', walSenders: [{ ...STANDBY, syncState: 'sync' }], ...seen }
  return p
}

test('a primary_stall_timeout of 5 s is raised to 20 s unless fast failover is on and commits wait for a synchronous standby', async () => {
  assert.equal(await synchronous().run(60), 8)
  assert.equal(await synchronous({ fast_failover: false }).run(60), 20)
  assert.equal(await synchronous({ synchronous_mode: false }).run(60), 20)
  assert.equal(await synchronous({}, { synchronousCommit: 'local' }).run(60), 20)
  // Without a synchronous standby there is no successor.
  assert.equal(await synchronous({}, { synchronousStandbyNames: '' }).run(12), null)
})

test('with a stall timeout of 5 s, the failover comes only after the test write to the disk has hung for the full 5 s, even if the previous cycle already saw a wait for I/O', async () => {
  const p = synchronous({ ttl: 30, loop_wait: 10 }, { commitsWaitFor: null })
  p.activity = { waitsForIo: true }
  await p.scene.cycle()
  p.scene.nowMs += 10_000
  let hangMs = 0
  for (; hangMs < 20_000 && (await p.scene.cycle()).rule !== 'stopped-stalled-primary'; hangMs += 1000)
    p.scene.nowMs += 1000
  assert.deepEqual([p.diskTests, hangMs], [1, 5000])
})

test('with a stall timeout of 5 s, a stopped postmaster still causes a failover only after 20 s, because the short timeout is for a hung disk alone', async () => {
  const p = synchronous({ ttl: 30 }, { commitsWaitFor: null })
  Object.assign(p, { disk: PASSES, connection: HANGS, process: 'stopped' })
  assert.equal(await p.run(60), 20)
})

test('"too many clients" counts as an answer, so it is reported but never causes a failover', async () => {
  const p = new Primary({ primary_start_timeout: 0 })
  p.refusal = { kind: 'unreachable', reason: 'sorry, too many clients already', sqlState: '53300' }
  assert.equal(await p.run(60), null)
  assert.deepEqual(p.causes, ['connections_full'])
  p.refusal = null
  await p.run(2)
  const stalls = p.journal.filter(({ what }) => what.startsWith('stall'))
  assert.deepEqual(
    stalls.map(({ what }) => what),
    ['stall began', 'stall ended'],
  )
  assert.deepEqual(stalls[1]?.detail, { cause: 'connections_full', forMs: 60_000 })
})

test('a primary whose logins fail because of a fault in its files fails over, but one that refuses a password does not', async () => {
  const p = new Primary({ primary_start_timeout: 0 })
  p.loginFault = 'other'
  assert.deepEqual([await p.run(60), p.causes, p.scene.did('restart')], [null, [], false])
  Object.assign(p, { loginFault: 'files', login: undefined })
  assert.deepEqual([await p.run(60), p.causes, p.scene.did('restart')], [20, ['login_fails'], false])
})

test('when logins fail because shared memory is lost, the primary is restarted once and then fails over; in a pause the fault is only reported', async () => {
  const paused = Object.assign(new Primary({ pause: true }), { loginFault: 'shared memory' })
  assert.deepEqual([await paused.run(40), paused.causes, paused.scene.did('restart')], [null, ['login_fails'], false])
  const p = Object.assign(new Primary(), { loginFault: 'shared memory' })
  assert.equal(await p.run(60), 20)
  assert.equal(p.scene.calls.filter((call) => call === 'restart').length, 1)
})

test('any progress of the WAL restarts the stall timeout', async () => {
  const p = new Primary().hangDisk()
  assert.equal(await p.run(80, (second) => (p.scene.server.lsn = 1000 + Math.floor(second / 18))), null)
})

test('a disk probe that cannot be started is reported, and stalled WAL then causes no failover', async () => {
  const p = new Primary().hangDisk()
  p.disk = Promise.resolve({ kind: 'unavailable', reason: 'spawn dd ENOENT' })
  assert.equal(await p.run(60), null)
  assert.deepEqual(p.causes, ['wal_stalled', 'probe_unavailable'])
  Object.assign(p, { disk: PASSES, seen: {} })
  await p.run(36)
  assert.deepEqual(p.causes, [])
})

for (const [process, leader, seconds] of [
  ['stopped', 'passed', 20],
  ['blocked', 'unavailable', 20],
  ['sleeping', 'failed', 20],
  ['sleeping', 'passed', 40],
  ['sleeping', 'pending', 40],
  ['running', 'failed', 40],
] as const)
  test(`a primary that answers no connection fails over after ${seconds} s if its postmaster process is ${process} and the other members' probe of it is "${leader}"`, async () => {
    const p = new Primary({ primary_start_timeout: 40, primary_stall_timeout: 20 })
    Object.assign(p, { connection: HANGS, process }).peers.leader = leader
    assert.equal(await p.run(60), seconds)
  })

/** A primary that answers no new connection in time, neither its agent's nor those of the other members. */
function slow(): Primary {
  const p = Object.assign(new Primary({ primary_start_timeout: 0 }), {
    connection: HANGS,
    readings: { isBlockedOutsidePoll: false },
  })
  p.peers.leader = 'failed'
  return p
}

const EXCUSES: Readonly<Record<string, (p: Primary, second: number) => void>> = {
  'a client commits': (p, second) => (p.activity = { endedXids: `${second}`, clientMark: `${second}` }),
  'it is idle and answers after 10 s': (p, second) => {
    if (second % 10 === 0 && p.process === 'sleeping' && !p.readings.isBlockedOutsidePoll)
      p.readings = { lateAnswerAt: p.scene.ha.clock.now() }
  },
  'its successor is as slow': (p) =>
    Object.assign(p.scene.ha.probes, { accepts: async () => true, reaches: async () => false }),
}

for (const [title, each] of Object.entries(EXCUSES)) {
  test(`a primary with slow connections keeps its role while ${title}, and fails over when that ends`, async () => {
    const p = slow()
    assert.equal(await p.run(92, (second) => each(p, second)), null)
    assert.deepEqual([p.causes, progressVerdict(p.scene.ha).failover], [['connections_slow'], null])
    p.scene.ha.probes.reaches = async () => true
    assert.equal(await p.run(60), title.includes('successor') ? 14 : 18)
  })

  test(`a frozen postmaster or a hung disk fails over after 20 s, even if connections were slow and ${title}`, async () => {
    const frozen = [{ process: 'stopped' }, { process: 'blocked' }, { readings: { isBlockedOutsidePoll: true } }]
    for (const p of [...frozen.map((fault) => Object.assign(slow(), fault)), slow().hangDisk()])
      assert.equal(await p.run(60, (second) => each(p, second)), 20)
  })
}

test('commits do not keep a primary in its role if nothing shows that its postmaster takes connections', async () => {
  const p = Object.assign(slow(), { readings: { isBlockedOutsidePoll: null } })
  assert.equal(await p.run(60, (second) => (p.activity = { endedXids: `${second}`, clientMark: `${second}` })), 20)
})

test('late answers keep a primary in its role although its agent cannot log in', async () => {
  const p = slow()
  p.refusal = { kind: 'unreachable', reason: 'the postmaster does not answer', silent: true }
  assert.equal(await p.run(60, () => (p.readings = { lateAnswerAt: p.scene.ha.clock.now() })), null)
  assert.deepEqual(p.causes, ['connections_slow'])
})

test('neither autovacuum, a reader nor a successor behind a blocked port keeps a primary that answers no connection in its role', async () => {
  for (const field of ['endedXids', 'clientMark']) {
    const p = slow()
    p.scene.ha.probes.reaches = async () => false
    assert.equal(await p.run(60, (second) => (p.activity = { [field]: `${second}` })), 20)
  }
})

for (const [title, each, seconds] of [
  ['nothing commits', () => ({}), 20],
  ['autovacuum commits once', (at: number) => ({ endedXids: `${at > 5}` }), 20],
  ['a local monitor reads', (at: number) => ({ clientMark: `${at}` }), 20],
  ['a client commits once', (at: number) => ({ endedXids: `${at > 5}`, clientMark: `${at > 5}` }), null],
  ['transaction IDs advance although no client session is seen', (at: number) => ({ endedXids: `${at}` }), null],
] as const)
  test(`a primary that no other member can connect to ${seconds ? 'fails over' : 'keeps its role'} when ${title}`, async () => {
    const p = new Primary()
    p.peers.leader = 'failed'
    assert.equal(await p.run(60, (second) => (p.activity = each(second))), seconds)
    assert.deepEqual(p.causes, ['unreachable'])
  })

for (const [title, reached, ownTestOfB, seconds] of [
  ['it reaches the standby', ['a', 'b'], 'passed', 20],
  ['it does not reach the standby either', ['a'], 'passed', null],
  ['it reaches neither the standby nor itself, and the standby reaches itself', [], 'passed', 20],
  ['neither member reaches its own address, as behind a NAT', [], 'failed', null],
  ['it reaches nothing, and the standby cannot test its own address', [], 'unavailable', null],
] as const)
  test(`a primary that its only standby cannot connect to ${seconds ? 'fails over' : 'stays, and names the link,'} if ${title}`, async () => {
    const p = Object.assign(new Primary(), { reached })
    p.scene.keys.delete('members/c')
    Object.assign(p.peers, { leader: 'failed', 'port:b': ownTestOfB })
    assert.equal(await p.run(60), seconds)
    const [stall] = progressVerdict(p.scene.ha).stalls
    assert.equal(stall?.detail.startsWith('the link between a and b fails'), seconds === null)
  })

test('a primary that no standby reaches fails over only to a successor whose own port somebody reaches', async () => {
  const failsOverAfter = (reached: readonly string[], cReachesB: ProbeAnswer): Promise<number | null> => {
    const p = Object.assign(new Primary(), { reached })
    p.scene.peer('c', { tags: { nofailover: true } })
    p.scene.ha.peers.probe = async ({ name }, question) =>
      name === 'c' && question === 'port:b' ? cReachesB : question === 'candidate' ? 'passed' : 'failed'
    return p.run(60)
  }
  assert.equal(await failsOverAfter(['a'], 'passed'), 20)
  assert.equal(await failsOverAfter(['a'], 'failed'), null)
  assert.equal(await failsOverAfter(['a', 'c'], 'failed'), null)
})

test('commits that arrive from other hosts clear the primary, unless strict mode keeps them waiting and a successor would get a standby', async () => {
  const failsOverAfter = (lastCommitAt: number, strict: boolean, { canRewind = true, members = 2 } = {}) => {
    const p = new Primary({ synchronous_mode: true, synchronous_mode_strict: strict })
    p.scene.server.canRewind = canRewind
    if (members === 2) p.scene.keys.delete('members/c')
    p.scene.keys.set('sync', printJson({ leader: 'a', sync_standby: 'b', quorum: 0 }))
    p.seen = { synchronousStandbyNames: 'b', walSenders: [{ ...STANDBY, syncState: 'sync' }] }
    p.peers.leader = 'failed'
    return p.run(60, (at) => (p.activity = { serverTime: at + 1, newestRemoteCommit: Math.min(at, lastCommitAt) }))
  }
  const results = [await failsOverAfter(2, false), await failsOverAfter(16, false), await failsOverAfter(16, true)]
  assert.deepEqual(results, [20, null, 20])
  assert.equal(await failsOverAfter(16, true, { canRewind: false }), null)
  assert.equal(await failsOverAfter(16, true, { canRewind: false, members: 3 }), 20)
})

test('a stalled primary does not fail over to a candidate whose disk hangs too, nor for a while after that disk works again', async () => {
  const p = new Primary().hangDisk()
  p.peers.candidate = 'failed'
  assert.deepEqual([await p.run(40), p.blockedBy], [null, 'candidate_stalled'])
  p.peers.candidate = 'passed'
  assert.equal(await p.run(40), 10)
})

test('a stalled primary fails over to a candidate that cannot test its own disk only after primary_start_timeout', async () => {
  const p = new Primary({ primary_start_timeout: 40, primary_stall_timeout: 20 }).hangDisk()
  p.peers.candidate = 'unavailable'
  assert.equal(await p.run(60), 40)
})

test('a stalled primary keeps the lock if no other member can take over', async () => {
  const p = new Primary().hangDisk()
  p.scene.peers.clear()
  assert.deepEqual([await p.run(40), p.blockedBy], [null, 'no_candidate'])
})

test('a stalled primary does not fail over until 10 minutes after the last failover that a stall caused', async () => {
  const p = new Primary().hangDisk()
  p.scene.keys.set('status', printJson({ optime: 1000, stall_failover_at: p.scene.wallMs / 1000 - 60 }))
  assert.deepEqual([await p.run(40), p.blockedBy], [null, 'rate_limit'])
  p.scene.wallMs += 540_000
  assert.equal(await p.run(4), 0)
})

test('time in which the agent did not run does not count toward the stall timeout', async () => {
  const p = new Primary().hangDisk()
  await p.run(6)
  p.scene.nowMs += 60_000
  assert.equal(await p.run(40), 6)
})

test('a primary whose demotion for a switchover hangs on the disk fails over after the stall timeout', async () => {
  const p = new Primary().hangDisk()
  p.scene.server.state = 'stopping'
  const hang = (signal: AbortSignal) => new Promise((resolve) => signal.addEventListener('abort', resolve))
  p.scene.ha.actions.begin(longAction('demote-for-request', 'switchover'), hang)
  assert.equal(await p.run(40), 20)
})

test('three crashes in five minutes are reported, until they are five minutes old', async () => {
  const p = new Primary()
  await p.run(6, (second) => (p.activity = { checkpointerPid: second }))
  assert.deepEqual(p.causes, [])
  p.activity = { checkpointerPid: 99 }
  assert.deepEqual([await p.run(30), p.causes], [null, ['crash_loop']])
  p.scene.nowMs += 280_000
  assert.deepEqual([await p.run(2), p.causes], [null, []])
})

type Disk = Observed<'disk_full'>
const NO_INODES: Disk = { of: 'data', lack: 'has no free inodes', reasons: ['disk_of_postgres', 'no_inodes'] }
const FULL: Disk = { of: 'wal', lack: 'is full', reasons: ['disk_of_postgres', 'no_space'] }
const ALMOST_FULL: Disk = { of: 'wal', lack: 'is almost full', reasons: ['disk_of_postgres'] }

/** A primary that crashes before each cycle. */
function crashing(
  p: Primary,
  seconds: number,
  diskAt: (second: number) => Disk | null = () => null,
): Promise<number | null> {
  return p.run(seconds, (second) => {
    p.activity = { checkpointerPid: p.scene.nowMs }
    p.scene.ha.problems.report('disk_full', diskAt(second))
  })
}

test('a crash loop fails over when the disk of its host is full or has no inodes', async () => {
  for (const text of [NO_INODES, FULL]) assert.equal(await crashing(new Primary(), 60, () => text), 14)
})

test('a crash loop fails over when a test write fails', async () => {
  for (const outcome of [
    { kind: 'failed', reason: 'Read-only file system' },
    { kind: 'unavailable', reason: 'dd: No space left on device' },
  ] as const) {
    const p = Object.assign(new Primary(), { disk: Promise.resolve(outcome) })
    assert.equal(await crashing(p, 60), 14)
    assert.ok(p.scene.said(`5 minutes, and a test write to the disk fails: ${outcome.reason}`))
  }
})

test('a crash loop that the disk does not explain causes no failover', async () => {
  for (const text of [null, ALMOST_FULL, { of: 'raft', lack: 'is full', reasons: ['no_space'] } satisfies Disk]) {
    const p = new Primary()
    assert.deepEqual([await crashing(p, 60, () => text), p.causes], [null, ['crash_loop']])
  }
})

test('a crash loop on a full disk still fails over if a crash leaves the disk only almost full, but not if the disk has room again', async () => {
  assert.equal(await crashing(new Primary(), 60, (second) => (second < 12 ? NO_INODES : ALMOST_FULL)), 14)
  assert.equal(await crashing(new Primary(), 60, (second) => (second < 12 ? NO_INODES : null)), null)
})

test('a crash loop on a full disk fails over neither in a pause nor to a member whose disk is full too', async () => {
  assert.equal(await crashing(new Primary({ pause: true }), 60, () => NO_INODES), null)
  const p = new Primary()
  const key = JSON.parse(p.scene.keys.get('members/b') ?? '') as JsonObject
  p.scene.keys.set('members/b', printJson({ ...key, problems: [{ code: 'disk_full', text: 'almost full' }] }))
  assert.equal(await crashing(p, 60, () => NO_INODES), null)
  assert.equal(progressVerdict(p.scene.ha).failover?.blockedBy, 'candidate_stalled')
})

test('in asynchronous mode a crash loop fails over only at a moment when a successor streams', async () => {
  for (const walSenders of [[], [{ ...STANDBY, state: 'catchup' }], [{ ...STANDBY, applicationName: 'backup' }]]) {
    const p = Object.assign(new Primary(), { seen: { walSenders } })
    assert.equal(await crashing(p, 120, () => NO_INODES), null)
    Object.assign(p, { seen: {} })
    assert.equal(await crashing(p, 10, () => NO_INODES), 0)
  }
})

test('in synchronous mode a crash loop on a full disk fails over when the stall timeout ends, because the synchronous standby has every commit', async () => {
  const p = Object.assign(new Primary({ synchronous_mode: true }), { seen: { synchronousStandbyNames: 'b' } })
  p.scene.keys.set('sync', printJson({ leader: 'a', sync_standby: 'b', quorum: 0 }))
  assert.equal(await crashing(p, 60, () => NO_INODES), 24)
})

/** An asynchronous primary that has been in a crash loop on a full disk for 40 s. It has not failed over, because no standby streams from it. */
async function unreplicatedLoop(config: JsonObject = {}): Promise<Primary> {
  const p = Object.assign(new Primary({ primary_start_timeout: 1e9, primary_stall_timeout: 20, ...config }), {
    seen: { walSenders: [] },
  })
  assert.equal(await crashing(p, 40, () => NO_INODES), null)
  p.scene.ha.lifecycle.resolveStarting = async () => {}
  return p
}

function stayDown(p: Primary): void {
  p.scene.server.state = 'starting'
  p.refusal = { kind: 'unreachable', reason: 'the database system is in recovery mode' }
}

for (const timeout of [20, 30, 60])
  test(`a crash loop on a full disk fails over when the server has not come up for a timeout of ${timeout} s`, async () => {
    const p = await unreplicatedLoop({ primary_stall_timeout: timeout })
    stayDown(p)
    // The agent last saw the server 2 s before the first of these cycles.
    assert.equal(await p.run(120), timeout - 2)
  })

test('a crash loop without a streaming standby causes no failover if the server is starting at each cycle but still answers queries in between', async () => {
  const p = await unreplicatedLoop()
  // The agent's regular check always finds the server just after a crash, so each cycle begins in the state `starting`.
  p.scene.server.state = 'starting'
  assert.equal(await p.run(60), null)
})

test('a cycle does not keep polling a server that stays in crash recovery, because PostgreSQL logs each refused login', async (t) => {
  const p = await unreplicatedLoop()
  stayDown(p)
  const observe = t.mock.method(p.scene.ha.sql, 'forgetObservation')
  const before = p.scene.nowMs
  await p.scene.cycle()
  assert.deepEqual([observe.mock.callCount(), p.scene.nowMs - before], [2, 0])
})

test('in asynchronous mode the countdown to the failover of a crash loop is reported only while the server is down', async () => {
  const early = new Primary()
  await crashing(early, 12, () => NO_INODES)
  const p = await unreplicatedLoop()
  for (const { scene } of [early, p])
    assert.deepEqual(progressVerdict(scene.ha).failover, { inMs: null, blockedBy: null })
  stayDown(p)
  await p.scene.cycle()
  assert.equal(progressVerdict(p.scene.ha).failover?.inMs, 18_000)
})

test('a crash loop does not fail over within 10 minutes of the last failover that a stall caused, even if a successor streams', async () => {
  const p = new Primary()
  p.scene.keys.set('status', printJson({ optime: 1000, stall_failover_at: p.scene.wallMs / 1000 - 595 }))
  assert.equal(await crashing(p, 18, () => NO_INODES), null)
  p.scene.wallMs += 5000
  assert.equal(await crashing(p, 2, () => NO_INODES), 0)
})

test('if the time of a failover for a crash loop cannot be written to the DCS, the failover is postponed and the next attempt is delayed', async () => {
  const p = new Primary()
  p.scene.ha.dcs.writeStatus = async () => ({ kind: 'unknown', reason: 'no space' })
  assert.equal(await crashing(p, 16, () => NO_INODES), null)
  assert.ok(p.scene.said('The failover is postponed'))
  assert.equal(p.scene.ha.alarm.at, p.scene.nowMs)
})

test('commits that wait for a synchronous standby are reported as a stall, but cause no failover', async () => {
  const p = new Primary({ primary_start_timeout: 0 })
  p.seen = { commitsWaitFor: 'standby' }
  assert.deepEqual([await p.run(40), p.causes], [null, ['commits_wait']])
})

test('a standby reports replay_stuck if its replay waits for a relation lock, but not if it waits for recovery_min_apply_delay', async () => {
  const p = new Primary()
  Object.assign(p.scene.leader('b').server, { role: 'replica', inRecovery: true })
  Object.assign(p, { seen: { receivedLsn: lsn(5000) }, activity: { startupWait: 'RecoveryApplyDelay' } })
  assert.deepEqual([await p.run(10), p.causes], [null, []])
  p.activity = { startupWait: 'relation' }
  assert.deepEqual([await p.run(10), p.causes], [null, ['replay_stuck']])
})

test('a cycle that hangs on the disk ends, and the next ones renew the lock and fail over', async () => {
  const p = new Primary().hangDisk()
  const { ha } = p.scene
  ha.dataDirectory.inspect = () => HANGS
  ha.journal.endCycle = () => {}
  const clock = { ...ha.clock }
  ha.clock.deadline = () => ({ signal: AbortSignal.abort(), done: () => {} })
  assert.equal((await p.scene.cycle()).rule, 'waiting-for-disk')
  Object.assign(ha.clock, clock)
  assert.equal((await p.scene.cycle()).text, 'updated leader lock during waiting for the disk')
  assert.equal(await p.run(40), 20)
})

test('a second stall within 10 minutes causes a failover once the Raft log hangs too', async () => {
  const p = new Primary().hangDisk()
  p.scene.keys.set('status', printJson({ stall_failover_at: Math.floor(p.scene.ha.clock.wallMs() / 1000) }))
  assert.deepEqual([await p.run(40), p.blockedBy], [null, 'rate_limit'])
  p.scene.problems.report('raft_storage', { error: 'a write hangs', isOnlySlow: true })
  assert.equal(await p.run(10), 0)
})

for (const [config, seconds] of [
  [{ primary_start_timeout: 300 }, 30],
  [{ primary_stall_timeout: 0 }, 30],
  [{ primary_stall_timeout: 120 }, 30],
  [{ primary_stall_timeout: 20 }, 20],
  [{ primary_stall_timeout: 120, raft_stall_timeout: 60 }, 60],
  [{ primary_stall_timeout: 120, raft_stall_timeout: 0 }, 120],
  [{ primary_stall_timeout: 0, raft_stall_timeout: 0 }, null],
] as const)
  test(`with ${printJson(config)}, a primary whose Raft log hangs with its disk fails over ${seconds ? `after ${seconds} s` : 'never'}`, async () => {
    const p = new Primary().hangDisk()
    p.scene.config(config)
    p.scene.problems.report('raft_storage', { error: 'a write hangs', isOnlySlow: true })
    assert.equal(await p.run(200), seconds)
  })

test('starvation puts off a failover only for what the agent alone has seen, and not while its Raft log hangs', async () => {
  const failsOverAfter = (
    share: number,
    leader: ProbeAnswer,
    problem: string | null = null,
  ): Promise<number | null> => {
    const p = Object.assign(new Primary({ primary_start_timeout: 20, primary_stall_timeout: 20 }), {
      connection: HANGS,
    })
    const { clock } = p.scene.ha
    clock.starvedMs = (since) => share * (clock.now() - since)
    p.peers.leader = leader
    p.scene.problems.report('raft_storage', problem === null ? null : { error: problem, isOnlySlow: true })
    return p.run(200)
  }
  assert.deepEqual([await failsOverAfter(0, 'unavailable'), await failsOverAfter(0.5, 'unavailable')], [20, 40])
  assert.equal(await failsOverAfter(0.5, 'failed'), 20)
  assert.equal(await failsOverAfter(0.5, 'unavailable', 'a write hangs'), 20)
})

test('a failover that the primary cannot record goes ahead only if the candidates can use the DCS', async () => {
  const p = new Primary().hangDisk()
  p.scene.ha.dcs.writeStatus = async () => ({ kind: 'unknown', reason: 'no answer' })
  assert.equal(await p.run(40), null)
  p.peers.dcs = 'passed'
  assert.equal(await p.run(10), 0)
})
