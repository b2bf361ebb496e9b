import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readlinkSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { processStat, WatchedProcess } from './process-table.ts'

/** Counts the `/proc/PID/stat` files that this process has open. */
function kept(): number {
  return readdirSync('/proc/self/fd').filter((fd) => {
    try {
      return /^\/proc\/\d+\/stat$/.test(readlinkSync(`/proc/self/fd/${fd}`))
    } catch {
      return false
    }
  }).length
}

test('a watched process is dead once it is killed, even while it is a zombie', async () => {
  const child = spawn('sh', ['-c', 'sleep 60 & echo $!; exec sleep 60'], { stdio: ['ignore', 'pipe', 'ignore'] })
  const [line] = (await once(child.stdout, 'data')) as [Buffer]
  const below = processStat(Number(line.toString()))
  assert.ok(below)
  const watched = new WatchedProcess(below)
  assert.equal(kept(), 1)
  assert.ok(watched.isAlive())
  process.kill(below.pid, 'SIGSTOP')
  assert.ok(watched.isAlive(), 'a stopped process lives')
  process.kill(below.pid, 'SIGKILL')
  const limit = performance.now() + 2000
  while (watched.isAlive() && performance.now() < limit) await new Promise((done) => setTimeout(done, 5))
  assert.ok(!watched.isAlive(), `state ${processStat(below.pid)?.state}: its parent never waits for it`)
  child.kill('SIGKILL')
  await once(child, 'exit')
  assert.ok(!watched.isAlive(), 'gone')
  watched.close()
  assert.ok(!watched.isAlive())
  assert.equal(kept(), 0)
})

test('a watched process that is gone, or whose PID another process has, is not alive and keeps no file open', () => {
  const own = processStat(process.pid)
  assert.ok(own)
  assert.ok(!new WatchedProcess({ pid: own.pid, startTicks: own.startTicks + 1 }).isAlive())
  assert.ok(!new WatchedProcess({ pid: 2 ** 22 + 1, startTicks: 1 }).isAlive())
  assert.equal(kept(), 0)
})

test('a living process still counts as alive if its stat file cannot be kept open, because an ordinary lookup is used instead', () => {
  const own = processStat(process.pid)
  assert.ok(own)
  assert.ok(new WatchedProcess(own, '/nowhere').isAlive())
})

test('a watched process shows each child that it starts later, and none after that child has ended', async () => {
  const child = spawn('sh', ['-c', 'echo; read a; (echo; read b); echo; read c'], { stdio: ['pipe', 'pipe', 'ignore'] })
  await once(child.stdout, 'data')
  const shell = processStat(child.pid ?? 0)
  assert.ok(shell)
  const watched = new WatchedProcess(shell)
  const seen = [watched.mayHaveChildren()]
  while (seen.length < 3) {
    child.stdin.write('\n')
    await once(child.stdout, 'data')
    seen.push(watched.mayHaveChildren())
  }
  watched.close()
  child.stdin.end()
  const hasList = existsSync(`/proc/${process.pid}/task/${process.pid}/children`)
  assert.deepEqual(seen, [!hasList, true, !hasList])
})

test('on a kernel without lists of children, a watched process may always have some', (t) => {
  const own = processStat(process.pid)
  assert.ok(own)
  const root = mkdtempSync(join(tmpdir(), 'matriarch-proc-'))
  t.after(() => rmSync(root, { recursive: true }))
  mkdirSync(join(root, `${own.pid}`))
  symlinkSync(`/proc/${own.pid}/stat`, join(root, `${own.pid}/stat`))
  const watched = new WatchedProcess(own, root)
  assert.deepEqual([kept(), watched.mayHaveChildren()], [1, true])
  watched.close()
})
