/** Incidents that the agents cannot end by themselves, or in which `status` has to choose its words. Each leaves its faults in place. */
import type { Rng } from '../engine/random.ts'
import type { Stage } from '../scenario.ts'
import { bootHost, crashHost, release } from './processes.ts'
import { isolate } from './wires.ts'

export interface Plot {
  readonly stage: Stage
  readonly rng: Rng
  /** Lets about this much time pass, during which `status` may be asked. */
  readonly pass: (ms: number) => Promise<void>
  /** The members whose published REST address is a loopback address. */
  readonly misaddressed: string[]
}

/** A lease has ended by then, and the election after it is over. */
const FAILOVER_MS = 35_000

export const INCIDENTS = {
  async 'the servers are lost one after the other, and the first returns'({ stage, rng, pass }) {
    const first = rng.pick([...stage.world.hosts.values()])
    crashHost(stage.world, first)
    await pass(FAILOVER_MS)
    for (const host of stage.world.hosts.values()) crashHost(stage.world, host)
    await stage.run(rng.pick([1000, FAILOVER_MS]))
    bootHost(stage.world, first)
  },
  async 'the primary is lost while its replicas are far behind'({ stage, rng, pass }) {
    const { world, leader, standbys } = stage
    const mend = standbys.map(({ name }) => world.network.cutBothWays(leader.name, name))
    world.writer.write(leader.server, rng.int(2e6, 3e7))
    await pass(12_000)
    crashHost(world, leader)
    for (const undo of mend) undo()
  },
  async 'a former primary returns with WAL that it had not sent'({ stage, rng, pass }) {
    const { world, leader } = stage
    const mend = isolate(world, leader.name)
    world.writer.write(leader.server, rng.int(1000, 500_000))
    await stage.run(100)
    crashHost(world, leader)
    mend()
    await pass(FAILOVER_MS)
    bootHost(world, leader)
  },
  async 'the agents are stopped, and start again on empty data directories'({ stage, rng }) {
    const { world, leader, standbys } = stage
    for (const host of [...standbys, leader]) {
      world.heldDown.add(host.name)
      host.agent?.terminate()
      await stage.until(`the agent of ${host.name} ends`, () => host.agent === null)
    }
    for (const host of rng.pick([[leader], [leader, ...standbys], [leader, ...standbys]])) host.server.files = null
    for (const host of world.hosts.values()) release(world, host)
  },
  async 'members publish a loopback address'({ stage, rng, misaddressed }) {
    const names = [...stage.world.hosts.keys()]
    misaddressed.push(...rng.pick([names, [rng.pick(names)]]))
  },
  async 'one host is lost'({ stage, rng }) {
    crashHost(stage.world, rng.pick([...stage.world.hosts.values()]))
  },
} satisfies Readonly<Record<string, (plot: Plot) => Promise<void>>>
