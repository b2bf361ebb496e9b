import assert from 'node:assert/strict'
import { existsSync, mkdtempSync, readFileSync, realpathSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { pollUntil } from '../../ports/clock.ts'
import { systemClock } from '../../system/clock.ts'
import { runJob, runSchedules } from './runner.ts'
import { type CronJob, parseCrontab } from './table.ts'

const MINUTE = 60_000
const tableOf = (...lines: string[]) => parseCrontab(JSON.stringify(lines))

test('CRONTAB is parsed as a YAML list of crontab lines, in flow or block style', () => {
  const read = (text: string): unknown => {
    const { jobs, problems } = parseCrontab(text)
    return [...problems, ...jobs.map(({ command, input, env }) => [command, input, env])]
  }
  assert.deepEqual(read("['00 15 * * * envdir /run/etc/wal-e.d/env wal-g backup-list']"), [
    ['envdir /run/etc/wal-e.d/env wal-g backup-list', '', {}],
  ])
  assert.deepEqual(read('- "@midnight a"\n- "# note"\n- A = "b c"\n- 1 2 * jan mon-fri X=1 date +\\%F%one%two'), [
    ['a', '', {}],
    ['X=1 date +%F', 'one\ntwo\n', { A: 'b c' }],
  ])
  for (const empty of ['', '[]']) assert.deepEqual(read(empty), [])
  for (const word of ['reboot', 'yearly', 'annually', 'monthly', 'weekly', 'daily', 'hourly'])
    assert.deepEqual(read(`["@${word} a"]`), [['a', '', {}]])
})

test('an invalid CRONTAB entry is reported with its schedule and the expected form, without the secrets in its command, and the valid entries are kept', () => {
  const { jobs, problems } = parseCrontab(
    '["61 * * * * psql hunter2", "0 1 * * * good", "psql postgres://u:hunter2@h", "0 1 * * *", 7, "0 1 * A=hunter2 b c"]',
  )
  assert.deepEqual(
    jobs.map(({ name }) => name),
    ['CRONTAB, entry 2 (0 1 * * *)'],
  )
  assert.equal(problems.length, 5)
  assert.match(problems[0] ?? '', /^CRONTAB, entry 1: expected a cron schedule .* a command, got 61 \* \* \* \* …/)
  assert.doesNotMatch(problems.join(), /hunter2/)
  for (const text of ['00 01 * * * task', '*/5 * * * * task', 'a: b', '["open'])
    assert.match(parseCrontab(text).problems.join(), /^CRONTAB: expected a list in YAML, such as .*, got \S/)
})

/**
 * Runs the scheduler on these crontab lines, and returns each started command with its time.
 * @param stepsMs by how much the clock jumps during each sleep
 */
async function started(lines: string[], stepsMs: readonly number[]): Promise<readonly string[]> {
  const end = new AbortController()
  const steps = [...stepsMs]
  const runs: string[] = []
  let nowMs = Date.parse('2030-05-01T02:58:30Z')
  const sleep = async (ms: number): Promise<void> => {
    if (steps.length === 0) end.abort()
    nowMs += ms + (steps.shift() ?? 0)
  }
  const start = ({ command }: CronJob): void =>
    void runs.push(`${command} ${new Date(nowMs).toISOString().slice(11, 16)}`)
  await runSchedules(tableOf(...lines).jobs, { wallMs: () => nowMs, sleep }, start, end.signal)
  return runs
}

test('a job starts once for each scheduled time, even if a timer fires early or the clock jumps', async () => {
  const lines = ['0 3 * * * night', '*/2 * * * * even', '@reboot boot']
  assert.deepEqual(await started(lines, [0, -1, 0, 0, 0]), ['night 03:00', 'even 03:00', 'even 03:02'])
  assert.deepEqual(await started(lines, [10 * MINUTE]), ['night 03:09', 'even 03:09'])
  assert.deepEqual(await started(lines, [0, 0, -2 * MINUTE, 0, 0]), ['night 03:00', 'even 03:00'])
  assert.deepEqual(await started(lines, [-1440 * MINUTE, 0]), ['night 03:00', 'even 03:00'])
})

function home(t: TestContext) {
  const HOME = realpathSync(mkdtempSync(join(tmpdir(), 'cron-')))
  t.after(() => rmSync(HOME, { recursive: true }))
  const run = (lines: string[], signal = t.signal): Promise<string | null> =>
    runJob(tableOf(...lines).jobs[0] ?? assert.fail(), { HOME, PATH: process.env['PATH'] }, signal)
  return { HOME, run }
}

test("a job runs in the home directory with the crontab's variables and standard input, and its failure is reported without quoting its command", async (t) => {
  const { HOME, run } = home(t)
  assert.equal(await run(['A=b', '@daily (echo $A $LOGNAME; cat) > out%one']), null)
  assert.equal(readFileSync(join(HOME, 'out'), 'utf8'), 'b postgres\none\n')
  assert.equal(await run(['@daily exit 3%unread']), 'CRONTAB, entry 1 (@daily) has failed with status 3')
  assert.match(String(await run(['SHELL=/absent', '@daily true'])), /cannot be started with \/absent .*ENOENT/)
})

test('when the container stops, a running job and its children get SIGTERM', { timeout: 60_000 }, async (t) => {
  const { HOME, run } = home(t)
  const end = new AbortController()
  const appears = (name: string) =>
    pollUntil(systemClock, { everyMs: 20, signal: t.signal }, () => existsSync(join(HOME, name)))
  const job = run(["@daily (trap ': > ended; exit' TERM; : > begun; while :; do sleep 1; done) & wait"], end.signal)
  await appears('begun')
  end.abort()
  assert.match(String(await job), /was ended by SIGTERM/)
  assert.ok(await appears('ended'))
})
