import assert from 'node:assert/strict'
import { test } from 'node:test'
import { lsn } from '../../cluster/wal/lsn.ts'
import { timeline } from '../../cluster/wal/timeline.ts'
import type { StopRequest } from '../../ports/postgres.ts'
import { runCycle } from '../cycle.ts'
import { awaitsRepair } from '../data/comparison-plan.ts'
import { Scene } from '../testing/scene.ts'
import { newCycle } from '../view-loading.ts'
import { demote } from './demotion.ts'
import type { DemotionPlan } from './demotion-plan.ts'
import { shutdown } from './shutdown.ts'

/** Demotes a primary. The scene's `calls` show what happened. */
async function demoted(mode: DemotionPlan['mode'], scene: (s: Scene) => void = () => {}): Promise<Scene> {
  const s = new Scene().primary()
  scene(s)
  await s.cycle()
  s.calls.length = 0
  const view = s.ha.memory.store.view
  assert.ok(view)
  const { signal } = new AbortController()
  const cycle = newCycle(s.ha, view, new AbortController().signal)
  await (mode === 'demote-cluster' ? demote(cycle, 'demote-cluster', signal) : demote(cycle, mode, signal))
  for (let i = 0; i < 50; i++) await Promise.resolve()
  return s
}

const CASES: readonly (readonly [DemotionPlan['mode'], calls: readonly string[]])[] = [
  ['offline', ['fence off', 'stop fast', 'start following nobody as replica']],
  [
    'graceful',
    [
      'let clients wait: switchover',
      'fence off',
      'stop fast',
      'end the handover',
      'status 1000',
      'release',
      'start following nobody as replica',
    ],
  ],
  ['immediate', ['fence off', 'stop immediate', 'release', 'start following nobody as replica']],
  ['immediate-nolock', ['fence off', 'stop immediate', 'start following nobody as replica']],
]

for (const [mode, calls] of CASES) {
  test(`a demotion in mode ${mode} stops and restarts the server in the steps that the table CASES lists, ends the lease, and is followed by a rewind if the server has diverged`, async () => {
    const s = await demoted(mode)
    assert.deepEqual(
      s.calls.filter((call) => !/^(renew|names|legacy)/.test(call)),
      calls,
    )
    assert.ok(s.said(`INFO Demoting self (${mode})`))
    assert.ok(s.ha.memory.lease.until <= s.nowMs)
    s.leader('b').server.difference = 'reload'
    s.server.rewindSource = { kind: 'primary', timeline: timeline(2), lsn: lsn(5000), history: [] }
    assert.equal((await s.cycle()).rule, 'rewind', 'the histories are compared before it follows')
  })
}

test('in demote-cluster the primary keeps the lock if no other member has all WAL, and restarts as the standby leader', async () => {
  const s = await demoted('demote-cluster', (scene) => {
    scene.config({ standby_cluster: { host: 'far' } }).peer('b', { lsn: lsn(900) })
  })
  assert.ok(!s.did('release'))
  assert.deepEqual(
    s.calls.filter((call) => /^(stop|renew|status|start)/.test(call)),
    ['stop fast', 'renew', 'status 1000', 'start following remote as standby_leader'],
  )
  assert.ok(s.ha.memory.lease.until > s.nowMs)
})

test('in demote-cluster without an archive, the primary releases the lock before its server has exited if a replica has all WAL', async () => {
  const s = await demoted('demote-cluster', (scene) => {
    scene.config({ standby_cluster: { host: 'far' } }).peer('b', { lsn: lsn(1120) })
    Object.assign(scene.ha.lifecycle, {
      stop: async (request: StopRequest) => {
        await request.onShutdownCheckpoint?.({ checkpoint: lsn(1000), previous: lsn(976) })
        scene.calls.push('ended')
        scene.server.alive = false
        return 'stopped'
      },
    })
    Object.assign(scene.ha.dcs, {
      release: async () => {
        scene.leader('b')
        scene.calls.push('release')
        return { kind: 'done', value: undefined }
      },
    })
  })
  assert.deepEqual(
    s.calls.filter((call) => /^(status|release|ended|renew|start)/.test(call)),
    ['status 1000', 'release', 'ended', 'start following b as replica'],
  )
  assert.ok(s.ha.memory.lease.until <= s.nowMs)
})

/** Runs the cycle in which a primary first sees `standby_cluster` in the configuration. */
async function toStandbyCluster(scene: (s: Scene) => void = () => {}): Promise<Scene> {
  const s = new Scene().primary().config({ standby_cluster: { host: 'far' }, primary_stop_timeout: 5 })
  scene(s)
  assert.equal((await s.cycle()).rule, 'not-primary-following-remote')
  for (let i = 0; i < 50; i++) await Promise.resolve()
  return s
}

test('demote-cluster stops the primary without a time limit, and then archives the segment with the shutdown checkpoint if archiving is on', async () => {
  const limits: unknown[] = []
  const s = await toStandbyCluster((scene) => {
    Object.assign(scene.ha.recovery, { isArchiving: async () => true })
    Object.assign(scene.ha.lifecycle, {
      stop: async (request: StopRequest) => {
        limits.push(request.limitMs)
        scene.calls.push('stop')
        scene.server.alive = false
        return 'stopped'
      },
    })
  })
  assert.deepEqual(limits, [null])
  const order = s.calls.slice(s.calls.indexOf('stop')).filter((call) => /^(stop|renew|archive|start)/.test(call))
  assert.deepEqual(order, ['stop', 'renew', 'archive checkpoint', 'start following remote as standby_leader'])
  const without = await toStandbyCluster()
  assert.ok(
    without.said('INFO WAL archiving is off, so the segment with the shutdown checkpoint stays in pg_wal only.'),
  )
  assert.ok(!without.did('archive'))
})

test('after a switchover, an old primary whose history has diverged stays stopped and is rewound', async () => {
  const s = new Scene()
    .primary()
    .request({ leader: 'a', member: 'b' })
    .peer('b', { lsn: lsn(1120) })
  s.server.rewindSource = { kind: 'primary', timeline: timeline(2), lsn: lsn(5000), history: [] }
  Object.assign(s.ha.dcs, {
    release: async () => {
      s.leader('b')
      s.calls.push('release')
      return { kind: 'done', value: undefined }
    },
  })
  await s.cycle()
  for (let i = 0; i < 100; i++) await Promise.resolve()
  assert.ok(s.did('release') && !s.did('start following'), s.calls.join(', '))
  assert.ok(awaitsRepair(s.ha.memory.divergence))
  s.server.clusterState = 'shut down'
  assert.equal((await s.cycle()).text, 'running pg_rewind from b')
})

/** A primary whose WAL ends at 1000 finds that b has the lock, and that timeline 1 has ended at `fork`. */
async function deposed(fork: number | null, scene: (s: Scene) => void = () => {}): Promise<Scene> {
  const s = new Scene().primary().leader('b')
  if (fork !== null) s.keys.set('history', JSON.stringify([[1, fork, 'no recovery target specified']]))
  s.server.rewindSource = { kind: 'primary', timeline: timeline(2), lsn: lsn(5000), history: [] }
  scene(s)
  assert.equal((await s.cycle()).rule, 'demote-no-lock')
  for (let i = 0; i < 100; i++) await Promise.resolve()
  return s
}

test("a deposed primary whose WAL goes past the new leader's timeline fork is rewound without being started first, even if a pause begins", async () => {
  for (const pause of [false, true]) {
    const s = await deposed(900)
    assert.ok(s.did('stop immediate') && !s.did('start following'), s.calls.join(', '))
    s.config({ pause })
    assert.equal((await s.cycle()).rule, 'single-user-recovery')
    s.server.clusterState = 'shut down'
    assert.equal((await s.cycle()).text, `${pause ? 'PAUSE: ' : ''}running pg_rewind from b`)
  }
})

test("a deposed primary that is not known to have diverged starts as a replica at once, without waiting for the leader's timeline history", async () => {
  const cases: Record<string, Parameters<typeof deposed>> = {
    'its WAL ends at the fork': [1000],
    'its timeline has not ended': [null],
    'the leader is not promoted': [900, (s) => s.member('b', { role: 'replica' })],
    'its WAL cannot be read': [900, (s) => Object.assign(s.server, { wal: null })],
  }
  for (const [name, [fork, scene]] of Object.entries(cases)) {
    const s = await deposed(fork, (one) => {
      Object.assign(one.ha.recovery, { rewindSource: () => new Promise(() => {}) })
      scene?.(one)
    })
    assert.ok(s.did('start following b as replica') && !s.did('single user recovery'), name)
  }
})

test("if the DCS stops answering during a switchover, the cycle cancels the switchover and demotes the primary, and the two do not deadlock over the cycle's mutex", async () => {
  const s = new Scene()
    .primary()
    .config({ failsafe_mode: true })
    .request({ leader: 'a', member: 'b' })
    .peer('b', { lsn: lsn(1120) })
  s.keys.set('failsafe', '{"a":"http://a:8008/patroni","b":"http://b:8008/patroni"}')
  let stopped = (): void => {}
  Object.assign(s.ha.lifecycle, {
    stop: () =>
      new Promise((resolve) => {
        stopped = () => {
          s.server.alive = false
          s.calls.push('stop')
          resolve('stopped')
        }
      }),
  })
  Object.assign(s.ha.peers, {
    askFailsafe: async () => {
      stopped()
      for (let i = 0; i < 50; i++) await Promise.resolve()
      return []
    },
  })
  assert.equal((await s.cycle()).rule, 'demoting-for-request')
  s.answers.renew = 'unknown'
  let rule: string | null = null
  void runCycle(s.ha, new AbortController().signal).then((result) => {
    rule = result.rule
  })
  for (let i = 0; i < 500; i++) {
    await Promise.resolve()
    if (i === 400) stopped()
  }
  assert.equal(rule, 'demoted-store-inaccessible')
  assert.ok(s.did('stop') && !s.did('release'), s.calls.join(', '))
  assert.equal(s.ha.actions.running, null)
})

test('a primary that cannot be stopped for a switchover keeps its lock, its fence and its role', async () => {
  const s = await demoted('graceful', (scene) => {
    Object.assign(scene.ha.lifecycle, { stop: async () => 'failed' })
  })
  assert.ok(!s.did('release') && !s.did('fence off') && !s.did('start'))
  assert.ok(s.said('ERROR PostgreSQL could not be stopped for the demotion'))
  assert.equal(s.server.role, 'primary')
})

test('in a switchover the lock is released before the server has exited, as soon as a successor has received the shutdown checkpoint', async () => {
  const order: string[] = []
  const at = (checkpoint: number) => ({ checkpoint: lsn(checkpoint), previous: lsn(checkpoint - 24) })
  const s = await demoted('graceful', (scene) => {
    scene.peer('b', { lsn: lsn(3000) })
    Object.assign(scene.ha.lifecycle, {
      stop: async (request: StopRequest) => {
        order.push(`behind: ${await request.onShutdownCheckpoint?.(at(3000))}`)
        scene.peer('b', { lsn: lsn(3120) })
        order.push(`there: ${await request.onShutdownCheckpoint?.(at(3000))}`)
        scene.calls.push('ended')
        scene.server.alive = false
        return 'stopped'
      },
    })
  })
  assert.deepEqual(order, ['behind: false', 'there: true'])
  assert.ok(s.calls.indexOf('release') < s.calls.indexOf('ended'))
  assert.ok(s.did('status 2976'), 'the position before the segment switch is published')
  assert.equal(s.calls.filter((call) => call === 'release').length, 1)
})

test('the agent of a primary stops the server and releases the lock when it exits, but does neither in a pause', async () => {
  const never = new AbortController().signal
  const s = new Scene().primary()
  await s.cycle()
  await shutdown(s.ha, never)
  assert.ok(s.did('stop fast') && s.did('release'))
  assert.ok(s.calls.lastIndexOf('fence off') < s.calls.indexOf('release'), 'the fence is off before')
  const paused = new Scene().primary().config({ pause: true })
  await paused.cycle()
  await shutdown(paused.ha, never)
  assert.ok(!paused.did('stop') && !paused.did('release'))
  assert.ok(
    paused.said('INFO The cluster is paused, so the agent exits and leaves PostgreSQL and the leader key as they are'),
  )
})

test('in failsafe mode the agent of a stopped leader stays up to answer the other members, for at most 5 s', async () => {
  const stayedMs = async (s: Scene): Promise<number> => {
    await s.cycle()
    const from = s.nowMs
    await shutdown(s.ha, new AbortController().signal)
    return s.nowMs - from
  }
  const failsafe = (): Scene => new Scene().primary().config({ failsafe_mode: true })
  assert.equal(await stayedMs(failsafe()), 5000)
  assert.equal(await stayedMs(failsafe().member('b', { state: 'stopped' }).member('c', { state: 'stopped' })), 0)
  assert.equal(await stayedMs(new Scene().primary()), 0)
})

test("a leader whose agent exits in failsafe mode publishes that the replicas' failsafe consent has ended, but only if its server has stopped", async () => {
  for (const outcome of ['stopped', 'failed']) {
    const s = new Scene().primary().config({ failsafe_mode: true })
    await s.cycle()
    s.remembers('failsafe', { outage: 7 })
    Object.assign(s.ha.lifecycle, { stop: async () => outcome })
    await shutdown(s.ha, new AbortController().signal)
    assert.equal(JSON.parse(s.keys.get('members/a') ?? '').ended_outage, outcome === 'stopped' ? 7 : undefined)
  }
})

test('an agent that exits does not release the leader key if its server cannot be stopped', async () => {
  const s = new Scene().primary()
  await s.cycle()
  Object.assign(s.ha.lifecycle, { stop: async () => 'failed' })
  await shutdown(s.ha, new AbortController().signal)
  assert.ok(!s.did('release'))
  assert.ok(
    s.said(
      'ERROR PostgreSQL did not stop and may still take writes, so no leader key is released. Fencing stays active.',
    ),
  )
})

test('an agent that exits after its server has crashed disables the watchdog, releases the lock, and removes the WAL position from its member key', async () => {
  const s = new Scene().primary()
  await s.cycle()
  Object.assign(s.server, { alive: false, state: 'crashed' })
  await shutdown(s.ha, new AbortController().signal)
  assert.ok(s.did('fence off'), 'else the machine is reset when nobody feeds it any more')
  assert.ok(s.did('release'))
  assert.doesNotMatch(s.keys.get('members/a') ?? '', /xlog_location/, 'its last word is of now')
})

test('when killed processes hang in I/O, the lock is released and the data directory is left alone until they exit', async () => {
  const s = await demoted('immediate', (scene) => {
    scene.config({ synchronous_mode: true })
    Object.assign(scene.ha.lifecycle, {
      stop: async () => {
        Object.assign(scene.stopped('in production').ha.postgres, { hasKilledProcesses: true })
        return 'stopped'
      },
    })
  })
  assert.equal((await s.cycle()).rule, 'killed-processes-remain')
  assert.deepEqual(s.calls, ['release'])
  Object.assign(s.ha.postgres, { hasKilledProcesses: false })
  await s.cycle()
  assert.ok(s.did('single user recovery'))
})

test('a demoted primary waits up to 2 s for another member to take the released lock, and not at all if one has it already', async () => {
  const waitedMs = async (successor: string | null, isSynchronous: boolean): Promise<number> => {
    let releasedAt = 0
    const s = await demoted('graceful', (scene) => {
      scene.keys.set('sync', JSON.stringify({ leader: 'a', sync_standby: 'b' }))
      scene.config({ synchronous_mode: isSynchronous }).peer('b', { lsn: lsn(1120) })
      Object.assign(scene.ha.lifecycle, {
        stop: async (request: StopRequest) => {
          await request.onShutdownCheckpoint?.({ checkpoint: lsn(1000), previous: lsn(976) })
          scene.leader(successor).server.alive = false
          releasedAt = scene.nowMs
          return 'stopped'
        },
      })
    })
    assert.ok(s.did('release'))
    return s.nowMs - releasedAt
  }
  assert.equal(await waitedMs(null, true), 2000)
  assert.equal(await waitedMs('b', true), 0)
  assert.equal(await waitedMs('b', false), 0)
})
