/**
 * Acquires, renews and releases the leader lock. The *lease* is the time for which this member may assume that it holds the lock. The DCS's answer
 * can come late or be lost, and the view that decided an election can be outdated by then. Neither may leave this member believing that it leads
 * while another does.
 *
 * Invariant: the lease counts from when its request was sent. A refusal ends it, and an unknown outcome neither ends nor extends it.
 */
import { pendingRequest } from '../../cluster/keys/failover-request.ts'
import type { Status } from '../../cluster/keys/status.ts'
import { isSyncMember } from '../../cluster/keys/sync-state.ts'
import type { Asked } from '../../cluster/reports/journal-event.ts'
import { syncMode } from '../../cluster/settings/settings.ts'
import { elapsedMs, later } from '../../cluster/time.ts'
import type { Lsn } from '../../cluster/wal/lsn.ts'
import type { Budget } from '../../ports/clock.ts'
import type { Lease, StoreOutcome } from '../../ports/dcs.ts'
import { recordLockGivenUp } from '../leadership/facts/free-lock.ts'
import { extendLease, forgetLease, guardLease, isLeader, recordLeaseLapsed, recordLockTaken } from '../lease/lease.ts'
import { type OwnMember, publishMember } from '../member-key.ts'
import { restartRetention } from '../retention/slots.ts'
import { publishStatus, type StatusScope, statusForRenewal, writeLastLsn } from '../status.ts'
import { forgetView } from '../view-loading.ts'
import { type Cycle, type Ha, journalAction, withDcsBudget } from '../world.ts'

type LockScope = Pick<Cycle, 'memory' | 'clock' | 'signal' | 'dcs' | 'fence' | 'journal' | 'fastFailover'>

/**
 * Records the outcome of a request for the lock. The lease counts from when the request was sent, so it ends on this member before it ends in
 * the DCS, and it never lasts longer than the DCS has granted. The outcome `unknown` neither ends nor extends the lease.
 */
function recordOutcome(
  ha: Pick<Ha, 'memory' | 'clock' | 'journal'>,
  what: keyof Asked,
  outcome: StoreOutcome<Lease>,
  election: { readonly asSynchronous?: true } = {},
): StoreOutcome<Lease>['kind'] {
  if (outcome.kind === 'done') {
    const { sentAt, lastsMs, termMs = lastsMs } = outcome.value
    const { ttlMs } = ha.memory.settings
    extendLease(ha.memory, later(sentAt, Math.min(lastsMs, ttlMs)), Math.min(termMs, ttlMs))
  }
  if (outcome.kind === 'refused') forgetLease(ha.memory)
  ha.journal.record({
    kind: 'asked',
    what,
    detail:
      outcome.kind === 'done'
        ? { answer: 'done', tookMs: Math.round(elapsedMs(outcome.value.sentAt, ha.clock.now())), ...election }
        : { answer: outcome.kind, reason: outcome.reason },
  })
  return outcome.kind
}

/**
 * Creates the leader key by `write`. With fast failover, `gateCreation` first ends a peer lease that this member still has from an earlier leader
 * key, and refuses if it cannot.
 */
function createKey(
  c: LockScope,
  write: (budget: Budget) => Promise<StoreOutcome<Lease>>,
): Promise<StoreOutcome<Lease>> {
  return withDcsBudget(c, (budget) => c.fastFailover?.gateCreation(budget, () => write(budget)) ?? write(budget))
}

/**
 * Takes the lock only if the DCS still has the versions of `sync`, `status` and the failsafe record that decided the election, because this
 * member's view may be old. Only a leader writes `status`, so another version comes from a leader that this member has not heard of.
 */
export async function acquireLock(
  c: LockScope & Pick<Cycle, 'name' | 'view' | 'settings'>,
): Promise<StoreOutcome<Lease>['kind']> {
  const { sync, status, failsafe } = c.view
  const basis = {
    sync: sync.version,
    status: status.version,
    ...(c.settings.failsafeMode ? { failsafe: failsafe?.version ?? null } : {}),
  }
  // This is only for the journal: the member runs as a synchronous standby, and no manual failover or switchover is pending.
  const isSynchronous = syncMode(c.settings) !== 'off' && isSyncMember(sync, c.name) && !pendingRequest(c.view.failover)
  const outcome = await createKey(c, (budget) => c.dcs.acquire(budget, basis))
  const answer = recordOutcome(c, 'acquire lock', outcome, isSynchronous ? { asSynchronous: true } : {})
  if (answer === 'done') {
    recordLockTaken(c.memory)
    restartRetention(c)
    await guardLease(c)
  }
  return answer
}

/**
 * Renews the lock. No other DCS request comes first, because the renewal must not wait behind other work. A key that has vanished is
 * created again only while the lease runs. After that, another member may have led and gone again.
 */
export async function renewLock(
  c: LockScope & Pick<Cycle, 'view'>,
  status?: Status,
): Promise<StoreOutcome<Lease>['kind']> {
  const mayCreate = isLeader(c)
  if (!mayCreate) recordLeaseLapsed(c.memory)
  const outcome = await withDcsBudget(c, (budget) => {
    const renew = (gateAllowsCreation: boolean): Promise<StoreOutcome<Lease>> =>
      c.dcs.renew(c.view, budget, gateAllowsCreation && mayCreate, status)
    // With fast failover, the gate refuses a renewal of a key that the voters may have revoked, and says whether a missing key may be created.
    return c.fastFailover?.gateRenewal(budget, renew) ?? renew(true)
  })
  const answer = recordOutcome(c, 'renew lock', outcome)
  if (answer === 'done') await guardLease(c)
  return answer
}

/** Renews the lock, and then publishes the positions of the WAL and the slots. */
export async function renewLockWithStatus(c: LockScope & StatusScope): Promise<StoreOutcome<Lease>['kind']> {
  const answer = await renewLock(c, await statusForRenewal(c))
  if (answer === 'done') await publishStatus(c)
  return answer
}

/** Writes the leader key unconditionally. That is for the end of a bootstrap, when no other member can have the lock. */
export async function takeLock(c: LockScope): Promise<StoreOutcome<Lease>['kind']> {
  const answer = recordOutcome(c, 'take lock', await createKey(c, (budget) => c.dcs.take(budget)))
  if (answer === 'done') recordLockTaken(c.memory)
  return answer
}

/**
 * Publishes where the WAL ends, unless `lastLsn` is `null`, and then deletes the leader key if this member holds it. The first write is tried twice.
 */
export async function deleteLock(
  ha: Pick<Ha, 'memory' | 'clock' | 'dcs' | 'log' | 'journal'> & Partial<Pick<Ha, 'slots'>>,
  signal: AbortSignal,
  lastLsn: Lsn | null,
): Promise<void> {
  forgetLease(ha.memory)
  const scope = { ...ha, signal }
  // If the last WAL position cannot be published, a lagging replica could win the race. So the lock is left to expire, and this member may be
  // back by then.
  const publish = async (): Promise<boolean> => lastLsn === null || writeLastLsn(scope, lastLsn)
  const isPublished = await publish().then((isDone) => isDone || publish())
  if (!isPublished) return
  const outcome = await withDcsBudget(scope, (budget) => ha.dcs.release(budget))
  if (outcome.kind !== 'done') ha.log.warning(`Failed to delete the leader key: ${outcome.reason}`)
  forgetView(ha.memory)
  journalAction(ha, 'delete leader key', { outcome: outcome.kind })
}

/** Releases the lock, and publishes the member key so that the other members see the new state. */
export async function releaseLock(ha: OwnMember & Pick<Ha, 'dcs'>, signal: AbortSignal): Promise<void> {
  await deleteLock(ha, signal, null)
  await publishMember(ha, signal)
  ha.log.info('Leader key released')
}

/**
 * Gives the lock back because this member cannot be promoted, and leaves the next race to the others (own-rules.ts, race-rules.ts). Otherwise this
 * member would take the lock again at once, and fail again.
 */
export async function stepAside(
  c: OwnMember & Pick<Cycle, 'dcs' | 'signal'>,
  failed: 'promotion' | 'fence',
): Promise<void> {
  recordLockGivenUp(c.memory, failed, c.clock.now())
  await releaseLock(c, c.signal)
}
