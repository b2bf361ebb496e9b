import assert from 'node:assert/strict'
import { mkdtemp, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { ManualClock } from '../../../test/support/clocks.ts'
import type { Config } from '../../config/types.ts'
import { systemClock } from '../../system/clock.ts'
import { processStat } from '../processes/process-table.ts'
import { Commands } from './command-runner.ts'

const runner = new Commands(() => ({}) as Config, systemClock)
const never = new AbortController().signal
const run = (script: string, signal: AbortSignal = never) => runner.run(['sh', '-c', script], { signal })

test('1.13 exit code and both outputs are collected', async () => {
  assert.deepEqual(await run('echo out; echo err >&2; exit 3'), {
    code: 3,
    stdout: 'out\n',
    stderr: 'err\n',
    failure: null,
  })
})

test('1.13 a command gets the given text on standard input, and one that does not read it still ends with its own exit code', async () => {
  const text = 'x'.repeat(1_000_000)
  const counted = await runner.run(['wc', '-c'], { stdin: text, signal: never })
  assert.equal(counted.stdout.trim(), String(text.length))
  assert.equal((await runner.run(['true'], { stdin: text, signal: never })).code, 0)
})

test('1.13 a command that cannot be started yields no exit code and the reason', async () => {
  const missing = await runner.run(['/nowhere/tool'], { signal: never })
  assert.equal(missing.code, null)
  assert.equal(missing.failure, 'not-started')
  assert.match(missing.stderr, /ENOENT/)
  assert.equal((await runner.run([], { signal: never })).failure, 'not-started')
  assert.equal((await runner.run(['a\0b'], { signal: never })).failure, 'not-started')
})

test('9.1 a command does not inherit the environment variables that configure the agent, but gets those that are added for it', async () => {
  process.env['PATRONI_SUPERUSER_PASSWORD'] = 'secret'
  const { stdout } = await runner.run(['env'], { env: { PGPASSFILE: '/p' }, signal: never })
  delete process.env['PATRONI_SUPERUSER_PASSWORD']
  assert.doesNotMatch(stdout, /PATRONI|secret/)
  assert.match(stdout, /^PGPASSFILE=\/p$/m)
})

test('1.13 a command that another process kills is reported as killed, and one that the agent aborts as cancelled', async () => {
  assert.deepEqual(await run('kill -9 $$'), { code: null, stdout: '', stderr: '', failure: 'killed' })
  const stop = new AbortController()
  setTimeout(() => stop.abort(), 50)
  // The manual clock never advances, so no SIGKILL follows, and SIGTERM alone has to end the command.
  const cancelled = await new Commands(() => ({}) as Config, new ManualClock()).run(['sleep', '60'], {
    signal: stop.signal,
  })
  assert.equal(cancelled.failure, 'cancelled')
  assert.equal((await run('true', stop.signal)).failure, 'cancelled', 'after it nothing is started any more')
})

test('1.13 a command that exits with 0 although it was cancelled counts as successful', async () => {
  const stop = new AbortController()
  setTimeout(() => stop.abort(), 100)
  const result = await run(`trap 'exit 0' TERM; sleep 5 & wait`, stop.signal)
  assert.equal(result.code, 0)
})

test('1.13 a command that does not obey SIGTERM is killed with its children after 10 s', {
  timeout: 20_000,
}, async (t) => {
  const directory = await mkdtemp(join(tmpdir(), 'pga-'))
  t.after(() => rm(directory, { recursive: true }))
  // The first sleep is the wait between SIGTERM and SIGKILL. It ends when the test says so.
  const asked: number[] = []
  const patience = new AbortController()
  const sleep = (ms: number): Promise<void> => {
    asked.push(ms)
    return systemClock.sleep(ms, asked.length === 1 ? patience.signal : never)
  }
  const stop = new AbortController()
  const script = `trap '' TERM; sh -c 'trap "" TERM; echo $$ > ${directory}/pid; while :; do sleep 1; done' & while :; do sleep 1; done`
  const result = new Commands(() => ({}) as Config, { ...systemClock, sleep }).run(['sh', '-c', script], {
    signal: stop.signal,
  })
  const pidOfChild = async (): Promise<number> => Number(await readFile(join(directory, 'pid'), 'utf8').catch(() => 0))
  while ((await pidOfChild()) === 0) await new Promise((resolve) => setTimeout(resolve, 5))
  const child = await pidOfChild()
  stop.abort()
  await new Promise((resolve) => setTimeout(resolve, 50))
  assert.deepEqual(asked, [10_000])
  assert.match(String(processStat(child)?.state), /^[SR]$/, 'it lives until then')
  patience.abort()
  assert.equal((await result).failure, 'cancelled')
  await new Promise((resolve) => setTimeout(resolve, 50))
  const state = processStat(child)?.state
  assert.ok(state === undefined || state === 'Z', `the child is ${state}`)
})

test('a command counts as ended although a daemon that it has started keeps its output open', async (t) => {
  const sleeps = t.mock.method(systemClock, 'sleep')
  const result = await run('sleep 300 & echo $!')
  const daemon = Number(result.stdout)
  assert.ok(daemon > 1 && processStat(daemon), 'the daemon still runs')
  process.kill(daemon)
  assert.equal(result.code, 0)
  assert.deepEqual(
    sleeps.mock.calls.map(({ arguments: [ms] }) => ms),
    [500],
  )
})

test('1.1 a program is looked for in bin_dir, or else in PATH, under its own name or the one in bin_name', () => {
  const cases: readonly (readonly [binDir: string, binName: Record<string, string>, path: string])[] = [
    ['/usr/lib/postgresql/15/bin', {}, '/usr/lib/postgresql/15/bin/pg_rewind'],
    ['/opt/pg', { pg_rewind: 'rewind-wrapper' }, '/opt/pg/rewind-wrapper'],
    ['', {}, 'pg_rewind'],
    ['', { pg_rewind: 'my_rewind', initdb: 'my_initdb' }, 'my_rewind'],
  ]
  for (const [binDir, binName, path] of cases) {
    const config = { postgresql: { binDir, binName } } as unknown as Config
    assert.equal(new Commands(() => config, systemClock).path('pg_rewind'), path)
  }
})

test("PostgreSQL's programs run with LANGUAGE=C, and the user's commands inherit the agent's LANGUAGE", async (t) => {
  process.env['LANGUAGE'] = 'de'
  t.after(() => delete process.env['LANGUAGE'])
  const commands = new Commands(() => ({ postgresql: { binDir: '', binName: {} } }) as Config, systemClock)
  const options = { env: { PGUSER: 'x' }, signal: never }
  assert.equal((await commands.tool('sh', ['-c', 'echo $LANGUAGE $PGUSER'], options)).stdout, 'C x\n')
  assert.equal((await run('echo $LANGUAGE')).stdout, 'de\n')
})
