import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'

const COMPILERS = { x64: 'x86_64-linux-gnu-gcc', arm64: 'aarch64-linux-gnu-gcc' }

for (const [arch, compiler] of Object.entries(COMPILERS)) {
  const name = `guard-linux-${arch}`
  const committed = readFileSync(join('fence', name))

  test(`${name} carries the checksum of the current source and build script`, () => {
    const sum = createHash('sha256').update(readFileSync('fence/guard.c')).update(readFileSync('fence/build.sh'))
    assert.ok(committed.includes(sum.digest('hex')), 'run fence/build.sh with both compilers')
  })

  test(`${name} is rebuilt byte for byte by the compiler that built it`, (t) => {
    const [, builtBy = ''] = /GCC: ([ -~]+)/.exec(committed.toString('latin1')) ?? assert.fail('no compiler is named')
    const found = spawnSync(compiler, ['--version'], { encoding: 'utf8' })
    if (found.error || !found.stdout.includes(builtBy)) return t.skip(`${compiler} ${builtBy} is not installed`)
    const directory = mkdtempSync(join(tmpdir(), 'guard-build-'))
    t.after(() => rmSync(directory, { recursive: true }))
    execFileSync('sh', ['fence/build.sh'], { env: { ...process.env, OUT: directory } })
    assert.ok(readFileSync(join(directory, name)).equals(committed))
  })
}
