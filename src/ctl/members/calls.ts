import { withHint } from '../../cluster/connections/connection-hints.ts'
import { whyFromWrongMember } from '../../cluster/reports/answerer.ts'
import { hostOf } from '../../cluster/text/host-port.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import { isObject, parseJson } from '../../cluster/text/json.ts'
import type { Group, Target } from '../dcs/snapshot.ts'
import type { Addressee, MemberAnswer, MemberCall, Session } from '../session.ts'
import { withProgress } from '../term/progress.ts'
import { leaderFirst } from './roles.ts'

/** The time limit for requests that a member answers at once. */
export const QUICK_MS = 10_000

/** These requests change the DCS, so it does not matter which member gets them. */
const CLUSTER_WIDE_ENDPOINTS: readonly MemberCall['endpoint'][] = ['config', 'switchover', 'failover']

/** A request without a body, and with the limit `QUICK_MS`, unless it has its own. */
export type MemberRequest = Pick<MemberCall, 'method' | 'endpoint'> & Partial<MemberCall>
const QUICK = { body: null, limitMs: QUICK_MS }

type CallTarget = Pick<Target, 'name' | 'member'> & Partial<Pick<Target, 'group'>>

/**
 * Sends one request to a member's REST server. The result is `not sent` if the member has no address, or if another member answers a GET in its
 * place. A request that changes one particular member names it (`only`), so that no other member carries it out.
 */
export async function callMember(session: Session, target: CallTarget, request: MemberRequest): Promise<MemberAnswer> {
  const call = { ...QUICK, ...request }
  const { apiUrl } = target.member.data
  if (apiUrl === null) return { kind: 'not sent', reason: `member ${target.name} has no REST address` }
  const suitsAnyMember = call.method === 'GET' || CLUSTER_WIDE_ENDPOINTS.includes(call.endpoint)
  const answer = await withProgress(session, `Waiting for member ${target.name}`, call.limitMs, () =>
    session.members.call(apiUrl, suitsAnyMember ? call : { ...call, only: addressee(target) }),
  )
  if (answer.kind !== 'answered') return { ...answer, reason: withHint(answer.reason, 'ctl') }
  const wrong = call.method === 'GET' ? whyFromWrongMember(target.name, parseJson(answer.body)) : null
  return wrong === null ? answer : { kind: 'not sent', reason: wrong }
}

/** Asks one member after the other, the leader first, and yields each answer. It warns of the members that give none. */
export async function* answersInTurn(
  session: Session,
  group: Group,
  request: MemberRequest,
): AsyncGenerator<Extract<MemberAnswer, { kind: 'answered' }> & { readonly name: string }, undefined> {
  for (const target of leaderFirst(group)) {
    const answer = await callMember(session, target, request)
    if (answer.kind === 'answered') yield { ...answer, name: target.name }
    else for (const text of [answer.reason, `Member ${target.name} is not accessible`]) session.log.warning(text)
  }
}

/**
 * Names the member for which a request is meant. Its REST address may lead to the wrong member (`mustConfirmName`) if another member has the same
 * address, or if it is a loopback address in a cluster of several hosts.
 */
function addressee({ name, member, group }: CallTarget): Addressee {
  const isLoopback = (url: string | null): boolean => /^(127\.|localhost$|\[?::1\]?$)/.test(hostOf(url ?? '') ?? '')
  const own = member.data.apiUrl
  const others = group?.view.members.flatMap((one) => (one.name === name ? [] : (one.data.apiUrl ?? []))) ?? []
  const mustConfirmName = others.some((url) => url === own || (isLoopback(own) && !isLoopback(url)))
  return { name, cluster: group?.cluster, mustConfirmName }
}

/**
 * Like `callMember`, but for any address, and without a progress display. The advice for a failed connection names the section of the configuration
 * file to check, which is `tls` in a router's file.
 */
export async function callAt({ members, config }: Session, apiUrl: string, call: MemberRequest): Promise<MemberAnswer> {
  const answer = await members.call(apiUrl, { ...QUICK, ...call })
  return answer.kind === 'answered'
    ? answer
    : { ...answer, reason: withHint(answer.reason, config.router ? 'tls' : 'ctl') }
}

/** Returns the message in a server's answer. Some refusals come as an HTML page, of which only one line matters. */
export function answerText(body: string): string {
  const message = /<p>Message: ([^<]*?)\.?<\/p>/.exec(body)?.[1]
  const explanation = /<p>Error code explanation: \d+ - ([^<]*?)\.?<\/p>/.exec(body)?.[1]
  if (message === undefined) return body.trimEnd()
  const text = explanation === undefined ? message : `${message}: ${explanation}`
  return text.replaceAll('&lt;', '<').replaceAll('&gt;', '>').replaceAll('&amp;', '&')
}

/** The message of an answer, or the reason why there is no answer. */
export function textOf(answer: MemberAnswer): string {
  return answer.kind === 'answered' ? answerText(answer.body) : answer.reason
}

/** The JSON object in an answer, or `null`. With `status`, no answer of another status counts. */
export function documentOf(answer: MemberAnswer, status?: number): JsonObject | null {
  if (answer.kind !== 'answered' || answer.status !== (status ?? answer.status)) return null
  const document = parseJson(answer.body)
  return isObject(document) ? document : null
}

/** Whether a refusal says that another long action runs. The words are those of Patroni's API, which has no code for it. */
export function saysBusy(refusal: string): boolean {
  return refusal.endsWith(' already in progress')
}

/** Prints the outcome of a request that did not succeed, and records it for the exit code (spec ctl.md 7). */
export function reportFailure(session: Session, what: string, answer: MemberAnswer): void {
  printFailure(session, what, answer)
  session.recordFailure()
}

/** For a request that the command may still repeat with success. */
export function printFailure(session: Session, what: string, answer: MemberAnswer): void {
  const details =
    answer.kind === 'answered' ? `status code=${answer.status}, (${answerText(answer.body)})` : answer.reason
  session.terminal.write(`Failed: ${what}, ${details}\n`)
  const hint = answer.kind === 'answered' ? statusHint(answer.status) : null
  if (hint !== null) session.log.warning(hint)
}

export function hasStatus(answer: MemberAnswer, ...statuses: readonly number[]): boolean {
  return answer.kind === 'answered' && statuses.includes(answer.status)
}

/** Returns the remedy for a refusal, or `null` if the answer explains itself. */
function statusHint(status: number): string | null {
  switch (status) {
    case 401:
      return 'The member wants a name and a password: set ctl.authentication, or restapi.authentication, in the configuration'
    case 403:
      return 'The member lets this host or this certificate change nothing: see restapi.allowlist and restapi.verify_client there'
    default:
      return null
  }
}

/**
 * Returns the configured agents that can report on this cluster without the DCS.
 * @param group the Citus group, or `null` for any. An agent can report only on its own group
 */
export function ownAgents({ config }: Session, cluster: string, group: number | null): readonly string[] {
  const { scope, citus, agentUrls, observerUrl } = config
  if (observerUrl !== undefined) return [observerUrl]
  if (scope !== cluster || (group !== null && group !== citus?.group)) return []
  // In a Citus formation only the configuration file's own agent is used, because its Raft partners may belong to any group.
  return citus === null ? agentUrls : agentUrls.slice(0, 1)
}
