import type { Member } from '../harness/member.ts'
import { sleep } from '../harness/wait.ts'
import { Rng } from '../simulation/engine/random.ts'
import type { Violation } from './checker.ts'
import type { Clients } from './clients.ts'
import { begin, effectOf, endsAgent, exclusiveHosts, needsSql, type Target } from './faults.ts'
import type { Destruction, FaultRecord } from './history.ts'
import type { Stage } from './host-faults.ts'
import { FAULTS, FIXED_ROLE, hostsHit, type PlannedFault } from './plan.ts'
import type { World } from './world.ts'

/** An agent that ended by itself is restarted within this time, as by a service manager. */
const SUPERVISE_EVERY_MS = 1000

/** Injects the faults of a plan into the cluster, and records what it did. */
export class Nemesis {
  readonly records: FaultRecord[] = []
  readonly destructions: Destruction[] = []
  /** The violations that the code of a fault has noticed while it ran. */
  readonly violations: Violation[] = []
  /** Agents that ended although no fault killed them. */
  readonly unexpectedEnds: string[] = []
  readonly #world: World
  readonly #clients: Clients
  readonly #say: (text: string) => void
  readonly #roles: () => readonly Member[]
  /** The hosts and disks that a running fault needs for itself; see `exclusiveHosts`. */
  readonly #occupied = new Set<string>()
  readonly #killed = new Set<string>()
  /** The members that an ordinary state has turned off. */
  #absent: readonly string[] = []

  /** @param roles the members at which faults aim: the primary, then the standbys */
  constructor(world: World, clients: Clients, say: (text: string) => void, roles = () => writerFirst(world, clients)) {
    this.#roles = roles
    this.#world = world
    this.#clients = clients
    this.#say = say
  }

  /** Ends when every fault has ended, or soon after `signal`. */
  run(plan: readonly PlannedFault[], signal: AbortSignal): Promise<void> {
    return this.supervising(() => this.#carryOut(plan, signal))
  }

  /** Runs `work`, and meanwhile restarts any agent that ends. */
  async supervising<T>(work: () => Promise<T>): Promise<T> {
    const ended = new AbortController()
    const supervision = this.#supervise(ended.signal)
    try {
      return await work()
    } finally {
      ended.abort()
      await supervision
    }
  }

  /** Runs `work`, and meanwhile does not restart the agents of these members. */
  async holding(names: readonly string[], work: () => Promise<void>): Promise<void> {
    for (const name of names) this.#killed.add(name)
    try {
      await work()
    } finally {
      for (const name of names) this.#killed.delete(name)
    }
  }

  /** Runs `work`, and meanwhile neither restarts the agents of these members nor aims a fault at them. */
  async without<T>(names: readonly string[], work: () => Promise<T>): Promise<T> {
    this.#absent = names
    try {
      return await work()
    } finally {
      this.#absent = []
    }
  }

  /** Runs `work` on a member in this role, which counts as faulty meanwhile. @returns `false` if a fault has that host */
  async occupying(kind: string, on: PlannedFault['on'], work: (member: Member) => Promise<void>): Promise<boolean> {
    const member = this.#present(this.#roles())[on === 'primary' ? 0 : 1]
    if (!member) throw new Error('a cluster without standbys')
    const hosts = [member.name, `disk of ${member.name}`]
    const isFree = !hosts.some((host) => this.#occupied.has(host))
    this.#say(`  ${kind} on ${member.name}${isFree ? '' : ': passed over, a fault is going on there'}`)
    if (!isFree) return false
    for (const host of hosts) this.#occupied.add(host)
    const end = this.record(kind, [member.name], this.#clients.now(), { isUnavoidable: false })
    try {
      await this.holding([member.name], () => work(member))
      return true
    } finally {
      end()
      for (const host of hosts) this.#occupied.delete(host)
    }
  }

  /** Records a period in which these members need not take writes; by default no other member has to either. @returns a function that ends it */
  record(
    kind: string,
    members: readonly string[],
    from: number,
    effect: Pick<FaultRecord, 'isUnavoidable' | 'restriction'> = { isUnavoidable: true },
  ): () => void {
    const record = { number: this.records.length + 1, kind, on: members.join(' '), members, stores: [], from }
    return () => void this.records.push({ ...record, ...effect, to: this.#clients.now() })
  }

  async #carryOut(plan: readonly PlannedFault[], signal: AbortSignal): Promise<void> {
    const startedAt = this.#clients.now()
    // A fault that cannot be carried out ends all the others, so that the cluster is undisturbed when it is judged.
    const broken = new AbortController()
    const over = AbortSignal.any([signal, broken.signal])
    const inTime = async (fault: PlannedFault, previous: Promise<void> | undefined): Promise<void> => {
      if (fault.isAfterPrevious) await previous
      await pause(fault.atMs - (fault.isAfterPrevious ? 0 : this.#clients.now() - startedAt), over)
      if (!over.aborted) await this.#inflict(fault, over)
    }
    const faults: Promise<void>[] = []
    for (const fault of plan) faults.push(inTime(fault, faults.at(-1)))
    try {
      await Promise.all(faults)
    } finally {
      broken.abort()
      await Promise.allSettled(faults)
    }
  }

  async #inflict(fault: PlannedFault, signal: AbortSignal): Promise<void> {
    const target = this.#targetOf(fault)
    const hosts = exclusiveHosts(fault.kind, target)
    const effect = effectOf(fault.kind, target)
    if (hosts.some((host) => this.#occupied.has(host))) {
      this.#say(`fault ${fault.number} ${fault.kind} on ${effect.on}: passed over, another fault is going on there`)
      return
    }
    for (const host of hosts) this.#occupied.add(host)
    const ended = endsAgent(fault.kind) ? target.members.map(({ name }) => name) : []
    this.#say(`fault ${fault.number} ${fault.kind} on ${effect.on} for ${(fault.forMs / 1000).toFixed(1)} s`)
    const { number, kind } = fault
    const record = { number, kind, ...effect, from: this.#clients.now() }
    // The fault is recorded at once with an open end, because an interrupted run is judged too.
    const at = this.records.push({ ...record, to: Number.POSITIVE_INFINITY }) - 1
    try {
      await this.holding(ended, async () => {
        const end = await begin(this.#stageFor(fault), target, fault)
        await pause(fault.forMs, signal)
        await end()
      })
    } catch (error) {
      if (!needsSql(kind)) throw error
      this.#say(`fault ${number} ${kind} could not be set up: ${String(error)}`)
    } finally {
      this.records[at] = { ...record, to: this.#clients.now() }
      for (const host of hosts) this.#occupied.delete(host)
      this.#say(`fault ${fault.number} ${fault.kind} ended`)
    }
  }

  #stageFor({ strength, bootsAtOnce = false }: PlannedFault): Stage {
    return {
      world: this.#world,
      rng: new Rng(String(strength)),
      bootsAtOnce,
      now: () => this.#clients.now(),
      clients: this.#clients,
      violated: (violation) => void this.violations.push(violation),
      say: (text) => this.#say(`  ${text}`),
      destroyed: (destruction) => void this.destructions.push(destruction),
      heldPromotion: (member) => this.record('held-promotion', [member], this.#clients.now(), { isUnavoidable: false }),
    }
  }

  #targetOf({ kind, on, index, strength }: PlannedFault): Target {
    const { stores } = this.#world
    const members = this.#present(this.#world.cluster.members)
    const [primary, ...replicas] = this.#present(this.#roles())
    const member = (FIXED_ROLE[kind] ?? on) === 'primary' ? primary : replicas[index % replicas.length]
    const next = replicas[(index + 1) % replicas.length]
    const standby = next === member ? primary : next
    if (!member || !standby) throw new Error('a cluster without standbys')
    const befallen =
      FAULTS[kind].target === 'member' ? [] : stores.filter((_, i) => isChosen(i, kind, index % stores.length))
    const inTurn = new Set([member, ...replicas.filter((one) => one !== standby), standby, ...members])
    const hit = [...inTurn].slice(0, hostsHit(kind, members.length, strength))
    return {
      member,
      isPrimary: member === writerFirst(this.#world, this.#clients)[0],
      stores: befallen,
      members: hit,
      standby,
    }
  }

  #present(members: readonly Member[]): readonly Member[] {
    return members.filter(({ name }) => !this.#absent.includes(name))
  }

  async #supervise(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      for (const member of this.#present(this.#world.cluster.members)) await this.#restartWhenEnded(member)
      await pause(SUPERVISE_EVERY_MS, signal)
    }
  }

  async #restartWhenEnded(member: Member): Promise<void> {
    if (member.isRunning || this.#killed.has(member.name)) return
    const { code, signal } = await member.agentEnd()
    this.unexpectedEnds.push(`${member.name} at ${(this.#clients.now() / 1000).toFixed(1)} s (${signal ?? code})`)
    this.#say(`the agent of ${member.name} ended by itself (${signal ?? `exit code ${code}`}), started again`)
    if (!this.#killed.has(member.name)) await member.start()
  }
}

/** Sorts the member that acknowledged the last write first, because clients see that one as the primary. */
function writerFirst({ cluster }: World, { lastWriter }: Clients): readonly Member[] {
  return cluster.members.toSorted((a, b) => Number(b.name === lastWriter) - Number(a.name === lastWriter))
}

function isChosen(store: number, kind: PlannedFault['kind'], index: number): boolean {
  return FAULTS[kind].target === 'stores' ? store !== index : store === index
}

/** Ends early, without an error, when the signal comes. */
async function pause(ms: number, signal: AbortSignal): Promise<void> {
  const end = performance.now() + ms
  while (!signal.aborted && performance.now() < end) await sleep(Math.min(200, Math.max(1, end - performance.now())))
}
