// What can make a failover slow. Each function returns only when the servers show that it has taken effect.
import { closeSync, mkdirSync, openSync, rmSync, statfsSync } from 'node:fs'
import { join } from 'node:path'
import { type End } from '../../test/chaos/gray-faults.ts'
import type { ConfigDocument, Member } from '../../test/harness/member.ts'
import { asUser, serverUser } from '../../test/harness/server-user.ts'
import { Session } from '../../test/harness/sql.ts'
import { slowly } from './scene.ts'

const CONNECT_LIMIT_MS = 10_000
const QUERY_SECONDS = 600

/** A long query on each standby needs rows that a `VACUUM` has removed. Needs PostgreSQL 13 or later. */
export async function conflictWithVacuum(primary: Member, standbys: readonly Member[]): Promise<End> {
  await primary.sql('CREATE TABLE reported AS SELECT generate_series(1, 1000) AS id')
  const readers: Session[] = []
  for (const standby of standbys) {
    await slowly(`the table on ${standby.name}`, () => standby.sql('SELECT FROM reported'))
    const reader = await Session.open(standby.server, CONNECT_LIMIT_MS)
    readers.push(reader)
    await reader.query('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT FROM reported')
    // The agent or the end of the fault ends this query.
    reader.query(`SELECT pg_sleep(${QUERY_SECONDS})`, [], QUERY_SECONDS * 1000).catch(() => {})
  }
  await primary.sql('DELETE FROM reported WHERE id % 2 = 0')
  await primary.sql('VACUUM reported')
  await Promise.all(standbys.map((standby) => replayWaits(standby, 'RecoveryConflictSnapshot')))
  return () => {
    for (const reader of readers) reader.destroy()
  }
}

/** Makes the replica replay WAL an hour late. Such a replica must not be promoted. */
export async function delayReplay(replica: Member): Promise<void> {
  replica.config['tags'] = { nofailover: true }
  Object.assign(replica.config['postgresql'] as ConfigDocument, { recovery_conf: { recovery_min_apply_delay: '1h' } })
  replica.writeConfig()
  replica.signalAgent('SIGHUP')
  await replayWaits(replica, 'RecoveryApplyDelay')
}

/** Creates files until the file system of the data directory has no free inode. */
export function takeInodes({ dataDir }: Member): End {
  const folder = join(dataDir, '..', 'other')
  asUser(serverUser(), () => {
    mkdirSync(folder)
    for (let i = 0, left = statfsSync(folder).ffree; i < left; i++) closeSync(openSync(join(folder, `${i}`), 'wx'))
  })
  return () => asUser(serverUser(), () => rmSync(folder, { recursive: true }))
}

function replayWaits(standby: Member, event: string): Promise<boolean> {
  const waits = "SELECT FROM pg_stat_activity WHERE backend_type = 'startup' AND wait_event = $1"
  return slowly(`${event} on ${standby.name}`, async () => (await standby.sql(waits, [event])).length > 0)
}
