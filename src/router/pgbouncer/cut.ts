import type { Clock } from '../../ports/clock.ts'
import { pollUntil } from '../../ports/clock.ts'
import { type Console, type ConsoleRow, setting } from './console.ts'

/** What has ended by itself so soon needs no help. */
const PATIENCE_MS = 50
const POLL_MS = 20
/** Those who hang have done so for longer: since before there was a new primary. */
const HUNG_S = 1
/** A client that has waited for half of that might reach the time limit too. It gets so long to be served first. */
const SERVE_MS = 1000
/** PgBouncer looks at its time limits three times a second. */
const LIMIT_MS = 5000
const NEVER = new AbortController().signal

/**
 * After a failover: clients whose server connection belongs to the lost primary wait for an answer that never comes, and keep
 * a place in the pool. @returns how many were ended
 * @param spared databases whose servers are not lost
 */
export async function cutConnections(console: Console, clock: Clock, spared: readonly string[]): Promise<number> {
  const found = (await stale(console, spared)).length
  if (found === 0) return 0
  // From 1.24 on clients have numbers, and can be ended one by one.
  if ((await console.ask('SHOW CLIENTS')).some(({ id }) => id === undefined || id === null)) {
    await endLongOnes(console, clock, spared, found)
    return found
  }
  await clock.sleep(PATIENCE_MS, NEVER)
  const links = new Set((await stale(console, spared)).map(({ link }) => String(link)))
  for (const { id, ptr } of await console.ask('SHOW CLIENTS'))
    if (links.has(String(ptr))) await console.tell(`KILL_CLIENT ${Number(id)}`)
  return links.size
}

/** Before 1.24 a time limit ends them, for a moment. It would also end those who waited for the new primary, and wait still. */
async function endLongOnes(console: Console, clock: Clock, spared: readonly string[], count: number): Promise<void> {
  const waitWhile = (holds: () => Promise<boolean>, limitMs: number): Promise<unknown> =>
    pollUntil(clock, { everyMs: POLL_MS, limitMs, signal: NEVER }, async () => !(await holds()))
  const settings = await console.ask('SHOW CONFIG')
  const changed: string[] = []
  const set = (key: string, value: number): Promise<unknown> => {
    changed.push(key)
    return console.tell(`SET ${key} = '${value}'`)
  }
  try {
    // The hung connections may fill the pool. A size of 1 is that of a pause, and must not be what is put back.
    const poolSize = Number(setting(settings, 'default_pool_size'))
    if (poolSize > 1) await set('default_pool_size', poolSize + count)
    await waitWhile(() => hasLongWait(console), SERVE_MS)
    for (const limit of ['query_timeout', 'idle_transaction_timeout']) await set(limit, HUNG_S)
    await waitWhile(async () => (await stale(console, spared)).length > 0, LIMIT_MS)
  } finally {
    for (const key of changed) await console.tell(`SET ${key} = '${setting(settings, key) ?? '0'}'`)
  }
}

async function hasLongWait(console: Console): Promise<boolean> {
  const waitedS = (row: ConsoleRow): number => Number(row['maxwait']) + Number(row['maxwait_us'] ?? 0) / 1e6
  return (await console.ask('SHOW POOLS')).some((row) => Number(row['cl_waiting']) > 0 && waitedS(row) >= HUNG_S / 2)
}

/** Connections with a client to a server that the configuration no longer names. */
async function stale(console: Console, spared: readonly string[]): Promise<readonly ConsoleRow[]> {
  const servers = (await console.ask('SHOW SERVERS')).filter(({ database }) => !spared.includes(String(database)))
  return servers.filter(({ close_needed: isOld, link }) => Number(isOld) === 1 && link !== '' && link !== null)
}
