import { BACKUP_TOOLS } from '../../cluster/settings/backup-plan.ts'
import {
  checkToolOptions,
  POINT_OPTIONS,
  REPOSITORY_OPTION,
  readStorage,
  STORAGE_OPTIONS,
  storageOfHost,
  withStorage,
} from '../backups/options.ts'
import { OUTSIDE_WINDOW_OPTION } from '../backups/restore-window.ts'
import { TIMELINE_OPTION } from '../backups/restoring.ts'
import { choice, defineCommand, flag, text } from '../cli/command.ts'
import { requireSecrets } from '../configuration/unread-secrets.ts'
import { clusterName } from '../dcs/reading.ts'
import { CtlError, SetupError, UsageError } from '../errors.ts'
import { recoverFromBackup } from '../recovery/from-backup.ts'
import { recoverOnSurvivor } from '../recovery/on-survivor.ts'

export default defineCommand({
  description:
    'Disaster recovery. When the majority of the built-in Raft is lost for good, it makes the member on this host the primary. With ' +
    "--from-backup it restores the cluster on this host when no member is left; run that as the server's user, with the agent stopped. " +
    'Commits that only the lost hosts have are lost. It is refused while a majority or a primary answers.',
  arguments: {},
  options: {
    fromBackup: flag('--from-backup', 'Restore the data and the dynamic configuration from the backup repository'),
    at: text('--at', "With --from-backup: the recovery target time, such as '2026-12-17 17:21:30+00'", 'TIME'),
    ...POINT_OPTIONS,
    timeline: TIMELINE_OPTION,
    outsideWindow: OUTSIDE_WINDOW_OPTION,
    tool: choice('--tool', BACKUP_TOOLS, 'With --from-backup: the tool that made the backups (default pgbackrest)'),
    stanza: text('--stanza', "With --from-backup: pgBackRest's stanza, if it is not the cluster's name"),
    repository: REPOSITORY_OPTION,
    ...STORAGE_OPTIONS,
    force: flag('--force', "Do not ask for the cluster's name"),
  },
  async run(session, _args, { fromBackup, force, repository, ...more }) {
    const { at, lsn, restorePoint, backup, timeline, outsideWindow, tool, stanza, ...storageOptions } = more
    const origin = { at, lsn, restorePoint, backup, timeline, outsideWindow, tool, stanza }
    const { member, citus } = session.config
    if (!fromBackup && [...Object.values(origin), repository].some((value) => value !== null && value !== false))
      throw new UsageError(
        '--at, --lsn, --restore-point, --timeline, --outside-window, --tool, --stanza and --repository need --from-backup.',
      )
    checkToolOptions({ tool, stanza, repository })
    if (member === null)
      throw new SetupError("Run this command on a member's host, with its agent's configuration file")
    if (fromBackup) requireSecrets(session.config.partial?.unread, /^postgresql\./)
    const cluster = clusterName(session, null)
    if (citus !== null)
      throw new CtlError('This command does not recover a Citus formation. See "By hand" in docs/disaster-recovery.md')
    const givenStorage = await readStorage(session, '--repository', repository, storageOptions)
    if (fromBackup) {
      const storage = givenStorage ?? (tool === 'wal-g' ? null : await storageOfHost(stanza ?? cluster))
      return withStorage(session, storage, (command) =>
        recoverFromBackup(session, { cluster, member, force, storage, origin: { ...origin, command } }),
      )
    }
    const { section, description } = session.stores
    if (section !== 'raft')
      throw new CtlError(`Nothing was changed: this cluster uses ${description}, which does not depend on the database hosts.
If the DCS has lost its quorum, restore it with its own tools, or start an empty one at the same address: the agents write their keys again.
If it answers and there is no primary: matriarchctl failover --candidate ${member.name}
If no member is left: matriarchctl recover --from-backup`)
    return recoverOnSurvivor(session, cluster, force)
  },
})
