/**
 * A major upgrade by logical replication needs a second cluster of the new version. `upgrade member` writes the file for each of its agents, and the
 * first agent runs `upgrade copy` to make the data.
 */

import { existsSync, readdirSync, rmSync } from 'node:fs'
import { realpath, rename, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { isObject } from '../../cluster/text/json.ts'
import { textForm } from '../../cluster/text/values.ts'
import { at } from '../../config/document-path.ts'
import { withChoiceOfFile } from '../../config/replication-choice.ts'
import { printYaml } from '../../config/yaml/yaml-print.ts'
import { inspectSource } from '../../upgrade/check/inspect.ts'
import { trySchema } from '../../upgrade/check/schema-trial.ts'
import { librarySettings } from '../../upgrade/check/server-settings.ts'
import { collationVersion, findInstallation, type Installation } from '../../upgrade/check/target.ts'
import { logFolderOf } from '../../upgrade/copy/logs.ts'
import { copyAccessFiles, makeNewData, type NewDataRequest } from '../../upgrade/copy/new-data.ts'
import type { SourceFacts } from '../../upgrade/core/facts.ts'
import { newMemberDocument } from '../../upgrade/core/member-file.ts'
import { parseUpgradePointer } from '../../upgrade/core/record.ts'
import { sharedParameters } from '../../upgrade/following/compare.ts'
import { alignSlots, databasesWithoutSubscription } from '../../upgrade/following/following.ts'
import { recordCopyPosition, setSide } from '../../upgrade/following/side.ts'
import type { Login } from '../../upgrade/login.ts'
import { MAINTENANCE_DATABASE } from '../../upgrade/server.ts'
import { readGroup } from '../dcs/reading.ts'
import { CtlError } from '../errors.ts'
import type { Session } from '../session.ts'
import { ProgressDisplay } from '../term/progress.ts'
import { LeaderServer, leaderServer } from './leader-server.ts'
import { bothInstallations, copySource, replicationUser } from './rehearse.ts'
import { readUpgradeRecordOf } from './sides.ts'

export interface NewMemberOptions {
  readonly to: number
  readonly binDir: string | null
  readonly file: string
  readonly dataDir: string | null
  readonly port: number | null
  readonly restPort: number | null
}

/** Writes the configuration file of a member of the new cluster, derived from that of the old member on this host. */
export async function writeMemberFile(session: Session, scope: string, options: NewMemberOptions): Promise<void> {
  const { config, signal, terminal } = session
  const { to, file } = options
  if (!config.member || config.scope !== scope)
    throw new CtlError(
      `Name the configuration of a member of ${scope} on this host: ${session.program} -c FILE upgrade member ...`,
    )
  const stored = await readUpgradeRecordOf(session, scope)
  if (!stored) throw new CtlError(`${scope} is not prepared: matriarchctl upgrade prepare ${scope} --to ${to}`)
  const target = await findInstallation(to, options.binDir, signal)
  // If no installation is found, `target` lists the folders that were searched.
  if (!('binDir' in target)) throw new CtlError(`PostgreSQL ${to} is not installed on this host: ${target.join(', ')}`)
  const group = await readGroup(session, scope)
  const server = leaderServer(session, scope, group)
  // The first characters of the superuser's password hash show whether the old cluster uses MD5.
  const sql = `SELECT current_setting('server_version_num'), left(rolpassword, 3) FROM pg_catalog.pg_authid WHERE rolname = current_user`
  const [[[version, hash] = []], shared, libraries] = await Promise.all([
    server.rows(MAINTENANCE_DATABASE, sql),
    sharedParameters(server),
    librarySettings(server),
  ]).finally(() => server.close())
  const { record, config: dynamic } = stored
  const document = newMemberDocument(config.written, {
    ...options,
    from: Math.floor(Number(version) / 10_000),
    hashesByMd5: hash === 'md5',
    parameters: { ...shared, ...libraries },
    old: scope,
    binDir: target.binDir,
    dynamic: withChoiceOfFile(config.written, dynamic.document),
    slots: record.slots,
    command: `matriarchctl -c ${file} upgrade copy --to ${to}${config.member.binDir === null ? '' : ` --old-bin-dir ${config.member.binDir}`}`,
  })
  // The file contains passwords, so only its owner may read it. An existing file is never overwritten.
  await writeFile(file, printYaml(document, { sortKeys: false }), { mode: 0o600, flag: 'wx' }).catch((error: Error) => {
    throw new CtlError(`${file} was not written: ${error.message}`)
  })
  const { postgresql } = document
  const place = isObject(postgresql)
    ? `${textForm(postgresql['data_dir'] ?? '')}, ${textForm(postgresql['listen'] ?? '')}`
    : ''
  terminal.write(`Success: ${file} (${place}). Read it, then start an agent with it\n`)
  terminal.write('It has no callbacks, virtual_ip, watchdog, permanent slots, archive or backups of the old cluster\n')
}

/** The `bootstrap` command of the new cluster. It copies the old cluster and converts the copy to the new version. */
export async function copyCluster(
  session: Session,
  { to, oldBinDir }: { readonly to: number; readonly oldBinDir: string | null },
): Promise<void> {
  const { config, clock, signal, log } = session
  const { member, document } = config
  const pointer = parseUpgradePointer(at(document, ['bootstrap', 'dcs', 'upgrade']))
  if (!member || !pointer) throw new CtlError('copy is for agents of a new cluster: see matriarchctl upgrade member')
  const oldScope = pointer.of
  const stored = await readUpgradeRecordOf(session, oldScope)
  if (!stored) throw new CtlError(`${oldScope} is not prepared any more`)
  const { record } = stored
  const group = await readGroup(session, oldScope)
  await leaderServer(session, oldScope, group).closeAfter(async (server) => {
    // A second copy is refused once the new cluster subscribes. Copying advances the old cluster's logical slots, so the subscriber would miss the
    // changes that they skip.
    if (
      record.isFinished ||
      (await databasesWithoutSubscription(server, record.slots)).length < Object.keys(record.slots).length
    )
      throw new CtlError(`${record.peer} was copied already. To start over: matriarchctl upgrade abort ${oldScope}`)
    const source = await inspectSource(server)
    const { old, target } = await bothInstallations(session, source.version, { to, binDir: member.binDir }, oldBinDir)
    const hostGlibcVersion = await collationVersion(signal)
    // An agent would mistake a partial data directory for a cluster, so the data move there only when they are complete.
    const dataDir = await realpath(member.dataDir).catch(() => member.dataDir)
    const { newDataDir, workDir } = takeCopyFolder(dataDir)
    let position = ''
    const display = new ProgressDisplay(session)
    const request: NewDataRequest = {
      from: copySource(session, group),
      old,
      target,
      user: server.login.user,
      dataDir: newDataDir,
      workDir,
      logDir: logFolderOf(dataDir),
      position: async () => {
        // The slots and the copy must stand at one LSN, so that the subscriptions neither miss nor repeat a commit.
        position = await alignSlots(server, record.slots)
        return { lsn: position, primary: { ...server.login, ...replicationUser(member) } }
      },
      // Indexes on text have to be rebuilt if this host sorts text with another version of glibc or ICU than the old cluster.
      reindexes:
        (source.collationVersion !== null && source.collationVersion !== hostGlibcVersion) ||
        (await hasOtherIcu(source, server.login, target, signal)),
      onStep: (step) => {
        display.clear()
        session.terminal.writeError(`upgrade copy: ${step}\n`)
      },
      onProgress: display.report,
      finish: async ({ socketDir, port }, superuser) => {
        const login = { host: socketDir, port, user: superuser, password: null }
        return new LeaderServer(session, login).closeAfter(async (own) => {
          // The new cluster begins closed to clients, and `upgrade prepare` needs the LSN at which it was copied.
          await setSide(own, { step: record.step, isOpen: false })
          await recordCopyPosition(own, position)
          return null
        })
      },
    }
    const made = await display.during(() => makeNewData(request, clock, signal))
    if (made.kind === 'failed') throw new CtlError(`The copy has failed at ${made.step}: ${made.reason}`)
    await copyAccessFiles(server, newDataDir)
    await rename(newDataDir, dataDir)
    for (const { name, tookMs } of made.steps) log.info(`${name}: ${(tookMs / 1000).toFixed(1)} s`)
  })
}

/**
 * Whether the new PostgreSQL has another ICU version. Only a running server reports that, so a trial server is started. If the trial fails, the
 * answer is `true`.
 */
async function hasOtherIcu(
  source: SourceFacts,
  login: Login,
  target: Installation,
  signal: AbortSignal,
): Promise<boolean> {
  if (source.databases.every(({ icuIndexes }) => icuIndexes.count === 0)) return false
  const trial = await trySchema(login, [], target, signal)
  return trial.kind !== 'tried' || trial.icuVersion !== source.icuVersion
}

// `upgrade copy` works in `DATA_DIR.copy`, and deletes what a killed run has left there. A DBA may have given the same name to a backup of the data
// directory, so the folder is deleted only if it holds nothing but this command's two subfolders.

const OLD = 'old'
const NEW = 'new'

/**
 * Removes the folder now, and again when this program exits.
 * @returns the places for the copy of the old version and for the converted data
 * @throws {CtlError} if the folder holds other files, which then stay
 */
export function takeCopyFolder(dataDir: string): { readonly workDir: string; readonly newDataDir: string } {
  const folder = `${dataDir}.copy`
  const foreign = existsSync(folder) ? readdirSync(folder).find((name) => name !== OLD && name !== NEW) : undefined
  if (foreign !== undefined)
    throw new CtlError(`The upgrade works in ${folder}, but that holds other files, such as ${foreign}. Rename it.`)
  const remove = (): void => rmSync(folder, { recursive: true, force: true, maxRetries: 10 })
  remove()
  process.once('exit', remove)
  return { workDir: join(folder, OLD), newDataDir: join(folder, NEW) }
}
