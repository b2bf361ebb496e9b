import type { Tags } from '../../../src/cluster/keys/tags.ts'
import type { JsonObject } from '../../../src/cluster/text/json.ts'
import { HostClock } from '../engine/clock.ts'
import type { Rng } from '../engine/random.ts'
import { PgServer } from '../pg/server.ts'
import type { PgSurroundings } from '../pg/surroundings.ts'
import type { Agent } from './agent.ts'
import { LeaseGuard } from './guard.ts'
import { SimPeerGuard } from './peer-guard.ts'

/** The clocks of good machines drift by some tens of ppm, so this is generous. */
const DRIFT_PPM = 200

/** A machine with clocks, a disk with PostgreSQL on it, a lease guard and usually an agent. */
export class Host {
  /** The host's address in the simulated network. */
  readonly name: string
  /** The member name in the agent's configuration. It differs from `name` only for a cloned member. */
  readonly member: string
  readonly clock: HostClock
  readonly server: PgServer
  readonly guard: LeaseGuard
  readonly peerGuard: SimPeerGuard
  tags: Tags
  isUp = true
  refusesWhileDown = false
  agent: Agent | null = null
  /** The last dynamic configuration that an agent on this host knew. A real agent keeps it in a file, so it survives a restart. */
  dynamicConfig: JsonObject | null = null
  /** The number of agents that were started here so far. */
  incarnations = 0
  /** Whether an agent on this host has passed the startup check for a duplicate name, although another host uses the same member name. */
  hasHadItsName = false

  constructor(name: string, around: PgSurroundings, rng: Rng, tags: Tags, member = name) {
    this.name = name
    this.member = member
    this.tags = tags
    this.clock = new HostClock(around.scheduler, rng.between(-DRIFT_PPM, DRIFT_PPM), -rng.between(1e4, 1e8))
    this.server = new PgServer(name, around, member)
    this.guard = new LeaseGuard(around.scheduler, this.clock, this.server)
    this.peerGuard = new SimPeerGuard(this, () => around.observer.writableChanged(this.server))
  }
}

export function apiUrlOf(member: string): string {
  return `http://${member}:8008/patroni`
}

export function connUrlOf(member: string): string {
  return `postgres://${member}:5432/postgres`
}
