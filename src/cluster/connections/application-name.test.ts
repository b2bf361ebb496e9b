import assert from 'node:assert/strict'
import { test } from 'node:test'
import { applicationName } from './application-name.ts'

const LONG = 'postgresql-production-eu-central-1a-member-0.internal.example.org'

test("a member's name is converted as PostgreSQL converts application_name: cut to 63 bytes, with non-ASCII bytes replaced", () => {
  for (const [member, version, shown] of [
    ['n1', 150000, 'n1'],
    [LONG, 150000, LONG.slice(0, 63)],
    ['zürich', 150000, 'z??rich'],
    ['zürich', 160000, 'z\\xc3\\xbcrich'],
    [`${'x'.repeat(62)}ü`, 150000, 'x'.repeat(62)],
  ] as const)
    assert.equal(applicationName(member, version), shown)
})
