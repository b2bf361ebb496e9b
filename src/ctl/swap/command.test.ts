import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JsonObject } from '../../cluster/text/json.ts'
import { answered, memberKey, ORDERS, type TestWorld, testWorld } from '../testing/world.ts'

/** `orders` and its standby cluster `copy`, which has replayed up to `replayed` of 1000 bytes. */
function twoClusters(replayed: number): TestWorld {
  const world = testWorld({
    orders: {
      ...ORDERS,
      config: { synchronous_mode: true, slots: { cdc: { type: 'logical', database: 'shop', plugin: 'pgoutput' } } },
    },
    copy: {
      initialize: ORDERS['initialize'] ?? '',
      leader: 'dr1',
      config: { standby_cluster: { host: '10.20.0.11' } },
      'members/dr1': memberKey('10.30.0.11', { role: 'standby_leader' }),
    },
  })
  const standby = { xlog: { received_location: 1000, replayed_location: replayed }, replication_state: 'streaming' }
  world.answer = ({ url }) =>
    answered(
      200,
      JSON.stringify({
        state: 'running',
        timeline: 4,
        ...(url.includes('10.30.') ? standby : { xlog: { location: 1000 } }),
      }),
    )
  return world
}

test('--check names the next step, warns that the standby cluster lacks the logical slots and synchronous_mode, and writes nothing', async () => {
  const world = twoClusters(1000)
  const { code, out, err } = await world.run('swap-clusters', '--to', 'copy', '--check')
  assert.match(out, /Nothing blocks the next step: Prepare copy/)
  assert.match(err, /Logical slots do not move to copy: cdc[^]*orders has synchronous_mode, copy does not/)
  assert.deepEqual([code, world.written], [0, []])
})

test('--check lists the settings that differ between the two clusters, but hides the value of archive_command', async () => {
  const world = twoClusters(1000)
  const configure = (name: string, config: JsonObject): unknown =>
    world.clusters.set(name, { ...world.clusters.get(name), config })
  const parameters = {
    max_connections: 200,
    work_mem: 8192,
    wal_level: 'logical',
    archive_command: 'push --key=hunter2',
  }
  configure('orders', { postgresql: { parameters } })
  configure('copy', {
    standby_cluster: { host: '10.20.0.11' },
    postgresql: { parameters: { max_connections: 100, work_mem: '8192' } },
  })
  const { code, err } = await world.run('swap-clusters', '--to', 'copy', '--check')
  assert.deepEqual(err.match(/\S+ differs: .*/g), [
    'postgresql.parameters.archive_command differs: (see show-config) in orders, not set in copy',
    'postgresql.parameters.max_connections differs: "200" in orders, "100" in copy',
    'postgresql.parameters.wal_level differs: "logical" in orders, not set in copy',
  ])
  assert.equal(code, 0)
})

test('swap-clusters writes nothing after a wrong option, with a lagging standby cluster, or if the user declines', async () => {
  const cases: readonly (readonly [readonly string[], RegExp])[] = [
    [[], /Name the standby cluster with --to/],
    [['--to', 'orders'], /names the cluster itself/],
    [['--to', 'typo'], /Cluster typo has no configuration/],
    [['--to-config', '/missing.yml'], /missing\.yml/],
    [['--to', 'copy', '--port', '5432'], /--port 5432: expected 1 to 65535, together with --host/],
    [['--to', 'copy', '--max-lag', '0'], /--max-lag 0: expected at least 1 second/],
    [['--to', 'copy', '--force'], /cannot be swapped:\n- copy lags: .* 600 bytes short of 0\/3E8 \(waited 5 s\)/],
  ]
  for (const [argv, expected] of cases) {
    const world = twoClusters(400)
    const { code, err } = await world.run('swap-clusters', ...argv)
    assert.match(err, expected)
    assert.deepEqual([code === 0, world.written], [false, []])
  }
  const world = twoClusters(1000)
  world.input = ['n']
  assert.match((await world.run('swap-clusters', '--to', 'copy')).err, /Aborted cluster swap/)
  assert.deepEqual(world.written, [])
})

test("--to-config finds the standby cluster by the given file, which this cluster's environment variables do not override", async () => {
  const world = twoClusters(1000)
  world.files['/dr.yml'] = 'scope: copy\netcd3:\n  host: 127.0.0.1:2380\n'
  assert.match((await world.run('swap-clusters', '--to-config', '/dr.yml', '--check')).out, /Prepare copy/)
})

test('if the DCS keeps refusing a write, swap-clusters ends and prints the reason', async () => {
  const world = twoClusters(1000)
  world.storeAnswers = 'refused'
  assert.match(
    (await world.run('swap-clusters', '--to', 'copy', '--force')).err,
    /"Prepare copy" was not written .*the test says so/,
  )
})
