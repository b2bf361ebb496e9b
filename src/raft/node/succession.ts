/**
 * Keeps the members of a group that `matriarchctl recover` has replaced (see `replica/refounding.ts`) from going on with it. The new group is called
 * the successor. A member asks its peers whether there is one when it starts, while it has no leader, while a follower is connected but silent, and
 * when another group's leader sends it a message.
 *
 * Invariant: from the moment that a member has heard of a successor it exchanges no Raft message with its old group, also after a restart. It tells
 * the other members, so one contact with the new group stops the old group for good, even if that still has a majority.
 *
 * This file also answers the two requests of `recover` itself: `survey` reports this member's log and data, and `refound` makes it found the
 * successor.
 */

import { join } from 'node:path'
import { type Observed, problemText } from '../../cluster/reports/member-problem.ts'
import { type JsonObject, parseJson } from '../../cluster/text/json.ts'
import * as s from '../../cluster/text/schema.ts'
import { elapsedMs, type Instant } from '../../cluster/time.ts'
import { readTextIfExists } from '../../files/read.ts'
import { type Budget, type Clock, nextTick, withBudget } from '../../ports/clock.ts'
import type { Log } from '../../ports/log.ts'
import { isMember, memberIds } from '../core/membership.ts'
import { type Message, type MessageKind, nodeId } from '../core/types.ts'
import { addressOf } from '../replica/identity.ts'
import { latestKeys, refoundingSnapshot, replacedGroups } from '../replica/refounding.ts'
import { keepCopy, writeAtomically } from '../storage/files.ts'
import type { Replacement } from '../transport/hello.ts'
import type { CallOutcome } from '../transport/mesh.ts'
import type { Driver } from './driver.ts'
import {
  isDismissed,
  parseRefounding,
  parseSuccessor,
  type SuccessionRequest,
  type Successor,
  type Survey,
} from './lineage.ts'
import type { NodeDeps } from './options.ts'

interface SuccessionDeps extends Pick<NodeDeps, 'host'> {
  readonly driver: Driver
  readonly folder: string
  /** The addresses of `raft.partner_addrs`. */
  readonly partners: readonly string[]
  readonly clock: Clock
  readonly log: Log
  readonly call: (address: string, request: SuccessionRequest, budget: Budget) => Promise<CallOutcome>
  readonly isConnected: (address: string) => boolean
}

const FILE = 'successor'
/** How often a member that has a reason to ask its peers about a successor does so. */
const ASK_EVERY_MS = 1000
const CALL_LIMIT_MS = 3000
/**
 * While it has the log of a replaced group, a member may send only these answers, which make the new leader send it the snapshot. It must not
 * collect a vote, or act as the former leader.
 */
const CATCH_UP_REPLIES: readonly MessageKind[] = ['append-accepted', 'append-rejected', 'heartbeat-answer']

/**
 * The successor that this member had heard of before its restart, or `null`. A string says why that is unknown. The member must then not start,
 * because it might bring a replaced group back to life.
 */
export async function storedSuccessor(folder: string): Promise<Successor | null | string> {
  const path = join(folder, FILE)
  const unknown = `cannot read ${path}, which says whether this member's group was replaced`
  const remedy = `Do not delete only this file, or a replaced group may elect a primary again. Move ${folder} away, and PostgreSQL's data directory too if this member has missed a matriarchctl recover`
  try {
    const text = await readTextIfExists(path)
    return text === null ? null : (parseSuccessor(parseJson(text)) ?? `${unknown}: it is damaged. ${remedy}`)
  } catch (error) {
    return `${unknown}: ${(error as Error).message}`
  }
}

export class Succession {
  readonly #deps: SuccessionDeps
  #knownSuccessor: Successor | null
  #storedText = ''
  /** Each write waits for the one before it. They share one temporary file, so two at once could leave a damaged record. */
  #lastWrite: Promise<void> = Promise.resolve()
  #leaderSeenAt: Instant
  #isRefounding = false
  /** These addresses have sent Raft messages of another group since the last periodic check. */
  readonly #otherGroupSenders = new Set<string>()

  constructor(deps: SuccessionDeps, stored: Successor | null) {
    this.#deps = deps
    this.#knownSuccessor = stored
    this.#leaderSeenAt = deps.clock.now()
  }

  /** The ID of the successor, if this member belongs to it. It is set only until the snapshot of that group has arrived. */
  get nextGroup(): string | null {
    return this.whyExcluded === null ? (this.#successorInEffect?.group ?? null) : null
  }

  /** Why this member stays out after `matriarchctl recover` has replaced its group, or `null` if that is not the case. */
  get whyExcluded(): string | null {
    const exclusion = this.#exclusion
    return exclusion && problemText('raft_replaced', exclusion)
  }

  get #exclusion(): Observed<'raft_replaced'> | null {
    const { raft, group } = this.#deps.driver.replica
    const successor = this.#successorInEffect
    if (successor === null) return null
    const { id } = raft.status
    if (!isDismissed({ id, group, successor })) return null
    return { address: addressOf(id), survivor: successor.members.map(addressOf)[0] ?? '' }
  }

  /**
   * Whether this member accepts a Raft message that carries the group ID `group`. Once its group is replaced, it accepts only messages of a successor
   * that it belongs to. In a group that `matriarchctl recover` has founded, a message without a group ID is accepted only from a member of that
   * group. A member whose log is from before group IDs sends none, and messages of the replaced group still reach the founder, because it has kept its node ID.
   */
  mayReceive({ from }: Message, group: string | null): boolean {
    const { replica } = this.#deps.driver
    if (this.#isRefounding) return false
    if (this.#successorInEffect) return group !== null && group === this.nextGroup
    return group !== null || isMember(replica.raft.log.membership, from) || replacedGroups(replica) === null
  }

  /**
   * Notes the sender of a Raft message from another group. The next periodic check asks that sender whether `matriarchctl recover` has replaced this
   * member's group. Without this, a healthy group, such as one that rebuilt hosts have founded, would never ask.
   */
  recordOtherGroupSender({ from }: Message): void {
    this.#otherGroupSenders.add(addressOf(from))
  }

  /** What this member tells a caller that it does not admit, which may be a member of a replaced group. */
  get replacement(): Replacement | undefined {
    const successor = this.#successorToReport
    return successor ? { group: successor.group, replaces: successor.replaces } : undefined
  }

  /**
   * Takes the news from a refusal, because a member that is not admitted cannot ask. A refusal has no node IDs, so the
   * address stands in for the members, and with the lowest index any answer to a request replaces this news.
   */
  recordRefusal(address: string, replacement: Replacement): void {
    this.#recordSuccessor({ ...replacement, members: [nodeId(address)], lastIndex: 1 })
  }

  /** Whether this member may send a Raft message. Once its group is replaced, it may only catch up with the successor, if it belongs to that. */
  maySend({ body }: Message): boolean {
    return this.#successorInEffect === null || (this.nextGroup !== null && CATCH_UP_REPLIES.includes(body.kind))
  }

  /** @returns `null` if the request is not about the replacement of a group, so that the caller has to answer it */
  answer(body: JsonObject): Promise<JsonObject> | null {
    switch (s.read(s.text, body['do']) ?? '') {
      case 'successor':
        return Promise.resolve({ successor: this.#successorToReport })
      case 'survey':
        return this.#survey() as Promise<unknown> as Promise<JsonObject>
      case 'refound':
        return this.#refound(body)
      default:
        return null
    }
  }

  /** Asks the peers about a successor in each round, and tells the agent (`host`) whether PostgreSQL must stay down. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, driver, host } = this.#deps
    const asking = new Set<string>()
    for (let round = 0; !signal.aborted; round += 1) {
      if (driver.replica.raft.leader !== null) this.#leaderSeenAt = clock.now()
      const addresses = new Set([...this.#peersToAsk(round === 0), ...this.#otherGroupSenders])
      this.#otherGroupSenders.clear()
      for (const address of [...addresses].filter((one) => !asking.has(one))) {
        asking.add(address)
        void this.#ask(address, signal).then((answer) => {
          asking.delete(address)
          this.#recordSuccessor(parseSuccessor(answer?.['successor']))
        })
      }
      await this.#store()
      host?.stopIfGroupReplaced(this.#exclusion)
      await nextTick(clock, ASK_EVERY_MS, signal)
    }
  }

  /** The group that replaces this member's group. News of such a group counts only while this member has the log of a group that it replaces. */
  get #successorInEffect(): Successor | null {
    const { group } = this.#deps.driver.replica
    return group !== null && this.#knownSuccessor?.replaces.includes(group) ? this.#knownSuccessor : null
  }

  /** The group that replaces this member's group, or else this member's own group if `recover` has founded it. */
  get #successorToReport(): Successor | null {
    const { replica } = this.#deps.driver
    const { group, raft } = replica
    const replaces = replacedGroups(replica)
    if (this.#successorInEffect || group === null || replaces === null) return this.#successorInEffect
    return { group, replaces, members: memberIds(raft.log.membership), lastIndex: raft.log.lastIndex }
  }

  /**
   * The addresses to ask whether this member's group was replaced. These are all peers at the start, without a leader, or once the group is known to
   * be replaced. Otherwise a leader asks only its silent followers, so a healthy group asks nobody. After the start, only connected peers are asked.
   */
  #peersToAsk(isStart: boolean): readonly string[] {
    const { driver, partners, isConnected } = this.#deps
    const { id, leader, membership, followers } = driver.replica.raft.status
    // Without a group ID, this member cannot tell whether a successor replaces its group.
    if (driver.replica.group === null) return []
    const asksAllPeers = isStart || leader === null || this.#successorInEffect !== null
    const peers = asksAllPeers
      ? [...partners, ...memberIds(membership).map(addressOf)]
      : followers.filter(({ active }) => !active).map((follower) => addressOf(follower.id))
    return [...new Set(peers)].filter((address) => address !== addressOf(id) && (isStart || isConnected(address)))
  }

  async #ask(address: string, signal: AbortSignal): Promise<JsonObject | null> {
    const { clock, call } = this.#deps
    const outcome = await withBudget(clock, CALL_LIMIT_MS, signal, (budget) =>
      call(address, { do: 'successor' }, budget),
    )
    return outcome.kind === 'answer' ? outcome.body : null
  }

  #recordSuccessor(reported: Successor | null): void {
    const { driver, log, host } = this.#deps
    const { group } = driver.replica
    if (reported === null || group === null || !reported.replaces.includes(group)) return
    // Another member of the old group may repeat outdated news of the new group, which must not replace newer news.
    if (reported.lastIndex <= (this.#successorInEffect?.lastIndex ?? 0)) return
    const before = this.whyExcluded
    this.#knownSuccessor = reported
    const { whyExcluded } = this
    if (whyExcluded !== null && before === null) log.error(`raft: ${whyExcluded}`)
    host?.stopIfGroupReplaced(this.#exclusion)
    void this.#store()
  }

  /**
   * Saves what this member has heard of the new group. Each periodic check calls this, so a failed write is retried. A change of only
   * `lastIndex` is not written, because that changes all the time.
   */
  async #store(): Promise<void> {
    const { folder, log } = this.#deps
    const comparable = JSON.stringify(this.#knownSuccessor && { ...this.#knownSuccessor, lastIndex: 0 })
    if (this.#knownSuccessor === null || comparable === this.#storedText) return
    this.#storedText = comparable
    this.#lastWrite = this.#lastWrite
      .then(() => writeAtomically(folder, FILE, Buffer.from(JSON.stringify(this.#knownSuccessor))))
      .catch((error: Error) => {
        this.#storedText = ''
        log.warning(`raft: ${error.message}`)
      })
    await this.#lastWrite
  }

  async #survey(): Promise<Survey> {
    const { driver, clock } = this.#deps
    const host = (await this.#deps.host?.describe()) ?? null
    const { id, leader, membership, lastIndex } = driver.replica.raft.status
    const hasLeader = leader !== null && this.whyExcluded === null
    const keys = latestKeys(driver.replica).withPrefix('/')
    return {
      id,
      group: driver.replica.group,
      ...membership,
      hasLeader,
      leaderlessMs: hasLeader ? 0 : Math.round(elapsedMs(this.#leaderSeenAt, clock.now())),
      lastIndex,
      successor: this.#successorToReport,
      host,
      keys: keys.map(({ key, value, lease }) => ({ key, value, isLeased: lease !== null })),
    }
  }

  /**
   * Founds the successor with this member as its only voter, after a copy of the old log was saved. It refuses if its group has changed since the
   * survey, or works again.
   */
  async #refound(body: JsonObject): Promise<JsonObject> {
    const { driver, folder, log } = this.#deps
    const { replica } = driver
    const refounding = parseRefounding(body['refounding'])
    if (!refounding) return { failed: 'the request cannot be understood' }
    const obstacle = (): string | null => {
      if (replica.group !== body['instead'] || this.#isRefounding) return 'its Raft group has changed meanwhile'
      return (
        driver.failure ?? (replica.raft.leader !== null && !this.whyExcluded ? 'its Raft group has a leader' : null)
      )
    }
    // The obstacles are checked again after the copy, because the group may have elected a leader meanwhile.
    const failed = obstacle() ?? (await keepCopy(folder, `before-${refounding.group}`)) ?? obstacle()
    if (failed !== null) return { failed }
    const { id, term, lastIndex } = replica.raft.status
    const snapshot = refoundingSnapshot(id, term, {
      ...refounding,
      lastIndex: Math.max(lastIndex, refounding.lastIndex),
    })
    log.warning(`raft: founding group ${refounding.group} in place of ${replica.group ?? 'none'}, on request`)
    this.#isRefounding = true
    // The member sends the new group's first snapshot to itself, which replaces its log as a leader's snapshot would.
    driver.step({ from: id, to: id, term: term + 1, body: { kind: 'snapshot', snapshot } })
    // A member whose disk is full accepts no message.
    const isTaken = replica.raft.log.lastIndex === snapshot.index
    if (isTaken) await new Promise<void>((resolve) => replica.whenApplied(snapshot.index, resolve))
    this.#isRefounding = false
    if (!isTaken) return { failed: 'its Raft log cannot be written' }
    replica.raft.campaign()
    driver.startWork()
    return { done: 'founded' }
  }
}
