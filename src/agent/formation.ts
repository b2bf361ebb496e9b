import { NodeKeeper } from '../citus/node-keeper.ts'
import { WorkerNews } from '../citus/worker.ts'
import type { JsonObject } from '../cluster/text/json.ts'
import { storePrefix } from '../config/sections/section-store.ts'
import type { Config } from '../config/types.ts'
import type { Store, StoreIdentity } from '../dcs/tree/store.ts'
import { isLeader } from '../ha/lock/lease.ts'
import type { Ha } from '../ha/world.ts'
import { type Coordinator, type CoordinatorApi, NO_COORDINATOR } from '../ports/citus.ts'
import type { Budget, Clock } from '../ports/clock.ts'
import type { StoreOutcome } from '../ports/dcs.ts'
import type { Insight } from '../ports/insight.ts'
import type { Log } from '../ports/log.ts'
import type { LocalPostgres } from '../postgres/postgres.ts'

/** What a member does for the Citus formation that its cluster is a group of. */
export interface Formation {
  /** As a worker. */
  readonly coordinator: Coordinator
  /** As a member of the coordinator. */
  readonly api: CoordinatorApi | null
  /** To be called after each cycle. */
  notice(): void
  /** The local configuration was read again. */
  reload(storeSection: JsonObject): void
  end(): Promise<void>
}

export const NO_FORMATION: Formation = {
  coordinator: NO_COORDINATOR,
  api: null,
  notice: () => {},
  reload: () => {},
  end: async () => {},
}

interface Parts {
  readonly config: Config
  readonly clock: Clock
  /** Another view of the store: what other groups have there. */
  readonly open: (place: Pick<StoreIdentity, 'group' | 'prefix'>) => Store
  readonly server: LocalPostgres
  readonly ask: Insight['ask']
  readonly log: Log
  /** Known as soon as the agent is put together. */
  readonly ha: () => Ha
}

/** Of a member without a section `citus` there is nothing, and nothing is opened. */
export function formationOf(parts: Parts): Formation {
  const { citus } = parts.config
  if (!citus) return NO_FORMATION
  return citus.group === 0 ? asCoordinator(parts, citus.database) : asWorker(parts, citus.group)
}

function asCoordinator({ config, clock, open, server, log, ha }: Parts, database: string): Formation {
  const store = opened(open({ group: null, prefix: storePrefix(config.namespace, config.scope, null) }))
  const keeper = new NodeKeeper({
    clock,
    log,
    connect: () => server.nodeTable(database),
    groups: (budget) => store.ask(budget, (one) => one.loadGroups(budget)),
    leads: () => isWritable(ha()),
    retryTimeoutMs: () => ha().memory.settings.retryTimeoutMs,
    report: (trouble) => {
      if (ha().problems.report('citus_nodes', trouble)) log.error(String(trouble))
    },
  })
  return {
    coordinator: NO_COORDINATOR,
    api: keeper,
    notice: () => keeper.notice(),
    reload: (section) => store.reload(section),
    end: async () => {
      keeper.end()
      await store.close()
    },
  }
}

function asWorker({ config, clock, open, ask, log, ha }: Parts, group: number): Formation {
  const store = opened(open({ group: 0, prefix: storePrefix(config.namespace, config.scope, 0) }))
  const news = new WorkerNews({
    clock,
    log,
    name: config.name,
    group,
    settings: () => ha().memory.settings,
    coordinator: (budget) => store.ask(budget, (one) => one.load(budget)),
    ask,
  })
  return {
    coordinator: news,
    api: null,
    notice: () => {},
    reload: (section) => store.reload(section),
    end: () => store.close(),
  }
}

function isWritable(ha: Pick<Ha, 'memory' | 'clock' | 'postgres'>): boolean {
  const { postgres } = ha
  return isLeader(ha) && postgres.role === 'primary' && postgres.state === 'running'
}

/** A store that is connected to when it is asked first. */
function opened(store: Store): {
  ask<T>(budget: Budget, question: (store: Store) => Promise<StoreOutcome<T>>): Promise<StoreOutcome<T>>
  reload(section: JsonObject): void
  close(): Promise<void>
} {
  let start: ReturnType<Store['start']> | null = null
  return {
    async ask(budget, question) {
      start ??= store.start(budget.signal)
      const started = await start
      if (started.kind === 'ready') return question(store)
      start = null
      return { kind: 'unknown', reason: started.kind === 'fatal' ? started.text : started.reason }
    },
    reload: (section) => store.reload(section),
    close: () => store.close(),
  }
}
