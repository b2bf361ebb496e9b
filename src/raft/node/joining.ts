// How a starting member of the embedded Raft gets into its group: it founds the group, asks to be admitted to an existing one, or waits. Two groups
// for one cluster would mean two leader locks, so in doubt it waits and reports why. "Partners" are the addresses in `raft.partner_addrs`.

import type { Budget, Clock } from '../../ports/clock.ts'
import { withBudget } from '../../ports/clock.ts'
import type { RaftWait } from '../../ports/insight.ts'
import type { Log } from '../../ports/log.ts'
import { majority, memberIds } from '../core/membership.ts'
import type { NodeId } from '../core/types.ts'
import { foundingSnapshotData } from '../replica/group.ts'
import { addressOf, isSeated, mayVote } from '../replica/identity.ts'
import type { CallOutcome } from '../transport/mesh.ts'
import type { Driver } from './driver.ts'
import { folderName } from './options.ts'
import { areOfDifferentGroups } from './outsiders.ts'
import { type MembershipReport, membershipReport, parseMembershipReport, type Request } from './requests.ts'

/** The progress of joining. `arrived` means that this member has its seat (`isSeated`) and a leader. Until then `reason` is `wait` as a line of the log. */
export type JoinProgress =
  | { readonly kind: 'arrived' }
  | { readonly kind: 'on the way'; readonly reason: string; readonly wait: RaftWait }

interface JoiningDeps {
  readonly id: NodeId
  readonly partners: readonly string[]
  /** The ID of the group, should this member found it. */
  readonly newGroup: string
  /** Why this member must not found a group, or `null` if it may. */
  readonly foundingRefusal: () => string | null
  readonly driver: Driver
  /** Says why this member is excluded: `matriarchctl recover` has replaced its group with one that leaves it out. Otherwise it returns `null`. */
  readonly whyExcluded: () => string | null
  /** Returns a signal that aborts at the next change of the leader, and when this member stops. */
  readonly leaderChange: () => AbortSignal
  readonly clock: Clock
  readonly log: Log
  readonly call: (address: string, request: Request, budget: Budget) => Promise<CallOutcome>
}

interface Answers {
  /** These come from members without a log, or with a log of this member's group. */
  readonly reports: readonly MembershipReport[]
  /** These come from members whose log belongs to another Raft group. */
  readonly foreign: readonly MembershipReport[]
  /** Why a member that runs does not admit this one. */
  readonly refusal: string | undefined
}

const IF_LOST =
  'Start the other hosts, or repair the network to them. Only if most Raft logs are lost for good, run matriarchctl recover on a host with data'
const NO_LEADER: RaftWait = { because: 'waiting for a leader', lacksOnlyLeader: true }

const onTheWay = (wait: RaftWait): JoinProgress => ({ kind: 'on the way', reason: `raft: ${wait.because}`, wait })

const ROUND_MS = 300
const ANSWER_MS = 1000
/** A voter waits this many rounds for a leader before it asks the other members. */
const ROUNDS_BEFORE_ASKING = 10

/**
 * Finds the group for an empty member, which is one without a Raft log. If another member reports a group with a leader, this one asks to be admitted
 * there. If a majority of the configured members is empty and none reports a log, the lowest configured address founds the group with those that have
 * answered. The others wait for that founder, even if it is silent. If only a minority answers, no group is founded, because the silent members may
 * already have one. A member with a log joins only the group of that log.
 */
export class Joining {
  readonly #deps: JoiningDeps
  #hasEverJoined = false
  #hasAskedToJoin = false
  /** Why this member hears no leader although it had joined, as `diagnoseMissingLeader` last found; `null`: no cause is known. */
  #leaderlessCause: string | null = null
  /**
   * At these partner addresses a member answers with this member's own address. Either they lead back here, or two members are configured with
   * the same `self_addr`.
   */
  #addressesOfSelf: readonly string[] = []
  #reportedMembers: readonly NodeId[] = []
  #progress: JoinProgress = onTheWay({ because: 'no peer was asked yet' })

  constructor(deps: JoiningDeps) {
    this.#deps = deps
  }

  get progress(): JoinProgress {
    return this.#progress
  }

  /** The members of the group as the others have last reported them. This member's own log may be empty or outdated. */
  get reportedMembers(): readonly NodeId[] {
    return this.#progress.kind === 'arrived' && this.#deps.driver.replica.raft.leader !== null
      ? []
      : this.#reportedMembers
  }

  /** Whether this member has `arrived` at any time since its start, be it as a founder, as a newcomer or as a returning voter. */
  get hasEverJoined(): boolean {
    return this.#hasEverJoined
  }

  /** Since its start, whatever the answer. It is false for a founder, and for a member that already belonged. */
  get hasAskedToJoin(): boolean {
    return this.#hasAskedToJoin
  }

  /** Runs until this member has its seat and a leader. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#deps
    for (let round = 0; !signal.aborted; round += 1) {
      const leaderChange = this.#deps.leaderChange()
      const wait = await this.#round(round, signal)
      if (wait === null) {
        this.#hasEverJoined = true
        this.#progress = { kind: 'arrived' }
        return
      }
      if (this.#progress.kind === 'on the way' && this.#progress.wait.because !== wait.because)
        log.info(`raft: ${wait.because}`)
      this.#progress = onTheWay(wait)
      await clock.sleep(ROUND_MS, leaderChange)
    }
  }

  /** @returns why this member lacks its seat or a leader, or `null` if it has both */
  async #round(round: number, signal: AbortSignal): Promise<RaftWait | null> {
    const { driver, id } = this.#deps
    const { raft } = driver.replica
    const knowsNoMembers = memberIds(raft.log.membership).length === 0
    const hasSeat = isSeated(raft.log.membership, id)
    const whyExcluded = this.#deps.whyExcluded()
    if (whyExcluded !== null) {
      // This member stays out, but still contacts the others now and then. That tells the group which has replaced its group that it is running
      // again.
      if (round % ROUNDS_BEFORE_ASKING === 0) await this.#askMemberships(signal)
      return { because: whyExcluded }
    }
    if (hasSeat && raft.leader !== null) return null
    if (driver.failure !== null) return { because: driver.failure }
    // A voter only waits for a leader, and asks the others just once in `ROUNDS_BEFORE_ASKING` rounds. In between it repeats its last reason.
    if (hasSeat && round % ROUNDS_BEFORE_ASKING !== ROUNDS_BEFORE_ASKING - 1)
      return round > 0 && this.#progress.kind === 'on the way' ? this.#progress.wait : NO_LEADER
    const { reports, foreign, refusal } = await this.#askMemberships(signal)
    const group = reports.find((report) => report.voters.length > 0 && report.leader !== null)
    // A group with a leader is joined. If any member, including this one, has a log but no leader, this one waits.
    if (group) return { because: await this.#join(group, signal) }
    if (foreign.length > 0) return { because: otherGroupText(id, foreign) }
    const withLog = reports.filter((report) => report.voters.length > 0)
    if (withLog.length > 0)
      return { ...NO_LEADER, because: `the group of ${addressesOf(withLog)} has no leader at the moment. ${IF_LOST}` }
    if (!knowsNoMembers) return { ...NO_LEADER, because: `waiting for a majority of the group. ${IF_LOST}` }
    if (refusal !== undefined) return { because: refusal }
    // The snapshot of a member that has founded the group may have arrived while this member was asking the others.
    return raft.log.lastIndex > 0 ? NO_LEADER : { because: this.#foundGroup(reports) }
  }

  /** Asks the others why no leader is heard. This member may have been removed, and would not be told so unasked. */
  async diagnoseMissingLeader(signal: AbortSignal): Promise<void> {
    const { id, log } = this.#deps
    const answers = await this.#askMemberships(signal)
    const reason = this.#deps.whyExcluded() ?? whyNoLeaderIsHeard(id, answers)
    if (reason !== null && reason !== this.#leaderlessCause) log.warning(reason)
    this.#leaderlessCause = reason
  }

  /** Why this member takes no part in a group. `null` if it does, or if the cause is unknown. */
  get whyOutsideGroup(): string | null {
    if (this.#progress.kind === 'on the way') return this.#progress.reason
    return this.#deps.driver.replica.raft.leader === null ? this.#leaderlessCause : null
  }

  /** @returns one report for each other member, even if several configured addresses lead to it */
  async #askMemberships(signal: AbortSignal): Promise<Answers> {
    const { clock, call, id, driver, partners } = this.#deps
    const addresses = new Set([...partners, ...memberIds(driver.replica.raft.log.membership).map(addressOf)])
    addresses.delete(addressOf(id))
    const refusals: string[] = []
    const ask = async (address: string, budget: Budget) => {
      const outcome = await call(address, { do: 'membership', asker: membershipReport(driver.replica) }, budget)
      if (outcome.kind !== 'answer' && outcome.cause === 'refused') refusals.push(outcome.reason)
      const report = outcome.kind === 'answer' ? parseMembershipReport(outcome.body) : null
      return report && { address, report }
    }
    const asked = await withBudget(clock, ANSWER_MS, signal, (budget) =>
      Promise.all([...addresses].map((address) => ask(address, budget))),
    )
    const answers = asked.filter((answer) => answer !== null)
    const isSelf = ({ report }: { readonly report: MembershipReport }): boolean =>
      addressOf(report.id) === addressOf(id)
    this.#addressesOfSelf = answers.filter(isSelf).map(({ address }) => address)
    const others = answers.filter((answer) => !isSelf(answer)).map(({ report }) => report)
    const all = [...new Map(others.map((report) => [addressOf(report.id), report])).values()]
    const own = membershipReport(driver.replica)
    const foreign = all.filter((report) => areOfDifferentGroups(own, report))
    this.#reportedMembers = all.flatMap(memberIds)
    return { reports: all.filter((report) => !foreign.includes(report)), foreign, refusal: refusals.sort()[0] }
  }

  /**
   * Asks the member that has reported `group` to admit this one, unless it has its seat already. That member may forward the request once (`hops`), to
   * its leader. Returns what this member waits for next.
   */
  async #join(group: MembershipReport, signal: AbortSignal): Promise<string> {
    const { clock, call, id, driver } = this.#deps
    if (isSeated(group, id)) return 'waiting to hear from the leader'
    this.#hasAskedToJoin = true
    const asker = membershipReport(driver.replica)
    const outcome = await withBudget(clock, 2 * ANSWER_MS, signal, (budget) =>
      call(addressOf(group.id), { do: 'join', id, asker, hops: 1 }, budget),
    )
    if (outcome.kind !== 'answer') return `joining the group of ${addressOf(group.id)}: ${outcome.reason}`
    const { failed } = outcome.body
    return typeof failed === 'string' ? `joining the group: ${failed}` : 'joining the group'
  }

  /**
   * Founds the group if this member has the lowest configured address and a majority of the configured members is empty. @returns what it waits for
   * next
   */
  #foundGroup(reports: readonly MembershipReport[]): string {
    const { id, partners, driver, log, newGroup, foundingRefusal } = this.#deps
    if (!mayVote(id)) return `waiting for ${partners.join(', ')} to found the group`
    const self = addressOf(id)
    const configured = [...new Set([self, ...partners])].sort()
    const emptyMembers = reports.filter((report) => mayVote(report.id) && configured.includes(addressOf(report.id)))
    const needed = majority(configured.length)
    if (emptyMembers.length + 1 < needed) {
      const missing = `to found the group, ${needed} of ${configured.join(', ')} must be there`
      const [alias] = this.#addressesOfSelf
      if (alias === undefined) return missing
      return `${missing}; what answers at ${alias} calls itself ${self}, as this member does: compare raft.self_addr there, and set raft.bind_addr where members share a host`
    }
    // Only now is it known that the group is new. A member with a wiped disk must not be told to change its password.
    const refusal = foundingRefusal()
    if (refusal !== null) return refusal
    const [founder] = configured
    if (founder !== self)
      return `waiting for ${founder} to found the group. If that host is lost, take it out of raft.partner_addrs`
    const voters = [id, ...emptyMembers.map((report) => report.id)]
    log.info(`raft: founding a group of ${voters.map(addressOf).join(', ')}`)
    // The founder gives itself a first snapshot that lists the voters, as if a leader had sent it, and then starts an election.
    const snapshot = { index: 1, term: 1, membership: { voters, learners: [] }, data: foundingSnapshotData(newGroup) }
    driver.step({ from: id, to: id, term: 1, body: { kind: 'snapshot', snapshot } })
    driver.replica.raft.campaign()
    driver.startWork()
    return 'waiting for the first election'
  }
}

function addressesOf(reports: readonly MembershipReport[]): string {
  return reports.map(({ id }) => addressOf(id)).join(', ')
}

function otherGroupText(id: NodeId, foreign: readonly MembershipReport[]): string {
  return `this member stays out: its log is of another group than that of ${addressesOf(foreign)}. It may hold the real data: do not empty it. If they have no data, run matriarchctl recover here. To join them, stop it, move ${folderName(addressOf(id))} out of raft.data_dir and start it. If they have data, move its data directory away too before that start, and keep it: it may have commits that they lack. See "Another group's log" in docs/disaster-recovery.md`
}

/** Gives the reason if the others have a leader but no longer list this member, or belong to another group. Otherwise it returns `null`. */
function whyNoLeaderIsHeard(id: NodeId, { reports, foreign }: Answers): string | null {
  const group = reports.find((report) => report.voters.length > 0 && report.leader !== null)
  if (!group) return foreign.length > 0 ? `raft: ${otherGroupText(id, foreign)}` : null
  if (group.voters.includes(id) || group.learners.includes(id)) return null
  const members = group.voters.map(addressOf).join(', ')
  return `raft: this member does not belong to the group of ${members} any more; a restart lets it join again`
}
