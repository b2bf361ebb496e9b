import assert from 'node:assert/strict'
import { test } from 'node:test'
import { answered, ORDERS, testWorld } from '../testing/world.ts'

const demoted = (number: number) => {
  const at = Date.UTC(2030, 4, 1, 9, number)
  const entries = [{ at, kind: 'did', what: 'demote', detail: { mode: 'immediate-nolock' } }]
  return { number, at, until: at, times: 1, rule: 'demoted-renewal-refused', text: 'demoted', tookMs: 1, entries }
}

test('matriarchctl why reads a long journal page by page, and uses the pages that it has if a later one fails', async () => {
  const world = testWorld({ orders: ORDERS })
  world.answer = ({ url }) => {
    if (url.includes('before=7')) return { kind: 'unknown', reason: 'timed out' }
    const [records, earlier] = url.includes('before=9') ? [[demoted(7), demoted(8)], true] : [[demoted(9)], true]
    return answered(
      200,
      JSON.stringify({ name: `db${new URL(url).hostname.at(-1)}`, scope: 'orders', now: 0, records, earlier }),
    )
  }
  const { code, out } = await world.run('why', 'orders', '--since', '2030-05-01T08:00:00Z')
  assert.equal(code, 0)
  assert.equal(out.includes('gave no journal'), false)
  const queries = new Set(world.sent.map(({ url }) => new URL(url).searchParams.get('before')))
  assert.deepEqual([...queries], [null, '9', '7'])
})

test('matriarchctl why says that an unreachable member does not answer, instead of showing the stale state from its member key', async () => {
  const world = testWorld({ orders: ORDERS })
  world.answer = ({ url }) =>
    url.includes('10.20.0.12') ? { kind: 'not sent', reason: 'no route to host' } : answered(200, '{}')
  const [now = ''] = (await world.run('why', 'orders')).out.split('\n')
  assert.match(now, /^Now: db1 leads, db2 does not answer, db3 streaming/)
})

test("matriarchctl why rejects a journal that another member sends at a member's address, and says when the last leader's journal is missing", async () => {
  const { leader: _, ...leaderless } = ORDERS
  const world = testWorld({ orders: { ...leaderless, sync: { leader: 'db1' } } })
  world.answer = () => answered(200, JSON.stringify({ name: 'db2', records: [] }))
  const { out } = await world.run('why', 'orders')
  assert.match(out, /db3 gave no journal: the REST address of db3 leads to db2\n/)
  assert.match(out, /db1 led last\. Its journal is missing/)
})
