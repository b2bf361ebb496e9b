import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { cpSync, existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { test } from 'node:test'

const PROGRAM = `import { MatriarchClient, type CallOptions } from 'matriarch'
// @ts-expect-error: this shows that the types were found
const options: CallOptions = 1
console.log(typeof MatriarchClient, options)
`

for (const [type, module] of [
  ['commonjs', 'commonjs'],
  ['commonjs', 'node16'],
  ['commonjs', 'nodenext'],
  ['module', 'nodenext'],
] as const)
  test(`a project of type ${type} compiles against the client library with module ${module}, and runs`, (t) => {
    const project = mkdtempSync(join(tmpdir(), 'matriarch-client-'))
    t.after(() => rmSync(project, { recursive: true }))
    for (const file of ['package.json', ...['mjs', 'cjs', 'd.mts', 'd.cts'].map((end) => `dist/client.${end}`)])
      cpSync(file, join(project, 'node_modules/matriarch', file))
    writeFileSync(join(project, 'package.json'), JSON.stringify({ type }))
    writeFileSync(join(project, 'main.ts'), PROGRAM)
    const node = (...args: string[]): string => {
      const { stdout, stderr } = spawnSync(process.execPath, args, { cwd: project, encoding: 'utf8' })
      return stdout + stderr
    }
    const types = ['--types', 'node', '--typeRoots', resolve('node_modules/@types')]
    assert.equal(node(resolve('node_modules/typescript/bin/tsc'), '--module', module, ...types, 'main.ts'), '')
    assert.equal(node('main.js'), 'function 1\n')
  })

test('the types are also named outside `exports`, which TypeScript 5 does not read with module commonjs', () => {
  const { types } = JSON.parse(readFileSync('package.json', 'utf8')) as { readonly types: string }
  assert.ok(existsSync(types), types)
})
