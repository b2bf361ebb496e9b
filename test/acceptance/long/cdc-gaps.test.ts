import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import {
  CDC_LIMIT_MS,
  configure,
  decodingCluster,
  hasFailoverSlots,
  slotsReady,
  statusMatches,
} from '../../harness/cdc.ts'
import type { Cluster } from '../../harness/cluster.ts'
import { ctl } from '../../harness/ctl.ts'
import type { Member } from '../../harness/member.ts'
import { until } from '../../harness/wait.ts'
import { testStore } from '../../support/store.ts'
import { story } from '../../support/story.ts'

const SLOT = { type: 'logical', database: 'postgres', plugin: 'test_decoding' }

let cluster: Cluster
const told = (title: string, tell: () => Promise<void>): void => story(title, () => cluster, tell, 240_000)

before(async () => {
  cluster = await decodingCluster(testStore(), ['n1'], { slots: { cdc: SLOT } })
  await cluster.bootstrap(CDC_LIMIT_MS)
  await cluster.member('n1').sql('CREATE TABLE t (id int)')
})

after(() => cluster?.destroy())

const statusSays = (pattern: RegExp, isSaid = true): Promise<string> => statusMatches(cluster, pattern, isSaid)

async function consume(member: Member, slot = 'cdc'): Promise<readonly number[]> {
  // A failed query can leave a WAL record half flushed. Without an end position, PostgreSQL would wait for the rest.
  const [end] = await member.sql("SELECT pg_logical_emit_message(true, 'end', '') AS lsn")
  const rows = await member.sql('SELECT data FROM pg_logical_slot_get_changes($1, $2, NULL)', [slot, end?.['lsn']])
  return rows.flatMap(({ data }) => /public\.t: INSERT: id\[integer\]:(\d+)/.exec(String(data))?.[1] ?? []).map(Number)
}

async function has(member: Member, slot: string, condition = 'true'): Promise<boolean> {
  return (
    (await member.sql(`SELECT FROM pg_replication_slots WHERE slot_name = $1 AND ${condition}`, [slot])).length === 1
  )
}

async function switchWal(member: Member, times: number): Promise<void> {
  for (let done = 0; done < times; done++) await member.sql('SELECT txid_current(), pg_switch_wal()')
}

async function switchover(to: Member, ...flags: readonly string[]): Promise<string> {
  const { stdout } = await ctl(cluster, ['switchover', '--candidate', to.name, '--force', ...flags])
  await cluster.healthy(CDC_LIMIT_MS)
  return stdout
}

told(
  'status reports a configured logical slot whose database or plugin does not exist, and an existing slot keeps its unread changes while its configuration names a missing plugin',
  async () => {
    const n1 = await slotsReady(cluster, ['cdc'])
    await n1.sql('INSERT INTO t VALUES (1)')
    const sets = ['type=logical', 'database=nowhere', 'plugin=test_decoding'].flatMap((one) => [
      '-s',
      `slots.other.${one}`,
    ])
    assert.match((await ctl(cluster, ['edit-config', '--force', ...sets])).stderr, /database "nowhere" does not exist/)
    await statusSays(/slot 'other'.*database "nowhere" does not exist/)
    await configure(cluster, { slots: { other: null, cdc: { plugin: 'no_such_plugin' } } })
    await statusSays(/Logical slot cdc is kept as it is.*no_such_plugin/)
    await configure(cluster, { slots: { cdc: SLOT } })
    await statusSays(/slot/, false)
    assert.deepEqual(await consume(n1), [1])
  },
)

told(
  'a new replica gets a copy of a logical slot and fetches the older WAL that the slot needs only once; after a switchover it delivers the changes from before it joined',
  async () => {
    const n1 = cluster.member('n1')
    await n1.sql('INSERT INTO t VALUES (7)')
    await switchWal(n1, 3)
    const n2 = await cluster.addMember('n2')
    await n2.start()
    await slotsReady(cluster, ['cdc'])
    assert.match(await switchover(n2), /Successfully switched over/)
    assert.deepEqual(await consume(n2), [7])
    assert.equal(n2.logSince().match(/Fetching .* of older WAL/g)?.length, 1)
    assert.match(await switchover(n1), /Successfully switched over/)
  },
)

told(
  'a switchover to a member that lacks a logical slot is refused; if it is forced with --allow-slot-loss, switching back closes the slot gap',
  async () => {
    const [n1, n2] = [await slotsReady(cluster, ['cdc']), cluster.member('n2')]
    const right = 'EXECUTE ON FUNCTION pg_read_binary_file(text)'
    await n1.sql(`REVOKE ${right} FROM rewind_user`)
    // The slot is advanced past the REVOKE. Otherwise it would still need the catalog row that the REVOKE has replaced, and a later primary without
    // the slot could prune that row and so invalidate the slot.
    const [revoked] = await n1.sql('SELECT txid_current() AS xid')
    await until('the slot is past the REVOKE', CDC_LIMIT_MS, async () => {
      await n1.sql('CHECKPOINT')
      await consume(n1)
      return has(n1, 'cdc', `catalog_xmin::text::bigint > ${Number(revoked?.['xid'])}`)
    })
    await n1.sql('INSERT INTO t VALUES (2)')
    await until('the copy is dropped', CDC_LIMIT_MS, () => n2.sql("SELECT pg_drop_replication_slot('cdc')"))
    await statusSays(/n2: it lacks logical slot cdc.*yes, but lacks logical slot cdc/)
    assert.match(await switchover(n2), /n2 lacks logical slot cdc.*--allow-slot-loss/)

    assert.match(await switchover(n2, '--allow-slot-loss'), /Successfully switched over/)
    await statusSays(/Logical slot cdc has a gap.*n1.*has a copy of logical slot cdc from before the gap/)
    await assert.rejects(consume(n2), /does not exist/)
    const refused = await n1.rest('POST', '/reinitialize', {})
    assert.match(`${refused?.status} ${refused?.text}`, /^503 .*n1 has logical slot cdc, which the primary lacks/)
    await n2.sql('INSERT INTO t VALUES (3)')
    assert.match(await switchover(n1), /Successfully switched over/)
    await statusSays(/gap at/, false)
    assert.deepEqual(await consume(n1), [2, 3])

    await n1.sql(`GRANT ${right} TO rewind_user`)
    await slotsReady(cluster, ['cdc'])
  },
)

told(
  'a logical slot that PostgreSQL has invalidated is reported as a slot gap by status and the metrics, also after a switchover, until the gap is acknowledged',
  async () => {
    const [n1, n2] = [await slotsReady(cluster, ['cdc']), cluster.member('n2')]
    const limits = (size: string | null) => ({
      postgresql: { parameters: { max_slot_wal_keep_size: size, wal_keep_size: size } },
    })
    await n1.sql('INSERT INTO t VALUES (4)')
    await configure(cluster, limits('32MB'))
    await until('the slot is lost on both', CDC_LIMIT_MS, async () => {
      await switchWal(n1, 1)
      await n1.sql('CHECKPOINT')
      const [end] = await n1.sql('SELECT pg_current_wal_lsn() AS lsn')
      const isReplayed = async () =>
        (await n2.sql('SELECT WHERE pg_last_wal_replay_lsn() >= $1', [end?.['lsn']])).length === 1
      await until('n2 follows', CDC_LIMIT_MS, isReplayed)
      await n2.sql('CHECKPOINT')
      return !(await has(n1, 'cdc', "wal_status <> 'lost'")) && !(await has(n2, 'cdc', "wal_status <> 'lost'"))
    })
    await configure(cluster, limits(null))
    await statusSays(/Logical slot cdc has a gap.*PostgreSQL invalidated it/)
    await assert.rejects(consume(n1), /replication slot "cdc"/)
    assert.match(await switchover(n2), /Successfully switched over/)
    const [, ...command] = /matriarchctl (edit-config) (-s) (\S+)/.exec(await statusSays(/n2.*cdc has a gap/)) ?? []
    assert.match((await n2.rest('GET', '/metrics'))?.text ?? '', /matriarch_problem\{.*code="slot_gap"\} 1/)
    assert.equal((await ctl(cluster, [...command, '--force'])).code, 0)
    await slotsReady(cluster, ['cdc'])
    await statusSays(/slot/, false)
    await n2.sql('INSERT INTO t VALUES (5)')
    assert.deepEqual(await consume(n2), [5])
  },
)

told(
  'when a rewind of the former primary removes the last copy of a logical slot, status reports the slot gap and names no member with a copy',
  async () => {
    const old = await slotsReady(cluster, ['cdc'])
    const next = cluster.members.find((member) => member !== old) as Member
    const right = 'EXECUTE ON FUNCTION pg_read_binary_file(text)'
    await old.sql(`REVOKE ${right} FROM rewind_user`)
    await until('the copy is dropped', CDC_LIMIT_MS, () => next.sql("SELECT pg_drop_replication_slot('cdc')"))
    await next.killHost()
    await old.sql('INSERT INTO t VALUES (8)')
    await old.killHost()
    await cluster.store.delete(cluster.key('leader'))
    await next.start()
    await cluster.writable(CDC_LIMIT_MS)
    await next.sql(`GRANT ${right} TO rewind_user`)
    await old.start()
    await cluster.healthy(CDC_LIMIT_MS)
    assert.equal(await has(old, 'cdc'), false)
    const text = await statusSays(/cdc has a gap.*a primary was promoted without it/)
    assert.doesNotMatch(text, /has a copy/)
    const [, ...command] = /matriarchctl (edit-config) (-s) (\S+)/.exec(text) ?? []
    assert.equal((await ctl(cluster, [...command, '--force'])).code, 0)
    await slotsReady(cluster, ['cdc'])
  },
)

test('after a forced switchover to a member that lacks a failover slot, the former primary keeps the slot, and delivers its changes after a switchover back', {
  timeout: 240_000,
}, async (t) => {
  const first = await cluster.healthy(CDC_LIMIT_MS)
  if (!(await hasFailoverSlots(first))) return t.skip('failover slots need PostgreSQL 17')
  const second = cluster.members.find((member) => member !== first) as Member
  await first.sql("SELECT pg_create_logical_replication_slot('own', 'test_decoding', false, false, true)")
  await first.sql('INSERT INTO t VALUES (6)')
  assert.match(await switchover(second), /lacks logical slot own/)
  assert.match(await switchover(second, '--allow-slot-loss'), /Successfully switched over/)
  await configure(cluster, { postgresql: { parameters: { sync_replication_slots: 'on' } } })
  await statusSays(/Logical slot own has a gap.*has a copy of logical slot own/)
  assert.match(await switchover(first), /Successfully switched over/)
  assert.deepEqual(await consume(first, 'own'), [6])
  await statusSays(/gap at/, false)
})
