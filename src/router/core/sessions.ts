// Decides which servers get the sessions of each of the router's own addresses, and which open sessions end.
import type { RoutingState } from '../../cluster/reports/routing.ts'
import { fitReaders, type Reader } from './readers.ts'
import type { Facts, Target } from './route.ts'

/** Whom an address serves. */
export type Purpose = { readonly kind: 'primary' | 'readers' } | { readonly kind: 'member'; readonly member: string }

export type SessionFacts = Pick<Facts, 'members' | 'route'>

/**
 * @param failed the servers that this session has just tried in vain
 * @returns the servers among which a new session may choose, or none if it has to wait
 */
export function serversFor(purpose: Purpose, facts: SessionFacts, failed: readonly Reader[] = []): readonly Reader[] {
  const isUntried = (server: Reader): boolean => !failed.some((one) => isSameServer(one, server))
  const untried = preferences(purpose, facts).map((servers) => servers.filter(isUntried))
  return untried.find((servers) => servers.length > 0) ?? []
}

/** Lists groups of servers, the best first. */
function preferences(purpose: Purpose, { members, route }: SessionFacts): readonly (readonly Reader[])[] {
  const { target, hold, isHoldExhausted } = route
  const primary = target && !hold ? [target] : []
  switch (purpose.kind) {
    case 'primary':
      return [primary]
    case 'readers': {
      const [streaming, near] = [fitReaders(members, target), fitReaders(members, target, 'readsWithoutPrimary')]
      return isHoldExhausted ? [streaming, near, primary] : [streaming, primary, near]
    }
    case 'member':
      // A member whose agent is silent may still have a server that runs.
      return members
        .toSorted((one, other) => Number(other.isAnswering) - Number(one.isAnswering))
        .map(({ state }) => (state?.member === purpose.member && !hasOtherData(state, target) ? [state] : []))
  }
}

/**
 * A writer's session ends when another server is the primary. A reader's may go on at a server that lags or was promoted, but not at a
 * deposed primary, or one that an upgrade has left behind. If the server's agent is silent, only the server can tell whether it still answers.
 */
export function sessionVerdict(
  purpose: Purpose,
  server: Reader,
  { members, route: { target } }: SessionFacts,
): 'keep' | 'end' | 'end if frozen' {
  if (purpose.kind === 'primary') return isSameServer(server, target) ? 'keep' : 'end'
  const there = members.filter(({ state }) => isSameServer(server, state))
  if (purpose.kind === 'readers' && there.every(({ state }) => isDeposed(state, target)) && there.length > 0)
    return 'end'
  const state = there.find(({ isAnswering }) => isAnswering)?.state
  if (!state) return 'end if frozen'
  return hasOtherData(state, target) ? 'end' : 'keep'
}

export const isSameServer = (one: Reader, other: Reader | null): boolean =>
  one.host === other?.host && one.port === other.port

const hasOtherData = ({ systemIdentifier }: RoutingState, target: Target | null): boolean =>
  systemIdentifier !== null && systemIdentifier !== (target?.systemIdentifier ?? systemIdentifier)

/** By its last report the server takes writes, although the clients have gone on to its successor. */
function isDeposed(state: RoutingState | null, target: Target | null): boolean {
  if (state?.server !== 'writable' || !target || isSameServer(state, target)) return false
  return (state.timeline ?? 0) <= target.timeline
}
