import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Figures } from '../run.ts'
import { page } from './page.ts'
import type { Measurement } from './task.ts'

function run(task: string, figures: Figures, more: Partial<Measurement> = {}): Measurement {
  const common = { sizeMb: 5000, dataBytes: 1000, batch: '2027-01-01', version: 'abc', machine: 'm', loadAverage: 1 }
  return { task, subject: 'matriarch', figures, ...common, ...more }
}

function line(runs: readonly Measurement[], start: string): string | undefined {
  return page(runs)
    .split('\n')
    .find((one) => one.startsWith(`| ${start}`))
}

test('a ratio is of the medians and is rounded up, so that a bar that is just missed shows', () => {
  const without = [900, 1000, 5000].map((gapMs) => run('switchover', { gapMs }))
  const ratio = (gapMs: number): string | undefined =>
    line([...without, run('switchover-backups', { gapMs })], 'Switchover, with backups over')
  assert.equal(ratio(1200), '| Switchover, with backups over without | 1.2 | 1.20 |')
  assert.equal(ratio(1201), '| Switchover, with backups over without | 1.2 | **1.21, missed** |')
  assert.equal(line(without, 'Switchover |'), '| Switchover | 1.00 (5.00 in 3) | Patroni: not run |  |  |')
})

test('one failed run makes the task and its ratio fail, until a later command repeats it', () => {
  const first = [
    run('archiving', { ms: 1000 }, { subject: 'by-hand' }),
    run('archiving', { ms: 900 }),
    run('archiving', {}, { failure: 'a gap' }),
  ]
  assert.match(line(first, 'Archiving, over') ?? '', /\*\*failed\*\* \|$/)
  assert.match(
    line([...first, run('archiving', { ms: 1050 }, { batch: '2027-01-02' })], 'Archiving, over') ?? '',
    / 1\.05 \|$/,
  )
  assert.match(line(first, 'Getting back one table, over') ?? '', /\*\*not run\*\* \|$/)
})

test('the growth is that of the steepest task, and says how many tasks it lacks', () => {
  const at = (task: string, small: number, large: number): readonly Measurement[] => [
    run(task, { ms: small }, { sizeMb: 500 }),
    run(task, { ms: large }),
  ]
  const runs = [...at('backup', 100, 900), ...at('clone', 100, 1300)]
  assert.match(
    line(runs, 'The steepest') ?? '',
    /\*\*13\.00, missed\*\*: `clone`; \*\*16 tasks failed or did not run\*\*/,
  )
})
