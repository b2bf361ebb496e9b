/**
 * Runs `swap-clusters`, the planned exchange of roles between a primary cluster and its standby cluster. The command reads both, takes the step that
 * `nextStep` names, and repeats. `wanted` is the cluster that is to become the primary. `Sites` has the sessions that reach the two clusters, `Sides`
 * what one read has found in them, and `Run` what this command remembers between steps.
 *
 * A wait before the promotion has the swap's ID in `abortsId`. If it times out, that ID goes into the `Run`, and `nextStep` rolls the swap back.
 */

import { backupReminder } from '../../cluster/site-backups.ts'
import { elapsedMs, type Instant } from '../../cluster/time.ts'
import { tryWriteConfig } from '../dcs/reading.ts'
import { CtlError, messageOf } from '../errors.ts'
import type { Session } from '../session.ts'
import { requireYes } from '../term/prompts.ts'
import { printMoment } from '../term/time-text.ts'
import { swapWarnings } from './checks.ts'
import type { Address } from './documents.ts'
import type { Sides } from './facts.ts'
import { readBothClusters, type Sites } from './look.ts'
import { newRun, nextStep, type Run, runAfterRead, type Step, type Wait } from './plan.ts'

export interface SwapOptions {
  /** The address from which the old primary cluster will replicate; `null`: the members of `wanted`. */
  readonly address: Address | null
  /** `--max-lag`: how long the standby cluster may take to catch up. */
  readonly lagMs: number
  /** `--timeout`: the limit for each of the shutdown, the promotion and the reconnection. */
  readonly stepMs: number
  readonly check: boolean
  readonly force: boolean
}

/** Clients wait during a swap, so the first polls are close together. */
const FIRST_PAUSE_MS = 40
const LONGEST_PAUSE_MS = 1000
/** The limit of a wait for an answer, such as a DCS's confirmation of a write. */
const ANSWER_MS = 10_000
/** The reason for a wait is printed after this time, and again every `ANSWER_MS`. */
const QUIET_MS = 2000
const RESUME_ADVICE = 'Run the command again to resume, or with --rollback'

/** Takes steps until `wanted` is the primary cluster. All state is in the two DCSs, so the command may be killed at any point. */
export function swapClusters(sites: Sites, options: SwapOptions): Promise<void> {
  return new Swapper(sites, options).run()
}

class Swapper {
  readonly #sites: Sites
  readonly #options: SwapOptions
  readonly #session: Session
  #runState: Run
  #isConfirmed: boolean
  /** A cluster's configuration records a swap, or this command may have written one. */
  #isUnderWay = false
  #gaveUpBecause = 'another run, or a change by hand, ended it'
  /** The wait that is under way for each time limit. All are forgotten when the configuration of either cluster changes. */
  readonly #waits = new Map<Wait['limit'], { readonly since: Instant; readonly showAtMs: number }>()

  constructor(sites: Sites, options: SwapOptions) {
    this.#sites = sites
    this.#options = options
    this.#session = sites.wanted.session
    this.#isConfirmed = options.force
    const { clock, random } = this.#session
    this.#runState = newRun(`${clock.wallMs()}-${Math.floor(random.next() * 2 ** 48).toString(16)}`, options.address)
  }

  async run(): Promise<void> {
    for (;;) {
      const sides = await this.#readClusters()
      if (!sides) continue
      // `versions` identifies both clusters' configurations at the previous read. It is `null` in the first round, so the warnings are shown only
      // once.
      const { versions } = this.#runState
      if (versions === null && sides.wanted.settings.standbyCluster && !this.#isUnderWay)
        for (const text of swapWarnings(sides.other, sides.wanted)) this.#session.log.warning(text)
      this.#runState = runAfterRead(this.#runState, sides)
      if (this.#runState.versions !== versions) this.#waits.clear()
      if (await this.#runStep(nextStep(sides, this.#runState), sides)) return
    }
  }

  /** Reads both clusters. During a swap, a failed read waits for the DCS to come back and returns `null` for another try. */
  async #readClusters(): Promise<Sides | null> {
    try {
      const sides = await readBothClusters(this.#sites)
      this.#isUnderWay = [sides.wanted, sides.other].some(({ settings }) => settings.clusterSwap)
      return sides
    } catch (error) {
      if (!this.#isUnderWay) throw error
      await this.#wait({ kind: 'wait', reason: messageOf(error), limit: 'step', abortsId: null })
      return null
    }
  }

  /** @returns whether the command is over */
  async #runStep(step: Step, sides: Sides): Promise<boolean> {
    const { wanted, other } = sides
    switch (step.kind) {
      case 'done': {
        this.#printLine(`${wanted.name} is the primary cluster, ${other.name} its standby cluster`)
        const reminder = backupReminder(wanted.name, wanted.document)
        if (reminder !== null) this.#session.log.warning(reminder)
        return true
      }
      case 'rolled back':
        throw new CtlError(`The swap was rolled back, and ${other.name} is the primary cluster: ${this.#gaveUpBecause}`)
      case 'refuse':
        throw new CtlError(`The clusters cannot be swapped:${step.reasons.map((reason) => `\n- ${reason}`).join('')}`)
      case 'wait':
        await this.#wait(step)
        return false
      case 'write':
        if (this.#options.check) this.#printLine(`Nothing blocks the next step: ${step.text}`)
        else await (this.#isConfirmed ? this.#write(step, sides) : this.#confirm(sides))
        return this.#options.check
    }
  }

  /** Asks the user for confirmation. The state of the clusters may have changed by the time of the answer, so the step is then planned again. */
  async #confirm({ wanted, other }: Sides): Promise<void> {
    const question = `Are you sure you want to make ${wanted.name} the primary cluster, and ${other.name} its standby cluster?`
    await requireYes(this.#session.terminal, question, 'Aborted cluster swap')
    this.#isConfirmed = true
    this.#waits.clear()
  }

  /** A write that was refused, or whose outcome is unknown, is not repeated blindly: the next read shows the actual state. */
  async #write({ side, document, text }: Extract<Step, { kind: 'write' }>, sides: Sides): Promise<void> {
    const { session, scope } = side === sides.wanted ? this.#sites.wanted : this.#sites.other
    const version = side.view.config?.version ?? null
    // Without a version the write would be unconditional.
    if (version === null)
      throw new CtlError(`${session.stores.description} gives no version for the configuration of ${side.name}`)
    const written = await tryWriteConfig(session, { cluster: scope, group: null }, document, version)
    this.#isUnderWay ||= written.kind !== 'refused'
    if (written.kind === 'done') return this.#printLine(text)
    await this.#wait({
      kind: 'wait',
      reason: `"${text}" was not written to ${session.stores.description}: ${written.reason}`,
      limit: 'answer',
      abortsId: null,
    })
  }

  async #wait({ reason, limit, abortsId }: Wait): Promise<void> {
    const { clock, signal } = this.#session
    const waiting = this.#waits.get(limit) ?? { since: clock.now(), showAtMs: QUIET_MS }
    const waitedMs = elapsedMs(waiting.since, clock.now())
    const limitMs = { lag: this.#options.lagMs, answer: ANSWER_MS, step: this.#options.stepMs }[limit]
    if (waitedMs >= limitMs) return this.#giveUp(`${reason} (waited ${limitMs / 1000} s)`, abortsId)
    const isShown = waitedMs >= waiting.showAtMs
    if (isShown) this.#printLine(`Waiting, at most ${limitMs / 1000} s: ${reason}`)
    this.#waits.set(limit, isShown ? { ...waiting, showAtMs: waitedMs + ANSWER_MS } : waiting)
    await clock.sleep(Math.min(Math.max(FIRST_PAUSE_MS, waitedMs / 10), LONGEST_PAUSE_MS), signal)
    signal.throwIfAborted()
  }

  /** Ends a wait that has timed out. With `abortsId` the next steps roll that swap back. Without it, or with `--check`, the command fails. */
  #giveUp(reason: string, abortsId: string | null): void {
    if (abortsId === null || this.#options.check)
      throw new CtlError(
        this.#isUnderWay
          ? `The swap is unfinished: ${reason}. ${RESUME_ADVICE}`
          : `The clusters cannot be swapped:\n- ${reason}`,
      )
    this.#printLine(`Giving up: ${reason}`)
    this.#gaveUpBecause = reason
    this.#runState = { ...this.#runState, abortsId }
    this.#waits.clear()
  }

  #printLine(text: string): void {
    const { terminal, clock } = this.#session
    terminal.write(`${printMoment(clock.wallMs())} ${text}\n`)
  }
}
