import { lastLeaderOf } from '../../cluster/keys/last-leader.ts'
import { lockOwner } from '../../cluster/keys/view.ts'
import { stallWords } from '../../cluster/problems/concluded/stalls.ts'
import { reportedWording } from '../../cluster/reports/member-problem.ts'
import { writeStall } from '../../cluster/reports/progress.ts'
import { syncMode } from '../../cluster/settings/settings.ts'
import { namesText, spanText } from '../../cluster/text/quantities.ts'
import { parseEpochMs } from '../../cluster/text/timestamp.ts'
import {
  type AnsweringMember,
  answeringMembers,
  type ClusterFacts,
  followsItself,
  hasNoData,
  hasProblem,
  hasRecentDcsContact,
  isPrimary,
  leaderOf,
  primariesWithoutAgent,
  renamedLastLeader,
  successors,
} from './facts.ts'
import { isDataDiskFull } from './problems/disks.ts'
import { sharedProblem } from './problems/shared-problems.ts'
import { failoverWords, hasStall } from './problems/stalls.ts'
import type { ReportedWait } from './reading/member-document.ts'
import type { Verdict, VerdictCode } from './verdict-codes.ts'

/*
 * Decides the first line of `matriarchctl status`: whether clients can write, and a sentence that says why. The rules go from two primaries, through
 * the cases in which the lock holder has answered (`leaderRule`), to those in which it has not, or the lock is free.
 */

/** One rule of the table. `judge` returns `null` if the rule does not apply. */
interface VerdictRule {
  readonly name: string
  judge(facts: ClusterFacts): Verdict | null
}

/** Builds a rule about the member that reports that it holds the lock. */
function leaderRule(
  name: string,
  judge: (leader: AnsweringMember, facts: ClusterFacts) => Verdict | null,
): VerdictRule {
  return {
    name,
    judge(facts) {
      const leader = leaderOf(facts)
      return leader && judge(leader, facts)
    },
  }
}

/** The first rule that applies decides. "Writable" needs proof, and a state that the facts do not settle is reported as unknown. */
export const VERDICT_RULES: readonly VerdictRule[] = [
  {
    name: 'two members are primaries',
    judge(facts) {
      const { primaries, leader } = primariesOf(facts)
      if (primaries.length < 2) return null
      const others = primaries.filter((name) => name !== leader)
      // Two agents of one name may both claim the lock.
      const hasNamesake = facts.strayPrimaries?.some(({ isNamesake }) => isNamesake)
      const byLock = leader
        ? `${leader} has the leader lock: stop ${namesText(others)}.`
        : 'None of them has the leader lock.'
      const todo = hasNamesake ? 'One is a clone of the other: stop the clone, and keep its data.' : byLock
      return say('two-primaries', `${namesText(primaries)} take writes. ${todo}`)
    },
  },
  leaderRule('the partner site has a primary too', ({ name, report: { otherSite } }) =>
    otherSite?.fault?.cause === 'two_primaries' && otherSite.fault.isLasting
      ? say('two-primaries', `${name} takes writes, and so does ${otherSite.leader} in the partner site.`)
      : null,
  ),
  leaderRule('the server of the leader does not run yet, or no longer', ({ name, report }) =>
    report.state === 'running' || report.state === 'unknown'
      ? null
      : say(
          'not-writable',
          `${name} has the leader lock, and its PostgreSQL is not up: ${report.action ?? report.state}.`,
        ),
  ),
  leaderRule('the leader makes no progress', ({ name, report: { progress } }, facts) => {
    const stall = writeStall(progress)
    // Commits that wait for a standby have a verdict of their own, further down.
    if (!stall || stall.cause === 'commits_wait') return null
    // If the leader does not reach the DCS, the end of its lease decides the failover, not the stall timeout.
    const next = hasRecentDcsContact(facts, name) ? failoverWords(progress.failover) : ''
    return say('not-writable', `${name} has the leader lock: ${stallWords(stall)}.${next}`)
  }),
  leaderRule('the leader has no connection slot for its agent', ({ name, report }) =>
    report.inRecovery === null && hasStall(report, 'connections_full')
      ? say(
          'not-known',
          `${name} has the leader lock. Its PostgreSQL refuses new connections, the agent's too: too many clients. Open sessions may still write.`,
        )
      : null,
  ),
  leaderRule('the agent of the leader waits for a lock to log in', ({ name, report }) =>
    report.inRecovery === null && hasStall(report, 'logins_wait')
      ? say(
          'not-known',
          `${name} has the leader lock. New logins wait, the agent's too. Open sessions may still write.`,
        )
      : null,
  ),
  leaderRule('the server of the leader refuses its agent', ({ name, report }) =>
    report.inRecovery === null && hasProblem(report, 'cannot_log_in')
      ? say(
          'not-known',
          `${name} has the leader lock. Its PostgreSQL runs and does not let its agent in; clients may still write.`,
        )
      : null,
  ),
  leaderRule('the server of the leader refuses the query of its agent', ({ name, report }) =>
    report.inRecovery === null && hasProblem(report, 'cannot_query')
      ? say(
          'not-known',
          `${name} has the leader lock. Its PostgreSQL answers its agent with an error; clients may still write.`,
        )
      : null,
  ),
  leaderRule('the server of the leader does not answer', ({ name, report }) =>
    report.inRecovery === null || report.state === 'unknown'
      ? say('not-writable', `${name} has the leader lock, and its PostgreSQL does not answer its agent.`)
      : null,
  ),
  leaderRule('the postmaster of the leader is suspended', ({ name, report }) =>
    report.isSuspended
      ? say('not-writable', `${name} has the leader lock, and its PostgreSQL takes no new connections.`)
      : null,
  ),
  leaderRule('a cluster follows itself', ({ name }, facts) =>
    followsItself(facts) ? say('not-writable', `${name} leads a standby cluster that follows its own members.`) : null,
  ),
  leaderRule('a standby cluster is read-only', ({ name, report }, { settings }) => {
    const remote = settings.standbyCluster
    if (!remote || !report.inRecovery) return null
    const source = remote.host === null ? 'an archive' : `${remote.host}:${remote.port ?? 5432}`
    return say('follows', `${name} leads a standby cluster, which follows ${source} and is read-only by design.`)
  }),
  leaderRule('the promotion of the leader waits for replay', ({ name, report }) =>
    report.inRecovery && hasStall(report, 'replay_stuck')
      ? say(
          'not-writable',
          `${name} has the leader lock. Its promotion cannot finish while WAL replay is stuck.${outlookOf(report)}`,
        )
      : null,
  ),
  leaderRule('the leader waits until its standbys have its WAL', ({ name, report }) => {
    const wait = report.problems.find(({ code }) => code === 'clients_not_admitted')
    return wait ? say('not-writable', `${name} leads. ${wait.text}.${outlookOf(report)}`) : null
  }),
  leaderRule('the leader is being promoted', ({ name, report: { inRecovery, wait } }) => {
    const state = wait ? `is not promoted yet. ${waitWords('It', wait)}` : 'is being promoted.'
    return inRecovery ? say('not-writable', `${name} has the leader lock and ${state}`) : null
  }),
  leaderRule('nothing reaches the disk of the leader', ({ name, report }) =>
    report.stuck?.on === 'disk'
      ? say(
          'not-writable',
          `${name} takes connections, and for ${spanText(report.stuck.forMs)} nothing has reached its disk.`,
        )
      : null,
  ),
  leaderRule('the data disk of the leader is full', ({ name, report }) =>
    isDataDiskFull(report) ? say('not-writable', `${name} leads, and its data disk is full: no table can grow.`) : null,
  ),
  leaderRule('the server of the leader refuses writes', ({ name, report }) => {
    // Without free inodes PostgreSQL cannot create files, so that counts like wraparound or a read-only default.
    const refusal = report.problems.find((one) => one.code === 'writes_refused' || one.reasons?.includes('no_inodes'))
    return refusal ? say('not-writable', `${name} leads, but ${reportedWording(refusal).headline}.`) : null
  }),
  leaderRule('commits wait for a synchronous standby', ({ name, report }) => {
    return report.stuck?.on === 'standby'
      ? say(
          'commits-wait',
          `${name} leads. For ${spanText(report.stuck.forMs)} no synchronous standby has confirmed a commit.`,
        )
      : null
  }),
  leaderRule('the closed side of an upgrade takes no clients', ({ name, report }) =>
    report.isClosed
      ? say('follows', `${name} leads, and takes no clients during an upgrade: see matriarchctl upgrade status.`)
      : null,
  ),
  leaderRule('strict synchronous mode has no standby', ({ name, report }, { settings }) => {
    if (syncMode(settings) === 'off' || !settings.synchronousModeStrict || settings.paused || report.hasSyncStandby)
      return null
    const standbyNames = report.commitSettings?.standbyNames
    if (standbyNames === '')
      return say(
        'writable',
        `${name} leads. Commits wait for no standby despite synchronous_mode_strict: synchronous_standby_names is empty.`,
      )
    const alone = `${name} leads. No synchronous standby is connected`
    return standbyNames === undefined
      ? say('not-known', `${alone}, and it does not report whether commits wait for one.`)
      : say('commits-wait', `${alone}, and synchronous_mode_strict makes commits wait for one.`)
  }),
  leaderRule('the leader hears neither the store nor another member', ({ name, report }, facts) => {
    const isAlone = facts.members.length > 1 && answeringMembers(facts).length === 1
    // The time since the DCS last answered the leader. Up to `loop_wait` is normal, and one second is allowed on top.
    const dcsSilentMs = report.storeHeardMsAgo ?? 0
    if (!isAlone || (!report.isStoreSilent && dcsSilentMs <= facts.settings.loopWaitMs + 1_000)) return null
    return say(
      'not-known',
      `${name} reports itself as leader. For ${spanText(dcsSilentMs)} it has reached neither the DCS nor another member.`,
    )
  }),
  leaderRule('the leader goes on without the store', ({ name, report }) =>
    report.failsafeActive
      ? say(
          'writable-without-store',
          `${name} leads without the DCS, because failsafe_mode is on and every member answers it. If one stops answering, ${name} is demoted.`,
        )
      : null,
  ),
  leaderRule('the leader has no connection slot for clients', ({ name, report }) =>
    hasStall(report, 'connections_full')
      ? say('writable', `${name} leads. Only open sessions can write: new connections fail with "too many clients".`)
      : null,
  ),
  leaderRule('logins to the leader wait for a lock', ({ name, report }) =>
    hasStall(report, 'logins_wait')
      ? say('writable', `${name} leads. Only open sessions can write: new logins wait for a lock.`)
      : null,
  ),
  leaderRule('the agent of the leader has only its old session', ({ name, report }) =>
    hasProblem(report, 'cannot_log_in')
      ? say('not-known', `${name} leads. Open sessions can write, but a new login of its agent fails.`)
      : null,
  ),
  // The fault may be on the standby's side, and the operator and the playbooks stop at any other code.
  leaderRule('the other members cannot connect to the leader', ({ name, report }, facts) =>
    hasStall(report, 'unreachable') && answeringMembers(facts).length > 1
      ? say('writable', `${name} leads. New clients may be cut off: other members cannot connect to its PostgreSQL.`)
      : null,
  ),
  leaderRule('the leader takes writes', ({ name }, { view, at }) => {
    const last = view.history?.records?.at(-1)
    const since = last?.leader === name && last.at !== null ? parseEpochMs(last.at) : null
    return say(
      'writable',
      since === null || since > at ? `${name} leads.` : `${name} leads, for ${spanText(at - since)}.`,
    )
  }),
  {
    name: 'in pause a primary works without the lock',
    judge(facts) {
      const primary = answeringMembers(facts).find(isPrimary)
      if (!primary || !facts.settings.paused) return null
      return say('writable', `${primary.name} is the primary, without the leader lock.`)
    },
  },
  {
    name: 'a primary without the lock will not stay one',
    judge(facts) {
      const primary = answeringMembers(facts).find(isPrimary)
      return primary
        ? say(
            'not-known',
            `${primary.name} is a primary and does not have the leader lock. Its agent will take the leader lock or demote it.`,
          )
        : null
    },
  },
  {
    name: 'no member is a primary',
    judge(facts) {
      const answering = answeringMembers(facts)
      const owner = lockOwner(facts.view)
      const waitingForPrimary = answering.find(
        ({ report }) =>
          report.wait?.name === 'living primary' || (report.wait?.name === 'old lease' && report.isStreaming),
      )
      if (owner === null && waitingForPrimary?.report.wait)
        return say(
          'not-known',
          `No member has the leader lock. ${waitWords(waitingForPrimary.name, waitingForPrimary.report.wait)}`,
        )
      const isSure = answering.length === facts.members.length || (isLockSurelyFree(facts) && !receivesWal(facts))
      // A lock holder that does not answer is left to the next rules.
      if (!isSure || (owner !== null && !answering.some(({ name }) => name === owner))) return null
      return say('no-primary', whyNoPrimary(facts))
    },
  },
  {
    name: 'the last leader has stepped down without the store',
    judge(facts) {
      const formerLeader = answeringMembers(facts).find(({ name }) => name === lockOwner(facts.view))
      if (!formerLeader || hasRecentDcsContact(facts, formerLeader.name)) return null
      const silent = facts.members.filter(({ report }) => report === null).map(({ name }) => name)
      const failsafe = facts.settings.failsafeMode ? ', and failsafe_mode needs an answer from every member' : ''
      return say(
        'not-known',
        `${formerLeader.name} is no longer primary: the DCS does not answer it${failsafe}. There is no primary, unless ${namesText(silent, 'or')} (no answer) has taken over.`,
      )
    },
  },
  {
    name: 'the owner of the lock does not answer',
    judge(facts) {
      const owner = lockOwner(facts.view)
      const silent = facts.members.find(({ name, report }) => name === owner && report === null)
      if (!silent || !hasRecentDcsContact(facts)) return null
      const { name, silentForMs } = silent
      const next = afterLockExpiryText(facts, silentForMs)
      if (facts.silentLeaderRole === 'primary')
        return say('writable', `${name} leads, and its agent does not answer: its PostgreSQL does. ${next}`)
      if (facts.silentLeaderRole === null)
        return say('not-known', `${name} has the leader lock, and its agent does not answer. ${next}`)
      // The host may be lost, or only the route to it. In the second case, clients elsewhere may still write.
      if (facts.silentLeaderRole === 'unknown')
        return say(
          'not-known',
          `${name} has the leader lock, and neither its agent nor its PostgreSQL answers ${facts.reporter}. ${next}`,
        )
      return say(
        'not-writable',
        `${name} has the leader lock, its agent does not answer, and its PostgreSQL takes no writes. ${next}`,
      )
    },
  },
]

/** The first case that applies says why there is no primary, or which member will take over. */
function whyNoPrimary(facts: ClusterFacts): string {
  const { view, settings, members } = facts
  const answering = answeringMembers(facts)
  // The key `initialize` is missing before a bootstrap, and empty during one.
  if (view.initialize === null && sharedProblem(facts, 'bootstrap_waits'))
    return 'The DCS has no cluster, and none is created yet.'
  if (!view.initialize) return 'The cluster is being initialized: no member has data yet.'
  if (sharedProblem(facts, 'site_replaced')) return 'The partner site was promoted, so this site stays closed.'
  if (sharedProblem(facts, 'site_held')) return 'The partner site may have been promoted, so this site stays closed.'
  if (settings.paused) return 'No member takes over by itself.'
  if (!answering.some(({ name }) => hasRecentDcsContact(facts, name)))
    return 'No member can take or renew the leader lock until the DCS answers again.'
  const next = successors(facts)
  if (next.length === 0) {
    const [last, renamed] = [lastLeaderOf(view), renamedLastLeader(facts)]
    if (renamed) return `${last} led last, and its address now answers as ${renamed}.`
    // A clean shutdown is mentioned only if the last leader may still have the WAL that the others lack.
    const hasLastLeaderNoData = answering.some((one) => one.name === last && hasNoData(one)) || members.every(hasNoData)
    return view.status.shutdownLsn !== undefined && !hasLastLeaderNoData
      ? `${last ?? 'The last primary'} was shut down cleanly, and no eligible replica has all of its WAL.`
      : 'No member has the leader lock, and no member may take over.'
  }
  const first = answering.find(({ name }) => name === next[0])
  if (first?.report.wait) return `No member has the leader lock. ${waitWords(first.name, first.report.wait)}`
  // An agent that has just started or reached the DCS again waits for a peer lease to end, and in asynchronous mode for returning members that may
  // have more WAL.
  const mayWait = settings.peerLeaseMs !== null || syncMode(settings) === 'off'
  const when = mayWait ? 'now, or within ttl if it has just started or reached the DCS again' : 'now'
  return `No member has the leader lock. ${namesText(next, 'or')} can take over by itself ${when}.`
}

/** Names every server that takes writes, and the member that has the lock. */
export function primariesOf(facts: ClusterFacts): {
  readonly primaries: readonly string[]
  readonly leader: string | null
} {
  const silentPrimary = facts.silentLeaderRole === 'primary' ? lockOwner(facts.view) : null
  const answering = answeringMembers(facts)
    .filter(isPrimary)
    .map(({ name }) => name)
  return {
    primaries: [...(silentPrimary === null ? [] : [silentPrimary]), ...answering, ...primariesWithoutAgent(facts)],
    leader: leaderOf(facts)?.name ?? silentPrimary,
  }
}

export function verdictOf(facts: ClusterFacts): Verdict {
  for (const rule of VERDICT_RULES) {
    const verdict = rule.judge(facts)
    if (verdict) return withPauseWarning(facts, verdict)
  }
  const silent = facts.members.filter(({ report }) => report === null).map(({ name }) => name)
  const unheard = silent.length === 0 ? '' : ` ${namesText(silent)} ${silent.length === 1 ? 'does' : 'do'} not answer.`
  const store = hasRecentDcsContact(facts) ? '' : ` The DCS has not answered for ${spanText(facts.storeHeardMsAgo)}.`
  return withPauseWarning(
    facts,
    say('not-known', `${facts.reporter} cannot tell whether there is a primary.${unheard}${store}`),
  )
}

function outlookWords({ leftMs, outlook }: ReportedWait): string {
  return leftMs === null
    ? `This wait has no time limit, because ${outlook}.`
    : `If that lasts another ${spanText(leftMs)}, ${outlook}.`
}

function waitWords(member: string, wait: ReportedWait): string {
  return `${member} waits: ${wait.because}. ${outlookWords(wait)}`
}

const outlookOf = ({ wait }: AnsweringMember['report']): string => (wait ? ` ${outlookWords(wait)}` : '')

function say(code: VerdictCode, sentence: string): Verdict {
  return { code, sentence }
}

/** Every verdict mentions a pause, because a forgotten pause turns the next failure into an outage. */
function withPauseWarning({ settings }: ClusterFacts, { code, sentence }: Verdict): Verdict {
  return { code, sentence: settings.paused ? `${sentence} Automatic failover is OFF.` : sentence }
}

/**
 * Whether the lock is known to be free. If the reporting member is cut off, it may have seen the lock free just before another member took it. So
 * its view must be fresh, or more than half of the members must answer it.
 */
function isLockSurelyFree(facts: ClusterFacts): boolean {
  if (lockOwner(facts.view) !== null || !hasRecentDcsContact(facts)) return false
  return facts.storeHeardMsAgo < 2_000 || answeringMembers(facts).length > facts.members.length / 2
}

/** Whether the verdict is unknown only because the reporting member's view is some seconds old. The caller then reads the DCS again. */
export function needsFreshView(facts: ClusterFacts): boolean {
  return (
    verdictOf(facts).code === 'not-known' &&
    verdictOf({ ...facts, storeHeardMsAgo: 0 }).code === 'no-primary' &&
    hasRecentDcsContact(facts)
  )
}

/** Whether a standby receives WAL. Then a primary may exist, although none answers. */
function receivesWal(facts: ClusterFacts): boolean {
  return answeringMembers(facts).some(({ report }) => report.inRecovery === true && report.isStreaming)
}

/** Says what happens when the lock of a silent leader expires. */
function afterLockExpiryText(facts: ClusterFacts, silentForMs: number | null): string {
  const { settings } = facts
  if (settings.paused) return ''
  const next = successors(facts)
  if (next.length === 0) return 'No other member could take over.'
  const maxWaitMs = Math.max(0, settings.ttlMs - (silentForMs ?? 0))
  const when = maxWaitMs === 0 ? 'at any moment' : `within ${spanText(maxWaitMs)}`
  return `Its leader lock ends ${when} unless it comes back. Then ${namesText(next, 'or')} takes over by itself.`
}
