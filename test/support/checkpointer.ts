import { chmodSync } from 'node:fs'
import { join } from 'node:path'
import { signalProcess } from '../../src/postgres/processes/process-table.ts'
import { until } from '../harness/wait.ts'

/** Runs a query on the server, and returns its first value. */
type Ask = (sql: string) => Promise<unknown>

const LIMIT_MS = 60_000
const PID = "SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'"
const AT_BARRIER =
  "SELECT pid FROM pg_stat_activity WHERE backend_type = 'startup' AND wait_event = 'ProcSignalBarrier'"

/** From version 19 on, a promotion ends only when the checkpointer has responded. */
export async function promotionAwaitsCheckpointer(ask: Ask): Promise<boolean> {
  return Number(await ask('SHOW server_version_num')) >= 190000
}

export interface SuspendedCheckpointer {
  resume(): void
  /**
   * Call this while the server is being promoted. If its version cannot end a promotion without the checkpointer, this waits until
   * the promotion is held up, and then resumes the checkpointer.
   * @returns whether the checkpointer runs again
   */
  letPromotionEnd(): Promise<boolean>
}

/** Simulates a checkpointer that is busy syncing files, and so handles no reload. */
export async function suspendCheckpointer(ask: Ask): Promise<SuspendedCheckpointer> {
  const [pid, isAwaited] = [Number(await ask(PID)), await promotionAwaitsCheckpointer(ask)]
  const resume = (): void => void process.kill(pid, 'SIGCONT')
  process.kill(pid, 'SIGSTOP')
  return {
    resume,
    async letPromotionEnd() {
      if (isAwaited) await until('the promotion waits', LIMIT_MS, () => ask(AT_BARRIER)).then(resume)
      return isAwaited
    },
  }
}

/**
 * Keeps a standby from completing a checkpoint, also after its promotion. Where a suspended checkpointer would hold up the promotion,
 * the checkpoints fail instead, on a directory that they cannot read.
 * @returns a function that ends this, and sends a signal to the checkpointer if it still exists
 */
export async function preventCheckpoints(ask: Ask, dataDir: string): Promise<(signal: 'SIGCONT' | 'SIGKILL') => void> {
  const pid = Number(await ask(PID))
  const directory = join(dataDir, 'pg_logical', 'snapshots')
  if (await promotionAwaitsCheckpointer(ask)) chmodSync(directory, 0o000)
  else process.kill(pid, 'SIGSTOP')
  return (signal) => {
    signalProcess(pid, signal)
    chmodSync(directory, 0o700)
  }
}
