import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { setTimeout } from 'node:timers/promises'
import { runTool } from './tool.ts'

test("the environment of a backup tool contains none of the agent's passwords", async () => {
  process.env['PATRONI_SUPERUSER_PASSWORD'] = 'secret-1'
  process.env['PGPASSWORD'] = 'secret-2'
  try {
    const options = { limitMs: 10_000, signal: new AbortController().signal, env: { PGUSER: 'postgres' } }
    const outcome = await runTool(['env'], options)
    assert(outcome.kind === 'done')
    assert.match(outcome.output, /^PGUSER=postgres$/m)
    assert.doesNotMatch(outcome.output, /secret/)
  } finally {
    delete process.env['PATRONI_SUPERUSER_PASSWORD']
    delete process.env['PGPASSWORD']
  }
})

test('if pgBackRest cannot log in to PostgreSQL, the login error is reported instead of its "unable to find primary cluster"', async () => {
  const reason = 'connection to server on socket "/run/.s.PGSQL.5432" failed: FATAL: Peer authentication failed'
  const SAID = `WARN: unable to check pg1: [DbConnectError] unable to connect to 'port=5432': ${reason}
ERROR: [056]: unable to find primary cluster - cannot proceed`
  const options = { limitMs: 60_000, signal: new AbortController().signal, env: { SAID } }
  assert.deepEqual(await runTool(['sh', '-c', 'echo "$SAID" >&2; exit 56'], options), { kind: 'failed', reason })
})

test('a repository error of pgBackRest is reported with its cause, but without the preamble "command encountered error(s)"', async () => {
  const cause = "repo1: [FileOpenError] unable to open file '/repository/trial' for write: [13] Permission denied"
  const SAID = `ERROR: [104]: archive-push command encountered error(s):\n       ${cause}`
  const options = { limitMs: 60_000, signal: new AbortController().signal, env: { SAID } }
  const outcome = await runTool(['sh', '-c', 'echo "$SAID" >&2; exit 104'], options)
  assert.deepEqual(outcome, { kind: 'failed', reason: `ERROR: [104]: ${cause}` })
})

test('a running backup tool gets SIGTERM when the program that started it exits', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'matriarch-tool-'))
  t.after(() => rmSync(folder, { recursive: true, force: true }))
  const file = join(folder, 'state')
  const told = (): string => (existsSync(file) ? readFileSync(file, 'utf8').trim() : '')
  // Standard error is discarded, because the shell reports its terminated `sleep` there, when that pipe no longer has a reader.
  const script = `exec 2>/dev/null; trap 'echo ended > ${file}; exit' TERM; echo begun > ${file}; while :; do sleep 0.1; done`
  const program = `
    const { runTool } = await import(${JSON.stringify(new URL('./tool.js', import.meta.url).href)})
    process.on('SIGINT', () => process.exit(1))
    void runTool(['sh', '-c', ${JSON.stringify(script)}], { limitMs: 60_000, signal: new AbortController().signal })
    setInterval(() => {}, 1000)`
  const child = spawn(process.execPath, ['--input-type=module', '-e', program], { stdio: 'ignore' })
  t.after(() => child.kill('SIGKILL'))
  const state = async (wanted: string): Promise<void> => {
    const end = performance.now() + 30_000
    while (told() !== wanted && performance.now() < end) await setTimeout(20)
    assert.equal(told(), wanted)
  }
  await state('begun')
  child.kill('SIGINT')
  await state('ended')
})

test('a backup tool runs with LANGUAGE=C, so that its messages are not translated, and keeps its LANG', async () => {
  const options = { limitMs: 60_000, signal: new AbortController().signal, env: { LANG: 'de_DE.UTF-8' } }
  const outcome = await runTool(['sh', '-c', 'echo "$LANGUAGE $LANG"'], options)
  assert.deepEqual(outcome, { kind: 'done', output: 'C de_DE.UTF-8\n' })
})
