import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { pollUntil } from '../ports/clock.ts'
import { systemClock } from '../system/clock.ts'

const MAIN = fileURLToPath(new URL(import.meta.url.endsWith('.ts') ? './main.ts' : './main.js', import.meta.url))

test('SIGHUP to matriarchctl also ends the backup tool, which would otherwise go on writing into the directory that the next restore uses', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'matriarch-hangup-'))
  t.after(() => rmSync(folder, { recursive: true, force: true }))
  const appears = (name: string): Promise<boolean | null> =>
    pollUntil(systemClock, { everyMs: 20, limitMs: 60_000, signal: t.signal }, () => existsSync(join(folder, name)))
  // The fake backup tool ends on SIGTERM, or else when the test removes its folder. It redirects its outputs, because matriarchctl no longer reads
  // them after its exit.
  const tool = `#!/bin/sh
exec >/dev/null 2>&1
trap ': >"${folder}/ended"; exit' TERM
: >"${folder}/runs"
while [ -e "${folder}/runs" ]; do sleep 0.1; done
`
  writeFileSync(join(folder, 'wal-g'), tool, { mode: 0o755 })
  writeFileSync(join(folder, 'ctl.yml'), 'scope: orders\n')
  const words = ['-c', join(folder, 'ctl.yml'), 'clone', '--tool', 'wal-g', '--into', join(folder, 'copy')]
  const child = spawn(process.execPath, [MAIN, ...words], {
    env: { PATH: `${folder}:/usr/bin:/bin` },
    stdio: 'ignore',
  })
  const exited = once(child, 'exit')
  t.after(() => child.kill())
  assert.ok(await appears('runs'))
  child.kill('SIGHUP')
  assert.deepEqual(await exited, [129, null])
  assert.ok(await appears('ended'))
})
