import { elapsedMs } from '../../cluster/time.ts'
import type { Clock } from '../../ports/clock.ts'
import { type Console, type ConsoleRow, setting } from './console.ts'

/** What has ended by itself so soon needs no help. */
const PATIENCE_MS = 50
const LOOK_MS = 20
/** Those who hang have done so for longer: since before there was a new primary. */
const HUNG_S = 1
/** PgBouncer looks at its time limits three times a second. */
const LIMIT_MS = 5000
const NEVER = new AbortController().signal

/**
 * After a failover: clients whose server connection belongs to the lost primary wait for an answer that never comes, and keep
 * a place in the pool. @returns how many were ended
 * @param spared databases whose servers are not lost
 */
export async function cutConnections(console: Console, clock: Clock, spared: readonly string[]): Promise<number> {
  await clock.sleep(PATIENCE_MS, NEVER)
  const links = new Set((await stale(console, spared)).map(({ link }) => String(link)))
  if (links.size === 0) return 0
  const clients = (await console.ask('SHOW CLIENTS')).filter(({ ptr }) => links.has(String(ptr)))
  // From 1.24 on clients have numbers, and can be ended one by one.
  const ids = clients.flatMap(({ id }) => (id === undefined || id === null ? [] : [Number(id)]))
  for (const id of ids) await console.tell(`KILL_CLIENT ${id}`)
  if (ids.length === 0) await endLongOnes(console, clock, spared)
  return links.size
}

/** Before 1.24 a time limit ends them, for a moment. It would also end those who waited for the new primary, and wait still. */
async function endLongOnes(console: Console, clock: Clock, spared: readonly string[]): Promise<void> {
  const begun = clock.now()
  const isOver = (): boolean => elapsedMs(begun, clock.now()) > LIMIT_MS
  while ((await areWaiting(console)) && !isOver()) await clock.sleep(LOOK_MS, NEVER)
  const settings = await console.ask('SHOW CONFIG')
  const limits = ['query_timeout', 'idle_transaction_timeout']
  for (const limit of limits) await console.tell(`SET ${limit} = '${HUNG_S}'`)
  while ((await stale(console, spared)).length > 0 && !isOver()) await clock.sleep(LOOK_MS, NEVER)
  for (const limit of limits) await console.tell(`SET ${limit} = '${setting(settings, limit) ?? '0'}'`)
}

async function areWaiting(console: Console): Promise<boolean> {
  return (await console.ask('SHOW POOLS')).some((row) => Number(row['cl_waiting']) > 0)
}

/** Connections with a client to a server that the configuration no longer names. */
async function stale(console: Console, spared: readonly string[]): Promise<readonly ConsoleRow[]> {
  const servers = (await console.ask('SHOW SERVERS')).filter(({ database }) => !spared.includes(String(database)))
  return servers.filter(({ close_needed: isOld, link }) => Number(isOld) === 1 && link !== '' && link !== null)
}
