/**
 * A swap is a planned exchange of roles between a primary cluster and its standby cluster. The two share no lock, and the standby cluster must not be
 * promoted before it has all WAL of the other. So the demoted primary publishes its shutdown checkpoint in `cluster_swap`, and a member of the other
 * cluster is promoted only if its WAL goes beyond that position.
 */
import { parseClusterSwap, withClusterSwap } from '../../cluster/keys/cluster-swap.ts'
import { lockOwner } from '../../cluster/keys/view.ts'
import { type Lsn, printLsn } from '../../cluster/wal/lsn.ts'
import { isLeader } from '../lease/lease.ts'
import { observeServer, type ServerScope, walPosition } from '../local-server.ts'
import { type Cycle, withDcsBudget } from '../world.ts'

/**
 * Publishes where the WAL of the demoted cluster ends, which allows the promotion of the other cluster. Only the lock holder may do so: if
 * this primary has lost the lock, its successor may have acknowledged more commits.
 * @returns whether nothing is left to publish
 */
export async function publishShutdownForSwap(
  c: Pick<Cycle, 'name' | 'settings' | 'memory' | 'clock' | 'signal' | 'dcs' | 'dataDirectory' | 'log'>,
  lsn: Lsn,
): Promise<boolean> {
  const { dcs, log, name } = c
  const timeline = (await c.dataDirectory.controlData(c.signal))?.checkpointTimeline ?? null
  const read = await withDcsBudget(c, (budget) => dcs.load(budget))
  if (read.kind !== 'done' || timeline === null) return false
  const { config } = read.value
  const swap = parseClusterSwap(config?.document['cluster_swap'])
  if (!config || swap?.phase !== 'demoted' || swap.id !== c.settings.clusterSwap?.id || swap.shutdown) return true
  if (lockOwner(read.value) !== name || !isLeader(c)) return false
  const document = withClusterSwap(config.document, { ...swap, leader: name, shutdown: { lsn, timeline } })
  const written = await withDcsBudget(c, (budget) => dcs.writeConfig(document, config.version, budget))
  if (written.kind === 'done')
    log.info(`Published the shutdown checkpoint at ${printLsn(lsn)} for the swap with ${swap.peer}`)
  else log.warning(`Failed to publish the shutdown checkpoint for the swap with ${swap.peer}: ${written.reason}`)
  return written.kind === 'done'
}

/**
 * In a swap, the promotion was ordered for a standby leader that had received the shutdown checkpoint of the demoted cluster, but the lock
 * may have moved to another member since.
 * @returns why this member must not be promoted; `null`: it may
 */
export async function swapObjectionToPromotion(c: ServerScope & Pick<Cycle, 'settings'>): Promise<string | null> {
  const swap = c.settings.clusterSwap
  if (swap?.phase !== 'promoted' || !swap.shutdown) return null
  const seen = await observeServer(c)
  if (seen && walPosition(seen) > swap.shutdown.lsn) return null
  return `this member lacks the shutdown checkpoint of ${swap.peer} at ${printLsn(swap.shutdown.lsn)}; start the member that has it, or accept the loss by removing cluster_swap with edit-config`
}
