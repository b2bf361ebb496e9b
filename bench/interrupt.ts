import type { Cluster } from '../test/harness/cluster.ts'
import { processTree, serversBelow, signalAll } from '../test/harness/processes.ts'

const INTERRUPTED = 130

/** On Ctrl-C or a signal to end: kills every program that this one has started, removes the cluster, and exits. */
export function destroyOnInterrupt(cluster: Cluster): void {
  destroyAllOnInterrupt(
    () => [cluster.folder],
    cluster.ended,
    () => cluster.destroy(),
  )
}

/** Like `destroyOnInterrupt`, for the clusters in these folders, until `over` aborts. */
export function destroyAllOnInterrupt(
  folders: () => readonly string[],
  over: AbortSignal,
  destroy: () => Promise<void>,
): void {
  let isEnding = false
  const killAll = (): void =>
    signalAll([...processTree(process.pid).slice(1), ...folders().flatMap(serversBelow)], 'SIGKILL')
  const end = (): void => {
    // npm forwards the terminal's signal, so the signal arrives twice.
    if (isEnding) return
    isEnding = true
    killAll()
    // The measurement goes on during this cleanup, and may start more processes.
    process.once('exit', killAll)
    void destroy().finally(() => process.exit(INTERRUPTED))
  }
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
    process.on(signal, end)
    over.addEventListener('abort', () => isEnding || process.off(signal, end))
  }
}
