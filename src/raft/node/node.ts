import { randomBytes } from 'node:crypto'
import { type Budget, nextTick, withBudget } from '../../ports/clock.ts'
import type { RaftGroup } from '../../ports/insight.ts'
import { Session } from '../client/session.ts'
import { memberIds } from '../core/membership.ts'
import { type Message, type NodeId } from '../core/types.ts'
import { groupIdProposal } from '../replica/group.ts'
import { addressOf, makeNodeId, mayVote } from '../replica/identity.ts'
import type { ChangeListener } from '../replica/replica.ts'
import { type OpenStorageResult, Storage } from '../storage/storage.ts'
import { stretchPassword } from '../transport/keys.ts'
import { type CallOutcome, Mesh } from '../transport/mesh.ts'
import { openTls, type RaftCredentials } from '../transport/trust.ts'
import { Driver } from './driver.ts'
import { foundingRefusal, hasRunBefore, isOpenToNetwork } from './founding.ts'
import { Joining, type JoinProgress } from './joining.ts'
import type { Successor } from './lineage.ts'
import { MemberAccess } from './member-access.ts'
import { folderOf, type NodeDeps, type NodeOptions } from './options.ts'
import { Outsiders } from './outsiders.ts'
import { portObstacle } from './port.ts'
import { type HostRequest, printRequest, type Request } from './requests.ts'
import { RaftRequestHandler } from './service.ts'
import { Succession, storedSuccessor } from './succession.ts'

export type NodeStart =
  | { readonly kind: 'started'; readonly node: RaftNode }
  | { readonly kind: 'impossible'; readonly text: string }

const GROUP_ID_LIMIT_MS = 2000
const RETRY_PAUSE_MS = 50
const CHECK_EVERY_MS = 1000
/** How long a leader that stops waits for the next leader. */
const TRANSFER_MS = 500
/** A member without a leader asks the others for the cause once in this many of its periodic checks (`#checkPeers`). */
const EXPLAIN_EVERY_CHECKS = 6

/**
 * One member of a Raft group. It wires these parts together:
 * - `Driver` runs the Raft state machine on the real clock and disk, and `Mesh` has the connections to the other members.
 * - `MemberAccess` reads and writes the keys, and `RaftRequestHandler` answers the requests of members and clients.
 * - `Joining` finds or founds the group, and `Outsiders` remembers the members that have the log of another group.
 * - `Succession` keeps the member from going on with a group that `matriarchctl recover` has replaced.
 */
export class RaftNode {
  readonly access: MemberAccess
  readonly #options: NodeOptions
  readonly #deps: NodeDeps
  readonly #driver: Driver
  readonly #mesh: Mesh
  readonly #joining: Joining
  readonly #outsiders: Outsiders
  readonly #succession: Succession
  /** The ID that this member proposes if it founds the group, or if the group has no ID yet. */
  readonly #newGroup = randomBytes(8).toString('hex')
  /** The group of this member's first snapshot. It stands in for the group ID until that snapshot is applied. */
  #firstGroup: string | null = null
  readonly #stopping = new AbortController()
  readonly #leaderListeners = new Set<(leader: NodeId | null) => void>()
  #tasks: readonly Promise<void>[] = []
  /** This aborts whenever the leader changes, so that requests stop waiting for the former leader. */
  #leaderChange = new AbortController()

  private constructor(
    options: NodeOptions,
    deps: NodeDeps,
    opened: Extract<OpenStorageResult, { kind: 'opened' }>,
    credentials: RaftCredentials,
    { successor, ranBefore }: { readonly successor: Successor | null; readonly ranBefore: boolean },
  ) {
    this.#options = options
    this.#deps = deps
    const { clock, log, random } = deps
    this.#driver = new Driver(
      {
        clock,
        log,
        random: () => random.next(),
        storage: opened.storage,
        send: (message) => this.#succession.maySend(message) && this.#mesh.send(message),
        onLeader: (leader) => this.#onLeader(leader),
        onStorage: (problem) => this.#deps.onStorage?.(problem),
      },
      opened.restored,
    )
    const call = (address: string, request: Request | HostRequest, budget: Budget): Promise<CallOutcome> =>
      this.askAt(address, request, budget)
    const isConnected = (address: string): boolean => this.#mesh.isConnected(address)
    const leaderChange = (): AbortSignal => this.#leaderChange.signal
    this.access = new MemberAccess({
      driver: this.#driver,
      clock,
      call,
      isConnected,
      leaderChange,
      stopping: this.#stopping.signal,
      whyExcluded: () => this.#succession.whyExcluded,
    })
    this.#outsiders = new Outsiders(clock)
    const service = new RaftRequestHandler(this.#driver, {
      outsiders: this.#outsiders,
      waiting: () => this.#joining.whyOutsideGroup,
      clock,
      call,
      isConnected,
      startedAt: clock.now(),
    })
    this.#succession = new Succession(
      {
        ...deps,
        driver: this.#driver,
        folder: folderOf(options),
        partners: options.partners,
        call,
        isConnected,
      },
      successor,
    )
    this.#mesh = new Mesh({
      self: { kind: 'member', id: opened.storage.id, cluster: deps.cluster, ranBefore },
      ...credentials,
      listing: {
        partners: options.partners,
        members: () => this.#knownMembers,
        hasLeader: () => this.replica.raft.leader !== null,
        replacement: () => this.#succession.replacement,
      },
      clock,
      log,
      group: () => this.#group,
      onMessage: (message, group) => this.#onMessage(message, group),
      onRequest: (body, answer, group) => {
        // A witness answers fast-failover messages itself, and `Succession` answers the requests about the replacement of a group by `matriarchctl
        // recover`.
        const special = deps.asWitness?.(body) ?? this.#succession.answer(body)
        void (special ?? service.answer(body, this.#isOtherGroup(group))).then(answer)
      },
      onLost: (address) => this.#onConnectionLost(address),
      onConnected: (address) => this.#onConnected(address),
      onRefusedBySuccessor: (address, replacement) => this.#succession.recordRefusal(address, replacement),
    })
    this.#joining = new Joining({
      id: opened.storage.id,
      partners: options.partners,
      newGroup: this.#newGroup,
      foundingRefusal: () =>
        ranBefore || options.partners.some((address) => this.#mesh.peerAt(address)?.ranBefore)
          ? null
          : foundingRefusal(options),
      whyExcluded: () => this.#succession.whyExcluded,
      leaderChange,
      driver: this.#driver,
      clock,
      log,
      call,
    })
  }

  /** Reads what the disk has and begins to listen. */
  static async start(options: NodeOptions, deps: NodeDeps): Promise<NodeStart> {
    const { bind, selfAddress, password } = options
    const busy = await portObstacle(bind)
    if (busy !== null) return { kind: 'impossible', text: `raft: ${busy}` }
    const tls = openTls(options.tls, deps)
    if (typeof tls === 'string') return { kind: 'impossible', text: `raft: ${tls}` }
    const newId = makeNodeId(selfAddress, randomBytes(6).toString('hex'), !options.staysLearner)
    const opened = await Storage.open(folderOf(options), newId)
    if (opened.kind === 'unusable') return { kind: 'impossible', text: `raft: ${opened.text}` }
    const successor = await storedSuccessor(folderOf(options))
    if (typeof successor === 'string') {
      await opened.storage.close()
      return { kind: 'impossible', text: `raft: ${successor}` }
    }
    if (mayVote(opened.storage.id) !== mayVote(newId))
      deps.log.warning(
        `raft: the change of raft.voter has no effect until you stop this agent and move ${folderOf(options)} away`,
      )
    if (opened.cutBytes > 0)
      deps.log.warning(`raft: ${opened.cutBytes} bytes of an unfinished write were cut off the log`)
    const secret = password === null ? null : await stretchPassword(password)
    if (secret === null && tls === null) {
      const hosts = isOpenToNetwork(options) ? "a member's host" : 'this host'
      deps.log.warning(
        `raft: no password: every account on ${hosts} can change the keys of the cluster, and by them run commands on its hosts. Set raft.password`,
      )
    }
    const ranBefore = await hasRunBefore(options, deps)
    const node = new RaftNode(options, deps, opened, { secret, tls }, { successor, ranBefore })
    const problem = await node.#mesh.listen(bind.host, bind.port)
    if (problem !== null) {
      await node.stop()
      return { kind: 'impossible', text: `raft: cannot listen at ${bind.host ?? '*'}:${bind.port}: ${problem}` }
    }
    node.#driver.start()
    const { signal } = node.#stopping
    node.#tasks = [node.#succession.run(signal), node.#joining.run(signal), node.#checkPeers(), node.#ensureGroupId()]
    return { kind: 'started', node }
  }

  get replica(): Driver['replica'] {
    return this.#driver.replica
  }

  /** Whether this member has its seat and a leader, or else what it waits for. */
  get joinProgress(): JoinProgress {
    return this.#joining.progress
  }

  /** Whether this member has asked a group for admission since its start. It is false for a founder, and for a member that already belonged. */
  get hasAskedToJoin(): boolean {
    return this.#joining.hasAskedToJoin
  }

  /** The addresses of members that stay out because they have the log of another group. */
  get outsiders(): readonly string[] {
    return this.#outsiders.addresses()
  }

  get membership(): RaftGroup {
    const self = this.#options.selfAddress
    const { voters, learners } = this.replica.raft.log.membership
    const members = [...voters, ...learners].map((id) => {
      const address = addressOf(id)
      return { address, isVoter: voters.includes(id), isConnected: address === self || this.#mesh.isConnected(address) }
    })
    return { self, members }
  }

  /**
   * The addresses in `raft.partner_addrs`, as their members spell them. Members of this group are left out once they
   * have answered as a witness or for another cluster.
   */
  get partnerAgents(): readonly string[] {
    const members = memberIds(this.replica.raft.log.membership)
    const addresses = this.#options.partners.flatMap((address) => {
      const peer = this.#mesh.peerAt(address)
      if (!peer) return [address]
      const isOfNoConcern = peer.cluster !== this.#deps.cluster && members.includes(peer.id)
      return isOfNoConcern ? [] : [addressOf(peer.id)]
    })
    return [...new Set(addresses)].filter((address) => address !== this.#options.selfAddress)
  }

  get #knownMembers(): readonly NodeId[] {
    return [...memberIds(this.replica.raft.log.membership), ...this.#joining.reportedMembers]
  }

  /** Asks one member, once. */
  askAt(address: string, request: Request | HostRequest, budget: Budget): Promise<CallOutcome> {
    return this.#mesh.call(address, printRequest(request), budget)
  }

  /**
   * Leaves the group, which goes on with one voter fewer.
   * @returns `null` on success, or why the removal is not confirmed
   */
  async leave(budget: Budget): Promise<string | null> {
    const remove: Request = { do: 'remove', address: this.#options.selfAddress, hops: 0 }
    let leader: NodeId | null = null
    let reason = 'raft: no leader elected'
    while (this.access.mayTry(budget)) {
      const { raft } = this.replica
      if (raft.isLeader) await this.transferLeadership()
      // A removed member is no longer told who leads, so the last known leader is kept.
      else leader = raft.leader ?? leader
      if (leader !== null) {
        const called = await this.askAt(addressOf(leader), remove, budget)
        // Once the removal is done, the leader answers a repeated request by saying that there is no such member. So a refusal counts as success,
        // unless it has the field `again`, which asks for a retry.
        if (called.kind === 'answer' && 'failed' in called.body && !('again' in called.body)) return null
        reason = called.kind === 'answer' ? 'not yet carried out' : called.reason
      }
      await this.#deps.clock.sleep(RETRY_PAUSE_MS, budget.signal)
    }
    return reason
  }

  /** Why this member has stopped. Only a restart ends that state. */
  get failure(): string | null {
    return this.#driver.failure
  }

  onChange(listener: ChangeListener): () => void {
    return this.#driver.replica.onChange(listener)
  }

  onLeader(listener: (leader: NodeId | null) => void): () => void {
    this.#leaderListeners.add(listener)
    return () => this.#leaderListeners.delete(listener)
  }

  /** Stops this member. A leader first transfers its leadership. */
  async stop(): Promise<void> {
    if (this.failure === null) await this.transferLeadership()
    this.#stopping.abort()
    this.#leaderChange.abort()
    await Promise.all(this.#tasks)
    await this.#mesh.close()
    await this.#driver.stop()
  }

  /** Transfers the leadership to the voter with the longest log, so that the group need not wait for an election timeout. */
  async transferLeadership(): Promise<void> {
    const { raft } = this.replica
    const { clock } = this.#deps
    const [successor] = raft.status.followers
      .filter(({ id, active }) => active && raft.log.membership.voters.includes(id))
      .sort((a, b) => b.match - a.match)
    if (!successor || !raft.transfer(successor.id)) return
    this.#driver.startWork()
    const { signal } = this.#leaderChange
    await clock.sleep(TRANSFER_MS, signal)
  }

  /**
   * The group ID that this member sends with its messages, and expects in those of others. If `matriarchctl recover` has replaced its group with one
   * that it belongs to, this is the new group's ID.
   */
  get #group(): string | null {
    return (
      this.#succession.nextGroup ??
      this.replica.group ??
      (this.replica.raft.log.lastIndex > 0 ? this.#firstGroup : null)
    )
  }

  /**
   * Whether a sender's group ID differs from this member's. If either has no group ID, the answer is no. Two other checks must then suffice: the
   * leader refuses to admit a member with another group's log, and Raft accepts only messages that are addressed to this member's node ID.
   */
  #isOtherGroup(group: string | null): boolean {
    return group !== null && this.#group !== null && group !== this.#group
  }

  #onMessage(message: Message, group: string | null): void {
    if (this.#isOtherGroup(group)) return this.#succession.recordOtherGroupSender(message)
    if (!this.#succession.mayReceive(message, group)) return
    if (group !== null) this.#outsiders.forget(addressOf(message.from))
    if (this.replica.raft.log.lastIndex === 0) this.#firstGroup = group
    this.#driver.step(message)
  }

  /** A stored log may be from before group IDs. Its group gets one from the first member that proposes it. */
  async #ensureGroupId(): Promise<void> {
    const { clock } = this.#deps
    const { signal } = this.#stopping
    const session = new Session(this.access)
    while (!signal.aborted && this.replica.group === null) {
      if (this.#joining.hasEverJoined)
        await withBudget(clock, GROUP_ID_LIMIT_MS, signal, (budget) =>
          session.transact(groupIdProposal(this.#newGroup), budget),
        )
      await clock.sleep(CHECK_EVERY_MS, signal)
    }
  }

  #onLeader(leader: NodeId | null): void {
    this.#leaderChange.abort()
    this.#leaderChange = new AbortController()
    if (this.#stopping.signal.aborted) this.#leaderChange.abort()
    const { log } = this.#deps
    if (leader === null) log.info('raft: no leader elected')
    else log.info(`raft: ${addressOf(leader)} leads the group in term ${this.replica.raft.term}`)
    for (const listener of this.#leaderListeners) listener(leader)
  }

  #onConnectionLost(address: string): void {
    for (const { id } of this.replica.raft.status.followers) {
      if (addressOf(id) === address) this.replica.raft.reportLost(id)
    }
  }

  #onConnected(address: string): void {
    for (const { id } of this.replica.raft.status.followers) {
      if (addressOf(id) === address) this.replica.raft.reportConnected(id)
    }
    this.#driver.startWork()
  }

  /** Runs every second: keeps the connections in line with the membership, pings the peers, and asks them why no leader is heard. */
  async #checkPeers(): Promise<void> {
    const { signal } = this.#stopping
    for (let leaderlessChecks = 0; !signal.aborted; ) {
      leaderlessChecks = this.#joining.hasEverJoined && this.replica.raft.leader === null ? leaderlessChecks + 1 : 0
      if (leaderlessChecks > 0 && leaderlessChecks % EXPLAIN_EVERY_CHECKS === 0)
        await this.#joining.diagnoseMissingLeader(signal)
      const members = memberIds(this.replica.raft.log.membership).map(addressOf)
      // Until this member has joined, it also keeps connections to the configured partners, through which it finds the group.
      const known =
        members.length === 0 || !this.#joining.hasEverJoined ? [...members, ...this.#options.partners] : members
      this.#mesh.keepConnectionsTo([...new Set(known)].filter((address) => address !== this.#options.selfAddress))
      this.#mesh.checkConnections()
      this.#deps.onOutsiders?.(this.outsiders)
      await nextTick(this.#deps.clock, CHECK_EVERY_MS, signal)
    }
  }
}
