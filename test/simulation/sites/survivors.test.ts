import assert from 'node:assert/strict'
import { test } from 'node:test'
import { loseSitePartly } from './survivors.ts'

const FIRST = Number(process.env['SITE_FIRST'] ?? 1)
const SEEDS = Number(process.env['SITE_SEEDS'] ?? 26)

for (const [partner, outcome] of [
  ['promoted', 'stays closed beside its promoted partner'],
  ['standby', 'gets a primary again if its partner was not promoted'],
  ['silent', 'stays closed until keep_open is set if its partner has begun to hang'],
] as const)
  test(`whichever members of a lost site have survived, it ${outcome}`, async () => {
    const reached: string[] = []
    for (let seed = FIRST; seed < FIRST + SEEDS; seed++) {
      const result = await loseSitePartly(String(seed), partner)
      assert.equal(result.violation, null, `seed ${seed}: ${result.violation?.text}\n${result.trace.join('\n')}`)
      reached.push(...result.reached)
    }
    for (const one of ['whole, with DCS', 'whole, without DCS', 'server', 'agent', 'frozen'])
      assert.ok(
        reached.some((text) => text.startsWith(one)),
        `no seed has reached '${one}'`,
      )
  })
