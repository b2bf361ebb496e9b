import type { Rng } from '../engine/random.ts'
import type { Scheduler } from '../engine/scheduler.ts'
import type { Network } from '../net/network.ts'
import type { Archive } from './archive.ts'
import type { PgServer } from './server.ts'
import type { Branch } from './wal.ts'

/** How long operations of PostgreSQL take on a healthy disk, as ranges in milliseconds. */
export interface PgTempo {
  readonly start: readonly [number, number]
  readonly crashRecovery: readonly [number, number]
  /** The replay of the WAL that a standby has beyond its minimum recovery point. */
  readonly replay: readonly [number, number]
  readonly promotion: readonly [number, number]
  readonly checkpoint: readonly [number, number]
  readonly baseBackup: readonly [number, number]
  readonly rewind: readonly [number, number]
  readonly initdb: readonly [number, number]
}

export const USUAL_TEMPO: PgTempo = {
  start: [80, 400],
  crashRecovery: [200, 3000],
  replay: [200, 8000],
  promotion: [30, 300],
  checkpoint: [10, 400],
  baseBackup: [2000, 12_000],
  rewind: [800, 5000],
  initdb: [600, 1500],
}

/** Tells the invariant checks what happens inside the servers. */
export interface PgObserver {
  /** A server began or ceased to accept writes from clients. */
  writableChanged(server: PgServer): void
  branchCreated(branch: Branch, how: 'bootstrap' | 'promotion' | 'restart beside its timeline'): void
  /** A standby received WAL that does not continue its own, because the timeline numbers were equal. */
  historiesMixed(standby: PgServer, upstream: PgServer): void
  /** A server was started on half-rewound files. A real one would not notice, and would serve pages of two histories. */
  startedHalfRewound?(server: PgServer): void
  /** A restore ended before the end of the archive. A real server then opens for writes without an error. */
  restoreCutShort?(server: PgServer, missingBytes: number): void
}

export interface PgSurroundings {
  readonly scheduler: Scheduler
  readonly network: Network
  readonly rng: Rng
  readonly tempo: PgTempo
  readonly observer: PgObserver
  readonly archive: Archive | null
  /** All servers, by host name. */
  readonly servers: Map<string, PgServer>
}

/** Resolves the `host` of a connection string. From a comma-separated list, `client` gets the first server that is writable and reachable. */
export function serverNamed({ servers, network }: PgSurroundings, hosts: string, client: string): PgServer | undefined {
  if (!hosts.includes(',')) return servers.get(hosts)
  return hosts
    .split(',')
    .map((host) => servers.get(host))
    .find((server) => server?.isWritable && network.isOpenBothWays(client, server.host))
}

export function duration(around: PgSurroundings, range: readonly [number, number]): number {
  return around.rng.between(range[0], range[1])
}
