import type { FaultName } from '../../test/nodes/faults.ts'
import { Rng } from '../../test/simulation/engine/random.ts'

export interface PlannedFault {
  readonly name: FaultName
  /** A random delay before the fault, which would otherwise always meet the same moment of the agents' cycle. */
  readonly delayMs: number
  readonly hitsOtherReplica: boolean
}

/** A mix deals from this deck, so each 15 faults have every kind. Those that take minutes are in it once. */
const DECK: Readonly<Record<FaultName, number>> = {
  'power-loss': 3,
  'replica-power-loss': 2,
  partition: 2,
  'replica-partition': 1,
  drain: 2,
  'pool-drain': 1,
  'dead-kubelet': 1,
  'api-cut': 1,
  'operator-loss': 1,
  'api-outage': 1,
}

export const FAULT_NAMES = Object.keys(DECK) as readonly FaultName[]

/** The faults are planned in rounds, so that even an interrupted run has each kind. */
export function planRounds(seed: string, names: readonly FaultName[], rounds: number): readonly PlannedFault[] {
  return planned(seed, Array.from({ length: rounds }, () => names).flat())
}

/** A short mix is the beginning of a longer one with the same seed. */
export function planMix(seed: string, count: number): readonly PlannedFault[] {
  const rng = new Rng(seed)
  const deck = FAULT_NAMES.flatMap((name) => Array.from({ length: DECK[name] }, () => name))
  const names = Array.from({ length: Math.ceil(count / deck.length) }, () => rng.shuffle(deck)).flat()
  return planned(seed, names.slice(0, count))
}

function planned(seed: string, names: readonly FaultName[]): readonly PlannedFault[] {
  const rng = new Rng(seed).fork('details')
  return names.map((name) => ({ name, delayMs: rng.int(0, 2000), hitsOtherReplica: rng.chance(1 / 2) }))
}
