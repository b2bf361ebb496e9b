import assert from 'node:assert/strict'
import { after, before } from 'node:test'
import { CDC_LIMIT_MS, configure, decodingCluster, slotsReady, statusMatches } from '../../harness/cdc.ts'
import type { Cluster } from '../../harness/cluster.ts'
import { ctl } from '../../harness/ctl.ts'
import type { Member } from '../../harness/member.ts'
import { sleep, until } from '../../harness/wait.ts'
import { testStore } from '../../support/store.ts'
import { story } from '../../support/story.ts'

const SLOT = { type: 'logical', database: 'postgres', plugin: 'test_decoding' }
/** Several cycles of each agent, in which it would drop a slot. */
const CYCLES_MS = 5000

let cluster: Cluster
let saved: Record<string, unknown>
const told = (title: string, tell: (primary: Member) => Promise<void>): void =>
  story(
    title,
    () => cluster,
    async () => tell(await slotsReady(cluster, ['cdc'])),
    240_000,
  )

before(async () => {
  const slots = { cdc: SLOT, archiver: { type: 'physical' } }
  cluster = await decodingCluster(testStore(), ['n1', 'n2'], { slots }, { wal_receiver_status_interval: '1s' })
  await cluster.bootstrap(CDC_LIMIT_MS)
  const primary = await cluster.healthy(CDC_LIMIT_MS)
  await primary.sql('CREATE TABLE t (id int)')
  saved = JSON.parse((await primary.rest('GET', '/config'))?.text ?? '')
})

after(() => cluster?.destroy())

async function consume(member: Member): Promise<readonly number[]> {
  const [end] = await member.sql("SELECT pg_logical_emit_message(true, 'end', '') AS lsn")
  const rows = await member.sql("SELECT data FROM pg_logical_slot_get_changes('cdc', $1, NULL)", [end?.['lsn']])
  return rows.flatMap(({ data }) => /public\.t: INSERT: id\[integer\]:(\d+)/.exec(String(data))?.[1] ?? []).map(Number)
}

async function count(member: Member, slot: string, condition = 'true'): Promise<number> {
  return (await member.sql(`SELECT FROM pg_replication_slots WHERE slot_name = $1 AND ${condition}`, [slot])).length
}

async function replace(document: object): Promise<string> {
  const stdin = JSON.stringify(document)
  const { code, stderr } = await ctl(cluster, ['edit-config', '--force', '--replace', '-'], { stdin })
  assert.equal(code, 0, stderr)
  return stderr
}

async function droppedEverywhere(condition = 'true'): Promise<void> {
  for (const member of cluster.members)
    await until(
      `${member.name} drops the slot`,
      CDC_LIMIT_MS,
      async () => (await count(member, 'cdc', condition)) === 0,
    )
}

/** Puts the saved configuration back. The consumer must fail, and `status` must report the gap until it is accepted. */
async function undoFindsGap(primary: Member, cause: RegExp): Promise<void> {
  await replace(saved)
  const status = await statusMatches(cluster, /Logical slot cdc has a gap/)
  assert.match(status, cause)
  await assert.rejects(consume(primary), /does not exist|publication_names|proto_version|binary output/)
  const [, acknowledgement = ''] = /edit-config -s (\S+)/.exec(status) ?? []
  assert.equal((await ctl(cluster, ['edit-config', '--force', '-s', acknowledgement])).code, 0)
  await statusMatches(cluster, /has a gap/, false)
  await slotsReady(cluster, ['cdc'])
  await primary.sql('INSERT INTO t VALUES (9)')
  assert.deepEqual(await consume(primary), [9])
}

told('a wrong file for --replace that is undone costs no slot and no change', async (primary) => {
  await primary.sql('INSERT INTO t VALUES (2)')
  const warning = await replace({ ...saved, slots: undefined, maximum_lag_on_failover: 5 })
  await primary.sql('INSERT INTO t VALUES (3)')
  await sleep(CYCLES_MS)
  const physicalSlots = await count(primary, 'archiver')
  await replace(saved)
  await slotsReady(cluster, ['cdc'])
  await primary.sql('INSERT INTO t VALUES (4)')
  assert.deepEqual(await consume(primary), [2, 3, 4])
  assert.equal(physicalSlots, 1)
  assert.match(warning, /drops these replication slots after 30 min without a consumer: .*cdc/)
  await statusMatches(cluster, /slot/, false)
})

told('a slot that has lost its entry by a slip survives the restart of an agent and a failover', async (old) => {
  const next = cluster.members.find((member) => member !== old) as Member
  await old.sql('INSERT INTO t VALUES (5)')
  assert.equal(
    (await old.rest('PUT', '/config', { ...saved, slots: undefined, primary_start_timeout: 9 }))?.status,
    200,
  )
  await statusMatches(cluster, /Add to slots or ignore_slots: cdc/)
  await next.killHost()
  await next.start()
  await slotsReady(cluster, ['cdc'])
  await old.killHost()
  await cluster.store.delete(cluster.key('leader'))
  await cluster.writable(CDC_LIMIT_MS, { otherThan: old })
  await old.start()
  await next.sql('INSERT INTO t VALUES (6)')
  await sleep(CYCLES_MS)
  await replace(saved)
  await slotsReady(cluster, ['cdc'])
  assert.deepEqual(await consume(next), [5, 6])
  await statusMatches(cluster, /slot/, false)
})

told(
  'a slot that is removed on purpose goes at once without a problem, and its return reports the gap, also after a switchover',
  async (old) => {
    await configure(cluster, { slots: { cdc: null } })
    await droppedEverywhere()
    await statusMatches(cluster, /slot/, false)
    assert.equal((await ctl(cluster, ['switchover', '--force'])).code, 0)
    await undoFindsGap(await cluster.writable(CDC_LIMIT_MS, { otherThan: old }), /its entry in slots was removed/)
  },
)

told('a change of the plugin that is undone reports the gap', async (primary) => {
  await configure(cluster, { slots: { cdc: { plugin: 'pgoutput' } } })
  await droppedEverywhere("plugin = 'test_decoding'")
  await statusMatches(cluster, /has a gap/, false)
  await undoFindsGap(primary, /its entry in slots was removed or changed/)
})

told('a slip that is undone after the grace period reports the gap', async (primary) => {
  await replace({ ...saved, slots: undefined, member_slots_ttl: 0, ttl: 20, retry_timeout: 5 })
  await droppedEverywhere()
  await undoFindsGap(primary, /it was unused/)
})
