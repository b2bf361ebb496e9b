import { elapsedMs } from '../cluster/time.ts'
import { VERSION } from '../cluster/version.ts'
import type { StartOutcome } from '../dcs/tree/store.ts'
import type { AgentParts } from './parts.ts'

/** A group that is complete lets a member in sooner than this. */
const PATIENCE_MS = 2000

/**
 * Starts the DCS client. While the built-in Raft keeps it waiting, the REST port says so. The port is closed again before this
 * returns, because the name check would take an answer from it for that of a second agent.
 */
export async function startStore(
  { store, settings, serve, clock, log }: Pick<AgentParts, 'store' | 'settings' | 'serve' | 'clock' | 'log'>,
  signal: AbortSignal,
): Promise<StartOutcome> {
  const since = clock.now()
  const ended = new AbortController()
  const starting = store.start(signal).finally(() => ended.abort())
  await Promise.race([starting, clock.sleep(PATIENCE_MS, ended.signal)])
  const group = ended.signal.aborted ? null : store.raftGroup?.()
  if (!group) return starting
  const { name, scope } = settings.config
  const waitedMs = (): number => elapsedMs(since, clock.now())
  const api = serve({ name, scope, version: VERSION, group: () => store.raftGroup?.() ?? group, waitedMs })
  const listening = await api.start()
  if (listening.kind === 'failed') log.log('api').warning(listening.reason)
  try {
    return await starting
  } finally {
    await api.stop(0)
  }
}
