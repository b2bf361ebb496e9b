// Connects the agent to Citus. A formation is one Citus database: the coordinator (group 0) and its worker groups, each an HA cluster of its own. The
// coordinator's `pg_dist_node` must name the current primary of each group. So a worker's agent notifies the coordinator of a change of primary, and
// the coordinator's leader updates the table.

import { NodeKeeper } from '../../citus/node-keeper.ts'
import { CoordinatorNotifier } from '../../citus/worker.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import type { Config } from '../../config/types.ts'
import type { Store } from '../../dcs/tree/store.ts'
import type { Ha } from '../../ha/world.ts'
import { type Coordinator, type CoordinatorApi, NO_COORDINATOR } from '../../ports/citus.ts'
import type { Budget, Clock } from '../../ports/clock.ts'
import type { StoreOutcome } from '../../ports/dcs.ts'
import type { Insight } from '../../ports/insight.ts'
import type { Log } from '../../ports/log.ts'
import type { LocalPostgres } from '../../postgres/postgres.ts'
import { whyNotReady } from '../dcs-client.ts'
import { leadsAsRunningPrimary } from '../ha-facts.ts'

/** A member's work for the Citus formation in which its cluster is a group. */
export interface Formation {
  /** A worker tells the coordinator about its changes of primary through this. */
  readonly coordinator: Coordinator
  /** A member of the coordinator group receives the workers' messages through this. It is `null` on a worker. */
  readonly api: CoordinatorApi | null
  /** The REST URLs of the members of all groups, or none while the DCS does not answer. */
  members(budget: Budget): Promise<readonly string[]>
  /** On the coordinator's leader, starts a reconciliation of `pg_dist_node` with the DCS. */
  afterCycle(): void
  /** The local configuration was read again. */
  reload(storeSection: JsonObject): void
  end(): Promise<void>
}

const NO_FORMATION: Formation = {
  coordinator: NO_COORDINATOR,
  api: null,
  members: async () => [],
  afterCycle: () => {},
  reload: () => {},
  end: async () => {},
}

const COORDINATOR_GROUP = 0
const ALL_GROUPS = null

interface Parts {
  readonly config: Config
  readonly clock: Clock
  /** Opens a DCS client for the keys of other groups. */
  readonly open: (group: number | typeof ALL_GROUPS) => Store
  readonly server: LocalPostgres
  /** Sends a request to another agent's REST API. */
  readonly ask: Insight['ask']
  readonly log: Log
  /** This is a function, because the HA state is built after the formation. */
  readonly ha: () => Ha
}

/** A member without a `citus` section has no formation, and opens no further DCS client. */
export function formationOf(parts: Parts): Formation {
  const { citus } = parts.config
  if (!citus) return NO_FORMATION
  return citus.group === COORDINATOR_GROUP ? asCoordinator(parts, citus.database) : asWorker(parts, citus.group)
}

function asCoordinator({ clock, open, server, log, ha }: Parts, database: string): Formation {
  const store = connectedOnFirstUse(open(ALL_GROUPS))
  const keeper = new NodeKeeper({
    clock,
    log,
    connect: () => server.nodeTable(database),
    groups: (budget) => store.ask(budget, (one) => one.loadGroups(budget)),
    leads: () => leadsAsRunningPrimary(ha()),
    retryTimeoutMs: () => ha().memory.settings.retryTimeoutMs,
    report: (problem) => void ha().problems.report('citus_nodes', problem, (text) => log.error(text)),
  })
  return {
    coordinator: NO_COORDINATOR,
    api: keeper,
    members: (budget) => membersIn(store, budget),
    afterCycle: () => keeper.afterCycle(),
    reload: (section) => store.reload(section),
    end: async () => {
      keeper.end()
      await store.close()
    },
  }
}

function asWorker({ config, clock, open, ask, log, ha }: Parts, group: number): Formation {
  const store = connectedOnFirstUse(open(COORDINATOR_GROUP))
  const groups = connectedOnFirstUse(open(ALL_GROUPS))
  const notifier = new CoordinatorNotifier({
    clock,
    log,
    name: config.name,
    group,
    settings: () => ha().memory.settings,
    coordinator: (budget) => store.ask(budget, (one) => one.load(budget)),
    ask,
  })
  return {
    coordinator: notifier,
    api: null,
    members: (budget) => membersIn(groups, budget),
    afterCycle: () => {},
    reload: (section) => {
      store.reload(section)
      groups.reload(section)
    },
    end: async () => void (await Promise.all([store.close(), groups.close()])),
  }
}

async function membersIn(store: ReturnType<typeof connectedOnFirstUse>, budget: Budget): Promise<readonly string[]> {
  const read = await store.ask(budget, (one) => one.loadGroups(budget))
  const views = read.kind === 'done' ? [...read.value.values()] : []
  return views.flatMap(({ members }) => members.flatMap(({ data }) => data.apiUrl ?? []))
}

/** Wraps a DCS client so that it connects on first use. */
function connectedOnFirstUse(store: Store): {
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
      return { kind: 'unknown', reason: whyNotReady(started) }
    },
    reload: (section) => store.reload(section),
    close: () => store.close(),
  }
}
