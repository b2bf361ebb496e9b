/*
 * A clone or a standby cluster gets its first data from another cluster instead of initdb. This file turns the variables `CLONE_*` and `STANDBY_*`
 * into the bootstrap method that copies a running server or restores a backup.
 */
import type { JsonObject } from '../cluster/text/json.ts'
import { epochMs, parseTimestamp } from '../cluster/text/timestamp.ts'
import { LSN_FORM, RESTORE_POINT_FORM } from '../cluster/wal/recovery-target.ts'
import { COPY_MARK } from '../pg-tools/copy-mark.ts'
import { recoveryTime, strictRestoreCommand } from '../pg-tools/recovery-settings.ts'
import { readArchive } from './backups/choose-tool.ts'
import { SKIP_USED_TIMELINES } from './backups/clone-timeline.ts'
import type { Archive, ArchiveRequest } from './backups/location.ts'
import type { Container, WrittenFile } from './container.ts'
import type { Variables } from './variables.ts'

/** Describes where the data of a clone or a standby cluster come from. */
export interface Origin {
  /** These three are merged into the sections `bootstrap`, `postgresql` and `bootstrap.dcs`. */
  readonly bootstrap: JsonObject
  readonly postgresql: JsonObject
  readonly bootstrapDcs: JsonObject
  /** These files hold the credentials for the source. */
  readonly files: readonly WrittenFile[]
}

interface OwnCluster {
  readonly scope: string
  readonly archive: Archive | null
}

const EMPTY: Origin = { bootstrap: {}, postgresql: {}, bootstrapDcs: {}, files: [] }
const FETCH_BACKUP_PROGRAM = '/usr/lib/matriarch/node/node /usr/lib/matriarch-image/fetch-backup.cjs'
/**
 * The method that creates the members of a standby cluster from an archive. It keeps Spilo's name, which migrated standby clusters have in their
 * dynamic configuration.
 */
const STANDBY_METHOD = 'bootstrap_standby_with_wale'

/** Reads the variables `CLONE_*` and `STANDBY_*`. Invalid ones are added to `variables.problems`. Without any, all parts of the result are empty. */
export function readOrigin(variables: Variables, container: Container, own: OwnCluster): Origin {
  const standby = standbyCluster(variables, container, own)
  const method = variables.matching(
    'CLONE_METHOD',
    /^CLONE_WITH_(BASEBACKUP|WAL[EG])$/,
    'CLONE_WITH_BASEBACKUP or CLONE_WITH_WALE',
  )
  if (method === null) return standby
  const { bootstrap, files } =
    method === 'CLONE_WITH_BASEBACKUP'
      ? cloneFromServer(variables, container)
      : cloneFromBackup(variables, container, own)
  return { ...standby, bootstrap, files: [...standby.files, ...files] }
}

function cloneFromServer(variables: Variables, { places: { data, run } }: Container): Origin {
  // pg_basebackup needs no scope. The operator sets CLONE_SCOPE anyway, so it is read here to keep it from being reported as unused.
  variables.text('CLONE_SCOPE')
  const [host, user, password] = ['CLONE_HOST', 'CLONE_USER', 'CLONE_PASSWORD'].map((name) =>
    requiredCloneVariable(variables, name),
  )
  const port = variables.integer('CLONE_PORT', [1, 65535]) ?? 5432
  // The marker file gives the clone an ID of its own, which keeps it from archiving into its source's repository.
  const markAsCloneAfter = `sh -c '"$@" && cat /proc/sys/kernel/random/uuid > ${data}/${COPY_MARK}' sh`
  const command = `${markAsCloneAfter} pg_basebackup --pgdata=${data} --wal-method=stream --checkpoint=fast --no-password --host=${host} --port=${port} --username=${user}`
  const pgpassFields = [host, port, '*', user, password].map((part) => String(part).replace(/[\\:]/g, '\\$&'))
  return {
    ...EMPTY,
    bootstrap: { method: 'clone_with_basebackup', clone_with_basebackup: { command, no_params: true } },
    files: [{ path: `${run}/pgpass`, text: `${pgpassFields.join(':')}\n` }],
  }
}

function cloneFromBackup(variables: Variables, container: Container, own: OwnCluster): Origin {
  const request: ArchiveRequest = {
    ...container,
    prefix: 'CLONE_',
    scope: requiredCloneVariable(variables, 'CLONE_SCOPE'),
  }
  const archive = readArchive(variables, request)
  if (archive === null) {
    variables.problems.push('CLONE_METHOD: no variable says where the backups are, such as CLONE_WAL_S3_BUCKET')
    return EMPTY
  }
  const { args, settings } = readTarget(variables, container.facts.nowMs)
  const ownArchiveArguments = own.archive
    ? [`--own-tool=${own.archive.tool}`, ...own.archive.command.map((word) => `--own-command=${word}`)]
    : []
  // The strict command makes recovery fail on an error of the repository, which PostgreSQL would otherwise take for the end of the WAL.
  const restore = SKIP_USED_TIMELINES + strictRestoreCommand(archive.tool, archive.command, request.scope)
  const method = {
    command: fetchCommand(archive, request, [`--clone=${own.scope}`, ...ownArchiveArguments, ...args]),
    no_params: true,
    recovery_conf: { restore_command: restore, ...settings },
  }
  return { ...EMPTY, bootstrap: { method: 'clone_from_backup', clone_from_backup: method }, files: archive.files }
}

/** @returns the arguments that choose the backup, and the settings of the recovery target */
function readTarget(
  variables: Variables,
  nowMs: number,
): { readonly args: readonly string[]; readonly settings: JsonObject } {
  const timeline = variables.matching(
    'CLONE_TARGET_TIMELINE',
    /^(latest|current|[1-9]\d{0,8})$/,
    'latest, current or a number',
  )
  const settings = {
    recovery_target_timeline: timeline ?? 'latest',
    recovery_target_action: variables.flag('USE_PAUSE_AT_RECOVERY_TARGET') ? 'pause' : 'promote',
    recovery_target_inclusive: variables.flag('CLONE_TARGET_INCLUSIVE', true) ? 'on' : 'off',
  }
  const [time, name] = [variables.text('CLONE_TARGET_TIME'), variables.text('CLONE_BACKUP_NAME')]
  const lsn = variables.matching('CLONE_TARGET_LSN', LSN_FORM.form, LSN_FORM.expected)
  const restorePoint = variables.matching('CLONE_TARGET_NAME', RESTORE_POINT_FORM.form, RESTORE_POINT_FORM.expected)
  if ([time, lsn, restorePoint].filter((one) => one !== null).length > 1)
    variables.problems.push('CLONE_TARGET_TIME, CLONE_TARGET_LSN and CLONE_TARGET_NAME: expected only one of them')
  if (name !== null && (time !== null || !/^\w[\w-]*$/.test(name)))
    variables.reportInvalid('CLONE_BACKUP_NAME', 'the name of a backup, and no CLONE_TARGET_TIME')
  const timelineArguments = timeline === null ? [] : [`--timeline=${timeline}`]
  const backupChoice = [...(name === null ? [] : [`--name=${name}`]), ...timelineArguments]
  if (lsn !== null)
    return { args: [`--lsn=${lsn}`, ...backupChoice], settings: { ...settings, recovery_target_lsn: lsn } }
  if (restorePoint !== null)
    return {
      args: [`'--point=${restorePoint}'`, ...backupChoice],
      settings: { ...settings, recovery_target_name: restorePoint },
    }
  // A backup's name without a target means the state at the end of that backup.
  if (name !== null) {
    return {
      args: [`--name=${name}`],
      settings: { ...settings, recovery_target: 'immediate', recovery_target_timeline: 'current' },
    }
  }
  const at = time !== null && /\d:\d\d/.test(time) ? parseTimestamp(time) : null
  const atMs = at && epochMs(at)
  if (time !== null && atMs === null)
    variables.reportInvalid('CLONE_TARGET_TIME', 'a time with its zone, such as 2026-12-17 17:21:30+00')
  // No time, or a time in the future, means the latest state.
  if (atMs === null || atMs > nowMs) return { args: [], settings }
  return {
    args: [`--before=${new Date(atMs).toISOString()}`, ...timelineArguments],
    settings: { ...settings, recovery_target_time: recoveryTime(atMs) },
  }
}

/** The command line that restores a backup into the data directory. The words after `--` start the backup tool. */
function fetchCommand(
  { tool, command }: Archive,
  { scope, major, places }: ArchiveRequest,
  args: readonly string[],
): string {
  return [
    FETCH_BACKUP_PROGRAM,
    `--tool=${tool}`,
    `--scope=${scope}`,
    `--major=${major}`,
    `--into=${places.data}`,
    ...args,
    '--',
    ...command,
  ].join(' ')
}

/** A standby cluster follows a server, an archive, or both. */
function standbyCluster(variables: Variables, container: Container, own: OwnCluster): Origin {
  // STANDBY_METHOD is read only so that it is not reported as unused. The other variables imply the method.
  variables.text('STANDBY_METHOD')
  const host = variables.word('STANDBY_HOST')
  const port = variables.integer('STANDBY_PORT', [1, 65535]) ?? 5432
  const slot = variables.matching('STANDBY_PRIMARY_SLOT_NAME', /^[a-z\d_]{1,63}$/, 'small letters, digits and _')
  const server = host === null ? null : { host, port, ...(slot ? { primary_slot_name: slot } : {}) }
  const request: ArchiveRequest = {
    ...container,
    prefix: 'STANDBY_',
    scope: variables.word('STANDBY_SCOPE') ?? own.scope,
  }
  const archive = readArchive(variables, request)
  if (archive === null) return server ? { ...EMPTY, bootstrapDcs: { standby_cluster: server } } : EMPTY
  const methods = server ? [STANDBY_METHOD, 'basebackup'] : [STANDBY_METHOD]
  return {
    bootstrap: {},
    postgresql: { [STANDBY_METHOD]: { command: fetchCommand(archive, request, []), no_params: true, no_leader: true } },
    bootstrapDcs: {
      standby_cluster: { ...server, restore_command: archive.restoreCommand, create_replica_methods: methods },
    },
    files: archive.files,
  }
}

function requiredCloneVariable(variables: Variables, name: string): string {
  if (variables.text(name) === null) variables.problems.push(`${name}: is not set, and CLONE_METHOD needs it`)
  return (name === 'CLONE_PASSWORD' ? variables.matching(name, /^.+$/, 'one line') : variables.word(name)) ?? ''
}
