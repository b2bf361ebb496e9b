import type { ClusterView } from '../../cluster/keys/view.ts'
import type { Observed } from '../../cluster/reports/member-problem.ts'
import { errorText } from '../../cluster/text/error-text.ts'
import type { Json } from '../../cluster/text/json.ts'
import { elapsedMs, type Instant } from '../../cluster/time.ts'
import { type Budget, type Clock, withBudget } from '../../ports/clock.ts'
import type { Log } from '../../ports/log.ts'
import type { RequestAnswer } from '../../ports/request-answer.ts'
import type { HoldReport, Routers } from '../../ports/routers.ts'
import {
  closedSince,
  isOpen,
  moveCalledOff,
  type OpenTransactionPolicy,
  parseUpgradePointer,
  parseUpgradeRecord,
  type Side,
  type UpgradeRecord,
} from '../core/record.ts'
import { serversOf } from '../following/following.ts'
import { readRecord, type StoredRecord, type Tree, writeRecord } from './record-store.ts'
import type { SideServer } from './side-server.ts'

export interface KeeperFacts {
  readonly scope: string
  /** `upgrade` in the dynamic configuration of this cluster. */
  readonly section: Json | undefined
  /** This member is the leader, and its server accepts writes. */
  readonly leads: boolean
}

export interface KeeperParts {
  readonly clock: Clock
  readonly log: Log
  readonly facts: () => KeeperFacts
  /** Opens the keys of any cluster in the same DCS. */
  readonly tree: (scope: string, budget: Budget) => Promise<Tree>
  readonly server: SideServer
  readonly routers: Pick<Routers, 'hold' | 'release'>
  /** Is called when `routed`, the state that routers are told, has changed. */
  readonly onChange: () => void
}

/** What routers have to know of this cluster during a logical upgrade. */
export interface UpgradeRouting {
  /** The name under which clients know both clusters. */
  readonly scope: string
  readonly step: number
  readonly isOpen: boolean
  /** The REST addresses of the members of the other cluster. */
  readonly members: Readonly<Record<string, string>>
}

type Trigger = 'cycle' | 'matriarchctl'

/**
 * The cycle does not check the upgrade record for this long after a request of `matriarchctl`, because the next such request would queue behind
 * the check while clients wait.
 */
const CTL_QUIET_MS = 500
/** An unfinished cutover or rollback is called off after this time, because `matriarchctl` or its host must have died. */
const ABANDONED_MS = 10_000
/** How open transactions are treated if the upgrade record does not say. */
const DEFAULT_TRANSACTION_POLICY: OpenTransactionPolicy = { waitMs: 1000, endsThem: false }
const LONG_TRANSACTION_MS = 1000
const CHECK_LIMIT_MS = 5000
/**
 * The slots of a cluster that is closed to clients are advanced this often, because a slot without a reader retains all WAL. That WAL is decoded
 * first, to find the writes of superusers.
 */
const ADVANCE_SLOTS_EVERY_MS = 60_000
/** After a cutover, a rollback, a restart or a failover, a subscription reconnects within this time. */
const RECONNECT_MS = 60_000
/** No subscription exists during the first copy. That is a problem only once a slot retains this much WAL. */
const FIRST_COPY_WAL_BYTES = 1e9

/**
 * In a logical upgrade, one of two clusters (sides) is open to clients, and the other is closed and subscribes to it. The upgrade record in the DCS
 * says which, and `step` in it numbers the changes. A cutover or rollback (a move) exchanges the two roles.
 * This class keeps its own cluster in the state that the record demands. Each member has a keeper, but only the leader's changes the server. It
 * checks in each cycle, so whatever process dies in the middle of a move, one side is soon open again, and never both.
 */
export class UpgradeKeeper {
  readonly #parts: KeeperParts
  #routed: UpgradeRouting | null = null
  #checkQueue: Promise<unknown> = Promise.resolve()
  #pendingChecks = 0
  #subscriberAwaySince: Instant | null = null
  #isUnfollowed = false
  #ctlAskedAt: Instant | null = null
  /** The cutover or rollback that is under way, and when this leader first saw it. */
  #moving: { readonly step: number; readonly since: Instant } | null = null
  /** The step for which the routers were asked to hold the clients, and what they answered. */
  #routerHold: { readonly step: number; readonly report: HoldReport } | null = null
  /** A silent router soon counts as gone, but its pooler's transactions are still there at the next try. */
  #mostRouters = 0
  #slotsAdvancedAt: Instant | null = null
  #isAdvancingSlots = false
  #lastLogged = ''
  #isSubscribed = false
  /** The servers of the other cluster that this leader has written into the subscriptions. */
  #subscribedHosts: readonly string[] = []

  constructor(parts: KeeperParts) {
    this.#parts = parts
  }

  /** It is `null` if this cluster is not being upgraded. */
  get routed(): UpgradeRouting | null {
    return this.#routed
  }

  /** The problem that the user has to fix. */
  get problem(): Observed<'upgrade_unfollowed'> | null {
    return this.hasOtherSide && this.#parts.facts().leads && this.#isUnfollowed ? {} : null
  }

  /** Must be called in each cycle. It never waits. */
  afterCycle(): void {
    const { section } = this.#parts.facts()
    if (section === undefined || section === null) {
      if (this.#routed) this.#publishRouting(null)
      return
    }
    const isCtlActive = this.#ctlAskedAt !== null && elapsedMs(this.#ctlAskedAt, this.#parts.clock.now()) < CTL_QUIET_MS
    if (this.#pendingChecks === 0 && !isCtlActive) void this.#queueCheck('cycle', new AbortController().signal)
  }

  /** Applies the present upgrade record to this cluster, and resolves when that is done. */
  applyRecord(signal: AbortSignal): Promise<RequestAnswer> {
    this.#ctlAskedAt = this.#parts.clock.now()
    return this.#queueCheck('matriarchctl', signal)
  }

  async #queueCheck(trigger: Trigger, signal: AbortSignal): Promise<RequestAnswer> {
    this.#pendingChecks += 1
    const check = this.#checkQueue.then(() =>
      withBudget(this.#parts.clock, CHECK_LIMIT_MS, signal, (budget) => this.#check(trigger, budget)),
    )
    this.#checkQueue = check.catch(() => undefined)
    try {
      return this.#logIfChanged(await check)
    } catch (error) {
      return this.#logIfChanged({ ok: false, text: errorText(error) })
    } finally {
      this.#pendingChecks -= 1
    }
  }

  /** Whether this cluster is in a logical upgrade, so that another cluster may be serving the clients. */
  get hasOtherSide(): boolean {
    const { section } = this.#parts.facts()
    return parseUpgradeRecord(section) !== null || parseUpgradePointer(section)?.finishedAt === null
  }

  /**
   * Whether the upgrade allows this standby to be promoted. A standby that was down while the clients moved to the other cluster still accepts
   * clients. If it were promoted, both clusters would take writes.
   */
  async allowsPromotion(signal: AbortSignal): Promise<boolean> {
    const { clock, log } = this.#parts
    const objection = await withBudget(clock, CHECK_LIMIT_MS, signal, (budget) =>
      this.#promotionObstacle(budget),
    ).catch(String)
    if (objection !== null) log.warning(`Upgrade: this member is not promoted: ${objection}`)
    return objection === null
  }

  async #promotionObstacle(budget: Budget): Promise<string | null> {
    const { facts, tree } = this.#parts
    const { scope, section } = facts()
    const pointer = parseUpgradePointer(section)
    const oldKeys = await tree(pointer?.of ?? scope, budget)
    const read = await readRecord(oldKeys, budget)
    if (read.kind !== 'done') return `the DCS does not answer: ${read.reason}`
    if (!read.value) return pointer ? this.#obstacleWithoutRecord(oldKeys, budget) : null
    const { record } = read.value
    if (record.clients !== (pointer ? 'new' : 'old')) return this.#unlessClosedSince(closedSince(record))
    if (!record.isMoving) return null
    // The compare-and-set lets either this write call the cutover or rollback off, or `matriarchctl` complete it, but never both.
    await writeRecord(oldKeys, read.value, moveCalledOff(record), budget)
    return this.#promotionObstacle(budget)
  }

  /**
   * Returns why this standby must not be promoted when the upgrade record is gone. After an aborted upgrade the old cluster has the clients. If
   * the old cluster was removed instead, this cluster may have them.
   */
  async #obstacleWithoutRecord(oldKeys: Tree, budget: Budget): Promise<string | null> {
    const loaded = await oldKeys.load(budget)
    if (loaded.kind !== 'done') return `the DCS does not answer: ${loaded.reason}`
    // An abort leaves a pointer in the old cluster's keys, whose `finishedAt` is the step of the abort. Nothing shows any more when the clients last
    // left this cluster, so this standby must know it as closed at the last step before the abort.
    const abortStep = parseUpgradePointer(loaded.value.config?.document['upgrade'])?.finishedAt ?? null
    return abortStep === null ? null : this.#unlessClosedSince(abortStep - 1)
  }

  /**
   * Objects to a promotion unless this standby knows that its cluster was closed to clients at `step` or later. An earlier closing is not enough,
   * because a promotion replays the rest of the WAL, which may open the cluster again.
   */
  async #unlessClosedSince(step: number): Promise<string | null> {
    const found = await this.#parts.server.state()
    if (found && !found.isOpen && found.step >= step) return null
    return 'it has missed that the clients moved to the other cluster, and would let them write. Start the former leader'
  }

  #logIfChanged(answer: RequestAnswer): RequestAnswer {
    if (answer.text !== this.#lastLogged) {
      this.#lastLogged = answer.text
      const { log } = this.#parts
      if (answer.ok) log.info(`Upgrade: ${answer.text}`)
      else log.warning(`Upgrade: ${answer.text}`)
    }
    return answer
  }

  /**
   * Reads the upgrade record and tells the routers what it says. The leader also calls off an abandoned move, opens or closes its server, and
   * releases the held clients once no move is under way. The record is in the old cluster's keys. The new cluster's section `upgrade` only
   * points to them.
   */
  async #check(trigger: Trigger, budget: Budget): Promise<RequestAnswer> {
    const { facts, tree } = this.#parts
    const { scope, section, leads } = facts()
    const pointer = parseUpgradePointer(section)
    if (!pointer && !parseUpgradeRecord(section)) return { ok: false, text: 'the section upgrade cannot be read' }
    if (pointer && pointer.finishedAt !== null) {
      // Routers that still use the name of the old cluster find this cluster under that name.
      this.#publishRouting({ scope: pointer.of, step: pointer.finishedAt, isOpen: true, members: {} })
      return { ok: true, text: 'the upgrade is finished' }
    }
    const side: Side = pointer ? 'new' : 'old'
    const oldKeys = await tree(pointer?.of ?? scope, budget)
    const read = await readRecord(oldKeys, budget)
    // If the upgrade record cannot be read, the cluster stays as it is.
    if (read.kind !== 'done') return { ok: false, text: `the DCS does not answer: ${read.reason}` }
    if (!read.value) return this.#withoutRecord(pointer?.of ?? scope)
    const { record, view } = read.value
    const isOpenHere = isOpen(record, side)
    const routed = (members: UpgradeRouting['members']): UpgradeRouting => ({
      scope: record.routedAs ?? pointer?.of ?? scope,
      step: record.step,
      isOpen: isOpenHere,
      members,
    })
    if (!leads) {
      this.#subscribedHosts = []
      const other = await this.#loadOtherCluster(side, record, view, budget)
      this.#publishRouting(routed(other ? addressesOf(other) : (this.#routed?.members ?? {})))
      return { ok: true, text: 'this member does not lead' }
    }
    if (await this.#cancelAbandonedMove(oldKeys, read.value, budget)) return this.#check(trigger, budget)
    // During a move, only a check that `matriarchctl` has triggered closes an open cluster, because `matriarchctl` decides when the clients begin to
    // wait. A check from the cycle goes on only if this keeper has not told the routers that the cluster is open.
    if (record.isMoving && trigger === 'cycle' && this.#routed?.isOpen) return { ok: true, text: 'a move has begun' }
    const problem = await this.#applyToServer(record, side, budget.signal)
    if (problem !== null) return { ok: false, text: problem }
    this.#publishRouting(routed(this.#routed?.members ?? {}))
    if (!record.isMoving) {
      this.#parts.routers.release()
      // This is not awaited, so that clients do not wait for it.
      void this.#loadOtherCluster(side, record, view, budget).then(
        (other) => other && this.#applyOtherMembers(record, other),
      )
    }
    if (trigger === 'cycle') await this.#checkSubscriber(record, isOpenHere)
    return { ok: true, text: `step ${record.step}: this cluster is ${isOpenHere ? 'open' : 'closed'}` }
  }

  /** The upgrade was aborted, or the old cluster was removed. This cluster stays open or closed to clients, as its server last was. */
  async #withoutRecord(scope: string): Promise<RequestAnswer> {
    const found = this.#routed ? null : await this.#parts.server.state()
    if (found) this.#publishRouting({ scope, step: found.step, isOpen: found.isOpen, members: {} })
    return { ok: false, text: `${scope} has no record of the upgrade` }
  }

  /** @returns `null` if the other cluster cannot be read now */
  async #loadOtherCluster(
    side: Side,
    { peer }: UpgradeRecord,
    oldView: ClusterView,
    budget: Budget,
  ): Promise<ClusterView | null> {
    if (side === 'new') return oldView
    try {
      const loaded = await (await this.#parts.tree(peer, budget)).load(budget)
      return loaded.kind === 'done' ? loaded.value : null
    } catch {
      return null
    }
  }

  /**
   * Passes on the addresses of the other cluster's members. Routers listen to the members of both clusters, and subscriptions search for the
   * primary among those of the other cluster.
   */
  async #applyOtherMembers(record: UpgradeRecord, other: ClusterView): Promise<void> {
    // A later check may have finished in the meantime, so only the addresses are changed.
    this.#publishRouting(this.#routed && { ...this.#routed, members: addressesOf(other) })
    const servers = serversOf(other)
    const hosts = servers.map(({ host, port }) => `${host}:${port}`)
    // Each change of the subscriptions' hosts interrupts replication, so they are changed only for a new member, not for one that has left.
    if (!this.#isSubscribed || hosts.every((host) => this.#subscribedHosts.includes(host))) return
    this.#subscribedHosts = hosts
    await this.#parts.server.setHosts(record, servers).catch((error: unknown) => {
      this.#subscribedHosts = []
      this.#parts.log.warning(
        `Upgrade: the subscriptions do not know all members of the other cluster: ${String(error)}`,
      )
    })
  }

  /** @returns the reason why the server is not in the demanded state, or `null` if it is */
  async #applyToServer(record: UpgradeRecord, side: Side, signal: AbortSignal): Promise<string | null> {
    const { server } = this.#parts
    const wanted = { step: record.step, isOpen: isOpen(record, side) }
    const found = await server.state()
    if (!found) return 'this cluster is not prepared yet'
    this.#isSubscribed = found.areSubscriptionsEnabled !== null
    if (!this.#isSubscribed) this.#subscribedHosts = []
    // The routers hold the clients first, so that the clients see no error when their server sessions end.
    if (found.isOpen && record.isMoving) {
      const problem = await this.#holdClients(record, signal)
      if (problem !== null) return problem
    }
    if (found.step !== wanted.step || found.isOpen !== wanted.isOpen) await server.set(wanted)
    if (record.isMoving || record.isFinished) return null
    // Subscriptions must be enabled on the closed cluster and disabled on the open one. The open cluster can still have enabled ones if its
    // former leader was lost in the middle of a move, and each row would then circle between the clusters for ever.
    if (found.areSubscriptionsEnabled === wanted.isOpen) await server.setFollowing(record, !wanted.isOpen)
    if (!wanted.isOpen) void this.#advanceSlots(record)
    return null
  }

  /**
   * Advances the slots of a cluster that is closed to clients. It runs outside the queue of checks, because it decodes the WAL that it skips and
   * a cutover or rollback must not wait for that.
   */
  async #advanceSlots(record: UpgradeRecord): Promise<void> {
    const { server, clock, log } = this.#parts
    if (
      this.#isAdvancingSlots ||
      (this.#slotsAdvancedAt !== null && elapsedMs(this.#slotsAdvancedAt, clock.now()) < ADVANCE_SLOTS_EVERY_MS)
    )
      return
    this.#isAdvancingSlots = true
    this.#slotsAdvancedAt = clock.now()
    await server
      .skipOwnWal(record)
      .catch((error: unknown) => log.warning(`Upgrade: the slots for the way back were not advanced: ${String(error)}`))
    this.#isAdvancingSlots = false
  }

  /**
   * Asks the routers to hold the clients, once in each cutover or rollback.
   * @returns the reason why this cluster stays open to clients, or `null` if it may close
   */
  async #holdClients(
    { step, patience = DEFAULT_TRANSACTION_POLICY }: UpgradeRecord,
    signal: AbortSignal,
  ): Promise<string | null> {
    if (this.#routerHold?.step !== step) {
      this.#routerHold = { step, report: await this.#parts.routers.hold('upgrade', patience.waitMs, signal) }
    }
    const { routers, held, open } = this.#routerHold.report
    this.#mostRouters = Math.max(this.#mostRouters, routers)
    if (patience.endsThem) return null
    if (open > 0)
      return `transactions are still open (${open}). Try again, wait longer with --limit, or end them with --force`
    if (held === this.#mostRouters) return null
    // A router that holds no clients counts no transactions and lets new ones begin, so the short ones cannot be awaited.
    const long = await this.#parts.server.transactionsOlderThan(LONG_TRANSACTION_MS)
    if (long === 0) return null
    return `transactions are still open (${long}), and clients wait at only ${held} of ${this.#mostRouters} routers. Try again, or end them with --force`
  }

  /**
   * Calls off a cutover or rollback that was abandoned.
   * @returns whether the upgrade record has changed
   */
  async #cancelAbandonedMove(oldKeys: Tree, stored: StoredRecord, budget: Budget): Promise<boolean> {
    const { clock, log } = this.#parts
    const { record } = stored
    if (!record.isMoving) {
      this.#moving = null
      return false
    }
    if (this.#moving?.step !== record.step) this.#moving = { step: record.step, since: clock.now() }
    if (elapsedMs(this.#moving.since, clock.now()) < ABANDONED_MS) return false
    log.warning('Upgrade: the cutover was abandoned: clients continue where they were')
    // If another writer changes the record at the same time, the compare-and-set lets only one of the writes succeed.
    await writeRecord(oldKeys, stored, moveCalledOff(record), budget)
    return true
  }

  /** Notices that the closed cluster has stopped replicating. Its slots then fill the disk of the open one. */
  async #checkSubscriber(record: UpgradeRecord, isOpenHere: boolean): Promise<void> {
    const { server, clock } = this.#parts
    const subscriptions = isOpenHere && !record.isFinished ? await server.followers(record) : []
    const isAway = subscriptions.some(
      ({ isActive, lagBytes }) => !isActive && (this.#isSubscribed || (lagBytes ?? 0) > FIRST_COPY_WAL_BYTES),
    )
    const now = clock.now()
    this.#subscriberAwaySince = isAway ? (this.#subscriberAwaySince ?? now) : null
    this.#isUnfollowed = elapsedMs(this.#subscriberAwaySince ?? now, now) >= RECONNECT_MS
  }

  #publishRouting(routed: UpgradeRouting | null): void {
    if (JSON.stringify(routed) === JSON.stringify(this.#routed)) return
    this.#routed = routed
    this.#parts.onChange()
  }
}

function addressesOf({ members }: ClusterView): Readonly<Record<string, string>> {
  return Object.fromEntries(members.flatMap(({ name, data }) => (data.apiUrl ? [[name, data.apiUrl]] : [])))
}
