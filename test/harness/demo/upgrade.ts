import type { Cluster } from '../cluster.ts'
import { CountingClients } from '../counting-clients.ts'
import { Pooler } from '../pooler.ts'
import { query } from '../sql.ts'
import type { NewVersion } from '../upgrade/new-version.ts'
import { ROUTER_LOGIN } from './herd.ts'
import { chapter, command, good, quote, say } from './screen.ts'
import { counting, tellAccount } from './unnoticed.ts'

const LIMIT_MS = 120_000

/** An application works while it moves to a new major version, and back. @returns whether it saw no error */
export async function upgradeAndBack(cluster: Cluster, newer: NewVersion): Promise<boolean> {
  chapter('Two PostgreSQL servers, one etcd, a PgBouncer, and an application of four clients')
  say(`  Everything runs on this machine, below ${cluster.folder}`)
  await cluster.bootstrap(LIMIT_MS)
  const pooler = await Pooler.start(cluster, { credentials: ROUTER_LOGIN })
  const clients = await CountingClients.start(pooler.address, ['keep', 'keep', 'new', 'tx'])
  const tell = async (): Promise<void> => {
    await counting(clients, 1500)
    const [row] = await query(pooler.address, "SELECT split_part(current_setting('server_version'), ' ', 1) AS version")
    good(
      `on PostgreSQL ${String(row?.['version'])}: ${clients.committed.length} transactions so far, ${clients.errors.length} errors`,
    )
  }
  try {
    await tell()
    chapter('A cluster of the new version is made beside it, and follows')
    for (const action of ['prepare', 'member']) command(`matriarchctl upgrade ${action} ${cluster.scope} ...`)
    await whileCounting(clients, newer.follow())
    for (const [action, title] of [
      ['switch', 'The application moves to the new version'],
      ['back', 'And back, with all that it has written there'],
    ] as const) {
      chapter(title)
      command(`matriarchctl upgrade ${action} ${cluster.scope}`)
      const { code, stdout, stderr } = await whileCounting(clients, newer.upgrade(action))
      if (code !== 0) throw new Error(`the command ended with code ${code}: ${stdout}${stderr}`)
      quote(stdout)
      await tell()
    }
    await clients.stop()
    return tellAccount(clients, await clients.lost())
  } finally {
    await Promise.all([clients.stop(), pooler.stop()])
  }
}

async function whileCounting<T>(clients: CountingClients, work: Promise<T>): Promise<T> {
  const ended = new AbortController()
  const [result] = await Promise.all([
    work.finally(() => ended.abort()),
    counting(clients, Number.POSITIVE_INFINITY, ended.signal),
  ])
  return result
}
