import assert from 'node:assert/strict'
import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { restoreMarkerFile } from '../../backup/restore-marker.ts'
import { beforeRestoreDir } from '../../backup/swap.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import { answered, type Keys, memberKey, ORDERS, type TestWorld, testWorld } from '../testing/world.ts'

const AT = '2030-05-01 09:00:00+00'
const RESTORE = ['restore', 'orders', '--at', AT, '--force']
const CURRENT = {
  ...ORDERS,
  'members/db2': memberKey('10.20.0.12', { version: '5.6.0' }),
  'members/db3': memberKey('10.20.0.13', { version: '5.6.0' }),
}

/** Sets matriarchctl up on the host of db1, the leader. Each agent answers a request with the content of its member key. */
function onLeader(t: TestContext, changes: Keys): { readonly world: TestWorld; readonly dataDir: string } {
  const folder = mkdtempSync(join(tmpdir(), 'matriarch-restore-'))
  t.after(() => rmSync(folder, { recursive: true, force: true }))
  const dataDir = join(folder, 'data')
  mkdirSync(dataDir)
  const keys: Keys = { ...CURRENT, ...changes }
  const world = testWorld({ orders: keys })
  world.env = { ...world.env, PATRONI_NAME: 'db1', PATRONI_POSTGRESQL_DATA_DIR: dataDir }
  world.answer = ({ url }) => answered(200, JSON.stringify(keys[`members/db${new URL(url).hostname.at(-1)}`]))
  return { world, dataDir }
}

/** Sets up the state that `restore` leaves if it is interrupted after it has put the restored data in place of the leader's. */
function afterSwap(t: TestContext, changes: Keys): ReturnType<typeof onLeader> {
  const host = onLeader(t, changes)
  mkdirSync(beforeRestoreDir(host.dataDir))
  const target = JSON.stringify([AT, null, null, null, null])
  writeFileSync(restoreMarkerFile(host.dataDir), JSON.stringify({ pid: 2 ** 30, target, hasPaused: true }))
  return host
}

const reinitialized = ({ sent }: TestWorld): readonly string[] =>
  sent.map(({ url }) => url).filter((url) => url.endsWith('/reinitialize'))

test('restore refuses to run on a standby cluster, because the restored data would become a second primary', async (t) => {
  const { world } = onLeader(t, {
    config: { standby_cluster: { host: 'east1' } },
    'members/db1': memberKey('10.20.0.11', { role: 'standby_leader' }),
  })
  const { code, err } = await world.run(...RESTORE)
  assert.deepEqual([code, world.sent, world.written], [1, [], []])
  assert.match(err, /orders is a standby cluster.*Restore its primary cluster/)
})

test('restore fails on an unreadable password that it would use later, before it asks the repository', async (t) => {
  const errorWithout = async (secret: string): Promise<string> => {
    const { world, dataDir } = onLeader(t, {})
    world.env[`PATRONI_${secret}_FILE`] = join(dataDir, 'missing')
    return (await world.run(...RESTORE)).err
  }
  for (const user of ['SUPERUSER', 'REPLICATION', 'REWIND', 'RESTAPI', 'CTL'])
    assert.match(await errorWithout(`${user}_PASSWORD`), /missing: no such file/, user)
  assert.doesNotMatch(await errorWithout('SUPERUSER_SSLPASSWORD'), /no such file/)
})

test('restore does not touch the replica that keeps the data from before a major upgrade', async (t) => {
  const kept = { state: 'stopped', problems: [{ code: 'way_back', text: 'it keeps the data of PostgreSQL 15' }] }
  const { world } = afterSwap(t, { 'members/db3': memberKey('10.20.0.13', kept) })
  const { code, out } = await world.run(...RESTORE)
  assert.deepEqual([code, reinitialized(world)], [0, []])
  assert.match(out, /db2 follows the restored data\nSuccess/)
})

test('if restore cannot end the pause, it fails, reinitializes no replica, and keeps its record of the unfinished run', async (t) => {
  const { world, dataDir } = afterSwap(t, {
    config: { pause: true },
    'members/db2': memberKey('10.20.0.12', { version: '5.6.0', timeline: 3, replication_state: '' }),
  })
  const { answer } = world
  world.answer = (sent) => (sent.method === 'PATCH' ? answered(503, 'the DCS does not answer') : answer(sent))
  const { code, err } = await world.run(...RESTORE)
  assert.deepEqual([code, reinitialized(world), existsSync(restoreMarkerFile(dataDir))], [1, [], true])
  assert.match(err, /still paused.*Run this command again/)
})

interface OlderReplica {
  readonly version?: string
  readonly isPaused?: boolean
  /** The error text with which the replica refuses the nth request to reinitialize, or `null` if it accepts that request. */
  readonly refusal?: (request: number) => string | null
  /** The fields that differ from the default in the replica's nth status, counted from when it accepted the request for a copy. */
  readonly status: (look: number) => JsonObject
}

/**
 * Sets up an interrupted restore in which db2 has an older agent. `looksInPause` returns how often db2's status was read between its acceptance of
 * the copy and the end of the pause.
 */
function withOlder(
  t: TestContext,
  { version = '5.2.0', isPaused = true, refusal = () => null, status }: OlderReplica,
): { readonly world: TestWorld; readonly looksInPause: () => number | null } {
  const members = { 'members/db2': memberKey('10.20.0.12', { version }) }
  const { world } = afterSwap(t, { config: { pause: isPaused }, ...members })
  const { answer } = world
  let looks: number | null = null
  let looksInPause: number | null = null
  world.answer = (sent) => {
    if (sent.method === 'PATCH') {
      world.clusters.set('orders', { ...CURRENT, ...members })
      looksInPause = looks
    }
    if (!sent.url.includes('10.20.0.12')) return answer(sent)
    if (sent.method === 'GET') {
      const changes = looks === null ? { timeline: 3 } : status(++looks)
      return answered(200, JSON.stringify(memberKey('10.20.0.12', changes)))
    }
    const text = refusal(reinitialized(world).length)
    if (text === null) looks ??= 0
    return text === null ? answered(200, 'reinitialize started') : answered(503, text)
  }
  return { world, looksInPause: () => looksInPause }
}

/**
 * Returns a replica's statuses: it stays on its old timeline until status request number `begin`, is being copied then, and is healthy afterwards.
 */
const copiesAt =
  (begin: number) =>
  (look: number): JsonObject =>
    look < begin ? { timeline: 3 } : look === begin ? { state: 'creating replica' } : {}

test('restore keeps the cluster paused until a replica that runs Patroni or an older Matriarch has begun its new copy', async (t) => {
  for (const version of ['4.1.4', '5.2.0']) {
    const { world, looksInPause } = withOlder(t, { version, status: copiesAt(5) })
    const { code } = await world.run(...RESTORE)
    assert.deepEqual([code, looksInPause(), reinitialized(world)], [0, 5, ['https://10.20.0.12:8008/reinitialize']])
  }
})

test('restore does not reinitialize a replica with an older agent a second time if it still reports an old problem after its copy', async (t) => {
  const starting = { state: 'starting', problems: [{ code: 'cannot_rewind', text: 'use_pg_rewind is off' }] }
  const { world } = withOlder(t, { status: (look) => (look === 2 ? starting : copiesAt(1)(look)) })
  assert.deepEqual([(await world.run(...RESTORE)).code, reinitialized(world).length], [0, 1])
})

test('restore keeps waiting if a replica with an older agent accepts the request to reinitialize, but begins its copy only minutes later', async (t) => {
  const refusal = (request: number): string | null => (request > 1 ? 'reinitialize already in progress' : null)
  const { world, looksInPause } = withOlder(t, { refusal, status: copiesAt(2500) })
  assert.deepEqual([(await world.run(...RESTORE)).code, looksInPause()], [0, 2500])
})

test('restore repeats its request if a replica with an older agent refuses the new copy at first', async (t) => {
  const { world } = withOlder(t, { refusal: (request) => (request < 3 ? 'not now' : null), status: copiesAt(1) })
  assert.deepEqual([(await world.run(...RESTORE)).code, reinitialized(world).length], [0, 3])
})

test('the cluster stays paused if a replica with an older agent refuses its new copy, or accepts and keeps its data', async (t) => {
  for (const [text, told] of [
    ['not now', /db2: not now.*still paused/s],
    [null, /db2 has accepted the request, but has not begun.*still paused/s],
  ] as const) {
    // The replica is on the leader's timeline, as it would be after a wrong rewind.
    const { world } = withOlder(t, { refusal: () => text, status: () => ({}) })
    const { code, err } = await world.run(...RESTORE)
    assert.deepEqual([code, world.sent.filter(({ method }) => method === 'PATCH')], [1, []])
    assert.match(err, told)
  }
})

test('a rerun of an interrupted restore reinitializes a replica with an older agent, even if the pause was ended by hand', async (t) => {
  const { world } = withOlder(t, { isPaused: false, status: copiesAt(1) })
  const { code, out } = await world.run(...RESTORE)
  assert.deepEqual([code, reinitialized(world).length], [0, 1])
  assert.match(out, /db2 is run by Patroni or an outdated agent/)
})

test('restore reinitializes a delayed replica at once, instead of waiting for its delay', async (t) => {
  const { world } = afterSwap(t, {})
  const { answer } = world
  let replayed = 0
  world.answer = (sent) => {
    if (!sent.url.includes('10.20.0.12') || reinitialized(world).length > 0) return answer(sent)
    const late = { timeline: 3, xlog: { replayed_location: ++replayed }, vote: { replay_waits: true } }
    return answered(200, JSON.stringify(memberKey('10.20.0.12', late)))
  }
  const { code, out } = await world.run(...RESTORE)
  assert.deepEqual([code, replayed, reinitialized(world)], [0, 1, ['https://10.20.0.12:8008/reinitialize']])
  assert.match(out, /db2 has a delayed or paused replay, and is reinitialized\n.*Success/s)
})

test("if an interrupted restore had already replaced the leader's data, a rerun finishes it, says that the commits made since then are kept, and says how to restore again", async (t) => {
  const { world, dataDir } = afterSwap(t, {})
  const { code, out } = await world.run(...RESTORE)
  assert.deepEqual([code, existsSync(restoreMarkerFile(dataDir))], [0, false])
  assert.match(out, /commits since then stay. To restore again, .*data\.before-restore/)
})

test('a rerun of a failed restore does not end a pause that began after the first run had resumed the cluster', async (t) => {
  const { world, dataDir } = afterSwap(t, {})
  const { answer } = world
  world.answer = (sent) => (sent.url.includes('writable') ? answered(503, '') : answer(sent))
  assert.deepEqual([(await world.run(...RESTORE)).code, existsSync(restoreMarkerFile(dataDir))], [1, true])
  world.clusters.set('orders', { ...ORDERS, config: { pause: true } })
  const { code, err } = await world.run(...RESTORE)
  assert.deepEqual([code, world.sent.filter(({ method }) => method === 'PATCH')], [1, []])
  assert.match(err, /paused, and not by the earlier restore/)
})

test('restore refuses a backup of PostgreSQL 11 before it sends any request to a member', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'matriarch-restore-'))
  t.after(() => rmSync(folder, { recursive: true }))
  const command = join(folder, 'pgbackrest')
  const database = { id: 1, 'repo-key': 1 }
  const stanza = {
    name: 'orders',
    status: { code: 0 },
    db: [{ ...database, version: '11', 'system-id': 7 }],
    archive: [],
    backup: [{ label: '20300428-020000F', type: 'full', database, timestamp: { start: 1903572000, stop: 1903572600 } }],
  }
  writeFileSync(command, `#!/bin/sh\necho '${JSON.stringify([stanza])}'\n`, { mode: 0o755 })
  const { world } = onLeader(t, { initialize: '7', config: { backup: { tool: 'pgbackrest', command } } })
  const { code, err } = await world.run(...RESTORE)
  assert.match(err, /The backup is of PostgreSQL 11, and Matriarch needs PostgreSQL 12 or later/)
  assert.deepEqual([code, world.sent, world.written], [1, [], []])
})

const STRICT = { synchronous_mode: 'quorum', synchronous_mode_strict: true }
const ALONE = { config: STRICT, sync: { leader: 'db1', sync_standby: 'db2' } }

/** Sets up an interrupted restore in a cluster whose replicas have no member keys any more. */
function withoutReplicas(t: TestContext, changes: Keys): ReturnType<typeof onLeader> {
  const host = afterSwap(t, changes)
  const { 'members/db2': _db2, 'members/db3': _db3, ...keys } = host.world.clusters.get('orders') ?? {}
  host.world.clusters.set('orders', keys)
  return host
}

test('in strict mode restore waits for a standby that takes long to stream, and says so', async (t) => {
  const { world } = afterSwap(t, { config: STRICT, sync: { leader: 'db1' } })
  world.onWait = (waitedMs) => {
    if (waitedMs > 600_000) world.clusters.set('orders', { ...CURRENT, ...ALONE })
  }
  const { code, out } = await world.run(...RESTORE)
  assert.deepEqual([code, world.written], [0, []])
  assert.match(out, /Commits wait .* up to 24 hours.\n.*Ctrl-C, and repeat the command with --suspend-strict-mode/)
})

test('without a replica restore ends with a warning in strict mode, which counts as a refusal, and a repeated run suspends strict mode only with --suspend-strict-mode', async (t) => {
  const { world, dataDir } = withoutReplicas(t, ALONE)
  const { code, out, err } = await world.run(...RESTORE)
  assert.deepEqual([code, world.written, existsSync(restoreMarkerFile(dataDir))], [0, [], true])
  assert.match(out, /waits only 120 s.*, but commits wait for a synchronous standby/s)
  assert.doesNotMatch(out, /Success/)
  assert.match(err, /takes no commits: no synchronous standby streams.*--suspend-strict-mode/)
  assert.equal((await world.run('--strict', ...RESTORE)).code, 3)
  const suspended = { ...STRICT, strict_mode_suspended: true }
  world.onWrite = () => world.clusters.set('orders', { ...world.clusters.get('orders'), config: suspended })
  assert.equal((await world.run(...RESTORE, '--suspend-strict-mode')).code, 0)
  assert.deepEqual(world.written, [
    { cluster: 'orders', key: 'sync', value: null },
    { cluster: 'orders', key: 'config', value: suspended },
  ])
})

test('without a replica restore still fails in strict mode if the leader does not run', async (t) => {
  const { world } = withoutReplicas(t, ALONE)
  const { answer } = world
  world.answer = (sent) => (sent.url.includes('/primary') ? answered(503, '') : answer(sent))
  const { code, err } = await world.run(...RESTORE)
  assert.equal(code, 1)
  assert.match(err, /takes no commits: db1 is not writable/)
})

test('before restore looks for a backup, it warns if strict mode would then hold commits for lack of a standby', async (t) => {
  const nosync = (host: string): JsonObject => memberKey(host, { tags: { nosync: true } })
  const unfit = { 'members/db2': nosync('10.20.0.12'), 'members/db3': nosync('10.20.0.13') }
  const warns = async (keys: Keys, ...flags: string[]): Promise<boolean> => {
    const { world } = onLeader(t, keys)
    const { err } = await world.run(...RESTORE, ...flags)
    assert.deepEqual([world.sent, world.written], [[], []])
    return /No member can become a synchronous standby.*--suspend-strict-mode/.test(err)
  }
  assert.equal(await warns({ ...ALONE, ...unfit }), true)
  assert.equal(await warns({ ...ALONE, ...unfit }, '--suspend-strict-mode'), false)
  assert.equal(await warns(ALONE), false)
  assert.equal(await warns(unfit), false)
})

test('a rerun of restore with --suspend-strict-mode leaves strict mode on if there is a synchronous standby by then', async (t) => {
  const { world } = afterSwap(t, ALONE)
  assert.deepEqual([(await world.run(...RESTORE, '--suspend-strict-mode')).code, world.written], [0, []])
})

test('a rerun of restore keeps a suspension of strict mode that Matriarch 5.3 has made, and says how to end the suspension', async (t) => {
  const { world } = withoutReplicas(t, { config: { ...STRICT, strict_mode_suspended: true } })
  const { code, out } = await world.run(...RESTORE)
  assert.deepEqual([code, world.written], [0, []])
  assert.match(out, /Commits have one copy.*edit-config orders -s strict_mode_suspended=null/)
})
