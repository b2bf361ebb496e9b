import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { OtherSiteReport } from '../../../src/ports/other-site.ts'
import { INCIDENTS, playSiteIncident } from './other-site.ts'

const FIRST = Number(process.env['SITE_FIRST'] ?? 0)
const SEEDS = Number(process.env['SITE_SEEDS'] ?? INCIDENTS.length)

test('in simulated incidents of two sites, "status" says nothing false about the other site, and following its advice ends each incident', async () => {
  const judged = new Set<string>()
  for (let seed = FIRST; seed < FIRST + SEEDS; seed++) {
    const night = await playSiteIncident(seed)
    assert.deepEqual(night.wrong, [], `seed ${seed}: ${INCIDENTS[seed % INCIDENTS.length]}`)
    for (const one of night.judged) judged.add(one)
  }
  const expected = [
    'healthy',
    'primary_site_silent',
    'standby_site_silent',
    'lag at_most',
    'dba repair_site',
    'dba promote_site',
  ]
  assert.deepEqual(
    expected.filter((one) => !judged.has(one)),
    [],
  )
})

const LIES: readonly (readonly [string, RegExp, (report: OtherSiteReport) => OtherSiteReport])[] = [
  ['hides a lost site', /^silence/m, (report) => ({ ...report, fault: null })],
  ['hides the lag', /^too little lag/m, (report) => ({ ...report, lag: { bytes: 0, ms: 0, bound: null } })],
]

for (const [name, found, lie] of LIES)
  test(`the simulator detects a falsified report about the other site that ${name}`, async () => {
    const { wrong } = await playSiteIncident(INCIDENTS.indexOf('the standby site is lost'), lie)
    assert.match(wrong.join('\n'), found)
  })
