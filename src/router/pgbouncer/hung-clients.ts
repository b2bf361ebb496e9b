// PgBouncer keeps the connections to a lost server that are in use, and their clients hang. This file ends them through the
// admin console: with KILL_CLIENT, or before PgBouncer 1.24 with temporary timeouts.

import { lookup } from 'node:dns/promises'
import { quoteIdentifier } from '../../cluster/text/sql.ts'
import type { Clock } from '../../ports/clock.ts'
import { pollUntil } from '../../ports/clock.ts'
import { type Reader } from '../core/readers.ts'
import { isServerFrozen, refusesConnections } from '../members/probe.ts'
import { type Console, type ConsoleRow, setting } from './console.ts'

/** Connections get this long to end by themselves before they are killed. */
const GRACE_MS = 50
const POLL_MS = 20
/**
 * The temporary `query_timeout` and `idle_transaction_timeout`. They end the hung clients, which have waited since before there was a new
 * primary.
 */
const HUNG_S = 1
/**
 * How long the router waits for healthy queued clients to be served before it sets the temporary timeouts (`HUNG_S`). Otherwise those timeouts could
 * also end a client that has been queued for half a second or more.
 */
const SERVE_MS = 1000
/** PgBouncer checks its timeouts three times a second, so this is ample time for them to fire. */
const LIMIT_MS = 5000
const CONNECT_MS = 2000
const NEVER_ABORTED = new AbortController().signal

type ServerFilter = (server: ConsoleRow) => boolean

/**
 * Disconnects the clients whose server connection leads to the lost primary. They would wait for an answer that never comes, and keep a
 * place in the pool.
 * @param isLost picks the rows of SHOW SERVERS that are concerned
 * @returns how many clients were disconnected
 */
export async function disconnectHungClients(console: Console, clock: Clock, isLost: ServerFilter): Promise<number> {
  const found = (await outdatedConnections(console, isLost)).length
  if (found === 0) return 0
  // From PgBouncer 1.24 on, clients have IDs and can be killed one by one.
  if ((await console.ask('SHOW CLIENTS')).some(({ id }) => id === undefined || id === null)) {
    await endByTimeouts(console, clock, isLost, found)
    return found
  }
  await clock.sleep(GRACE_MS, NEVER_ABORTED)
  // In SHOW SERVERS, `link` is the `ptr` of the client that uses the connection.
  const links = new Set((await outdatedConnections(console, isLost)).map(({ link }) => String(link)))
  for (const { id, ptr } of await console.ask('SHOW CLIENTS'))
    if (links.has(String(ptr))) await console.tryCommand(`KILL_CLIENT ${Number(id)}`)
  return links.size
}

/**
 * Disconnects the clients that wait for a replica which no longer answers, because they would keep their places in the pool.
 * @param isForReaders only these databases are touched
 * @returns how many clients waited for that replica
 */
export async function disconnectReplicaClients(
  console: Console,
  { host, port }: Reader,
  isForReaders: (database: string) => boolean,
): Promise<number> {
  const addresses = (await lookup(host, { all: true })).map(({ address }) => address)
  const servers = (await console.ask('SHOW SERVERS')).filter(
    (row) => addresses.includes(String(row['addr'])) && Number(row['port']) === port,
  )
  const links = new Set(servers.filter(({ database }) => isForReaders(String(database))).map(({ link }) => link))
  const clients = (await console.ask('SHOW CLIENTS')).filter(({ ptr }) => links.has(ptr))
  const databases = new Set<string>()
  for (const { id, database } of clients) {
    if (id === undefined || id === null) databases.add(quoteIdentifier(String(database)))
    else await console.tryCommand(`KILL_CLIENT ${Number(id)}`)
  }
  // Before PgBouncer 1.24 only a whole database can be disconnected, and KILL leaves it paused.
  for (const database of databases) {
    try {
      await console.ask(`KILL ${database}`)
    } finally {
      await console.tryCommand(`RESUME ${database}`)
    }
  }
  return clients.length
}

/**
 * Finds the former servers that still have clients and give no sign of life. PgBouncer's flag `close_needed` does not prove that a server is
 * lost, because a RELOAD can set it on every TLS connection.
 */
export async function deadServers(console: Console, clock: Clock): Promise<ServerFilter> {
  const addressOf = ({ addr, port }: ConsoleRow): string => `${String(addr)} ${String(port)}`
  const rows = await outdatedConnections(console, ({ addr }) => addr !== 'unix')
  const dead = await Promise.all(
    [...new Map(rows.map((row) => [addressOf(row), row]))].map(async ([address, { addr, port }]) => {
      const server = { host: String(addr), port: Number(port) }
      const isDead =
        (await refusesConnections(server, clock, NEVER_ABORTED, CONNECT_MS)) || (await isServerFrozen(server, clock))
      return isDead ? address : null
    }),
  )
  return (row) => dead.includes(addressOf(row))
}

/**
 * Before PgBouncer 1.24, a temporary timeout ends the hung clients. It would also end clients that are still queued for the new primary, so those
 * are served first. It still ends any other query older than `HUNG_S`. The hung clients fail somewhat later than they would on a direct connection.
 */
async function endByTimeouts(console: Console, clock: Clock, isLost: ServerFilter, count: number): Promise<void> {
  const waitWhile = (holds: () => Promise<boolean>, limitMs: number): Promise<unknown> =>
    pollUntil(clock, { everyMs: POLL_MS, limitMs, signal: NEVER_ABORTED }, async () => !(await holds()))
  const settings = await console.ask('SHOW CONFIG')
  const changed: string[] = []
  const set = (key: string, value: number): Promise<unknown> => {
    changed.push(key)
    return console.tryCommand(`SET ${key} = '${value}'`)
  }
  try {
    // The hung connections may fill the pool, so it is enlarged. A size of 1 is left alone: the router has set it for a PAUSE, and it must not be
    // restored afterwards.
    const poolSize = Number(setting(settings, 'default_pool_size'))
    if (poolSize > 1) await set('default_pool_size', poolSize + count)
    await waitWhile(() => hasLongWait(console), SERVE_MS)
    for (const limit of ['query_timeout', 'idle_transaction_timeout']) await set(limit, HUNG_S)
    await waitWhile(async () => (await outdatedConnections(console, isLost)).length > 0, LIMIT_MS)
  } finally {
    for (const key of changed) await console.tryCommand(`SET ${key} = '${setting(settings, key) ?? '0'}'`)
  }
}

/** Whether a client has been queued for so long that the temporary timeouts could end it. */
async function hasLongWait(console: Console): Promise<boolean> {
  const waitedS = (row: ConsoleRow): number => Number(row['maxwait']) + Number(row['maxwait_us'] ?? 0) / 1e6
  return (await console.ask('SHOW POOLS')).some((row) => Number(row['cl_waiting']) > 0 && waitedS(row) >= HUNG_S / 2)
}

/** Lists the server connections that serve a client, but lead to a server that the configuration no longer names. */
async function outdatedConnections(console: Console, isLost: ServerFilter): Promise<readonly ConsoleRow[]> {
  const servers = (await console.ask('SHOW SERVERS')).filter(isLost)
  return servers.filter(({ close_needed, link }) => Number(close_needed) === 1 && link !== '' && link !== null)
}
