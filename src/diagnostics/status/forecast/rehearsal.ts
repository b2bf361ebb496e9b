/**
 * Each agent regularly tries (rehearses) the replication logins that it would need after a change of leader. This file turns the results into
 * the problems and the failover forecast of `status`. A login without a result is no problem, and is never called good.
 */

import { type Found, found } from '../../../cluster/problems/table.ts'
import {
  hasPassed,
  possibleUpstreams,
  preventsStreaming,
  type RehearsedLogin,
  withOtherAccessRules,
} from '../../../cluster/reports/rehearsal.ts'
import { namesText, spanText } from '../../../cluster/text/quantities.ts'
import { refusesAllStandbys } from '../../../ha/leadership/succession/hindrances.ts'
import { answeringMembers, type ClusterFacts, leaderOf, reportOf, successors } from '../facts.ts'
import { type ClusterState } from '../reading/read-state.ts'

type RehearsalState = NonNullable<ClusterState['rehearsal']>

interface LoginPair {
  readonly from: string
  readonly to: string
  readonly login: RehearsedLogin | undefined
}

function loginOf(facts: ClusterFacts, from: string, to: string): RehearsedLogin | undefined {
  return reportOf(facts, from)?.logins?.find(({ member }) => member === to)
}

/** The logins that a change of leader may need between the servers that run. */
function neededLogins(facts: ClusterFacts): readonly LoginPair[] {
  const running = answeringMembers(facts).flatMap(({ name, report }) => (report.state === 'running' ? [name] : []))
  return running.flatMap((from) =>
    possibleUpstreams(facts.view, from)
      .filter(({ name }) => running.includes(name))
      .map(({ name: to }) => ({ from, to, login: loginOf(facts, from, to) })),
  )
}

/** Whether the standby's last login to `primary` was refused, and it does not stream from that server already. */
export function cannotFollow(facts: ClusterFacts, standby: string, primary: string): boolean {
  return preventsStreaming(loginOf(facts, standby, primary))
}

/** The members that answer, and that could be synchronous standbys of `primary` without `lost`. */
function standbysOf(facts: ClusterFacts, primary: string, lost: string | null): readonly string[] {
  return facts.standbysOf(primary, lost).filter((name) => reportOf(facts, name))
}

/**
 * Says which standbys cannot log in to `primary`, if that leaves it none for strict mode.
 */
function whyLockedOut(facts: ClusterFacts, primary: string, lost: string | null): string | null {
  const standbys = standbysOf(facts, primary, lost)
  const logins = standbys.map((name) => loginOf(facts, name, primary))
  return refusesAllStandbys(facts.settings, logins) ? `${namesText(standbys)} cannot log in to ${primary}` : null
}

/** Returns why the member would take no commits even after a switchover, as a phrase to follow its name. */
export function whyNoCommits(facts: ClusterFacts, member: string): string | null {
  const reason = whyLockedOut(facts, member, null)
  return reason && `would take no commits, because ${reason}`
}

/** Returns a sentence on the refused logins that would leave a successor without a standby, or an empty text. */
export function lockedOutText(facts: ClusterFacts, leader: string): string {
  const reasons = successors(facts).flatMap((name) => whyLockedOut(facts, name, leader) ?? [])
  return reasons.length === 0 ? '' : `${reasons.join(', and ')}.`
}

/**
 * Returns why it is unknown when commits would go on after a failover in a synchronous mode: every standby of some successor has failed to log in
 * to it. If all are refused in strict mode, the outcome is not unknown, because commits would stop.
 */
export function whyCommitsMayNotResume(facts: ClusterFacts, leader: string): string | null {
  for (const primary of successors(facts)) {
    const standbys = standbysOf(facts, primary, leader)
    const isSilent = (name: string): boolean => loginOf(facts, name, primary)?.outcome === 'unanswered'
    if (standbys.length === 0 || whyLockedOut(facts, primary, leader) !== null) continue
    if (standbys.every((name) => isSilent(name) || cannotFollow(facts, name, primary)))
      return `the last replication login of ${namesText(standbys)} to ${primary} has failed`
  }
  return null
}

/** Lists one problem for each error, because a wrong password fails between all members. */
export function refusedLogins(facts: ClusterFacts): readonly Found[] {
  const leader = leaderOf(facts)?.name
  // A standby that does not stream reports the same error itself.
  const isReported = ({ from, to, login }: LoginPair): boolean =>
    answeringMembers(facts).some(({ name, report }) =>
      report.problems.some(
        ({ code, text }) =>
          code === 'cannot_reach_leader' && ((name === from && to === leader) || text.includes(login?.error ?? '')),
      ),
    )
  const refused = neededLogins(facts).filter((pair) => pair.login?.outcome === 'refused' && !isReported(pair))
  return [...new Set(refused.map(({ login }) => login?.error ?? ''))].map((error) => {
    const pairs = refused.filter(({ login }) => login?.error === error)
    const names = (end: 'from' | 'to'): readonly string[] => [...new Set(pairs.map((pair) => pair[end]))].sort()
    const ageMs = Math.min(...pairs.map(({ login }) => login?.ageMs ?? 0))
    return found('login_refused', { from: names('from'), to: names('to'), error, ageMs })
  })
}

/** Reports members whose pg_hba.conf differs from the leader's. It has only the severity `note`, because the difference may be intended. */
export function otherAccessRules(facts: ClusterFacts): Found | null {
  const [leader, others] = [leaderOf(facts), withOtherAccessRules(facts.view)]
  if (!leader || others.length === 0) return null
  return found('access_rules_differ', { leader: leader.name, others })
}

/**
 * Sums up the needed logins: `failed` if one was refused, `passed` if all have passed recently, and otherwise `unknown`. Returns `null` if there is
 * no leader, nothing to rehearse, or no member that rehearses.
 */
export function rehearsalOf(facts: ClusterFacts): RehearsalState | null {
  const pairs = neededLogins(facts)
  if (pairs.length === 0 || !leaderOf(facts) || !facts.members.some(({ report }) => report?.logins)) return null
  const decided = (result: 'passed' | 'failed', by: readonly LoginPair[]): RehearsalState => {
    const ageMs = Math.max(...by.map(({ login }) => login?.ageMs ?? 0))
    return {
      result,
      ageMs,
      text: `The test of the replication logins that a failover needs has ${result} ${spanText(ageMs)} ago.`,
    }
  }
  const refused = pairs.filter(({ login }) => login?.outcome === 'refused')
  if (refused.length > 0) return decided('failed', refused)
  const unproven = pairs.find(({ login }) => !login || !hasPassed(login))
  if (!unproven) return decided('passed', pairs)
  const text = `A failover may need ${unproven.from} to log in to ${unproven.to}, and whether it can is unknown (${whyUnknown(facts, unproven)}).`
  return { result: 'unknown', ageMs: null, text }
}

function whyUnknown(facts: ClusterFacts, { from, login }: LoginPair): string {
  if (login) return login.error || `last tried ${spanText(login.ageMs ?? 0)} ago`
  return reportOf(facts, from)?.logins ? 'it has not been tried yet' : `${from} runs Patroni or an older release`
}
