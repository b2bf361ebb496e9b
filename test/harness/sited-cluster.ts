import { CDC_LIMIT_MS, decodingCluster } from './cdc.ts'
import type { Cluster } from './cluster.ts'
import type { ConfigDocument } from './member.ts'
import type { StoreKind } from './store.ts'
import { until } from './wait.ts'

/** One running cluster whose members are named after their sites: `east1` is in `east`. The first one leads. */
export async function sitedCluster(
  store: StoreKind,
  members: Readonly<Record<string, ConfigDocument>>,
  dcs: ConfigDocument = {},
): Promise<Cluster> {
  const cluster = await decodingCluster(store, Object.keys(members), dcs, { wal_receiver_status_interval: '1s' })
  try {
    for (const { name, config } of cluster.members) Object.assign(config, { site: siteOf(name), tags: members[name] })
    await cluster.bootstrap(CDC_LIMIT_MS)
    const [first] = cluster.members
    const leader = await cluster.healthy(CDC_LIMIT_MS)
    // With the embedded Raft several members start at once, so any of them may lead.
    if (first && leader !== first)
      await until(`${first.name} leads`, CDC_LIMIT_MS, async () => {
        await leader.rest('POST', '/switchover', { leader: leader.name, candidate: first.name }, 60_000)
        return (await cluster.healthy(CDC_LIMIT_MS)) === first
      })
    return cluster
  } catch (error) {
    await cluster.destroy()
    throw error
  }
}

export function siteOf(name: string): string {
  return name.replace(/\d+$/, '')
}

/** Waits until the DCS and the primary agree on exactly these synchronous standbys. */
export async function synchronousAre(cluster: Cluster, names: readonly string[]): Promise<void> {
  await until(`the synchronous standbys are [${names.join()}]`, CDC_LIMIT_MS, async () => {
    const leader = await cluster.writable(CDC_LIMIT_MS)
    const key = JSON.parse((await cluster.store.get(cluster.key('sync'))) ?? '{}')
    const rows = await leader.sql(
      "SELECT application_name FROM pg_stat_replication WHERE sync_state IN ('sync', 'quorum') ORDER BY 1",
    )
    const seen = [(key.sync_standby ?? '').split(',').sort().join(), rows.map((row) => row['application_name']).join()]
    if (key.leader !== leader.name || seen.some((one) => one !== names.join())) throw new Error(JSON.stringify(seen))
    return true
  })
}
