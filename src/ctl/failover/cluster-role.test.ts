import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JsonObject } from '../../cluster/text/json.ts'
import { answered, memberKey, ORDERS, testWorld } from '../testing/world.ts'

const PARTNER = { partner_site: { host: 'east1' } }
const FAR = 2 ** 40

interface Sites {
  /** The dynamic configuration of the other site's primary, if this host can log in there. */
  readonly primary?: JsonObject
  /** The leader's report on the other site, by the time that the command has waited. */
  readonly report?: (waitedMs: number) => JsonObject
  /** This cluster is promoted already, with this record. */
  readonly promoted?: JsonObject
}

/** @returns the record that the command has stored, or its error */
async function promote({ primary, report = () => ({}), promoted }: Sites, ...flags: string[]) {
  const config = { ...PARTNER, ...(promoted ? { site_promotion: promoted } : { standby_cluster: { host: 'east1' } }) }
  const leader = memberKey('10.20.0.11', {
    role: promoted ? 'primary' : 'standby_leader',
    replication_state: 'streaming',
  })
  const world = testWorld({ orders: { ...ORDERS, initialize: '7', config, 'members/db1': leader } })
  const patch = () => world.sent.find(({ method }) => method === 'PATCH')
  let waited = 0
  world.answer = () => answered(200, JSON.stringify({ dashboard: { other_site: report(waited) } }))
  world.onWait = (waitedMs) => {
    waited = waitedMs
    if (patch()) world.clusters.set('orders', ORDERS)
  }
  const run = async (sql: string) =>
    ({
      kind: 'rows',
      columns: [],
      rows: [sql.includes('.json') ? [JSON.stringify(primary)] : ['f', '7', null, '1']],
    }) as const
  world.connect = () =>
    primary
      ? { kind: 'connected', session: { run, close: () => {} } }
      : { kind: 'failed', sqlState: '28P01', message: 'refused' }
  const { code, err } = await world.run('promote-cluster', '--force', ...flags)
  assert.equal(code === 0, patch() !== undefined)
  const record = (patch()?.body?.['site_promotion'] ?? {}) as JsonObject
  return { kind: record['kind'], number: Number(record['number']), err }
}

test('promote-cluster records production if the other site shows no primary, with a number above the time and above both records', async () => {
  const { kind, number } = await promote({})
  assert.deepEqual([kind, number > Date.parse('2030-01-01') / 1000], ['production', true])
  assert.equal((await promote({ primary: { site_promotion: { number: FAR } } }, '--production')).number, FAR + 1)
  assert.equal((await promote({ promoted: { number: FAR, kind: 'drill' } })).number, FAR + 1)
})

test('promote-cluster refuses beside a primary, unless an option or keep_open in that site states the purpose', async () => {
  assert.match((await promote({ primary: {} })).err, /has a primary at east1:5432.*orders --drill.*--production/)
  assert.equal((await promote({ primary: {} }, '--drill')).kind, 'drill')
  assert.equal((await promote({ primary: {} }, '--production')).kind, 'production')
  assert.equal((await promote({ primary: { partner_site: { keep_open: true } } })).kind, 'drill')
  assert.match((await promote({}, '--drill', '--production')).err, /exclude each other/)
})

test("without a login to the other site, promote-cluster goes by the leader's report, once that cannot be from before a loss", async () => {
  assert.match((await promote({ report: () => ({ role: 'primary' }) })).err, /has a primary that answers the leader/)
  assert.match((await promote({ report: () => ({ fault: { cause: 'unasked' } }) })).err, /still sends WAL/)
  const lost = (waitedMs: number) => ({ role: waitedMs < 6000 ? 'primary' : 'unknown' })
  assert.equal((await promote({ report: lost })).kind, 'production')
})

test('promote-cluster turns a drill into production under the same conditions, and never production into a drill', async () => {
  const drill = { number: 5, kind: 'drill' }
  assert.equal((await promote({ promoted: drill })).kind, 'production')
  assert.match((await promote({ promoted: drill, primary: {} })).err, /has a primary at/)
  for (const flags of [[], ['--drill']])
    assert.match(
      (await promote({ promoted: { number: 5, kind: 'production' } }, ...flags)).err,
      /already in the required state/,
    )
})
