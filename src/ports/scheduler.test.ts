import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualClock } from '../../test/support/clocks.ts'
import { TASKS, type TaskName, type TaskSchedule } from '../cluster/background-tasks.ts'
import { MemberProblems } from '../cluster/reports/member-problem.ts'
import { aborted } from './clock.ts'
import { type Job, Scheduler, type TaskOutcome } from './scheduler.ts'

const NAMES = Object.keys(TASKS) as TaskName[]
const blocksCycle = (name: TaskName): boolean => (TASKS[name] as TaskSchedule).blocksCycle === true

function agent(jobs: Partial<Record<TaskName, Job>>) {
  const [clock, problems, end] = [new ManualClock(), new MemberProblems(), new AbortController()]
  const lines: string[] = []
  const log = { warning: (text: string) => void lines.push(text), error: (text: string) => void lines.push(text) }
  const scheduler = new Scheduler(jobs, { clock, log, problems, signal: end.signal })
  /** Simulates `count` cycles of the agent, one each second. */
  const cycles = async (count: number): Promise<void> => {
    for (let i = 0; i < count; i += 1) {
      await scheduler.afterCycle()
      await clock.advance(1000)
    }
  }
  return { clock, problems, end, lines, scheduler, cycles }
}

const broken = (): never => {
  throw new Error('broken')
}
const FAULTS: Readonly<Record<string, Job>> = {
  throws: { run: broken },
  rejects: { run: async () => broken() },
  'throws in its key': { key: broken, run: () => {} },
  hangs: { run: () => new Promise<void>(() => {}) },
}

for (const [fault, job] of Object.entries(FAULTS))
  test(`a task that ${fault} keeps no other task from running`, async () => {
    for (const faulty of NAMES.filter((name) => fault !== 'hangs' || !blocksCycle(name))) {
      const ran: TaskName[] = []
      const jobs = Object.fromEntries(NAMES.map((name) => [name, { run: () => void ran.push(name) }]))
      const { scheduler, clock } = agent({ ...jobs, [faulty]: job })
      // A task's delay counts from the first cycle.
      await scheduler.afterCycle()
      for (const _ of [1, 2]) {
        await clock.advance(3_600_000)
        ran.length = 0
        await scheduler.afterCycle()
        await clock.advance(0)
        assert.deepEqual(
          ran,
          NAMES.filter((name) => name !== faulty && name !== 'disks'),
          faulty,
        )
      }
    }
  })

test('the tasks for which the next cycle has to wait are started last, and run one after the other', async () => {
  assert.deepEqual(NAMES.slice(-2), NAMES.filter(blocksCycle))
  const { scheduler, clock, lines, end } = agent({
    configuration: { run: async () => void (await clock.sleep(500, end.signal), lines.push('configuration')) },
    inPlaceUpgrade: { run: async () => void lines.push('upgrade') },
  })
  const ended = scheduler.afterCycle().then(() => lines.push('next cycle'))
  await clock.advance(500)
  await ended
  assert.deepEqual(lines, ['configuration', 'upgrade', 'next cycle'])
})

test('a task that keeps throwing is retried, and its exception is logged once', async () => {
  let runs = 0
  const { cycles, lines } = agent({ routing: { run: () => (runs++, broken()) } })
  await cycles(3)
  assert.deepEqual([runs, lines], [3, ['Unexpected exception in the background task routing']])
})

test('the pause after a failed run of a task doubles up to a maximum, and after a success the normal interval applies again', async () => {
  const seconds: number[] = []
  const { cycles, clock } = agent({
    backupStorage: { run: () => ({ failed: seconds.push(clock.now() / 1000) !== 7 }) },
  })
  await cycles(253)
  const pauses = seconds.slice(1).map((at, i) => at - (seconds[i] ?? 0))
  assert.deepEqual(pauses, [4, 8, 16, 32, 64, 64, 60, 4])
})

test('when the value that a task depends on (its key) changes, even during a run, its schedule starts anew; while that key is null the task does not run', async () => {
  const seconds: number[] = []
  let key: string | null = 'n1'
  const run = async (signal: AbortSignal): Promise<void> => {
    seconds.push(clock.now() / 1000)
    await clock.sleep(5000, signal)
  }
  const { cycles, clock } = agent({ warming: { key: () => key, run } })
  await cycles(12)
  key = 'n2'
  await cycles(12)
  key = null
  await cycles(100)
  assert.deepEqual(seconds, [10, 22])
})

test('a second request to run a task shares the run that is under way, and a run that exceeds its deadline is aborted and logged', async () => {
  let runs = 0
  const { scheduler, cycles, clock, lines } = agent({
    checkup: { run: async (signal) => void (runs++, await aborted(signal)) },
  })
  const ended = Promise.all([scheduler.run('checkup'), scheduler.run('checkup')]).then(() => clock.now())
  await cycles(130)
  assert.deepEqual([runs, await ended], [1, 120_000])
  assert.deepEqual(lines, ['The background task checkup has not ended within 120 s'])
})

test('a task that asks to be repeated after 500 ms runs at that pace between the cycles, until the agent ends', async () => {
  const moments: number[] = []
  const run = (): TaskOutcome => (moments.push(clock.now()), { repeatMs: 500 })
  const { cycles, clock, end } = agent({ walSpace: { run } })
  await cycles(2)
  end.abort()
  await clock.advance(5000)
  assert.deepEqual(moments, [0, 500, 1000, 1500, 2000])
})

test('a problem that a task returns is reported before the next cycle, is logged once, and stays until a run of the task explicitly clears it', async () => {
  const facts = { error: 'no file' }
  const text = 'pgBackRest is not configured, so this member cannot archive WAL: no file'
  const outcomes: TaskOutcome[] = [{ problem: facts }, { problem: facts }, {}, { problem: null }]
  const { scheduler, problems, lines } = agent({ backupStorage: { run: () => outcomes.shift() ?? {} } })
  void scheduler.afterCycle()
  for (const _ of [1, 2, 3]) {
    assert.deepEqual(problems.list, [{ code: 'backup_unconfigured', text, facts }])
    await scheduler.run('backupStorage')
  }
  assert.deepEqual([problems.list, lines], [[], [text]])
})
