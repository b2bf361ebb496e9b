/** Computes the dynamic configuration that `backups --setup` writes. This module is pure. */
import { commandWith } from '../../backup/core/storage.ts'
import { isObject, type JsonObject } from '../../cluster/text/json.ts'
import { textItems } from '../../cluster/text/values.ts'
import { at } from '../../config/document-path.ts'
import { mergePatch } from '../../config/merge.ts'
import type { Group } from '../dcs/snapshot.ts'

/** The backup setup that the user has asked for. */
export interface Wanted {
  /** A hash of the repository's settings. The settings themselves stay on the members, and only this goes into the DCS. */
  readonly storageId: string
  /** The path of pgBackRest's configuration file, which the agents maintain. */
  readonly file: string
  readonly stanza: string
  /** Whether a new replica first tries to restore a backup, before it copies another member. */
  readonly replicasFromBackup: boolean
}

const METHOD = 'pgbackrest'
const SCHEDULE = { full: 'sunday 02:00', incremental: 'daily 02:00', test_restore: 'sunday 06:00' }
const KEEP_FULL = 4
/** Without `archive_timeout`, the last commits of a quiet cluster would not be archived until their segment is full. */
const ARCHIVE_TIMEOUT = '60s'

/** Returns why backups cannot be set up for this cluster, or `null` if they can. */
export function setupObstacle({ number, view, settings }: Group): string | null {
  if (number !== null) return 'a Citus formation needs a stanza for each group. Configure backups by hand'
  if (!view.config?.valid) return 'the cluster has no dynamic configuration: see matriarchctl list'
  if (settings.paused) return 'the cluster is paused: matriarchctl resume'
  if (settings.standbyCluster) return 'this is a standby cluster. Set up the backups of its primary cluster'
  const plan = settings.backup
  // The section `backup` has another tool, an external job, a repository number or a command of its own. `backups --setup` writes such a command too,
  // but also a `storageId`. So only a section without that ID was written by hand.
  const hasCustomSetup =
    plan && (plan.tool !== 'pgbackrest' || plan.isExternal || plan.repository || plan.command.join() !== plan.tool)
  return hasCustomSetup && plan.storageId === undefined
    ? 'the section backup is configured by hand, and is not replaced. To start over, remove it with matriarchctl edit-config'
    : null
}

/**
 * Adds the backup settings to the dynamic configuration. Schedules and a retention that the user has chosen are kept. `archive_mode` is turned on,
 * and `archive_command` and `restore_command` are replaced by those for pgBackRest.
 */
export function withBackups(dynamic: JsonObject, { storageId, file, stanza, replicasFromBackup }: Wanted): JsonObject {
  const section = isObject(dynamic['backup']) ? dynamic['backup'] : {}
  const command = commandWith(file).join(' ')
  const tool = `${command} --stanza=${stanza}`
  const defaults = { ...SCHEDULE, ...('keep_days' in section ? {} : { keep_full: KEEP_FULL }) }
  const isFirstSetup = !('storage_id' in section)
  const listed = at(dynamic, ['postgresql', 'create_replica_methods'])
  const methods = Array.isArray(listed) && listed.length > 0 ? textItems(listed) : ['basebackup']
  const hasMethod = !isFirstSetup && methods.includes(METHOD)
  const hasTimeout = at(dynamic, ['postgresql', 'parameters', 'archive_timeout']) !== undefined
  const isAlways = at(dynamic, ['postgresql', 'parameters', 'archive_mode']) === 'always'
  return mergePatch(dynamic, {
    backup: { ...(isFirstSetup && defaults), ...section, command, storage_id: storageId },
    postgresql: {
      parameters: {
        archive_mode: isAlways ? 'always' : 'on',
        archive_command: `${tool} archive-push "%p"`,
        ...(isFirstSetup && !hasTimeout && { archive_timeout: ARCHIVE_TIMEOUT }),
      },
      recovery_conf: { restore_command: `${tool} archive-get %f "%p"` },
      ...((replicasFromBackup || hasMethod) && {
        create_replica_methods: [METHOD, ...methods.filter((name) => name !== METHOD)],
        [METHOD]: { command: `${tool} restore`, no_params: true },
      }),
    },
  })
}
