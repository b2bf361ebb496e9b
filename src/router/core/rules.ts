/**
 * Decides where a pooler's clients go, from each member's last answer to `GET /routing`. They move in four cases:
 * - After a failover or switchover they follow the higher timeline.
 * - When a standby cluster is promoted they change sites.
 * - After a disaster recovery they follow the member with the later `recoveredAt`, whatever its timeline.
 * - In a logical upgrade they follow the higher `epoch`.
 */
import type { RoutingState } from '../../cluster/reports/routing.ts'
import { elapsedMs } from '../../cluster/time.ts'
import type { Action, Facts, MemberSeen, Route, Target } from './route.ts'

/** A new router asks all members before it picks a primary, because the first to answer may be an old primary. It waits this long for silent ones. */
const FIRST_ANSWERS_MS = 3000

interface Rule {
  readonly name: string
  /** What would go wrong without this rule. */
  readonly without: string
  /** @returns `null` if the rule does not apply, so that the next one is tried */
  readonly judge: (facts: Facts) => Action | null
}

/** The first rule that applies decides. */
export const RULES: readonly Rule[] = [
  {
    name: 'begin with a hold',
    without: 'a router that starts during a switchover lets clients go on at the server that is about to stop',
    judge: (facts) => {
      const best = facts.route.target === null ? betterTarget(facts) : null
      const handover = stateOf(facts.members, best)?.handover
      return best && handover ? { kind: 'hold', of: best, handover } : null
    },
  },
  {
    name: 'redirect',
    without: 'clients wait although there is a new primary',
    judge: (facts) => {
      const { target, hold } = facts.route
      const best = betterTarget(facts)
      if (!best) return null
      // A primary that has announced its stop can still freeze before it stops, and then its connections must be closed. They are left alone
      // if it answers that it no longer takes writes.
      const hasStopped = Boolean(hold?.handover) && (targetMemberState(facts)?.server ?? 'writable') !== 'writable'
      return {
        kind: 'redirect',
        to: best,
        disconnectsOldServer: target !== null && target.member !== best.member && !hasStopped,
      }
    },
  },
  {
    name: 'recreated cluster',
    without: 'after a cluster was recreated with the same primary, clients do not follow its next switchover',
    judge: ({ members, route: { target } }) => {
      // The clients' server is the only primary, and has a new system identifier. The target is replaced, so that it has the new cluster's timeline.
      const [only, ...others] = writableTargets(members)
      if (!only || others.length > 0 || only.member !== target?.member || only.epoch !== target.epoch) return null
      const isNewCluster = only.systemIdentifier !== null && only.systemIdentifier !== target.systemIdentifier
      return isNewCluster ? { kind: 'redirect', to: only, disconnectsOldServer: false } : null
    },
  },
  {
    name: 'start over',
    without: 'clients never find the primary after a cluster was restored to an older timeline',
    judge: ({ members, route }) => {
      // A primary is accepted whatever its timeline once the hold limit has run out, if every member answers and there is no second one.
      const [only, ...others] = writableTargets(eligibleMembers(members, route.target))
      const isCertain = route.isHoldExhausted && members.every(({ isAnswering }) => isAnswering) && others.length === 0
      return only && isCertain && only.member !== route.target?.member
        ? { kind: 'redirect', to: only, disconnectsOldServer: false }
        : null
    },
  },
  {
    name: 'hold',
    without: 'a planned stop of the primary ends the transactions of its clients',
    judge: (facts) => {
      const { handover } = targetMemberState(facts) ?? {}
      const { hold, isHoldExhausted, target } = facts.route
      if (!handover || !target || isHoldExhausted || hold?.handover === handover.id) return null
      return { kind: 'hold', of: target, handover }
    },
  },
  {
    name: 'resume',
    without: 'clients wait although their primary did not go, or has come back',
    judge: (facts) => {
      const state = targetMemberState(facts)
      return facts.route.hold && state?.server === 'writable' && !state.handover ? { kind: 'resume' } : null
    },
  },
  {
    name: 'give up',
    without: 'clients wait for ever where no member becomes primary',
    judge: ({ route, now, holdLimitMs }) =>
      route.hold && elapsedMs(route.hold.since, now) >= holdLimitMs ? { kind: 'give up' } : null,
  },
  {
    name: 'lost',
    without: 'clients see errors until there is a new primary, and the pooler refuses them for a while after that',
    judge: (facts) => {
      const { hold, isHoldExhausted, target } = facts.route
      if (hold || isHoldExhausted || !target) return null
      const member = facts.members.find(({ state }) => state?.member === target.member)
      // A silent agent proves nothing by itself. Its primary is lost only if PostgreSQL accepts no connections either.
      const isLost = member?.isAnswering ? member.state?.server !== 'writable' : member?.isServerUnreachable === true
      return isLost ? { kind: 'hold', of: target, handover: null } : null
    },
  },
]

/** Returns the routing state of the member that clients are sent to now, or `null` if that member does not answer. */
export function targetMemberState({ members, route }: Facts): RoutingState | null {
  return stateOf(members, route.target)
}

function stateOf(members: Facts['members'], target: Target | null): RoutingState | null {
  return members.find(({ isAnswering, state }) => isAnswering && state?.member === target?.member)?.state ?? null
}

/** Returns the primary, if clients should move to it from their current target. */
function betterTarget({ members, route, now }: Facts): Target | null {
  const { target, startedAt } = route
  const areAllTried = members.every(({ hasBeenAsked }) => hasBeenAsked)
  if (target === null && !areAllTried && elapsedMs(startedAt, now) < FIRST_ANSWERS_MS) return null
  const candidates = eligibleMembers(members, target).filter((one) => !hasMissedRecovery(one, members, target))
  const best = writableTargets(candidates).toSorted(
    (one, other) => other.epoch - one.epoch || other.timeline - one.timeline,
  )[0]
  const lastOfTarget = members.find(({ state }) => state?.member === target?.member)?.state
  // After a disaster recovery the new primary may be on a lower timeline than the clients' current server, or on the same one.
  const isDisasterRecovery =
    best &&
    best.isOfPartner === target?.isOfPartner &&
    lastOfTarget?.systemIdentifier === best.systemIdentifier &&
    recoveredAt(stateOf(members, best)) > recoveredAt(lastOfTarget)
  // A promoted standby cluster may also be on a lower timeline, if the last failovers of the lost site had not reached it. It must have the same
  // system identifier, and the router must have seen it as a standby cluster.
  const isPromoted =
    route.isOtherSiteStandby &&
    best?.isOfPartner !== target?.isOfPartner &&
    best?.systemIdentifier === target?.systemIdentifier
  return best && (isDisasterRecovery || isPromoted || isBetter(best, target)) ? best : null
}

/**
 * Whether the router has seen the other site as a standby cluster, so that a primary there is a promoted one. It must have seen a running standby:
 * a closed site also reports `yieldsToPartner`, but a primary that appears there would be the old one.
 */
export function isOtherSiteStandby(members: Facts['members'], { target, isOtherSiteStandby: was }: Route): boolean {
  const others = members.filter(({ isAnswering, isOfPartner }) => isAnswering && isOfPartner !== target?.isOfPartner)
  // If both sites have a primary at once, as in a drill, the earlier sighting is forgotten: the other site has not taken over from this one.
  if (writableTargets(others).length > 0) return was === true && stateOf(members, target)?.server !== 'writable'
  return was === true || others.some(({ state }) => state?.yieldsToPartner && state.server === 'standby')
}

/**
 * Returns the members to which clients may move. The two sites share no lock, so both can have a primary: in a drill, or after a lost site has opened
 * again. Clients leave their site only when all of it is silent, or when it has no primary and reports `yieldsToPartner` (it is a standby cluster or
 * a closed site). A failover within the site moves no client away. A primary that has announced its stop for a swap no longer counts as a primary,
 * because its shutdown may take long while it archives WAL.
 */
function eligibleMembers(members: Facts['members'], target: Target | null): Facts['members'] {
  if (target === null) return members
  const ownSite = members.filter(({ isOfPartner }) => isOfPartner === target.isOfPartner)
  const answering = ownSite.filter(({ isAnswering }) => isAnswering)
  const staying = ownSite.filter(({ state }) => !(state?.yieldsToPartner && state.handover))
  const yields = writableTargets(staying).length === 0 && answering.some(({ state }) => state?.yieldsToPartner)
  return answering.length === 0 || yields ? members : ownSite
}

const recoveredAt = (state: RoutingState | null): number => state?.recoveredAt ?? 0

/**
 * Whether this member has missed a disaster recovery of its cluster: another member of its site reports a later `recovered_at`. Each site has its
 * own `recovered_at`, which says nothing about the other site.
 *
 * The last answer of the clients' current server counts even while that server is silent. Otherwise clients could move to a primary that the lost
 * hosts have elected among themselves after their return.
 */
function hasMissedRecovery(
  { state, isOfPartner }: MemberSeen,
  members: Facts['members'],
  target: Target | null,
): boolean {
  if (state?.recoveredAt === undefined) return false
  return members
    .filter((other) => other.isOfPartner === isOfPartner)
    .flatMap(({ isAnswering, state: other }) =>
      other && (isAnswering || other.member === target?.member) ? [other] : [],
    )
    .some((other) => other.systemIdentifier === state.systemIdentifier && recoveredAt(other) > recoveredAt(state))
}

/** Only a member itself can say that its server takes writes. */
function writableTargets(members: Facts['members']): Target[] {
  return members.flatMap(({ isAnswering, state, isOfPartner }) => {
    if (!isAnswering || state?.server !== 'writable' || state.timeline === null) return []
    const { member, host, port, timeline, systemIdentifier, epoch } = state
    return [{ member, host, port, timeline, systemIdentifier, epoch, ...(isOfPartner && { isOfPartner }) }]
  })
}

/**
 * Whether `found` is the ordinary successor of `target`. A server on an older timeline is not, nor is another member on the same timeline, because
 * such a server is a primary that was replaced. A server of another cluster is the successor only in a logical upgrade.
 */
function isBetter(found: Target, target: Target | null): boolean {
  if (target === null) return true
  // Timelines of two clusters say nothing about each other.
  if (target.systemIdentifier !== null && found.systemIdentifier !== target.systemIdentifier)
    return found.epoch > target.epoch
  if (found.timeline !== target.timeline) return found.timeline > target.timeline
  // On the same timeline, clients follow only their own member to a new address.
  return found.member === target.member && (found.host !== target.host || found.port !== target.port)
}
