// Runs jobs side by side. Most server tests wait for leases and restarts, so several share a CPU.
// Invariant: the `cpus` of the running jobs add up to the budget at most, unless one job runs alone; a lane has one job at a time.
import type { Cost } from './costs.ts'

/** Jobs that need the whole machine go first, while there are no others to wait for. The rest go longest first, so that no long job starts last. */
function ordered<Job extends Cost>(jobs: readonly Job[]): Job[] {
  const lanes = new Map<string | undefined, number>()
  for (const { lane, seconds } of jobs) if (lane) lanes.set(lane, (lanes.get(lane) ?? 0) + seconds)
  const length = ({ cpus, lane, seconds }: Job): number =>
    Number.isFinite(cpus) ? (lanes.get(lane) ?? seconds) : Number.MAX_SAFE_INTEGER
  return jobs.toSorted((a, b) => length(b) - length(a) || b.seconds - a.seconds)
}

/** Smaller jobs do not overtake one that waits for CPUs, because it would never get its turn. */
function next<Job extends Cost>(waiting: readonly Job[], running: readonly Job[], budget: number): Job | undefined {
  const job = waiting.find(({ lane }) => !lane || !running.some((other) => other.lane === lane))
  const used = running.reduce((sum, { cpus }) => sum + cpus, 0)
  // The 1e-9 allows for rounding errors in the sum.
  return job && (running.length === 0 || used + job.cpus <= budget + 1e-9) ? job : undefined
}

/** @param stopped no further job starts once it answers true @returns the jobs that did not start */
export async function schedule<Job extends Cost>(
  jobs: readonly Job[],
  budget: number,
  work: (job: Job) => Promise<void>,
  stopped: () => boolean,
): Promise<Job[]> {
  const waiting = ordered(jobs)
  const running = new Map<Job, Promise<unknown>>()
  for (;;) {
    const job = stopped() ? undefined : next(waiting, [...running.keys()], budget)
    if (job) {
      waiting.splice(waiting.indexOf(job), 1)
      running.set(
        job,
        work(job).finally(() => running.delete(job)),
      )
    } else if (running.size > 0) await Promise.race(running.values())
    else return waiting
  }
}
