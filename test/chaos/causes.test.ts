import assert from 'node:assert/strict'
import { test } from 'node:test'
import { namingReport, namings } from './causes.ts'
import type { Claim } from './claims.ts'

const FAULT = {
  number: 1,
  kind: 'kill-host',
  on: 'n1 (primary)',
  from: 10_000,
  to: 20_000,
  members: ['n1'],
  stores: [],
  isUnavoidable: false,
}

function says(teller: string, at: number, member = 'n1', text = 'has not answered'): Claim {
  return { teller, askedAt: at, answeredAt: at, code: 'not-known', sentence: '', problems: [{ member, text }] }
}

test("the report of a chaos run counts a killed host as diagnosed only if, within 5 s of the kill, the status of every other member says that this host's member has not answered", () => {
  const told = (claim: Claim) => namingReport(namings([FAULT], [says('n2', 11_000), claim])).split('kill-host: ')[1]
  assert.equal(told(says('n3', 12_000)), '1 of 1 (2.0)')
  assert.equal(told(says('n3', 15_100)), '0 of 1 (5.1)')
  for (const claim of [says('n3', 9000), says('n3', 12_000, 'n2'), says('n3', 12_000, 'n1', 'its clock is off')])
    assert.equal(told(claim), '0 of 1 (never)')
})
