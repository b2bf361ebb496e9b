import assert from 'node:assert/strict'
import { test } from 'node:test'
import { processTools } from './process-tools.ts'

test('a shell command gets environment variables without the shell evaluating their values, and is killed when its abort signal fires', async () => {
  const tools = processTools({ PATH: process.env['PATH'] })
  const stop = new AbortController()
  assert.equal(await tools.runCommand('test "$NAME" = "a; exit 1" && exit 7', { NAME: 'a; exit 1' }, stop.signal), 7)
  const hanging = tools.runCommand('sleep 600', {}, stop.signal)
  stop.abort()
  assert.ok([143, 137].includes(await hanging))
})

test('an exit, as on Ctrl-C, is deferred only while a task that must clean up is running, and that task is interrupted', async () => {
  const tools = processTools({})
  assert.equal(tools.deferExit('Ctrl-C'), false)
  await tools.withoutExit(async (interrupted) => {
    assert.deepEqual([tools.deferExit('other'), interrupted.aborted], [true, true])
    assert.equal(tools.deferExit('Ctrl-C'), true, 'the first Ctrl-C after a closed pipe')
  })
  assert.equal(tools.deferExit('other'), false)
})
