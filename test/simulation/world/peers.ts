import { type PeerLeaseAnswer, witnessUrl } from '../../../src/cluster/keys/peer-lease.ts'
import { isNofailover } from '../../../src/cluster/keys/tags.ts'
import { voteOf } from '../../../src/cluster/reports/vote.ts'
import type { JsonObject } from '../../../src/cluster/text/json.ts'
import { walEnd } from '../../../src/cluster/wal/wal-end.ts'
import { voterFacts } from '../../../src/ha/leadership/gathering/own-position.ts'
import { isFailsafeActive, receiveFailsafeRelease } from '../../../src/ha/lease/failsafe.ts'
import { Witness } from '../../../src/ha/progress/witness.ts'
import { offeredPartnerRecord } from '../../../src/ha/site/watch.ts'
import type { Budget } from '../../../src/ports/clock.ts'
import type { SendPeerLease } from '../../../src/ports/peer-lease.ts'
import type {
  FailsafeAnswer,
  FailsafeBody,
  FailsafeRelease,
  PeerAddress,
  PeerStatus,
  Peers,
  ProbeAnswer,
  ProbeQuestion,
} from '../../../src/ports/peers.ts'
import { callWorld } from '../engine/call.ts'
import { observation } from '../pg/observe.ts'
import type { Agent } from './agent.ts'
import { apiUrlOf, type Host } from './host.ts'
import { WITNESS } from './witness.ts'
import type { World } from './world.ts'

/** The states in which no server is running. */
const STOPPED: readonly string[] = ['stopped', 'crashed', 'creating replica']

/** Talks to other members' agents over the virtual network, as the REST client and server do. */
export class SimPeers implements Peers {
  readonly #world: World
  readonly #self: Agent

  constructor(world: World, self: Agent) {
    this.#world = world
    this.#self = self
  }

  statuses(members: readonly PeerAddress[], budget: Budget): Promise<readonly PeerStatus[]> {
    return Promise.all(members.map((member) => this.#status(member, budget)))
  }

  /** The model has no passwords or access rules, so its members answer as those of an older release do. */
  rehearse(): Promise<null> {
    return Promise.resolve(null)
  }

  askFailsafe(members: readonly PeerAddress[], body: FailsafeBody, budget: Budget): Promise<readonly FailsafeAnswer[]> {
    return Promise.all(
      members.map(({ name, apiUrl }) =>
        this.#request<FailsafeAnswer>(apiUrl, budget, { name, accepted: false, lsn: null }, (agent, reply) => {
          const { status, lsn } = agent.receiveFailsafe(body as unknown as JsonObject)
          reply({ name, accepted: status === 200, lsn })
        }),
      ),
    )
  }

  endFailsafe({ apiUrl }: PeerAddress, farewell: FailsafeRelease, budget: Budget): Promise<boolean> {
    return this.#request<boolean>(apiUrl, budget, false, (agent, reply) =>
      reply(receiveFailsafeRelease(agent.ha, farewell)),
    )
  }

  probe({ apiUrl }: PeerAddress, question: ProbeQuestion, budget: Budget): Promise<ProbeAnswer> {
    return this.#request<ProbeAnswer>(apiUrl, budget, 'pending', (agent, reply) => {
      void new Witness(agent.ha).answer(question).then(reply)
    })
  }

  readonly sendPeerLease: SendPeerLease = (url, request, budget) => {
    const silence: PeerLeaseAnswer = { kind: 'refused', reason: 'no answer', isSilent: true }
    if (url !== witnessUrl(WITNESS))
      return this.#request<PeerLeaseAnswer>(url, budget, silence, (agent, reply) =>
        reply(agent.fastFailover.receive(request)),
      )
    const { network, witness } = this.#world
    const { process, host } = this.#self
    const ask = (finish: (answer: PeerLeaseAnswer) => void): void =>
      network.send(host.name, WITNESS, () => {
        if (!witness.isUp) return
        const answer = witness.voter.receive(request)
        network.send(WITNESS, host.name, () => finish(answer))
      })
    return callWorld<PeerLeaseAnswer>(process, host.clock, budget, () => silence, ask)
  }

  isAlive(apiUrl: string, budget: Budget): Promise<boolean> {
    return this.#request<boolean>(apiUrl, budget, false, (_agent, reply) => reply(true))
  }

  #status({ name, apiUrl }: PeerAddress, budget: Budget): Promise<PeerStatus> {
    const unreachable: PeerStatus = { kind: 'unreachable', name }
    return this.#request<PeerStatus>(apiUrl, budget, unreachable, (agent, send) => {
      const partnerRecord = offeredPartnerRecord(agent.ha.memory)
      const reply = (status: PeerStatus): void => {
        const isPrimary = status.kind === 'reachable' && !status.inRecovery
        const heardTimeline = isPrimary ? undefined : voterFacts(agent.ha).heardTimeline
        send({ ...status, ...(partnerRecord ? { partnerRecord } : {}), ...(heardTimeline ? { heardTimeline } : {}) })
      }
      const { postmaster } = agent.host.server
      const failsafeActive = isFailsafeActive(agent.ha)
      const { state, role } = agent.postgres.postgres
      const { walOnDisk: onDisk } = agent.ha.memory.start
      const start =
        onDisk === null || isNofailover(agent.host.tags)
          ? {}
          : { aboutToStartFrom: onDisk === 'unread' ? null : onDisk }
      const isStopped = STOPPED.includes(state) || (state === 'stopping' && role === 'demoted')
      const isSure = isStopped && !failsafeActive && onDisk !== 'unread'
      const measuring = start.aboutToStartFrom?.isMeasuring ? { isMeasuring: true as const } : {}
      const says: PeerStatus = { ...unreachable, ...(isSure ? { stopped: true } : {}), ...start, ...measuring }
      if (postmaster?.phase !== 'ready') return reply(says)
      postmaster.process.after(1.5, () => {
        const { server } = agent.host
        if (server.postmaster?.phase !== 'ready') return reply(unreachable)
        const seen = observation(server.postmaster, agent.host.clock.now())
        const vote = seen.inRecovery ? voteOf(seen, voterFacts(agent.ha)) : null
        if (vote?.walEnd === null) {
          const isAwaited = !vote.isIncomplete && !isNofailover(agent.host.tags)
          const rest = {
            ...(failsafeActive ? {} : { stopped: true as const }),
            ...(isAwaited ? { aboutToStartFrom: null } : {}),
          }
          return reply({ ...unreachable, unproven: true, ...rest })
        }
        reply({
          kind: 'reachable',
          name,
          inRecovery: seen.inRecovery,
          lsn: vote?.walEnd ?? walEnd(0),
          ...(vote ? { follows: vote.follows } : {}),
          ...(vote?.replayed ? { replayed: vote.replayed } : {}),
          ...(vote?.promotionFailed ? { promotionFailed: true } : {}),
          ...(vote?.seesPrimary ? { seesPrimary: vote.seesPrimary } : {}),
          role: agent.postgres.postgres.role,
          // As in the real REST API, a replica reports the timeline that its agent remembers.
          timeline: seen.inRecovery ? agent.ha.memory.position.timeline : seen.timeline,
          tags: agent.host.tags,
          watchdogFailed: agent.host.guard.lacksWatchdog,
          ...(failsafeActive ? { failsafeActive } : {}),
        })
      })
    })
  }

  /** `nothing` is the result if the host's agent is gone, or if no answer arrives within the budget. */
  #request<T>(
    apiUrl: string,
    budget: Budget,
    nothing: T,
    handle: (agent: Agent, reply: (value: T) => void) => void,
  ): Promise<T> {
    const { network, hosts, clone } = this.#world
    const from = this.#self.host
    const to: Host | undefined = [...hosts.values(), ...(clone ? [clone] : [])].find(
      (host) => apiUrlOf(host.name) === apiUrl,
    )
    return callWorld<T>(
      this.#self.process,
      from.clock,
      budget,
      () => nothing,
      (finish) => {
        if (!to) return finish(nothing)
        const reply = (value: T): void => network.send(to.name, from.name, () => finish(value))
        network.send(from.name, to.name, () => {
          if (!to.isUp && !to.refusesWhileDown) return
          const { agent } = to
          if (!agent) return reply(nothing)
          agent.process.deliver(() => handle(agent, reply))
        })
      },
    )
  }
}
