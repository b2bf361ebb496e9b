/* Assembles the PostgreSQL adapter: it creates each part of this folder once, and connects the parts to each other. */
import { roleClass } from '../cluster/instance.ts'
import { walFolder } from '../pg-tools/history-files.ts'
import type { ArchiveWatch } from '../ports/archive-watch.ts'
import type { NodeTable } from '../ports/citus.ts'
import type { SiteServers } from '../ports/other-site.ts'
import { ClusterBootstrap } from './bootstrap/bootstrap.ts'
import { ReplicaCopies } from './clone/clone.ts'
import { Configuration } from './configuration/configuration.ts'
import { ConfigurationFiles } from './configuration/configuration-files.ts'
import { UpkeepWait } from './configuration/upkeep-wait.ts'
import { type Context, type ContextOptions, createContext } from './context.ts'
import { LocalDataDirectory } from './data-directory.ts'
import { dataDirectoryModes, errorText } from './files.ts'
import { Lifecycle, type LifecycleHooks } from './lifecycle/lifecycle.ts'
import { GuardSessions } from './monitoring/echo-sessions.ts'
import { LocalProbes } from './monitoring/probes.ts'
import { OtherSiteServers, siteSql } from './monitoring/site-servers.ts'
import { WatchedServer } from './processes/watched-server.ts'
import { TimelineLimit } from './restore-command/timeline-limit.ts'
import { ArchivedTimelines } from './restore-command/timelines.ts'
import { RestoreWatch } from './restore-command/watch.ts'
import { ArchiveBacklog } from './rewind/backlog.ts'
import { ServerRecovery } from './rewind/server-recovery.ts'
import { StartGuard } from './rewind/start-guard.ts'
import { CitusNodeTable } from './sessions/citus-nodes.ts'
import { SqlSessions } from './sessions/sql-sessions.ts'
import { UnrecordedSlotTracker } from './slots/slot-witness.ts'
import { ServerSlots } from './slots/slots.ts'
import { CallbackRunner } from './tools/callbacks.ts'
import { markForkLeftovers } from './wal/archive.ts'
import { finishOrUndoWalMove } from './wal/wal-place.ts'
import { WalKeeper } from './wal-space/keeper.ts'

/** The PostgreSQL server beside this agent: its ports, and the operations that the agent needs outside the HA cycle. */
export interface LocalPostgres {
  /** For fast failover: the sessions in which a lease guard renews the peer lease by echoes. */
  readonly guardSessions: GuardSessions
  /** Each port is implemented by the part that does the work. */
  readonly ports: ReturnType<typeof createPorts>
  /** Asks the servers of the partner site. */
  readonly otherSite: SiteServers
  /** Looks for a server that runs already, before the first cycle. */
  adopt(signal: AbortSignal): Promise<void>
  /** A coordinator's `pg_dist_node`, with its own connection to the Citus database. */
  nodeTable(database: string): NodeTable
  /** Stops watching the server and drops the connections. The server runs on. */
  close(): void
}

/** Nothing is touched before `adopt`. */
export function createPostgres(surroundings: ContextOptions): LocalPostgres {
  const context = createContext(surroundings)
  const ports = createPorts(context)
  const { postgres, sql, lifecycle, dataDirectory, configuration } = ports
  const otherSite = new OtherSiteServers(context)
  return {
    ports,
    otherSite,
    guardSessions: new GuardSessions(context, sql),
    async adopt(signal) {
      // Files that child processes create get the access of the data directory: the owner only, or also the group (spec 2.1).
      process.umask((await dataDirectoryModes(dataDirectory.path)).directory === 0o750 ? 0o027 : 0o077)
      // The postmaster is polled. While the cycle's connection is open, its loss announces the server's end, and the poll is only a backstop.
      void postgres.watch(() => sql.heartbeat.isOpen)
      try {
        // An earlier agent may have been interrupted in a bootstrap, or while it moved `pg_wal`. In a pause the remains of a bootstrap are left to
        // the DBA.
        if (!postgres.isAlive() && !context.settings().paused) await ports.recovery.startGuard.clearBootstrap()
        if (!postgres.isAlive()) await finishOrUndoWalMove(dataDirectory.path)
      } catch (error) {
        context.log.error(`What an earlier agent left behind could not be cleaned up: ${errorText(error)}`)
      }
      await lifecycle.adopt(signal)
      await ports.timelineLimit.applyToRunningServer()
      await configuration.adopt(signal)
      // This resumes the archiving of the WAL that this server has left unarchived as a former primary.
      void ports.backlog.copies.archive()
    },
    nodeTable: (database) => new CitusNodeTable(context, sql, database),
    close() {
      postgres.close()
      sql.close()
      ports.walKeeper.close()
      otherSite.close()
    },
  }
}

/** Each part is given the parts that were made before it. All calls from a part to a later one are wired up here. */
function createPorts(context: Context) {
  const server: WatchedServer = new WatchedServer(context, () => sql.onServerEnded())
  const guard = new StartGuard(context, server)
  const callbacks = new CallbackRunner(context)
  const sql: SqlSessions = new SqlSessions(context, server, {
    onObserved: async (seen, signal) => {
      if (configuration.isCheckedFor(seen)) return
      // Each status query is followed by a check of the configuration, which may write files. `upkeepWait` keeps a primary's cycle from hanging there
      // on a stalled disk, because that cycle has to renew the lock.
      const upkeep = (): Promise<void> => configuration.afterObservation(seen, signal)
      return seen.inRecovery ? upkeep() : upkeepWait.run(upkeep)
    },
    isPostmasterSilent: () => probes.isPostmasterSilent(),
  })
  const probes = new LocalProbes(context, server, sql)
  const upkeepWait = new UpkeepWait(context, probes)
  const unrecordedSlots = new UnrecordedSlotTracker(context)
  const dataDirectory = new LocalDataDirectory(context, server, () => unrecordedSlots.readDisk())
  const files = new ConfigurationFiles({ ...context, server, sql, dataDirectory, guard })
  const configuration = new Configuration({ ...context, server, sql, callbacks, files })
  const timelineLimit = new TimelineLimit({ ...context, server, dataDirectory, files })
  const restoreCalls = new RestoreWatch({ ...context, server, sql, dataDirectory, files })
  const timelines = new ArchivedTimelines({ ...context, server, files })
  const backlog = new ArchiveBacklog({ ...context, server, dataDirectory, files })
  const archiveWatch: ArchiveWatch = {
    async run(facts, signal) {
      await Promise.all([
        restoreCalls.run(facts, signal),
        timelines.run(facts.timelines, signal),
        timelineLimit.run(facts.timelines, signal),
      ])
    },
    notice: () => restoreCalls.notice(),
    expectSwitchover: (timeline) => restoreCalls.shortcuts.expectSwitchover(timeline),
    expectPromotion: (timeline, lastSegment) => restoreCalls.shortcuts.expectPromotion(timeline, lastSegment),
    newestTimeline: () => timelines.newest,
    // A standby that is promoted archives, from its own `pg_wal`, the segments that the last primary may have left unarchived.
    inherit: (unarchived) => void backlog.archiveFormerPrimaryWal(unarchived),
  }
  const hooks: LifecycleHooks = {
    beforeFollowing: (signal, hasUpstream) => backlog.beforeFollowing(signal, hasUpstream),
    beforeStart: (signal) => timelineLimit.beforeStart(signal).then(restoreCalls.wake),
    async beforePromotion(signal) {
      slots.beforePromotion()
      if (roleClass(server.role) === 'primary') return
      await markForkLeftovers(walFolder(dataDirectory.path)).catch((error: unknown) =>
        context.log.warning(`The segments of earlier timelines cannot be kept from the archiver: ${errorText(error)}`),
      )
      await restoreCalls.check(signal)
    },
  }
  const lifecycle = new Lifecycle({ ...context, server, sql, callbacks, dataDirectory, files }, hooks)
  const parts = { ...context, server, sql, dataDirectory, guard, files, configuration, lifecycle }
  const walKeeper = new WalKeeper({ ...parts, backlog })
  const slots = new ServerSlots({ ...parts, unrecordedSlots, givenUp: walKeeper })
  return {
    postgres: server,
    lifecycle,
    sql,
    probes,
    callbacks,
    dataDirectory,
    bootstrap: new ClusterBootstrap(parts),
    copies: new ReplicaCopies(parts),
    recovery: new ServerRecovery({ ...parts, backlog }),
    backlog,
    slots,
    walKeeper,
    configuration,
    archiveWatch,
    siteSql: siteSql(context, sql),
    timelineLimit,
  }
}
