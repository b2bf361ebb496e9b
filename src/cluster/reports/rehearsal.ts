/*
 * Open replication connections outlive a wrong password, an expired certificate and a missing access rule, but a change of leader needs new logins.
 * So each member rehearses them: it regularly tries a new replication login to each possible leader. This file says which logins those are, and how
 * their results are published. No election reads them. The file also finds the members whose `pg_hba.conf` differs from the leader's.
 */

import * as v from 'valibot'
import { type Member, mayBePromoted, mayStream } from '../keys/member.ts'
import { replicatefrom } from '../keys/tags.ts'
import { type ClusterView, leaderMember, lockOwner, memberNamed } from '../keys/view.ts'
import type { JsonObject } from '../text/json.ts'
import * as s from '../text/schema.ts'

/**
 * Only `refused` proves that a WAL receiver would fail. `unanswered` means that no server answered in time. `untried` means that the login has not
 * been tried yet, or that a trial says nothing about a WAL receiver.
 */
const OUTCOMES = ['passed', 'refused', 'unanswered', 'untried'] as const
export type LoginOutcome = (typeof OUTCOMES)[number]

/** The last replication login of one member to the PostgreSQL of `member`. */
export type RehearsedLogin = s.Output<typeof RehearsedLogin>
export const RehearsedLogin = s.lazy(() =>
  s.snakeCase({
    member: s.text,
    outcome: s.or(v.picklist(OUTCOMES), 'untried'),
    /** `null` if there was no attempt. */
    ageMs: s.orNull(s.printedBy(Math.round, s.nonNegative)),
    /** The error, or why the login was not tried. It is empty if the login has passed. */
    error: s.sparse(s.or(s.line(ERROR_MAX), '')),
    /** A stream from `member` is open, and would go on if that member were promoted. */
    isStreaming: s.named('streaming', s.sparse(s.flag)),
  }),
)

export const ERROR_MAX = 200
const LOGINS_MAX = 200
/** A login that passed longer ago than this has missed a rehearsal, and no longer counts. */
const FRESH_MS = 150_000

/** The running members from which `name` streams, or may have to after a change of leader. */
export function possibleUpstreams(view: ClusterView, name: string): readonly Member[] {
  const [own, leader] = [memberNamed(view, name), lockOwner(view)]
  if (!own || !mayStream(own)) return []
  const others = view.members.filter((one) => one.name !== name && one.data.state === 'running')
  // A cascading replica keeps its upstream through a change of leader, so the other members need not admit it.
  const upstream = others.find((one) => one.name === replicatefrom(own.data.tags) && one.name !== leader)
  return (upstream ? [upstream] : others).filter((one) => one.name === leader || mayBePromoted(one))
}

/** Whether the member that has tried this login could not be a standby of `login.member`: it was refused, and has no open stream from there. */
export function preventsStreaming(login: RehearsedLogin | null | undefined): boolean {
  return login?.outcome === 'refused' && !login.isStreaming
}

export function hasPassed({ outcome, ageMs }: RehearsedLogin): boolean {
  return outcome === 'passed' && ageMs !== null && ageMs <= FRESH_MS
}

/** A member publishes this as its `access_rules`, instead of their digest, if they change with its role. */
export const BY_ROLE = 'by role'

export function accessRulesOf({ data: { raw } }: Member): string | null {
  return typeof raw['access_rules'] === 'string' ? raw['access_rules'] : null
}

/**
 * The possible successors whose `pg_hba.conf` rules for clients are known to differ from the leader's. Each member publishes two digests of its
 * rules, with and without those for its own address. The rules count as the same if either digest is.
 */
export function withOtherAccessRules(view: ClusterView): readonly string[] {
  const digestOf = (member: Member | null): string | null => {
    const rules = member?.data.state === 'running' ? accessRulesOf(member) : null
    return rules === BY_ROLE ? null : rules
  }
  const wanted = digestOf(leaderMember(view))
  if (wanted === null) return []
  // The two digests are joined by `/`. A member whose rules are unknown does not count as different.
  const differs = (one: Member): boolean =>
    (digestOf(one) ?? wanted).split('/').every((digest, at) => digest !== wanted.split('/')[at])
  return view.members.filter((one) => mayBePromoted(one) && differs(one)).map(({ name }) => name)
}

export function loginsJson(logins: readonly RehearsedLogin[]): readonly JsonObject[] {
  return logins.map(s.printer(RehearsedLogin))
}

export const RehearsedLogins = s.lazy(() => s.atMost(LOGINS_MAX, s.goodItems(RehearsedLogin)))

/** Reads `null` if there is no list, as in Patroni's answers. */
export const parseLogins = s.reader(RehearsedLogins)
