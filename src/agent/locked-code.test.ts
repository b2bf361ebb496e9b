import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { test } from 'node:test'
import { kilobytes } from './host.ts'

const IS_ROOT = process.getuid?.() === 0
const AGENT = `
import { readFileSync } from 'node:fs'
const { lockCode } = await import(${JSON.stringify(import.meta.url.replace('.test.', '.'))})
console.log(await lockCode())
for (const file of ['status', 'smaps']) console.log(readFileSync('/proc/self/' + file, 'utf8'))`

const run = (...launcher: readonly string[]): string =>
  execFileSync('env', [...launcher, process.execPath, '--input-type=module', '-e', AGENT], {
    encoding: 'utf8',
    maxBuffer: 2 ** 26,
  })

test('the code of Node.js is locked page by page as it is used, and no writable memory is locked', {
  skip: !IS_ROOT && 'locking that much memory needs root',
}, () => {
  const [head = '', ...mappings] = run().split(/^[\da-f]+-[\da-f]+ /m)
  assert.match(head, /^null\n/)
  const code = mappings.find((one) => one.startsWith('r-xp') && one.includes(process.execPath))
  // Older kernels have no name for the flag that locks on a fault.
  assert.match(code ?? '', /^VmFlags:.* lo .*(lf|\?\?)/m)
  assert.deepEqual(
    mappings.filter((one) => one.startsWith('rw') && /^VmFlags:.* lo /m.test(one)),
    [],
  )
})

test('under a low limit for locked memory nothing is locked, and the reason names the limit', () => {
  const said = run('prlimit', '--memlock=65536', ...(IS_ROOT ? ['setpriv', '--bounding-set=-ipc_lock'] : []))
  assert.match(said, /^the limit for locked memory is 64 kB, and it needs \d+ MB\n/)
  assert.equal(kilobytes(said.replaceAll('\t', ' '), 'VmLck'), 0)
})
