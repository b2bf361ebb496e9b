/**
 * A drill measures what a fault costs. Clients commit numbered rows at every member, the fault happens, and the drill waits until the cluster has
 * healed. It then reads which rows the final primary has, and leaves the analysis to `checker.ts`. Each client has a `target`: the name of a member,
 * or `null` for the application's address (`--via`).
 */

import { isNofailover } from '../../cluster/keys/tags.ts'
import { type ClusterView, lockOwner, memberNamed } from '../../cluster/keys/view.ts'
import { commandLine } from '../../cluster/text/command-line.ts'
import { aborted, pollUntil, withBudget } from '../../ports/clock.ts'
import { awaitLateSwitchover } from '../../ports/late-switchover.ts'
import type { KeyTreeId } from '../dcs/reading.ts'
import type { Group } from '../dcs/snapshot.ts'
import { Aborted, CtlError } from '../errors.ts'
import { leadershipIn, leavesOutcomeOpen } from '../failover/late-outcome.ts'
import { callAt, hasStatus, textOf } from '../members/calls.ts'
import type { Session } from '../session.ts'
import { ProgressDisplay } from '../term/progress.ts'
import { isFaultEvidence, sourceOf, stateOf } from './checker.ts'
import { type DrillEndParts, dropTable, ENDING_MS, readFinalRows } from './ending.ts'
import { type DrillOptions, type Logins, serversOf } from './plan.ts'
import type { Attempt, DrillEvent, Recording } from './record.ts'
import { type Circumstances, seconds } from './report.ts'
import type { DrillTable } from './table.ts'
import { nameOf } from './text.ts'
import { StoreWatch } from './watch.ts'
import { Writers } from './writers.ts'

/** The time between two commits of one client, which is also the precision of an outage. */
const COMMIT_EVERY_MS = 20
/** The pause before a client connects again. It is needed because a server that is starting logs each login that it refuses. */
const RETRY_MS = 100
const POLL_MS = 200
const READY_MS = 20_000
/** The cluster has to work for this long before the fault, and again before the drill ends. */
const STEADY_MS = 3000
/** If no failover happens, the repair begins after the leader's lease (`ttl`) plus this time. `--repair-after` overrides that. */
const BEYOND_TTL_MS = 20_000
/** The fault command gets this long to end before the repair. It may hang, as `ssh` does when it has switched the remote host off. */
const GRACE_MS = 5000
const REPAIR_MS = 300_000

export interface DrillPlan {
  /** The cluster, with its Citus group if it has one. */
  readonly place: KeyTreeId
  /** The cluster's DCS keys (`view`) and dynamic settings as they were before the drill. */
  readonly group: Group
  readonly primary: string
  /**
   * Who causes the fault: the drill by a `switchover`, the user's `command`, or the user by hand (`manual`). A switchover is `manual` too if the
   * drill has no right to request it.
   */
  readonly fault: Circumstances['fault']
  /** The candidate of a switchover, or `null` if the cluster chooses. */
  readonly candidate: string | null
  /** `member` is the login at each member's own address. `application` is the one through `--via`, if that is given. */
  readonly logins: Logins
  readonly table: DrillTable
  readonly options: DrillOptions
}

export interface DrillResult extends Pick<Circumstances, 'ending' | 'mishaps' | 'events' | 'startedAt'> {
  readonly recording: Recording
  /** What did not work before the fault. The drill ran anyway because of `--allow-unhealthy`. */
  readonly notReady: readonly string[]
}

/** One run of a drill, from the creation of its table until the table is dropped. */
export class Drill {
  readonly #session: Session
  readonly #plan: DrillPlan
  readonly #interrupted: AbortSignal
  readonly #clockAtStart: number
  readonly #startedAt: string
  readonly #writers: Writers
  readonly #watch: StoreWatch
  readonly #display: ProgressDisplay
  readonly #events: DrillEvent[] = []
  readonly #failedSteps: string[] = []
  /** The members that have to work again before the cluster counts as healed. */
  #expected: readonly string[]
  #faultAt: number | null = null

  constructor(session: Session, plan: DrillPlan, interrupted: AbortSignal) {
    const { clock, sql } = session
    this.#session = session
    this.#plan = plan
    this.#interrupted = interrupted
    this.#clockAtStart = clock.now()
    this.#startedAt = new Date(clock.wallMs()).toISOString()
    this.#writers = new Writers({
      sql,
      clock,
      table: plan.table,
      now: () => this.#now(),
      everyMs: COMMIT_EVERY_MS,
      retryMs: RETRY_MS,
    })
    this.#watch = new StoreWatch(session, plan.place, plan.group.view, (event) => this.#recordEvent(event))
    this.#display = new ProgressDisplay(session)
    this.#expected = plan.group.view.members.map(({ name }) => name)
  }

  /** @throws {CtlError} if the clients cannot begin */
  async run(): Promise<DrillResult> {
    const { table, logins, group, primary } = this.#plan
    const endParts: DrillEndParts = { clock: this.#session.clock, watch: this.#watch, table, login: logins.member }
    const created = await table.create(
      serversOf(group, logins.member).get(primary) ?? {},
      logins.application?.role ?? null,
    )
    const refusal = 'kind' in created && new CtlError(`The table cannot be created on ${primary}: ${created.message}`)
    // With an SQLSTATE the server has refused the table. Without one the connection has failed and the table may exist, so that error is thrown
    // inside the `try`, whose `finally` drops the table.
    if (refusal && created.sqlState !== null) throw refusal
    try {
      if (refusal) throw refusal
      const { recording, ...rest } = await this.#measure()
      this.#print(`Reading the final rows, for at most ${ENDING_MS / 1000} s.`)
      return { ...rest, recording: { ...recording, final: await readFinalRows(endParts) } }
    } finally {
      this.#print(`Removing the table, for at most ${ENDING_MS / 1000} s.`)
      const reason = await dropTable(endParts)
      const left = `The table is still there (${reason}). In database ${logins.member['dbname']}, run: DROP TABLE ${table.name}`
      if (reason !== null) this.#reportFailedStep(left)
    }
  }

  /** Runs the clients from before the fault until the drill ends, and returns what they recorded. */
  async #measure(): Promise<Omit<DrillResult, 'recording'> & { readonly recording: Omit<Recording, 'final'> }> {
    const { clock, config } = this.#session
    const { logins, group, options } = this.#plan
    const writeTo = (view: ClusterView): void => {
      for (const [name, server] of serversOf({ view }, logins.member)) this.#writers.writeTo(name, [server])
    }
    writeTo(group.view)
    if (logins.application) this.#writers.writeTo(null, logins.application.addresses)
    const over = new AbortController()
    const following = this.#watch.follow(over.signal, writeTo)
    try {
      const notReady = await this.#awaitClientsReady()
      const readyAt = this.#now()
      const hasHealed = await withBudget(clock, options.timeoutMs, this.#interrupted, ({ signal }) =>
        this.#runFault(signal),
      )
      const ending = hasHealed ? 'healed' : this.#interrupted.aborted ? 'interrupted' : 'timeout'
      this.#recordEvent(
        { healed: 'The drill ends.', interrupted: 'The drill was interrupted.', timeout: 'The time is over.' }[ending],
      )
      const endedAt = await this.#writers.stop()
      // The member on the host where the drill runs, if there is one.
      const local = config.scope === this.#plan.place.cluster ? (config.member?.name ?? null) : null
      const { attempts } = this.#writers
      const recording = { attempts, readyAt, causedAt: this.#faultAt, endedAt, expected: this.#expected, local }
      return {
        recording,
        notReady,
        ending,
        startedAt: this.#startedAt,
        events: this.#events,
        mishaps: this.#failedSteps,
      }
    } finally {
      over.abort()
      await Promise.all([following, this.#writers.stop()])
    }
  }

  /**
   * Waits until every client works. A member whose client does not work stops the drill, unless `--allow-unhealthy` is given or the member is
   * tagged `nofailover`. Such a member then need not work at the end either.
   * @returns what does not work
   */
  async #awaitClientsReady(): Promise<readonly string[]> {
    const { group, options, logins } = this.#plan
    await withBudget(this.#session.clock, READY_MS, this.#interrupted, ({ signal }) =>
      this.#waitUntil('Starting', signal, () => this.#isHealthy(), STEADY_MS),
    )
    if (this.#interrupted.aborted) throw new Aborted()
    const failing = [...this.#expected, ...(logins.application ? [null] : [])].filter(
      (one) => !this.#primarySeenBy(one),
    )
    this.#expected = this.#expected.filter((name) => !failing.includes(name))
    const reasons = failing.flatMap((target) => {
      const last = this.#writers.latest.get(target)
      const tags = memberNamed(group.view, target)?.data.tags
      // A delayed standby is tagged `nofailover`, and is behind on purpose.
      if (tags && isNofailover(tags)) return []
      const problem = last?.kind === 'standby' ? 'it does not replay new commits' : 'no commit succeeds'
      return [`${target ?? '--via'}: ${last && 'error' in last ? last.error : problem}.`]
    })
    if (reasons.length === 0 || options.allowUnhealthy) return reasons
    // If only the application's address fails, the cluster itself is healthy, and the error says so.
    if (reasons.length > 1 || !failing.includes(null)) throw unhealthyClusterError(reasons)
    throw new CtlError(
      `The members work, but not ${reasons.join(' ')} If only the application's host can use that address, run the drill there, with the router's file`,
    )
  }

  /** Causes the fault or waits for it, and then waits for the cluster to heal. Returns whether it has. */
  async #runFault(signal: AbortSignal): Promise<boolean> {
    const { switchover, fault } = this.#plan.options
    const isDisturbed = this.#faultDetector()
    if (this.#plan.fault === 'switchover') await this.#switchOver(signal)
    // `--switchover` was given, but the drill has no right to request one, so the user has to.
    else if (switchover) await this.#awaitSwitchover(signal)
    else if (fault !== null) await this.#faultAndRepair(fault, isDisturbed, signal)
    else {
      this.#recordEvent('The clients are writing. Cause the fault now, and repair it after the failover.')
      if (await this.#waitUntil('Waiting for your fault', signal, isDisturbed))
        this.#recordEvent('The clients have noticed a fault.')
    }
    return this.#waitUntil('Waiting for the cluster to heal', signal, () => this.#isHealthy(), STEADY_MS)
  }

  /**
   * Returns a function that says whether a client has noticed a fault since this call: it saw no recent commit (`isFaultEvidence`), or another server
   * than the original primary acknowledged its commit.
   */
  #faultDetector(): () => boolean {
    const { attempts } = this.#writers
    const primarySeen = this.#primarySeenBy(this.#plan.primary)
    let checkedCount = attempts.length
    let isSeen = false
    return () => {
      const showsFault = (one: Attempt): boolean =>
        isFaultEvidence(one, this.#expected) || (one.kind === 'acknowledged' && one.server !== primarySeen)
      isSeen ||= attempts.slice(checkedCount).some(showsFault)
      checkedCount = attempts.length
      return isSeen
    }
  }

  /** Waits for another leader, and not for any disturbance, so that a passing error does not end the drill before the switchover. */
  async #awaitSwitchover(signal: AbortSignal): Promise<void> {
    const { place, primary } = this.#plan
    const command = commandLine`matriarchctl switchover ${place.cluster} --force`
    this.#recordEvent(`The clients are writing. Make the switchover now, on a member: ${command}`)
    await this.#waitUntil(
      'Waiting for your switchover',
      signal,
      () => (lockOwner(this.#watch.view) ?? primary) !== primary,
    )
  }

  async #switchOver(signal: AbortSignal): Promise<void> {
    const { group, primary, candidate } = this.#plan
    const url = memberNamed(group.view, primary)?.data.apiUrl ?? ''
    const limitMs = 2 * Math.max(10_000, group.settings.loopWaitMs) + 10_000
    this.#faultAt = this.#now()
    this.#recordEvent(`The drill asks ${primary} for a switchover.`)
    const call = callAt(this.#session, url, {
      method: 'POST',
      endpoint: 'switchover',
      body: { leader: primary, candidate },
      limitMs,
    })
    const answer = await Promise.race([call, aborted(signal)])
    if (answer === null) return
    const words = textOf(answer)
    if (hasStatus(answer, 200)) this.#recordEvent(`${primary} answers: ${words}`)
    else if (leavesOutcomeOpen(answer) && (await this.#seesSwitchover(answer.kind === 'answered', signal)))
      this.#recordEvent('The switchover has ended after its request.')
    else this.#reportFailedStep(`The switchover was not confirmed: ${words}`)
  }

  async #seesSwitchover(wasStored: boolean, signal: AbortSignal): Promise<boolean> {
    // The signal carries the drill's own time limit.
    const request = { leaderBefore: this.#plan.primary, wasStored, limitMs: Number.POSITIVE_INFINITY, signal }
    const outcome = await awaitLateSwitchover(this.#session.clock, request, async () => {
      this.#showWait('Waiting for the switchover')
      return leadershipIn(this.#watch.view)
    })
    return outcome.kind === 'moved'
  }

  /** Runs the fault command, and the repair command once the cluster has failed over or the fault has lasted long enough. */
  async #faultAndRepair(fault: string, isDisturbed: () => boolean, signal: AbortSignal): Promise<void> {
    const { clock } = this.#session
    const { options, group, primary } = this.#plan
    if (signal.aborted) return
    const stop = new AbortController()
    let faultCountsFrom: number | null = null
    let succeeded: boolean | null = null
    this.#faultAt = this.#now()
    const running = this.#runUserCommand('fault', fault, stop.signal).then((result) => {
      succeeded = result
      faultCountsFrom = this.#now()
    })
    // The fault counts from the end of its command, or from the first disturbance while that command runs. The wait for the failover ends at once if
    // the command has failed, or if the clients are disturbed and there is no repair command.
    const isRepairDue = (): boolean => {
      if (isDisturbed()) faultCountsFrom ??= this.#now()
      if (succeeded === false || (options.repair === null && isDisturbed())) return true
      const lastsMs = options.repairAfterMs ?? group.settings.ttlMs + BEYOND_TTL_MS
      return faultCountsFrom !== null && this.#now() >= faultCountsFrom + lastsMs
    }
    // With `--repair-after`, a failover does not bring the repair forward.
    const hasFailedOver = (): boolean => {
      const leader = lockOwner(this.#watch.view)
      return options.repairAfterMs === null && leader !== null && leader !== primary && this.#takesCommits(leader)
    }
    try {
      await this.#waitUntil('The fault lasts', signal, () => isRepairDue() || hasFailedOver())
      // Without a repair command, `GRACE_MS` does not apply, because the fault command may still be running in order to undo the fault itself.
      await withBudget(clock, options.repair === null ? null : GRACE_MS, signal, (budget) =>
        this.#waitUntil('Waiting for the fault command', budget.signal, () => succeeded !== null),
      )
    } finally {
      stop.abort()
      await running
      const { repair } = options
      // Neither Ctrl-C nor --timeout may cut the repair short.
      if (repair !== null)
        await withBudget(clock, REPAIR_MS, new AbortController().signal, (budget) =>
          this.#runUserCommand('repair', repair, budget.signal),
        )
    }
  }

  /**
   * Runs the user's fault or repair command. The report has neither the command line nor its output, because both may hold secrets.
   * @returns false if the command failed
   */
  async #runUserCommand(what: 'fault' | 'repair', line: string, signal: AbortSignal): Promise<boolean> {
    const { group, primary, logins } = this.#plan
    const host = serversOf(group, logins.member).get(primary)?.['host'] ?? ''
    const running = this.#session.tools.runCommand(line, { DRILL_PRIMARY: primary, DRILL_PRIMARY_HOST: host }, signal)
    this.#recordEvent(`The ${what} command begins.`)
    const code = await running
    const isStopped = signal.aborted && code !== 0
    const words = isStopped
      ? 'had not ended, so the drill stopped it'
      : code === 0
        ? 'has ended'
        : `failed with exit code ${code}`
    // A fault command that hangs is no failure (see `GRACE_MS`), but a repair command that hangs is.
    const hasFailed = code !== 0 && !(isStopped && what === 'fault')
    if (hasFailed) this.#reportFailedStep(`The ${what} command ${words}.`)
    else this.#recordEvent(`The ${what} command ${words}.`)
    return !hasFailed
  }

  /**
   * Whether only the leader takes commits, every client sees the leader's recent rows, and there is a synchronous standby if there was one before.
   */
  #isHealthy(): boolean {
    const { view, failure } = this.#watch
    const { group, logins } = this.#plan
    const leader = lockOwner(view)
    if (leader === null || failure !== null || !this.#takesCommits(leader)) return false
    const isSynchronous = ({ sync }: ClusterView): boolean => sync.voters.length > 0
    if (isSynchronous(group.view) && !(isSynchronous(view) && view.sync.leader === leader)) return false
    const primarySeen = this.#primarySeenBy(leader)
    return [...this.#expected, ...(logins.application ? [null] : [])].every(
      (one) => this.#primarySeenBy(one) === primarySeen,
    )
  }

  #takesCommits(member: string): boolean {
    return this.#writers.latest.get(member)?.kind === 'acknowledged' && this.#primarySeenBy(member) !== null
  }

  /** The primary whose recent commits this client saw in its last attempt, or `null`. The target `null` is the application's address. */
  #primarySeenBy(target: string | null): string | null {
    const last = this.#writers.latest.get(target)
    return last && this.#now() - last.at < STEADY_MS ? sourceOf(last) : null
  }

  /** Shows progress until the condition has held for `forMs`. @returns false if the signal has aborted first */
  async #waitUntil(what: string, signal: AbortSignal, holds: () => boolean, forMs = 0): Promise<boolean> {
    let since: number | null = null
    const held = await pollUntil(this.#session.clock, { everyMs: POLL_MS, signal }, () => {
      this.#showWait(what)
      since = holds() ? (since ?? this.#now()) : null
      return !signal.aborted && since !== null && this.#now() - since >= forMs
    })
    return held !== null
  }

  #showWait(what: string): void {
    const { latest, acknowledged } = this.#writers
    const states = [...latest].map(([target, last]) => `${nameOf(target)} ${stateOf(last)}`).sort()
    this.#display.show([`${what}, ${Math.round(this.#now() / 1000)} s, ${acknowledged} commits: ${states.join(', ')}`])
  }

  #reportFailedStep(text: string): void {
    this.#failedSteps.push(text)
    this.#recordEvent(text)
  }

  #recordEvent(text: string): void {
    const atMs = Math.round(this.#now())
    this.#events.push({ atMs, text })
    this.#print(`${seconds(atMs).padStart(9)}  ${text}`)
  }

  #print(text: string): void {
    this.#display.clear()
    this.#session.terminal.writeError(`${text}\n`)
  }

  #now(): number {
    return this.#session.clock.now() - this.#clockAtStart
  }
}

export function unhealthyClusterError(reasons: readonly string[]): CtlError {
  return new CtlError(
    `The cluster is not healthy, and --allow-unhealthy would begin all the same: ${reasons.join(' ')}`,
  )
}
