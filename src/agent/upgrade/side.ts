import { VERSION } from '../../cluster/version.ts'
import { defaultUser } from '../../config/system-user.ts'
import type { Config } from '../../config/types.ts'
import { selectStore } from '../../dcs/select.ts'
import type { Store } from '../../dcs/tree/store.ts'
import { isLeader } from '../../ha/lease/lease.ts'
import { type Ha, journalAction } from '../../ha/world.ts'
import { type Budget, withBudget } from '../../ports/clock.ts'
import type { Log } from '../../ports/log.ts'
import type { Routers } from '../../ports/routers.ts'
import { failureText, nullableText, type SqlConnection } from '../../postgres/connection/sql.ts'
import type { LocalPostgres } from '../../postgres/postgres.ts'
import type { Login } from '../../upgrade/login.ts'
import { UpgradeKeeper } from '../../upgrade/moving/keeper.ts'
import { sideServer } from '../../upgrade/moving/side-server.ts'
import { type Rows, SESSION_OPTIONS, type Server, ServerRefused } from '../../upgrade/server.ts'
import { clientIdentity, whyNotReady } from '../dcs-client.ts'
import { leadsAsRunningPrimary } from '../ha-facts.ts'

/**
 * A logical upgrade replicates into a second cluster of the new version, and then moves the clients there. Each of the two clusters is a side, and is
 * open while it accepts clients. This file connects `UpgradeKeeper`, which does this side's part, to the agent's PostgreSQL, its routers and the DCS
 * keys of both clusters.
 */

interface Parts {
  readonly ha: Ha
  readonly config: () => Config
  readonly server: LocalPostgres
  readonly routers: Pick<Routers, 'hold' | 'release'>
  readonly log: Log
  readonly onChange: () => void
}

const STATEMENT_LIMIT_MS = 5000
/** The timeout of `rowsInOwnSession`, which runs long statements in a separate session. It exceeds the timeouts that those statements set for themselves. */
const OWN_SESSION_LIMIT_MS = 1_200_000

/** Builds the task that does this cluster's part in a logical upgrade, with this agent's server, routers and DCS. */
export function upgradeKeeper(parts: Parts): UpgradeKeeper {
  const { ha, config, log, routers, onChange } = parts
  const { memory, clock } = ha
  let wasOpen: boolean | undefined
  const keeper: UpgradeKeeper = new UpgradeKeeper({
    clock,
    log,
    routers,
    onChange() {
      onChange()
      // The leader journals each time that this cluster opens or closes to clients. `routed` is `null` outside an upgrade.
      const isOpen = keeper.routed?.isOpen
      if (isOpen !== undefined && wasOpen === !isOpen && isLeader(ha)) journalAction(ha, 'admit clients', { isOpen })
      wasOpen = isOpen
    },
    tree: dcsClientsByScope(parts),
    server: sideServer(ownServer(parts)),
    facts: () => ({
      scope: config().scope,
      section: memory.store.dynamicConfig['upgrade'],
      leads: leadsAsRunningPrimary(ha),
    }),
  })
  return keeper
}

/** Opens a DCS client for a cluster on first use. Even this cluster is read through such a client, so that each read gets the latest state. */
function dcsClientsByScope({ ha, config, log }: Parts): (scope: string, budget: Budget) => Promise<Store> {
  const opened = new Map<string, Promise<Store>>()
  const open = async (scope: string, budget: Budget): Promise<Store> => {
    const deps = { clock: ha.clock, random: ha.random, log, userAgent: `Matriarch/${VERSION}` }
    const selected = selectStore(config().store, clientIdentity(config(), { scope, group: null }), deps)
    if (selected.kind === 'problems') throw new Error(selected.problems[0]?.message ?? 'no DCS')
    const started = await selected.store.start(budget.signal)
    if (started.kind === 'ready') return selected.store
    throw new Error(whyNotReady(started))
  }
  return (scope, budget) => {
    const known = opened.get(scope) ?? open(scope, budget)
    opened.set(scope, known)
    known.catch(() => opened.delete(scope))
    return known
  }
}

/** The superuser login with which PostgreSQL's client programs, such as pg_dump, connect to this agent's server. */
export function ownLogin({ ports }: LocalPostgres): Login {
  const { host = '', port = '', user = defaultUser(), password = null, ...security } = ports.sql.superuserKeywords
  return { host, port, user, password, security }
}

/** Gives the upgrade access to this agent's server, with one connection to each database that it queries. */
export function ownServer({ ha, server }: Pick<Parts, 'ha' | 'server'>): Server {
  const { connector } = server.ports.sql
  const connections = new Map<string, SqlConnection>()
  const connect = (database: string): SqlConnection =>
    connector.connection(() => ({
      ...server.ports.sql.superuserKeywords,
      dbname: database,
      application_name: 'matriarch upgrade',
      options: SESSION_OPTIONS,
      connect_timeout: '3',
    }))
  const run = async (connection: SqlConnection, sql: string, limitMs: number): Promise<Rows> => {
    const outcome = await withBudget(ha.clock, limitMs, new AbortController().signal, (budget) =>
      connection.query(sql, [], budget),
    )
    if (outcome.kind !== 'rows')
      throw new ServerRefused(failureText(outcome), outcome.kind === 'error' ? outcome.sqlState : null)
    return outcome.rows.map((row) => Object.keys(row).map((name) => nullableText(row, name)))
  }
  return {
    rows: (database, sql) => {
      const connection = connections.get(database) ?? connect(database)
      connections.set(database, connection)
      return run(connection, sql, STATEMENT_LIMIT_MS)
    },
    rowsInOwnSession: (database, sql) => {
      const connection = connect(database)
      return run(connection, sql, OWN_SESSION_LIMIT_MS).finally(() => connection.close())
    },
  }
}
