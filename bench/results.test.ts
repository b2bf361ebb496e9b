import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { DEFAULTS, USUAL } from './conditions.ts'
import { page } from './page.ts'
import { withFigures } from './readme.ts'
import { RESULTS, recordedRuns } from './results.ts'
import { median } from './rows.ts'
import type { Figures, Run } from './run.ts'

const README = readFileSync('README.md', 'utf8')

function run(figures: Figures, changes: Partial<Run> = {}): Run {
  return {
    scenario: 'host-silent',
    agent: 'matriarch',
    version: 'a',
    conditions: DEFAULTS,
    date: '2026-01-01T00:00:00Z',
    machine: '2 CPUs',
    loadAverage: 0.5,
    figures,
    ...changes,
  }
}

/** The cells of the table row that begins with `title`, without that title. */
function cellsOf(text: string, title: string): readonly string[] {
  const line = text.split('\n').find((one) => one.startsWith(`| ${title} |`)) ?? assert.fail(`no row ${title}`)
  return line.slice(2, -2).split(' | ').slice(1)
}

test('the page and the README have the figures of the recorded runs', () => {
  const runs = recordedRuns(RESULTS)
  const advice = 'run: npm run bench -- failover --page-only'
  assert.equal(readFileSync(`${RESULTS}/failover.md`, 'utf8'), page(runs), advice)
  assert.equal(README, withFigures(README, runs), advice)
})

test('the median of an even number of runs lies between the two in the middle', () => {
  assert.equal(median([5, 1, 3]), 3)
  assert.equal(median([4, 1, 3, 2]), 2.5)
  assert.ok(Number.isNaN(median([])))
})

test('a table cell uses only the runs of the version measured last, shows the number of failed runs, rounds times up, and says "not measured yet" without runs', () => {
  const runs = [
    run({ gapMs: 100, lost: 5 }, { version: 'earlier' }),
    run({ gapMs: 30_000, lost: 2 }, { agent: 'patroni', version: '4.1.5', sideBySide: 6 }),
    ...[300, 401, 900].map((gapMs) => run({ gapMs, lost: 0 })),
    run({}, { failure: 'not within 60 s' }),
  ]
  assert.deepEqual(cellsOf(page(runs), "The primary's host goes silent").slice(0, 4), [
    '0.41 / 0.90 (3), 1 failed',
    'not measured yet',
    '30.00 / 30.00 (1) †',
    '0 / - / 2',
  ])
  assert.deepEqual(cellsOf(withFigures(README, runs), "The primary's host goes silent"), [
    '0.41 s, 1 failed',
    'not measured yet',
    '30.00 s, **2 commits lost**',
  ])
})

test('runs without backups share no cell with later ones that had them, are marked on the page, and leave the README', () => {
  const runs = [
    run({ gapMs: 30_000, lost: 0 }, { agent: 'patroni', conditions: USUAL }),
    run({ gapMs: 20_000, lost: 0 }, { agent: 'matriarch-default', conditions: USUAL }),
    run({ gapMs: 10_000, lost: 7 }, { agent: 'patroni' }),
  ]
  const title = "The primary's host goes silent"
  assert.deepEqual(cellsOf(page(runs), title).slice(1, 4), ['20.00 / 20.00 (1) ‡', '10.00 / 10.00 (1)', '- / 0 / 7'])
  assert.deepEqual(cellsOf(withFigures(README, runs), title).slice(1), [
    'not measured yet',
    '10.00 s, **7 commits lost**',
  ])
})

test('a table cell warns of two writable primaries even if only one run had them, and counts the outages that lasted until the fault was repaired', () => {
  const runs = [0, 4, 0].map((dualWriteMs) =>
    run({ gapMs: 45_000, dualWriteMs, untilRepair: 1 }, { scenario: 'disk-hung' }),
  )
  assert.equal(
    cellsOf(page(runs), "The primary's disk hangs")[0],
    '45.00 / 45.00 (3), 3 ended only with the repair, **two writers**',
  )
})

test('runs with another setting, load or release stay out of the first table, and get rows of their own', () => {
  const text = page([
    run({ gapMs: 1000 }, { conditions: { ...DEFAULTS, settings: { fast_failover_timeout: 0.5 } } }),
    run({ gapMs: 2000 }, { conditions: { ...DEFAULTS, load: 'busy', busySeconds: 40 } }),
    run({ gapMs: 3000 }, { agent: 'ea989bc5', version: 'ea989bc5' }),
  ])
  assert.equal(cellsOf(text, "The primary's host goes silent")[0], 'not measured yet')
  assert.equal(cellsOf(text, '`host-silent`, `fast_failover_timeout` 0.5')[1], '1.00 / 1.00 (1)')
  assert.equal(cellsOf(text, '`host-silent`, busy for 40 s')[1], '2.00 / 2.00 (1)')
  assert.deepEqual(cellsOf(text, '`host-silent`').slice(0, 2), ['Matriarch at ea989bc5', '3.00 / 3.00 (1)'])
  assert.deepEqual(
    [...text.matchAll(/^- \*\*([a-z ]+)\*\*:/gm)].map(([, term]) => term),
    ['busy'],
  )
})

test('the README shows the runs with a shorter ttl only in their own row, and none with a round trip', () => {
  const text = withFigures(README, [
    run({ gapMs: 1000 }),
    run({ gapMs: 2000 }, { conditions: { ...DEFAULTS, timing: { ttl: 20, loopWait: 10, retryTimeout: 5 } } }),
    run({ gapMs: 3000 }, { conditions: { ...DEFAULTS, roundTripMs: 30 } }),
    run({ gapMs: 4000 }, { conditions: { ...DEFAULTS, roundTripMs: 80 } }),
  ])
  assert.equal(cellsOf(text, "The primary's host goes silent")[0], '1.00 s')
  assert.equal(cellsOf(text, "The same with Patroni's shortest `ttl`, 20")[0], '2.00 s')
})

test('the time until the old primary rejoins is taken from the runs in which a host goes silent', () => {
  const text = page([7000, 9000].map((rejoinMs) => run({ gapMs: 1500, rejoinMs })))
  assert.equal(cellsOf(text, 'The lost primary streams again')[0], '8.00 / 9.00 (2)')
})

test('the row about agents at rest leaves out the leader figures if the run has not measured them', () => {
  const figures = { rssMb: 40, childrenMb: 1, cpuMsPerMinute: 60, storeRequestsPerMinute: 22 }
  assert.match(page([run(figures, { scenario: 'rest' })]), /send 22 DCS requests a minute \|/)
})
