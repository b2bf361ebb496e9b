/*
 * Chooses the standbys to which the router sends read-only clients. A standby qualifies if its last report says that it serves reads, and
 * if it has the same site and system identifier as the primary.
 */
import { elapsedMs, type Instant } from '../../cluster/time.ts'
import type { MemberSeen, Target } from './route.ts'

export interface Reader {
  readonly member: string
  readonly host: string
  readonly port: number
}

/** The servers for read-only clients. */
export interface Readers {
  /** This is never empty once there is a primary, because without a healthy standby the primary serves the readers too. */
  readonly chosen: readonly Reader[]
  /** Since when each member has been able to serve read-only clients without a break. */
  readonly fitSince: Readonly<Record<string, Instant>>
}

export const NO_READERS: Readers = { chosen: [], fitSince: {} }

/** A member must be healthy for this long before it serves read-only clients again, because a pooler closes connections whenever its list changes. */
const READMIT_AFTER_MS = 10_000

/** A router that has not seen a primary yet takes the standbys of its own site. */
export function fitReaders(
  members: readonly MemberSeen[],
  target: Target | null,
  fitness: 'reads' | 'readsWithoutPrimary' = 'reads',
): readonly Reader[] {
  return members.flatMap(({ state, isAnswering, isOfPartner }): Reader[] => {
    if (isOfPartner !== target?.isOfPartner || !isAnswering || !state?.[fitness]) return []
    if (target && state.systemIdentifier !== target.systemIdentifier) return []
    return [{ member: state.member, host: state.host, port: state.port }]
  })
}

/** Removes unhealthy replicas at once, and restores them after `READMIT_AFTER_MS`. */
export function chooseReaders(
  before: Readers,
  {
    members,
    target,
    now,
  }: { readonly members: readonly MemberSeen[]; readonly target: Target | null; readonly now: Instant },
): Readers {
  const fit = fitReaders(members, target)
  const fitSince = Object.fromEntries(fit.map(({ member }) => [member, before.fitSince[member] ?? now]))
  const serves = (member: string): boolean => before.chosen.some((one) => one.member === member)
  const isFirst = before.chosen.length === 0
  const stable = fit.filter(
    ({ member }) => isFirst || serves(member) || elapsedMs(fitSince[member] ?? now, now) >= READMIT_AFTER_MS,
  )
  const standbys = stable.length > 0 ? stable : fit
  // PgBouncer takes only one port for a list of hosts, so standbys with another port than the first are left out.
  const [first] = standbys.toSorted((one, other) => (one.member < other.member ? -1 : 1))
  const chosen = standbys
    .filter(({ port }) => port === first?.port)
    .sort((one, other) => (one.member < other.member ? -1 : 1))
  if (chosen.length > 0 || target === null) return { chosen, fitSince }
  const { member, host, port } = target
  return { chosen: [{ member, host, port }], fitSince }
}
