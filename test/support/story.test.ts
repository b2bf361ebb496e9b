import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { test } from 'node:test'

const FILE = `
  import { story } from '${new URL('story.js', import.meta.url).href}'
  import { until } from '${new URL('../harness/wait.js', import.meta.url).href}'
  const cluster = () => ({ logTails: () => 'the logs' })
  let hasNextBegun = false
  story('late', cluster, async () => {
    await until('the next case begins', 60_000, () => hasNextBegun)
    process.stderr.write('the late case acted')
  }, 50)
  story('next', cluster, async () => { hasNextBegun = true })`

test('a test that is declared with story() and exceeds its time limit is stopped before the next test begins, and its failure says what it was waiting for', () => {
  const { NODE_TEST_CONTEXT: _, ...env } = process.env
  const args = ['--test-reporter=tap', '--input-type=module', '-e', FILE]
  const { stdout, stderr } = spawnSync(process.execPath, args, { env, encoding: 'utf8' })
  assert.equal(stderr, '')
  assert.match(
    stdout,
    /not ok 1 - late[^]*took more than 0\.05 s, while it waited until the next case begins\s+the logs/,
  )
  assert.match(stdout, /^ok 2 - next/m)
})
