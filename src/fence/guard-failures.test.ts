// Tests the guard program itself, while the operating system keeps it from inspecting or killing its server.
import assert from 'node:assert/strict'
import { type ChildProcess, execFileSync, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { chownSync, copyFileSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { type TestContext, test } from 'node:test'
import { needsRoot } from '../../test/support/other-user.ts'
import { printLeaseRecord, printPeerRecord } from './lease-file.ts'
import { LeaseGuard } from './lease-guard.ts'

const PROGRAM = resolve(`fence/guard-linux-${process.arch}`)
const skip = LeaseGuard.isAvailable(PROGRAM) ? false : `no lease guard for ${process.platform} ${process.arch}`
const timeout = 30_000
const GUARD_USER = 65533
const [EXPIRED, FAR] = [1, 2 ** 50]

interface Server {
  readonly child: ChildProcess
  readonly pid: number
  readonly startTicks: number
}

/** Starts a fake server. It switches to `GUARD_USER` when it gets a line of input, and only then can a guard of that user kill it. */
async function fakeServer(t: TestContext): Promise<Server> {
  const script = `echo up; read -r line; exec setpriv --reuid ${GUARD_USER} sleep 60`
  const child = spawn('sh', ['-c', script], { stdio: ['pipe', 'pipe', 'ignore'] })
  t.after(() => child.kill('SIGKILL'))
  await once(child.stdout, 'data')
  const pid = child.pid ?? assert.fail('sh did not start')
  return {
    child,
    pid,
    startTicks: Number(readFileSync(`/proc/${pid}/stat`, 'latin1').split(') ').at(-1)?.split(' ')[19]),
  }
}

interface Guard {
  readonly pid: number
  readonly write: (server: Server, deadlineMs: number, generation?: number) => void
  /** The guard's first line on standard error, or a text saying that it ended without one. */
  readonly said: Promise<string>
  readonly exited: Promise<readonly unknown[]>
}

async function startGuard(t: TestContext, kind: 'lease' | 'peer', server: Server, uid?: number): Promise<Guard> {
  const folder = mkdtempSync(join(tmpdir(), 'guard-'))
  t.after(() => rmSync(folder, { recursive: true }))
  const [file, program] = [join(folder, 'lease'), join(folder, 'guard')]
  const descriptor = openSync(file, 'w+', 0o600)
  const write: Guard['write'] = ({ pid, startTicks }, deadlineMs, generation = 1) => {
    const record = { pid, startTicks, deadlineMs, generation, sequence: 1, writtenMs: 1, killAfterMs: 0 }
    writeFileSync(file, kind === 'lease' ? printLeaseRecord(record) : printPeerRecord(record), { flag: 'r+' })
  }
  // The guard of a peer lease sleeps until its first deadline, so it must start with an expired one. The lease guard rereads its file each second.
  write(server, kind === 'lease' ? FAR : EXPIRED)
  copyFileSync(PROGRAM, program)
  if (uid !== undefined) for (const path of [folder, file]) chownSync(path, uid, uid)
  const child = spawn(program, [kind === 'lease' ? file : '--peer'], { stdio: [descriptor, 'pipe', 'pipe'], uid })
  t.after(() => child.kill('SIGKILL'))
  const exited = once(child, 'close')
  const line = once(child.stderr ?? assert.fail(), 'data').then(String)
  await once(child.stdout ?? assert.fail(), 'data')
  return { pid: child.pid ?? 0, write, said: Promise.race([line, exited.then(() => 'it has ended')]), exited }
}

for (const kind of ['lease', 'peer'] as const)
  test(`a ${kind} guard that lacks the permission to kill its server retries until the kill succeeds`, {
    skip: skip || needsRoot,
    timeout,
  }, async (t) => {
    const server = await fakeServer(t)
    const guard = await startGuard(t, kind, server, GUARD_USER)
    guard.write(server, EXPIRED)
    assert.match(await guard.said, /cannot be killed/)
    const ended = once(server.child, 'exit')
    server.child.stdin?.write('\n')
    assert.deepEqual(
      [await guard.exited, await ended],
      [
        [3, null],
        [null, 'SIGKILL'],
      ],
    )
  })

const withoutPrlimit = spawnSync('prlimit', ['--version']).status === 0 ? false : 'prlimit is not installed'

test('a guard that cannot open any file does not assume that its server has exited, and kills it once files can be opened again', {
  skip: skip || withoutPrlimit,
  timeout,
}, async (t) => {
  const server = await fakeServer(t)
  const guard = await startGuard(t, 'lease', server)
  const limitFiles = (count: number): unknown => execFileSync('prlimit', [`--pid=${guard.pid}`, `--nofile=${count}:`])
  limitFiles(0)
  guard.write(server, EXPIRED)
  assert.match(await guard.said, /cannot be killed/)
  const ended = once(server.child, 'exit')
  limitFiles(64)
  assert.deepEqual(
    [await guard.exited, await ended],
    [
      [3, null],
      [null, 'SIGKILL'],
    ],
  )
})

test('a guard that lacks the permission to kill its server keeps trying, even after a newer guard has taken over the lease file for another server', {
  skip: skip || needsRoot,
  timeout,
}, async (t) => {
  const [server, other] = [await fakeServer(t), await fakeServer(t)]
  const guard = await startGuard(t, 'lease', server, GUARD_USER)
  guard.write(server, EXPIRED)
  assert.match(await guard.said, /cannot be killed/)
  guard.write(other, 0, 2)
  server.child.stdin?.write('\n')
  assert.deepEqual(await guard.exited, [3, null])
})
