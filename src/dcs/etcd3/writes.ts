import { version } from '../../cluster/keys/stored.ts'
import { KEYS } from '../../cluster/keys/view.ts'
import type { Budget } from '../../ports/clock.ts'
import type { Lease } from '../../ports/dcs.ts'
import type { Mirror } from '../tree/mirror.ts'
import { asOwnWrite, asOwnWrites, deletionsOf } from '../tree/mirror.ts'
import type { Write, WriteOutcome } from '../tree/tree.ts'
import { isLeaseNotFound } from './errors.ts'
import type { CallOutcome, Gateway } from './gateway.ts'
import { put, rangeOfPrefix, readTransactionResult, transaction } from './kv.ts'
import { type HeldLease, isKeepAliveConfirmed, type OwnLease } from './lease.ts'
import { asChange } from './reading.ts'
import { encode, type Header } from './wire.ts'

interface Deps {
  readonly gateway: Gateway
  readonly prefix: string
  /** A client such as `matriarchctl` has neither a mirror nor a lease. */
  readonly mirror: Mirror | null
  readonly lease: OwnLease | null
}

type Attempt =
  | WriteOutcome
  | { readonly kind: 'lease-expired'; readonly reason: string; readonly mayHaveApplied: boolean }

/** Writes and deletes keys in etcd. Each change is applied to the mirror at once. */
export class Writes {
  readonly #deps: Deps

  constructor(deps: Deps) {
    this.#deps = deps
  }

  /** If etcd says that this member's lease has expired, the write is repeated once with a new one. */
  async write(write: Write, budget: Budget): Promise<WriteOutcome> {
    const { mirror, lease } = this.#deps
    const attempt = (held: HeldLease | null): Promise<Attempt> =>
      asOwnWrite(mirror, write, () => this.#send(write, held, budget))
    if (!lease || !write.newValue?.onSession) return toWriteOutcome(await attempt(null))
    for (let round = 1; ; round += 1) {
      const held = await (round === 1 ? lease.ensure(budget) : lease.refresh(budget))
      if (held.kind === 'error') return { kind: 'forbidden', reason: held.error.message }
      if (held.kind === 'unreachable') return { kind: 'unknown', reason: held.reason }
      const outcome = await attempt(held)
      if (round > 1 || outcome.kind !== 'lease-expired') return toWriteOutcome(outcome)
      lease.forget(held.id)
    }
  }

  /** Deletes all keys of the cluster. */
  deleteAll(budget: Budget): Promise<WriteOutcome> {
    const { gateway, prefix, mirror } = this.#deps
    const deletions = deletionsOf(mirror?.cache.keys)
    return asOwnWrites(mirror, deletions, async () => {
      const outcome = await gateway.call('/kv/deleterange', rangeOfPrefix(prefix), budget, 'persist')
      if (outcome.kind !== 'answer') return toWriteOutcome(failed(outcome))
      const { revision } = outcome.header
      for (const { key } of deletions) mirror?.applyOwnWrite({ key, revision, newValue: null })
      return { kind: 'applied', version: null, lease: null }
    })
  }

  /**
   * An attempt whose answer was lost counts as applied if the key already has the new value.
   * @param held the lease to which the key is bound
   */
  async #send(write: Write, held: HeldLease | null, budget: Budget): Promise<Attempt> {
    const { gateway, prefix } = this.#deps
    const id = held?.id ?? null
    const { newValue, effort } = write
    const key = prefix + write.key
    // An empty set of conditions always holds, so no transaction is needed.
    if (write.onlyIf.some((conditions) => conditions.length === 0)) {
      const outcome = newValue
        ? await gateway.call('/kv/put', put(key, newValue.text, id), budget, effort)
        : await gateway.call('/kv/deleterange', { key: encode(key) }, budget, effort)
      if (outcome.kind !== 'answer') return failed(outcome)
      const lease = await this.#leaseAfter(write, held, outcome.header, budget)
      return this.#applied(write, id, lease, outcome.header.revision)
    }
    const outcome = await gateway.call('/kv/txn', transaction(prefix, write, id), budget, effort)
    if (outcome.kind !== 'answer') return failed(outcome)
    const lease = await this.#leaseAfter(write, held, outcome.header, budget)
    const verdict = readTransactionResult(outcome)
    if (verdict.kind === 'applied') return this.#applied(write, id, lease, verdict.revision)
    const { present } = verdict
    if (
      outcome.mayHaveApplied &&
      (newValue ? present?.value === newValue.text && present.lease === id : present === null)
    ) {
      return this.#applied(write, id, lease, present?.modRevision ?? verdict.revision)
    }
    return { kind: 'not-applied', present: present && asChange(prefix, present).newValue, lease }
  }

  /**
   * Returns the lease on which the caller may rely after a write, or `null` if its duration is unknown. For the leader key, the last keep-alive is
   * repeated if it may have been answered by an etcd leader that had already been replaced.
   */
  async #leaseAfter({ key }: Write, held: HeldLease | null, written: Header, budget: Budget): Promise<Lease | null> {
    if (!held) return null
    if (key !== KEYS.leader || isKeepAliveConfirmed(held, written))
      return { sentAt: held.sentAt, lastsMs: held.lastsMs }
    const again = await this.#deps.lease?.refreshWithMajority(this.#deps.prefix + key, budget)
    return again?.kind === 'held' && again.id === held.id ? { sentAt: again.sentAt, lastsMs: again.lastsMs } : null
  }

  #applied({ key, newValue }: Write, session: string | null, lease: Lease | null, revision: string): WriteOutcome {
    const stored = newValue && { text: newValue.text, version: version(revision), session }
    this.#deps.mirror?.applyOwnWrite({ key, revision, newValue: stored })
    return { kind: 'applied', version: stored?.version ?? null, lease }
  }
}

function failed(outcome: Exclude<CallOutcome, { readonly kind: 'answer' }>): Attempt {
  if (outcome.kind === 'unreachable') return { kind: 'unknown', reason: outcome.reason }
  const reason = outcome.error.message
  if (isLeaseNotFound(outcome.error)) return { kind: 'lease-expired', reason, mayHaveApplied: outcome.mayHaveApplied }
  // Where an earlier attempt may have got through, a refusal of the later one proves nothing.
  return { kind: outcome.mayHaveApplied ? 'unknown' : 'forbidden', reason }
}

/**
 * If the lease and its replacement have both expired during a write, the write counts as refused. If an attempt may have been applied, the outcome is
 * unknown.
 */
function toWriteOutcome(attempt: Attempt): WriteOutcome {
  if (attempt.kind !== 'lease-expired') return attempt
  return { kind: attempt.mayHaveApplied ? 'unknown' : 'forbidden', reason: attempt.reason }
}
