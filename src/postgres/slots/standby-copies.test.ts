import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { LogBook } from '../../../test/support/real.ts'
import { clusterSettings, DEFAULT_TIMING } from '../../cluster/settings/settings.ts'
import { lsn } from '../../cluster/wal/lsn.ts'
import type { SlotFact } from '../../ports/postgres-sql.ts'
import type { SlotSituation } from '../core/wanted-slots.ts'
import type { SlotParts } from './slots.ts'
import { StandbyCopies } from './standby-copies.ts'

test("a standby's copy of a logical slot that is not yet ready for a failover is advanced to a position queried from the primary, because the DCS has no position during a switchover", async () => {
  const originals = [
    { name: 'a', type: 'physical', catalog_xmin: '700' },
    { name: 'x', type: 'logical', catalog_xmin: '750', confirmed_flush_lsn: '0/200' },
  ]
  const onLeader = async (_sql: string, [names]: readonly (readonly string[])[]) => ({
    kind: 'rows',
    rows: originals.filter(({ name }) => names?.includes(name)),
  })
  const advances: unknown[] = []
  const here = async (_sql: string, parameters: unknown) => (advances.push(parameters), { kind: 'rows', rows: [] })
  const connector = (query: unknown) => ({ connection: () => ({ query, close: () => {} }) })
  const user = { username: 'postgres', password: null, options: {} }
  const copies = new StandbyCopies({
    config: () => ({ name: 'a', postgresql: { superuser: user, rewind: user, database: 'postgres' } }),
    connector: connector(onLeader),
    sql: { connector: connector(here), rows: async () => [{ value: 'on' }] },
    clock: { now: () => 0 },
    log: new LogBook(),
  } as unknown as SlotParts)
  const leader = { name: 'b', data: { connUrl: 'postgres://b:5432/postgres', tags: {} } }
  const view = { leader: { name: 'b' }, members: [leader], status: { logicalSlots: {} } }
  const situation = { name: 'a', view, tags: {}, version: 180000 } as unknown as SlotSituation
  const verify = async (catalogXmin: string): Promise<unknown> => {
    const copy = { name: 'x', database: 'app', confirmedFlushLsn: lsn(0x100), catalogXmin } as SlotFact
    const states = await copies.verify(situation, [copy], new AbortController().signal)
    await setImmediate()
    return states
  }

  assert.deepEqual(await verify('700'), { x: 'unverified' })
  assert.deepEqual(await verify('700'), { x: 'unverified' })
  assert.deepEqual(advances, [
    ['x', '0/200'],
    ['x', '0/200'],
  ])
  assert.deepEqual(await verify('750'), { x: 'ready' })
})

test('hot_standby_feedback is an error only if it is seen to be off while a configured slot needs it', async () => {
  const complains = async (slots: object, rows: readonly object[] | null): Promise<boolean> => {
    const query = async () => ({ kind: 'rows', rows: [{ name: 'a', type: 'physical', catalog_xmin: null }] })
    const user = { username: 'postgres', password: null, options: {} }
    const log = new LogBook()
    const copies = new StandbyCopies({
      config: () => ({ name: 'a', postgresql: { superuser: user, rewind: user, database: 'postgres' } }),
      connector: { connection: () => ({ query, close: () => {} }) },
      sql: { rows: async () => rows },
      clock: { now: () => 0 },
      log,
    } as unknown as SlotParts)
    const leader = { name: 'b', data: { connUrl: 'postgres://b:5432/postgres', tags: {} } }
    const view = { leader: { name: 'b' }, members: [leader], status: { logicalSlots: {} } }
    const settings = clusterSettings({ slots: { ...slots } }, DEFAULT_TIMING)
    const situation = { name: 'a', view, settings, tags: {}, version: 180000 } as unknown as SlotSituation
    await copies.verify(situation, [{ name: 'x', database: null } as SlotFact], new AbortController().signal)
    return log.has('error: hot_standby_feedback is off')
  }
  const slots = { x: { type: 'logical', database: 'app', plugin: 'pgoutput' } }
  const off = [{ value: 'off' }]
  assert.deepEqual(
    [await complains(slots, off), await complains({}, off), await complains(slots, null)],
    [true, false, false],
  )
})
