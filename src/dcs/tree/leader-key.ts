import type { Version } from '../../cluster/keys/stored.ts'
import { type ClusterView, KEYS } from '../../cluster/keys/view.ts'
import type { Budget } from '../../ports/clock.ts'
import { DONE, type ElectionBasis, expectedKeyVersions, type Lease, type StoreOutcome } from '../../ports/dcs.ts'
import type { Log } from '../../ports/log.ts'
import { conditionHolds, splitConditions, unchangedSince } from './conditions.ts'
import { checkedWrite } from './refusal.ts'
import type { Condition, ExtraWrite, Tree, Write, WriteOutcome } from './tree.ts'

const LEADER = KEYS.leader
const ABSENT: Condition = { kind: 'absent', key: LEADER }
/** The most attempts that `take` makes if the leader key keeps changing meanwhile. */
const TAKE_ATTEMPTS = 3

/**
 * The operations on the leader lock, for every kind of DCS (spec dcs.md 1.3). The leader key has this member's name as its value, and is bound to
 * this member's session, so that it expires without renewal. A request may arrive late or lose its answer, so every write is conditional.
 */
export class LeaderKey {
  readonly #tree: Tree
  readonly #name: string
  readonly #log: Log
  /**
   * The conditions that decided the election, until they are known to have held when the lock was taken. This is only for a DCS that cannot
   * check them in the same step. Until then this member must not use the lock, even if the answer to its acquisition was lost.
   */
  #uncheckedConditions: readonly Condition[] | null = null
  /**
   * The calls of `rewrite` that are under way. A release waits for them, because a rewrite changes the version on which the release is conditional,
   * and the leader key would stay.
   */
  readonly #rewrites = new Set<Promise<unknown>>()
  #releasesUnderWay = 0

  constructor(tree: Tree, name: string, log: Log) {
    this.#tree = tree
    this.#name = name
    this.#log = log
  }

  /** Creates the leader key if it is absent, and if the keys on which the election was decided (`basis`) have not changed since. */
  async acquire(budget: Budget, basis: ElectionBasis = {}): Promise<StoreOutcome<Lease>> {
    const unchanged = expectedKeyVersions(basis).map(([key, seen]) => unchangedSince(key, seen))
    const { inSameStep, separate } = splitConditions(this.#tree.atomic, LEADER, unchanged)
    this.#uncheckedConditions = separate.length > 0 ? separate : null
    const outcome = await this.#write([[ABSENT, ...inSameStep]], budget)
    // The key is this member's even if an attempt whose answer was lost has created it, in this operation or an earlier one.
    const lease = outcome.kind === 'applied' ? outcome.lease : this.#leaseOfOwn(outcome)
    if (lease) return this.#leaseIfVerified(lease, budget)
    if (outcome.kind === 'not-applied') {
      this.#uncheckedConditions = null
      this.#log.info('Could not take out TTL lock')
      const { present } = outcome
      const reason = present
        ? `${present.text} has the leader lock`
        : 'what decided the election has changed in the DCS since'
      return { kind: 'refused', reason }
    }
    if (outcome.kind !== 'applied') this.#log.warning(`Could not write the leader key: ${outcome.reason}`)
    return asLease(outcome, 'refused')
  }

  /**
   * Renews the lock. If the leader key is unchanged, this only prolongs the session.
   * @param mayCreate whether a leader key that has expired may be created again
   * @param extraWrite another write that the DCS may carry out together with the renewal
   */
  async renew(
    view: ClusterView,
    budget: Budget,
    mayCreate = true,
    extraWrite?: ExtraWrite,
  ): Promise<StoreOutcome<Lease>> {
    const text = this.#name
    const session = view.leader?.name === text ? view.leader.session : null
    const kept = await this.#tree.prolong({ key: LEADER, text, session, mustAskDcs: true }, budget, extraWrite)
    // A denied permission or an error of the DCS does not say which member has the lock.
    if (kept.kind === 'forbidden' || kept.kind === 'unknown') return { kind: 'unknown', reason: kept.reason }
    if (kept.kind === 'kept') return { kind: 'done', value: kept.lease }
    // The key is gone, has another value or is bound to another session, so it has to be written again.
    const ours: Condition = { kind: 'text', key: LEADER, text }
    const outcome = await this.#write(mayCreate ? [[ours], [ABSENT]] : [[ours]], budget)
    if (outcome.kind === 'not-applied') {
      return { kind: 'refused', reason: `${outcome.present?.text ?? 'no member'} has the leader lock` }
    }
    return asLease(outcome, 'unknown')
  }

  /**
   * Overwrites the leader key, but only in the version that it had at the time of the call. A request that a hung server carries out an
   * hour later must not take the lock from another member.
   */
  async take(budget: Budget): Promise<StoreOutcome<Lease>> {
    this.#uncheckedConditions = null
    let seen: Version | null = this.#tree.cachedKeys?.get(LEADER)?.version ?? null
    for (let round = 1; ; round += 1) {
      const outcome = await this.#write([[unchangedSince(LEADER, seen)]], budget)
      if (outcome.kind !== 'not-applied') return asLease(outcome, 'refused')
      const lease = this.#leaseOfOwn(outcome)
      if (lease) return { kind: 'done', value: lease }
      if (round === TAKE_ATTEMPTS) return { kind: 'refused', reason: 'others keep writing the leader key' }
      seen = outcome.present?.version ?? null
    }
  }

  /**
   * Gives this member's leader key a new version. In fast failover the replicas may delete the key at the version that the leader has announced to
   * them, and a rewrite withdraws that permission.
   * @param replaces the version that was announced last
   */
  async rewrite(replaces: Version | null, budget: Budget): Promise<StoreOutcome<Version>> {
    if (this.isUnverified || this.#releasesUnderWay > 0)
      return { kind: 'unknown', reason: 'the leader key is being taken or released' }
    const newValue = { text: this.#name, onSession: true }
    const onlyIf: Write['onlyIf'] = [[{ kind: 'text', key: LEADER, text: this.#name }]]
    const writing = checkedWrite(
      this.#tree,
      { key: LEADER, newValue, onlyIf, effort: 'once', strictVersion: true },
      budget,
    )
    this.#rewrites.add(writing)
    const outcome = await writing.finally(() => this.#rewrites.delete(writing))
    if (outcome.kind === 'forbidden' || outcome.kind === 'unknown') return { kind: 'unknown', reason: outcome.reason }
    if (outcome.kind === 'not-applied' && outcome.present?.text !== this.#name)
      return { kind: 'refused', reason: ownerText(outcome.present?.text) }
    // An adapter that has lost an answer reports success if the key has this member's name. But only a new version proves a rewrite.
    if (outcome.kind === 'not-applied' || outcome.version === null || outcome.version === replaces)
      return { kind: 'unknown', reason: 'the DCS did not confirm a new version of the leader key' }
    return { kind: 'done', value: outcome.version }
  }

  /** Deletes another member's leader key in fast failover, unless that member has rewritten it since it announced `version`. */
  async revoke(leader: string, version: Version, budget: Budget): Promise<StoreOutcome> {
    const onlyIf: Write['onlyIf'] = [[{ kind: 'text', key: LEADER, text: leader }, unchangedSince(LEADER, version)]]
    const outcome = await checkedWrite(
      this.#tree,
      { key: LEADER, newValue: null, onlyIf, effort: 'once', strictVersion: true },
      budget,
    )
    if (outcome.kind === 'applied') return DONE
    if (outcome.kind !== 'not-applied') return { kind: 'unknown', reason: outcome.reason }
    const owner = outcome.present?.text
    return { kind: 'refused', reason: owner === leader ? `${leader} has rewritten the leader key` : ownerText(owner) }
  }

  async release(budget: Budget): Promise<StoreOutcome> {
    this.#releasesUnderWay += 1
    try {
      if (this.#rewrites.size > 0) await Promise.all(this.#rewrites)
      return await this.#release(budget)
    } finally {
      this.#releasesUnderWay -= 1
    }
  }

  /** Deletes only the known version of the leader key, because a late release must not delete a lock that was taken again since. */
  async #release(budget: Budget): Promise<StoreOutcome> {
    const { cachedKeys } = this.#tree
    const known = cachedKeys?.get(LEADER)
    const refused: StoreOutcome = { kind: 'refused', reason: 'the leader key is not ours' }
    // Without a cache the version is unknown, and the deletion depends only on the member's name.
    if (cachedKeys && known?.text !== this.#name) return refused
    const conditions: Condition[] = [{ kind: 'text', key: LEADER, text: this.#name }]
    if (known) conditions.push({ kind: 'version', key: LEADER, version: known.version })
    const outcome = await checkedWrite(
      this.#tree,
      { key: LEADER, newValue: null, onlyIf: [conditions], effort: 'once' },
      budget,
    )
    if (outcome.kind === 'applied') return DONE
    if (outcome.kind === 'not-applied') return refused
    return { kind: outcome.kind === 'forbidden' ? 'refused' : 'unknown', reason: outcome.reason }
  }

  /** Whether the lock in this member's name must not be used yet, because the conditions of the election are still to be checked. */
  get isUnverified(): boolean {
    return this.#uncheckedConditions !== null
  }

  /**
   * Checks the conditions of the election after the lock was taken, for a DCS that cannot do both in one step. No other member can become
   * the leader now. If a condition no longer holds, the lock is released before it was used.
   */
  async verifyElectionBasis(budget: Budget): Promise<StoreOutcome> {
    const conditions = this.#uncheckedConditions
    if (conditions === null) return DONE
    const read = await this.#tree.readAll(
      budget,
      conditions.map(({ key }) => key),
    )
    if (read.kind !== 'done') return read
    if (conditions.every((condition) => conditionHolds(condition, read.value))) {
      this.#uncheckedConditions = null
      return DONE
    }
    // The election was decided on outdated keys, so the cache must be read anew.
    this.#tree.invalidateCache?.('what decided the election has changed')
    const text = this.#name
    const onlyIf: Write['onlyIf'] = [[{ kind: 'text', key: LEADER, text }]]
    const outcome = await checkedWrite(this.#tree, { key: LEADER, newValue: null, onlyIf, effort: 'persist' }, budget)
    if (outcome.kind === 'forbidden' || outcome.kind === 'unknown') return { kind: 'unknown', reason: outcome.reason }
    this.#uncheckedConditions = null
    return { kind: 'refused', reason: 'what decided the election has changed in the DCS since' }
  }

  async #leaseIfVerified(lease: Lease, budget: Budget): Promise<StoreOutcome<Lease>> {
    const proof = await this.verifyElectionBasis(budget)
    return proof.kind === 'done' ? { kind: 'done', value: lease } : proof
  }

  #write(onlyIf: Write['onlyIf'], budget: Budget): Promise<WriteOutcome> {
    const newValue = { text: this.#name, onSession: true }
    return checkedWrite(this.#tree, { key: LEADER, newValue, onlyIf, effort: 'persist' }, budget)
  }

  /** Returns the lease if a write was refused only because the leader key already belongs to this member's current session. */
  #leaseOfOwn(outcome: WriteOutcome): Lease | null {
    if (outcome.kind !== 'not-applied' || outcome.present?.text !== this.#name) return null
    return outcome.present.session === this.#tree.session ? outcome.lease : null
  }
}

function ownerText(owner: string | undefined): string {
  return owner === undefined ? 'the leader lock is gone' : `${owner} has the leader lock`
}

/** Turns a write of the leader key into its lease. `whenForbidden` is the outcome to report if the DCS has denied the permission. */
function asLease(
  outcome: Exclude<WriteOutcome, { readonly kind: 'not-applied' }>,
  whenForbidden: 'refused' | 'unknown',
): StoreOutcome<Lease> {
  switch (outcome.kind) {
    case 'applied':
      // Without a known duration, the member cannot rely on the lock.
      return outcome.lease
        ? { kind: 'done', value: outcome.lease }
        : { kind: 'unknown', reason: 'the DCS did not say how long the lock lasts' }
    case 'forbidden':
      return { kind: whenForbidden, reason: outcome.reason }
    case 'unknown':
      return outcome
  }
}
