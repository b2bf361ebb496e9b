import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'

const COMPILERS = { x64: 'x86_64-linux-gnu-gcc', arm64: 'aarch64-linux-gnu-gcc' }
/** The largest memory page size for each architecture. On arm64, Red Hat 8 uses pages of 64 KiB. */
const LARGEST_PAGE: Readonly<Record<string, bigint>> = { x64: 4096n, arm64: 65536n }
const PT_LOAD = 1

for (const [arch, compiler] of Object.entries(COMPILERS)) {
  const name = `guard-linux-${arch}`
  const committed = readFileSync(join('fence', name))

  test(`${name} carries the checksum of the current source and build script`, () => {
    const sum = createHash('sha256').update(readFileSync('fence/guard.c')).update(readFileSync('fence/build.sh'))
    assert.ok(committed.includes(sum.digest('hex')), 'run fence/build.sh with both compilers')
  })

  test(`the ELF segments of ${name} are aligned for the largest page size of its architecture`, () => {
    const page = LARGEST_PAGE[arch] ?? assert.fail(arch)
    const [table, size] = [Number(committed.readBigUInt64LE(32)), committed.readUInt16LE(54)]
    const headers = Array.from({ length: committed.readUInt16LE(56) }, (_, i) => committed.subarray(table + i * size))
    const segments = headers.filter((header) => header.readUInt32LE(0) === PT_LOAD)
    assert.ok(segments.length >= 2, 'code and data')
    let lastPage = -1n
    for (const header of segments) {
      const [offset, address, bytes] = [
        header.readBigUInt64LE(8),
        header.readBigUInt64LE(16),
        header.readBigUInt64LE(40),
      ]
      assert.equal(offset % page, address % page, 'a segment has the same place in its page in the file and in memory')
      assert.ok(address / page > lastPage, 'two segments share no page')
      lastPage = (address + bytes - 1n) / page
    }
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
