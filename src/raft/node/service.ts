/*
 * The server side of the built-in Raft's requests: reads, writes (`submit`), status, and changes of the membership. A member that is to be admitted
 * describes itself in a `MembershipReport`. That report shows which Raft group its log belongs to, because a log of another group must never be mixed
 * with this group's.
 */
import { OUTDATED } from '../../cluster/agent-kind.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import { elapsedMs, type Instant, later } from '../../cluster/time.ts'
import type { Budget, Clock } from '../../ports/clock.ts'
import { withBudget } from '../../ports/clock.ts'
import { isMember, type MembershipChange, memberIds } from '../core/membership.ts'
import type { NodeId } from '../core/types.ts'
import { addressOf, mayVote, memberAt, nextJoinStep } from '../replica/identity.ts'
import { replacedGroups } from '../replica/refounding.ts'
import type { CallOutcome } from '../transport/mesh.ts'
import type { Driver } from './driver.ts'
import type { Outsiders } from './outsiders.ts'
import {
  type MembershipReport,
  membershipReport,
  parseMembershipReport,
  parseRequest,
  type Request,
} from './requests.ts'

interface ServiceDeps {
  readonly clock: Clock
  readonly call: (address: string, request: Request, budget: Budget) => Promise<CallOutcome>
  readonly isConnected: (address: string) => boolean
  readonly startedAt: Instant
  /** Keeps the list of members that were found to have another group's log. */
  readonly outsiders: Outsiders
  /** Returns why this member is still waiting to take part in a group, or `null` if it takes part. */
  readonly waiting: () => string | null
}

/** A request that only the leader can carry out. `hops` is how often it may still be forwarded. */
type LeaderRequest = Extract<Request, { readonly hops: number }>

/**
 * The time limit for answering a request, after which the requester has probably given up. It is long, because a write can take several slow syncs.
 */
const LIMIT_MS = 60_000
const REPORT_MS = 2500

/** Answers the requests of other members and clients. A request that only the leader can carry out is forwarded to the leader, at most once. */
export class RaftRequestHandler {
  readonly #driver: Driver
  readonly #deps: ServiceDeps

  constructor(driver: Driver, deps: ServiceDeps) {
    this.#driver = driver
    this.#deps = deps
  }

  async answer(body: JsonObject, isFromOtherGroup: boolean): Promise<JsonObject> {
    const request = parseRequest(body)
    if (!request) return { failed: 'the request cannot be understood' }
    if (this.#driver.failure !== null) return { failed: this.#driver.failure, again: this.#driver.failure }
    if (isFromOtherGroup && request.do !== 'membership') return retryLater('this member belongs to another group')
    switch (request.do) {
      case 'membership':
        return this.#membership(request.asker ?? null)
      case 'status':
        return this.#status()
      case 'read':
        return this.#read(request.prefix)
      case 'submit':
      case 'join':
      case 'add':
      case 'remove':
      case 'transfer':
        return this.#runAtLeader(request)
    }
  }

  #membership(asker: MembershipReport | null): JsonObject {
    const own = membershipReport(this.#driver.replica)
    if (asker) this.#deps.outsiders.recordIfOtherGroup(own, asker)
    return { ...own }
  }

  #status(): JsonObject {
    const { raft, group } = this.#driver.replica
    const { id, role, term, leader, membership, committed, applied, firstIndex, lastIndex, followers } = raft.status
    const members = memberIds(membership).map((one) => {
      const address = addressOf(one)
      const follower = followers.find((candidate) => candidate.id === one)
      return {
        address,
        voter: membership.voters.includes(one),
        ...(mayVote(one) ? {} : { staysLearner: true }),
        leader: one === leader,
        connected: one === id || this.#deps.isConnected(address),
        ...(follower ? { match: follower.match, active: follower.active } : {}),
      }
    })
    return {
      self: addressOf(id),
      group,
      waiting: this.#deps.waiting(),
      role,
      term,
      leader: leader === null ? null : addressOf(leader),
      members,
      committed,
      applied,
      logLength: lastIndex - firstIndex + 1,
      uptimeMs: Math.round(elapsedMs(this.#deps.startedAt, this.#deps.clock.now())),
    }
  }

  /** Returns the keys below `prefix`, once a leader has confirmed that this member's copy is current. */
  #read(prefix: string): Promise<JsonObject> {
    const { replica } = this.#driver
    return this.#answerInTime((done) => {
      return replica.read((confirmed) => {
        done(
          confirmed
            ? { keys: replica.kvs.withPrefix(prefix).map((kv) => ({ ...kv })) }
            : { failed: 'no leader is elected at the moment' },
        )
      })
    })
  }

  async #runAtLeader(request: LeaderRequest): Promise<JsonObject> {
    const { raft } = this.#driver.replica
    const { leader } = raft
    if (raft.isLeader) return this.#carryOutAsLeader(request)
    if (leader === null) return retryLater('no leader is elected at the moment')
    if (request.hops <= 0) return retryLater('this member does not lead')
    const outcome = await this.#call(addressOf(leader), { ...request, hops: 0 }, LIMIT_MS)
    return outcome.kind === 'answer' ? outcome.body : retryLater(outcome.reason)
  }

  #carryOutAsLeader(request: LeaderRequest): Promise<JsonObject> | JsonObject {
    switch (request.do) {
      case 'submit':
        return this.#answerInTime((done) => {
          this.#driver.replica.submit(request.command, (outcome) => {
            if (outcome.kind === 'applied') done({ index: outcome.index, result: outcome.result })
            else done(retryLater(outcome.kind === 'waiting' ? outcome.reason : 'the leader changes'))
          })
        })
      case 'join':
        return this.#join(request.id, request.asker)
      case 'add':
        return this.#add(request.address)
      case 'remove':
        return this.#remove(request.address)
      case 'transfer':
        return this.#transfer(request.address)
    }
  }

  /** Handles a member's own request to join. Without its report (`asker`) it might bring another group's log. */
  #join(id: NodeId, asker: MembershipReport | null): JsonObject {
    if (asker === null) return { failed: `${addressOf(id)} ${OUTDATED}` }
    return asker.id === id ? this.#admit(asker) : retryLater(`another member answers at ${addressOf(id)}`)
  }

  /** @returns the report, or the reason why there is none */
  async #reportFrom(address: string): Promise<MembershipReport | string> {
    const outcome = await this.#call(address, { do: 'membership' }, REPORT_MS)
    if (outcome.kind !== 'answer') return outcome.reason
    return parseMembershipReport(outcome.body) ?? `${address} does not answer as a member does`
  }

  /** Takes the next step of a member's admission, unless its log belongs to another group. */
  #admit(report: MembershipReport): JsonObject {
    const { replica } = this.#driver
    // A member whose log is from before group IDs cannot tell that `matriarchctl recover` has replaced its group. So a group that `recover` has founded
    // refuses a non-member that reports voters but no group ID.
    const isLeftBehind =
      report.group === null &&
      report.voters.length > 0 &&
      !isMember(replica.raft.log.membership, report.id) &&
      replacedGroups(replica) !== null
    if (this.#deps.outsiders.recordIfOtherGroup(membershipReport(replica), report) || isLeftBehind)
      return { failed: `${addressOf(report.id)} belongs to another group` }
    return this.#nextAdmissionStep(report.id)
  }

  /** Takes one step towards membership: it removes an earlier member at the same address, or adds `id` as a learner. The caller repeats it. */
  #nextAdmissionStep(id: NodeId): JsonObject {
    const next = nextJoinStep(this.#driver.replica.raft.log.membership, id)
    if (next.kind !== 'change') return { done: next.kind }
    return this.#change(next.change)
  }

  /** The new member must be running, because its node ID includes a random part that only its data directory has. */
  async #add(address: string): Promise<JsonObject> {
    const existingId = memberAt(this.#driver.replica.raft.log.membership, address)
    const report = await this.#reportFrom(address)
    if (typeof report === 'string') {
      return existingId
        ? { failed: `${address} belongs to the group already` }
        : { failed: `${address} must be running to be added: ${report}` }
    }
    if (report.id === existingId) return { failed: `${address} belongs to the group already` }
    if (addressOf(report.id) !== address) return { failed: `the member there has the address ${addressOf(report.id)}` }
    // A member that `matriarchctl recover` has left out comes back only by this request, `matriarchctl raft add`. It learns that it is wanted when
    // it finds itself in the new group's membership.
    const isReplaced = report.group !== null && replacedGroups(this.#driver.replica)?.includes(report.group)
    return isReplaced ? this.#nextAdmissionStep(report.id) : this.#admit(report)
  }

  #remove(address: string): JsonObject {
    const { raft } = this.#driver.replica
    const id = memberAt(raft.log.membership, address)
    if (id === null) return { failed: `${address} does not belong to the group` }
    return this.#change({ kind: 'remove', id })
  }

  #transfer(address: string): JsonObject {
    const { raft } = this.#driver.replica
    const id = memberAt(raft.log.membership, address)
    if (id === null) return { failed: `${address} does not belong to the group` }
    if (id === raft.status.id) return { done: 'leads already' }
    if (!raft.transfer(id)) return { failed: `${address} has no vote` }
    this.#driver.startWork()
    return { done: 'asked' }
  }

  #change(change: MembershipChange): JsonObject {
    const proposed = this.#driver.replica.raft.proposeMembership(change)
    this.#driver.startWork()
    if (proposed.kind === 'accepted') return { done: 'under way' }
    return retryLater(proposed.kind === 'waiting' ? proposed.reason : 'the leader changes')
  }

  #call(address: string, request: Request, limitMs: number): Promise<CallOutcome> {
    const { clock, call } = this.#deps
    return withBudget(clock, limitMs, new AbortController().signal, (budget) => call(address, request, budget))
  }

  /** Waits until `begin` calls `done`, but at most `LIMIT_MS`. `begin` may return a function that cancels its work. */
  #answerInTime(begin: (done: (answer: JsonObject) => void) => (() => void) | void): Promise<JsonObject> {
    const { clock } = this.#deps
    const time = clock.deadline(later(clock.now(), LIMIT_MS))
    return new Promise((resolve) => {
      const done = (answer: JsonObject): void => {
        time.done()
        resolve(answer)
      }
      const cancel = begin(done)
      time.signal.addEventListener('abort', () => {
        cancel?.()
        resolve(retryLater('it takes too long'))
      })
      this.#driver.startWork()
    })
  }
}

/** A refusal with the field `again`, which tells the requester that a later attempt may succeed. */
function retryLater(reason: string): JsonObject {
  return { failed: reason, again: reason }
}
