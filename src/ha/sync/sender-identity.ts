/*
 * PostgreSQL lets any replication connection confirm commits under the `application_name` that it claims.
 * Invariant: a member is `proven` only while one WAL sender has its name, and that process is tied to it by one of:
 * - the member's replication slot, used from the address that the member had before;
 * - the member key, when it shows that the member has received WAL that was written after this sender became the only one with its name.
 * Addresses are only compared with earlier ones, never with `conn_url`, so NAT and proxies do not matter.
 */

import { slotName } from '../../cluster/connections/slot-name.ts'
import type { Member } from '../../cluster/keys/member.ts'
import type { Observed } from '../../cluster/reports/member-problem.ts'
import { elapsedMs, type Instant } from '../../cluster/time.ts'
import type { Lsn } from '../../cluster/wal/lsn.ts'
import type { WalSender } from '../../ports/postgres-sql.ts'

/**
 * Whether a WAL sender is the member whose name it uses. `pending`: there is no evidence yet. `unproven`: the evidence is against it, or is
 * overdue. `duplicate`: several senders use the name.
 */
export type SenderVerdict = 'proven' | 'pending' | 'unproven' | 'duplicate'

/** What is known of the WAL senders that use one member's name. */
export interface SenderNameState {
  /** `null`: no WAL sender uses the name now. */
  readonly verdict: SenderVerdict | null
  readonly senders: readonly SeenSender[]
  /** The last sender that was tied to the member, and the `conn_url` that the member published then. */
  readonly proof: { readonly pid: number; readonly address: string | null; readonly connUrl: string | null } | null
  /**
   * The only sender with this name, while it is not yet proven to be the member. `walEnd` is where the WAL ended when it became the only one.
   * `since` is when the wait for a proof began, and a reconnect does not reset it.
   */
  readonly trial: { readonly pid: number; readonly since: Instant; readonly walEnd: Lsn } | null
}

interface SeenSender {
  readonly pid: number
  readonly address: string | null
  readonly firstSeenAt: Instant
  /** A fingerprint of the standby's last reply (its time and positions), by which a new reply is recognized. */
  readonly reply: string
  readonly repliedAt: Instant
  /** The sender lags behind another one of the same name and has stopped replying, so it is left over from before a reboot. */
  readonly isStale: boolean
}

export interface NameFacts {
  readonly name: string
  /** The member whose name the WAL senders use; `null`: its member key has expired. */
  readonly member: Member | null
  /** The member's tag `replicatefrom` names a running replica, so the WAL that the member receives proves nothing about a sender on this primary. */
  readonly cascades: boolean
  readonly senders: readonly WalSender[]
  readonly usesSlots: boolean
  /** This primary was just promoted, so a standby that caught up from it before the election still streams without a slot. */
  readonly isNewPrimary: boolean
  readonly walEnd: Lsn
  readonly now: Instant
  /** How long the member's key may take to show new WAL. */
  readonly patienceMs: number
}

/** A standby replies every `wal_receiver_status_interval` (10 s) even if nothing is written. */
const STALE_AFTER_MS = 15_000

/** Whether this WAL sender can confirm commits. One that sends a base backup, or has not begun to stream, cannot. */
export function canConfirm({ state }: WalSender): boolean {
  return state !== 'startup' && state !== 'backup'
}

/** Whether the sender uses the member's own replication slot. A sender whose slot is not known passes. */
export function holdsSlotOf(name: string, sender: WalSender): boolean {
  return sender.slotName === undefined || sender.slotName === slotName(name)
}

/** A sender that is not the member may be confirming commits under this name, so the member must not count as synchronous. */
export function mayHaveForeignSender(nameState: SenderNameState | undefined): boolean {
  return nameState?.verdict === 'duplicate' || nameState?.verdict === 'unproven'
}

/**
 * Judges whether the WAL senders that use a member's name are that member.
 * @param before the result of the previous cycle
 */
export function judgeSenderIdentity(before: SenderNameState | undefined, facts: NameFacts): SenderNameState {
  const senders = facts.senders.map((sender) => seenSender(sender, before, facts))
  const [only, another] = facts.senders.filter((_, i) => !senders[i]?.isStale)
  const proof = before?.proof ?? null
  if (!only) return { verdict: null, senders, proof, trial: null }
  // A name gets the benefit of the doubt only while its member has a key, and no foreign sender was suspected in the previous cycle.
  const mayStayPending = facts.member !== null && !mayHaveForeignSender(before)
  if (another) {
    const isPending = mayStayPending && mayHaveReconnected(senders, proof, facts)
    return { verdict: isPending ? 'pending' : 'duplicate', senders, proof, trial: null }
  }
  if (proof?.pid === only.pid) return { verdict: 'proven', senders, proof, trial: null }
  const { member, now, walEnd } = facts
  const { pid, clientAddr: address } = only
  const trial = before?.trial?.pid === pid ? before.trial : { pid, since: before?.trial?.since ?? now, walEnd }
  const hasNewConnUrl = member !== null && member.data.connUrl !== proof?.connUrl
  // Any address is accepted for a first proof, or if the member has moved, as its new `conn_url` shows. Otherwise it must be the last proven one.
  const isExpectedAddress = proof === null || hasNewConnUrl || proof.address === address
  const hasSlot = facts.usesSlots && holdsSlotOf(facts.name, only)
  if ((hasSlot && isExpectedAddress) || hasReceivedBeyond(facts, trial.walEnd)) {
    const connUrl = member?.data.connUrl ?? proof?.connUrl ?? null
    return { verdict: 'proven', senders, proof: { pid, address, connUrl }, trial: null }
  }
  // Where slots are in use, a sender without the member's slot is `unproven` at once, except just after a promotion.
  const isPlausible = mayStayPending && (hasSlot || !facts.usesSlots || facts.isNewPrimary)
  const isPending = isPlausible && elapsedMs(trial.since, now) < facts.patienceMs
  return { verdict: isPending ? 'pending' : 'unproven', senders, proof, trial }
}

/**
 * Whether two senders may be the old and the new connection of one standby. That is possible only without slots, because a slot serves one
 * connection at a time. The old connection must not have replied since the new one appeared.
 */
function mayHaveReconnected(
  senders: readonly SeenSender[],
  proof: SenderNameState['proof'],
  facts: NameFacts,
): boolean {
  const old = senders.find(({ pid }) => pid === proof?.pid)
  const [next, third] = senders.filter((one) => one !== old && !one.isStale)
  if (facts.usesSlots || !old || !next || third) return false
  return old.repliedAt <= next.firstSeenAt && elapsedMs(next.firstSeenAt, facts.now) < facts.patienceMs
}

/** Whether the member key shows that the member has streamed WAL beyond `position` from this primary. */
function hasReceivedBeyond({ member, cascades }: NameFacts, position: Lsn): boolean {
  if (member === null || cascades || member.data.replicationState === 'in archive recovery') return false
  return member.data.role === 'replica' && (member.data.xlogLocation ?? 0) > position
}

function seenSender(sender: WalSender, before: SenderNameState | undefined, { senders, now }: NameFacts): SeenSender {
  const { pid, clientAddr: address, flushLsn } = sender
  const reply = `${sender.repliedAt} ${sender.writeLsn} ${flushLsn}`
  const earlier = before?.senders.find((one) => one.pid === pid)
  const repliedAt = earlier?.reply === reply ? earlier.repliedAt : now
  const isBehind = senders.some((other) => (other.flushLsn ?? 0) > (flushLsn ?? 0))
  const isStale = isBehind && elapsedMs(repliedAt, now) >= STALE_AFTER_MS
  return { pid, address, firstSeenAt: earlier?.firstSeenAt ?? now, reply, repliedAt, isStale }
}

/** The problem that the leader reports; `null`: no WAL sender with this name is suspected of being foreign. */
export function foreignSender(name: string, nameState: SenderNameState): Observed<'foreign_sender'> | null {
  if (!mayHaveForeignSender(nameState)) return null
  const live = nameState.senders.filter(({ isStale }) => !isStale)
  const addresses = [...new Set(live.map(({ address }) => address))]
  return { member: name, addresses, connections: live.length, isDuplicate: nameState.verdict === 'duplicate' }
}
