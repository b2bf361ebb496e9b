// Runs the guard's own tests against its arm64 program, under qemu-user. Those tests look for the program below their working directory, so
// they run in one where a script stands in its place and calls the emulator.
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { chmodSync, copyFileSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { extname, join } from 'node:path'
import { type TestContext, test } from 'node:test'

const EMULATOR = process.env['MATRIARCH_QEMU_ARM64']
const skip = EMULATOR === undefined && './check --only arm64 fetches the emulator'

/** The test files, and the modes in which each must have started the program. */
const MODES = {
  'src/fence/lease-guard': ['--clock', 'FILE'],
  'src/fence/peer-guard': ['--clock', '--echo', '--peer'],
  'src/fence/guard-failures': ['--peer', 'FILE'],
  'src/agent/guard-timing': ['--peer'],
}
/** This test measures the emulator instead of the guard. */
const OF_THE_EMULATOR = 'the guard uses less than 1 MiB of memory'

/** @returns the working directory. Some tests run the guard as another user, who must be able to read it and to append to `calls`. */
function withEmulatedGuard(t: TestContext): string {
  const folder = mkdtempSync(join(tmpdir(), 'matriarch-arm64-'))
  t.after(() => rmSync(folder, { recursive: true }))
  const [program, calls] = [join(folder, 'arm64'), join(folder, 'calls')]
  copyFileSync('fence/guard-linux-arm64', program)
  writeFileSync(calls, '')
  chmodSync(calls, 0o666)
  chmodSync(folder, 0o755)
  mkdirSync(join(folder, 'fence'))
  // The agent finds earlier guards by the name on their command line.
  const script = `#!/bin/bash\nprintf '%s\\n' "$1" >> '${calls}'\nexec -a guard-linux-arm64 '${EMULATOR}' '${program}' "$@"\n`
  writeFileSync(join(folder, `fence/guard-linux-${process.arch}`), script, { mode: 0o755 })
  return folder
}

for (const [file, modes] of Object.entries(MODES))
  test(`the arm64 guard passes the tests of ${file}`, { skip }, (t) => {
    const cwd = withEmulatedGuard(t)
    const path = join(import.meta.dirname, '../..', `${file}.test${extname(import.meta.filename)}`)
    const { stdout, stderr } = spawnSync(process.execPath, ['--test-reporter=tap', path], {
      cwd,
      env: { PATH: process.env['PATH'] },
      encoding: 'utf8',
      timeout: 180_000,
    })
    const output = stdout + stderr
    const failed = (stdout.match(/(?<=^not ok \d+ - ).*/gm) ?? []).filter((title) => title !== OF_THE_EMULATOR)
    assert.deepEqual(failed, [], output)
    assert.match(stdout, /^# pass [1-9]\d*\n# fail [01]\n# cancelled 0\n# skipped 0$/m, output)
    const called = readFileSync(join(cwd, 'calls'), 'utf8').replaceAll(/^\/.*/gm, 'FILE').split('\n')
    for (const mode of modes) assert.ok(called.includes(mode), `the emulator never ran the mode ${mode}`)
    t.diagnostic(`${/^# pass (\d+)/m.exec(stdout)?.[1]} of ${/^# tests (\d+)/m.exec(stdout)?.[1]} tests passed`)
  })
