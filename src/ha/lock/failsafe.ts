import { roleClass } from '../../cluster/instance.ts'
import { type ClusterView, failsafeMembers, isLocked } from '../../cluster/keys/view.ts'
import { isObject, type JsonObject } from '../../cluster/text/json.ts'
import { elapsedMs, type Instant, LONG_AGO, later } from '../../cluster/time.ts'
import { type Lsn, parseLsn } from '../../cluster/wal/lsn.ts'
import { withBudget } from '../../ports/clock.ts'
import type { PeerAddress } from '../../ports/peers.ts'
import { observation, type ServerScope, slotPositions } from '../local-server.ts'
import type { Memory } from '../memory.ts'
import type { Consent } from '../state/consent.ts'
import { type Cycle, did, type Ha, inStore } from '../world.ts'
import { extendLease, guardLease, isLeader } from './lease.ts'

export function noConsent(agentStartedAt: Instant): Consent {
  return { agentStartedAt, at: LONG_AGO, leader: null, slots: null, written: null }
}

function change(memory: Pick<Memory, 'failsafe'>, changes: Partial<Consent>): void {
  memory.failsafe = { ...memory.failsafe, ...changes }
}

/** How long one member may take to consent; a primary without a store asks all of them at once. */
const CONSENT_MS = 2000

export function isFailsafeActive(ha: Pick<Ha, 'memory' | 'clock'>): boolean {
  const { failsafe, settings } = ha.memory
  return elapsedMs(failsafe.at, ha.clock.now()) < settings.ttlMs
}

/**
 * A replica that promised a primary without a store not to race treats that primary as leader while the promise holds.
 */
export function withPromisedLeader(ha: Pick<Ha, 'memory' | 'clock'>, view: ClusterView): ClusterView {
  const { failsafe } = ha.memory
  if (isLocked(view) || !failsafe.leader || !hasPromised(ha)) return view
  const { slots } = failsafe
  return {
    ...view,
    leader: { name: failsafe.leader.name, version: null, session: null },
    status: { ...view.status, slots: slots ?? view.status.slots },
  }
}

/** Says in the store who has to consent when it is lost: every member known now, and this one. */
export async function publishFailsafeRecord(
  c: Pick<Cycle, 'name' | 'view' | 'settings' | 'memory' | 'clock' | 'signal' | 'dcs' | 'identity'>,
): Promise<void> {
  const urls: Record<string, string> = {}
  for (const member of c.view.members) if (member.data.apiUrl !== null) urls[member.name] = member.data.apiUrl
  urls[c.name] = c.identity().apiUrl
  change(c.memory, { written: c.settings.failsafeMode ? urls : null })
  if (c.settings.failsafeMode) await inStore(c, (budget) => c.dcs.writeFailsafe(urls, budget))
}

/**
 * Whether every other member promises not to race. On consent the lease is longer: counted from
 * before the question was asked, so that no promise ends first.
 */
export async function allMembersConsent(
  c: ServerScope & Pick<Cycle, 'name' | 'clock' | 'identity' | 'peers' | 'fence' | 'journal'>,
): Promise<boolean> {
  const { memory, clock, identity, peers } = c
  // Members go by the record that the store has: everybody whom the last one read or the last one written names.
  const read = memory.store.lockedView && failsafeMembers(memory.store.lockedView)
  const known = { ...read, ...memory.failsafe.written }
  if (!(c.name in known)) return false
  const askedAt = clock.now()
  const others: PeerAddress[] = Object.entries(known)
    .filter(([name]) => name !== c.name)
    .map(([name, apiUrl]) => ({ name, apiUrl }))
  const slots: Record<string, Lsn> = {}
  if (others.length > 0) {
    const seen = await observation(c)
    const positions = seen && slotPositions(c, seen)
    const { connUrl, apiUrl } = identity()
    const body = { name: c.name, conn_url: connUrl, api_url: apiUrl, ...(positions ? { slots: positions } : {}) }
    const answers = await withBudget(c.clock, CONSENT_MS, c.signal, (budget) => peers.askFailsafe(others, body, budget))
    const accepted = answers.filter((answer) => answer.accepted).map(({ name }) => name)
    did(c, 'ask failsafe', { asked: others.map(({ name }) => name), accepted })
    if (!others.every((one) => answers.some((answer) => answer.name === one.name && answer.accepted))) return false
    for (const answer of answers) if (answer.lsn !== null) slots[answer.name] = answer.lsn
  }
  extendLease(memory, later(askedAt, memory.settings.ttlMs), memory.settings.ttlMs)
  change(memory, { at: askedAt, slots })
  await guardLease(c)
  return true
}

/** Whether this member promised another one not to race, and the promise holds. */
export function hasPromised(ha: Pick<Ha, 'memory' | 'clock'>): boolean {
  return ha.memory.settings.failsafeMode && ha.memory.failsafe.leader !== null && isFailsafeActive(ha)
}

export function forgetFailsafe(ha: Pick<Ha, 'memory'>): void {
  change(ha.memory, { at: LONG_AGO, leader: null, slots: null })
}

/** POST /failsafe: a primary without a store asks us not to race for one `ttl`. */
export function receiveFailsafe(
  ha: Pick<Ha, 'memory' | 'clock' | 'postgres'>,
  body: JsonObject,
): { readonly status: number; readonly body: string; readonly lsn: Lsn | null } {
  const { memory, postgres, clock } = ha
  if (!memory.settings.failsafeMode) return { status: 502, body: 'Failsafe mode is disabled', lsn: null }
  // Also one that is about to be: it has the lock, and whoever asks has lost it.
  if (isLeader(ha) || (postgres.state === 'running' && roleClass(postgres.role) === 'primary'))
    return { status: 500, body: 'Running as a leader', lsn: null }
  const { name, conn_url: connUrl, api_url: apiUrl, slots } = body
  if (typeof name !== 'string' || typeof connUrl !== 'string' || typeof apiUrl !== 'string')
    return { status: 400, body: 'name, conn_url and api_url are expected, each a string', lsn: null }
  change(memory, {
    at: clock.now(),
    leader: { name, connUrl, apiUrl },
    slots: parsedSlots(isObject(slots) ? slots : {}),
  })
  return { status: 200, body: 'Accepted', lsn: memory.position.lsn }
}

function parsedSlots(slots: JsonObject): Record<string, Lsn> {
  const positions: Record<string, Lsn> = {}
  for (const [name, value] of Object.entries(slots)) {
    const position = parseLsn(value)
    if (position !== null) positions[name] = position
  }
  return positions
}
