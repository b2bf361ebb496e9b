import { withHint } from '../../cluster/connections/connection-hints.ts'
import { isTruthy, textForm, textItems } from '../../cluster/text/values.ts'
import { noStoreMessage, storePrefix } from '../../config/sections/section-store.ts'
import type { StoreConfig } from '../../config/types.ts'
import { selectStore } from '../../dcs/select.ts'
import type { Store } from '../../dcs/tree/store.ts'
import type { Budget, Clock, Random } from '../../ports/clock.ts'
import type { Log } from '../../ports/log.ts'
import type { CtlConfiguration } from '../configuration/configuration.ts'
import { SetupError } from '../errors.ts'
import type { Stores } from '../session.ts'
import { STORE_LIMIT_MS } from './reading.ts'
import { DcsUnreachableError } from './without-store.ts'

interface StoresDeps {
  readonly clock: Clock
  readonly random: Random
  readonly version: string
}

/** The tool uses these timings whatever the configuration says. */
const TIMING = { ttlMs: 30_000, loopWaitMs: 10_000, retryTimeoutMs: STORE_LIMIT_MS }

/** Opens the configured DCS as a client, which reads the latest state and never takes part in a cluster. */
export function openStores(config: CtlConfiguration, log: Log, deps: StoresDeps): Stores {
  const opened = new Map<string, Promise<Store>>()
  const open = async (cluster: string, group: number | null, budget: Budget): Promise<Store> => {
    const identity = {
      name: config.name ?? cluster,
      scope: cluster,
      group,
      prefix: storePrefix(config.namespace, cluster, group),
      mode: 'client',
      timing: TIMING,
    } as const
    const userAgent = `Matriarch/${deps.version} ctl`
    const selected = selectStore(config.store, identity, { ...deps, log: withQuietRetries(log), userAgent })
    if (selected.kind === 'problems') {
      const [problem] = selected.problems
      throw new SetupError(problem?.message ?? noStoreMessage())
    }
    const started = await selected.store.start(budget.signal)
    if (started.kind === 'ready') return selected.store
    const section = config.store.kind ?? 'of the DCS'
    if (started.kind === 'fatal')
      throw new SetupError(`Can not use ${describeDcs(config.store)}: ${withHint(started.text, section)}`)
    throw new DcsUnreachableError(`Can not use ${describeDcs(config.store)}: ${withHint(started.reason, section)}`)
  }
  return {
    description: describeDcs(config.store),
    section: config.store.kind ?? 'of the DCS',
    // Lists the clusters of the namespace, which the empty cluster name opens. The result is `null` if there are none, or they cannot be read.
    async clusters(budget) {
      try {
        const found = await (await open('', null, budget)).clusters(budget)
        return found.kind === 'done' && found.value.length > 0 ? found.value : null
      } catch {
        return null
      }
    },
    open: (cluster, group, budget) => {
      const key = `${cluster}/${group ?? ''}`
      const known = opened.get(key)
      if (known) return known
      const opening = open(cluster, group, budget)
      opened.set(key, opening)
      // A failure is not cached, so that `--watch` tries again.
      opening.catch(() => opened.delete(key))
      return opening
    },
  }
}

/** `etcd3 at 192.0.2.1:2379,192.0.2.2:2379`, without user names. */
function describeDcs({ kind, section }: StoreConfig): string {
  const where = ['proxy', 'url', 'hosts', 'host', 'srv'].map((key) => section[key]).find(isTruthy)
  if (where === undefined) return kind ?? 'the DCS'
  const text = Array.isArray(where) ? textItems(where).join(',') : textForm(where)
  return `${kind} at ${text.replace(/\/\/[^@/]*@/g, '//')}`
}

/** Lowers the client's warnings during its retries to INFO, because the final error includes them. */
export function withQuietRetries(log: Log): Log {
  return { ...log, warning: (text) => log.info(text), error: (text) => log.info(text) }
}
