import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { chmod, readFile, writeFile } from 'node:fs/promises'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { expiredLimitsMs } from '../../../test/support/clocks.ts'
import { leaveRoot, newCluster, type TestCluster } from '../../../test/support/postgres.ts'
import { serverOf, type TestServer } from '../../../test/support/server.ts'
import { timeline } from '../../cluster/wal/timeline.ts'
import { systemClock } from '../../system/clock.ts'
import { processIds, processStat, signalProcess } from '../processes/process-table.ts'
import { singleUserRecovery } from '../rewind/single-user.ts'

const never = new AbortController().signal
const servers: TestServer[] = []
let cluster: TestCluster

function agent(changes: Parameters<typeof serverOf>[1] = {}, of: TestCluster = cluster): TestServer {
  const made = serverOf(of, changes)
  servers.push(made)
  return made
}

/** This limit is for conditions that must come true, however slow the machine is. */
const PATIENT_MS = 30_000

async function until(holds: () => boolean | Promise<boolean>, limitMs: number, what: string): Promise<number> {
  const since = performance.now()
  while (!(await holds())) {
    if (performance.now() - since > limitMs) assert.fail(`not within ${limitMs} ms: ${what}`)
    await new Promise((resolve) => setTimeout(resolve, 2))
  }
  return performance.now() - since
}

function pidOf({ postgres }: TestServer): number {
  return Number(postgres.identity?.split('@')[0])
}

/** The child of this postmaster whose title names it, e.g. `startup`. */
function childCalled(postmaster: number, what: string): number {
  const children = readFileSync(`/proc/${postmaster}/task/${postmaster}/children`, 'utf8').trim().split(' ').map(Number)
  const found = children.find((pid) => readFileSync(`/proc/${pid}/cmdline`, 'utf8').includes(what))
  assert.ok(found, `${what} of ${postmaster}`)
  return found
}

const START = { timeoutMs: null, callback: true } as const
const STOP = { mode: 'fast', checkpoint: false, limitMs: null } as const

before(async () => {
  await leaveRoot()
  cluster = await newCluster()
})

after(async () => {
  for (const { close } of servers) close()
  await cluster?.remove()
})

test('1.5 a started server runs in a session of its own, accepts connections, and its callback fires', async () => {
  const made = join(cluster.root, 'called')
  const script = join(cluster.root, 'callback.sh')
  await writeFile(script, `#!/bin/sh\necho "$@" >> ${made}\n`)
  await chmod(script, 0o755)
  const first = agent({ callbacks: { on_start: script, on_stop: `${script} 'two words'` } })
  const { postgres, lifecycle, sql, callbacks, log } = first
  assert.equal(postgres.isAlive(), false)
  assert.equal(await lifecycle.start(START, never), 'running')
  assert.equal(postgres.state, 'running')
  assert.equal(postgres.role, 'primary')
  assert.ok(postgres.isAlive())
  const pid = pidOf(first)
  assert.ok(log.lines.includes(`INFO postmaster pid=${pid}`))
  const [, , , , session] = /\) (\S+) (\d+) (\d+) (\d+)/.exec(await readFile(`/proc/${pid}/stat`, 'utf8')) ?? []
  assert.equal(Number(session), pid, 'it leads its own session')
  assert.equal(await cluster.sql('SELECT 1'), '1')

  const seen = await sql.observe(never)
  assert.equal(seen.kind, 'observed')
  if (seen.kind !== 'observed') return
  assert.equal(seen.observation.inRecovery, false)
  assert.equal(seen.observation.timeline, 1)
  assert.ok(seen.observation.primaryLsn > 0)
  assert.match(seen.observation.postmasterStartTime, /^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d\.\d{6}[+-]\d\d:\d\d$/)
  assert.equal(
    Math.floor(sql.serverVersion / 10_000),
    Number(await readFile(join(cluster.dataDir, 'PG_VERSION'), 'utf8')),
  )
  assert.equal(await sql.identifyTimeline(never), 1)
  assert.equal((await sql.observeNow(never)).kind, 'observed')

  // Wait for this callback's output, because a later callback would kill its script.
  await until(async () => (await readFile(made, 'utf8').catch(() => '')) !== '', PATIENT_MS, 'on_start was called')
  assert.equal(await lifecycle.stop(STOP, never), 'stopped')
  assert.equal(postgres.state, 'stopped')
  assert.equal(postgres.isAlive(), false)
  await until(
    async () => (await readFile(made, 'utf8').catch(() => '')).includes('on_stop'),
    PATIENT_MS,
    'on_stop was called',
  )
  assert.equal(await readFile(made, 'utf8'), 'on_start primary demo\ntwo words on_stop primary demo\n')
  assert.equal(callbacks.attempted, true)
})

test('an agent that cannot log in to its server reports that once with the user name, until a login succeeds', async () => {
  const access = join(cluster.dataDir, 'pg_hba.conf')
  const allowed = await readFile(access, 'utf8')
  await writeFile(access, 'local all all reject\n')
  const { lifecycle, sql, postgres, problems, log } = agent()
  assert.equal(await lifecycle.start(START, never), 'running')
  for (let i = 0; i < 3; i++) {
    sql.forgetObservation()
    assert.equal((await sql.observe(never)).kind, 'unreachable')
  }
  const [problem] = problems.list
  assert.equal(problem?.code, 'cannot_log_in')
  assert.match(problem.text, /cannot log in to its own PostgreSQL as postgres: .*pg_hba.conf rejects connection/)
  assert.equal(log.lines.filter((line) => line.startsWith('ERROR the agent cannot log in')).length, 1)
  await writeFile(access, allowed)
  postgres.reload()
  await until(
    async () => {
      sql.forgetObservation()
      return (await sql.observe(never)).kind === 'observed'
    },
    PATIENT_MS,
    'it is let in',
  )
  assert.deepEqual(problems.list, [])
  await lifecycle.stop(STOP, never)
})

test('the WAL positions of the shutdown checkpoint are read after a clean stop, and a running server has none', async () => {
  const { lifecycle, dataDirectory } = agent()
  await lifecycle.start(START, never)
  assert.equal(await dataDirectory.shutdownPositions(never), null)
  await lifecycle.stop(STOP, never)
  const control = await dataDirectory.controlData(never)
  const positions = await dataDirectory.shutdownPositions(never)
  assert.ok(positions && positions.checkpoint === control?.checkpointLsn)
  assert.equal(positions.previous, positions.checkpoint)
})

test('the agent notices a killed postmaster without polling, whether it has started the server or adopted it', async (t) => {
  // Stretches every sleep of a second or more to ten minutes, which disables the periodic check of the postmaster.
  const sleep = systemClock.sleep.bind(systemClock)
  t.mock.method(systemClock, 'sleep', (ms: number, signal: AbortSignal) => sleep(ms < 1000 ? ms : 600_000, signal))
  for (const adopted of [false, true]) {
    for (const victims of ['postmaster', 'all'] as const) {
      const starter = agent()
      await starter.lifecycle.start(START, never)
      let watcher = starter
      if (adopted) {
        starter.close()
        watcher = agent()
        // The second agent can watch this server only through its connection, as if the first agent had ended.
        await watcher.lifecycle.adopt(never)
      }
      const { sql, postgres } = watcher
      assert.equal(postgres.state, 'running')
      await until(() => sql.heartbeat.isOpen, 20_000, 'the heartbeat connection is open')
      let isTold = false
      postgres.onEnded(() => (isTold = true))
      const pid = pidOf(watcher)
      const children = processIds().filter((one) => processStat(one)?.parent === pid)
      signalProcess(pid, 'SIGKILL')
      if (victims === 'all') for (const child of children) signalProcess(child, 'SIGKILL')
      await until(() => isTold, 20_000, `adopted=${adopted} ${victims}: the end is told`)
      assert.equal(postgres.isAlive(), false)
      postgres.setState('crashed')
    }
  }
})

test('1.5 a server whose postmaster was killed while a session was busy starts again at once', async (t) => {
  const first = agent()
  const { lifecycle, postgres } = first
  await lifecycle.start(START, never)
  const busy = cluster.sql('SELECT count(*) FROM generate_series(1, 1000000000)').catch((error: Error) => error)
  await until(
    async () =>
      (await cluster.sql(
        `SELECT count(*) FROM pg_stat_activity WHERE query LIKE '%generate_series%' AND state = 'active'`,
      )) === '2',
    PATIENT_MS,
    'the session is busy',
  )
  signalProcess(pidOf(first), 'SIGKILL')
  await until(() => !postgres.isAlive(), 20_000, 'the postmaster ended')
  postgres.setState('crashed')
  const waitedMs = expiredLimitsMs(t)
  assert.equal(await lifecycle.start({ ...START, role: 'primary' }, never), 'running')
  assert.equal(await cluster.sql('CREATE TABLE again (n int); SELECT 1'), '1')
  assert.ok(waitedMs() < 2500, `${waitedMs()} ms`)
  assert.ok((await busy) instanceof Error, 'the busy session of the dead server ended')
  await lifecycle.stop(STOP, never)
})

test('an agent that starts while its server is running adopts the server and leaves it as it is', async () => {
  const first = agent()
  await first.lifecycle.start(START, never)
  const pid = pidOf(first)
  first.close()
  const second = agent()
  await second.lifecycle.adopt(never)
  assert.equal(second.postgres.state, 'running')
  assert.equal(second.postgres.role, 'primary')
  assert.equal(pidOf(second), pid)
  await second.lifecycle.stop(STOP, never)

  const third = agent()
  await third.lifecycle.adopt(never)
  assert.equal(third.postgres.role, 'demoted', 'a stopped former primary is not simply started again')
  assert.equal(third.postgres.state, 'stopped')
})

test('1.5 a start on a port that is in use fails as soon as PostgreSQL exits, and the state becomes `start failed`', async (t) => {
  const taken = createServer()
  await new Promise<void>((resolve) => taken.listen(cluster.port, '127.0.0.1', resolve))
  const { lifecycle, postgres, problems, log } = agent()
  const waitedMs = expiredLimitsMs(t)
  assert.equal(await lifecycle.start(START, never), 'failed')
  assert.ok(waitedMs() < 3000, `${waitedMs()} ms`)
  assert.equal(postgres.state, 'start failed')
  assert.ok(log.lines.includes('ERROR PostgreSQL exited during its start. Look for the cause in the PostgreSQL log'))
  assert.match(
    problems.list[0]?.text ?? '',
    /^PostgreSQL does not start: FATAL: could not create any TCP\/IP sockets\. Its port is in use/,
  )
  await new Promise((resolve) => taken.close(resolve))
})

test('1.5 a missing binary is reported in one line', async () => {
  const { lifecycle, postgres, log } = agent({ binDir: '/nowhere' })
  assert.equal(await lifecycle.start(START, never), 'failed')
  assert.equal(postgres.state, 'start failed')
  assert.ok(
    log.lines.some((line) => line.startsWith('ERROR PostgreSQL cannot be started: spawn /nowhere/postgres ENOENT')),
  )
})

test('1.5 cancelling a start launches no postmaster if none was launched yet, and otherwise kills the postmaster', async () => {
  const { lifecycle, postgres } = agent()
  const early = lifecycle.start(START, never)
  await lifecycle.cancelStart()
  assert.equal(await early, 'failed')
  assert.equal(postgres.isAlive(), false)

  const late = agent()
  const starting = late.lifecycle.start(START, never)
  await until(() => late.postgres.isAlive(), 20_000, 'the postmaster is launched')
  await late.lifecycle.cancelStart()
  assert.equal(late.postgres.isAlive(), false)
  assert.equal(await starting, 'failed')
})

test('1.7 while the archiver delays a shutdown, the agent reports once that no client can write any more (onSafePoint), and then offers the LSN of the shutdown checkpoint (onShutdownCheckpoint) until that handler returns true', async () => {
  const archiving = await newCluster()
  try {
    const untilTold = 'for i in $(seq 200); do test -e told || sleep 0.05; done'
    await archiving.configure(`archive_mode = on\narchive_command = '${untilTold}'\n`)
    const { lifecycle, postgres } = agent({}, archiving)
    await lifecycle.start(START, never)
    await archiving.sql('CREATE TABLE t (n int)')
    const busy = archiving.sql('SELECT pg_sleep(60)').catch(() => 'ended')
    const running = `SELECT count(*) FROM pg_stat_activity WHERE query = 'SELECT pg_sleep(60)'`
    await until(async () => (await archiving.sql(running)) === '1', PATIENT_MS, 'a client is busy')
    const order: string[] = []
    let answers = 0
    const outcome = await lifecycle.stop(
      {
        ...STOP,
        checkpoint: true,
        onSafePoint: async () => void order.push(`safe, alive: ${postgres.isAlive()}`),
        onShutdownCheckpoint: async ({ checkpoint, previous }) => {
          order.push(`checkpoint, archived before it: ${previous < checkpoint}, alive: ${postgres.isAlive()}`)
          answers += 1
          if (answers === 2) await writeFile(join(archiving.dataDir, 'told'), '')
          return answers === 2
        },
      },
      never,
    )
    assert.equal(outcome, 'stopped')
    assert.equal(await busy, 'ended')
    const told = 'checkpoint, archived before it: true, alive: true'
    assert.deepEqual(order, ['safe, alive: true', told, told], 'asked again after it said "not yet"')
  } finally {
    await archiving.remove()
  }
})

test('1.7 a smart shutdown that waits for a client becomes an immediate shutdown at the time limit of the stop', async () => {
  const { lifecycle, log } = agent()
  await lifecycle.start(START, never)
  const client = cluster.sql('SELECT pg_sleep(60)').catch(() => 'ended')
  await until(
    async () =>
      (await cluster.sql(`SELECT count(*) FROM pg_stat_activity WHERE query = 'SELECT pg_sleep(60)'`)) === '1',
    PATIENT_MS,
    'busy',
  )
  assert.equal(await lifecycle.stop({ mode: 'smart', checkpoint: false, limitMs: 300 }, never), 'stopped')
  assert.equal(await client, 'ended')
  assert.ok(
    log.lines.includes('WARNING PostgreSQL has not shut down in time, so the agent switches to an immediate shutdown.'),
  )
})

test('1.7 the observation of a suspended server fails within 4 s, and a stop kills its postmaster and children at the time limit', async (t) => {
  const hung = agent()
  const { lifecycle, sql, postgres, log } = hung
  await lifecycle.start(START, never)
  await until(() => sql.heartbeat.isOpen, 20_000, 'heartbeat')
  const children = processIds().filter((one) => processStat(one)?.parent === pidOf(hung))
  for (const pid of [...children, pidOf(hung)]) signalProcess(pid, 'SIGSTOP')
  const waitedMs = expiredLimitsMs(t)
  assert.equal((await sql.observe(never)).kind, 'unreachable')
  assert.ok(waitedMs() < 4000, `${waitedMs()} ms`)
  assert.ok(postgres.isAlive(), 'a suspended server is alive')
  assert.equal(await lifecycle.stop({ ...STOP, limitMs: 300 }, never), 'stopped')
  assert.ok(log.lines.includes('WARNING The agent kills all PostgreSQL processes with SIGKILL'))
  assert.ok(children.every((pid) => processStat(pid)?.state !== 'T'))
})

test('1.7 an immediate stop ends a suspended postmaster and its busy session within 2 s', async (t) => {
  const frozen = agent()
  await frozen.lifecycle.start(START, never)
  const busy = cluster.sql('SELECT count(*) FROM generate_series(1, 1000000000)').catch(() => 'ended')
  signalProcess(pidOf(frozen), 'SIGSTOP')
  const waitedMs = expiredLimitsMs(t)
  assert.equal(await frozen.lifecycle.stop({ mode: 'immediate', checkpoint: false, limitMs: null }, never), 'stopped')
  assert.ok(waitedMs() < 2000, `${waitedMs()} ms`)
  assert.equal(await busy, 'ended')
})

test('a restart keeps the state restarting during the stop, and fires on_restart alone', async () => {
  const made = join(cluster.root, 'restarts')
  const say = (name: string): string => `sh -c 'echo $0 >> ${made}' ${name}`
  const { lifecycle, sql, postgres } = agent({
    callbacks: { on_start: say('start'), on_stop: say('stop'), on_restart: say('restart') },
  })
  await lifecycle.start(START, never)
  await until(async () => (await readFile(made, 'utf8').catch(() => '')) === 'start\n', 20_000, 'on_start was called')
  const restarting = lifecycle.restart({ timeoutMs: null }, never)
  assert.equal(postgres.state, 'restarting')
  assert.equal((await sql.observe(never)).kind, 'unreachable')
  sql.forgetObservation()
  assert.equal(await restarting, 'running')
  assert.equal((await sql.observe(never)).kind, 'observed')
  await until(async () => (await readFile(made, 'utf8')).includes('restart'), 20_000, 'on_restart was called')
  assert.equal(await readFile(made, 'utf8'), 'start\nrestart\n')
  await lifecycle.stop(STOP, never)
})

test('each restart, role change or reload of a standby fires one callback, and a failed start leaves no callback for the next start', async (t) => {
  const alone = await newCluster()
  const { lifecycle, callbacks } = agent({}, alone)
  t.after(async () => {
    await lifecycle.stop(STOP, never)
    await alone.remove()
  })
  const fire = t.mock.method(callbacks, 'fire')
  const follow = (role: 'replica' | 'standby_leader', reload: boolean) =>
    lifecycle.follow({ upstream: null, role, timeoutMs: null, reload }, never)
  assert.equal(await lifecycle.start({ ...START, mayLaunch: () => false }, never), 'failed')
  assert.equal(await lifecycle.start({ ...START, callback: false }, never), 'running')
  await follow('replica', false)
  await follow('standby_leader', false)
  await follow('replica', true)
  await follow('replica', true)
  assert.deepEqual(
    fire.mock.calls.map((call) => call.arguments.join(' ')),
    ['on_restart replica', 'on_role_change standby_leader', 'on_role_change replica', 'on_reload replica'],
  )
})

test('a standby that is promoted by hand while it is restarted to follow comes back as a standby', async (t) => {
  const alone = await newCluster()
  const { lifecycle } = agent({}, alone)
  const stop = lifecycle.stop.bind(lifecycle)
  t.after(async () => {
    await stop(STOP, never)
    await alone.remove()
  })
  await lifecycle.start(START, never)
  const request = { upstream: null, role: 'replica', timeoutMs: null, reload: false } as const
  assert.equal(await lifecycle.follow(request, never), 'running')
  t.mock.method(lifecycle, 'stop', async (...args: Parameters<typeof stop>) => {
    assert.equal(await alone.sql('SELECT pg_promote()'), 't')
    return stop(...args)
  })
  assert.equal(await lifecycle.follow(request, never), 'running')
  assert.equal(await alone.sql('SELECT pg_is_in_recovery()'), 't')
})

test('on_restart fires once a restarted server accepts connections, even if the agent had stopped waiting for it; if the state later goes from `starting` to `running` without a restart, on_start fires', async (t) => {
  const { lifecycle, callbacks, postgres } = agent()
  await lifecycle.start(START, never)
  t.after(() => lifecycle.stop(STOP, never))
  const fire = t.mock.method(callbacks, 'fire')
  const opens = () =>
    until(() => lifecycle.resolveStarting(never).then(() => postgres.state === 'running'), PATIENT_MS, 'it opens')
  const caller = new AbortController()
  await lifecycle.restart({ timeoutMs: null, launched: () => caller.abort() }, caller.signal)
  assert.deepEqual([postgres.state, fire.mock.callCount()], ['starting', 0])
  await opens()
  postgres.setState('starting')
  await opens()
  assert.deepEqual(
    fire.mock.calls.map((call) => call.arguments[0]),
    ['on_restart', 'on_start'],
  )
})

test('a standby is promoted without waiting for a timeout, and a primary is not promoted again', async (t) => {
  const primary = agent()
  await primary.lifecycle.start(START, never)
  const copy = await cluster.standby()
  const standby = agent({}, copy)
  await standby.lifecycle.start(START, never)
  assert.equal(standby.postgres.role, 'replica')
  const seen = await standby.sql.observe(never)
  assert.ok(seen.kind === 'observed' && seen.observation.inRecovery && seen.observation.timeline === 0)
  const senders = 'SELECT application_name, state FROM pg_stat_replication'
  await until(async () => (await cluster.sql(senders)) === 'standby|streaming', PATIENT_MS, 'it streams')
  const streaming = await primary.sql.observeNow(never)
  assert.ok(streaming.kind === 'observed')
  assert.equal(streaming.observation.walSenders[0]?.applicationName, 'standby')
  assert.equal(streaming.observation.walSenders[0]?.state, 'streaming')

  // As in a switchover, the standby receives all WAL before the primary exits.
  const waitedMs = expiredLimitsMs(t)
  await primary.lifecycle.stop(
    {
      ...STOP,
      checkpoint: true,
      onShutdownCheckpoint: async ({ checkpoint }) => {
        const look = await standby.sql.observeNow(never)
        return look.kind === 'observed' && look.observation.receivedLsn >= checkpoint
      },
    },
    never,
  )
  assert.equal(await standby.lifecycle.promote(10_000, never, timeline(2)), 'promoted')
  assert.equal(standby.postgres.role, 'primary')
  assert.equal(await copy.sql('SELECT pg_is_in_recovery()'), 'f')
  assert.ok(waitedMs() < 1500, `${waitedMs()} ms`)
  const now = await standby.sql.observeNow(never)
  assert.ok(now.kind === 'observed' && now.observation.timeline === 2)

  assert.equal(await standby.lifecycle.promote(10_000, never, timeline(2)), 'promoted')
  standby.postgres.setRole('replica')
  assert.equal(await standby.lifecycle.promote(1000, never, timeline(2)), 'failed', 'it is in production already')
  await standby.lifecycle.stop(STOP, never)
})

test('a promotion is not delayed if the old primary ended a moment before it', async () => {
  const primary = agent()
  const copy = await (async () => {
    await primary.lifecycle.start(START, never)
    const made = await cluster.standby()
    await primary.lifecycle.stop(STOP, never)
    return made
  })()
  await copy.configure("wal_retrieve_retry_interval = '20s'\n")
  const standby = agent({}, copy)
  // The standby's first connection fails. From then on PostgreSQL retries only after `wal_retrieve_retry_interval`.
  await standby.lifecycle.start(START, never)
  await primary.lifecycle.start(START, never)
  signalProcess(pidOf(standby), 'SIGHUP')
  const waits = "SELECT wait_event FROM pg_stat_activity WHERE backend_type = 'startup'"
  await until(async () => (await copy.sql(waits)) === 'RecoveryWalStream', 10_000, 'it streams')
  const recovery = childCalled(pidOf(standby), 'startup')
  // As if the end of the stream and the promotion request reached the startup process at the same moment.
  signalProcess(recovery, 'SIGSTOP')
  await primary.lifecycle.stop(STOP, never)
  const promoting = standby.lifecycle.promote(10_000, never)
  await until(() => standby.postgres.role === 'promoted', 20_000, 'it was told')
  signalProcess(recovery, 'SIGCONT')
  assert.equal(await promoting, 'promoted', 'its limit is shorter than the sleep')
  assert.equal(standby.postgres.role, 'primary')
  await standby.lifecycle.stop(STOP, never)
})

test('crash recovery in single-user mode leaves a crashed server cleanly shut down', async () => {
  const crashed = agent()
  await crashed.lifecycle.start(START, never)
  signalProcess(pidOf(crashed), 'SIGKILL')
  await until(() => !crashed.postgres.isAlive(), 20_000, 'it ended')
  assert.equal((await crashed.dataDirectory.controlData(never))?.clusterState, 'in production')
  assert.equal(await singleUserRecovery(crashed, {}, never), 'done')
  assert.equal((await crashed.dataDirectory.controlData(never))?.clusterState, 'shut down')
})

test('9.4 pre_promote refuses the promotion with any exit code but 0, and also if it cannot be started', async () => {
  for (const [command, allowed] of [
    ['true', true],
    ['false', false],
    ['/nowhere/script', false],
    [`"unclosed`, false],
  ] as const)
    assert.equal(await agent({ prePromote: command }).lifecycle.prePromote(never), allowed, command)
})

test('a killed postmaster that stays a zombie does not keep PostgreSQL from starting', async () => {
  const first = agent()
  // The parent shell turns into `sleep`, which reaps no child, so the killed postmaster stays a zombie.
  const argv = `${cluster.binDir}/postgres -D ${cluster.dataDir}`
  const parent = spawn('sh', ['-c', `${argv} >/dev/null 2>&1 & exec sleep 60`], { stdio: 'ignore' })
  await first.lifecycle.adopt(never)
  await until(() => first.postgres.isAlive(), PATIENT_MS, 'it runs')
  await until(async () => (await cluster.sql('SELECT 1').catch(() => '')) === '1', PATIENT_MS, 'it is ready')
  await first.lifecycle.adopt(never)
  const pid = pidOf(first)
  signalProcess(pid, 'SIGKILL')
  await until(() => !first.postgres.isAlive(), 20_000, 'it ended')
  assert.equal(processStat(pid)?.state, 'Z')
  assert.equal(await first.lifecycle.start({ ...START, role: 'primary' }, never), 'running')
  await first.lifecycle.stop(STOP, never)
  parent.kill('SIGKILL')
})

test('a pid file that names a foreign process does not keep PostgreSQL from starting', async () => {
  const foreign = spawn('sleep', ['60'], { detached: true, stdio: 'ignore' })
  await writeFile(
    join(cluster.dataDir, 'postmaster.pid'),
    `${foreign.pid}\n${cluster.dataDir}\n1000000\n${cluster.port}\n`,
  )
  const { postgres, lifecycle } = agent()
  assert.equal(postgres.isAlive(), false)
  assert.equal(await lifecycle.start(START, never), 'running')
  await lifecycle.stop(STOP, never)
  foreign.kill('SIGKILL')
})

test('a new agent knows that the previous agent has requested a promotion, although the server is still in recovery', async () => {
  await writeFile(join(cluster.dataDir, 'standby.signal'), '')
  const first = agent()
  assert.equal(await first.lifecycle.start({ ...START, role: 'replica' }, never), 'running')
  const recovery = childCalled(pidOf(first), 'startup')
  assert.ok(signalProcess(recovery, 'SIGSTOP'))
  assert.equal(await first.lifecycle.promote(100, never), 'promoted')
  assert.equal(first.postgres.role, 'promoted')
  first.close()

  const unanswered = agent()
  await unanswered.lifecycle.adopt(AbortSignal.abort())
  assert.equal(unanswered.postgres.role, 'promoted', 'also if the server does not answer')
  unanswered.close()

  const second = agent()
  await second.lifecycle.adopt(never)
  assert.equal(second.postgres.role, 'promoted')
  assert.ok(signalProcess(recovery, 'SIGCONT'))
  await until(async () => (await cluster.sql('SELECT pg_is_in_recovery()')) === 'f', PATIENT_MS, 'it is a primary')
  second.close()

  await second.lifecycle.stop(STOP, never)
  await writeFile(join(cluster.dataDir, 'standby.signal'), '')
  const third = agent()
  assert.equal(await third.lifecycle.start({ ...START, role: 'replica' }, never), 'running')
  third.close()
  const fourth = agent()
  await fourth.lifecycle.adopt(never)
  assert.equal(fourth.postgres.role, 'replica', 'what was said to an earlier postmaster does not count')
  await fourth.lifecycle.promote(PATIENT_MS, never)
  await fourth.lifecycle.stop(STOP, never)
})
