import { test } from 'node:test'
import type { Cluster } from '../harness/cluster.ts'
import { cancellable } from '../harness/wait.ts'

/** The default time limit of a test, after which it fails. */
const LIMIT_MS = 150_000
/** How long a test that is over its time limit gets to stop, before the next test begins. */
const STOP_MS = 30_000
const LOG_LINES = 25

/** A test on a cluster; when it fails, the ends of the members' logs are part of the message. */
export function story(
  title: string,
  cluster: () => Cluster,
  tell: (cluster: Cluster) => Promise<void>,
  limitMs = LIMIT_MS,
): void {
  test(title, { timeout: limitMs + STOP_MS }, async () => {
    // This signal aborts only at the time limit. The signal of node:test would also abort when the test passes, and would stop a writer that the next
    // test still uses.
    const late = new AbortController()
    const timer = setTimeout(() => late.abort(`the case took more than ${limitMs / 1000} s`), limitMs).unref()
    try {
      await cancellable(late.signal, () => tell(cluster()))
      if (late.signal.aborted) throw new Error(String(late.signal.reason))
    } catch (error) {
      throw withLogs(error, cluster())
    } finally {
      clearTimeout(timer)
    }
  })
}

export function withLogs(error: unknown, cluster: Cluster): Error {
  const told = error instanceof Error ? error : new Error(String(error))
  const failure = new Error(`${told.message}\n${cluster.logTails(LOG_LINES)}`, { cause: told })
  failure.stack = told.stack ?? ''
  return failure
}
