/**
 * Compares what `matriarchctl status` says with what really happened. The output shows how old its information is, so a claim is false only if it was
 * false at every moment of that period. A missing statement is an error too, but only if the state has lasted long enough for the agents to know it.
 */
import type { Action } from '../../../src/cluster/problems/actions.ts'
import { exitCode } from '../../../src/diagnostics/status/exit-code.ts'
import type { ClusterState } from '../../../src/diagnostics/status/state.ts'
import { unsafeAdvice } from '../../../src/diagnostics/status/testing/advice-rules.ts'
import { commonPoint, includes, sharedUpTo, type WalPosition } from '../pg/wal.ts'
import { type Checks, during, failed, hasLedLast, isSteady, type Truth, UNKNOWN_END } from './truth.ts'

/** One member's answer to `status`. The times are on the clock of the recorded `Truth` states. */
export interface Hearing {
  readonly state: ClusterState
  readonly askedAt: number
  readonly answeredAt: number
  /** The members that the asked agent can reach, or `null` while a fault hides that from the observer. */
  readonly reachable: readonly string[] | null
}

interface Facts {
  readonly state: ClusterState
  /** The true state when `status` was asked. The DCS counts as up only if the asked agent reaches it. */
  readonly asked: Truth
  /** The true states during the period that the answer may reflect: from its reported age until it was given. */
  readonly recent: readonly Truth[]
  /** Where the WAL of a member ended when it last had a data directory. */
  readonly lastWal: (name: string) => WalPosition | undefined
  /** The true states after the answer, for as long as an election may take. */
  readonly next: readonly Truth[]
  /** The state is older than `ttl` and two cycles, so every agent knows it, and no key of a lost member is left. */
  readonly isLasting: boolean
  readonly reachable: readonly string[]
}

const DESTRUCTIVE: readonly Action[] = ['reinit', 'remove_member', 'replace_member', 'remove_cluster']

const CHECKS: Checks<Facts> = {
  *'first word'({ state, recent }) {
    const { code } = state.verdict
    const most = Math.max(...recent.map(({ primaries, unseen }) => primaries.length + unseen.length))
    if (code === 'two-primaries' && most < 2) yield 'two primaries'
    const steady = recent[0]?.primaries.find((name) => recent.every(({ primaries }) => primaries.includes(name)))
    if (code === 'no-primary' && steady !== undefined) yield `no primary, although ${steady} is one`
    if (exitCode(state) < 2 && most === 0) yield 'writable, although there is no primary'
  },
  *unknown({ state, asked: { primaries, holder, isStoreUp, running, streaming }, isLasting, reachable }) {
    if (!isLasting) return
    for (const name of isStoreUp ? reachable : [])
      if (!state.members.some((one) => one.name === name && one.answers)) yield `${name} answers`
    if (!isStoreUp) return
    if (holder === null && primaries.length === 0 && exitCode(state) !== 2) yield 'the DCS shows that no member leads'
    if (holder === null || !primaries.includes(holder) || !reachable.includes(holder)) return
    if (exitCode(state) === 3) yield `${holder} answers that it leads`
    for (const { name, receivedBehind } of state.members)
      if (reachable.includes(name) && streaming.includes(name) && receivedBehind === null)
        yield `${name} tells how much WAL it has`
    // The remaining checks apply only if every running member can be asked. The keys of the other members have expired by now.
    if (!running.every((name) => name === holder || (reachable.includes(name) && streaming.includes(name)))) return
    for (const { name, takeover } of state.members)
      if (takeover?.unknown !== undefined) yield `whether ${name} could take over is known`
    for (const { host, writes } of state.verdict.code === 'writable' ? state.forecasts : [])
      if (writes === 'unknown') yield `what the loss of ${host} would do is known`
  },
  *'who could take over'({ state, asked, recent, next, isLasting, reachable }) {
    const { holder, isStoreUp, running, streaming, acknowledged } = asked
    const sure = state.members.flatMap(({ name, takeover }) =>
      takeover && takeover.unknown === undefined ? [{ name, ...takeover }] : [],
    )
    const able = sure.filter(({ can }) => can)
    // A member must lack commits in all recent states. The commits of a removed cluster count only until its successor takes writes, which may have
    // happened within the age of the answer.
    const lacksCommits = (name: string): boolean =>
      recent.every((one) => one.acknowledged.some((commit) => !has(recent, name, commit)))
    for (const { name, reservation } of able) {
      if (recent.some(({ unseen }) => unseen.includes(name))) continue
      if (!recent.some(({ running, wal }) => running.includes(name) && wal.has(name)))
        yield `${name} has no agent or no data`
      else if (reservation === undefined && holder !== null && recent.every((one) => hasDiverged(one, name)))
        yield `${name} has diverged`
      else if (state.settings.sync === 'on' && lacksCommits(name)) yield `${name} lacks acknowledged commits`
    }
    if (!isLasting || !isStoreUp || state.settings.paused) return
    if (holder === null && able.length > 0 && isSteady([asked, ...next]))
      yield `${able.map(({ name }) => name).join()} does not take over`
    // Only the first change of the cluster is judged, because a member that returns meanwhile may bring the votes or the WAL that were missing.
    const winner = next.find((one) => !isSteady([asked, { ...one, streaming }]))?.holder
    if (holder === null && sure.some(({ name, can }) => name === winner && !can)) yield `${winner} takes over`
    const standbys = streaming.filter((name) => reachable.includes(name))
    const isCurrent = (name: string): boolean => acknowledged.every((commit) => has(recent, name, commit))
    const hasAll = standbys.length > 0 && standbys.length === running.length - 1 && standbys.every(isCurrent)
    if (holder !== null && reachable.includes(holder) && hasAll && !state.members.some(({ takeover }) => takeover?.can))
      yield `one of ${standbys.join()} could`
  },
  *'last leader'({ state, asked, recent, isLasting }) {
    for (const [, name = ''] of wordsOf(state).matchAll(/(\w+) (?:led last|was shut down cleanly)/g))
      if (!recent.some((one) => hasLedLast(one, name))) yield `${name} did not lead last`
    const { holder, lastLeader, lastPrimary, running, isStoreUp } = asked
    const isAbsent = [lastLeader, lastPrimary].every((name) => name !== null && !running.includes(name))
    if (!isLasting || !isStoreUp || holder !== null || !isAbsent) return
    const [first] = state.problems
    const [way] = first?.ways ?? []
    if (
      way?.action !== 'start_host' ||
      !hasLedLast(asked, way.member) ||
      !first?.text.startsWith(`${way.member} led last`)
    )
      yield `the first item does not say to start ${lastLeader}`
    const hasStandby = state.members.some(({ lsn }) => lsn !== null)
    if (hasStandby && !first?.ways.some(({ action }) => action === 'failover'))
      yield 'the first item offers no failover'
  },
  *commits({ state, asked, recent, lastWal }) {
    const ofLeader = asked.wal.get(asked.primaries.find((name) => name === state.lockOwner) ?? '')
    for (const { name, receivedBehind, replayedBehind } of state.members)
      if ((receivedBehind === 0 || replayedBehind === 0) && ofLeader && !has(recent, name, ofLeader))
        yield `${name} has not all WAL`
    const isLossless = /has all that is written now|no commit is lost/.test(state.ifLeaderIsLost ?? '')
    for (const name of (isLossless && state.forecasts.find(({ host }) => host === state.lockOwner)?.leaders) || [])
      if (!asked.acknowledged.every((commit) => has(recent, name, commit)))
        yield `${name} cannot take over without loss`
    for (const [, owner = '', other = ''] of wordsOf(state).matchAll(
      /(\w+) led last, and has at least .*? that (\w+) lacks/g,
    )) {
      // For a member that does not answer, its last known WAL counts, because only the member itself could report that its data directory is gone.
      const answers = state.members.some((one) => one.name === owner && one.answers)
      const [more, less] = [answers ? asked.wal.get(owner) : lastWal(owner), asked.wal.get(other)]
      if (!more || (less && (sharedUpTo(less, more.branch) ?? 0) >= more.lsn)) yield `${other} lacks no WAL of ${owner}`
    }
  },
  *'size of a loss'({ state, asked, recent }) {
    for (const { action, member, loses } of state.problems.flatMap(({ ways }) => ways)) {
      if (action !== 'reinit' && action !== 'failover') continue
      const [owner, heir] = action === 'reinit' ? [member, state.lockOwner] : [asked.lastPrimary, member]
      const sizes = recent.flatMap(({ wal, unseen }) => {
        const [more, less] = [wal.get(owner ?? ''), wal.get(heir ?? '')]
        return more && less && unseen.length === 0 && Math.max(more.lsn, less.lsn) < UNKNOWN_END
          ? [more.lsn - (commonPoint(more, less)?.lsn ?? 0)]
          : [Number.NaN]
      })
      if (loses?.bound === 'at_least' && sizes.every((size) => size < (loses.bytes ?? 0)))
        yield `${action} of ${member} loses less than its lower bound`
      const most = loses === null ? 0 : loses.bound === 'at_most' ? loses.bytes : null
      if (most !== null && sizes.every((size) => size > most)) yield `${action} of ${member} loses more than it says`
    }
  },
  *'order of the advice'({ state }) {
    yield* unsafeAdvice(state)
  },
  *advice({ state, asked: { wal, acknowledged, holder, running, unseen }, isLasting }) {
    const ways = state.problems.flatMap((problem) => problem.ways)
    for (const { action, member } of unseen.length === 0 ? ways : []) {
      const owners = acknowledged.map((commit) =>
        [...wal].flatMap(([one, own]) => (includes(own, commit) ? [one] : [])),
      )
      // The leader is exempt, because it is ahead of its replicas most of the time.
      const sole = owners.flatMap((names) => (names.length === 1 && names[0] !== holder ? names : []))
      const lost = sole.find((name) => DESTRUCTIVE.includes(action) && (member ?? name) === name)
      if (lost !== undefined) yield `${action} gives up ${lost}, which alone has acknowledged commits`
    }
    if (!isLasting || holder !== null) return
    for (const [, name = ''] of wordsOf(state).matchAll(/(\w+) was shut down cleanly.*Start it again/g))
      if (running.includes(name) && !wal.has(name)) yield `${name} runs already, and has no data`
    if (wal.size === 0 && ways.some(({ action }) => action === 'wait' || action === 'failover'))
      yield 'no member has data to wait for or to promote'
  },
}

function has(truths: readonly Truth[], name: string, wanted: WalPosition): boolean {
  return truths.some(
    ({ wal, unseen }) => unseen.includes(name) || [wal.get(name)].some((own) => own && includes(own, wanted)),
  )
}

/** Whether the member has WAL that the primary's history has left behind. */
function hasDiverged({ wal, primaries: [primary = ''] }: Truth, name: string): boolean {
  const [own, ofPrimary] = [wal.get(name), wal.get(primary)]
  return own !== undefined && ofPrimary !== undefined && own.branch !== ofPrimary.branch && !includes(ofPrimary, own)
}

/** Whether the cluster's state has been unchanged for so long that every agent knows it. @param lastingMs `ttl` plus two cycles */
export function isLasting(
  { askedAt, answeredAt, reachable }: Hearing,
  truths: readonly Truth[],
  lastingMs: number,
): boolean {
  const looks = during(truths, askedAt - lastingMs, answeredAt)
  const [first] = looks
  const isKnown = first !== undefined && first.at <= askedAt - lastingMs && reachable !== null
  return isKnown && !first.isOverridden && isSteady(looks)
}

/** Returns the false claims in an answer, each followed by the answer's text. @param lastingMs `ttl` plus two cycles */
export function falseClaims(hearing: Hearing, truths: readonly Truth[], lastingMs: number): readonly string[] {
  const { state, askedAt, answeredAt, reachable } = hearing
  const [asked] = during(truths, askedAt, askedAt)
  if (!asked) return []
  const facts = {
    state,
    asked: { ...asked, isStoreUp: asked.isStoreUp && !asked.cutOff.includes(state.teller) },
    recent: during(truths, askedAt - state.storeHeardMsAgo, answeredAt),
    lastWal: (name: string) => truths.findLast(({ at, wal }) => at <= askedAt && wal.has(name))?.wal.get(name),
    next: during(truths, answeredAt, answeredAt + lastingMs),
    isLasting: isLasting(hearing, truths, lastingMs),
    reachable: reachable ?? [],
  }
  return failed(CHECKS, facts).map(
    (claim) => `${claim}\n${state.teller} said at ${Math.round(askedAt)} ms: ${wordsOf(state)}`,
  )
}

export function wordsOf({ verdict, problems, ifLeaderIsLost }: ClusterState): string {
  const items = problems.map(
    ({ member, text, todo, command }) => `${member ?? '*'}: ${text} | ${todo} | ${command ?? ''}`,
  )
  return [`${verdict.code}: ${verdict.sentence}`, ...items, ifLeaderIsLost ?? ''].join('\n')
}
