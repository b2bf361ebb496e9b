import { NameSet } from '../../cluster/name-set.ts'
import type { WalEnd } from '../../cluster/wal/wal-end.ts'
import { isQuorumMode } from '../leadership/facts/sync-mode.ts'
import { observeServer, walPosition } from '../local-server.ts'
import { isSyncKeyStored, writeSync } from './key.ts'
import { readNames, willCommitsWait } from './names.ts'
import { standbySamples } from './observe.ts'
import { planHandover } from './plan.ts'
import type { SyncScope } from './scope.ts'

/**
 * A leader that gives up its promotion needs a successor, and with synchronous replication only a standby in the `sync` key may take over. But a
 * server in recovery has only cascading standbys, which PostgreSQL never calls synchronous, so the key may name none. This writes those standbys into
 * the key that have all of this server's WAL, provided that any later commit would wait for them.
 * @param end the end of this server's WAL, which after a restart may lie beyond what it has replayed
 */
export async function nameCaughtUpStandbys(c: SyncScope, end: WalEnd): Promise<void> {
  const seen = await observeServer(c)
  if (!seen?.inRecovery || !willCommitsWait(c, seen)) return
  const required = Math.max(end, walPosition(seen))
  const caughtUp = standbySamples(c, seen).flatMap(({ name, lsn }) => (lsn >= required ? name : []))
  const key = planHandover(
    { isQuorum: isQuorumMode(c) },
    readNames(c, seen.synchronousStandbyNames),
    new NameSet(caughtUp),
  )
  if (key && !isSyncKeyStored(c, key)) await writeSync(c, c.name, key.voters, key.quorum)
}
