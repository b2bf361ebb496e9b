import { withDistance } from '../cluster/distance.ts'
import { type Member, mayBePromoted } from '../cluster/keys/member.ts'
import { isVoter } from '../cluster/keys/sync-state.ts'
import { failoverPriority } from '../cluster/keys/tags.ts'
import { type ClusterView, lockOwner } from '../cluster/keys/view.ts'
import { barsStream, loginsJson, parseLogins, type RehearsedLogin } from '../cluster/reports/rehearsal.ts'
import { type ClusterSettings, minimumSync, syncMode } from '../cluster/settings/settings.ts'
import type { ManualRequest } from '../cluster/switchover-check.ts'
import { isObject, parseJson } from '../cluster/text/json.ts'
import { namesText } from '../cluster/text/quantities.ts'
import { aborted, type Clock, withBudget } from '../ports/clock.ts'
import type { Insight } from '../ports/insight.ts'
import type { Handler } from './call.ts'
import { json } from './response.ts'

/** A switchover waits this long for a login, plus the time of the network. A slower login proves nothing, so the switchover goes ahead. */
const PATIENCE_MS = 1000

/** `POST /rehearsal` has access control, because refused logins could lock the replication user's account. */
export const rehearse: Handler = async ({ query }, { control }) =>
  json(200, { replication_logins: loginsJson((await control.insight.rehearsal?.afresh(query.get('member'))) ?? []) })

/** The member that makes the check. */
interface Asker {
  readonly name: string
  readonly clock: Clock
  readonly insight: Pick<Insight, 'ask' | 'rehearsal' | 'roundTripMs' | 'standbysOf'>
  readonly signal: AbortSignal
}

type SuccessorCheck =
  | { readonly kind: 'go' }
  /** The election might choose a member that cannot commit, so the request has to name this one. */
  | { readonly kind: 'name'; readonly candidate: string; readonly because: string }
  | { readonly kind: 'refused'; readonly because: string }

/**
 * Tries afresh whether the successor of a switchover could commit. In strict mode it could not if it refuses the login of every member that might
 * be its synchronous standby. A manual failover is never checked, so it remains a way out.
 */
export async function checkSuccessors(
  view: ClusterView,
  settings: ClusterSettings,
  { action, candidate, site }: Pick<ManualRequest, 'action' | 'candidate' | 'site'>,
  asker: Asker,
): Promise<SuccessorCheck> {
  if (action !== 'switchover' || !needsStandby(settings)) return { kind: 'go' }
  const mayWin = (one: Member): boolean =>
    one.name !== lockOwner(view) &&
    one.data.state === 'running' &&
    mayBePromoted(one) &&
    isVoter(view.sync, one.name) &&
    (!site || one.data.site === site)
  const possible = view.members.filter((one) => (candidate === null ? mayWin(one) : one.name === candidate))
  const reasons = await Promise.all(possible.map(({ name }) => whyNoStandby(view, name, asker)))
  if (reasons.every((reason) => reason === null)) return { kind: 'go' }
  const isLocal = ({ data }: Member): number => Number(data.site === view.status.currentSite)
  const [best] = possible
    .filter((_, at) => reasons[at] === null)
    .sort((a, b) => isLocal(b) - isLocal(a) || failoverPriority(b.data.tags) - failoverPriority(a.data.tags))
  const because = reasons.filter((reason) => reason !== null).join('; ')
  return best ? { kind: 'name', candidate: best.name, because } : { kind: 'refused', because }
}

/** In a pause no agent makes commits wait for a standby. */
export function needsStandby(settings: ClusterSettings): boolean {
  return syncMode(settings) !== 'off' && minimumSync(settings) > 0 && !settings.paused
}

async function whyNoStandby(view: ClusterView, successor: string, asker: Asker): Promise<string | null> {
  const names = asker.insight.standbysOf(successor, '')
  const standbys = view.members.filter(({ name, data }) => names.includes(name) && data.state !== 'stopped')
  const isOwn = ({ name }: Member): boolean => name === asker.name
  const refusals: RehearsedLogin[] = []
  // One login that is not refused is enough. This member's own comes first, so that a healthy cluster asks no other agent.
  for (const group of [standbys.filter(isOwn), standbys.filter((one) => !isOwn(one))]) {
    for (const login of await Promise.all(group.map((standby) => freshLogin(standby, successor, asker)))) {
      if (!login || !barsStream(login)) return null
      refusals.push(login)
    }
  }
  if (refusals.length === 0) return null
  const errors = [...new Set(refusals.map(({ error }) => error))].join('; ')
  return `${successor} would take no commits in strict mode, because ${namesText(standbys.map(({ name }) => name))} cannot log in to it for replication: ${errors}`
}

/** Returns nothing if the standby does not answer in time, or runs Patroni or an older release. */
function freshLogin({ name, data }: Member, successor: string, asker: Asker): Promise<RehearsedLogin | undefined> {
  const { insight, clock, signal } = asker
  const limitMs = withDistance(withDistance(PATIENCE_MS, 'login', insight), 'request', insight)
  return withBudget(clock, limitMs, signal, async (budget) => {
    if (name === asker.name)
      return (await Promise.race([insight.rehearsal?.afresh(successor), aborted(budget.signal)]))?.[0]
    if (data.apiUrl === null) return undefined
    const endpoint = `rehearsal?member=${encodeURIComponent(successor)}`
    const reply = await insight.ask(data.apiUrl, { method: 'POST', endpoint }, budget)
    const said = reply.kind === 'answered' && reply.status === 200 ? parseJson(reply.body) : null
    return isObject(said)
      ? parseLogins(said['replication_logins'])?.find(({ member }) => member === successor)
      : undefined
  })
}
