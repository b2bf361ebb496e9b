import { version } from '../../cluster/keys/stored.ts'
import { KEYS } from '../../cluster/keys/view.ts'
import type { Budget } from '../../ports/clock.ts'
import type { Lease } from '../../ports/dcs.ts'
import type { Mirror } from '../tree/mirror.ts'
import type { Write, WriteOutcome } from '../tree/tree.ts'
import { isLeaseNotFound } from './errors.ts'
import type { CallOutcome, Gateway } from './gateway.ts'
import { put, rangeOfPrefix, readTransactionResult, transaction } from './kv.ts'
import { type HeldLease, isKeepAliveConfirmed, type OwnLease } from './lease.ts'
import { asChange } from './reading.ts'
import { encode, type Header } from './wire.ts'

/** The components that an agent has, and that a client such as `matriarchctl` lacks. */
interface MemberParts {
  readonly mirror: Mirror
  readonly lease: OwnLease
}

/** `no-lease`: etcd says that the lease has expired. With `doubtful`, an earlier attempt got no answer, and may have been applied. */
type Attempt = WriteOutcome | { readonly kind: 'no-lease'; readonly reason: string; readonly doubtful: boolean }

/**
 * Writes and deletes keys in etcd. Each change is applied at once to the member's cache of the keys (`mirror`), and is announced to `ownWrites`
 * beforehand, so that its watch event does not wake the HA loop.
 */
export class Writes {
  readonly #gateway: Gateway
  readonly #prefix: string
  readonly #member: MemberParts | null

  constructor(gateway: Gateway, prefix: string, member: MemberParts | null) {
    this.#gateway = gateway
    this.#prefix = prefix
    this.#member = member
  }

  /**
   * Writes one key, or deletes it if `write.to` is `null`. With `onSession` the key is bound to this member's lease. If etcd says that the lease has
   * expired, the write is repeated once with a new one.
   */
  async write(write: Write, budget: Budget): Promise<WriteOutcome> {
    const lease = write.to?.onSession ? this.#member?.lease : undefined
    if (!lease) return toWriteOutcome(await this.#attempt(write, null, budget))
    for (let round = 1; ; round += 1) {
      const held = await (round === 1 ? lease.ensure(budget) : lease.refresh(budget))
      if (held.kind === 'error') return { kind: 'forbidden', reason: held.error.message }
      if (held.kind === 'unreachable') return { kind: 'unknown', reason: held.reason }
      const outcome = await this.#attempt(write, held, budget)
      if (round > 1 || outcome.kind !== 'no-lease') return toWriteOutcome(outcome)
      lease.forget(held.id)
    }
  }

  /** Deletes all keys of the cluster. */
  async deleteAll(budget: Budget): Promise<WriteOutcome> {
    const mirror = this.#member?.mirror
    const keys = [...(mirror?.cache.keys.keys() ?? [])]
    const endOwnWrites = keys.map((key) => mirror?.ownWrites.begin(key, null))
    try {
      const outcome = await this.#gateway.call('/kv/deleterange', rangeOfPrefix(this.#prefix), budget, 'persist')
      if (outcome.kind !== 'answer') return toWriteOutcome(failed(outcome))
      const { revision } = outcome.header
      for (const key of keys) mirror?.applyOwnWrite({ key, revision, to: null })
      return { kind: 'applied', version: null, lease: null }
    } finally {
      for (const end of endOwnWrites) end?.()
    }
  }

  /**
   * An attempt whose answer was lost counts as applied if the key already has the new value.
   * @param held the lease to which the key is bound
   */
  async #attempt(write: Write, held: HeldLease | null, budget: Budget): Promise<Attempt> {
    const id = held?.id ?? null
    const { to, effort } = write
    const key = this.#prefix + write.key
    const endOwnWrite = this.#member?.mirror.ownWrites.begin(write.key, to?.text ?? null)
    try {
      // `when` lists alternative sets of conditions, of which one must hold. An empty set always holds, so no transaction is needed.
      if (write.when.some((conditions) => conditions.length === 0)) {
        const outcome = to
          ? await this.#gateway.call('/kv/put', put(key, to.text, id), budget, effort)
          : await this.#gateway.call('/kv/deleterange', { key: encode(key) }, budget, effort)
        if (outcome.kind !== 'answer') return failed(outcome)
        return this.#applied(
          write,
          id,
          await this.#leaseAfter(write, held, outcome.header, budget),
          outcome.header.revision,
        )
      }
      const outcome = await this.#gateway.call('/kv/txn', transaction(this.#prefix, write, id), budget, effort)
      if (outcome.kind !== 'answer') return failed(outcome)
      const lease = await this.#leaseAfter(write, held, outcome.header, budget)
      const verdict = readTransactionResult(outcome)
      if (verdict.kind === 'applied') return this.#applied(write, id, lease, verdict.revision)
      // The conditions did not hold, and `present` is the key as it is now. With `doubtful`, an earlier attempt got no answer and may have written
      // it.
      const { present } = verdict
      if (outcome.doubtful && (to ? present?.value === to.text && present.lease === id : present === null)) {
        return this.#applied(write, id, lease, present?.modRevision ?? verdict.revision)
      }
      return { kind: 'not-applied', present: present && asChange(this.#prefix, present).to, lease }
    } finally {
      endOwnWrite?.()
    }
  }

  /**
   * Returns the lease on which the caller may rely after a write, or `null` if its duration is unknown. For the leader key, the last keep-alive is
   * repeated if it may have been answered by an etcd leader that had already been replaced.
   */
  async #leaseAfter({ key }: Write, held: HeldLease | null, written: Header, budget: Budget): Promise<Lease | null> {
    if (!held) return null
    if (key !== KEYS.leader || isKeepAliveConfirmed(held, written))
      return { sentAt: held.sentAt, lastsMs: held.lastsMs }
    const again = await this.#member?.lease.refreshWithMajority(this.#prefix + key, budget)
    return again?.kind === 'held' && again.id === held.id ? { sentAt: again.sentAt, lastsMs: again.lastsMs } : null
  }

  #applied({ key, to }: Write, session: string | null, lease: Lease | null, revision: string): WriteOutcome {
    const stored = to && { text: to.text, version: version(revision), session }
    this.#member?.mirror.applyOwnWrite({ key, revision, to: stored })
    return { kind: 'applied', version: stored?.version ?? null, lease }
  }
}

function failed(outcome: Exclude<CallOutcome, { readonly kind: 'answer' }>): Attempt {
  if (outcome.kind === 'unreachable') return { kind: 'unknown', reason: outcome.reason }
  const reason = outcome.error.message
  if (isLeaseNotFound(outcome.error)) return { kind: 'no-lease', reason, doubtful: outcome.doubtful }
  // Where an earlier attempt may have got through, a refusal of the later one proves nothing.
  return { kind: outcome.doubtful ? 'unknown' : 'forbidden', reason }
}

/**
 * If the lease and its replacement have both expired during a write, the write counts as refused. If an attempt may have been applied, the outcome is
 * unknown.
 */
function toWriteOutcome(attempt: Attempt): WriteOutcome {
  if (attempt.kind !== 'no-lease') return attempt
  return { kind: attempt.doubtful ? 'unknown' : 'forbidden', reason: attempt.reason }
}
