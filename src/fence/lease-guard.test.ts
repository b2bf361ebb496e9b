import assert from 'node:assert/strict'
import { type ChildProcess, execFileSync, spawn, spawnSync } from 'node:child_process'
import {
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { type TestContext, test } from 'node:test'
import { asServerUser, asStranger, needsRoot } from '../../test/support/other-user.ts'
import { recordedLog } from '../../test/support/server.ts'
import { MemberProblems } from '../cluster/reports/member-problem.ts'
import { later } from '../cluster/time.ts'
import type { Log } from '../ports/log.ts'
import { systemClock } from '../system/clock.ts'
import { LeaseFile, parseLeaseRecord, printLeaseRecord } from './lease-file.ts'
import { LeaseGuard } from './lease-guard.ts'
import { LeaseFileLocator, leaseFolders } from './lease-place.ts'
import { type GuardKill, removeIdleLease, takeGuardKill } from './strike.ts'

const PROGRAM = resolve(`fence/guard-linux-${process.arch}`)
const skip = LeaseGuard.isAvailable(PROGRAM) ? false : `no lease guard for ${process.platform} ${process.arch}`
const quiet: Log = { debug() {}, info() {}, warning() {}, error() {}, critical() {} }

/** Returns the process `pid` in the form in which the agent identifies a postmaster, or `null` if it has exited. */
function postmaster(pid: number): { readonly pid: number; readonly startTicks: number } | null {
  return existsSync(`/proc/${pid}`) ? { pid, startTicks: startTicks(pid) } : null
}

function startTicks(pid: number): number {
  const fields = readFileSync(`/proc/${pid}/stat`, 'latin1').split(') ').at(-1)?.split(' ') ?? []
  return Number(fields[19])
}

/** Starts a fake server: a shell with two children, all of which ignore SIGTERM. One of the children runs the command `work`. */
async function fakeServer(
  t: TestContext,
  work = 'sleep 60',
): Promise<{ readonly child: ChildProcess; readonly pid: number; readonly exited: Promise<string> }> {
  const script = `trap "" TERM INT; (trap "" TERM INT; ${work}) & (trap "" TERM INT; sleep 60) & echo up; wait`
  const child = spawn('sh', ['-c', script], { stdio: ['ignore', 'pipe', 'ignore'], detached: true })
  const pid = child.pid as number
  t.after(() => {
    try {
      process.kill(-pid, 'SIGKILL')
    } catch {}
  })
  await new Promise((ready) => child.stdout.once('data', ready))
  const exited = new Promise<string>((done) => child.once('exit', (code, signal) => done(signal ?? String(code))))
  return { child, pid, exited }
}

function living(group: number): number {
  let count = 0
  for (const pid of listProc()) {
    try {
      const fields = readFileSync(`/proc/${pid}/stat`, 'latin1').split(') ').at(-1)?.split(' ') ?? []
      if (Number(fields[2]) === group && fields[0] !== 'Z') count += 1
    } catch {}
  }
  return count
}

function listProc(): string[] {
  return readdirSync('/proc').filter((name) => /^\d+$/.test(name))
}

function setUp(
  t: TestContext,
  server: { pid: number },
  program = PROGRAM,
): { guard: LeaseGuard; file: string; deaths: () => number } {
  const directory = mkdtempSync(join(tmpdir(), 'guard-'))
  t.after(() => rmSync(directory, { recursive: true, force: true }))
  const file = join(directory, 'lease')
  let died = 0
  const guard = new LeaseGuard(
    { program, file: () => Promise.resolve(file), safetyMarginMs: 0 },
    {
      clock: systemClock,
      log: quiet,
      problems: new MemberProblems(),
      postmaster: () => postmaster(server.pid),
      onDeath: () => {
        died += 1
      },
    },
  )
  t.after(() => guard.disable())
  return { guard, file, deaths: () => died }
}

test('the guard kills the server and its busy children when the lease expires, and no sooner', { skip }, async (t) => {
  const server = await fakeServer(t, 'while :; do :; done')
  const { guard, file } = setUp(t, server)
  const wall = systemClock.wallMs()
  const from = systemClock.now()
  await guard.activate(later(from, 700))
  assert.ok(guard.isRunning)
  assert.equal(await takeGuardKill(file), null)
  assert.equal(await server.exited, 'SIGKILL')
  const after = systemClock.now() - from
  assert.ok(after >= 680, `ended after ${after} ms`)
  // The guard records the kill after it has signalled all processes of the server, and the kernel needs another moment to remove them.
  const strike = await untilStruck(file)
  for (let i = 0; i < 100 && living(server.pid) > 0; i++) await systemClock.sleep(10, AbortSignal.timeout(5000))
  assert.equal(living(server.pid), 0)
  assert.equal(strike.pid, server.pid)
  assert.ok(strike.atMs >= wall + 680 && strike.atMs <= systemClock.wallMs() + 20, `${strike.atMs} for ${wall}`)
  assert.equal(await takeGuardKill(file), null, 'it is told once')
})

/** Waits for the guard's record of a kill, which it writes only after the kill. */
async function untilStruck(file: string): Promise<GuardKill> {
  for (;;) {
    const strike = await takeGuardKill(file)
    if (strike) return strike
    await systemClock.sleep(10, AbortSignal.timeout(5000))
  }
}

test('the guard does not kill the server while the lease is being renewed', { skip }, async (t) => {
  const server = await fakeServer(t)
  const { guard } = setUp(t, server)
  await guard.activate(later(systemClock.now(), 2000))
  for (let i = 0; i < 12; i++) {
    await systemClock.sleep(250, new AbortController().signal)
    await guard.keepAlive(later(systemClock.now(), 2000))
  }
  assert.ok(living(server.pid) >= 3)
  assert.ok(guard.isRunning)
})

test('if a renewal shortens the lease, the guard kills the server at the new deadline, not at the old one', {
  skip,
}, async (t) => {
  const server = await fakeServer(t)
  const { guard } = setUp(t, server)
  await guard.activate(later(systemClock.now(), 60_000))
  const from = systemClock.now()
  await guard.keepAlive(later(from, 2000))
  assert.equal(await Promise.race([server.exited, systemClock.sleep(30_000, t.signal)]), 'SIGKILL')
  const after = systemClock.now() - from
  assert.ok(after >= 1980, `ended after ${after} ms`)
})

test('a disabled guard never kills the server', { skip }, async (t) => {
  const server = await fakeServer(t)
  const { guard } = setUp(t, server)
  await guard.activate(later(systemClock.now(), 1000))
  await guard.disable()
  await systemClock.sleep(1500, new AbortController().signal)
  assert.ok(living(server.pid) >= 3)
})

test('the guard does not kill a process that has the guarded process id but another start time', {
  skip,
}, async (t) => {
  const server = await fakeServer(t)
  const { guard, file } = setUp(t, server)
  await guard.activate(later(systemClock.now(), 2000))
  const lease = new LeaseFile(() => Promise.resolve(file))
  const record = await lease.read()
  assert.ok(record)
  await lease.write({ ...record, startTicks: record.startTicks + 1 })
  await lease.close()
  await systemClock.sleep(2500, new AbortController().signal)
  assert.ok(living(server.pid) >= 3)
})

test('the agent notices within a second that its guard process has died', { skip }, async (t) => {
  const server = await fakeServer(t)
  const { guard, file, deaths } = setUp(t, server)
  await guard.activate(later(systemClock.now(), 5000))
  const [pid] = listProc().filter((one) => {
    try {
      return readFileSync(`/proc/${one}/cmdline`, 'latin1').includes(file)
    } catch {
      return false
    }
  })
  process.kill(Number(pid), 'SIGKILL')
  await systemClock.sleep(1000, new AbortController().signal)
  assert.equal(guard.isRunning, false)
  assert.equal(deaths(), 1)
})

test('the guard of a new agent replaces that of the previous agent', { skip }, async (t) => {
  const server = await fakeServer(t)
  const { guard, file } = setUp(t, server)
  await guard.activate(later(systemClock.now(), 2000))
  const second = new LeaseGuard(
    { program: PROGRAM, file: () => Promise.resolve(file), safetyMarginMs: 0 },
    {
      clock: systemClock,
      log: quiet,
      problems: new MemberProblems(),
      postmaster: () => postmaster(server.pid),
      onDeath: () => {},
    },
  )
  t.after(() => second.disable())
  await second.activate(later(systemClock.now(), 10_000))
  await systemClock.sleep(3000, new AbortController().signal)
  assert.ok(living(server.pid) >= 3)
  assert.equal(guard.isRunning, false, 'the old one retired at its deadline')
  assert.ok(second.isRunning)
})

test("before it disarms the previous agent's guard, a new agent kills the guarded server, unless it recognizes that server as its own postmaster", {
  skip,
}, async (t) => {
  const server = await fakeServer(t)
  for (const isFound of [true, false]) {
    const { guard, file } = setUp(t, server)
    await guard.activate(later(systemClock.now(), 60_000))
    const killed: number[] = []
    const second = new LeaseGuard(
      { program: PROGRAM, file: () => Promise.resolve(file), safetyMarginMs: 0 },
      {
        clock: systemClock,
        log: quiet,
        problems: new MemberProblems(),
        postmaster: () => (isFound ? postmaster(server.pid) : null),
        kill: async ({ pid }) => killed.push(pid) > 0,
        onDeath: () => {},
      },
    )
    await second.disable()
    assert.deepEqual(killed, isFound ? [] : [server.pid])
  }
})

test("if a new agent cannot find its postmaster, it leaves the previous agent's guard armed until it has succeeded in killing the guarded server", {
  skip,
}, async (t) => {
  const server = await fakeServer(t)
  const { guard, file } = setUp(t, server)
  await guard.activate(later(systemClock.now(), 60_000))
  let isKilled = false
  const second = new LeaseGuard(
    { program: PROGRAM, file: () => Promise.resolve(file), safetyMarginMs: 0 },
    {
      clock: systemClock,
      log: quiet,
      problems: new MemberProblems(),
      postmaster: () => null,
      kill: async () => isKilled,
      onDeath: () => {},
    },
  )
  const deadline = () => parseLeaseRecord(readFileSync(file))?.deadlineMs
  const armed = deadline()
  assert.ok(armed)
  await second.disable()
  assert.equal(deadline(), armed)
  isKilled = true
  await second.disable()
  assert.equal(deadline(), 0)
})

test("if the agent's postmaster is not the guarded server, the agent tries to kill the guarded server, and leaves the guard armed if that fails", {
  skip,
}, async (t) => {
  const [server, other] = [await fakeServer(t), await fakeServer(t)]
  const { guard, file } = setUp(t, server)
  await guard.activate(later(systemClock.now(), 60_000))
  const tried: number[] = []
  const second = new LeaseGuard(
    { program: PROGRAM, file: () => Promise.resolve(file), safetyMarginMs: 0 },
    {
      clock: systemClock,
      log: quiet,
      problems: new MemberProblems(),
      postmaster: () => postmaster(other.pid),
      kill: async ({ pid }) => tried.push(pid) < 0,
      onDeath: () => {},
    },
  )
  await second.disable()
  assert.deepEqual(tried, [server.pid])
  assert.notEqual(parseLeaseRecord(readFileSync(file))?.deadlineMs, 0)
})

test("if the lease file is damaged and the agent can neither find nor kill the guarded server, the agent's attempt to disable the guard leaves it running", {
  skip,
}, async (t) => {
  const server = await fakeServer(t)
  const { file } = setUp(t, server)
  let isFound = true
  const guard = new LeaseGuard(
    { program: PROGRAM, file: () => Promise.resolve(file), safetyMarginMs: 0 },
    {
      clock: systemClock,
      log: quiet,
      problems: new MemberProblems(),
      postmaster: () => (isFound ? postmaster(server.pid) : null),
      kill: async () => false,
      onDeath: () => {},
    },
  )
  await guard.activate(later(systemClock.now(), 60_000))
  writeFileSync(file, 'damaged')
  isFound = false
  await guard.disable()
  assert.ok(guard.isRunning)
  isFound = true
  await guard.disable()
  assert.equal(guard.isRunning, false)
})

test("a new agent ends an earlier guard whose lease file was deleted, because no agent could renew that guard's lease", {
  skip,
}, async (t) => {
  const server = await fakeServer(t)
  for (const next of ['renewed', 'no primary any more'] as const) {
    const { guard: earlier, file: lost } = setUp(t, server)
    const { guard } = setUp(t, server)
    await earlier.activate(later(systemClock.now(), 20_000))
    rmSync(lost)
    if (next === 'renewed') await guard.activate(later(systemClock.now(), 20_000))
    else await guard.disable()
    for (let i = 0; i < 1000 && earlier.isRunning; i += 1) await systemClock.sleep(10, AbortSignal.timeout(5000))
    assert.equal(earlier.isRunning, false, next)
    assert.equal(guard.isRunning, next === 'renewed')
    await guard.disable()
  }
  assert.ok(living(server.pid) >= 3)
})

test('a guard that fails to start is not reported as dead, so it is not restarted at once', { skip }, async (t) => {
  const server = await fakeServer(t)
  const { guard, deaths } = setUp(t, server, '/bin/false')
  const missing = setUp(t, server, '/nowhere/guard')
  for (const one of [guard, missing.guard]) {
    assert.ok(await one.activate(later(systemClock.now(), 5000)))
    assert.equal(one.isRunning, false)
  }
  assert.equal(deaths() + missing.deaths(), 0)
})

test('a guard program that crashes is reported as a problem that names the signal, even on a standby, until a guard starts successfully', {
  skip,
}, async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'guard-'))
  t.after(() => rmSync(directory, { recursive: true }))
  const program = join(directory, 'guard')
  writeFileSync(program, '#!/bin/sh\nulimit -c 0\nkill -SEGV $$\n', { mode: 0o700 })
  const server = await fakeServer(t)
  const problems = new MemberProblems()
  const guard = new LeaseGuard(
    { program, file: async () => join(directory, 'lease'), safetyMarginMs: 0 },
    { clock: systemClock, log: quiet, problems, postmaster: () => postmaster(server.pid), onDeath: () => {} },
  )
  const reported = (): string => problems.list.map(({ code, text }) => `${code}: ${text}`).join()
  assert.match(reported(), /^no_lease_guard: .*guard cannot run on this host: it exited with SIGSEGV$/)
  await guard.disable()
  assert.match(reported(), /SIGSEGV/)
  rmSync(program)
  symlinkSync(PROGRAM, program)
  const signal = AbortSignal.timeout(30_000)
  while (reported() !== '' && !signal.aborted) {
    await systemClock.sleep(100, signal)
    await guard.activate(later(systemClock.now(), 60_000))
  }
  assert.ok(guard.isRunning, reported())
  await guard.disable()
})

test('the guard uses less than 1 MiB of memory', { skip }, async (t) => {
  const server = await fakeServer(t)
  const { guard, file } = setUp(t, server)
  await guard.activate(later(systemClock.now(), 5000))
  const pid = listProc().find((one) => {
    try {
      return readFileSync(`/proc/${one}/cmdline`, 'latin1').includes(file)
    } catch {
      return false
    }
  })
  const rss = /VmRSS:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'latin1'))?.[1]
  assert.ok(Number(rss) < 1024, `${rss} kB resident`)
})

test('a lease record is parsed as it was written, and a damaged record is rejected', () => {
  const record = {
    generation: 3,
    deadlineMs: 123456789,
    pid: 42,
    startTicks: 987654321,
    sequence: 7,
    writtenMs: 1_700_000_000_000,
  }
  const bytes = printLeaseRecord(record)
  assert.deepEqual(parseLeaseRecord(bytes), record)
  bytes[20] = 1
  assert.equal(parseLeaseRecord(bytes), null)
})

test('the guard and the agent reject a lease file that is writable by other users, a symbolic link or a pipe, and the server is not killed', {
  skip,
}, async (t) => {
  const server = await fakeServer(t)
  const { guard, file } = setUp(t, server)
  await guard.activate(later(systemClock.now(), 5000))
  await guard.disable()
  const lease = new LeaseFile(() => Promise.resolve(file))
  const record = await lease.read()
  await lease.close()
  assert.ok(record)
  const pipe = `${file}.pipe`
  execFileSync('mkfifo', ['-m', '600', pipe])
  const planted: readonly [string, () => void][] = [
    [file, () => chmodSync(file, 0o666)],
    [`${file}.link`, () => symlinkSync(file, `${file}.link`)],
    [pipe, () => {}],
  ]
  writeFileSync(file, printLeaseRecord({ ...record, deadlineMs: 1 }))
  for (const [path, plant] of planted) {
    plant()
    const { status, stderr } = spawnSync(PROGRAM, [path], { encoding: 'utf8', timeout: 5000 })
    assert.equal(status, 1, path)
    assert.match(stderr, /the lease file cannot be read/)
    const second = new LeaseFile(() => Promise.resolve(path))
    await assert.rejects(second.read(), /is open to other users|is a symbolic link|is not a regular file/)
    await assert.rejects(second.write(record), /is open to other users|is a symbolic link|is not a regular file/)
    assert.equal(await takeGuardKill(path), null)
  }
  assert.ok(living(server.pid) >= 3)
})

test('without a folder for the lease file no guard runs, which is logged once and reported as a problem for as long as it lasts', {
  skip,
}, async (t) => {
  const server = await fakeServer(t)
  const log = recordedLog()
  const problems = new MemberProblems()
  const guard = new LeaseGuard(
    { program: PROGRAM, file: () => new LeaseFileLocator('/data', log, ['/nowhere']).path(), safetyMarginMs: 0 },
    { clock: systemClock, log, problems, postmaster: () => ({ pid: server.pid, startTicks: 1 }), onDeath: () => {} },
  )
  for (let cycle = 0; cycle < 3; cycle += 1) assert.ok(await guard.activate(later(systemClock.now(), 5000)))
  assert.equal(guard.isRunning, false)
  assert.match(
    log.lines.join('\n'),
    /^ERROR There is no lease guard, .*: no directory for the lease file: no \/nowhere$/,
  )
  assert.equal(problems.list[0]?.code, 'no_lease_guard')
  await guard.disable()
  assert.deepEqual(problems.list, [], 'a standby needs none')
})

test('without /dev/shm and /tmp the lease file lies in the data directory, in a folder that copies of the database leave out', async (t) => {
  const dataDir = mkdtempSync(join(tmpdir(), 'guard-data-'))
  t.after(() => rmSync(dataDir, { recursive: true, force: true }))
  const place = new LeaseFileLocator(
    dataDir,
    quiet,
    leaseFolders(dataDir).filter((one) => one.startsWith(dataDir)),
  )
  await assert.rejects(place.path(), /no directory for the lease file/, 'nothing is put into a folder without a server')
  mkdirSync(join(dataDir, 'pg_stat_tmp'))
  assert.match(await place.path(), /\/pg_stat_tmp\/matriarch-\d+\/.*\.lease$/)
})

test("if another user has already created a folder with the name of the lease file's folder, the guard still runs and the conflict is reported", {
  skip: skip || needsRoot,
}, async (t) => {
  const shared = mkdtempSync(join(tmpdir(), 'guard-shm-'))
  t.after(() => rmSync(shared, { recursive: true, force: true }))
  chmodSync(shared, 0o1777)
  await asStranger(async () => mkdirSync(join(shared, 'matriarch-65533')))
  await asServerUser(async () => {
    const log = recordedLog()
    const place = new LeaseFileLocator('/var/lib/data', log, [shared])
    const path = await place.path()
    assert.match(path, /\/matriarch-65533-\w{6}\/-var-lib-data-[0-9a-f]{16}\.lease$/)
    const lease = new LeaseFile(() => place.path())
    await lease.write({ generation: 1, deadlineMs: 0, pid: 1, startTicks: 1, sequence: 1, writtenMs: 1 })
    await lease.close()
    assert.equal(await new LeaseFileLocator('/var/lib/data', log, [shared]).path(), path, 'the next agent finds it')
    assert.equal(log.lines.length, 2)
    assert.match(log.lines[0] ?? '', /^ERROR Another user of this machine may be trying to disarm the lease guard/)
    await removeIdleLease(path)
    assert.deepEqual(readdirSync(shared), ['matriarch-65533'])
  })
})

test('the cleanup of the lease file keeps the file if it has an active deadline or records a kill, and removes it otherwise', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'guard-'))
  t.after(() => rmSync(folder, { recursive: true, force: true }))
  const file = join(folder, 'own', 'lease')
  mkdirSync(join(folder, 'own'))
  const record = { generation: 1, deadlineMs: 5, pid: 1, startTicks: 1, sequence: 1, writtenMs: 1 }
  const idle = printLeaseRecord({ ...record, deadlineMs: 0 })
  for (const content of [printLeaseRecord(record), Buffer.concat([idle, Buffer.alloc(32)])]) {
    writeFileSync(file, content, { mode: 0o600 })
    await removeIdleLease(file)
    assert.deepEqual(readFileSync(file), content)
  }
  writeFileSync(file, idle)
  await removeIdleLease(file)
  assert.deepEqual(readdirSync(folder), [])
})
