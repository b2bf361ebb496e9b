import { isDeepStrictEqual } from 'node:util'
import type { Member } from '../../test/harness/member.ts'
import { query } from '../../test/harness/sql.ts'
import type { NewerPostgres } from '../../test/harness/upgrade/installation.ts'
import { UpgradeScene } from '../../test/harness/upgrade/scene.ts'
import { until } from '../../test/harness/wait.ts'
import { destroyOnInterrupt } from '../interrupt.ts'
import { quantile } from '../switchovers/account.ts'
import { fill, startPgbench, sumsOf } from './pgbench.ts'
import { findChangedValue } from './verify.ts'

interface Waits {
  readonly what: string
  /** How long clients were held, as `matriarchctl` reports it. */
  readonly held: string
  /** The longest transaction of any client, in each move. */
  readonly longest: string
}

export interface Account extends Waits {
  readonly transactions: number
  readonly errors: readonly string[]
  /** The number of acknowledged transactions that are missing. */
  readonly missing: number
  readonly areSumsEqual: boolean
}

const LIMIT_MS = 300_000
const CATCH_UP_MS = 60_000
const MEGABYTES_PER_SCALE = 14.9
const CALLED_OFF_MAX = 20

/** @param tables the number of tables beside those of pgbench; each has a sequence, and gets a row before each move */
export function toAndFro(newer: NewerPostgres, moves: number, tables: number): Promise<Account> {
  const forEachTable = (statement: string): string =>
    `DO $$ BEGIN FOR i IN 1..${tables} LOOP EXECUTE format('${statement}', i); IF i % 100 = 0 THEN COMMIT; END IF; END LOOP; END $$`
  return underLoad(newer, 4, async (scene, leader) => {
    await query(leader.server, forEachTable('CREATE TABLE more_%s (id serial PRIMARY KEY, value int)'), [], LIMIT_MS)
    await scene.newer.follow()
    const [held, longest]: [number[], number[]] = [[], []]
    let calledOff = 0
    while (held.length < moves) {
      await query(scene.pooler.address, forEachTable('INSERT INTO more_%s DEFAULT VALUES'), [], LIMIT_MS)
      scene.clients.newRound()
      const { stdout, stderr } = await scene.newer.upgrade(held.length % 2 === 0 ? 'switch' : 'back')
      process.stderr.write(`${held.length + 1}: ${stdout}${stderr}`)
      await scene.clients.goOn(LIMIT_MS)
      longest.push(scene.clients.longestMs())
      const waited = /waited for (\d+) ms/.exec(stdout)
      if (waited) held.push(Number(waited[1]))
      else calledOff += 1
      if (calledOff > CALLED_OFF_MAX) throw new Error('clients do not move')
    }
    return {
      what: `${tables > 0 ? `${tables} tables, ` : ''}${moves} moves, ${calledOff} called off`,
      held: spread(held),
      longest: spread(longest),
    }
  })
}

export function verifyRows(newer: NewerPostgres, rows: number): Promise<Account> {
  return underLoad(newer, 1, async (scene, leader) => {
    const seconds = await findChangedValue(scene, leader, rows)
    const longest = String(Math.ceil(scene.clients.longestMs()))
    return { what: `verify finds 1 of ${rows} rows in ${seconds.toFixed(1)} s`, held: '', longest }
  })
}

export function inPlace(newer: NewerPostgres, megabytes: number): Promise<Account> {
  return underLoad(newer, Math.ceil(megabytes / MEGABYTES_PER_SCALE), async (scene, leader) => {
    const [row] = await leader.sql('SELECT pg_size_pretty(pg_database_size(current_database())) AS size')
    scene.clients.newRound()
    const { code, stdout, stderr } = await scene.newer.inPlace()
    if (code !== 0) throw new Error(`${stdout}${stderr}`)
    await scene.clients.goOn(LIMIT_MS)
    const longest = String(Math.ceil(scene.clients.longestMs()))
    await scene.newer.upgrade('finish', '--force')
    await scene.cluster.healthy(LIMIT_MS)
    return { what: `in place, ${String(row?.['size'])}`, held: '', longest }
  })
}

/** Runs `work` under pgbench, and then checks that pgbench's balances add up to the same sums on every server of both clusters. */
async function underLoad(
  newer: NewerPostgres,
  scale: number,
  work: (scene: UpgradeScene, leader: Member) => Promise<Waits>,
): Promise<Account> {
  const scene = await UpgradeScene.start(
    { checkout: process.cwd(), members: ['db1', 'db2'], store: 'etcd3', parameters: { fsync: 'on' } },
    newer,
    destroyOnInterrupt,
  )
  const { cluster, clients, pooler } = scene
  try {
    const leader = await cluster.healthy(LIMIT_MS)
    await fill(newer.binDir, leader.server, scale)
    const stop = startPgbench(newer.binDir, pooler.address)
    const waits = await work(scene, leader).finally(() => void stop())
    const pgbench = await stop()
    await clients.stop()
    const found = await sumsOf(pooler.address)
    const areAlike = await until('all servers have the same sums', CATCH_UP_MS, async () => {
      const all = await Promise.all([...cluster.members, ...scene.newer.members].map(({ server }) => sumsOf(server)))
      return all.every((one) => isDeepStrictEqual(one, found))
    }).catch(() => false)
    return {
      ...waits,
      transactions: pgbench.transactions + clients.committed.length,
      errors: [...pgbench.errors, ...clients.errors],
      missing: (await clients.lost()).length + Math.max(0, pgbench.transactions - found.transactions),
      areSumsEqual: areAlike && new Set(found.sums).size === 1,
    }
  } finally {
    await scene.destroy()
  }
}

function spread(values: readonly number[]): string {
  return [0.5, 0.99, 1].map((part) => Math.ceil(quantile(values, part))).join(' / ')
}
