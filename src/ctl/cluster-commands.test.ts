import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JsonObject } from '../cluster/text/json.ts'
import { answered, type Keys, memberKey, ORDERS, testWorld } from './testing/world.ts'

process.env['TZ'] = 'UTC'

const paused = (keys: Keys, ...names: string[]): Keys => ({
  ...keys,
  ...Object.fromEntries(
    names.map((name) => [`members/${name}`, { ...(keys[`members/${name}`] as object), pause: true }]),
  ),
})

test('8.9 pause asks the leader first, and then the other members', async () => {
  const world = testWorld({ orders: { ...ORDERS, leader: 'db2' } })
  world.answer = ({ url }) =>
    url.includes('10.20.0.12') ? { kind: 'unknown', reason: 'timed out' } : answered(200, '{}')
  const { code, out, err } = await world.run('pause')
  assert.deepEqual([code, out], [0, 'Success: cluster management is paused\n'])
  assert.match(err, /WARNING - timed out \(.*\)\n.* - WARNING - Member db2 is not accessible\n$/)
  assert.deepEqual(
    world.sent.map(({ method, url, body }) => [method, url, body]),
    [
      ['PATCH', 'https://10.20.0.12:8008/config', { pause: true }],
      ['PATCH', 'https://10.20.0.11:8008/config', { pause: true }],
    ],
  )
})

test("8.9 pause and resume report a cluster that is already in the wanted state, a member's refusal, and that no member can be reached", async () => {
  const world = testWorld({ orders: ORDERS })
  assert.deepEqual((await world.run('resume')).err, 'Error: Cluster is not paused\n')
  assert.match((await world.run('pause')).err, /\nError: Can not find accessible cluster member\n$/)
  world.clusters.set('orders', { ...ORDERS, config: { pause: true } })
  assert.equal((await world.run('pause')).err, 'Error: Cluster is already paused\n')
  world.answer = () => answered(401, 'not authenticated')
  const refused = await world.run('resume')
  assert.equal(refused.out, 'Failed: resume cluster management status code=401, (not authenticated)\n')
  assert.equal(refused.code, 0)
  world.answer = () => answered(200, '{}')
  assert.equal((await world.run('resume')).out, 'Success: cluster management is resumed\n')
  assert.deepEqual(world.sent.at(-1)?.body, { pause: null })
})

test('if the DCS has lost the config key but the members still report a pause, list shows the pause and resume ends it', async () => {
  const { config: _lost, ...rest } = paused({ ...ORDERS, config: {} }, 'db1')
  const world = testWorld({ orders: rest })
  world.answer = () => answered(200, '{}')
  assert.match((await world.run('list')).out, / Maintenance mode: on/)
  assert.equal((await world.run('resume')).out, 'Success: cluster management is resumed\n')
})

/** Returns the keys of ORDERS in a pause, with every member at that agent version. */
const pausedWith = (version: string, { leader }: { readonly leader: string | null }): Keys => {
  const { leader: _db1, ...rest } = ORDERS
  const members = ['db1', 'db2', 'db3'].map((name) => {
    const key = `members/${name}`
    return [key, { ...(ORDERS[key] as object), version }] as const
  })
  return { ...rest, ...Object.fromEntries(members), ...(leader === null ? {} : { leader }), config: { pause: true } }
}
const WARNING = /start its agent first: members that Patroni runs \(db2, db3\) take over without asking it/

test('resume warns of an agent that cannot log in to its server, with the reason', async () => {
  const problems = [{ code: 'cannot_log_in', text: 'the certificate does not name localhost' }]
  const db2 = memberKey('10.20.0.12', { problems })
  const world = testWorld({ orders: { ...pausedWith('4.1.4', { leader: 'db1' }), 'members/db2': db2 } })
  world.answer = () => answered(200, '{}')
  assert.match((await world.run('resume')).err, /db2: the certificate does not name localhost\. Automatic failover/)
})

test('resume warns of a restore by hand that has not finished', async () => {
  const db2 = memberKey('10.20.0.12', { problems: [{ code: 'manual_recovery', text: 'it recovers' }] })
  const world = testWorld({ orders: { ...pausedWith('4.1.4', { leader: 'db1' }), 'members/db2': db2 } })
  world.answer = () => answered(200, '{}')
  assert.match((await world.run('resume')).err, /db2 is still in a recovery.*becomes its standby.*second primary/)
})

test("8.9 resume asks for confirmation if the leader's agent does not answer and Patroni runs other members", async () => {
  const world = testWorld({ orders: pausedWith('4.1.4', { leader: 'db1' }) })
  world.answer = () => answered(200, '{}')
  assert.equal((await world.run('resume')).err, '')
  world.answer = ({ url }) =>
    url.includes('10.20.0.11') ? { kind: 'not sent', reason: 'refused' } : answered(200, '{}')
  for (const [input, outcome] of [
    [['n'], /\nError: The cluster stays paused\n$/],
    [[], /Aborted!?\n$/],
  ] as const) {
    world.input = [...input]
    world.sent.length = 0
    const { code, err } = await world.run('resume')
    assert.equal(code, 1)
    assert.match(err, /The agent of db1, which leads, does not answer \(refused/)
    assert.match(err, WARNING)
    assert.match(err, outcome)
    assert.ok(world.sent.every(({ method }) => method === 'GET'))
  }
  assert.match((await world.run('resume', '--force')).out, /^Success: cluster management is resumed\n$/)
  world.input = ['y']
  assert.match((await world.run('resume')).out, /Success: cluster management is resumed\n$/)
})

test('8.9 resume only warns about a missing leader if Matriarch runs all members, because they check for a running primary before they take over', async () => {
  const world = testWorld({ orders: pausedWith('5.0.0', { leader: null }) })
  world.answer = () => answered(200, '{}')
  const { out, err } = await world.run('resume')
  assert.equal(out, 'Success: cluster management is resumed\n')
  assert.match(
    err,
    /No member has the lock. A primary that runs without its agent\? Start its agent at once, or stop it\n$/,
  )
})

test('10 pause --wait ends when every member reports the pause', async () => {
  const world = testWorld({ orders: ORDERS })
  world.answer = () => answered(200, '{}')
  world.onWait = (waitedMs) => {
    world.clusters.set('orders', waitedMs < 3000 ? paused(ORDERS, 'db1') : paused(ORDERS, 'db1', 'db2', 'db3'))
  }
  assert.equal(
    (await world.run('pause', '--wait')).out,
    `\
'pause' request sent, waiting until it is recognized by all nodes
Success: cluster management is paused
`,
  )
})

test('8.9 pause --wait names the members whose updated key does not show the pause, and lists on standard error those that have not updated their key', async () => {
  const world = testWorld({ orders: ORDERS })
  world.answer = () => answered(200, '{}')
  const silent = await world.run('pause', '--wait')
  assert.match(silent.out, /Success: cluster management is paused\n$/)
  assert.match(silent.err, /No word yet from db1, db2, db3\n$/)
  // The fake DCS numbers versions in the order of the keys, so one more key in front gives all others a new version.
  world.onWait = () => world.clusters.set('orders', { history: [], ...paused(ORDERS, 'db1', 'db3') })
  const { out } = await world.run('pause', '--wait')
  assert.match(out, /\ndb2 members didn't recognized pause state after 10 seconds\n$/)
})

test('10 history prints a table, JSON, TSV and YAML', async () => {
  const history = [
    [1, 31457912, 'no recovery target specified'],
    [2, 58721416, 'no recovery target specified', '2030-03-02T08:15:30.125527+00:00', 'db2'],
    [3, 92276152, 'before 2030-03-02 09:00:00+00', '2030-03-02T09:52:26.948134+00:00', 'db1'],
  ]
  const world = testWorld({ orders: { ...ORDERS, history } })
  assert.equal(
    (await world.run('history')).out,
    `\
+----+----------+-------------------------------+----------------------------------+------------+
| TL |      LSN | Reason                        | Timestamp                        | New Leader |
+----+----------+-------------------------------+----------------------------------+------------+
|  1 | 31457912 | no recovery target specified  |                                  |            |
|  2 | 58721416 | no recovery target specified  | 2030-03-02T08:15:30.125527+00:00 | db2        |
|  3 | 92276152 | before 2030-03-02 09:00:00+00 | 2030-03-02T09:52:26.948134+00:00 | db1        |
+----+----------+-------------------------------+----------------------------------+------------+
`,
  )
  const json = (await world.run('history', '-f', 'json')).out
  assert.ok(
    json.startsWith(
      '[{"TL": 1, "LSN": 31457912, "Reason": "no recovery target specified", "Timestamp": "", "New Leader": ""}, ',
    ),
  )
  assert.match((await world.run('history', '-f', 'tsv')).out, /^TL\tLSN\tReason\tTimestamp\tNew Leader\n1\t31457912\t/)
  world.clusters.set('orders', {})
  assert.equal((await world.run('history', '-f', 'yaml')).out, '[]\n\n')
})

test('10 show-config prints the configuration as sorted YAML', async () => {
  const world = testWorld({ orders: ORDERS, x: {} })
  assert.equal(
    (await world.run('show-config')).out,
    `\
loop_wait: 10
maximum_lag_on_failover: 1048576
postgresql:
  parameters:
    max_connections: 100
    work_mem: 4MB
  use_pg_rewind: true
retry_timeout: 10
ttl: 30

`,
  )
  assert.deepEqual(await world.run('show-config', 'x'), { code: 0, out: '', err: '' })
})

test('8.16 remove asks for three confirmations', async () => {
  const world = testWorld({ orders: ORDERS })
  world.input = ['orders', 'Yes I am aware', 'db1']
  const { code, out } = await world.run('remove', 'orders')
  assert.equal(code, 0)
  assert.ok(
    out.endsWith(`\
Please confirm the cluster name to remove: orders
You are about to remove all information in DCS for orders, please type: "Yes I am aware": Yes I am aware
This cluster currently is healthy. Please specify the leader name to continue: db1
`),
  )
  assert.deepEqual(world.written, [{ cluster: 'orders', key: '', value: null }])
  const refused = async (...input: string[]) => {
    world.input = input
    return (await world.run('remove', 'orders')).err
  }
  assert.equal(await refused('order'), 'Error: Cluster names specified do not match\n')
  assert.equal(await refused('orders', 'yes'), 'Error: You did not exactly type "Yes I am aware"\n')
  const wrong = 'Error: You did not specify the current leader of the cluster\n'
  assert.equal(await refused('orders', 'Yes I am aware', 'db2'), wrong)
  assert.equal(world.written.length, 1)
})

test("10 demote-cluster prints the leader's state every second until a standby leader runs", async () => {
  const world = testWorld({ orders: ORDERS })
  world.answer = () => answered(200, '{}')
  world.input = ['y']
  const { leader: _, ...unlocked } = ORDERS
  const standbyLeader = (state: string) => memberKey('10.20.0.12', { role: 'standby_leader', state })
  const stopping = memberKey('10.20.0.11', { role: 'primary', state: 'stopping' })
  const steps: Record<number, Keys> = {
    2: unlocked,
    3: { ...ORDERS, leader: 'db2', 'members/db1': stopping, 'members/db2': standbyLeader('starting') },
    4: { ...ORDERS, leader: 'db2', 'members/db2': standbyLeader('running') },
  }
  world.onWait = (waitedMs) => {
    const keys = steps[waitedMs / 1000]
    if (keys) world.clusters.set('orders', keys)
  }
  const argv = ['demote-cluster', 'orders', '--host', '10.9.9.9', '--port', '5432', '--primary-slot-name', 'dc2']
  const { code, out } = await world.run(...argv)
  assert.equal(code, 0)
  assert.match(
    out,
    /\nAre you sure you want to demote orders cluster\? \[y\/N\]: y\n2030-05-01 10:14:37 cluster is unlocked: False, leader role: primary, leader state: running\n2030-05-01 10:14:38 cluster is unlocked: True, leader role: None, leader state: None\n2030-05-01 10:14:39 cluster is unlocked: False, leader role: standby_leader, leader state: starting, previous leader state: 'stopping'\n2030-05-01 10:14:40 cluster is successfully demoted\n\+ Cluster/,
  )
  assert.deepEqual(world.sent, [
    {
      method: 'PATCH',
      url: 'https://10.20.0.11:8008/config',
      body: { standby_cluster: { host: '10.9.9.9', port: 5432, primary_slot_name: 'dc2' } },
    },
  ])
})

test("demote-cluster gives a restore_command to this host's member if the leader refuses it", async () => {
  const demoted = async (ownHost: string) => {
    const world = testWorld({ orders: ORDERS })
    const standbyLeader = memberKey('10.20.0.11', { role: 'standby_leader' })
    world.answer = ({ url }) => (url.includes(ownHost) ? answered(200, '{}') : answered(403, 'Access is denied'))
    world.onWait = () => void world.clusters.set('orders', { ...ORDERS, 'members/db1': standbyLeader })
    return world.run('demote-cluster', '--restore-command', 'fetch %f %p', '--force')
  }
  assert.equal((await demoted('10.20.0.12')).code, 0)
  assert.match((await demoted('192.0.2.50')).err, /status code=403, \(Access is denied\)/)
})

test('promote-cluster sets partner_site.expect_backups and suggests backups --setup, unless backups or archiving are configured or expect_backups is false', async () => {
  const promoted = async (config: JsonObject): Promise<readonly unknown[]> => {
    const standbyLeader = memberKey('10.20.0.11', { role: 'standby_leader' })
    const world = testWorld({ orders: { ...ORDERS, config, 'members/db1': standbyLeader } })
    world.answer = () => answered(200, '{}')
    world.onWait = () => void world.clusters.set('orders', ORDERS)
    const { code, err } = await world.run('promote-cluster', '--force')
    const { site_promotion: _, ...body } = world.sent.find(({ method }) => method === 'PATCH')?.body ?? {}
    return [code, body, err.includes('matriarchctl backups --setup')]
  }
  const marked = { standby_cluster: null, partner_site: { host: 'east', expect_backups: true } }
  assert.deepEqual(await promoted({ partner_site: { host: 'east' } }), [0, marked, true])
  for (const config of [
    { partner_site: { host: 'east', expect_backups: false } },
    { postgresql: { parameters: { archive_mode: 'on' } } },
    { backup: { tool: 'pgbackrest' } },
  ])
    assert.deepEqual(await promoted(config), [0, { standby_cluster: null }, false])
})

test('8.15 demote-cluster refuses to run without a source of WAL, and promote-cluster refuses a cluster that has no leader or is no standby cluster', async () => {
  const world = testWorld({ orders: ORDERS, x: {} })
  const err = async (...argv: string[]) => (await world.run(...argv)).err
  const nothing = 'Error: At least --host, --port or --restore-command should be specified\n'
  assert.equal(await err('demote-cluster', '--primary-slot-name', 's'), nothing)
  assert.equal(await err('promote-cluster', 'x'), 'Error: Cluster has no leader, promotion is not possible\n')
  assert.equal(await err('promote-cluster'), 'Error: Cluster is already in the required state\n')
  world.answer = () => answered(500, 'no')
  assert.equal(
    await err('demote-cluster', '--host', 'h', '--force'),
    'Error: Failed to demote orders cluster: Failed to demote orders cluster: /config PATCH status code=500, (no)\n',
  )
})
