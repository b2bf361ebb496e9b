import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { constants } from 'node:fs'
import { mkdtemp, open, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'

const LOGGING = new URL('./logging.js', import.meta.url).href
const SECTION = new URL('../config/sections/section-log.js', import.meta.url).href

/** A program that logs far more than a pipe holds, and exits. The test never reads its output, so a write that blocks would block for ever. */
const CHILD = `
const { createLogging } = await import(${JSON.stringify(LOGGING)})
const { EARLY_LOG } = await import(${JSON.stringify(SECTION)})
const log = createLogging({ ...EARLY_LOG, maxQueueSize: 50 }, { wallMs: () => Date.now(), pid: process.pid, fileMode: 0o600 })
const ha = log.log('ha')
for (let i = 0; i < 20; i += 1) {
  for (let k = 0; k < 10; k += 1) ha.info('x'.repeat(10000))
  await new Promise((resolve) => setTimeout(resolve, 10))
}
const outcome = await log.flush(100)
process.stdout.write(JSON.stringify({ outcome, lost: log.recordsLost() }), () => process.exit(5))
`

async function runChild(stderr: 'pipe' | number): Promise<void> {
  const child = spawn(process.execPath, ['--input-type=module', '-e', CHILD], { stdio: ['ignore', 'pipe', stderr] })
  const kill = setTimeout(() => child.kill('SIGKILL'), 60_000)
  let told = ''
  child.stdout?.setEncoding('utf8').on('data', (text: string) => {
    told += text
  })
  const [code] = (await once(child, 'exit')) as [number | null]
  clearTimeout(kill)
  const { outcome, lost } = JSON.parse(told) as { outcome: string; lost: number }
  assert.equal(outcome, 'full')
  assert.ok(lost > 0)
  assert.equal(code, 5, 'the process ended by itself')
}

test('13.5 if standard error is a socket that is never read, logging drops records instead of blocking, and the process can still exit', async () => {
  // Node.js connects its children by socket pairs, and the test never reads from this one.
  await runChild('pipe')
})

test('13.5 if standard error is a pipe that is never read, logging drops records instead of blocking, and the process can still exit', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'config-pipe-'))
  try {
    const path = join(directory, 'pipe')
    assert.equal(spawnSync('/usr/bin/mkfifo', [path]).status, 0)
    const pipe = await open(path, constants.O_RDWR)
    try {
      await runChild(pipe.fd)
    } finally {
      await pipe.close()
    }
  } finally {
    await rm(directory, { recursive: true })
  }
})
