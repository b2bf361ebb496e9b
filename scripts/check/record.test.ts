import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import {
  appendFileSync,
  cpSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { NONE } from './counts.ts'
import { Fingerprints } from './fingerprints.ts'
import { RECORD, RunRecord } from './record.ts'

const ONE = { suite: 'acceptance', tier: 'long', name: 'test/one/one.test.ts' } as const
const TWO = { ...ONE, name: 'test/two/two.test.ts' }
const STATIC = { ...TWO, suite: 'static' }
const COMMAND = { ...ONE, name: 'chaos' }
const JOBS = [ONE, TWO, STATIC, COMMAND]
const PASSED = { counts: { ...NONE, passed: 2 }, isFinished: true }
const FAILED = { counts: { ...NONE, passed: 1, failed: 1 }, isFinished: true }
const FILES = {
  '.gitignore': readFileSync('.gitignore', 'utf8'),
  '.build/all/main.js': '',
  'src/agent.ts': '',
  'src/agent.test.ts': '',
  'src/testing/fake.ts': '',
  'src/README.md': '',
  'docs/page.md': '',
  'bench/results/runs.jsonl': '',
  'test/harness/helper.ts': "import '../../src/testing/fake.ts'",
  'test/one/recordings/rows.json': '',
  [ONE.name]: "import '../harness/helper.ts'\nimport '../../src/agent.ts'",
  [TWO.name]: '',
}

function checkout(t: TestContext): string {
  const folder = mkdtempSync(join(tmpdir(), 'record-'))
  t.after(() => rmSync(folder, { recursive: true }))
  const root = join(folder, 'checkout')
  for (const [file, text] of Object.entries(FILES)) {
    mkdirSync(dirname(join(root, file)), { recursive: true })
    writeFileSync(join(root, file), text)
  }
  symlinkSync('../docs', join(root, 'src/link'))
  const author = ['-c', 'user.name=test', '-c', 'user.email=test@localhost', '-c', 'commit.gpgsign=false']
  for (const args of [['init'], ['add', '.'], [...author, 'commit', '-m', 'First']])
    execFileSync('git', args, { cwd: root, stdio: 'ignore' })
  return root
}

const open = (root: string, variant = '') => new RunRecord(join(root, RECORD), new Fingerprints(root), JOBS, variant)

function passAll(root: string): void {
  const record = open(root)
  for (const job of JOBS) record.note(job, PASSED, 1)
}

function passed(root: string, variant = '') {
  const record = open(root, variant)
  return JOBS.filter((job) => record.hasPassed(job))
}

test('a copy of the checkout skips the files that have passed, but no static check and no command', (t) => {
  const root = checkout(t)
  passAll(root)
  cpSync(root, `${root}-copy`, { recursive: true })
  assert.deepEqual(passed(`${root}-copy`), [ONE, TWO])
  assert.deepEqual(passed(root, 'pg 16'), [])
})

test('git ignores the record, so that a fresh checkout skips no file', (t) => {
  const root = checkout(t)
  passAll(root)
  assert.equal(execFileSync('git', ['status', '--porcelain'], { cwd: root, encoding: 'utf8' }), '')
})

test('a changed file resets only the results that rest on it', (t) => {
  const root = checkout(t)
  for (const [file, kept] of [
    ['docs/page.md', [ONE, TWO]],
    ['src/README.md', [ONE, TWO]],
    ['bench/results/runs.jsonl', [ONE, TWO]],
    ['src/agent.test.ts', [ONE, TWO]],
    [TWO.name, [ONE]],
    ['test/harness/helper.ts', [TWO]],
    ['src/testing/fake.ts', [TWO]],
    ['test/one/recordings/rows.json', [TWO]],
    ['src/agent.ts', []],
    ['src/untracked.ts', []],
  ] as const) {
    passAll(root)
    appendFileSync(join(root, file), '\n// changed')
    assert.deepEqual(passed(root), kept, file)
  }
  assert.match(readFileSync(join(root, RECORD), 'utf8'), /\tpassed\t0\t1\t[0-9a-f]{8}\+\t/)
})

test('a file that failed, skipped a case or was interrupted does not count as passed', (t) => {
  const root = checkout(t)
  const skipped = { ...PASSED, counts: { ...PASSED.counts, skipped: 1 } }
  for (const result of [{ ...PASSED, isFinished: false }, skipped, FAILED]) {
    open(root).note(ONE, result, 1)
    assert.deepEqual(passed(root), [])
  }
  open(root).note(TWO, PASSED, 1)
  open(root).note(TWO, { ...FAILED, isFinished: false }, 1)
  assert.deepEqual(passed(root), [])
})

test('a pass after a failure on the same code is a finding, until the test changes', (t) => {
  const root = checkout(t)
  open(root).note(ONE, FAILED, 1)
  passAll(root)
  assert.deepEqual([open(root).isUnsteady(ONE), open(root).isUnsteady(TWO)], [true, false])
  appendFileSync(join(root, ONE.name), '\n// mended')
  passAll(root)
  assert.equal(open(root).isUnsteady(ONE), false)
})

test('a damaged record is refused, with its line', (t) => {
  const root = checkout(t)
  passAll(root)
  appendFileSync(join(root, RECORD), '<<<<<<< HEAD\n')
  assert.throws(() => open(root), /check-all\.tsv, line 4: found "<<<<<<< HEAD", but expected the columns suite, /)
})
