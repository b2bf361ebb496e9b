import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { hostsIn, rulesIn } from '../../cluster/connections/listed-hosts.ts'
import { otherSiteHosts } from '../../cluster/connections/other-site.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import { mergePatch } from '../../config/merge.ts'
import { ADDRESSES, hostsWorld } from '../testing/hosts.ts'

const parent = mkdtempSync(join(tmpdir(), 'matriarch-admit-'))
after(() => rmSync(parent, { recursive: true }))

const WEST = ['west1=192.0.2.21', 'west2=2001:db8:0::2']

async function cluster(patch: JsonObject = {}) {
  const { world, run, folder } = await hostsWorld(parent)
  const config = () => world.clusters.get('orders')?.['config'] as JsonObject
  const change = (more: JsonObject) =>
    world.clusters.set('orders', { ...world.clusters.get('orders'), config: mergePatch(config(), more) })
  change(patch)
  return { config, change, run, folder, admit: (...argv: string[]) => run('admit-site', ...argv) }
}

test("admit-site inserts pg_hba rules for the other site's hosts after the replication rule of this site's host, keeps the user's rules and settings, and changes nothing when repeated", async () => {
  const own = [
    'host all intern all reject',
    'hostssl replication replicator 192.0.2.11/32 cert',
    'host all all all reject',
  ]
  const { admit, config } = await cluster({
    ttl: 40,
    slots: { cdc: { type: 'physical' } },
    postgresql: { pg_hba: own },
  })
  const before = config()
  assert.equal((await admit(...WEST, '--check')).code, 0)
  assert.deepEqual(config(), before)
  const { code, err } = await admit(...WEST)
  assert.equal(code, 0, err)
  const added = [
    'hostssl replication replicator 192.0.2.21 255.255.255.255 cert # other site',
    'hostssl replication replicator 2001:db8::2 ffff:ffff:ffff:ffff:ffff:ffff:ffff:ffff cert # other site',
  ]
  assert.deepEqual(config(), {
    ...before,
    partner_site: { host: '192.0.2.21,2001:db8::2', port: 5432, primary_slot_name: 'other_site' },
    slots: { cdc: { type: 'physical' }, other_site: { type: 'physical', cluster_type: 'primary' } },
    postgresql: { pg_hba: own.toSpliced(2, 0, ...added) },
  })
  assert.equal((await admit(...WEST)).out, 'Not changed\n')
})

test("the other site's servers are not counted as hosts of this cluster when member add computes synchronous_node_count", async () => {
  const { admit, config, run, folder } = await cluster()
  await admit(...WEST)
  assert.deepEqual(hostsIn(rulesIn(config())), Object.values(ADDRESSES))
  await run('member', 'add', 'db4=192.0.2.14', '--ca', join(folder, 'ca'), '--out', join(folder, 'db4'))
  assert.equal(config()['synchronous_node_count'], 2)
  assert.deepEqual(otherSiteHosts(config()), ['192.0.2.21', '2001:db8::2'])
})

test('running admit-site again with other hosts replaces the pg_hba rules of the earlier hosts, and updates standby_cluster.host unless the user has changed that setting', async () => {
  for (const [host, wanted] of [
    ['192.0.2.21,2001:db8::2', '192.0.2.21,192.0.2.23'],
    ['balancer.example', 'balancer.example'],
  ] as const) {
    const { admit, config, change } = await cluster()
    await admit(...WEST)
    change({ standby_cluster: { host, port: 5432 } })
    assert.match((await admit('west1=192.0.2.21', 'west3=192.0.2.23')).out, /no longer admits 2001:db8::2/)
    assert.deepEqual(otherSiteHosts(config()).toSorted(), ['192.0.2.21', '192.0.2.23'])
    assert.deepEqual(config()['standby_cluster'], { host: wanted, port: 5432 })
  }
})

test('admit-site refuses a second partner site, unless --replace is given to replace the first', async () => {
  const { admit, config } = await cluster()
  await admit(...WEST)
  assert.match((await admit('north1=192.0.2.31')).err, /kept for a site at 192.0.2.21, 2001:db8::2 already/)
  assert.equal((await admit('north1=192.0.2.31', '--replace')).code, 0)
  assert.deepEqual(otherSiteHosts(config()), ['192.0.2.31'])
})

test('admit-site refuses invalid hosts or an unsuitable cluster with the reason, and changes nothing', async () => {
  for (const [patch, argv, reason] of [
    [{}, [], /Missing argument 'NAME=ADDRESS'/],
    [{}, ['west1'], /Invalid host 'west1'/],
    [{}, ['west1=192.0.2.12'], /192.0.2.12 is a host of this cluster/],
    [{}, ['DB2=192.0.2.21'], /the name DB2 is in use by the member db2/],
    [{ slots: { other_site: { type: 'physical' } } }, WEST, /other_site is kept for a site already/],
    [{ postgresql: { use_slots: false } }, WEST, /use_slots is off/],
    [{ postgresql: { pg_hba: null } }, WEST, /expected a cluster made by matriarch init/],
  ] as const) {
    const { admit, config } = await cluster(patch)
    const before = config()
    const { code, err } = await admit(...argv)
    assert.notEqual(code, 0)
    assert.match(err, reason)
    assert.deepEqual(config(), before)
  }
})
