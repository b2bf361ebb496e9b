import assert from 'node:assert/strict'
import { after, before, beforeEach } from 'node:test'
import { Cluster } from '../harness/cluster.ts'
import type { ConfigDocument, Member } from '../harness/member.ts'
import { sleep, until } from '../harness/wait.ts'
import { assertNoBug } from '../support/looks.ts'
import { testStore } from '../support/store.ts'
import { story, withLogs } from '../support/story.ts'

const TIMING = { ttl: 20, loopWait: 1, retryTimeout: 3 }
const LIMIT_MS = 60_000

let cluster: Cluster
const told = (title: string, tell: () => Promise<void>): void => story(title, () => cluster, tell)

before(async () => {
  cluster = await Cluster.create({
    checkout: process.cwd(),
    store: testStore(),
    scope: 'slots',
    members: ['n1', 'n2', 'n3'],
    timing: TIMING,
    purpose: 'slots',
    dcs: {
      member_slots_ttl: '12s',
      ignore_slots: [{ name: 'theirs', type: 'physical' }],
      slots: {
        fixed: { type: 'physical' },
        changes: { type: 'logical', database: 'postgres', plugin: 'test_decoding' },
      },
      postgresql: {
        use_pg_rewind: true,
        parameters: { wal_log_hints: 'on', shared_buffers: '16MB', wal_level: 'logical', hot_standby_feedback: 'on' },
      },
    },
  })
  try {
    await cluster.bootstrap(LIMIT_MS)
  } catch (error) {
    throw withLogs(error, cluster)
  }
})

beforeEach(() => cluster.revive())

after(() => cluster?.destroy())

told('postgres 7.3 every member has a slot for every other one, and the slots on replicas advance', async () => {
  const leader = await cluster.healthy(LIMIT_MS)
  for (const member of cluster.members) {
    const wanted = [...cluster.members.filter((other) => other !== member).map(({ name }) => name), 'changes', 'fixed']
    await until(`${member.name} has its slots`, LIMIT_MS, async () => {
      assert.deepEqual([...(await slots(member)).keys()], wanted.sort())
      return true
    })
  }
  const replica = others(leader)[0]
  assert.ok(replica)
  const [absent] = others(leader).filter((member) => member !== replica)
  assert.ok(absent)
  const before = (await slots(replica)).get(absent.name)?.position ?? 0
  await leader.sql('CREATE TABLE moving AS SELECT generate_series(1, 10000) AS id')
  await until('the slot for the third member moved', LIMIT_MS, async () => {
    return ((await slots(replica)).get(absent.name)?.position ?? 0) > before
  })
})

told(
  'a permanent logical slot is copied to the replicas, and the copies advance when its consumer reads on the leader',
  async () => {
    const leader = await cluster.healthy(LIMIT_MS)
    await leader.sql('CREATE TABLE consumed AS SELECT 1 AS id')
    await leader.sql("SELECT count(*) FROM pg_logical_slot_get_changes('changes', NULL, NULL)")
    const reached = (await slots(leader)).get('changes')?.position ?? 0
    assert.ok(reached > 0)
    for (const replica of others(leader)) {
      await until(`the slot on ${replica.name} moved`, LIMIT_MS, async () => {
        return ((await slots(replica)).get('changes')?.position ?? 0) >= reached
      })
      assert.match(replica.logSince(), /Copying logical slots \['changes'\] from the primary/)
      await until(`it is safe on ${replica.name}`, LIMIT_MS, () =>
        replica
          .logSince()
          .includes('Logical slot changes is ready on this standby, and would survive a failover to it'),
      )
    }
  },
)

told(
  'after a failover the consumer of a permanent logical slot continues where it stopped, and gets each change exactly once',
  async () => {
    const leader = await cluster.healthy(LIMIT_MS)
    await leader.sql('CREATE TABLE stream(id int)')
    await leader.sql("SELECT count(*) FROM pg_logical_slot_get_changes('changes', NULL, NULL)")
    await leader.sql('INSERT INTO stream SELECT generate_series(1, 5)')
    const seen = await consume(leader)
    assert.deepEqual(seen, [1, 2, 3, 4, 5])
    const position = (await slots(leader)).get('changes')?.position ?? 0
    for (const replica of others(leader))
      await until(`the slot on ${replica.name} moved`, LIMIT_MS, async () => {
        return ((await slots(replica)).get('changes')?.position ?? 0) >= position
      })
    await leader.sql('INSERT INTO stream SELECT generate_series(6, 9)')
    await leader.stop(LIMIT_MS)
    const next = await cluster.writable(LIMIT_MS)
    await next.sql('INSERT INTO stream SELECT 10')
    assert.deepEqual(await consume(next), [6, 7, 8, 9, 10])
  },
)

told('postgres 7.4 a slot that is not configured is dropped, unless ignore_slots lists it', async () => {
  const leader = await cluster.healthy(LIMIT_MS)
  await leader.sql("SELECT pg_create_physical_replication_slot('theirs')")
  await leader.sql("SELECT pg_create_physical_replication_slot('nobodys', true)")
  await until('the unknown one is gone', LIMIT_MS, async () => !(await slots(leader)).has('nobodys'))
  await until('it is told', LIMIT_MS, () => leader.logSince().includes("Dropped replication slot 'nobodys'"))
  assert.ok((await slots(leader)).has('theirs'))
  await leader.sql("SELECT pg_drop_replication_slot('theirs')")
})

told('the slot of an absent member is kept for member_slots_ttl, by a new leader too, and then dropped', async () => {
  const leader = await cluster.healthy(LIMIT_MS)
  const [absent, next] = others(leader)
  assert.ok(absent && next)
  await absent.stop(LIMIT_MS)
  await until('its key is gone', (TIMING.ttl + 10) * 1000, async () => {
    return (await cluster.store.get(cluster.key(`members/${absent.name}`))) === null
  })
  assert.ok((await slots(leader)).has(absent.name), 'kept although the member key is gone')
  const status = JSON.parse((await cluster.store.get(cluster.key('status'))) ?? '{}') as { retain_slots?: string[] }
  assert.ok(status.retain_slots?.includes(absent.name))
  const body = { leader: leader.name, candidate: next.name }
  const askedAt = performance.now()
  assert.equal((await leader.rest('POST', '/switchover', body, 30_000))?.status, 200)
  assert.ok((await slots(next)).has(absent.name), 'the new leader keeps it as well')
  await until('it is dropped', LIMIT_MS, async () => !(await slots(next)).has(absent.name))
  assert.ok(performance.now() - askedAt > 12_000, 'the new leader gives it the whole time again')
  const reason = `Slot '${absent.name}' is no longer kept: its member has been absent for member_slots_ttl, 12 s`
  await until('it is told', LIMIT_MS, () => next.logSince().includes(reason))
  assert.equal(await cluster.healthy(LIMIT_MS), next)
  await absent.start()
  await cluster.healthy(LIMIT_MS)
  await until('it is there again', LIMIT_MS, async () => (await slots(next)).has(absent.name))
})

told(
  'a cascading replica streams through a slot on the member that replicatefrom names, and from the leader while that member is down',
  async () => {
    const leader = await cluster.healthy(LIMIT_MS)
    const [upstream, leaf] = others(leader)
    assert.ok(upstream && leaf)
    await tag(leaf, { replicatefrom: upstream.name })
    await until('it streams from the other replica', LIMIT_MS, async () =>
      (await standbys(upstream)).includes(leaf.name),
    )
    assert.equal((await slots(upstream)).get(leaf.name)?.active, true)
    await until('the leader keeps the slot of the leaf, unused', LIMIT_MS, async () => {
      return (await slots(leader)).get(leaf.name)?.active === false
    })
    const before = (await slots(leader)).get(leaf.name)?.position ?? 0
    await leader.sql('CREATE TABLE cascaded AS SELECT generate_series(1, 10000) AS id')
    await until('which moves on by what the leaf reports', LIMIT_MS, async () => {
      return ((await slots(leader)).get(leaf.name)?.position ?? 0) > before
    })
    await upstream.stop(LIMIT_MS)
    await until('without its upstream it follows the leader', LIMIT_MS, async () =>
      (await standbys(leader)).includes(leaf.name),
    )
    await upstream.start()
    await until('and the upstream again when it is back', LIMIT_MS, async () =>
      (await standbys(upstream)).includes(leaf.name),
    )
    await tag(leaf, {})
    await cluster.healthy(LIMIT_MS)
  },
)

told(
  'a replica with the tag nostream does not stream, has no slot on the leader, and keeps no copy of a logical slot',
  async () => {
    const leader = await cluster.healthy(LIMIT_MS)
    const [quiet] = others(leader)
    assert.ok(quiet)
    await tag(quiet, { nostream: true })
    await until('the leader sends it no WAL', LIMIT_MS, async () => !(await standbys(leader)).includes(quiet.name))
    await until('the leader has no slot for it', LIMIT_MS, async () => !(await slots(leader)).has(quiet.name))
    const [row] = await quiet.sql("SELECT current_setting('primary_conninfo') AS conninfo")
    assert.equal(row?.['conninfo'], '')
    await until('it keeps no logical slot', LIMIT_MS, async () => !(await slots(quiet)).has('changes'))
    await tag(quiet, {})
    await cluster.healthy(LIMIT_MS)
    await until('its slot is back', LIMIT_MS, async () => (await slots(leader)).has(quiet.name))
    // Copying the slot restarts the replica's server, which must be over before the next case begins.
    await until('it has the logical slot again', LIMIT_MS, async () => (await slots(quiet)).has('changes'))
  },
)

told('a replica with the tag noloadbalance fails the /replica health check, but still passes /health', async () => {
  const leader = await cluster.healthy(LIMIT_MS)
  const [replica] = others(leader)
  assert.ok(replica)
  await tag(replica, { noloadbalance: true })
  assert.equal((await replica.rest('GET', '/replica'))?.status, 503)
  assert.equal((await replica.rest('GET', '/health'))?.status, 200)
  await tag(replica, {})
  assert.equal((await replica.rest('GET', '/replica'))?.status, 200)
})

told(
  'postgres 7.3 a primary cluster creates a slot with cluster_type primary, but not one with cluster_type standby',
  async () => {
    const leader = await cluster.healthy(LIMIT_MS)
    const change = {
      slots: {
        only_standby: { type: 'physical', cluster_type: 'standby' },
        only_primary: { type: 'physical', cluster_type: 'primary' },
      },
    }
    assert.equal((await leader.rest('PATCH', '/config', change))?.status, 200)
    await until('the other one is made', LIMIT_MS, async () => (await slots(leader)).has('only_primary'))
    await sleep(2 * TIMING.loopWait * 1000)
    assert.ok(!(await slots(leader)).has('only_standby'))
    assertNoBug(cluster)
  },
)

function others(leader: Member): readonly Member[] {
  return cluster.members.filter((member) => member !== leader)
}

interface Slot {
  readonly active: boolean
  /** The position in bytes: `confirmed_flush_lsn`, or `restart_lsn` if the slot has none. */
  readonly position: number
}

async function slots(member: Member): Promise<ReadonlyMap<string, Slot>> {
  const rows = await member.sql(
    "SELECT slot_name, active, (coalesce(confirmed_flush_lsn, restart_lsn) - '0/0')::float8 AS position FROM pg_replication_slots WHERE NOT temporary ORDER BY 1",
  )
  return new Map(
    rows.map((row) => [
      String(row['slot_name']),
      { active: row['active'] === true, position: Number(row['position']) },
    ]),
  )
}

async function standbys(member: Member): Promise<readonly string[]> {
  const rows = await member.sql("SELECT application_name FROM pg_stat_replication WHERE state = 'streaming'")
  return rows.map((row) => String(row['application_name']))
}

async function consume(member: Member): Promise<readonly number[]> {
  const rows = await member.sql("SELECT data FROM pg_logical_slot_get_changes('changes', NULL, NULL)")
  return rows.flatMap((row) => {
    const value = /^table public\.stream: INSERT: id\[integer\]:(\d+)$/.exec(String(row['data']))?.[1]
    return value === undefined ? [] : [Number(value)]
  })
}

async function tag(member: Member, tags: ConfigDocument): Promise<void> {
  member.config['tags'] = tags
  member.writeConfig()
  member.signalAgent('SIGHUP')
  await until(`the tags of ${member.name} are published`, LIMIT_MS, async () => {
    const text = (await cluster.store.get(cluster.key(`members/${member.name}`))) ?? '{}'
    const published = (JSON.parse(text) as { tags?: ConfigDocument }).tags ?? {}
    return JSON.stringify(published) === JSON.stringify(tags)
  })
}
