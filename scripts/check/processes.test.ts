import assert from 'node:assert/strict'
import { test } from 'node:test'
import { INTERRUPTED, MINUTE, run, watchInterruptions } from './processes.ts'

test('Ctrl-C ends every running command, and no further command is started', async () => {
  watchInterruptions()
  assert.equal(await run('true', [], {}, MINUTE), 0)
  const running = [run('sleep', ['600'], {}, 10 * MINUTE), run('sleep', ['600'], {}, 10 * MINUTE)]
  process.kill(process.pid, 'SIGINT')
  assert.deepEqual(await Promise.all(running), [INTERRUPTED, INTERRUPTED])
  assert.equal(await run('true', [], {}, MINUTE), INTERRUPTED)
})
