import assert from 'node:assert/strict'
import { test } from 'node:test'
import { configOf } from '../../../test/support/member.ts'
import { recordedLog } from '../../../test/support/server.ts'
import type { Instant } from '../../cluster/time.ts'
import { aborted } from '../../ports/clock.ts'
import { systemClock } from '../../system/clock.ts'
import { createContext } from '../context.ts'
import { runSourceTool } from './source-tool.ts'

/** This process reads a file at each check, so its counters always move. */
const [BUSY, IDLE] = [process.pid, 0]

/** A base backup that takes ten minutes, unless it is ended. @param isReady the exit code of pg_isready at that time */
async function outageOf(pid: number, isReady: (nowMs: number) => number): Promise<string | undefined> {
  let now = 0
  const finished = new AbortController()
  const sleep = async (ms: number): Promise<void> => {
    now += ms
    if (now >= 600_000) finished.abort()
  }
  const clock = { ...systemClock, now: () => now as Instant, sleep }
  const context = createContext({ config: () => configOf('n1', '/none', 1, '', {}), clock, log: recordedLog() })
  context.commands.run = async ([name], { onStart, signal }) => {
    const output = { stdout: '', stderr: '', failure: null }
    if (name === 'pg_isready') return { ...output, code: isReady(now) }
    onStart?.(pid)
    await Promise.race([aborted(signal), aborted(finished.signal)])
    return { ...output, code: signal.aborted ? null : 0 }
  }
  const { signal } = new AbortController()
  return (await runSourceTool(context, { name: 'pg_basebackup', version: 150000, source: {}, args: () => [], signal }))
    .outage
}

test('a copy that stands still is ended when its source has not responded for twice the ttl', async () => {
  assert.equal(await outageOf(IDLE, () => 2), 'pg_basebackup was ended: its source has not responded for 60 s')
})

test('a copy goes on while it moves, or while its source responds now and then, even with a refusal', async () => {
  assert.equal(await outageOf(BUSY, () => 2), undefined)
  assert.equal(await outageOf(IDLE, (nowMs) => (nowMs % 50_000 === 0 ? 1 : 2)), undefined)
})
