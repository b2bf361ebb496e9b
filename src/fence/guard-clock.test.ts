import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { GuardClock } from './guard-clock.ts'

function folder(t: TestContext): string {
  const directory = mkdtempSync(join(tmpdir(), 'guard-clock-'))
  t.after(() => rmSync(directory, { recursive: true }))
  return directory
}

test('the guard program is run once to read its clock, and again only after the host was suspended', {
  timeout: 30_000,
}, async (t) => {
  const program = join(folder(t), 'guard')
  const answer = (bootMs: number): void =>
    writeFileSync(program, `#!/bin/sh\necho >> "$0.calls"\necho ${bootMs}000 0\n`, { mode: 0o700 })
  const calls = (): number => readFileSync(`${program}.calls`).length
  answer(5000)
  const clock = new GuardClock(program)
  const first = clock.now()
  assert.ok(first >= 5000 && first < 35_000, String(first))
  await sleep(1100)
  assert.ok(clock.now() > first + 1000)
  assert.equal(calls(), 1)
  answer(3_605_000)
  const wall = Date.now
  t.mock.method(Date, 'now', () => wall() + 3_600_000)
  assert.ok(clock.now() >= 3_605_000)
  assert.equal(calls(), 2)
})

// The test runs in its own mount and time namespaces. The time namespace imitates a host that was suspended for an hour.
const NAMESPACES = ['--mount', '--time', '--boottime', '3600']
const skip = spawnSync('unshare', [...NAMESPACES, 'true']).status === 0 ? false : 'needs root and time namespaces'

test("the lease guard and the guard of the peer lease keep their deadlines even if /proc/uptime shows the age of an LXC container instead of the host's", {
  skip,
}, (t) => {
  const uptime = join(folder(t), 'uptime')
  writeFileSync(uptime, '5.00 5.00\n')
  const cases = {
    'lease-guard': 'the guard kills the server and its busy children',
    'peer-guard': 'are suspended at the deadline',
  }
  for (const [file, title] of Object.entries(cases)) {
    const node = [process.execPath, '--test-reporter=tap', `--test-name-pattern=${title}`]
    const inside = ['sh', '-c', 'mount --bind "$0" /proc/uptime && exec "$@"', uptime, ...node]
    const { stdout, stderr } = spawnSync(
      'unshare',
      [...NAMESPACES, ...inside, join(import.meta.dirname, `${file}.test.js`)],
      {
        encoding: 'utf8',
        env: { PATH: process.env['PATH'] },
        timeout: 60_000,
      },
    )
    assert.match(stdout, /^# pass 1\n# fail 0$/m, stdout + stderr)
  }
})
