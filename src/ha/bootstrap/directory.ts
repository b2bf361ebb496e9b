/**
 * A data directory may be empty, unreadable, half copied or another cluster's, and PostgreSQL must not join the cluster with such data. This file
 * examines the directory for standing.ts, which gives the verdict. It then carries that out: it stops the server, releases the lock, or registers the
 * data's system identifier in the `initialize` key.
 */
import { NO_STATUS } from '../../cluster/keys/status.ts'
import { isSystemIdentifier, leaderMember } from '../../cluster/keys/view.ts'
import type { NewDataSource } from '../../ports/postgres-recovery.ts'
import type { Upstream } from '../../ports/upstream.ts'
import { type IncompleteWalScope, setIncompleteWalMarker } from '../data/incomplete-wal.ts'
import { requestInForce } from '../leadership/gathering/operator-request.ts'
import { isPrimary, type ServerScope } from '../local-server.ts'
import { releaseLock } from '../lock/lock.ts'
import { resetRecords } from '../lock/reset-records.ts'
import { type CycleResult, result } from '../messages.ts'
import { unlessDiskHangs } from '../progress/disk-wait.ts'
import { obstacleToCopy } from '../recovery/clone.ts'
import { rejoinedIfStillPending } from '../site/rejoin-plan.ts'
import { remoteMember } from '../upstream.ts'
import { forgetTimelinesAndLeader, reloadView, type StoreReader } from '../view-loading.ts'
import { type Cycle, holdsLock } from '../world.ts'
import { fillEmptyDirectory, setSystemIdentifier, updateBootstrap } from './bootstrap.ts'
import { replaceInitialize } from './cluster-keys.ts'
import {
  type DataDirectoryVerdict,
  type Disk,
  isUpgradedSince,
  judgeDataDirectory,
  lacksSystemIdentifier,
  type Obstacle,
} from './standing.ts'

type DiskScope = StandbyScope &
  Pick<Cycle, 'probes' | 'actions' | 'dataDirectory' | 'recovery' | 'copies' | 'bootstrap'>
type StandbyScope = ServerScope & Pick<Cycle, 'name' | 'view' | 'settings' | 'clock' | 'callbacks' | 'log'>
type RegisterScope = StoreReader & IncompleteWalScope & Pick<Cycle, 'view' | 'signal' | 'dataDirectory'>

/** Judges the data, and reports what is wrong with them. */
export async function examineDirectory(c: DiskScope & Pick<Cycle, 'problems'>): Promise<DataDirectoryVerdict> {
  const { name, view, problems, log } = c
  const { paused } = c.settings
  const disk = await readDisk(c)
  const isUnknownStandby =
    disk.kind === 'database' && lacksSystemIdentifier(view, paused) && (await runsAsUnknownStandby(c))
  const facts = {
    name,
    disk,
    view,
    paused,
    holdsLock: holdsLock(c),
    isRunning: c.postgres.isAlive(),
    isUnknownStandby,
    isRejoining: rejoinedIfStillPending(c) !== null,
  }
  const verdict = judgeDataDirectory(facts)
  const { problem, notes = [] } = verdict
  for (const [level, text] of notes) log[level](text)
  // This clears the problem `data_unusable`, unless the disk hangs and so shows nothing.
  if (disk.kind !== 'hanging' && problem?.code !== 'data_unusable') problems.report('data_unusable', null)
  if (problem)
    problems.report(problem.code, problem.facts, (text) => log.error(`This member cannot be started: ${text}`))
  return verdict
}

/**
 * Writes the system identifier of usable data (the verdict's `registers`) to `initialize` if that key has none.
 * @returns what keeps this member from going on, or `null` if the cycle may go on with these data
 */
export async function admitData(
  c: RegisterScope,
  { obstacle, registers }: DataDirectoryVerdict,
): Promise<Obstacle | null> {
  if (registers === undefined) return obstacle
  return (await registerSystemId(c, registers)) ? null : { outcome: result('initialize-lost') }
}

/** The duty of a member whose data are unusable: it stands down, and fills an empty data directory by a bootstrap or a copy. */
export async function handleUnusableData(c: Cycle, obstacle: Obstacle): Promise<CycleResult> {
  if (obstacle.server === 'disown') updateBootstrap(c.memory, { joinAborted: true })
  if (!(await standDown(c, obstacle))) return result('stop-failed')
  return obstacle.outcome === 'fill' ? fillEmptyDirectory(c) : obstacle.outcome
}

/** Stops the server and releases the lock, if the obstacle demands it. @returns false: the server could not be stopped */
export async function standDown(c: Cycle, { server, releasesLock }: Omit<Obstacle, 'outcome'>): Promise<boolean> {
  // A server that still runs may take writes, so the lock and the fence stay. The fence's deadline is no longer extended, so it kills the server.
  if (server === 'stop' && !(await stopServerWithoutData(c))) return false
  if (server === 'stop' || releasesLock) {
    // The lease guard may know a server that the agent no longer finds, as after a move of its data directory. That one is killed first.
    if ((await c.fence.endLostServer?.()) === false) return false
    await c.fence.disable()
  }
  if (releasesLock) await releaseLock(c, c.signal)
  return true
}

/** @returns false: the server could not be stopped */
async function stopServerWithoutData({ postgres, lifecycle, settings, signal }: Cycle): Promise<boolean> {
  postgres.setRole('uninitialized')
  const request = { mode: 'immediate', checkpoint: false, limitMs: settings.retryTimeoutMs, untilFenced: true } as const
  if (postgres.isAlive()) return (await lifecycle.stop(request, signal)) === 'stopped'
  if (postgres.state === 'running') postgres.syncStateWithProcess('stopped')
  return true
}

/** Finds what the data directory holds. If it has files, the system identifier in pg_control shows whether they are a database. */
async function readDisk(c: DiskScope): Promise<Disk> {
  const inspected = await unlessDiskHangs(c, () => inspectAfterCleanup(c))
  if (!inspected) return { kind: 'hanging' }
  if (inspected.value) return inspected.value
  const system = await c.dataDirectory.systemIdentifier(c.signal)
  setSystemIdentifier(c.memory, system)
  return isSystemIdentifier(system) ? { kind: 'database', system } : { kind: 'no database' }
}

/**
 * Examines the data directory, after dealing with any marker of unfinished data. Every start, rewind, copy and bootstrap that a cycle begins
 * comes after this step. `null`: there are files to work with.
 */
async function inspectAfterCleanup(c: DiskScope): Promise<Disk | null> {
  const { dataDirectory } = c
  const { startGuard } = c.recovery
  let content = await dataDirectory.inspect()
  if (content.kind !== 'inaccessible' && startGuard && (await startGuard.isMarked())) {
    const work = await startGuard.cleanUp(await findReplacements(c))
    dataDirectory.forgetSystemIdentifier()
    content = await dataDirectory.inspect()
    if (work !== null && content.kind === 'present') return { kind: 'unfinished', work }
  }
  return content.kind === 'present' ? null : content
}

/**
 * Finds what could replace the data of an interrupted copy, rewind or bootstrap, so that they are not given up without a source. `hands off` means
 * that nothing may be touched. A leader key alone does not show that there is a source for a copy: the key can outlive its host, and it may belong to
 * an empty cluster that was created meanwhile.
 */
async function findReplacements(c: DiskScope): Promise<NewDataSource> {
  const { view, settings, signal } = c
  if (settings.paused || c.postgres.isAlive()) return 'hands off'
  const hasSystemId = isSystemIdentifier(view.initialize)
  const ownSystemId = await c.dataDirectory.systemIdentifier(signal)
  const isForeign = hasSystemId && ownSystemId !== null && ownSystemId !== view.initialize
  const member = holdsLock(c) ? null : leaderMember(view)
  const source: Upstream | null = member ? { kind: 'member', member } : remoteMember(c)
  // A replica method that needs no source server (`no_leader`) counts as a backup.
  const hasBackup = c.copies.needNoSource(settings)
  // A replica method that needs no source would not connect to the leader, so the leader is checked as a source for pg_basebackup.
  const options = { basebackupOnly: hasBackup }
  if (source && !isForeign && (await obstacleToCopy(c, source, options, signal)) === null) return 'leader'
  const wouldBootstrap = !hasSystemId && c.bootstrap.isConfigured()
  return !wouldBootstrap && hasBackup ? 'backup' : 'none'
}

/**
 * Whether the server is a running standby that this agent has not managed yet. That is false for the candidate of a manual failover: if the DCS was
 * wiped while all servers were standbys, such a request says which member's data the cluster continues with.
 */
async function runsAsUnknownStandby(c: StandbyScope): Promise<boolean> {
  const request = requestInForce(c)
  // A request without a leader is a manual failover.
  const isFailoverCandidate = request?.leader === null && request.candidate === c.name
  // An agent fires a callback when it starts a server or takes one over.
  return !isFailoverCandidate && !c.callbacks.attempted && c.postgres.isAlive() && !(await isPrimary(c))
}

/**
 * Writes this member's system identifier to `initialize`, which also ends another member's bootstrap. After a major upgrade, the old database's
 * positions and timelines are removed from the DCS first, so that the next cycle repeats their removal if it is interrupted.
 * @returns false: this member must not go on in this cycle
 */
async function registerSystemId(c: RegisterScope, system: string): Promise<boolean> {
  const { initialize, status, sync } = c.view
  const control = await c.dataDirectory.controlData(c.signal)
  if (control && isUpgradedSince(c.view, c.name, control) && !(await forgetOldDatabase(c))) return false
  // These data may be restored from the backup of a standby, which can contain the marker that a new copy may lack WAL. The marker no longer applies
  // if a DBA has since promoted the data (they were shut down as a primary), and has removed the old cluster from the DCS.
  const isPromotedRestore = control?.clusterState === 'shut down' && status.version === null && sync.version === null
  if (isPromotedRestore && (await c.recovery.readIncompleteWalMarker())?.kind === 'copy')
    await setIncompleteWalMarker(c, null)
  // If the key has changed since this function began, nothing is written, and that counts as a refused write.
  const isRefused = c.view.initialize !== initialize || (await replaceInitialize(c, system)).kind === 'refused'
  // After a refused write, the cycle ends only if the DCS shows that another member has written another value.
  return !isRefused || !(await reloadView(c)) || [initialize, system].includes(c.view.initialize)
}

/** Borrows the lock to empty the `status` and `history` keys. Returns whether that has succeeded, and the view was read again. */
async function forgetOldDatabase(c: StoreReader & Pick<Cycle, 'view' | 'signal' | 'log'>): Promise<boolean> {
  const outcome = await resetRecords(c, NO_STATUS)
  if (outcome === 'no lock') return false
  c.log.warning('The data were upgraded: removing the WAL positions and timelines of the old database from the DCS')
  forgetTimelinesAndLeader(c.memory)
  return outcome === 'done' && reloadView(c)
}
