import { readdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Instant } from '../../src/cluster/time.ts'
import type { Config } from '../../src/config/types.ts'
import type { Log } from '../../src/ports/log.ts'
import { sqlConnector } from '../../src/postgres/connection/connection.ts'
import { createContext } from '../../src/postgres/context.ts'
import { LocalDataDirectory } from '../../src/postgres/data-directory.ts'
import { Lifecycle } from '../../src/postgres/lifecycle/lifecycle.ts'
import type { LifecycleParts, ServerFiles } from '../../src/postgres/lifecycle/start.ts'
import { WatchedServer } from '../../src/postgres/processes/watched-server.ts'
import { SqlSessions } from '../../src/postgres/sessions/sql-sessions.ts'
import { CallbackRunner } from '../../src/postgres/tools/callbacks.ts'
import { systemClock } from '../../src/system/clock.ts'
import type { TestCluster } from './postgres.ts'

export interface Recorded extends Log {
  readonly lines: string[]
}

/** Keeps what is logged; MATRIARCH_TEST_LOG=1 prints it too. */
export function recordedLog(): Recorded {
  const lines: string[] = []
  const add =
    (level: string) =>
    (text: string, cause?: unknown): void => {
      lines.push(`${level} ${text}${cause instanceof Error ? `: ${cause.message}` : ''}`)
      if (process.env['MATRIARCH_TEST_LOG']) process.stderr.write(`${lines.at(-1)}\n`)
    }
  return {
    lines,
    debug: add('DEBUG'),
    info: add('INFO'),
    warning: add('WARNING'),
    error: add('ERROR'),
    critical: add('CRITICAL'),
  }
}

/** Returns a configuration with only the settings that are needed to start and stop a server. */
export function configFor(cluster: TestCluster, changes: Partial<Config['postgresql']> = {}): Config {
  const nobody = { username: 'postgres', password: null, options: {} }
  const postgresql = {
    listen: `127.0.0.1:${cluster.port}`,
    dataDir: cluster.dataDir,
    walDir: null,
    configDir: cluster.dataDir,
    configBaseName: 'postgresql',
    binDir: cluster.binDir,
    binName: {},
    database: 'postgres',
    useUnixSocket: true,
    useUnixSocketRepl: true,
    superuser: nobody,
    replication: nobody,
    rewind: null,
    callbacks: {},
    pgCtlTimeoutMs: 60_000,
    parameters: { unix_socket_directories: cluster.socketDir },
    section: {},
    prePromote: null,
    beforeStop: null,
    ...changes,
  }
  return {
    name: 'node1',
    scope: 'demo',
    postgresql,
    dynamic: {},
    timing: { ttl: 30, loopWait: 10, retryTimeout: 2 },
  } as unknown as Config
}

/** Returns a `ServerFiles` stub that leaves the configuration files of the test cluster as they are. */
function filesOf(cluster: TestCluster): ServerFiles {
  const listening = {
    listenAddresses: '127.0.0.1',
    port: String(cluster.port),
    unixSocketDirectories: cluster.socketDir,
  }
  return {
    prepareStart: async () => ({ ...listening, options: [`--port=${cluster.port}`] }),
    hasChangedParameters: async () => false,
    fallBack: async () => false,
    endFallback: () => {},
    backupConfiguration: async () => {},
    putRecoverySettings: () => writeFile(join(cluster.dataDir, 'standby.signal'), ''),
    writeServerConfiguration: async () => {},
    pendingRestart: {},
    hasUpstream: false,
  }
}

/** The parts of an agent that start, stop and watch PostgreSQL, without the part that writes its configuration. */
export interface TestServer extends LifecycleParts {
  readonly postgres: WatchedServer
  readonly lifecycle: Lifecycle
  readonly log: Recorded
  readonly close: () => void
}

/** Creates a `TestServer`. A test may create several for one cluster, to simulate successive agents. */
export function serverOf(cluster: TestCluster, changes: Partial<Config['postgresql']> = {}): TestServer {
  const config = configFor(cluster, changes)
  const log = recordedLog()
  const context = createContext({ config: () => config, clock: systemClock, log })
  const postgres: WatchedServer = new WatchedServer(context, () => sql.onServerEnded())
  const sql = new SqlSessions(context, postgres)
  const dataDirectory = new LocalDataDirectory(context, postgres, async () => {})
  const callbacks = new CallbackRunner(context)
  const parts = { ...context, server: postgres, sql, dataDirectory, callbacks, files: filesOf(cluster) }
  void postgres.watch(() => sql.heartbeat.isOpen)
  const close = (): void => {
    postgres.close()
    sql.close()
  }
  const nothing = async (): Promise<void> => {}
  const lifecycle = new Lifecycle(parts, { beforeFollowing: nothing, beforeStart: nothing, beforePromotion: nothing })
  return { ...parts, postgres, lifecycle, log, close }
}

/** Queries one value as the superuser from the server whose socket is in `root`/socket. */
export async function runStatement(root: string, sql: string): Promise<unknown> {
  const host = join(root, 'socket')
  const socket = (await readdir(host)).find((name) => !name.endsWith('.lock')) ?? ''
  const port = socket.split('.').at(-1) ?? ''
  const connection = sqlConnector(systemClock).connection({ host, port, user: 'postgres', dbname: 'postgres' })
  const deadline = (systemClock.now() + 5000) as Instant
  const outcome = await connection.query(sql, [], { deadline, signal: new AbortController().signal })
  connection.close()
  if (outcome.kind !== 'rows') throw new Error(outcome.kind === 'error' ? outcome.message : outcome.reason)
  return Object.values(outcome.rows[0] ?? {})[0]
}
