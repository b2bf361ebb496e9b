import { Rng } from '../../simulation/engine/random.ts'
import { FAULTS, type FaultName, type PlannedFault, planRound } from '../plan.ts'

/** Faults whose effect depends neither on chance nor on an agent's own timing, so that Matriarch and Patroni face the same fault. */
export const COMPARED_FAULTS: readonly FaultName[] = [
  'cut-off',
  'cut-off-sending',
  'cut-off-receiving',
  'cut-from-store',
  'cut-from-members',
  'cut-link',
  'kill-agent',
  'kill-postmaster',
  'kill-host',
  'kill-store',
  'freeze-agent',
  'freeze-postgres',
  'freeze-host',
  'freeze-store',
  'hang-disk',
  'block-port',
  'crash-loop',
  'switchover',
  'power-loss',
  'power-loss-many',
  'rebuild-minority',
]

/** Each of these server-wide defaults can stop an agent for good, so the cluster of demanding-site.ts gets one only in some rounds. */
export const SERVER_DEFAULTS = {
  default_transaction_isolation: 'serializable',
  default_transaction_read_only: 'on',
  'site.audit_logins': 'on',
} as const
export type ServerDefault = keyof typeof SERVER_DEFAULTS

export interface Round {
  readonly number: number
  readonly faults: readonly PlannedFault[]
  /** This field and the next apply only to a cluster that demanding-site.ts has set up. */
  readonly serverDefault: ServerDefault | null
  readonly hasSubtransactions: boolean
}

/** A fault that lasts so much longer than `ttl` leaves time for a failover by an expired lease. */
const BEYOND_LEASE_MS = 10_000

/** A round depends on the seed and its number alone, so it can be repeated by itself. */
export function scheduleRound(seed: string, number: number, kinds: readonly FaultName[], ttlMs: number): Round {
  const rng = new Rng(`${seed} round ${number}`)
  const [first, second] = planRound(rng, 1, kinds)
  if (!first) throw new Error('a round without a fault')
  const [least, most] = FAULTS[first.kind].lasts
  const outlastsLease =
    rng.chance(0.5) && least < most && first.on === 'primary' && FAULTS[first.kind].target === 'member'
  const faults = [outlastsLease ? { ...first, forMs: ttlMs + BEYOND_LEASE_MS } : first]
  // While a first fault on the primary lasts, the second goes to a replica, because most faults cannot hit a host that already has one.
  if (second) faults.push(first.on === 'primary' && !second.isAfterPrevious ? { ...second, on: 'replica' } : second)
  return {
    number,
    faults: faults.map((fault) => ({ ...fault, bootsAtOnce: true })),
    serverDefault: rng.chance(0.4) ? rng.pick(Object.keys(SERVER_DEFAULTS) as ServerDefault[]) : null,
    hasSubtransactions: rng.chance(0.5),
  }
}
