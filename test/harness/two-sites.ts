import { Cluster } from './cluster.ts'
import { type CtlResult, ctl } from './ctl.ts'
import type { ConfigDocument, Member, Timing } from './member.ts'
import type { StoreKind } from './store.ts'
import { until } from './wait.ts'
import type { WrittenCluster } from './writer.ts'

export interface TwoSitesOptions {
  readonly checkout: string
  readonly timing: Timing
  readonly store?: StoreKind
  /** Dynamic configuration of both clusters. */
  readonly dcs?: ConfigDocument
  /** Called with each cluster before it starts, so that the caller can destroy it whatever happens. */
  readonly created: (cluster: Cluster) => void
}

export const REMOTE_SLOT = 'other_site'
const HEAL_MS = 90_000

/** A primary cluster and its standby cluster, each with two members and a DCS of its own. */
export class TwoSites implements WrittenCluster {
  readonly east: Cluster
  readonly west: Cluster

  private constructor(east: Cluster, west: Cluster) {
    this.east = east
    this.west = west
  }

  static async start({ created, dcs, ...options }: TwoSitesOptions): Promise<TwoSites> {
    const create = async (scope: string, more: ConfigDocument): Promise<Cluster> => {
      const members = [`${scope}1`, `${scope}2`]
      const cluster = await Cluster.create({
        ...options,
        scope,
        members,
        purpose: scope,
        agentEnv: { PATRONI_SITE: scope },
        dcs: { ...dcs, ...more },
      })
      created(cluster)
      return cluster
    }
    const east = await create('east', { slots: { [REMOTE_SLOT]: { type: 'physical' } } })
    await east.bootstrap(HEAL_MS)
    const host = east.members.map(() => '127.0.0.1').join(',')
    const port = east.members.map(({ pgPort }) => pgPort).join(',')
    const west = await create('west', { standby_cluster: { host, port, primary_slot_name: REMOTE_SLOT } })
    for (const member of west.members) await member.start()
    const sites = new TwoSites(east, west)
    await sites.healthy(HEAL_MS)
    return sites
  }

  get members(): readonly Member[] {
    return [...this.east.members, ...this.west.members]
  }

  get ended(): AbortSignal {
    return this.east.ended
  }

  peerOf(cluster: Cluster): Cluster {
    return cluster === this.east ? this.west : this.east
  }

  /** One writable server, a leader in each cluster, and every other running member streams. @returns the primary */
  healthy(limitMs: number): Promise<Member> {
    return until('one primary, and all other members of both sites stream', limitMs, async () => {
      const running = this.members.filter(({ isRunning }) => isRunning)
      const query =
        "SELECT NOT pg_is_in_recovery() AS writable, EXISTS (SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming') AS streams"
      const rows = await Promise.all(running.map(async (member) => (await member.sql(query))[0]))
      const leads = await Promise.all(
        running.map(async (member) => (await member.rest('GET', '/leader'))?.status === 200),
      )
      const [primary, second] = running.filter((_, i) => rows[i]?.['writable'])
      const isWhole = rows.every((row) => row?.['writable'] || row?.['streams']) && leads.filter(Boolean).length === 2
      return isWhole && !second && primary
    })
  }

  /** The arguments of `matriarchctl`, run with the configuration of the other cluster, that make `to` the primary cluster. */
  swapArguments(to: Cluster): readonly string[] {
    return ['swap-clusters', '--to-config', to.members[0]?.configFile ?? '', '--force']
  }

  swap(to: Cluster, ...more: readonly string[]): Promise<CtlResult> {
    return ctl(this.peerOf(to), [...this.swapArguments(to), ...more], { limitMs: 120_000 })
  }
}
