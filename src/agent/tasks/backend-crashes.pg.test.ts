import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { after, before, test } from 'node:test'
import { Herd, until } from '../../../test/support/pair.ts'
import { leaveRoot } from '../../../test/support/postgres.ts'
import { problemText } from '../../cluster/reports/member-problem.ts'
import { type Instant, later } from '../../cluster/time.ts'
import type { Ha } from '../../ha/world.ts'
import type { Observation } from '../../ports/postgres-sql.ts'
import { BackendCrashes } from './backend-crashes.ts'

const never = new AbortController().signal
const herd = new Herd()
const LIMIT_MS = 60_000

before(() => leaveRoot())
after(() => herd.removeAll())

test('a backend that gets SIGKILL is journalled once and reported as a crash for a few minutes, and a backend that gets SIGTERM is not', async () => {
  const member = await herd.primary()
  const crashes = new BackendCrashes()
  const steps: string[] = []
  let now = 0 as Instant
  const ha = {
    clock: { now: () => now, wallMs: () => Date.UTC(2030, 4, 1) },
    journal: { record: ({ what }: { what: string }) => steps.push(what) },
  } as unknown as Ha
  let seen: Observation | null = null
  const cycle = async (): Promise<string | null> => {
    const outcome = await member.sql.observeNow(never)
    if (outcome.kind === 'observed') seen = outcome.observation
    now = seen?.at ?? now
    const problem = crashes.sample(ha, seen)
    return problem && problemText('backend_crashed', problem)
  }
  const endBackend = async (signal: NodeJS.Signals): Promise<void> => {
    const pid = Number(await member.ask('SELECT pg_backend_pid()'))
    assert.ok(pid > 0)
    process.kill(pid, signal)
    await until(async () => !existsSync(`/proc/${pid}`), 'the backend has ended', LIMIT_MS)
  }
  assert.equal(await cycle(), null)
  await endBackend('SIGTERM')
  await until(async () => (await member.ask('SELECT 1').catch(() => null)) === 1, 'a new session', LIMIT_MS)
  assert.equal(await cycle(), null)

  await endBackend('SIGKILL')
  await until(async () => (await cycle()) !== null, 'the crash is reported', LIMIT_MS)
  assert.match(String(await cycle()), /killed before 2030-05-01 00:00:00 UTC, which ended all sessions/)
  assert.notEqual(await cycle(), null)
  now = later(now, 240_000)
  assert.equal(crashes.sample(ha, seen), null)
  assert.deepEqual(steps, ['backend crashed'])
})
