import assert from 'node:assert/strict'
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { runProcess } from './process.ts'

test("a child's output that is already in the pipe is still read if the agent's event loop is blocked for the whole grace period after the child's exit", async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'matriarch-process-'))
  t.after(() => rmSync(folder, { recursive: true }))
  const [stalled, written] = [join(folder, 'stalled'), join(folder, 'written')]
  // This fake sleep is the grace period. It blocks the event loop until the output is written, and then ends at once.
  const sleep = async () => {
    writeFileSync(stalled, '')
    const giveUpAt = Date.now() + 60_000
    while (!existsSync(written) && Date.now() < giveUpAt)
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 5)
  }
  const script = '(until [ -e "$1" ]; do sleep 0.01; done; echo answer; : >"$2") &'
  const result = await runProcess(
    ['sh', '-c', script, 'sh', stalled, written],
    { signal: t.signal },
    {
      clock: { sleep },
      keepBytes: { stdout: 100, stderr: 100 },
      ownGroup: false,
      started: () => ({ terminate() {}, kill() {} }),
    },
  )
  assert.deepEqual([result.code, result.stdout], [0, 'answer\n'])
})
