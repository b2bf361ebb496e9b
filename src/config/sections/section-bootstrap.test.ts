import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JsonObject } from '../../cluster/text/json.ts'
import { Section } from './section.ts'
import { bootstrapConfig } from './section-bootstrap.ts'

const CERT = '/etc/matriarch/server.crt'
const PARTNERS = {
  self_addr: '192.0.2.11:2380',
  partner_addrs: ['192.0.2.11:2380', '192.0.2.12:2380', '[2001:db8::d]:2380'],
}
const FIRST_INIT = { restapi: { certfile: CERT }, raft: { ...PARTNERS, cert: CERT }, bootstrap: { dcs: {} } }
const membersOf = (document: JsonObject) => bootstrapConfig(new Section(document, ['bootstrap'], []))?.members

test('a file written by the first release of matriarch init takes its Raft partners as bootstrap.members, unless it lists members', () => {
  assert.deepEqual(membersOf(FIRST_INIT), ['192.0.2.12', '2001:db8::d'])
  assert.deepEqual(membersOf({ ...FIRST_INIT, bootstrap: { members: [] } }), [])
})

test('bootstrap.members stays empty for a file with Raft partners that matriarch init did not write', () => {
  assert.deepEqual(membersOf({ ...FIRST_INIT, raft: PARTNERS }), [])
})
