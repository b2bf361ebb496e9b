import assert from 'node:assert/strict'
import { test } from 'node:test'
import { INTERRUPTED, MINUTE, run } from './processes.ts'

test('after Ctrl-C no further command of the suite starts', async (t) => {
  t.after(() => {
    process.exitCode = 0
  })
  assert.equal(await run('true', [], {}, MINUTE), 0)
  const interrupted = run('sleep', ['60'], {}, MINUTE)
  process.kill(process.pid, 'SIGINT')
  await interrupted
  assert.equal(await run('true', [], {}, MINUTE), INTERRUPTED)
})
