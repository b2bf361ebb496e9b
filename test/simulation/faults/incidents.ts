/**
 * Incidents that the agents cannot end by themselves, or that are hard for `status` and `why` to describe correctly. Each leaves its faults in place,
 * and records in `Damage` the facts that the simulated world does not model.
 */
import type { JournalDisk } from '../checks/journals.ts'
import type { Rng } from '../engine/random.ts'
import type { Stage } from '../scenario.ts'
import type { Host } from '../world/host.ts'
import type { World } from '../world/world.ts'
import { unmount } from './local.ts'
import { bootHost, crashHost, release } from './processes.ts'
import { isolate } from './wires.ts'

export interface Damage {
  /** The voters of the built-in Raft, with its witnesses. The list is empty with an external DCS. */
  readonly voters: string[]
  readonly lostWitnesses: Set<string>
  /** The members whose published REST address is a loopback address. */
  readonly misaddressed: Set<string>
  /** The members whose data directories are intact but not mounted, each with a function that mounts the directory again. */
  readonly unmounted: Map<string, () => void>
  /** The members whose hosts are cut off, each with a function that repairs its network. */
  readonly cuts: Map<string, () => void>
  readonly journals: ReadonlyMap<string, JournalDisk>
}

export interface Plot {
  readonly stage: Stage
  readonly rng: Rng
  /** Lets about this much time pass, during which `status` and `why` may be asked. */
  readonly pass: (ms: number) => Promise<void>
  readonly damage: Damage
}

/** A lease has ended by then, and the election after it is over. */
const FAILOVER_MS = 35_000

function hostsOf({ world }: Stage): Host[] {
  return [...world.hosts.values()]
}

/** One host in five returns without its journal. */
function boot({ stage, rng, damage }: Plot, host: Host): void {
  if (!host.isUp && rng.chance(0.2)) damage.journals.get(host.name)?.erase()
  bootHost(stage.world, host)
}

async function stopAgent(stage: Stage, host: Host): Promise<void> {
  stage.world.heldDown.add(host.name)
  host.agent?.terminate()
  await stage.until(`the agent of ${host.name} ends`, () => host.agent === null)
}

function crashAll(world: World): void {
  for (const host of world.hosts.values()) crashHost(world, host)
}

export const INCIDENTS = {
  async 'the servers are lost one after the other, and the first returns'(plot) {
    const { stage, rng, pass } = plot
    const first = rng.pick(hostsOf(stage))
    crashHost(stage.world, first)
    await pass(FAILOVER_MS)
    crashAll(stage.world)
    await stage.run(rng.pick([1000, FAILOVER_MS]))
    boot(plot, first)
  },
  async 'the primary is lost while its replicas are far behind'({ stage, rng, pass }) {
    const { world, leader, standbys } = stage
    const mend = standbys.map(({ name }) => world.network.cutBothWays(leader.name, name))
    world.writer.write(leader.server, rng.int(2e6, 3e7))
    await pass(12_000)
    crashHost(world, leader)
    for (const undo of mend) undo()
  },
  async 'a former primary returns with WAL that it had not sent'(plot) {
    const { stage, rng, pass } = plot
    const { world, leader } = stage
    const mend = isolate(world, leader.name)
    world.writer.write(leader.server, rng.int(1000, 500_000))
    await stage.run(100)
    crashHost(world, leader)
    mend()
    await pass(FAILOVER_MS)
    boot(plot, leader)
  },
  async 'the agents are stopped, and start again on empty data directories'({ stage, rng, damage }) {
    const { world, leader, standbys } = stage
    for (const host of [...standbys, leader]) await stopAgent(stage, host)
    for (const host of rng.pick([[leader], [leader, ...standbys], [leader, ...standbys]])) {
      if (rng.chance(0.4)) damage.unmounted.set(host.name, unmount(world, host))
      else host.server.files = null
      if (rng.chance(0.5)) damage.journals.get(host.name)?.erase()
    }
    for (const host of world.hosts.values()) release(world, host)
  },
  async 'members publish a loopback address'({ stage, rng, damage }) {
    const names = [...stage.world.hosts.keys()]
    for (const name of rng.pick([names, [rng.pick(names)]])) damage.misaddressed.add(name)
  },
  async 'one host is lost'({ stage, rng }) {
    crashHost(stage.world, rng.pick(hostsOf(stage)))
  },
  async 'a host reboots, then all lose power, and some return'(plot) {
    const { stage, rng, pass } = plot
    const first = rng.pick(hostsOf(stage))
    if (rng.chance(0.5)) await stopAgent(stage, first)
    crashHost(stage.world, first)
    stage.world.heldDown.delete(first.name)
    await pass(rng.pick([3000, FAILOVER_MS]))
    boot(plot, first)
    await pass(rng.between(0, 2 * FAILOVER_MS))
    crashAll(stage.world)
    await stage.run(rng.pick([1000, FAILOVER_MS]))
    for (const host of rng.shuffle(hostsOf(stage)).slice(rng.pick([0, 0, 1]))) {
      boot(plot, host)
      await pass(rng.pick([0, 0, 10_000]))
    }
  },
  async 'the witness is lost, if there is one, and then a server'({ stage, rng, pass, damage }) {
    for (const name of damage.voters) if (!stage.world.hosts.has(name)) damage.lostWitnesses.add(name)
    await pass(rng.pick([1000, 2 * FAILOVER_MS]))
    if (rng.chance(0.7)) crashHost(stage.world, rng.pick(hostsOf(stage)))
  },
  async 'the replicas are stopped, then the primary, and only the replicas are started'({ stage, pass }) {
    const { world, leader, standbys } = stage
    for (const host of standbys) await stopAgent(stage, host)
    await pass(FAILOVER_MS)
    await stopAgent(stage, leader)
    for (const host of standbys) release(world, host)
  },
  async 'a replica is cut off while the leader changes'(plot) {
    const { stage, rng, pass } = plot
    const { world, leader, standbys } = stage
    const { name } = rng.pick(standbys)
    const mend = isolate(world, name)
    await pass(rng.pick([1000, FAILOVER_MS]))
    crashHost(world, leader)
    await pass(2 * FAILOVER_MS)
    if (stage.primary && rng.chance(0.5)) crashHost(world, stage.primary)
    await pass(rng.pick([1000, FAILOVER_MS]))
    if (rng.chance(0.3)) return void plot.damage.cuts.set(name, mend)
    mend()
    await pass(10_000)
    if (stage.primary && rng.chance(0.5)) crashHost(world, stage.primary)
  },
} satisfies Readonly<Record<string, (plot: Plot) => Promise<void>>>
