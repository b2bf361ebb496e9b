import type { ClusterView } from '../../../src/cluster/keys/view.ts'
import type { PeerLeasePorts } from '../../../src/ha/fast-failover/context.ts'
import type { World as CorePorts } from '../../../src/ha/world.ts'
import type { Clock } from '../../../src/ports/clock.ts'
import type { Dcs } from '../../../src/ports/dcs.ts'
import type { Journal } from '../../../src/ports/journal.ts'
import type { PeerStatus, Peers } from '../../../src/ports/peers.ts'
import type { PostgresPorts } from '../../../src/ports/postgres.ts'
import type { Host } from './host.ts'

/**
 * Filters wrap the ports of the agent under test. A scenario uses them to disable a safeguard by hiding its input, or to falsify an answer at a
 * chosen moment, without changing the agent's code.
 */
export interface Filters {
  clock(clock: Clock, host: Host): Clock
  dcs(dcs: Dcs, host: Host): Dcs
  postgres(ports: PostgresPorts, host: Host): PostgresPorts
  peers(peers: Peers, host: Host): Peers
  journal(journal: Journal, host: Host): Journal
  /** Wraps all ports of the HA core at once, and then those of fast failover. It applies after the other filters. */
  ports<T extends CorePorts | PeerLeasePorts>(ports: T, host: Host): T
}

export const NO_FILTERS: Filters = {
  clock: (clock) => clock,
  dcs: (dcs) => dcs,
  postgres: (ports) => ports,
  peers: (peers) => peers,
  journal: (journal) => journal,
  ports: (ports) => ports,
}

/** Changes the view that members read from the DCS. */
export function misreading(change: (view: ClusterView, host: Host) => ClusterView): Partial<Filters> {
  return {
    dcs: (dcs, host) =>
      overriding(dcs, {
        load: async (budget) => {
          const outcome = await dcs.load(budget)
          return outcome.kind === 'done' ? { ...outcome, value: change(outcome.value, host) } : outcome
        },
      }),
  }
}

/** Changes the status answers that members get from each other. */
export function mishearing(change: (answer: PeerStatus, host: Host) => PeerStatus): Partial<Filters> {
  return {
    peers: (peers, host) =>
      overriding(peers, {
        statuses: async (members, budget) =>
          (await peers.statuses(members, budget)).map((answer) => change(answer, host)),
      }),
  }
}

/** Replaces the named methods of a port, and passes all other calls through. */
export function overriding<T extends object>(port: T, changed: Partial<T>): T {
  return new Proxy(port, {
    get: (target, key) => {
      if (key in changed) return changed[key as keyof T]
      const value: unknown = Reflect.get(target, key)
      return typeof value === 'function' ? value.bind(target) : value
    },
  })
}
