// Runs the tasks of one cluster. A failure is recorded, and the next task gets a cluster that works.
import type { Machine } from '../../test/chaos/machine.ts'
import { cancellable } from '../../test/harness/wait.ts'
import { messageOf, say } from '../command-line.ts'
import { destroyAllOnInterrupt } from '../interrupt.ts'
import { watchLogs } from '../logs.ts'
import type { Seed } from './data.ts'
import type { Act } from './plan.ts'
import { Stage } from './stage.ts'
import type { Measurement, Subject, Task, Turn } from './task.ts'

export type Outcome = Pick<Measurement, 'task' | 'subject' | 'figures' | 'failure'>

export interface Schedule {
  readonly seed: Seed
  readonly machine: Machine
  /** Replaces each task's own number of runs. */
  readonly runs: number | null
  readonly showsLogs: boolean
  readonly keep: (outcome: Outcome) => void
}

const LOG_LINES = 40
/** The tasks of a cluster that has failed to start this often are given up. */
const STARTS_MAX = 2

export function subjectOf({ stage }: Act): Subject {
  return stage.agent === 'patroni' ? 'patroni' : 'matriarch'
}

export async function perform(act: Act, schedule: Schedule): Promise<void> {
  const over = new AbortController()
  let stage: Stage | null = null
  let [failedStarts, isInterrupted] = [0, false]
  const close = async (): Promise<void> => {
    await stage?.close()
    stage = null
  }
  destroyAllOnInterrupt(
    () => (stage ? [stage.cluster.folder] : []),
    over.signal,
    () => {
      isInterrupted = true
      return close()
    },
  )
  const keep = (outcome: Outcome): void => void (isInterrupted || schedule.keep(outcome))
  const prepared = async ({ needsBackups }: Task): Promise<Omit<Turn, 'measure'>> => {
    while (failedStarts < STARTS_MAX) {
      if (isInterrupted) break
      try {
        if (!stage) {
          stage = await Stage.create(act.stage, schedule.seed, schedule.machine)
          await stage.start()
        }
        if (needsBackups) await stage.setUpBackups()
        return { stage, primary: await stage.settle() }
      } catch (error) {
        say(`The cluster is given up: ${messageOf(error)}\n${stage?.cluster.logTails(LOG_LINES) ?? ''}`)
        failedStarts += 1
        await close()
      }
    }
    throw new Error('no cluster could be prepared')
  }
  try {
    for (const task of act.tasks)
      for (let run = 0; run < (schedule.runs ?? task.runs ?? 1); run++) {
        const hasWorked = await prepared(task)
          .then((turn) => runOnce(task, turn, subjectOf(act), { ...schedule, keep }))
          .catch((error: unknown) => {
            keep({ task: task.name, subject: subjectOf(act), figures: {}, failure: messageOf(error) })
            return false
          })
        if (act.isSingleUse || (task.canSpoil && !hasWorked)) await close()
        if (!hasWorked) break
      }
  } finally {
    await close()
    over.abort()
  }
}

/** @returns whether the agent's part has succeeded */
async function runOnce(
  task: Task,
  turn: Omit<Turn, 'measure'>,
  agent: Subject,
  { keep, showsLogs }: Schedule,
): Promise<boolean> {
  const { stage } = turn
  let hasWorked = true
  const measure: Turn['measure'] = async (who, work) => {
    const [before, logged, end] = [stage.traffic, watchLogs(stage.cluster.members), new AbortController()]
    const known = { task: task.name, subject: who === 'agent' ? agent : who }
    try {
      const figures = await cancellable(end.signal, work)
      const after = stage.traffic
      const traffic = before &&
        after && { requests: after.requests - before.requests, storeBytes: after.bytes - before.bytes }
      if (showsLogs) say(logged())
      keep({ ...known, figures: { ...figures, ...traffic } })
    } catch (error) {
      hasWorked &&= who !== 'agent'
      end.abort('the run has failed')
      say(
        logged()
          .split('\n')
          .slice(showsLogs ? 0 : -LOG_LINES)
          .join('\n'),
      )
      keep({ ...known, figures: {}, failure: messageOf(error) })
    }
  }
  await task.run({ ...turn, measure })
  return hasWorked
}
