import { elapsedMs } from '../cluster/time.ts'
import { VERSION } from '../cluster/version.ts'
import type { AgentParts } from './parts.ts'

/** The temporary REST server starts only after this wait. A Raft group that has its majority answers sooner. */
const PATIENCE_MS = 2000

/**
 * Awaits a step of the agent's start that needs the DCS. While the built-in Raft keeps the step waiting, a temporary REST server reports that the
 * agent waits. That server is closed before this returns, because the name check that follows would mistake it for a second agent of this name.
 */
export async function withWaitingRestServer<T>(
  { store, settings, serve, clock, log }: Pick<AgentParts, 'store' | 'settings' | 'serve' | 'clock' | 'log'>,
  step: Promise<T>,
): Promise<T> {
  const since = clock.now()
  const ended = new AbortController()
  const waiting = step.finally(() => ended.abort())
  await Promise.race([waiting, clock.sleep(PATIENCE_MS, ended.signal)])
  const group = ended.signal.aborted ? null : store.raftGroup?.()
  if (!group) return waiting
  const { name, scope } = settings.config
  const waitedMs = (): number => elapsedMs(since, clock.now())
  const api = serve({ name, scope, version: VERSION, group: () => store.raftGroup?.() ?? group, waitedMs })
  const listening = await api.start()
  if (listening.kind === 'failed') log.log('api').warning(listening.reason)
  try {
    return await waiting
  } finally {
    await api.stop(0)
  }
}
