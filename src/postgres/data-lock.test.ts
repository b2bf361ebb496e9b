import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { extname, join } from 'node:path'
import { test } from 'node:test'

/** The modules are compiled if this test is, so they have its extension. */
const moduleAt = (path: string): string =>
  JSON.stringify(new URL(path + extname(import.meta.url), import.meta.url).href)

/** An agent that takes the lock, runs `sleep` in place of the program `postgres`, and prints the PID of that process. */
const AGENT = `
  import { lockDataDirectory } from ${moduleAt('./data-lock')}
  import { Commands } from ${moduleAt('./tools/command-runner')}
  import { systemClock } from ${moduleAt('../system/clock')}
  const postgresql = { dataDir: process.argv[1], binDir: '', binName: { postgres: 'sleep' } }
  const { signal } = new AbortController()
  await lockDataDirectory(postgresql.dataDir, systemClock, console, signal)
  await new Commands(() => ({ postgresql }), systemClock).tool('postgres', ['60'], { signal, onStart: (pid) => console.log(String(pid)) })`

test('a crash recovery that outlives its agent keeps the data directory locked until it ends', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'matriarch-data-lock-'))
  t.after(() => rmSync(folder, { recursive: true }))
  const lockWithin = (seconds: number): number | null =>
    spawnSync('flock', ['-x', '-w', String(seconds), join(folder, '.data.lock'), 'true']).status
  const agent = spawn(process.execPath, ['--input-type=module', '-e', AGENT, join(folder, 'data')], {
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  const recovery = Number(String(await once(agent.stdout, 'data')))
  agent.kill('SIGKILL')
  await once(agent, 'exit')

  const whileItRuns = lockWithin(0)
  process.kill(recovery, 'SIGKILL')
  assert.equal(whileItRuns, 1)
  assert.equal(lockWithin(30), 0)
})
