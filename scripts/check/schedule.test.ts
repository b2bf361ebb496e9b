import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { schedule } from './schedule.ts'

const JOBS = [
  { name: 'short', seconds: 1, cpus: 0.5 },
  { name: 'long', seconds: 9, cpus: 1 },
  { name: 'first in lane', seconds: 4, cpus: 0.5, lane: 'one' },
  { name: 'second in lane', seconds: 3, cpus: 0.5, lane: 'one' },
  { name: 'heavy', seconds: 5, cpus: 1 },
  { name: 'alone', seconds: 2, cpus: Number.POSITIVE_INFINITY },
]

test('jobs start longest first, use no more CPUs than allowed, and never run at the same time as a job of the same mutually exclusive group (lane)', async () => {
  const running = new Set<string>()
  const atEachStart: string[] = []
  const work = async ({ name, seconds }: (typeof JOBS)[number]) => {
    atEachStart.push([...running.add(name)].join(' + '))
    for (let turn = 0; turn < seconds; turn += 1) await nextTurn()
    running.delete(name)
  }
  assert.deepEqual(await schedule(JOBS, 2, work, () => false), [])
  assert.deepEqual(atEachStart, [
    'alone',
    'long',
    'long + first in lane',
    'long + second in lane',
    'long + heavy',
    'heavy + short',
  ])
})

test('once the scheduler is told to stop, it starts no further job and returns the jobs that have not started', async () => {
  let ended = 0
  const work = async () => {
    await nextTurn()
    ended += 1
  }
  assert.equal((await schedule(JOBS, 2, work, () => ended > 0)).length, JOBS.length - 1)
})
