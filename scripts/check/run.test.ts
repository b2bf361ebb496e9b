import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import type { Job } from './jobs.ts'
import { verdictOn } from './report.ts'
import { runJob, type Setting } from './run.ts'

const folder = mkdtempSync(join(tmpdir(), 'matriarch-run-'))
after(() => rmSync(folder, { recursive: true, force: true }))

/** `runJob` starts the test files of these two tiers in different ways, so some cases try both. */
const TIERS = ['default', 'servers'] as const

type Trial = Partial<Pick<Job, 'key' | 'suite' | 'tier'> & Pick<Setting, 'isStrict' | 'limitMs'>>

async function tried(
  work: Job['work'],
  { key = 'src/x', isStrict = true, limitMs = 120_000, suite = 'x', tier = 'default' }: Trial = {},
) {
  const job: Job = { suite, tier, key, name: key, work, needs: [], dcs: undefined, seconds: 1, cpus: 1 }
  const failures: string[] = []
  const onFailure = (text: string) => failures.push(text)
  const variables = { NODE_TEST_CONTEXT: undefined }
  const result = await runJob(job, { node: process.execPath, variables, limitMs, isStrict, onFailure })
  return { ...result, failures: failures.join('\n') }
}

function file(source: string): Job['work'] {
  const path = join(folder, 'x.test.mjs')
  writeFileSync(path, `import { describe, test } from 'node:test'\n${source}`)
  return { test: path }
}

test('the passed and failed cases of a test file are counted, and a failure is reported with its error', async () => {
  const work = file(
    `describe('group', () => { test('good', () => {}); test('bad', () => { throw new Error('why') }) })`,
  )
  for (const tier of TIERS) {
    const { counts, failures } = await tried(work, { tier })
    assert.deepEqual(counts, { passed: 1, failed: 1, skipped: 0 })
    assert.match(failures, /^bad \(.*\nError: why/)
  }
})

test('in CI a skipped test or group fails, unless the list of permitted skips allows it for that file', async () => {
  const work = file(`describe('formation', { skip: 'Citus is not installed' }, () => { test('one', () => {}) })`)
  assert.match((await tried(work)).failures, /skipped \(Citus is not installed\), which .* does not permit/)
  const skipped = { passed: 0, failed: 0, skipped: 1 }
  assert.deepEqual((await tried(work, { key: 'test/acceptance/citus' })).counts, skipped)
  assert.deepEqual((await tried(work, { isStrict: false })).counts, skipped)
})

test('a file in which no case can run is skipped, not passed, also if its cases are subtests', async () => {
  const steps = (skip: boolean): string =>
    `test('steps', async (t) => { await t.test('a', { skip: true }, () => {}); await t.test('b', { skip: ${skip} }, () => {}) })`
  const none = await tried(file(steps(true)), { isStrict: false })
  assert.deepEqual([verdictOn(none), none.counts], ['skipped', { passed: 0, failed: 0, skipped: 2 }])
  const some = await tried(file(`${steps(true)}\ntest('plain', () => {})\n${steps(false)}`), { isStrict: false })
  assert.deepEqual([verdictOn(some), some.counts], ['ok', { passed: 3, failed: 0, skipped: 3 }])
})

test('a test file that cannot be loaded, or that contains no test, is reported as failed', async () => {
  for (const tier of TIERS) {
    assert.match((await tried(file(`throw new Error('at load')`), { tier })).failures, /at load/)
    assert.match((await tried(file(''), { tier })).failures, /it has run no test/)
  }
})

test('what a test file prints does not disturb the counting of its cases, and is shown only if the file has an error outside of its cases', async () => {
  const prints = `test('prints', () => { process.stdout.write('half a line') })`
  const quiet = await tried(file(prints))
  assert.deepEqual([quiet.counts, quiet.lines], [{ passed: 1, failed: 0, skipped: 0 }, []])
  const late = await tried(
    file(`${prints}\ntest('ends', () => { setTimeout(() => { throw new Error('late') }, 100) })`),
  )
  assert.match(late.failures, /^exit code 1\nhalf a line\n.*Error: late/)
})

test('a command that exits with an error is reported as failed, with its exit code and output', async () => {
  const { counts, failures } = await tried({ command: ['sh', '-c', 'echo left out; exit 3'] })
  assert.deepEqual([counts.failed, failures], [1, 'exit code 3\nleft out'])
})

test('NODE_EXTRA_CA_CERTS is passed on only to a job that builds or installs packages', async (t) => {
  const before = process.env
  process.env = { ...before, NODE_EXTRA_CA_CERTS: '/dev/null' }
  t.after(() => Object.assign(process, { env: before }))
  const work = { command: ['sh', '-c', 'echo "CAs: $NODE_EXTRA_CA_CERTS"'] }
  assert.deepEqual((await tried(work)).lines, ['CAs: '])
  assert.deepEqual((await tried(work, { tier: 'servers' })).lines, ['CAs: '])
  assert.deepEqual((await tried(work, { suite: 'release' })).lines, ['CAs: /dev/null'])
})

test('a test file that hangs is killed at its time limit, and is reported as failed and unfinished', async () => {
  const work = file(`test('hangs', () => new Promise(() => setInterval(() => {}, 1000)))`)
  const { isFinished, failures } = await tried(work, { limitMs: 300 })
  assert.equal(isFinished, false)
  assert.match(failures, /did not end within 0\.3 s/)
})

test('a process that a job leaves running, even detached in its own session, is killed and reported', async () => {
  const script = `const server = require('node:child_process').spawn('sleep', ['600'], { detached: true, stdio: 'ignore' })
    server.unref(); console.log(server.pid)`
  const { lines } = await tried({ command: ['node', '-e', script] })
  assert.match(lines[1] ?? '', /^left running, killed: sleep 600/)
  // The killed process is gone, so that the read fails, or is a zombie, whose command line is empty.
  assert.throws(() => assert.notEqual(readFileSync(`/proc/${lines[0]}/cmdline`, 'utf8'), ''))
})
