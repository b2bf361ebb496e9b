import { ArchiveReader } from '../../backup/archive-reader.ts'
import { readClaimant } from '../../backup/claim.ts'
import { BackupScheduler } from '../../backup/scheduler.ts'
import { testRestore } from '../../backup/test-restore.ts'
import { backupTool } from '../../backup/tools/choose.ts'
import { leaderMember, lockOwner } from '../../cluster/keys/view.ts'
import type { Config } from '../../config/types.ts'
import type { Ha } from '../../ha/world.ts'
import { recordRepositoryRefusal } from '../../pg-tools/copy-mark.ts'
import type { Log } from '../../ports/log.ts'
import type { RunTask } from '../../ports/scheduler.ts'
import type { LocalPostgres } from '../../postgres/postgres.ts'
import { inPlaceRecordOf, otherVersionSystemId } from '../../upgrade/core/in-place/record.ts'
import { leadsAsRunningPrimary } from '../ha-facts.ts'
import { backupSource, storageKeeper } from './backup-storage.ts'

interface Parts {
  readonly ha: Ha
  readonly config: () => Config
  readonly server: LocalPostgres
  readonly log: Log
  readonly runTask: RunTask
}

/** Connects the backup scheduler to this agent. */
export function backupScheduler({ ha, config, server, log, runTask }: Parts): BackupScheduler {
  const { memory, clock, problems, sql } = ha
  const storage = storageKeeper({ ha, config, server, log })
  return new BackupScheduler({
    storage,
    runTask,
    clock,
    log,
    problems,
    facts: () => {
      const { scope, postgresql } = config()
      const { serverVersion } = sql
      const seen = server.ports.sql.lastObserved
      const { view } = memory.store
      return {
        scope,
        // A standby cluster takes no backups, because its primary cluster does. Nor is there a plan until the backup tool's configuration has been
        // written for the present settings.
        plan:
          memory.settings.standbyCluster || !storage.isConfiguredFor(memory.settings.backup)
            ? null
            : memory.settings.backup,
        leads: leadsAsRunningPrimary(ha),
        runsRestoreTests: testsRestores(ha),
        source: backupSource(config(), server),
        systemIdentifier: memory.bootstrap.systemIdentifier,
        // After an in-place upgrade or its rollback, this is the identifier that the database had under the other major version.
        formerSystemIdentifier: otherVersionSystemId(
          inPlaceRecordOf(memory.store.dynamicConfig),
          memory.bootstrap.systemIdentifier,
        ),
        major: String(Math.floor(serverVersion / 10000)),
        archiving: memory.report.archive?.now ?? null,
        unarchived: view?.status.leader?.unarchived,
        timeline: seen?.timeline || (view && leaderMember(view)?.data.timeline) || null,
        replayedLsn: seen?.inRecovery ? seen.replayedLsn : null,
        binDir: postgresql.binDir,
      }
    },
    tool: (plan, scope) => backupTool(plan, plan.stanza ?? scope),
    // Data that are a copy of another cluster must not write into that cluster's backup repository unchecked.
    claimant: () => readClaimant(config().postgresql.dataDir, config().postgresql.parameters),
    recordWriterRefusal: (isRefused) => recordRepositoryRefusal(config().postgresql.dataDir, isRefused),
    reader: new ArchiveReader(),
    test: (tool, backup, goal, source, signal, onProgress) =>
      testRestore({ tool, backup, goal, source, binDir: config().postgresql.binDir, clock, onProgress }, signal),
    // The first checkpoint after the promotion is enough, once it is done and announced.
    awaitCheckpoint: async (signal) => memory.checkpoint?.state === 'announced' || sql.checkpoint(signal),
    isArchivingOn: async (signal) => {
      const seen = await sql.observeNow(signal)
      return seen.kind === 'observed' && seen.observation.archiver?.isOn === true
    },
    archiveWal: (signal) => server.ports.sql.archiveWal(signal),
  })
}

/**
 * Whether this member runs the restore tests. The running replica whose name sorts first runs them, so all members agree without asking each other.
 * Without a running replica the leader runs them.
 */
function testsRestores({ memory, name: own, postgres }: Ha): boolean {
  const { view } = memory.store
  if (!view || postgres.state !== 'running') return false
  const leader = lockOwner(view)
  const replicas = view.members.filter(({ name, data }) => name !== leader && data.state === 'running')
  const first = replicas.map(({ name }) => name).sort()[0] ?? leader
  return first === own
}
