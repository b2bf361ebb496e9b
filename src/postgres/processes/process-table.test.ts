import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { test } from 'node:test'
import {
  descendants,
  isDead,
  isSameProcessAlive,
  killTree,
  parseStat,
  processStat,
  startedAt,
} from './process-table.ts'

const FIELDS = 'S 1 10 10 0 -1 4194560 1 2 3 4 5 6 7 8 20 0 1 0 123456 1 2 3'

test('/proc/PID/stat is parsed correctly although the process name contains blanks and parentheses', () => {
  assert.deepEqual(parseStat(`42 (a b) c) ${FIELDS}`), {
    pid: 42,
    parent: 1,
    startTicks: 123456,
    state: 'S',
    cpuMs: 110,
  })
})

test('a truncated or malformed /proc/PID/stat is parsed as null', () => {
  for (const text of ['', '42', '42 (x', '42 (x) S', 'x (y) S 1']) assert.equal(parseStat(text), null)
})

test('this process is alive, and a process with its PID but another start time is not', () => {
  const own = processStat(process.pid)
  assert.ok(own)
  assert.ok(isSameProcessAlive(own))
  assert.ok(!isSameProcessAlive({ pid: own.pid, startTicks: own.startTicks + 1 }))
  const started = startedAt(own)
  assert.ok(started !== null && Math.abs(started - (Date.now() / 1000 - process.uptime())) < 3, String(started))
})

test('a zombie does not count as alive', () => {
  assert.ok(isDead({ state: 'Z' }))
})

test('1.13 killing a tree ends the children of the children as well', async () => {
  const child = spawn('sh', ['-c', 'sh -c "sleep 60 & echo ready; wait" & wait'], {
    stdio: ['ignore', 'pipe', 'ignore'],
  })
  await once(child.stdout, 'data')
  const root = processStat(child.pid as number)
  assert.ok(root)
  const below = descendants(root.pid)
  assert.equal(below.length, 2)
  killTree(root)
  await once(child, 'exit')
  const deadline = performance.now() + 2000
  while (below.some((one) => isSameProcessAlive(one)) && performance.now() < deadline)
    await new Promise((done) => setTimeout(done, 5))
  assert.ok(below.every((one) => !isSameProcessAlive(one)))
})
