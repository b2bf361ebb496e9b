import { Cluster, type ClusterOptions } from '../cluster.ts'
import { CountingClients } from '../counting-clients.ts'
import type { Member } from '../member.ts'
import { Pooler } from '../pooler.ts'
import { until } from '../wait.ts'
import type { NewerPostgres } from './installation.ts'
import { NewVersion } from './new-version.ts'

const LIMIT_MS = 180_000
const LOG_LINES = 25
const PARAMETERS = { wal_level: 'logical', wal_log_hints: 'on', shared_buffers: '16MB' }

/** The cluster `orders` before its upgrade, with a pooler and clients that record their commits. */
export class UpgradeScene {
  readonly cluster: Cluster
  readonly pooler: Pooler
  readonly clients: CountingClients
  readonly newer: NewVersion

  private constructor(cluster: Cluster, pooler: Pooler, clients: CountingClients, { binDir, major }: NewerPostgres) {
    this.cluster = cluster
    this.pooler = pooler
    this.clients = clients
    this.newer = new NewVersion(cluster, binDir, major)
  }

  static async start(
    options: Pick<ClusterOptions, 'checkout' | 'members' | 'dcs' | 'store' | 'parameters' | 'layout'>,
    newer: NewerPostgres,
    onCreated?: (cluster: Cluster) => void,
  ): Promise<UpgradeScene> {
    const cluster = await Cluster.create({
      ...options,
      scope: 'orders',
      timing: { ttl: 20, loopWait: 1, retryTimeout: 8 },
      purpose: 'upgrade',
      dcs: { postgresql: { use_pg_rewind: true, parameters: PARAMETERS }, ...options.dcs },
    })
    onCreated?.(cluster)
    let pooler: Pooler | undefined
    try {
      await cluster.bootstrap(LIMIT_MS)
      await readyForUpgrade(cluster)
      pooler = await Pooler.start(cluster, { holdLimitSeconds: 100 })
      const clients = await CountingClients.start(pooler.address, ['keep', 'keep', 'new', 'tx'], {
        perSecond: 40,
        limitMs: LIMIT_MS,
      })
      return new UpgradeScene(cluster, pooler, clients, newer)
    } catch (error) {
      const logs = cluster.logTails(LOG_LINES)
      await pooler?.stop()
      await cluster.destroy()
      throw new Error(`${String(error)}\n${logs}`, { cause: error })
    }
  }

  async destroy(): Promise<void> {
    await Promise.all([this.clients.stop(), this.pooler.stop()])
    await this.newer.destroy()
    await this.cluster.destroy()
  }
}

/**
 * Waits until the DCS shows the replicas as streaming. `upgrade in-place` goes by the DCS, which lags by a cycle.
 * @returns the leader
 */
export async function readyForUpgrade(cluster: Cluster): Promise<Member> {
  const leader = await cluster.healthy(LIMIT_MS)
  await until('the store says that the replicas stream', LIMIT_MS, async () => {
    const streaming = (await cluster.rows()).filter(({ state }) => state === 'streaming')
    return streaming.length === cluster.members.length - 1
  })
  return leader
}
