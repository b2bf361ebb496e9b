import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'

// The tests put a fake `node` in this folder. It prints its arguments, so that nothing is built or started.
const folder = mkdtempSync(join(tmpdir(), 'mt-launch-'))
writeFileSync(join(folder, 'node'), '#!/bin/sh\nprintf "%s|" "$@"; echo\n', { mode: 0o755 })
after(() => rmSync(folder, { recursive: true }))

function launch(...words: readonly string[]) {
  const env = { ...process.env, PATH: `${folder}:${process.env['PATH']}` }
  return spawnSync('bash', ['scripts/launch.sh', ...words], { encoding: 'utf8', env })
}

test('the documents mention exactly the programs that `npm run bench` and `npm run lab` list', () => {
  const pages = ['docs', 'bench/results'].flatMap((root) =>
    readdirSync(root, { recursive: true, encoding: 'utf8' }).map((name) => join(root, name)),
  )
  const texts = ['CONTRIBUTING.md', ...pages.filter((name) => name.endsWith('.md'))].map((name) => readFileSync(name))
  for (const kind of ['bench', 'lab']) {
    const used = texts.join('\n').match(new RegExp(`(?<=(?:npm run |\`)${kind} -- )[a-z][a-z-]*`, 'g'))
    assert.deepEqual(new Set(launch(kind).stdout.match(/(?<=^ {2})\S+/gm)), new Set(used))
  }
})

test('`npm run lab` with the name of a program builds and then starts it, and `npm run bench` with only options starts the failover benchmark', () => {
  assert.equal(
    launch('lab', 'chaos', '--seed', 'a b').stdout,
    'scripts/build.mjs|\n.build/tools/chaos.cjs|--seed|a b|\n',
  )
  assert.equal(launch('bench', '--logs').stdout, 'scripts/build.mjs|\n.build/tools/bench.cjs|--logs|\n')
})

test('`npm run bench` refuses an unknown program with a list of the valid names, and builds nothing', () => {
  const { status, stdout, stderr } = launch('bench', 'chaos')
  assert.deepEqual([status, stdout], [2, ''])
  assert.match(stderr, /^bench: the name is "chaos", expected one of those below\n[^]*gray-failures/)
})
