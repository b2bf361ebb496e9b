import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Edit, importMutated } from '../mutated.ts'
import * as Drill from './drill.ts'
import { statusIn } from './status.ts'

const FIRST = Number(process.env['SITE_FIRST'] ?? 1)
const SEEDS = Number(process.env['SITE_SEEDS'] ?? 6)

test("when the primary site is lost, its partner is promoted, and the lost site returns and rejoins, the promoted site's commits survive, and both sites take writes only if the returning site could not learn of the promotion", async () => {
  const reached = new Set<string>()
  const watch = async ({ step, site }: Drill.Moment): Promise<void> => {
    if (step !== 'held') return
    // A member that has just booted has not read the member keys yet, so the test waits before it asks for `status`.
    await site.run(30_000)
    const state = await statusIn(site)
    assert.match(state?.verdict.sentence ?? '', /may have been promoted/)
    const held = state?.problems.find(({ code }) => code === 'site_held')
    assert.match(`${held?.text} ${held?.todo}`, /password authentication failed.*--set partner_site\.keep_open=true/)
    reached.add('held')
  }
  for (let seed = FIRST; seed < FIRST + SEEDS; seed++) {
    const result = await Drill.drillSites({ seed: String(seed), traceLines: 200, watch })
    assert.equal(result.violation, null, `seed ${seed}: ${result.violation?.text}\n${result.trace.join('\n')}`)
    for (const one of result.reached) reached.add(one)
  }
  for (const one of ['held', 'returned: site_replaced', 'returned: site_held', 'rejoin: killed after data'])
    assert.ok(reached.has(one), `no seed has reached '${one}'`)
})

/**
 * How many seeds are tried for each mutant. The search begins at `firstSeed`, which found the mutant last time, and goes on because a change of the
 * simulator can alter which seed finds it.
 */
const SEARCHED = 100
const FINDING = 'src/ha/site/partner-finding.js'

const MUTANTS: readonly (readonly [name: string, firstSeed: number, invariant: string, Edit])[] = [
  [
    'a lost site that returns after its partner was promoted is never closed',
    1,
    'one writable primary',
    ['src/ha/site/site.js', 'if (closure)', 'if (false)'],
  ],
  [
    'a returning site takes writes if its partner refuses the login',
    1,
    'one writable primary',
    [FINDING, 'kind: isHarmless ?', 'kind: true ?'],
  ],
  [
    'a returning site ignores a standby of its partner site that is on a later timeline',
    6,
    'one writable primary',
    [FINDING, 'standby.timeline > own.reservedTimeline', 'false'],
  ],
  [
    'a returning site takes writes although its partner has a primary on a timeline that forked earlier than its own',
    3,
    'one writable primary',
    [FINDING, 'hasPartnerForkedEarlier(source, own)', 'false'],
  ],
  [
    'a rejoining site does not set its old data directories aside',
    1,
    'no acknowledged row lost',
    ['src/ha/site/rejoining.js', 'hasData ?', 'false ?'],
  ],
]

for (const [name, firstSeed, invariant, edit] of MUTANTS) {
  test(`the simulator finds the mutant in which ${name}`, async (t) => {
    const mutant = await importMutated<typeof Drill>('sites/drill.js', [edit])
    for (let seed = firstSeed; seed < firstSeed + SEARCHED; seed++) {
      const { violation } = await mutant.drillSites({ seed: String(seed) })
      if (violation?.invariant !== invariant) continue
      t.diagnostic(`seed ${seed}: ${violation.text}`)
      const real = await Drill.drillSites({ seed: String(seed) })
      assert.equal(real.violation, null, 'the same seed passes without the mutation')
      return
    }
    assert.fail(`no seed from ${firstSeed} to ${firstSeed + SEARCHED - 1} finds it`)
  })
}
