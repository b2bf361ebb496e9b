// Two agents under one member name would share a member key, and could both believe that they hold the leader lock. So a starting agent first makes
// sure that no other agent uses its name.

import { type ClusterView, failsafeMembers, isLocked, lockOwner, memberNamed } from '../cluster/keys/view.ts'
import { type Addresses, hostPortOfUrl, isOnAnotherHost } from '../cluster/namesake.ts'
import { DEFAULT_TIMING } from '../cluster/settings/settings.ts'
import { parseInteger } from '../cluster/text/values.ts'
import { elapsedMs } from '../cluster/time.ts'
import type { Config } from '../config/types.ts'
import { type Clock, withBudget } from '../ports/clock.ts'
import type { Log } from '../ports/log.ts'
import type { Peers } from '../ports/peers.ts'

const ANSWER_MS = 3000
const POLL_MS = 500

export interface NameCheck {
  readonly name: string
  readonly own: Addresses
  /** The longest time that a member key outlives its agent. It is `null` if the DCS ties each name to one pod, and no key expires. */
  readonly expiryMs: (view: ClusterView) => number | null
  /** Returns `null` if the agent is ending. */
  readonly load: () => Promise<ClusterView | null>
  readonly peers: Pick<Peers, 'isAlive' | 'statuses'>
  readonly clock: Clock
  readonly log: Log
  readonly signal: AbortSignal
}

export type NameVerdict =
  | { readonly kind: 'free'; readonly view: ClusterView }
  | { readonly kind: 'taken'; readonly text: string }
  | { readonly kind: 'stopped' }

/**
 * Checks whether another agent runs under this member's name. An answer from its REST address proves that it does. Silence proves nothing,
 * so a key from another host has to expire first. If the key outlasts its longest lifetime, its agent is alive, and this one exits.
 */
export async function awaitOwnName(check: NameCheck): Promise<NameVerdict> {
  const { name, peers, clock, log, signal } = check
  const taken = (at: string, more = ''): NameVerdict => ({
    kind: 'taken',
    text: `Can't start; there is already a node named '${name}' running at ${at}${more}`,
  })
  let firstReadAt = clock.now()
  for (let round = 0; ; round++) {
    const view = await check.load()
    if (!view) return { kind: 'stopped' }
    if (round === 0) firstReadAt = clock.now()
    const waitedMs = elapsedMs(firstReadAt, clock.now())
    const keyUrl = memberNamed(view, name)?.data.apiUrl
    const apiUrl = keyUrl ?? (await failsafePrimaryOfSameName(view, check))
    if (!apiUrl) return { kind: 'free', view }
    const at = hostPortOfUrl(apiUrl) ?? apiUrl
    // Later requests get a short timeout, so that they do not delay the start once the key is gone.
    const answerMs = round === 0 ? ANSWER_MS : POLL_MS
    if (await withBudget(clock, answerMs, signal, (budget) => peers.isAlive(apiUrl, budget))) return taken(at)
    const limitMs = check.expiryMs(view)
    // The agent at that address is silent. The name counts as free at once where no key expires, or where this key need not be waited for.
    if (limitMs === null || (keyUrl && !mustAwaitKeyExpiry(view, check))) return { kind: 'free', view }
    if (waitedMs > limitMs)
      return taken(at, `: it does not answer, but it keeps renewing its ${keyUrl ? 'member key' : 'failsafe lease'}`)
    if (round === 0)
      log.warning(
        `The member key of '${name}' belongs to an agent at ${at}, which does not answer. Waiting for the key to expire.`,
      )
    await clock.sleep(POLL_MS, signal)
  }
}

/**
 * Returns the REST address of another primary with this member's name that runs in failsafe mode, or `null`. Such a primary has no keys in the DCS,
 * so only the members that consent to it know that it runs.
 */
async function failsafePrimaryOfSameName(
  view: ClusterView,
  { name, own, peers, clock, signal }: NameCheck,
): Promise<string | null> {
  const { leader } = view.status
  if (isLocked(view) || leader?.name !== name || !isOnAnotherHost(leader, own)) return null
  const others = Object.entries(failsafeMembers(view) ?? {})
    .filter(([other]) => other !== name)
    .map(([other, apiUrl]) => ({ name: other, apiUrl }))
  const answers = await withBudget(clock, ANSWER_MS, signal, (budget) => peers.statuses(others, budget))
  return answers.some((peer) => peer.kind === 'reachable' && peer.failsafeActive) ? leader.apiUrl : null
}

/**
 * Whether this agent must wait for a member key of its name from another host to expire. It need not if the agent there has stopped its server
 * and does not lead: even if that agent still runs, losing the name does it no harm.
 */
function mustAwaitKeyExpiry(view: ClusterView, { name, own }: NameCheck): boolean {
  const data = memberNamed(view, name)?.data
  return data !== undefined && isOnAnotherHost(data, own) && (data.state !== 'stopped' || lockOwner(view) === name)
}

/**
 * The longest time that a member key of this name can outlive its agent, taken as twice the highest `ttl` that the agent may have used. It is `null`
 * on Kubernetes, where the key is an annotation of this agent's own pod and does not expire.
 */
export function memberKeyExpiryMs(
  view: ClusterView,
  { store, timing }: Pick<Config, 'store' | 'timing'>,
): number | null {
  if (store.kind === 'kubernetes') return null
  return 2000 * Math.max(timing.ttl, parseInteger(view.config?.document['ttl']) ?? DEFAULT_TIMING.ttl)
}
