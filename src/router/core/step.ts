// Makes one decision of the router. The first rule of rules.ts that applies gives the action, and this file computes the `Route` from which the next
// decision starts.
import { type Instant, later } from '../../cluster/time.ts'
import type { Action, Facts, Route } from './route.ts'
import { isOtherSiteStandby, RULES, targetMemberState } from './rules.ts'

export interface Step {
  readonly action: Action
  /** The name of the rule that decided, or `null` if none applied. */
  readonly rule: string | null
  /** The route after the action. */
  readonly route: Route
}

/**
 * Decides what happens to the clients of a pooler now. The route also remembers whether the other site was seen as a standby site, and forgets that
 * when the clients change sites.
 */
export function decideRoutingStep(facts: Facts): Step {
  const decided = decide(facts)
  const { route } = decided
  const staysInSite = route.target !== null && route.target.isOfPartner === facts.route.target?.isOfPartner
  const isStandby = staysInSite && isOtherSiteStandby(facts.members, route)
  return { ...decided, route: { ...route, isOtherSiteStandby: isStandby } }
}

function decide(facts: Facts): Step {
  for (const { name, judge } of RULES) {
    const action = judge(facts)
    if (action) return { action, rule: name, route: routeAfter(action, facts) }
  }
  const { route } = facts
  const reported = targetMemberState(facts)
  // After a hold has run out of time, clients may be held again only once their server is writable, and announces no planned stop.
  const isHoldExhausted = route.isHoldExhausted && (reported?.server !== 'writable' || reported.handover !== null)
  return {
    action: { kind: 'none' },
    rule: null,
    route: isHoldExhausted === route.isHoldExhausted ? route : { ...route, isHoldExhausted },
  }
}

function routeAfter(action: Action, { route, now }: Facts): Route {
  switch (action.kind) {
    case 'none':
      return route
    case 'hold':
      return {
        ...route,
        target: action.of,
        hold: {
          since: route.hold?.since ?? waitingSince(route, later(now, -(action.handover?.ageMs ?? 0))),
          handover: action.handover?.id ?? null,
        },
      }
    case 'redirect':
      return { ...route, target: action.to, hold: null, isHoldExhausted: false }
    case 'resume':
      return { ...route, hold: null, isHoldExhausted: false }
    case 'give up':
      return { ...route, hold: null, isHoldExhausted: true }
  }
}

/** Returns when the clients began to wait: when the primary announced its stop, or earlier if this router has just started and found them waiting. */
function waitingSince({ target, foundWaitingSince }: Route, announcedAt: Instant): Instant {
  const isInherited = target === null && foundWaitingSince !== undefined && foundWaitingSince < announcedAt
  return isInherited ? foundWaitingSince : announcedAt
}
