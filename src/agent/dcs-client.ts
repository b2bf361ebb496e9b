// What the agent and its commands share when they open a connection to the DCS.

import type { ClusterView } from '../cluster/keys/view.ts'
import { VERSION } from '../cluster/version.ts'
import { storePrefix } from '../config/sections/section-store.ts'
import type { Config } from '../config/types.ts'
import type { StartOutcome, Store, StoreIdentity } from '../dcs/tree/store.ts'
import { withBudget } from '../ports/clock.ts'
import { systemClock } from '../system/clock.ts'
import { systemRandom } from '../system/random.ts'

const ignore = (): void => {}

/** For a command, which prints what it has found and keeps no log. */
export const COMMAND_DEPS = {
  clock: systemClock,
  random: systemRandom,
  log: { debug: ignore, info: ignore, warning: ignore, error: ignore, critical: ignore },
  userAgent: `Matriarch/${VERSION}`,
}

/** The keys of one cluster, or of one Citus group. In a formation, a `group` of `null` means the keys of all groups. */
export type KeyTree = Pick<StoreIdentity, 'scope' | 'group'>

/** A client is no member, and holds no lease. By default it reads this member's own cluster. */
export function clientIdentity(config: Config, tree?: KeyTree): StoreIdentity {
  const { name, namespace, citus } = config
  const { ttl, loopWait, retryTimeout } = config.timing
  const { scope, group } = tree ?? { scope: config.scope, group: citus?.group ?? null }
  return {
    name,
    scope,
    group,
    prefix: storePrefix(namespace, scope, group),
    mode: 'client',
    timing: { ttlMs: ttl * 1000, loopWaitMs: loopWait * 1000, retryTimeoutMs: retryTimeout * 1000 },
  }
}

export function whyNotReady(started: Exclude<StartOutcome, { kind: 'ready' }>): string {
  return started.kind === 'fatal' ? started.text : started.reason
}

/** Connects, reads the cluster, and closes the connection. A text says why the DCS does not answer. */
export async function readAndClose(store: Store, limitMs: number): Promise<ClusterView | string> {
  try {
    return await withBudget(systemClock, limitMs, new AbortController().signal, async (budget) => {
      const started = await store.start(budget.signal)
      if (started.kind !== 'ready') return whyNotReady(started)
      const loaded = await store.load(budget)
      return loaded.kind === 'done' ? loaded.value : loaded.reason
    })
  } finally {
    await store.close()
  }
}
