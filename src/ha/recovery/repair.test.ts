import assert from 'node:assert/strict'
import { test } from 'node:test'
import { lsn } from '../../cluster/wal/lsn.ts'
import { parseTimelineHistory, timeline } from '../../cluster/wal/timeline.ts'
import { awaitsRepair } from '../data/comparison-plan.ts'
import { Scene } from '../testing/scene.ts'

/** A former primary that went on writing WAL after the new leader had forked from its timeline at LSN 900. */
function diverged(): Scene {
  const s = new Scene().leader('b').stopped('shut down')
  s.server.inRecovery = false
  s.server.recoverySignal = false
  s.server.rewindSource = {
    kind: 'primary',
    timeline: timeline(2),
    lsn: lsn(5000),
    history: [{ timeline: timeline(1), switchpoint: lsn(900), reason: 'no recovery target specified' }],
  }
  return s
}

test('the WAL that a rewind will discard is described in the journal before the rewind begins', async () => {
  const s = diverged()
  const entries: unknown[] = []
  const { journal } = s.ha
  const record = journal.record.bind(journal)
  Object.assign(journal, {
    record: (entry: Parameters<typeof record>[0]) => {
      if (entry.what === 'throw away WAL') entries.push({ ...entry, rewound: s.did('rewind') })
    },
  })
  await s.cycle()
  assert.deepEqual(entries, [
    {
      kind: 'did',
      what: 'throw away WAL',
      detail: { timeline: 1, from: 900, to: 1000, bytes: 100, by: 'pg_rewind' },
      rewound: false,
    },
  ])
  assert.ok(s.said('WARNING 100 bytes of WAL on timeline 1 from 0/384 to 0/3E8 are not in the history of b'))
  assert.ok(s.did('rewind'))
})

for (const state of ['in production', 'in archive recovery'])
  test(`a crashed primary is first started as a standby without crash recovery; if that start fails and leaves pg_control in the state "${state}", crash recovery runs in single-user mode`, async () => {
    const s = diverged()
      .stopped('in production')
      .peer('b', { lsn: lsn(1001) })
    const { recovery } = s.ha
    const localPosition = recovery.localPosition.bind(recovery)
    // As on a real server, the control file of a crashed primary gives no position.
    recovery.localPosition = async (signal) =>
      s.server.clusterState === 'in production' ? null : localPosition(signal)
    s.server.starts = false
    for (let i = 0; i < 2; i++) await s.cycle()
    assert.deepEqual([s.did('single user recovery'), s.did('start following')], [false, true])
    s.peer('b', { timeline: timeline(2) }).server.clusterState = state
    await s.cycle()
    assert.deepEqual([s.did('single user recovery'), s.did('rewind')], [true, false])
  })

/** A standby cluster in which every member has WAL that the remote site never had. */
function divergedStandby(): Scene {
  const s = diverged().config({ standby_cluster: { host: 'far' } })
  s.member('b', { role: 'standby_leader', timeline: 1 })
  return s
}

test('a member of a standby cluster whose rewind has failed advises reinit only while another member is the leader and is running', async () => {
  const adviceWith = async (leader: string | null, state: string): Promise<string | undefined> => {
    const s = divergedStandby().member('b', { role: 'standby_leader', timeline: 2 })
    s.server.streams = false
    Object.assign(s.ha.recovery, { rewind: async () => ({ kind: 'failed', reason: 'no WAL', sourceHealthy: true }) })
    for (let i = 0; i < 3; i++) await s.cycle()
    s.leader(leader).member('b', { role: 'standby_leader', timeline: 2, state }).tags = { nofailover: leader === null }
    await s.cycle()
    return s.problems.list.find(({ code }) => code === 'cannot_rewind')?.text.split('no WAL. ')[1]
  }
  assert.equal(await adviceWith('b', 'running'), 'Reinitialize it: matriarchctl reinit')
  for (const leader of ['a', 'b', null])
    assert.equal(await adviceWith(leader, 'starting'), 'No leader to copy from: see docs/backups.md', String(leader))
})

test('in a standby cluster the replicas rewind after their leader, so that losing the remote site meanwhile ruins only one copy', async () => {
  const s = divergedStandby()
  assert.equal((await s.cycle()).rule, 'start-secondary')
  assert.ok(awaitsRepair(s.ha.memory.divergence))
  s.leader(null).tags = { nofailover: true }
  await s.cycle()
  assert.ok(!s.did('rewind'), 'nor where nobody leads')
  s.leader('b').member('b', { role: 'standby_leader', timeline: 2 })
  assert.equal((await s.cycle()).text, 'running pg_rewind from remote_member')
  const leads = divergedStandby().leader('a')
  assert.equal((await leads.cycle()).text, 'running pg_rewind from remote_member')
})

test('a diverged member of a standby cluster whose server cannot start is rewound from the remote primary without waiting for a leader', async () => {
  const s = divergedStandby().leader(null)
  s.tags = { nofailover: true }
  s.server.starts = false
  assert.equal((await s.cycle()).rule, 'follow-remote-unhealthy')
  assert.equal((await s.cycle()).text, 'running pg_rewind from remote_member')
})

test('when its standby cluster is promoted, a member that was waiting for a rewind compares its history with the new primary, and is not rewound if they match', async () => {
  const s = divergedStandby()
  await s.cycle()
  s.config({}).member('b', { role: 'primary', timeline: 1 })
  s.server.rewindSource = { kind: 'primary', timeline: timeline(1), lsn: lsn(5000), history: [] }
  assert.equal((await s.cycle()).rule, 'following-leader')
  assert.deepEqual(s.ha.memory.divergence.clearedFor, { name: 'b', timeline: 1 })
  assert.ok(!s.did('rewind'))
})

test('a new copy replaces the rewind if two histories have the same timeline number, because pg_rewind would see nothing to do', async () => {
  for (const [canRewind, removes, copies] of [
    [true, false, true],
    [false, true, true],
    [true, true, true],
    [false, false, false],
  ] as const) {
    const s = diverged()
    s.server.rewindSource = { kind: 'primary', timeline: timeline(1), lsn: lsn(900), history: [] }
    Object.assign(s.ha.recovery, {
      rewindObstacle: async () => (canRewind ? null : 'use_pg_rewind is off'),
      removeOnDivergedTimelines: removes,
    })
    const { rule } = await s.cycle()
    assert.equal(rule === 'reinitialize-diverged', copies, rule)
    assert.equal(s.said('WARNING Timeline 1 here and timeline 1 of b are two histories of one number'), copies)
    assert.ok(!s.did('rewind'))
  }
})

/** The leader was restored to LSN 900, which lies before an earlier failover at LSN `failover`. The local WAL ends at LSN 1000, on timeline 1. */
function missedFailover(s: Scene, failover: number): Scene {
  const history = parseTimelineHistory(`1\t0/${failover.toString(16)}\tpromoted\n2\t0/384\treached consistency`)
  s.server.rewindSource = { kind: 'primary', timeline: timeline(3), lsn: lsn(5000), history }
  return s
}

for (const failover of [950, 2000]) {
  test(`after a PITR of the leader to before a failover at LSN ${failover}, a member that missed the failover and the PITR gets a new copy instead of a rewind`, async (t) => {
    const s = missedFailover(diverged(), failover)
    const make = t.mock.method(s.ha.copies, 'make')
    assert.equal((await s.cycle()).rule, 'reinitialize-diverged')
    assert.ok(s.said('WARNING 100 bytes of WAL on timeline 1 from 0/384 to 0/3E8 are not in the history of b'))
    assert.ok(s.said('WARNING pg_rewind would misread'))
    assert.equal(make.mock.calls[0]?.arguments[0].basebackupOnly, true)
    assert.ok(!s.did('rewind'))
  })

  test(`after a PITR of the remote primary to before a failover at LSN ${failover}, a member of a standby cluster that missed both is neither rewound nor copied`, async () => {
    const s = missedFailover(divergedStandby().member('b', { role: 'standby_leader', timeline: 3 }), failover)
    assert.notEqual((await s.cycle()).rule, 'reinitialize-diverged')
    assert.equal(s.ha.memory.divergence.obstacle, 'a standby cluster reinitializes no member by itself')
    assert.ok(!s.did('rewind'))
  })
}

test('a pg_rewind that fails says why, in the log and in the member key, and is not repeated at once', async () => {
  const s = diverged().member('b', { role: 'primary', timeline: 2 })
  s.server.streams = false
  let rewinds = 0
  const reason = 'pg_rewind exited with code=1: could not open file "pg_wal/00000001000000000000000A"'
  Object.assign(s.ha.recovery, {
    rewind: async () => {
      rewinds += 1
      return { kind: 'failed', reason, sourceHealthy: true }
    },
  })
  for (let i = 0; i < 4; i++) await s.cycle()
  assert.equal(rewinds, 1)
  assert.ok(s.said(`ERROR pg_rewind failed although its source b is a working primary: ${reason}`))
  const [problem] = s.problems.list
  assert.equal(problem?.code, 'cannot_rewind')
  assert.match(problem.text, /could not open file "pg_wal.*Reinitialize it: matriarchctl reinit/)
  assert.deepEqual(problem.reasons, ['new_copy_helps'])
  assert.equal(s.server.alive, true, 'it serves readers of old data meanwhile')

  const attempts: number[] = []
  for (let i = 0; i < 60; i++) {
    s.nowMs += 10_000
    const before = rewinds
    await s.cycle()
    if (rewinds > before) attempts.push(i)
  }
  const pauses = attempts.slice(1).map((at, i) => at - (attempts[i] ?? 0))
  assert.ok(attempts.length >= 4 && pauses.every((pause, i) => i === 0 || pause > (pauses[i - 1] ?? 0)), pauses.join())

  Object.assign(s.ha.recovery, { rewind: async () => ({ kind: 'done' }) })
  s.server.streams = true
  s.nowMs += 600_000
  for (let i = 0; i < 3; i++) await s.cycle()
  assert.deepEqual(s.problems.list, [])
})

test('a standby that cannot start is started once per loop_wait although its exit wakes the loop, and the reason is reported', async () => {
  const s = diverged()
  s.server.starts = false
  s.server.rewindSource = { kind: 'unreachable', reason: 'cannot log in as rewinder: no', refused: true }
  const starts = (): number => s.calls.filter((call) => call.startsWith('start following')).length
  await s.cycle()
  const before = starts()
  assert.equal(before, 1)
  for (let i = 0; i < 5; i++) await s.cycle()
  assert.equal(starts(), before)
  assert.match(s.problems.list[0]?.text ?? '', /cannot log in as rewinder/)
  s.nowMs += 10_000
  await s.cycle()
  assert.equal(starts(), before + 1)
})

test('the diverged WAL is saved before a rewind and before a new copy', async () => {
  for (const [canRewind, repair] of [
    [true, 'rewind'],
    [false, 'clone'],
  ] as const) {
    const s = diverged()
    s.server.canRewind = canRewind
    const saves: unknown[] = []
    Object.assign(s.ha.recovery, {
      removeOnDivergedTimelines: true,
      async saveDivergedWal({ knownFork }: { readonly knownFork: number }) {
        saves.push({ knownFork, isRepaired: s.did(repair) })
        return null
      },
    })
    await s.cycle()
    assert.deepEqual(saves, [{ knownFork: 900, isRepaired: false }])
    assert.ok(s.did(repair))
  }
})

test('remove_data_directory_on_rewind_failure takes effect even if it is set only after the rewind has failed', async () => {
  for (const starts of [false, true]) {
    const s = diverged()
    Object.assign(s.server, { starts, streams: false })
    Object.assign(s.ha.recovery, { rewind: async () => ({ kind: 'failed', reason: 'no', sourceHealthy: true }) })
    const removes = async (): Promise<boolean> => {
      for (let i = 0; i < 4; i++) await s.cycle()
      return s.said('WARNING remove_data_directory_on_rewind_failure is set')
    }
    assert.equal(await removes(), false)
    Object.assign(s.ha.recovery, { removeOnRewindFailure: true })
    assert.equal(await removes(), true)
  }
})

function withSuspectFile(canRewind: boolean): Scene {
  const s = diverged()
  Object.assign(s.server, { canRewind, starts: false })
  s.ha.recovery.suspectFile = async () => (s.did('set data aside') ? null : 'base/5/50003')
  return s
}

for (const canRewind of [true, false])
  test(`a diverged member with a relation file that a crash may have orphaned, whose stale pages WAL replay could reuse, is not rewound but keeps its data aside for a new copy, ${canRewind ? 'with' : 'without'} use_pg_rewind`, async () => {
    const s = withSuspectFile(canRewind)
    for (let i = 0; i < 4 && !s.did('set data aside'); i++) await s.cycle()
    assert.deepEqual([s.did('set data aside as kept'), s.did('rewind')], [true, false])
  })

test('a member that needs a new copy because a crash may have orphaned a relation file waits until the leader is promoted, and does not retry in each cycle if there is no room for the copy', async () => {
  const s = withSuspectFile(false)
  const primary = s.server.rewindSource
  let asked = 0
  s.ha.copies.fateOfOldData = async () => ({ kind: 'refused', reason: `no room at attempt ${++asked}` })
  s.server.rewindSource = { kind: 'in-recovery' }
  for (let i = 0; i < 4; i++) await s.cycle()
  assert.equal(asked, 0)
  s.server.rewindSource = primary
  for (let i = 0; i < 4; i++) await s.cycle()
  assert.deepEqual([asked, s.did('set data aside')], [1, false])
})

function halfRewound(s: Scene, isMovable = true): Scene {
  const isHalfRewound = async () => !s.did('remove data') && !(isMovable && s.did('give up'))
  const giveUpRewind = async () => s.calls.push('give up') > 0 && isMovable
  const unfinished = { isMarked: isHalfRewound, cleanUp: async () => null, isHalfRewound, giveUpRewind }
  Object.assign(s.ha.recovery, { startGuard: unfinished })
  s.server.starts = false
  return s
}

/**
 * Data whose history seems to match the leader's, as when an interrupted pg_rewind had already written the control file, or the leader has
 * changed.
 */
function seemsToFit(): Scene {
  const s = new Scene().leader('b').stopped('shut down in recovery')
  s.server.rewindSource = { kind: 'primary', timeline: timeline(s.server.timeline), lsn: lsn(5000), history: [] }
  return s
}

const repairs = (s: Scene): readonly string[] =>
  s.calls.filter((call) => /^(rewind|give up|remove data|set data)/.test(call))

test('half-rewound data get a second rewind if they still diverge, and otherwise are moved aside in the first cycle', async () => {
  const withoutTool = diverged()
  withoutTool.server.canRewind = false
  for (const [s, repair] of [
    [diverged(), 'rewind'],
    [divergedStandby(), 'rewind'],
    [seemsToFit(), 'give up'],
    [withoutTool, 'give up'],
  ] as const) {
    await halfRewound(s).cycle()
    assert.deepEqual([repairs(s), s.did('start following')], [[repair], false])
  }
})

test('half-rewound data stay in place while the leader is being promoted, and are moved aside in the second cycle if the server of the leader does not answer', async () => {
  const s = halfRewound(diverged().member('b', { role: 'replica' }))
  for (let i = 0; i < 4; i++) await s.cycle()
  assert.deepEqual(repairs(s), [])
  const silent = halfRewound(new Scene().leader('b').stopped('shut down'))
  await silent.cycle()
  assert.deepEqual(repairs(silent), [])
  await silent.cycle()
  assert.deepEqual(repairs(silent), ['give up'])
})

for (const isAllowed of [true, false])
  test(`half-rewound data that cannot be moved aside ${isAllowed ? 'are removed if remove_data_directory_on_rewind_failure is set' : 'stay if remove_data_directory_on_rewind_failure is not set'}`, async () => {
    const s = halfRewound(seemsToFit(), false)
    Object.assign(s.ha.recovery, { removeOnRewindFailure: isAllowed })
    s.ha.copies.fateOfOldData = async () => ({ kind: 'overwritten' })
    await s.cycle()
    assert.deepEqual(repairs(s), isAllowed ? ['give up', 'remove data directory'] : ['give up'])
  })

test('a rewind that fails because its source is gone is repeated and removes no data, even with both remove_data_directory settings on', async () => {
  for (const outcome of [{ kind: 'failed', sourceHealthy: false }, { kind: 'postponed' }]) {
    const s = diverged()
    const rewind = async () => ({ ...outcome, reason: 'gone' })
    Object.assign(s.ha.recovery, { rewind, removeOnRewindFailure: true, removeOnDivergedTimelines: true })
    for (let i = 0; i < 3; i++) assert.equal((await s.cycle()).rule, 'rewind')
    assert.deepEqual(repairs(s), [])
  }
})

test('a diverged standby is stopped at once, but is rewound only after the new leader has made its first checkpoint', async () => {
  const s = diverged().member('b', { role: 'primary', timeline: 2, checkpoint_after_promote: false })
  Object.assign(s.server, { alive: true, state: 'running', role: 'replica', inRecovery: true, recoverySignal: true })
  await s.cycle()
  assert.deepEqual([s.server.alive, repairs(s)], [false, []])
  await s.member('b', { role: 'primary', timeline: 2 }).cycle()
  assert.deepEqual(repairs(s), ['rewind'])
})

test('the agent of a crashed, diverged primary still knows the fork position in the next cycle while the rewind is running', async () => {
  const s = diverged()
  s.server.role = 'primary'
  Object.assign(s.ha.recovery, { saveDivergedWal: () => new Promise(() => {}) })
  assert.equal((await s.cycle()).rule, 'rewind')
  await s.cycle()
  assert.equal(s.ha.memory.divergence.finding?.fork, 900)
})

test('half-rewound data that can be neither moved aside nor removed are tried again after a backoff', async () => {
  const s = halfRewound(diverged(), false)
  Object.assign(s.ha.recovery, { removeOnRewindFailure: true })
  s.server.canRewind = false
  s.remembers('divergence', {
    lastVerdict: { leader: 'b', verdict: 'unreadable-wal', at: s.ha.clock.now() },
    lastRepair: 'failed',
  })
  const begin = s.ha.actions.begin.bind(s.ha.actions)
  let ended: unknown
  s.ha.actions.begin = (action, work) => {
    const begun = begin(action, work)
    if (begun.kind === 'begun') ended = begun.ended
    return begun
  }
  await s.cycle()
  assert.deepEqual([repairs(s), await ended], [['give up'], false])
})

for (const isMovable of [false, true])
  test(`a standby leader releases the lock before it tries to move half-rewound data aside, when the move ${isMovable ? 'succeeds' : 'fails'}`, async () => {
    const s = halfRewound(seemsToFit().config({ standby_cluster: { host: 'far' } }), isMovable).leader('a')
    for (let i = 0; i < 2; i++) await s.cycle()
    assert.deepEqual([s.keys.has('leader'), repairs(s)], [false, []])
    await s.cycle()
    assert.deepEqual(repairs(s), ['give up'])
  })

test('a member with half-rewound data that cannot be moved aside announces no WAL position, so that no election waits for it', async () => {
  const s = halfRewound(seemsToFit(), false)
  for (let i = 0; i < 2; i++) await s.cycle()
  assert.equal(s.ha.memory.start.walOnDisk, null)
})

test('the report of a failed start ends when the rewind begins', async () => {
  const s = diverged()
  s.problems.report('cannot_start', { case: 'no_fatal_line', isOnKubernetes: false })
  await s.cycle()
  assert.ok(s.did('rewind'))
  assert.deepEqual(s.problems.list, [])
})
