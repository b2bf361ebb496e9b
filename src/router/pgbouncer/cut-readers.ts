import { lookup } from 'node:dns/promises'
import { quoteIdentifier } from '../../cluster/text/sql.ts'
import type { Reader } from '../core/readers.ts'
import type { Console } from './console.ts'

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
