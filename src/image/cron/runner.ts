/** Runs the crontab jobs of the container image, which has no cron daemon. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { nearestMs } from '../../cluster/settings/cron.ts'
import { errorText } from '../../cluster/text/error-text.ts'
import type { Clock } from '../../ports/clock.ts'
import type { CronJob } from './table.ts'

const MINUTE_MS = 60_000
/** As in cron, a clock that is set back by less than this does not repeat jobs. */
const SET_BACK_MS = 3 * 3_600_000

/** Starts each job when it is due, until the signal aborts. If the clock jumps over several of its times, the job runs once. */
export async function runSchedules(
  jobs: readonly CronJob[],
  clock: Pick<Clock, 'wallMs' | 'sleep'>,
  start: (job: CronJob) => void,
  signal: AbortSignal,
): Promise<void> {
  let checkedUpToMs = clock.wallMs()
  for (;;) {
    await clock.sleep(MINUTE_MS - (clock.wallMs() % MINUTE_MS), signal)
    if (signal.aborted) return
    const nowMs = clock.wallMs()
    for (const job of jobs) if (job.schedule && nearestMs(job.schedule, checkedUpToMs, 1) <= nowMs) start(job)
    if (nowMs > checkedUpToMs || checkedUpToMs - nowMs > SET_BACK_MS) checkedUpToMs = nowMs
  }
}

/**
 * Runs a job as cron does, as the container's user, but its output goes to the container's log. The signal ends all its processes.
 * @returns how the job has failed (its exit status or signal, which the caller logs), or `null` on success
 */
export async function runJob(job: CronJob, base: NodeJS.ProcessEnv, signal: AbortSignal): Promise<string | null> {
  const env: NodeJS.ProcessEnv & { SHELL: string } = { ...base, LOGNAME: 'postgres', SHELL: '/bin/sh', ...job.env }
  let pid: number | undefined
  const stop = (): void => {
    try {
      if (pid !== undefined) process.kill(-pid, 'SIGTERM')
    } catch {
      // The job's last process has just ended.
    }
  }
  signal.addEventListener('abort', stop)
  try {
    const child = spawn(env.SHELL, ['-c', job.command], {
      env,
      cwd: env['HOME'],
      detached: true,
      stdio: ['pipe', 'inherit', 'inherit'],
    })
    pid = child.pid
    // A command need not read its input.
    child.stdin.on('error', () => {}).end(job.input)
    const [code, killedBy] = await once(child, 'exit')
    if (code === 0) return null
    return `${job.name} ${code === null ? `was ended by ${killedBy}` : `has failed with status ${code}`}`
  } catch (error) {
    return `${job.name} cannot be started with ${env.SHELL} in ${env['HOME']}: ${errorText(error)}`
  } finally {
    signal.removeEventListener('abort', stop)
  }
}
