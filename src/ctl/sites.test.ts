import assert from 'node:assert/strict'
import { test } from 'node:test'
import { answered, type Keys, memberKey, ORDERS, testWorld } from './testing/world.ts'

function inSites(first: string, second: string, third: string): Keys {
  return {
    ...ORDERS,
    status: { optime: 100663296, current_site: first },
    'members/db1': memberKey('10.20.0.11', { role: 'primary', replication_state: '', site: first }),
    'members/db2': memberKey('10.20.0.12', { site: second }),
    'members/db3': memberKey('10.20.0.13', { site: third }),
  }
}

const TWO_SITES = inSites('east', 'east', 'west')

test('list has a Site column if there are several sites, names a single site in its title, and mentions no site if none is set', async () => {
  const list = async (orders: Keys): Promise<string> => (await testWorld({ orders }).run('list')).out
  assert.match(await list(TWO_SITES), /\| Site \| Member \|[^]*\| west \| db3 /)
  const single = await list(inSites('east', 'east', 'east'))
  assert.match(single, /^\+ Site: east, Cluster: orders /)
  assert.doesNotMatch(single, /\| Site/)
  assert.doesNotMatch(await list(ORDERS), /Site/)
})

test('list --site shows the members of that site', async () => {
  const { out } = await testWorld({ orders: TWO_SITES }).run('list', '--site', 'west', '-f', 'json')
  assert.deepEqual(
    (JSON.parse(out) as Record<string, string>[]).map((row) => [row['Site'], row['Member']]),
    [['west', 'db3']],
  )
})

test('switchover --site sends the site to the agent, and its confirmation prompt names the old and the new site', async () => {
  const world = testWorld({ orders: TWO_SITES })
  world.answer = () => answered(200, 'Successfully switched over to "db3"')
  world.input = ['', '', 'now', 'y']
  const { out } = await world.run('switchover', '--site', 'west')
  assert.match(out, /Candidate \['db3'\][^]*moving from site east to site west\?/)
  assert.deepEqual(world.sent[0]?.body, { candidate: '', leader: 'db1', site: 'west' })
})

test('--site is refused without any change if the site is unknown or has no candidate, or if --candidate is given too', async () => {
  const refusals: readonly (readonly [readonly string[], RegExp])[] = [
    [['list', '--site', 'south'], /Site south does not exist in cluster orders: its sites are east, west/],
    [['switchover', '--force', '--site', 'south'], /Site south does not exist/],
    [['failover', '--force', '--site', 'south'], /Site south does not exist/],
    [['switchover', '--force', '--site', 'east'], /No candidates found to switchover to in site east/],
    [['switchover', '--force', '--site', 'west', '--candidate', 'db3'], /mutually exclusive/],
  ]
  for (const [argv, expected] of refusals) {
    const world = testWorld({ orders: inSites('east', 'west', 'west') })
    const { code, err } = await world.run(...argv)
    assert.match(err, expected)
    assert.equal(code, 1)
    assert.deepEqual([world.sent.filter(({ method }) => method !== 'GET'), world.written], [[], []])
  }
})
