/**
 * Simulates incidents in which the output of `status` and `why` is compared with the true state, and a simulated DBA follows the advice to the end.
 * `CLAIMS_STATES=1000` plays more incidents, from number `CLAIMS_FROM` on. `CLAIMS_TRACE=1` adds the log of each that fails.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Problem, Remedy } from '../../../src/cluster/reports/problem.ts'
import { useLightAbortSignals } from '../engine/light-abort.ts'
import { playIncident } from './incident-run.ts'

const STATES = Number(process.env['CLAIMS_STATES'] ?? 60)
const FROM = Number(process.env['CLAIMS_FROM'] ?? 0)
const TRACE_LINES = process.env['CLAIMS_TRACE'] ? 2000 : 0

useLightAbortSignals()

test('in simulated incidents, "status" and "why" say nothing false, and following their advice ends each incident without an avoidable loss of commits', async (t) => {
  const counts = new Map<string, number>()
  const failures: string[] = []
  const reports: string[] = []
  for (let number = FROM; number < FROM + STATES; number += 1) {
    const { title, wrong, judged, trace } = await playIncident(number, { traceLines: TRACE_LINES })
    for (const word of judged) counts.set(word, (counts.get(word) ?? 0) + 1)
    const firstOfEachKind = new Map(wrong.toReversed().map((text) => [text.split('\n', 1).join(), text]))
    if (wrong.length === 0) continue
    failures.push(`${number}: ${[...firstOfEachKind.keys()].join('; ')}`)
    reports.push([title, ...firstOfEachKind.values(), ...trace].join('\n'))
  }
  t.diagnostic(
    [...counts.keys()]
      .sort()
      .map((word) => `${counts.get(word)} ${word}`)
      .join(', '),
  )
  // `assert.fail` prints its whole message, whereas `assert.equal` would truncate the reports.
  if (failures.length > 0)
    assert.fail([`${failures.length} of ${STATES} seeds fail:\n${failures.join('\n')}`, ...reports].join('\n\n'))
  const expected = [
    'lasting no-primary',
    'lasting writable',
    'why failover',
    'why outage',
    'dba start_host',
    'dba loss',
  ]
  if (STATES >= 60)
    assert.deepEqual(
      expected.filter((word) => !counts.has(word)),
      [],
    )
})

function withWays(change: (ways: readonly Remedy[]) => readonly Remedy[]): (first: Problem) => Problem {
  return (first) => ({ ...first, ways: change(first.ways) })
}

/**
 * Deliberately wrong advice that the checks must detect. A change of the simulator can change which seed exposes it, so the search begins at the
 * last seed known to do so.
 */
const MUTANTS: readonly (readonly [name: string, firstSeed: number, fault: RegExp, (first: Problem) => Problem])[] = [
  [
    'lists a remedy that loses commits before a safe one',
    11,
    /^dba: .* lost that a returning host had/,
    withWays((ways) => ways.toReversed()),
  ],
  [
    'reports only half of the WAL that a remedy loses',
    0,
    /^dba: more is lost than the screen said/,
    withWays((ways) =>
      ways.map((way) => (way.loses?.bytes ? { ...way, loses: { ...way.loses, bytes: way.loses.bytes / 2 } } : way)),
    ),
  ],
  [
    'offers no remedy for a host that never returns',
    0,
    /^dba: the incident does not end/,
    withWays((ways) => ways.slice(0, 1)),
  ],
]

for (const [name, firstSeed, fault, misread] of MUTANTS)
  test(`the checks detect wrong advice that ${name}`, async (t) => {
    for (let number = firstSeed; number < firstSeed + 100; number += 1) {
      const { wrong } = await playIncident(number, { misread })
      if (!wrong.some((text) => fault.test(text))) continue
      t.diagnostic(`seed ${number}`)
      assert.deepEqual((await playIncident(number)).wrong, [], 'the same seed passes with the real advice')
      return
    }
    assert.fail('no seed finds it')
  })
