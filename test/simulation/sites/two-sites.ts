import { KEYS, viewFromKeys } from '../../../src/cluster/keys/view.ts'
import { type JsonObject, printJson } from '../../../src/cluster/text/json.ts'
import { illness } from '../checks/health.ts'
import { Rng } from '../engine/random.ts'
import { holderOf } from '../faults/fault.ts'
import { swarm } from '../faults/swarm.ts'
import type { PgServer } from '../pg/server.ts'
import type { WalPosition } from '../pg/wal.ts'
import { type Filters, NO_FILTERS, overriding } from '../world/filters.ts'
import type { Host } from '../world/host.ts'
import type { WorldOptions } from '../world/options.ts'
import { World } from '../world/world.ts'

/** Two clusters that share time and a network, but no DCS. The east begins as the primary site, and the west as its standby cluster. */
export class TwoSites {
  readonly east: World
  readonly west: World
  readonly rng: Rng
  /** Where the WAL ended in each data directory that a host has set aside for good. */
  readonly kept = new Map<Host, WalPosition[]>()
  /** Is called just after a host has set its data directory aside. */
  onSetAside: (host: Host) => void = () => {}
  /** While this is true, a primary in each site is not a violation, because the returning site could not learn that its partner was promoted. */
  mayBothWrite = false

  constructor(seed: string, traceLines = 0, journal: Filters['journal'] = (same) => same) {
    this.rng = new Rng(`two sites/${seed}`)
    const names = (site: string): string[] => [1, 2, 3].slice(0, this.rng.pick([1, 2, 3, 3])).map((n) => site + n)
    const [east, west] = [names('east'), names('west')]
    const options = (members: readonly string[], others: readonly string[]): WorldOptions => {
      const own = `${seed}/${members[0]}`
      const drawn = swarm(new Rng(`site/${own}`), own, { traceLines, pardoned: new Set(), store: null }).options
      const { standby_cluster: _, synchronous_mode_strict: __, ...settings } = drawn.dynamicConfig
      const partner = { host: others.join(','), port: 5432 }
      const dynamicConfig = {
        ...settings,
        maximum_lag_on_failover: 1_048_576,
        partner_site: partner,
        ...(members === west && { standby_cluster: partner }),
      }
      // With these settings, every member recovers without a DBA.
      const removal = { removeOnRewindFailure: true, removeOnDivergedTimelines: true }
      return { ...drawn, members, dynamicConfig, removal, tags: {}, standby: false, hasPartner: true, rowBytes: 200 }
    }
    this.east = new World(options(east, west), { ...this.#filters(), journal })
    this.west = new World(options(west, east), { ...this.#filters(), journal }, this.east)
    for (const server of this.east.around.servers.values()) server.onChange(() => this.#checkWriters())
  }

  partnerOf(site: World): World {
    return site === this.east ? this.west : this.east
  }

  /**
   * Describes why the sites are not healthy. `null`: `primarySite` has the primary, and the other site is a standby cluster whose members all stream.
   */
  illness(primarySite: World): string | null {
    const standbySite = this.partnerOf(primarySite)
    const leader = holderOf(standbySite)
    const [primary] = primarySite.singleWriter.writers()
    const stray = hostsOf(standbySite).find((host) => {
      const link = host.server.postmaster?.receiver.link
      return (
        !host.agent ||
        link?.state !== 'streaming' ||
        link.upstream.server !== (host === leader ? primary : leader?.server)
      )
    })
    return illness(primarySite) ?? (stray ? `${stray.name} of the standby site does not stream from its source` : null)
  }

  close(): void {
    for (const site of [this.east, this.west]) site.close()
  }

  #checkWriters(): void {
    const writers = [this.east, this.west].flatMap((site) => site.singleWriter.writers().slice(0, 1))
    if (writers.length < 2 || this.mayBothWrite) return
    this.east.violations.report('one writable primary', `${writers.map(({ host }) => host).join(' and ')} take writes`)
  }

  #filters(): Filters {
    return {
      ...NO_FILTERS,
      postgres: (ports, host) => ({
        ...ports,
        copies: overriding(ports.copies, {
          setOldDataAside: async (fate) => {
            const position = host.server.files?.position
            await ports.copies.setOldDataAside(fate)
            if (fate !== 'kept' || !position || host.server.files) return
            this.kept.set(host, [...(this.kept.get(host) ?? []), position])
            this.onSetAside(host)
          },
        }),
      }),
    }
  }
}

export function hostsOf(site: World): readonly Host[] {
  return [...site.hosts.values()]
}

export function serversOf(site: World): readonly PgServer[] {
  return hostsOf(site).map(({ server }) => server)
}

/** Does what `matriarchctl edit-config` does. */
export function editConfig(site: World, edit: (document: JsonObject) => JsonObject): void {
  const { tree } = site.store
  tree.put(KEYS.config, printJson(edit(viewFromKeys(tree.keys).config?.document ?? {})), null, null)
}

export function without(key: string): (document: JsonObject) => JsonObject {
  return (document) => Object.fromEntries(Object.entries(document).filter(([name]) => name !== key))
}
