/*
 * `failsafe_mode`: a primary that cannot reach the DCS goes on taking writes while every other member consents, which
 * is a promise not to run for the leader lock.
 *
 * Invariant: while a primary leads by consent, every other member keeps its promise. It lasts `ttl`, and ends earlier
 * only when the primary says that the DCS outage is over, which it does after it has renewed its lock or its server has
 * stopped. It says so in its member key, and after a clean shutdown also by `DELETE /failsafe`. Each outage has a
 * number that is never used again, so a late request, a late or repeated release, an old member key and a restored DCS
 * end no promise that is still needed.
 */
import { roleClass } from '../../cluster/instance.ts'
import { clusterTimeline } from '../../cluster/keys/history.ts'
import { type Member, memberDataFrom } from '../../cluster/keys/member.ts'
import { parseSlots } from '../../cluster/keys/status.ts'
import { version } from '../../cluster/keys/stored.ts'
import { isSyncLeader } from '../../cluster/keys/sync-state.ts'
import { type ClusterView, failsafeMembers, isLocked, lockOwner, memberNamed } from '../../cluster/keys/view.ts'
import { isObject, type JsonObject } from '../../cluster/text/json.ts'
import { elapsedMs, later } from '../../cluster/time.ts'
import type { Lsn } from '../../cluster/wal/lsn.ts'
import { withBudget } from '../../ports/clock.ts'
import type { FailsafeRelease, PeerAddress } from '../../ports/peers.ts'
import { withLastLeader } from '../leadership/facts/last-leader.ts'
import { observeServer, type ServerScope, slotPositions } from '../local-server.ts'
import type { Memory } from '../memory.ts'
import type { Consent, GivenConsent, PrimaryFailsafe, StandbyConsent } from '../state/consent.ts'
import { type Cycle, type Ha, journalAction, withDcsBudget } from '../world.ts'
import { extendLease, guardLease, isLeader } from './lease.ts'

export const NO_FAILSAFE_OUTAGE: PrimaryFailsafe = {
  received: null,
  asked: null,
  outage: null,
  endedOutage: null,
  writtenKey: null,
}

function updateFailsafe(memory: Pick<Memory, 'failsafe'>, changes: Partial<PrimaryFailsafe>): void {
  memory.failsafe = { ...memory.failsafe, ...changes }
}

function updateConsent(memory: Pick<Memory, 'consent'>, changes: Partial<StandbyConsent>): void {
  memory.consent = { ...memory.consent, ...changes }
}

/** How long one member may take to consent. A primary without the DCS asks all members in parallel. */
const CONSENT_MS = 2000

/** Whether this member has given consent, or received that of all others, within the last `ttl`. */
export function isFailsafeActive(ha: Pick<Ha, 'memory' | 'clock'>): boolean {
  return isInForce(ha, ha.memory.consent.given) || isInForce(ha, ha.memory.failsafe.received)
}

export function isInForce<C extends Consent>(ha: Pick<Ha, 'memory' | 'clock'>, consent: C | null): consent is C {
  return consent !== null && elapsedMs(consent.at, ha.clock.now()) < ha.memory.settings.ttlMs
}

/** Publishes which members have to consent in a DCS outage: every member that is known now, including this one. */
export async function publishFailsafeRecord(
  c: Pick<Cycle, 'name' | 'view' | 'settings' | 'memory' | 'clock' | 'signal' | 'dcs' | 'identity'>,
): Promise<void> {
  const urls: Record<string, string> = {}
  for (const member of c.view.members) if (member.data.apiUrl !== null) urls[member.name] = member.data.apiUrl
  urls[c.name] = c.identity().apiUrl
  updateFailsafe(c.memory, { writtenKey: c.settings.failsafeMode ? urls : null })
  if (c.settings.failsafeMode) await withDcsBudget(c, (budget) => c.dcs.writeFailsafe(urls, budget))
}

/**
 * Whether every other member promises not to race. Their consent extends the lease. The lease counts from before the question was sent, so
 * that no promise ends before the lease does.
 */
export async function allMembersConsent(
  c: ServerScope & Pick<Cycle, 'name' | 'clock' | 'identity' | 'peers' | 'fence' | 'journal'>,
): Promise<boolean> {
  const { memory, clock, identity, peers } = c
  // The other members trust the failsafe record in the DCS. That may be the one that this agent last read, or the one that it last tried to write, so
  // it asks the members of both.
  const read = memory.store.lastLeaderView && failsafeMembers(memory.store.lastLeaderView)
  const known = { ...read, ...memory.failsafe.writtenKey }
  // A primary that is in neither record cannot count on failsafe mode.
  if (!(c.name in known)) return false
  const askedAt = clock.now()
  const others: PeerAddress[] = Object.entries(known)
    .filter(([name]) => name !== c.name)
    .map(([name, apiUrl]) => ({ name, apiUrl }))
  const slots: Record<string, Lsn> = {}
  if (others.length > 0) {
    const seen = await observeServer(c)
    const positions = seen && slotPositions(c, seen)
    const { connUrl, apiUrl } = identity()
    // A new outage is numbered by the wall clock, so that a restarted agent reuses no number, and always above the last one.
    const outage =
      memory.failsafe.outage ?? Math.max(Math.floor(clock.wallMs()), (memory.failsafe.endedOutage ?? 0) + 1)
    // The request is remembered before it is sent, because a member may consent although its answer is lost.
    updateFailsafe(memory, { outage, asked: { members: others, at: askedAt } })
    const body = {
      name: c.name,
      conn_url: connUrl,
      api_url: apiUrl,
      outage,
      ...(positions ? { slots: positions } : {}),
    }
    const answers = await withBudget(c.clock, CONSENT_MS, c.signal, (budget) => peers.askFailsafe(others, body, budget))
    const accepted = answers.filter((answer) => answer.accepted).map(({ name }) => name)
    journalAction(c, 'ask failsafe', { asked: others.map(({ name }) => name), accepted })
    if (!others.every((one) => answers.some((answer) => answer.name === one.name && answer.accepted))) return false
    // The members' WAL positions stand in for the slot positions in the DCS, which cannot be read now.
    for (const answer of answers) if (answer.lsn !== null) slots[answer.name] = answer.lsn
  }
  extendLease(memory, later(askedAt, memory.settings.ttlMs), memory.settings.ttlMs)
  updateFailsafe(memory, { received: { at: askedAt, slots } })
  // The lease guard and the watchdog must learn of the longer lease, or they would stop this primary when the old one ends.
  await guardLease(c)
  return true
}

/** Whether this member promised another one not to race, and the promise holds. */
export function hasGivenFailsafeConsent(ha: Pick<Ha, 'memory' | 'clock'>): boolean {
  return ha.memory.settings.failsafeMode && isInForce(ha, ha.memory.consent.given)
}

/** Drops the consent that this member has given, or has received as the primary. The numbers of the outages are kept. */
export function forgetFailsafe(ha: Pick<Ha, 'memory'>): void {
  updateConsent(ha.memory, { given: null })
  updateFailsafe(ha.memory, { received: null })
}

/** The DCS has confirmed this member's lock, or its server has stopped for good, so no write rests on consent any more. */
export function endFailsafeOutage(ha: Pick<Ha, 'memory'>): void {
  const { outage, endedOutage } = ha.memory.failsafe
  updateFailsafe(ha.memory, { outage: null, endedOutage: outage ?? endedOutage })
  forgetFailsafe(ha)
}

/**
 * Ends a promise once its primary has published the end of the outage. Otherwise a switchover or a fast failover soon afterwards would leave the
 * cluster without a leader for the rest of `ttl`. A promise that covers several outages does not end early.
 */
export function endConsentAfterOutage(ha: Pick<Ha, 'memory'>, view: ClusterView): void {
  const { given } = ha.memory.consent
  if (given?.outage != null && memberNamed(view, given.name)?.data.raw['ended_outage'] === given.outage)
    forgetFailsafe(ha)
}

/** The members that may still keep a promise to this one, and the outage for which they gave it; `null`: there are none. */
export function openFailsafeConsents(
  ha: Pick<Ha, 'memory' | 'clock'>,
): { readonly members: readonly PeerAddress[]; readonly outage: number } | null {
  const { failsafe, settings } = ha.memory
  const { asked } = failsafe
  // A promise for an outage that has ended may still hold, if its member has not learned of that end.
  const outage = failsafe.outage ?? failsafe.endedOutage
  if (asked === null || outage === null) return null
  return elapsedMs(asked.at, ha.clock.now()) < CONSENT_MS + settings.ttlMs ? { members: asked.members, outage } : null
}

/**
 * Serves `DELETE /failsafe`, in which a primary that has shut down releases this member from its promise.
 * @returns false: this member keeps a promise that is also, or only, for another primary or another outage
 */
export function receiveFailsafeRelease(
  ha: Pick<Ha, 'memory' | 'clock' | 'log' | 'wake'>,
  release: FailsafeRelease,
): boolean {
  const { given } = ha.memory.consent
  if (!isInForce(ha, given)) return true
  if (given.name !== release.name || given.outage !== release.outage) return false
  forgetFailsafe(ha)
  updateConsent(ha.memory, { lastRelease: release })
  ha.log.info(`${given.name} has shut down, and has released this member from its failsafe consent`)
  ha.wake()
  return true
}

/** Serves `POST /failsafe`, in which a primary without the DCS asks this member not to race for one `ttl`. */
export function receiveFailsafe(
  ha: Pick<Ha, 'memory' | 'clock' | 'postgres'>,
  body: JsonObject,
): { readonly status: number; readonly body: string; readonly lsn: Lsn | null } {
  const { memory, postgres, clock } = ha
  if (!memory.settings.failsafeMode) return { status: 502, body: 'Failsafe mode is disabled', lsn: null }
  // A member that is about to be promoted refuses too: it has the lock, so the sender has lost it.
  if (isLeader(ha) || (postgres.state === 'running' && roleClass(postgres.role) === 'primary'))
    return { status: 500, body: 'Running as a leader', lsn: null }
  const { name, conn_url: connUrl, api_url: apiUrl, slots, outage } = body
  if (typeof name !== 'string' || typeof connUrl !== 'string' || typeof apiUrl !== 'string')
    return { status: 400, body: 'name, conn_url and api_url are expected, each a string', lsn: null }
  const { given, lastRelease } = memory.consent
  // The release has overtaken this request. Consent would only keep the cluster without a primary for another `ttl`.
  if (lastRelease?.name === name && lastRelease.outage === outage)
    return { status: 409, body: 'The outage has ended', lsn: null }
  // If promises for several primaries or outages overlap, no outage is recorded, so that the end of one outage cannot end them all.
  const isOnlyPromise = !isFailsafeActive(ha) || (given?.name === name && given.outage === outage)
  const isRepeated = isInForce(ha, given) && given.name === name && given.apiUrl === apiUrl
  const at = clock.now()
  const primary = { name, connUrl, apiUrl, since: isRepeated ? given.since : at }
  const promise = { at, outage: isOnlyPromise && typeof outage === 'number' ? outage : null }
  updateConsent(memory, { given: { ...primary, ...promise, slots: parseSlots(isObject(slots) ? slots : {}) ?? {} } })
  return { status: 200, body: 'Accepted', lsn: memory.position.lsn }
}

/*
 * A replica that has consented treats the sender of that request as the leader. It streams from that primary even if
 * the DCS has lost its member key, because the primary goes on acknowledging commits.
 *
 * Invariant: a request alone proves nothing. A deposed primary asks too, and so may the primary of another cluster
 * after an address was reused. So a replica follows only a sender that the DCS has a record of, and only that sender's
 * own member key can justify a rewind.
 */

type FailsafeMemory = Readonly<Pick<Memory, 'consent' | 'store' | 'settings'>>

/** Returns the view with the primary to which this member has given failsafe consent as its leader. */
export function withFailsafeLeader(memory: FailsafeMemory, view: ClusterView): ClusterView {
  const sender = memory.consent.given
  // If the sender still has the lock and a member key, that key is current.
  if (!sender || (isLocked(view) && (lockOwner(view) !== sender.name || memberNamed(view, sender.name)))) return view
  const primary = entryToFollow(sender, memory, view)
  const others = view.members.filter(({ name }) => name !== sender.name)
  const members = primary ? [...others, primary].sort((a, b) => (a.name < b.name ? -1 : 1)) : others
  if (isLocked(view)) return { ...view, members }
  // The lock is free, so the sender is shown as its holder. The slot positions from its request replace those in the DCS, which it cannot update.
  const leader = { name: sender.name, version: null, session: null }
  return { ...view, members, leader, status: { ...view.status, slots: sender.slots } }
}

/**
 * The member entry by which a replica follows the sender of a failsafe request. If the sender must not be followed, the result is `null` or an
 * entry without an address. A sender without a current member key is followed only if the failsafe record has its REST address. If the DCS names a
 * later leader, the sender must also have asked for a whole `ttl`.
 */
function entryToFollow(sender: GivenConsent, { store, settings }: FailsafeMemory, view: ClusterView): Member | null {
  const { name, apiUrl } = sender
  const lastLedView = isLocked(view) ? view : (withLastLeader(store.lastLeaderView, view) ?? view)
  // The DCS names a later leader if that view or the `sync` key has another leader than the sender.
  const hasSuccessor =
    (lockOwner(lastLedView) ?? name) !== name || (view.sync.leader !== null && !isSyncLeader(view.sync, name))
  const isInFailsafeKey = (failsafeMembers(view) ?? failsafeMembers(lastLedView))?.[name] === apiUrl
  const listed = memberNamed(view, name)
  const isKeyOfAnotherHost = isInFailsafeKey && listed?.data.apiUrl !== apiUrl
  const isOutdated = (listed?.data.timeline ?? Number.POSITIVE_INFINITY) < clusterTimeline(view.history)
  if (listed?.data.connUrl && !hasSuccessor && !isKeyOfAnotherHost && !isOutdated) return listed

  // A primary stops when its lease ends unless all members consent, and a successor would refuse to consent. So a sender that has been asking for
  // consent for a whole `ttl` has no successor.
  const leadsByConsent = elapsedMs(sender.since, sender.at) >= settings.ttlMs
  if (!isInFailsafeKey || (hasSuccessor && !leadsByConsent))
    return listed && { ...listed, data: { ...listed.data, connUrl: null } }

  // The replica sends its password to this address, so an address from the DCS is preferred to the one in the request.
  const published = [listed, memberNamed(store.lastLeaderView ?? view, name), memberNamed(lastLedView, name)]
    .map((member) => member?.data)
    .find((data) => data?.apiUrl === apiUrl && data.connUrl !== null)
  // The entry has no role and no state, so that it causes neither a check for divergence nor a rebuild of this replica.
  const data = {
    conn_url: published?.connUrl ?? sender.connUrl,
    api_url: apiUrl,
    version: published?.agentVersion ?? null,
  }
  return { name, version: version('0'), session: null, data: memberDataFrom(data) }
}
