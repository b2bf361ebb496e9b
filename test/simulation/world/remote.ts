import { timeline } from '../../../src/cluster/wal/timeline.ts'
import { type DataFiles, newDataFiles } from '../pg/data.ts'
import { PgServer } from '../pg/server.ts'
import type { PgSurroundings } from '../pg/surroundings.ts'
import { FIRST_LSN } from '../pg/wal.ts'

/** The external primary that a standby cluster copies. No agent manages it, and it never fails by itself. */
export const REMOTE = 'remote'

export function startRemotePrimary(around: PgSurroundings): PgServer {
  const server = new PgServer(REMOTE, around)
  const branch = {
    systemIdentifier: '7000000000000000001',
    timeline: timeline(1),
    owner: REMOTE,
    parent: null,
    forkLsn: FIRST_LSN,
    end: FIRST_LSN,
    createdAt: around.scheduler.now,
  }
  around.observer.branchCreated(branch, 'bootstrap')
  server.files = newDataFiles(branch)
  server.launch()
  return server
}

/**
 * How far the external primary's new timeline number lies ahead of this cluster's. The two sites number their timelines independently, and the gap
 * avoids equal numbers. PostgreSQL cannot tell two timelines with the same number apart, so a DBA would have to make a new copy.
 */
const AHEAD = 20

/** Starts a promoted copy of `files` as the external primary `REMOTE`. Its history diverges from the cluster's from here on. */
export function openRemoteCopy(around: PgSurroundings, files: DataFiles): PgServer {
  const { position } = files
  const server = new PgServer(REMOTE, around)
  const branch = {
    systemIdentifier: files.systemIdentifier,
    timeline: timeline(Math.max(files.newestTimeline, position.branch.timeline) + AHEAD),
    owner: REMOTE,
    parent: position.branch,
    forkLsn: position.lsn,
    end: position.lsn,
    createdAt: around.scheduler.now,
  }
  around.observer.branchCreated(branch, 'promotion')
  server.files = newDataFiles(branch)
  server.launch()
  return server
}
