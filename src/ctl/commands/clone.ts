import { readFile } from 'node:fs/promises'
import { userInfo } from 'node:os'
import { isAbsolute, join, resolve } from 'node:path'
import { copyPlaceObstacle } from '../../backup/make-copy.ts'
import { BACKUP_TOOLS } from '../../cluster/settings/backup-plan.ts'
import { quoteIdentifier } from '../../cluster/text/sql.ts'
import { appendFile } from '../../files/write.ts'
import { type CopyServer, queryCopy } from '../../pg-tools/copy.ts'
import { markAsCopy } from '../../pg-tools/copy-mark.ts'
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
import {
  planRestore,
  type RestorePlan,
  restoreCopy,
  skipUsedTimelines,
  sourceText,
  TIMELINE_OPTION,
  untilText,
} from '../backups/restoring.ts'
import { choice, defineCommand, integer, optional, text, texts, withDefault } from '../cli/command.ts'
import { requireSecrets } from '../configuration/unread-secrets.ts'
import { clusterName, readOwnGroup } from '../dcs/reading.ts'
import type { Group } from '../dcs/snapshot.ts'
import { DcsUnreachableError } from '../dcs/without-store.ts'
import { CtlError, UsageError } from '../errors.ts'
import type { Session } from '../session.ts'

export default defineCommand({
  description:
    'Makes a copy of the cluster on this host from its backups, as it was at a moment, and starts it. The cluster does not notice: the copy ' +
    'belongs to no cluster, does not replicate and archives nothing. Run it as the user of the server.',
  arguments: { cluster: optional('CLUSTER_NAME') },
  options: {
    into: text('--into', 'Data directory of the copy; it is empty or does not exist', 'PATH'),
    at: text(
      '--at',
      "The recovery target time, with its time zone: '2026-12-17 17:21:30+00'. Without it: as new as possible",
      'TIME',
    ),
    ...POINT_OPTIONS,
    databases: texts(
      '--database',
      'Fetch only this database, with pgBackRest; can be repeated. The others cannot be opened in the copy',
      'NAME',
    ),
    timeline: TIMELINE_OPTION,
    outsideWindow: OUTSIDE_WINDOW_OPTION,
    port: withDefault(integer('--port', 'Port of the copy, on 127.0.0.1 (default 5499)'), 5499),
    stanza: text('--stanza', 'Name in the repository of pgBackRest: no DCS is needed then'),
    tool: choice('--tool', BACKUP_TOOLS, 'The tool that made the backups: no DCS is needed then'),
    repository: REPOSITORY_OPTION,
    ...STORAGE_OPTIONS,
    binDir: text('--bin-dir', 'Where pg_ctl is', 'PATH'),
  },
  async run(session, args, options) {
    const { into, port, databases, stanza, tool, repository } = options
    const { config } = session
    if (into === null) throw new UsageError("Missing option '--into'.")
    if (!isAbsolute(into) || resolve(into) === '/')
      throw new CtlError(`--into ${into}: expected a path that begins with /`)
    if (databases.includes('')) throw new UsageError('--database: expected the name of a database.')
    checkToolOptions(options)
    if (config.member && `${resolve(into)}/`.startsWith(`${resolve(config.member.dataDir)}/`))
      throw new CtlError(`--into ${into}: expected a path outside the data directory of ${config.member.name}`)
    if (port < 1 || port > 65535) throw new CtlError(`--port ${port}: expected a number from 1 to 65535`)
    // An unreadable password fails the command now, instead of after the restore.
    if (config.member) requireSecrets(config.partial?.unread, /^postgresql\.authentication\.superuser\.password$/)
    const cluster = clusterName(session, args.cluster)
    const givenStorage = await readStorage(session, '--repository', repository, options)
    const group = await groupOrNull(session, cluster, stanza === null && tool === null && givenStorage === null)
    // Without `--repository` or a backup section in the DCS, the repository is looked up in this host's own
    // configuration.
    const storage =
      givenStorage ?? (group?.settings.backup || tool === 'wal-g' ? null : await storageOfHost(stanza ?? cluster))
    await withStorage(session, storage, async (command) => {
      const plan = await planRestore(session, cluster, group, { ...options, command, isClone: true })
      await cloneFrom(session, plan, { cluster, into, port, databases })
    })
  },
})

interface CloneOrder {
  readonly cluster: string
  readonly into: string
  readonly port: number
  readonly databases: readonly string[]
}

async function cloneFrom(
  session: Session,
  plan: RestorePlan,
  { cluster, into, port, databases }: CloneOrder,
): Promise<void> {
  const { terminal, config } = session
  const dataDir = resolve(into)
  const place: CopyServer = {
    dataDir,
    binDir: plan.binDir,
    port: String(port),
    socketDir: dataDir,
    listen: '127.0.0.1',
    accessFile: null,
    logFile: join(dataDir, 'copy.log'),
  }
  const obstacle = await copyPlaceObstacle(place, plan.backup)
  if (obstacle !== null) throw new CtlError(obstacle)
  const user = config.member?.superuser ?? 'postgres'
  terminal.write(`Restoring ${cluster} ${untilText(plan.until)}, ${sourceText(plan)}\n`)
  // Three steps keep the copy out of its source's repository if an agent runs on it later. The data are marked as a copy, they skip the timeline IDs
  // that are in use, and the source's archive_command, which the restored files have, is cleared.
  const beforeStart = async (): Promise<void> => {
    await markAsCopy(dataDir, plan.lastTimeline)
    await skipUsedTimelines(plan, dataDir)
    await appendFile(join(dataDir, 'postgresql.auto.conf'), "archive_command = ''\n")
  }
  const request = { ...plan, databases, place, member: config.member, beforeStart }
  const made = await restoreCopy(session, request, 'No copy was made')
  if (made.lastCommit !== null) terminal.write(`The last transaction in it: ${made.lastCommit}\n`)
  const unopened = await whyNotOpened(session, place, user, databases)
  const verdict = plan.shortfall === null && unopened === null ? 'Success: it runs' : 'It runs, but is INCOMPLETE'
  // The printed commands use sudo, because the reader may be root, who can neither log in by peer authentication nor run pg_ctl.
  const asOwner = `sudo -u ${ownUser()}`
  terminal.write(`${verdict}. ${asOwner} psql -h ${dataDir} -p ${port} -U ${user} -d postgres\n`)
  if (databases.length > 0)
    terminal.write(
      `Only ${databases.map(quoteIdentifier).join(', ')} and the built-in databases were restored. The others are unusable, and can only be dropped\n`,
    )
  // The copy runs without TLS, so the `hostssl` rules that came with the backup admit no client.
  const rules = join(dataDir, 'pg_hba.conf')
  if (/^\s*hostssl\s/m.test(await readFile(rules, 'utf8').catch(() => '')))
    terminal.write(
      `The copy has no TLS, so hostssl rules match no login. For 127.0.0.1:${port}, add a host rule to ${rules} and reload\n`,
    )
  terminal.write(
    `When it is not needed any more: ${asOwner} ${plan.binDir}/pg_ctl -D ${dataDir} stop, then delete ${dataDir}\n`,
  )
  if (unopened !== null) throw new CtlError(unopened)
  if (plan.shortfall !== null) throw new CtlError(`The copy lacks later commits: ${plan.shortfall}`)
}

/** The databases are chosen by the names that they had in the backup. At the recovery target, a name may belong to one that was left out. */
async function whyNotOpened(
  { config, signal }: Session,
  place: CopyServer,
  user: string,
  databases: readonly string[],
): Promise<string | null> {
  const open = (database?: string): ReturnType<typeof queryCopy> =>
    queryCopy(place, user, 'SELECT 1', signal, config.member?.password, database)
  for (const database of databases) {
    const answer = await open(database)
    // On a host that is no member, the login itself may fail, which says nothing about the database.
    if ('problem' in answer && 'rows' in (await open()))
      return `The database ${quoteIdentifier(database)} cannot be opened: ${answer.problem}. If it got this name after the backup, clone without --database`
  }
  return null
}

/** Returns the current user for `sudo -u`: the name, or the numeric ID if the user has no name, as in a container. */
function ownUser(): string {
  try {
    return userInfo().username
  } catch {
    return `'#${process.geteuid?.()}'`
  }
}

/**
 * Reads the cluster from the DCS. A clone is needed most when the cluster is gone, so with `--stanza`, `--tool` or `--repository` (`isNeeded` is
 * false) a failed read yields `null`.
 */
async function groupOrNull(session: Session, cluster: string, isNeeded: boolean): Promise<Group | null> {
  try {
    return await readOwnGroup(session, cluster)
  } catch (error) {
    if (isNeeded) throw error
    // There is no warning if no DCS is configured, because that is normal on a host that only tests restores.
    if (error instanceof DcsUnreachableError) session.log.warning(error.message)
    return null
  }
}
