/*
 * The DCS says only what each member last published, so it shows neither a dead agent nor a second primary. For the dashboard, `status` and the
 * metrics, the member that gets the request therefore asks every other member (a *survey*), and passes the answers to the pure `clusterStateOf`. The JSON
 * document names that reporting member as `teller`. `control.insight` is the agent's port for these questions (ports/insight.ts).
 *
 * Concurrent requests share one survey. So its questions run under `withDetachedBudget`, which gives them a deadline, but does not cancel them when the first
 * client disconnects.
 */
import { withDistance } from '../../cluster/distance.ts'
import { raftAddressOf } from '../../cluster/keys/member.ts'
import { lockOwner, memberNamed } from '../../cluster/keys/view.ts'
import { parseJson } from '../../cluster/text/json.ts'
import { inOneLine } from '../../cluster/text/values.ts'
import { elapsedMs, type Instant, LONG_AGO, later } from '../../cluster/time.ts'
import { type ClusterFacts, readMemberAnswer, type SeenMember } from '../../diagnostics/status/facts.ts'
import { readReport } from '../../diagnostics/status/reading/report.ts'
import { type ClusterState, clusterStateOf, type MemberState } from '../../diagnostics/status/state.ts'
import { withoutRemoved } from '../../diagnostics/status/store/raft-group.ts'
import { needsFreshView } from '../../diagnostics/status/verdict.ts'
import { type Budget } from '../../ports/clock.ts'
import type { ServerRole } from '../../ports/postgres-recovery.ts'
import { shownProblems, shownText, shownView } from '../access/shown.ts'
import { type ReadingCall, withDetachedBudget } from '../call.ts'
import { CommitWatch } from './commit-watch.ts'
import { Viewers } from './live.ts'
import { memberDocument } from './member.ts'

/** A member that has not answered within this time, plus that of the network, counts as silent. */
const ASK_LIMIT_MS = 1_500
/** The least time limit for a new session with PostgreSQL or the DCS. */
const SERVER_LIMIT_MS = 800
/** The time that a server may work on a new session. The network's time is added to it. */
const SERVER_WORK_MS = 300
/** All requests within this time get the same answer, so sixteen open pages cost as much as one. */
const SHARED_FOR_MS = 900
/** An open page asks every second or two. So if a member's last answer is newer than this, it has been polled without a break since. */
const POLLING_GAP_MS = 5_000
/** What the members answered longer ago than this says nothing about the present, and is not used. */
const ANSWERS_VALID_MS = 180_000
/** An agent remembers the last answer or the silence of at most this many members. */
const REMEMBERED_MAX = 1_000
const REASON_MAX = 300

interface Silence {
  readonly since: Instant
  readonly askedAt: Instant
  /** `since` is only the time of the first unanswered request, so the member may have been silent for longer. */
  readonly isLowerBound: boolean
}

/** What the metrics need of the last survey. */
interface LastSurvey {
  readonly at: Instant
  readonly members: readonly MemberState[]
  readonly hosts: number
  /** The addresses of the absent Raft voters that are not listed as members, such as a witness or a member that was shut down. */
  readonly absentVoters: readonly string[]
}

/** One round of questions. `whole` and `shown` cache its two documents. */
interface Survey {
  readonly facts: ClusterFacts
  /** The members' answers as JSON, by name. */
  readonly documents: ReadonlyMap<string, string>
  readonly state: ClusterState
  whole?: string
  shown?: string
}

function shownFacts({ facts, documents }: Survey): ClusterFacts {
  const members = facts.members.map((member) => ({
    ...member,
    report: member.report && readReport(parseJson(shownText(documents.get(member.name) ?? ''))),
    lastProblems: shownProblems(member.lastProblems ?? []),
  }))
  return { ...facts, members, view: shownView(facts.view) }
}

/** The result of asking one member: what `status` needs of it, and its whole answer as JSON, which is `null` if it gave no usable one. */
interface Answered {
  readonly seen: SeenMember
  readonly document: string | null
}

/** Asks all members for their state and combines the answers, for the dashboard and `status`. Nothing runs here between requests. */
export class Dashboard {
  readonly commits = new CommitWatch()
  readonly #lastAnswerAt = new Map<string, Instant>()
  readonly #silences = new Map<string, Silence>()
  readonly viewers = new Viewers()
  #lastSurvey: LastSurvey | null = null
  #cached: { readonly at: Instant; readonly survey: Promise<Survey | null> } | null = null

  /**
   * Returns the cluster's state as JSON. For a caller that may not write it is derived from facts without secrets, and
   * has `details_hidden`.
   * @returns `null` if this member has not read the DCS yet
   */
  async document(call: ReadingCall): Promise<string | null> {
    const [survey, mayWrite] = await Promise.all([this.#shared(call), call.caller.mayWrite()])
    if (!survey) return null
    // If `control` has no `dcs` to write to, as in `matriarch observe`, the page is read-only whatever the client's rights are.
    const access = 'dcs' in call.control ? call.access : 'read-only'
    if (mayWrite) return (survey.whole ??= JSON.stringify({ ...survey.state, access }))
    return (survey.shown ??= JSON.stringify({ ...clusterStateOf(shownFacts(survey)), access, details_hidden: true }))
  }

  #shared(call: ReadingCall): Promise<Survey | null> {
    const at = call.clock.now()
    if (!this.#cached || elapsedMs(this.#cached.at, at) >= SHARED_FOR_MS)
      this.#cached = { at, survey: this.#survey(call) }
    return this.#cached.survey
  }

  /**
   * Counts the members that could take over from this one, for repeated callers such as Prometheus. The call waits for no other member: it uses
   * the answers that the previous call has requested.
   * @returns `null` if there are no recent answers, there is no other member, or it is unknown whether any member could take over
   */
  successors(call: ReadingCall): number | null {
    const survey = this.#lastSurvey
    this.#shared(call).catch((error: unknown) => call.log.error('The members could not be asked', error))
    if (!survey || elapsedMs(survey.at, call.clock.now()) > ANSWERS_VALID_MS || survey.members.length < 2) return null
    // `takeover` is the election's verdict on a member. With `onlyBySwitchover` it could lead only while the present leader's host stays up.
    const canTakeOver = survey.members.filter(({ takeover }) => takeover?.can && !takeover.onlyBySwitchover).length
    return canTakeOver === 0 && survey.members.some(({ takeover }) => takeover?.unknown) ? null : canTakeOver
  }

  /**
   * Tells whether a replica could lead but only after a switchover, and the user has accepted that with `expect_redundancy: false`. As in
   * `status`, that setting counts only in a cluster of fewer than three hosts.
   */
  isNoFailoverAccepted({ status }: ReadingCall): boolean {
    const survey = this.#lastSurvey
    if (status.settings.expectsRedundancy !== false || !survey || survey.hosts >= 3) return false
    return survey.members.some(({ takeover }) => takeover?.onlyBySwitchover)
  }

  /** Tells for each other member, and each absent Raft voter, whether it was silent in the last survey. It is empty without a recent survey. */
  silences({ clock, status }: ReadingCall): ReadonlyMap<string, boolean> {
    const survey = this.#lastSurvey
    if (!survey || elapsedMs(survey.at, clock.now()) > ANSWERS_VALID_MS) return new Map()
    return new Map([
      ...survey.members
        .filter(({ name }) => name !== status.name)
        .map(({ name, answers }) => [name, !answers] as const),
      ...survey.absentVoters.map((address) => [address, true] as const),
    ])
  }

  async #survey(call: ReadingCall): Promise<Survey | null> {
    const first = await this.#askMembers(call)
    // A switchover between two members' answers looks like two primaries, so the members are asked again before that is reported.
    const survey = first?.state.verdict.code === 'two-primaries' ? await this.#askMembers(call) : first
    const state = survey?.state
    if (state)
      this.#lastSurvey = {
        at: call.clock.now(),
        members: state.members,
        hosts: state.members.length + state.witnesses.length,
        // The problem `voter_absent` has one remedy `start_host` for each such voter, which names its address.
        absentVoters: state.problems
          .flatMap(({ code, ways }) => (code === 'voter_absent' ? ways : []))
          .flatMap(({ action, member }) => (action === 'start_host' && member !== null ? [member] : [])),
      }
    return survey
  }

  async #askMembers(call: ReadingCall): Promise<Survey | null> {
    const { control } = call
    const view = control.insight.view()
    if (!view) return null
    const reportingMember = call.status.name
    const known = new Map(view.members.map(({ name, data }) => [name, { apiUrl: data.apiUrl, silentForMs: 0 }]))
    // Lost members are those whose key has vanished from the DCS. They are asked too, because their agents may only be cut off from the DCS.
    const lostMembers = control.insight.lostMembers()
    for (const lost of lostMembers) known.set(lost.name, { apiUrl: lost.apiUrl, silentForMs: lost.goneForMs })
    const limitMs = withDistance(ASK_LIMIT_MS, 'request', control.insight)
    // Former primaries that still take writes beside the leader.
    const strays = withDetachedBudget(
      call,
      Math.max(limitMs, serverLimitMs(call)),
      async (budget) => (await control.insight.strayPrimaries?.(budget)) ?? [],
    )
    const storeServers = control.insight.storeServers?.()
    const answers = await withDetachedBudget(call, limitMs, (budget) =>
      Promise.all(
        [...known].map(([name, { apiUrl, silentForMs }]) =>
          name === reportingMember
            ? this.#ownAnswer(call, apiUrl)
            : this.#answerOf(call, { name, apiUrl, silentForMs }, budget),
        ),
      ),
    )
    const status = control.status()
    const members = answers.map(({ seen }): SeenMember => {
      const [key, lost] = [memberNamed(view, seen.name), lostMembers.find(({ name }) => name === seen.name)]
      return {
        ...seen,
        lastProblems: lost?.lastProblems ?? [],
        raftAddress: key ? raftAddressOf(key.data) : lost?.raftAddress,
      }
    })
    const documents = new Map(answers.flatMap(({ seen, document }) => (document ? [[seen.name, document]] : [])))
    const owner = lockOwner(view)
    // A member's own word that it holds the lock counts before the view, which may be outdated.
    const leader = members.find(({ report }) => report?.holdsLock === true)?.name ?? owner
    const facts: ClusterFacts = {
      at: call.clock.wallMs(),
      reporter: reportingMember,
      scope: status.scope,
      isOnKubernetes: 'KUBERNETES_SERVICE_HOST' in process.env,
      view: control.insight.view() ?? view,
      settings: status.settings,
      storeHeardMsAgo: control.insight.storeHeardMsAgo(),
      members: members.sort((a, b) => (a.name < b.name ? -1 : 1)),
      silentLeaderRole: await this.#roleOfSilentOwner(call, members, owner),
      strayPrimaries: await strays,
      raftGroup: control.insight.raftGroup?.() ?? null,
      storeServers: (await storeServers) ?? null,
      candidates: control.insight.successors(leader, documents),
      standbysOf: control.insight.standbysOf,
    }
    // `withoutRemoved` leaves out members that were removed from the Raft group, whose silence is no fault.
    const fresh = await this.#withFreshView(call, withoutRemoved(facts))
    return { facts: fresh, documents, state: clusterStateOf(fresh) }
  }

  /**
   * Reads the DCS again if the cluster's state is unknown only because this member's view is too old. This read is never needed while the leader's
   * agent is silent, which is when `#roleOfSilentOwner` waits. So one request never waits in both methods.
   */
  async #withFreshView(call: ReadingCall, facts: ClusterFacts): Promise<ClusterFacts> {
    if (!needsFreshView(facts)) return facts
    const view = await withDetachedBudget(call, serverLimitMs(call), async (budget) => {
      const fresh = await call.control.insight.freshView?.(budget)
      // Kubernetes keeps an expired lock, and only a connection that has watched it for `ttl` knows that it has expired. `freshView` uses a
      // connection of its own, so a view with a leader is read again through the agent's connection (`loadView`).
      return fresh?.leader && facts.isOnKubernetes ? call.control.loadView(budget) : fresh
    })
    return view ? { ...facts, view, storeHeardMsAgo: 0 } : facts
  }

  /** Asks the PostgreSQL of a lock owner whose agent is silent, unless a member that answers holds the lock. */
  async #roleOfSilentOwner(
    call: ReadingCall,
    members: readonly SeenMember[],
    owner: string | null,
  ): Promise<ServerRole | null> {
    const isSilent = members.some(({ name, report }) => name === owner && report === null)
    if (owner === null || !isSilent || members.some(({ report }) => report?.holdsLock === true)) return null
    return withDetachedBudget(call, serverLimitMs(call), (budget) => call.control.insight.serverRole(owner, budget))
  }

  async #ownAnswer(call: ReadingCall, apiUrl: string | null): Promise<Answered> {
    const document = await memberDocument(call)
    const { name } = call.status
    const seen = { name, apiUrl, report: readReport(document), silentBecause: null, silentForMs: null }
    return { seen, document: JSON.stringify(document) }
  }

  async #answerOf(
    { control, clock }: ReadingCall,
    { name, apiUrl, silentForMs }: { name: string; apiUrl: string | null; silentForMs: number },
    budget: Budget,
  ): Promise<Answered> {
    const request = { method: 'GET', endpoint: 'dashboard/member', needsCredentials: true } as const
    const reply =
      apiUrl === null
        ? ({ kind: 'silent', reason: 'it has published no REST address' } as const)
        : await control.insight.ask(apiUrl, request, budget)
    const answer = readMemberAnswer(name, reply.kind === 'answered' ? parseJson(reply.body) : undefined)
    if (answer.wrongAddress) return { seen: { name, apiUrl, ...answer, silentForMs: null }, document: null }
    const { report } = answer
    const now = clock.now()
    if (report && reply.kind === 'answered') {
      if (this.#lastAnswerAt.size >= REMEMBERED_MAX) this.#lastAnswerAt.clear()
      this.#lastAnswerAt.set(name, now)
      this.#silences.delete(name)
      return { seen: { name, apiUrl, report, silentBecause: null, silentForMs: null }, document: reply.body }
    }
    const refusal = reply.kind === 'answered' && reply.status === 503 ? inOneLine(reply.body, REASON_MAX) : ''
    const silentBecause = reply.kind === 'silent' ? reply.reason : refusal || 'its answer can not be understood'
    const { since, isLowerBound } = this.#updateSilence(name, now, silentForMs)
    const silence = { silentForMs: elapsedMs(since, now) || null, maySilenceBeLonger: isLowerBound }
    return { seen: { name, apiUrl, report: null, silentBecause, ...silence }, document: null }
  }

  /**
   * Works out since when a member has been silent. Its last answer counts as the start only if it has been polled without a break, because
   * otherwise it may have been up in between.
   * @param byKeyMs for how long the member's key in the DCS has shown no sign of its agent, or 0 if the key tells nothing
   */
  #updateSilence(name: string, now: Instant, byKeyMs: number): Silence {
    const heardMsAgo = elapsedMs(this.#lastAnswerAt.get(name) ?? LONG_AGO, now)
    const last = this.#silences.get(name)
    const ongoing = last && elapsedMs(last.askedAt, now) < ANSWERS_VALID_MS ? last : null
    // The silence is known to have lasted this long: since the last answer if that is recent, and otherwise for as long as the key shows.
    const knownMs = heardMsAgo < POLLING_GAP_MS ? heardMsAgo : Math.min(byKeyMs, heardMsAgo)
    const since = later(now, -Math.max(knownMs, elapsedMs(ongoing?.since ?? now, now)))
    const silence = { since, askedAt: now, isLowerBound: knownMs === 0 && (ongoing?.isLowerBound ?? true) }
    if (this.#silences.size >= REMEMBERED_MAX) this.#silences.clear()
    this.#silences.set(name, silence)
    return silence
  }
}

/** The limit for a new session with PostgreSQL or the DCS. It grows only as far as it must, because `matriarchctl` waits 5 s for the whole survey. */
function serverLimitMs({ control }: ReadingCall): number {
  return Math.max(SERVER_LIMIT_MS, withDistance(SERVER_WORK_MS, 'login', control.insight))
}
