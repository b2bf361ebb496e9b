// For commands such as `reinit --wait`: polls members that have accepted a request until each has finished its work, and shows the progress.

import { ProgressMeter, progressText } from '../cluster/reports/work-progress.ts'
import { elapsedMs } from '../cluster/time.ts'
import type { Target } from './dcs/snapshot.ts'
import { type LiveStatus, statusOf } from './members/live-status.ts'
import { nameList } from './members/selection.ts'
import { sleep } from './poll.ts'
import type { Session } from './session.ts'
import { ProgressDisplay } from './term/progress.ts'

/** Work that goes on in members after they accepted a request. */
export interface MemberWait {
  /** This text precedes the names of the members that have not finished. */
  readonly announcement: string
  /** Printed when a member has finished. */
  finished(name: string): string
  /** Whether the member has finished, judged by its answer to `GET /patroni`. */
  isDone(name: string, status: LiveStatus): boolean
  /** Called with each status of a member that has not finished, so that the command can intervene. */
  whileUnfinished?(member: Target, status: LiveStatus): Promise<void>
  readonly limitMs: number
}

const POLL_MS = 2000
/** The command stops waiting for a member that is silent for this long. Its work may go on. */
const SILENCE_LIMIT_MS = 300_000

/**
 * Waits until every member has finished, and shows the progress. Members that do not finish are named on standard error.
 * @returns whether all have finished
 */
export async function waitForMembers(session: Session, members: readonly Target[], work: MemberWait): Promise<boolean> {
  const { terminal, clock, log } = session
  const display = new ProgressDisplay(session)
  const meters = new Map<Target, ProgressMeter>()
  const began = clock.now()
  const lastAnswerAt = new Map(members.map((target) => [target, began]))
  let unfinished = members
  let announced = ''
  let isComplete = true
  const warned = new Set<string>()
  while (unfinished.length > 0) {
    if (nameList(unfinished) !== announced) terminal.write(`${work.announcement}${nameList(unfinished)}\n`)
    announced = nameList(unfinished)
    await sleep(session, POLL_MS)
    const details: string[] = []
    const stillUnfinished: Target[] = []
    for (const target of unfinished) {
      const status = await statusOf(session, target)
      const now = clock.now()
      if (status) lastAnswerAt.set(target, now)
      const silentMs = elapsedMs(lastAnswerAt.get(target) ?? began, now)
      if (status && work.isDone(target.name, status)) {
        display.clear()
        terminal.write(`${work.finished(target.name)}\n`)
      } else if (silentMs > SILENCE_LIMIT_MS) {
        display.clear()
        giveUp(
          `Member ${target.name} has not answered for ${SILENCE_LIMIT_MS / 1000} seconds, no longer waiting for it`,
        )
      } else {
        stillUnfinished.push(target)
        warnOfProblems(target.name, status)
        if (status) await work.whileUnfinished?.(target, status)
        const meter = meters.get(target) ?? new ProgressMeter(clock)
        meters.set(target, meter)
        details.push(`${target.name}: ${status ? describe(status, meter) : 'no answer'}`)
      }
    }
    unfinished = stillUnfinished
    const elapsed = elapsedMs(began, clock.now())
    const waited = ` (${Math.round(elapsed / 1000)} s of at most ${work.limitMs / 1000} s)`
    if (unfinished.length > 0) display.show(details.map((text, i) => (i === details.length - 1 ? text + waited : text)))
    if (unfinished.length > 0 && elapsed >= work.limitMs) {
      display.clear()
      giveUp(`Not finished after ${work.limitMs / 1000} seconds: ${details.join('; ')}. It goes on by itself`)
      return false
    }
  }
  display.clear()
  return isComplete

  /** Shows each problem once. A member repeats a failed attempt by itself, and would otherwise only look slow. */
  function warnOfProblems(name: string, status: LiveStatus | null): void {
    for (const { text } of status?.problems ?? []) {
      const warning = `${name}: ${text}`
      if (warned.has(warning)) continue
      warned.add(warning)
      display.clear()
      log.warning(warning)
    }
  }

  function giveUp(text: string): void {
    isComplete = false
    log.warning(text)
    session.recordFailure()
  }
}

/** During a copy this gives text such as `creating replica, 1.2 GB of 4.8 GB (25%), 80 MB/s, 45 s left`. */
function describe({ clone, role, state, replication_state: replication }: LiveStatus, meter: ProgressMeter): string {
  if (clone) meter.report('copy', clone)
  else meter.end()
  const progress = meter.current
  return (progress ? [state, progressText(progress)] : [role, state, replication]).filter(Boolean).join(', ')
}
