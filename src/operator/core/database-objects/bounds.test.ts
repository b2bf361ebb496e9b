import assert from 'node:assert/strict'
import { test } from 'node:test'
import { confinement, connectionShare, REFUSAL, type ShareFacts } from './bounds.ts'

test("a login gets a value only in foreign databases, and keeps an administrator's values", () => {
  const plan = (foreign: readonly string[], values: Readonly<Record<string, string>>): readonly string[] =>
    confinement({ name: 'u', foreign, values }).map((one) => one.replace(/.* "(\w+)" (SET|RESET) .*/, '$2 $1'))
  const stored = `"${REFUSAL} To admit it within two minutes: GRANT CONNECT ON DATABASE ""orders"" TO ""u"""`
  assert.deepEqual(plan(['orders', 'constructor'], {}), ['SET orders', 'SET constructor'])
  assert.deepEqual(plan(['orders'], { orders: stored }), [])
  assert.deepEqual(plan(['renamed'], { renamed: stored }), ['SET renamed'])
  assert.deepEqual(plan([], { orders: stored }), ['RESET orders'])
  assert.deepEqual(plan(['orders'], { orders: 'pgaudit', shop: 'pgaudit' }), [])
})

test('a share is 40 % of the connections or the chosen number, and locks out no client at the upgrade', () => {
  const limits = (owner: number, login: number, more: Partial<ShareFacts> = {}, chosen: number | null = null) => {
    const roles = { owner: { name: 'o', limit: owner }, logins: [{ name: 'u', limit: login }] }
    const facts = { database: 'd', maxConnections: 125, sessions: 0, databaseLimit: owner, ...roles, ...more }
    return connectionShare(facts, chosen)
      .map((one) => one.replace(/.*"(\w)" CONNECTION LIMIT /, '$1='))
      .join(' ')
  }
  assert.equal(limits(-1, -1), 'o=50 u=50 d=50')
  assert.equal(limits(-1, -1, { sessions: 60 }), 'o=90 u=90 d=90')
  assert.equal(limits(-1, -1, { databaseLimit: 120 }), 'o=120 u=120')
  assert.equal(limits(-1, -1, { databaseLimit: 10 }), 'o=50 u=50')
  assert.equal(limits(50, 50, { sessions: 50 }), '')
  assert.equal(limits(50, 50, { maxConnections: 250 }), 'o=100 u=100 d=100')
  assert.equal(limits(50, 50, {}, 5), 'o=5 u=5 d=5')
  for (const databaseLimit of [-1, 1000]) assert.equal(limits(50, 50, { databaseLimit }), 'd=50')
  assert.equal(limits(50, 80), 'd=80')
  assert.equal(limits(50, 3), '')
})
