import { LostMembers } from '../../../src/agent/tasks/lost-members.ts'
import { KEYS } from '../../../src/cluster/keys/view.ts'
import { mergedEvents } from '../../../src/diagnostics/incidents/events.ts'
import { findIncidents } from '../../../src/diagnostics/incidents/find-incidents.ts'
import { type ClusterState, clusterStateOf } from '../../../src/diagnostics/status/state.ts'
import { withoutRemoved } from '../../../src/diagnostics/status/store/raft-group.ts'
import { waitingState } from '../../../src/diagnostics/status/store/raft-wait.ts'
import type { RaftGroup } from '../../../src/ports/insight.ts'
import { EPOCH_MS } from '../engine/clock.ts'
import { holderOf } from '../faults/fault.ts'
import type { Damage } from '../faults/incidents.ts'
import { STORE } from '../store/service.ts'
import type { Agent } from '../world/agent.ts'
import type { World } from '../world/world.ts'
import { falseClaims, type Hearing, isLasting } from './claims.ts'
import { falseStories, type Telling } from './claims-of-why.ts'
import { factsSeenBy, standInForRaft } from './forecast-facts.ts'
import type { Truth } from './truth.ts'

const LOOK_MS = 250
/** `loop_wait` and the time that a cycle may take. */
const CYCLE_MS = 6000
/** `ttl` and two cycles. */
export const LASTING_MS = 30_000

/** Records the true state of a simulated cluster from now on, asks its agents for `status` and `why`, and compares their answers with that state. */
export class Inquiry {
  readonly #world: World
  readonly #damage: Damage
  readonly #group: () => RaftGroup | null
  readonly #memories = new Map<Agent, LostMembers>()
  readonly #lastAgents = new Map<string, Agent>()
  readonly #truths: Truth[] = []
  readonly #hearings: Hearing[] = []
  readonly #tellings: Telling[] = []

  constructor(world: World, damage: Damage) {
    this.#world = world
    this.#damage = damage
    this.#group = standInForRaft(world, damage.voters, damage.lostWitnesses)
    const poll = (): void => {
      this.#look()
      world.scheduler.after(LOOK_MS, poll)
    }
    poll()
    world.store.tree.onChange((key, kind) => {
      if ((key === KEYS.leader || key === KEYS.failover) && kind !== 'renewed') this.#look()
    })
  }

  get agents(): readonly Agent[] {
    return [...this.#world.hosts.values()].flatMap(({ agent }) => (agent?.servesStatus ? [agent] : []))
  }

  /** Asks every running agent for `status`, and reads the journals that each of them reaches. */
  async askAll(): Promise<void> {
    const heard = new Map<string, readonly string[]>()
    for (const teller of this.agents) {
      const state = await this.status(teller)
      const names = state?.members.filter(({ answers }) => answers).map(({ name }) => name) ?? []
      heard.set(names.join(), names)
    }
    for (const names of heard.values()) this.#why(names)
  }

  /** @returns `null` if the agent has not read an external DCS yet */
  async status(teller: Agent): Promise<ClusterState | null> {
    const [world, { misaddressed }] = [this.#world, this.#damage]
    const { at: askedAt, running } = this.#look()
    const { name, clock, memory } = teller.ha
    const lost = this.#memories.get(teller)?.list(clock.now(), memory.settings) ?? []
    const isReached = (one: string): boolean => !misaddressed.has(one) && world.network.isSound(name, one)
    const asking = { lost: lost.map((one) => one.name), misaddressed: [...misaddressed] }
    const hadNoView = memory.store.view === null
    const facts = await factsSeenBy(world, teller, this.#group, asking)
    // If the agent first read the DCS during the question, the question is repeated. Otherwise the facts would pair the missing view with the age of
    // that read, which the real `status` never does.
    if (hadNoView && memory.store.view !== null) return this.status(teller)
    const group = this.#group()
    if (!facts) return group && waitingState({ name, scope: 'forecast', group, at: 0, waitedMs: 0 })
    const state = clusterStateOf(withoutRemoved(facts))
    const reachable = running.filter((one) => one === name || isReached(one))
    this.#hearings.push({ state, askedAt, answeredAt: this.#look().at, reachable })
    return state
  }

  /** Call this at the end, because some claims are about what happens next. */
  judge(): { readonly wrong: readonly string[]; readonly judged: readonly string[] } {
    const truths = this.#truths
    const past = { truths, epochMs: EPOCH_MS, cycleMs: CYCLE_MS }
    const lasting = this.#hearings.filter((one) => isLasting(one, truths, LASTING_MS))
    return {
      wrong: [
        ...this.#hearings.flatMap((hearing) => falseClaims(hearing, truths, LASTING_MS)),
        ...this.#tellings.flatMap((telling) => falseStories(telling, past)),
      ],
      judged: [
        ...this.#hearings.map(() => 'status'),
        ...lasting.map(({ state }) => `lasting ${state.verdict.code}`),
        ...this.#tellings.flatMap(({ stories }) => stories.map(({ kind }) => `why ${kind}`)),
      ],
    }
  }

  #why(names: readonly string[]): void {
    const disks = [...this.#damage.journals].filter(([member]) => names.includes(member))
    const stories = findIncidents(mergedEvents(disks.map(([member, { records }]) => ({ member, records }))))
    const wholeSince = new Map(disks.map(([member, { wholeSinceMs }]) => [member, wholeSinceMs - EPOCH_MS]))
    this.#tellings.push({ stories, at: this.#world.scheduler.now, wholeSince })
  }

  #look(): Truth {
    const [world, before] = [this.#world, this.#truths.at(-1)]
    const hosts = [...world.hosts.values()]
    const those = (holds: (host: (typeof hosts)[number]) => unknown): string[] =>
      hosts.filter(holds).map(({ name }) => name)
    const holder = holderOf(world)?.name ?? null
    const { keys } = world.store.tree
    const voters = this.#group()?.members
    const primaries = those(({ server }) => server.isWritable)
    const truth: Truth = {
      at: world.scheduler.now,
      primaries,
      unseen: [],
      holder,
      lastLeader: holder ?? before?.lastLeader ?? null,
      lastPrimary: primaries[0] ?? before?.lastPrimary ?? null,
      // An agent counts as running only from the second sample that sees it, so that every restart shows in at least one sample.
      running: those(({ agent }) => agent?.process.isRunning && this.#memories.has(agent)),
      stopped: those(({ name }) => this.#lastAgents.get(name)?.isStopping),
      streaming: those(({ server }) => server.postmaster?.receiver.link?.state === 'streaming'),
      isStoreUp: !voters || voters.filter(({ isConnected }) => isConnected).length * 2 > voters.length,
      isOverridden: keys.get(KEYS.failover)?.text.includes('"member"') === true || !keys.get(KEYS.initialize)?.text,
      cutOff: those(({ name }) => !world.network.isSound(name, STORE)),
      wal: new Map(hosts.flatMap(({ name, server }) => (server.files ? [[name, { ...server.files.position }]] : []))),
      acknowledged: world.durability.newest,
    }
    this.#truths.push(truth)
    for (const { name, agent } of hosts) if (agent) this.#lastAgents.set(name, agent)
    for (const disk of this.#damage.journals.values()) disk.look()
    for (const agent of this.agents) {
      const memory = this.#memories.get(agent) ?? new LostMembers()
      this.#memories.set(agent, memory)
      memory.recordView(agent.ha.memory.store.view, agent.ha.clock.now())
    }
    return truth
  }
}
