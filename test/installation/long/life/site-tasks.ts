// The tasks of the lifecycle test that involve two sites.
import assert from 'node:assert/strict'
import { forServers, powerOff, powerOn, setUpBackups, withCa } from './host-tasks.ts'
import { addressOf, WEST } from './lab.ts'
import { commits, pointApplication } from './ledger.ts'
import { eventually, type Life } from './life.ts'
import { adapted, lineOf, linesOf } from './manual.ts'
import { leaderOf } from './replication.ts'

const SECOND_SITE = '## Create a second site'

export async function secondSite(life: Life): Promise<void> {
  const servers = WEST
  const [example = '', admit = '', install = '', start = ''] = linesOf('topologies', SECOND_SITE)
  const init = forServers(example, servers)
  const at = life.random('init').pick(life.active.servers)
  await life.copy('app', at, 'orders')
  await withCa(life, at, (ca) => life.type(at, ca === 'orders' ? init : `${init} --ca ${ca}`))
  await life.type(at, forServers(admit, servers))
  for (const name of servers) {
    await life.copy(at, name, `orders-west/${name}`)
    await life.type(name, adapted(install, { west1: name }))
  }
  await life.type(at, 'rm -rf orders orders-west')
  await life.typeOnAll(servers, start)
  life.state.sites = [life.active, { cluster: 'orders-west', servers }]
}

async function changeRoles(life: Life): Promise<void> {
  const [former, next] = life.state.sites
  assert.ok(next)
  life.state.sites = [next, former]
  await pointApplication(life)
}

export async function swap(life: Life): Promise<void> {
  const [there = '', back = ''] = linesOf('topologies', SECOND_SITE).filter((line) => line.includes('swap-clusters'))
  const at = life.random('swap').pick(life.state.sites.find(({ cluster }) => cluster !== 'orders')?.servers ?? [])
  await life.type(at, life.active.cluster === 'orders' ? there : back, 'y\n')
  await changeRoles(life)
  await setUpBackups(life)
}

export async function lostSite(life: Life): Promise<void> {
  const [lost, left] = life.state.sites
  assert.ok(left)
  const routes = (verb: string): string =>
    left.servers.map((name) => `ip route ${verb} blackhole ${addressOf(name)}`).join('; ')
  const safe = await commits(life)
  const standbyLeader = await leaderOf(life, left)
  await eventually('the standby cluster has the rows so far', async () => {
    assert.equal(await life.sql(standbyLeader, `SELECT 1 FROM ledger WHERE id = '${safe.at(-1)?.id}'`, 'shop'), '1')
  })
  // The link between the sites is cut first, so that the lost site has commits that the other site lacks.
  for (const name of lost.servers) await life.host(name).do(routes('add'))
  await commits(life)
  await Promise.all(lost.servers.map((name) => powerOff(life, name)))

  await life.type(life.random('promote').pick(left.servers), lineOf('topologies', '2. Promote', 'promote-cluster'))
  await changeRoles(life)
  const rows = await commits(life)
  const found = await life.sql(await leaderOf(life, left), 'SELECT id FROM ledger', 'shop')
  const resumed = rows.findIndex(({ address }, i) => i >= safe.length && left.servers.map(addressOf).includes(address))
  const first = rows.findIndex(({ id }, i) => i >= safe.length && !found.includes(id))
  assert.ok(first >= 0 && first < resumed, 'the commits after the failure of the link have reached the other site')
  life.state.losses.push({ first, resumed })
  await setUpBackups(life)

  for (const name of lost.servers) await life.host(name).do(routes('delete'))
  await Promise.all(lost.servers.map((name) => powerOn(life, name)))
  const at = life.random('rejoin').pick(lost.servers)
  await eventually('the lost site stays closed', async () => {
    assert.match((await life.host(at).tryTo('matriarchctl status')).output, /stays\s+closed/)
  })
  await life.type(at, lineOf('topologies', '2. Make the east', 'demote-cluster'))
}
