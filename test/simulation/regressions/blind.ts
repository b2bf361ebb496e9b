import type { Peers } from '../../../src/ports/peers.ts'
import type { Scenario } from '../scenario.ts'
import type { Filters } from '../world/filters.ts'
import { misreading, overriding } from '../world/filters.ts'

/** Wraps `peers` so that every status request reports the other member as unreachable. */
export function deaf(peers: Peers): Peers {
  return overriding(peers, {
    statuses: (members) => Promise.resolve(members.map(({ name }) => ({ kind: 'unreachable', name }) as const)),
  })
}

/** Makes every direct probe of another member's PostgreSQL report that it is not running, so no agent can find a primary that way. */
export const MUTE_SERVERS: Partial<Filters> = {
  postgres: (ports) => ({
    ...ports,
    recovery: overriding(ports.recovery, {
      roleOf: async () => 'not-running',
      roleAfterPause: async () => 'not-running',
    }),
  }),
}

/** Hides the other members' agents and servers from every agent. This disables each safeguard that depends on asking another member. */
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

/**
 * The safeguard that takes the lock only if the keys on which the election was decided are unchanged. Without it, a stale view of the DCS can decide
 * an election.
 */
export const ELECTION_AS_READ: Scenario['guard'] = {
  name: 'the lock is taken only while the store has what decided the election',
  out: { filters: { dcs: (dcs) => overriding(dcs, { acquire: (budget) => dcs.acquire(budget) }) } },
}

/** Hides the last leader's entry in the `status` key from every agent. */
export const NO_LAST_LEADER = misreading((view) => {
  const { leader: _, ...status } = view.status
  return { ...view, status }
})
