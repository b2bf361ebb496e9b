import { Rng } from '../../test/simulation/engine/random.ts'

/** What goes on in the cluster before and during one loss. */
export interface Mix {
  readonly hasLoad: boolean
  readonly queries: 'none' | 'short' | 'conflicting'
  readonly losesPackets: boolean
}

export interface PlannedLoss extends Mix {
  readonly number: number
  /** The time from the moment at which all members stream until the loss. */
  readonly delayMs: number
}

export const DELAY_MS = 4000
export const PACKET_LOSS = 0.02
export const LOAD = { clients: 4, perSecond: 200 } as const

/** An event depends only on the seed and its number, so a short run is the beginning of a long one. */
export function planLoss(seed: string, number: number, isMixed: boolean): PlannedLoss {
  const rng = new Rng(seed).fork(String(number))
  const delayMs = rng.int(0, DELAY_MS)
  if (!isMixed) return { number, delayMs, hasLoad: false, queries: 'none', losesPackets: false }
  const queries = rng.pick(['none', 'short', 'conflicting'] as const)
  return { number, delayMs, hasLoad: rng.chance(1 / 2), queries, losesPackets: rng.chance(1 / 3) }
}
