import type { Peers } from '../../../src/ports/peers.ts'
import type { Scenario } from '../scenario.ts'
import type { Filters } from '../world/filters.ts'
import { misreading, overriding } from '../world/filters.ts'

/** An agent with these peers never learns the status of the other members. */
export function deaf(peers: Peers): Peers {
  return overriding(peers, {
    statuses: (members) => Promise.resolve(members.map(({ name }) => ({ kind: 'unreachable', name }) as const)),
  })
}

/** No agent ever learns from another member's server whether that server is a primary. */
export const MUTE_SERVERS: Partial<Filters> = {
  postgres: (ports) => ({
    ...ports,
    recovery: overriding(ports.recovery, {
      roleOf: async () => 'not-running',
      roleAfterPause: async () => 'not-running',
    }),
  }),
}

/** No agent ever learns the status of the others, from their agents or their servers. This removes every safeguard that asks them. */
export const DEAF_MEMBERS: Partial<Filters> = { peers: deaf, ...MUTE_SERVERS }

export const SHUTDOWN_POSITION: Scenario['guard'] = {
  name: 'the status key says where the primary was shut down',
  out: {
    filters: misreading((view) => {
      const { shutdownLsn: _, ...status } = view.status
      return { ...view, status }
    }),
  },
}

/** Without this guard, a stale view of the DCS may decide an election. */
export const ELECTION_AS_READ: Scenario['guard'] = {
  name: 'the lock is taken only while the store has what decided the election',
  out: { filters: { dcs: (dcs) => overriding(dcs, { acquire: (budget) => dcs.acquire(budget) }) } },
}

/** The `status` key does not name the last leader. */
export const NO_LAST_LEADER = misreading((view) => {
  const { leader: _, ...status } = view.status
  return { ...view, status }
})
