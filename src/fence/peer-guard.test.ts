import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { type TestContext, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { type Instant, later } from '../cluster/time.ts'
import type { Log } from '../ports/log.ts'
import { systemClock } from '../system/clock.ts'
import { earlierGuards } from './earlier-guards.ts'
import { RECORD_BYTES } from './lease-file.ts'
import { LeaseGuard } from './lease-guard.ts'
import { PeerLeaseGuard } from './peer-guard.ts'

const PROGRAM = resolve(`fence/guard-linux-${process.arch}`)
const skip = LeaseGuard.isAvailable(PROGRAM) ? false : `no lease guard for ${process.platform} ${process.arch}`
const options = { skip, timeout: 30_000 }
const log: Log = { debug() {}, info() {}, warning() {}, error() {}, critical() {} }

const TERMS = {
  voters: [{ name: 'zürich', url: 'http://127.0.0.1:8008/patroni', ticket: 't' }],
  nonVoters: [{ name: 'bern', url: 'http://127.0.0.1:8009/patroni' }],
  timeoutMs: 1500,
}
const inMs = (ms: number): Instant => later(systemClock.now(), ms)
const statOf = (pid: number): readonly string[] =>
  readFileSync(`/proc/${pid}/stat`, 'latin1').split(') ').at(-1)?.split(' ') ?? []

interface Rig {
  readonly directory: string
  readonly server: { readonly pid: number; readonly startTicks: number }
  readonly backend: number
  readonly newGuard: (program?: string) => PeerLeaseGuard
  /** Waits until the "postmaster" and its child are both stopped (T) or sleeping (S). */
  readonly untilBoth: (state: 'T' | 'S') => Promise<void>
  readonly exited: Promise<readonly unknown[]>
}

async function setUp(t: TestContext): Promise<Rig> {
  const directory = mkdtempSync(join(tmpdir(), 'peer-guard-'))
  const child = spawn('sh', ['-c', 'sleep 60 & echo $!; wait'], { stdio: ['ignore', 'pipe', 'ignore'], detached: true })
  const pid = child.pid ?? assert.fail('sh did not start')
  t.after(() => {
    if (child.signalCode === null) process.kill(-pid, 'SIGKILL')
    rmSync(directory, { recursive: true })
  })
  const backend = Number(String(await once(child.stdout, 'data')))
  const server = { pid, startTicks: Number(statOf(pid)[19]) }
  const file = async (): Promise<string> => join(directory, 'lease')
  return {
    directory,
    server,
    backend,
    newGuard: (program = PROGRAM) =>
      new PeerLeaseGuard({ program, file }, { clock: systemClock, log, postmaster: () => server }),
    untilBoth: async (state) => {
      while ([pid, backend].some((one) => statOf(one)[0] !== state)) await sleep(5, null, { signal: t.signal })
    },
    exited: once(child, 'exit'),
  }
}

test(
  'the server and its children are suspended at the deadline, and resumed when the deadline is extended',
  options,
  async (t) => {
    const { newGuard, untilBoth, server } = await setUp(t)
    const guard = newGuard()
    const deadline = inMs(400)
    assert.equal(await guard.bind(deadline, 60_000, TERMS), null)
    guard.extend(inMs(-1000))
    await untilBoth('T')
    assert.ok(systemClock.now() >= deadline - 100, 'not before the deadline')
    assert.ok(guard.hasExpired() && guard.isWatching())
    assert.deepEqual(await earlierGuards(server), [], 'it is not ended as a left-over guard of the DCS lease')
    guard.extend(inMs(2000))
    await untilBoth('S')
    await guard.unbind()
  },
)

test(
  'the check by process ID of whether the server is still guarded looks up the current postmaster only once the guarded process has exited',
  options,
  async (t) => {
    const { directory, server, exited } = await setUp(t)
    let [asked, running]: [number, Rig['server'] | null] = [0, server]
    const postmaster = (): typeof running => {
      asked += 1
      return running
    }
    const file = async (): Promise<string> => join(directory, 'lease')
    const guard = new PeerLeaseGuard({ program: PROGRAM, file }, { clock: systemClock, log, postmaster })
    await guard.bind(inMs(3000), 60_000, TERMS)
    asked = 0
    assert.deepEqual([guard.isWatching(true), asked], [true, 0])
    running = null
    assert.equal(guard.isWatching(), false)
    process.kill(-server.pid, 'SIGKILL')
    await exited
    assert.deepEqual([guard.isWatching(true), asked], [false, 2])
    await guard.unbind()
  },
)

test('a restarted agent takes over the guard of a suspended server, and can resume that server', options, async (t) => {
  const { newGuard, untilBoth, directory } = await setUp(t)
  const [first, next] = [newGuard(), newGuard()]
  assert.equal(await next.inherit(), null)
  await first.bind(inMs(0), 60_000, TERMS)
  await untilBoth('T')
  assert.deepEqual(await next.inherit(), { terms: TERMS })
  await next.unbind()
  await untilBoth('S')
  assert.deepEqual(readdirSync(directory), [])
  await first.unbind()
})

test(
  "a restarted agent reads the latest voters and timeout of the peer lease from the guard's file, even if their JSON overwrote a longer one",
  options,
  async (t) => {
    const { newGuard, untilBoth } = await setUp(t)
    const [first, next] = [newGuard(), newGuard()]
    const terms = { ...TERMS, nonVoters: [] }
    await first.bind(inMs(0), 60_000, TERMS)
    first.saveTerms(terms)
    await untilBoth('T')
    assert.deepEqual(await next.inherit(), { terms })
    await next.unbind()
    await untilBoth('S')
  },
)

test(
  'a restarted agent takes over a guard file in the format of release 5.0, which lacks the voters and timeout of the peer lease',
  options,
  async (t) => {
    const { newGuard, untilBoth, directory } = await setUp(t)
    const [first, next] = [newGuard(), newGuard()]
    await first.bind(inMs(0), 60_000, TERMS)
    truncateSync(join(directory, 'lease.peer'), RECORD_BYTES)
    await untilBoth('T')
    assert.deepEqual(await next.inherit(), { terms: null })
    await next.unbind()
    await untilBoth('S')
    await first.unbind()
  },
)

test(
  "a suspended server is killed at the agent's request, or else when it has been suspended for the allowed time",
  options,
  async (t) => {
    for (const isOrdered of [true, false]) {
      const { newGuard, exited } = await setUp(t)
      const guard = newGuard()
      await guard.bind(inMs(0), isOrdered ? 60_000 : 300, TERMS)
      if (isOrdered) await guard.kill()
      assert.deepEqual(await exited, [null, 'SIGKILL'])
      await guard.unbind()
    }
  },
)

test(
  'if the guard program cannot run, the server is not guarded, no file is left, and the reason names the program',
  options,
  async (t) => {
    const { newGuard, directory } = await setUp(t)
    const guard = newGuard('/bin/false')
    assert.match(
      (await guard.bind(inMs(0), 60_000, TERMS)) ?? '',
      /\/bin\/false cannot run on this host: it exited with 1/,
    )
    assert.deepEqual(readdirSync(directory), [])
  },
)

const ECHOES = { voter: 0, intervalMs: 50, leaseMs: 60_000, graceMs: 60_000 }

/** Gives the guard a stand-in for psql, which notes each statement in a file and then runs `answer`. */
async function addEcho({ directory }: Rig, guard: PeerLeaseGuard, answer: string, terms = ECHOES) {
  const asked = join(directory, `asked-${terms.voter}`)
  writeFileSync(asked, '')
  const client = spawn('sh', ['-c', `while read -r line; do echo >> "$0"; ${answer}; done`, asked], { cwd: directory })
  const exited = once(client, 'exit')
  const session = { pid: 42, name: 'guard' }
  const echo = await guard.addEcho(terms, async () => ({
    session,
    statements: client.stdin,
    answers: client.stdout,
    kill: () => client.kill(),
  }))
  if (typeof echo === 'string') assert.fail(echo)
  const untilAsked = async (times: number) => {
    while (readFileSync(asked).length < times) await sleep(5)
  }
  return { echo, exited, untilAsked, asked: () => readFileSync(asked).length }
}

test(
  'echoes renew the lease only after a permission, and end when a later agent unbinds the guard',
  options,
  async (t) => {
    const rig = await setUp(t)
    const guard = rig.newGuard()
    await guard.bind(inMs(500), 60_000, TERMS)
    const { echo, exited, asked, untilAsked } = await addEcho(rig, guard, 'echo 42')
    await rig.untilBoth('T')
    assert.equal(asked(), 0)
    echo.permit(inMs(0), inMs(20_000))
    await untilAsked(2)
    await rig.untilBoth('S')
    const next = rig.newGuard()
    await next.inherit()
    assert.ok(next.expiredForMs() < -20_000)
    await next.unbind()
    await exited
    await guard.unbind()
  },
)

test('echoes keep the server running until the grace is over', options, async (t) => {
  const rig = await setUp(t)
  const guard = rig.newGuard()
  await guard.bind(inMs(2000), 60_000, TERMS)
  const { echo } = await addEcho(rig, guard, 'echo 42', { ...ECHOES, leaseMs: 3000, graceMs: 1500 })
  const echoedUntil = inMs(2900)
  echo.permit(inMs(0), inMs(2000))
  await rig.untilBoth('T')
  assert.ok(systemClock.now() >= echoedUntil && guard.hasExpired())
  await guard.unbind()
})

test('echoes end when the postmaster has exited, even if its stalled agent has not reaped it', options, async (t) => {
  const rig = await setUp(t)
  const [agent, pid] = [rig.server.pid, rig.backend]
  const file = async (): Promise<string> => join(rig.directory, 'lease')
  const server = { pid, startTicks: Number(statOf(pid)[19]) }
  const guard = new PeerLeaseGuard({ program: PROGRAM, file }, { clock: systemClock, log, postmaster: () => server })
  t.after(() => guard.unbind())
  await guard.bind(inMs(60_000), 60_000, TERMS)
  const { echo, exited, untilAsked } = await addEcho(rig, guard, 'echo 42')
  echo.permit(inMs(0), inMs(60_000))
  await untilAsked(2)
  process.kill(agent, 'SIGSTOP')
  while (statOf(agent)[0] !== 'T') await sleep(5)
  process.kill(pid, 'SIGKILL')
  await exited
  assert.equal(statOf(pid)[0], 'Z')
})

test('an answer after the end of the lease, or from another backend, resumes nothing', options, async (t) => {
  for (const answer of ['until [ -e late ]; do sleep 0.01; done; echo 42', 'echo 421']) {
    const rig = await setUp(t)
    const guard = rig.newGuard()
    await guard.bind(inMs(1500), 60_000, TERMS)
    const { echo, asked } = await addEcho(rig, guard, answer)
    echo.permit(inMs(0), inMs(1500))
    await rig.untilBoth('T')
    writeFileSync(join(rig.directory, 'late'), '')
    await sleep(300)
    assert.deepEqual([asked(), guard.hasExpired(), statOf(rig.server.pid)[0]], [1, true, 'T'])
    await guard.unbind()
  }
})

test('of three voters it takes the echoes of two, and none prevents a kill', options, async (t) => {
  const rig = await setUp(t)
  const guard = rig.newGuard()
  await guard.bind(inMs(500), 60_000, { ...TERMS, voters: [...TERMS.voters, ...TERMS.voters, ...TERMS.voters] })
  for (const [voter, state] of [
    [0, 'T'],
    [2, 'S'],
  ] as const) {
    const { echo, untilAsked } = await addEcho(rig, guard, 'echo 42', { ...ECHOES, voter })
    echo.permit(inMs(0), inMs(20_000))
    await untilAsked(2)
    await rig.untilBoth(state)
    assert.equal(guard.hasExpired(), state === 'T')
  }
  await guard.kill()
  assert.deepEqual(await rig.exited, [null, 'SIGKILL'])
})
