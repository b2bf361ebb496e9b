/**
 * Disaster recovery when no member is left: rebuilds the cluster on this host from the backup repository. The old cluster may only be out of reach,
 * so the DCS or the Raft partners, the WAL archive and the partner site are checked for signs of it, before and after the restore. The `origin` is
 * the plan of the restore: the repository, the backup and the recovery target.
 */

import { rename, rm } from 'node:fs/promises'
import { dirname } from 'node:path'
import { archiveUse } from '../../backup/claim.ts'
import { managedFile, type Storage } from '../../backup/core/storage.ts'
import { QUIET_MS } from '../../backup/core/writers.ts'
import { copyPlaceObstacle } from '../../backup/make-copy.ts'
import {
  recoveryStagingDir,
  removeUnfinished,
  restoreTargetObstacle,
  saveClusterSettings,
} from '../../backup/rebuild-member.ts'
import { fileObstacle, installedStorage, storageId, writeStorage } from '../../backup/storage/file.ts'
import { version } from '../../cluster/keys/stored.ts'
import { type ClusterView, EMPTY_VIEW, isLocked } from '../../cluster/keys/view.ts'
import { parsePartnerSite } from '../../cluster/partner-site.ts'
import { parseBackupPlan } from '../../cluster/settings/backup-plan.ts'
import { splitHostPort } from '../../cluster/text/host-port.ts'
import { isObject, type JsonObject } from '../../cluster/text/json.ts'
import { printUtcSeconds } from '../../cluster/text/timestamp.ts'
import { loadCache, saveCache } from '../../config/cache.ts'
import { at } from '../../config/document-path.ts'
import { mergePatch } from '../../config/merge.ts'
import { hostTls } from '../../config/tls/certificate-change.ts'
import { type CopyServer, makeFolder, stopCopy, withTrustingServer } from '../../pg-tools/copy.ts'
import { syncDirectory } from '../../postgres/files.ts'
import { createGroupOffline } from '../../raft/node/offline.ts'
import {
  planRestore,
  type RestoreOptions,
  type RestorePlan,
  restoreCopy,
  shortfallText,
  skipUsedTimelines,
  sourceText,
  untilText,
} from '../backups/restoring.ts'
import { askStore, readGroup } from '../dcs/reading.ts'
import { groupOf, settingsOf } from '../dcs/snapshot.ts'
import { CtlError, messageOf } from '../errors.ts'
import { withHosts } from '../hosts/member-plan.ts'
import { askPartner } from '../rejoin/run.ts'
import type { LocalMember, Session } from '../session.ts'
import { confirmName } from '../term/prompts.ts'
import { strictModeText } from './ending.ts'
import { clusterPrefix, ownRaftOptions, whatStillRuns } from './look.ts'
import { keysForSolePrimary, recoveredConfig, withPrefix } from './new-group.ts'
import { setPasswords } from './passwords.ts'

interface Request {
  readonly cluster: string
  readonly member: LocalMember
  readonly force: boolean
  /** The repository settings with which the backup tool runs, or `null` if it uses its own configuration. */
  readonly storage: Storage | null
  readonly origin: Omit<RestoreOptions, 'binDir'>
}

const NO_SETTINGS =
  'This host has no repository settings from matriarchctl backups --setup, so pgBackRest used its own configuration or its default path. If the backups are elsewhere, pass --repository DIRECTORY or --repository s3://BUCKET/PATH'

/**
 * Runs `matriarchctl recover --from-backup`. It restores into a separate folder, and renames that to the data directory last, so a run that is killed
 * starts over. The stages are:
 * 1. Check that the old cluster is dead, and plan the restore.
 * 2. Restore the backup.
 * 3. Ask the user to confirm, and repeat the checks. A refusal removes the restored copy.
 * 4. Write the dynamic configuration and the DCS keys, and move the copy into place.
 */
export async function recoverFromBackup(
  session: Session,
  { cluster, member, force, storage, origin: restoreOptions }: Request,
): Promise<void> {
  const { terminal, clock } = session
  const obstacle = await restoreTargetObstacle(member.dataDir)
  if (obstacle !== null) throw new CtlError(`Nothing was changed: ${obstacle}`)
  const view = await requireDeadCluster(session, cluster)
  const origin = await planRestore(session, cluster, groupOf(null, withBootstrapFallback(session, view)), {
    ...restoreOptions,
    ...(storage === null ? { repositoryHint: NO_SETTINGS } : {}),
    binDir: null,
  })
  // This early check for a promoted partner site uses the configuration in the DCS. It is repeated with the configuration in the backup, which is
  // known only after hours of restoring.
  await refuseBesidePartner(session, view.config?.document ?? {}, origin.repository.database?.systemIdentifier)
  const lastWriteMs = await lastArchivedMs(session, origin)
  const copyDir = recoveryStagingDir(member.dataDir)
  const { systemIdentifier, place } = await restore(session, member, origin, copyDir)
  const dynamic = await dynamicConfig(session, view, copyDir)
  terminal.write(`${shortfallText(origin)}The dynamic configuration is that of ${dynamic.source}.
All later commits are lost. Make sure that the old hosts are off: if they run, this causes split-brain.
${strictModeText(settingsOf(dynamic.document), true)}`)
  // A lost primary's last WAL can take `QUIET_MS` to reach the archive, so a write this recent is only a warning.
  if (lastWriteMs !== null && clock.wallMs() - lastWriteMs < QUIET_MS)
    terminal.write(`WARNING: ${cluster} has archived WAL at ${printUtcSeconds(lastWriteMs)}, and may still run.\n`)
  try {
    if (!force) await confirmName(terminal, cluster)
    // The checks are repeated, because the restore may have taken hours.
    await requireDeadCluster(session, cluster)
    await requireQuietArchive(session, origin, lastWriteMs)
    await refuseBesidePartner(session, dynamic.document, systemIdentifier)
  } catch (error) {
    await removeUnfinished(place)
    throw error
  }
  const document = await withStorageOfHost(session, { cluster, member, storage }, dynamic.document)
  const config = recoveredConfig(withOwnHosts(session, document), clock.wallMs())
  // The configuration is cached in the restored directory, and then written to the DCS. Each step returns why it has failed, or `null`.
  const failed =
    (await saveCache(copyDir, config)) ?? (await prepareDcs(session, { cluster, member }, systemIdentifier, config))
  if (failed !== null) throw new CtlError(`${failed}. Run this command again`)
  await rename(copyDir, member.dataDir)
  await syncDirectory(dirname(member.dataDir))
  await rm(place.logFile, { force: true })
  terminal.write(`Success: ${member.dataDir} has ${cluster} ${untilText(origin.until)}.
Start the agent here: systemctl enable --now matriarch
Start the other hosts only when matriarchctl list shows ${member.name} as the leader. They copy it.
`)
}

/** @returns when the repository last got WAL, or `null` if that is unknown, which must not hold up a disaster recovery */
async function lastArchivedMs({ signal }: Session, { tool, repository }: RestorePlan): Promise<number | null> {
  const use = await archiveUse(tool, repository, signal)
  return typeof use === 'string' ? null : (use?.lastWriteMs ?? null)
}

/**
 * The recovered cluster will archive into this repository, so the old cluster must have stopped doing so.
 * @throws {CtlError} if the repository has got WAL since the command began
 */
async function requireQuietArchive(session: Session, origin: RestorePlan, beforeMs: number | null): Promise<void> {
  const afterMs = beforeMs === null ? null : await lastArchivedMs(session, origin)
  if (beforeMs === null || afterMs === null || afterMs <= beforeMs) return
  throw new CtlError(
    `Nothing was changed: the repository got WAL at ${printUtcSeconds(afterMs)}, during the restore, so the cluster still runs. For a restore drill use matriarchctl clone`,
  )
}

const usesRaft = ({ stores }: Session): boolean => stores.section === 'raft'

/** @returns what the DCS still knows @throws {CtlError} if any member may be alive */
async function requireDeadCluster(session: Session, cluster: string): Promise<ClusterView> {
  if (usesRaft(session)) {
    const signOfLife = await whatStillRuns(session)
    if (signOfLife !== null) throw new CtlError(`Nothing was changed: ${signOfLife}`)
    return EMPTY_VIEW
  }
  const { view } = await readGroup(session, cluster)
  const names = view.members.map(({ name }) => name).join(', ')
  if (names === '' && !isLocked(view)) return view
  throw new CtlError(
    `Nothing was changed: the DCS still has keys of ${names || view.leader?.name}. If a member has data, see matriarchctl status. Otherwise stop all agents, and wait ttl`,
  )
}

/** If the DCS has no configuration, `bootstrap.dcs` is used, because in a file that `member add` wrote it names the backup tool. */
function withBootstrapFallback({ config }: Session, view: ClusterView): ClusterView {
  const document = at(config.document, ['bootstrap', 'dcs'])
  return view.config?.valid || !isObject(document)
    ? view
    : { ...view, config: { version: version('0'), valid: true, document } }
}

/** Chooses the dynamic configuration: that of the DCS, or else the copy in the backup, or else `bootstrap.dcs`. `source` names it for the user. */
async function dynamicConfig(
  session: Session,
  view: ClusterView,
  copyDir: string,
): Promise<{ readonly document: JsonObject; readonly source: string }> {
  if (view.config?.valid) return { document: view.config.document, source: 'the DCS' }
  const cached = await loadCache(copyDir)
  if (cached.kind === 'document') return { document: cached.document, source: 'the time of the backup' }
  const document = withBootstrapFallback(session, view).config?.document ?? {}
  return { document, source: 'bootstrap.dcs, because the backup has none' }
}

/**
 * Installs on this host the repository settings that the restore has used, because `backups --setup` had stored them only on the lost hosts. The
 * other members later copy them from this host.
 * @returns the dynamic configuration with the ID of those settings. It is unchanged if the tool is configured by hand, or after a failure
 */
async function withStorageOfHost(
  { log }: Session,
  { cluster, member: { dataDir }, storage: used }: Pick<Request, 'cluster' | 'member' | 'storage'>,
  document: JsonObject,
): Promise<JsonObject> {
  const plan = parseBackupPlan(document['backup'])
  const file = managedFile(plan)
  if (plan === null || file === null) return document
  try {
    const storage = used ?? (await installedStorage(file))
    if (!storage) throw new Error(`${file} is missing`)
    const obstacle = await fileObstacle(file, dataDir)
    if (obstacle !== null) throw new Error(obstacle)
    await writeStorage(file, storage, { stanza: plan.stanza ?? cluster, dataDir, retention: plan.retention })
    return mergePatch(document, { backup: { storage_id: storageId(storage) } })
  } catch (error) {
    // A failure is only a warning, because the restore may have taken hours, and its data are usable without the repository settings.
    log.warning(`WAL is not archived until you run matriarchctl backups --setup again: ${messageOf(error)}`)
    return document
  }
}

/**
 * Makes the `pg_hba` rules admit this host and its Raft partners, which may have other addresses than the lost hosts. This applies only with the
 * built-in Raft, on a host whose TLS servers share one certificate (`hostTls`).
 */
function withOwnHosts(session: Session, document: JsonObject): JsonObject {
  if (!usesRaft(session) || hostTls(session.config.document) === null) return document
  const { selfAddress, partners } = ownRaftOptions(session)
  return withHosts(
    document,
    [selfAddress, ...partners].map((address) => splitHostPort(address, null).host),
  )
}

/** Restores the backup into `dataDir`, and leaves that copy stopped and with the cluster's own PostgreSQL settings. */
function restore(
  session: Session,
  member: LocalMember,
  origin: RestorePlan,
  dataDir: string,
): Promise<{ readonly systemIdentifier: string; readonly place: CopyServer }> {
  const { terminal, clock } = session
  const { binDir, backup, until } = origin
  return withTrustingServer({ dataDir, binDir, logFile: `${dataDir}.log` }, async (place) => {
    // This removes what a killed run has left. A run as root removes nothing, because `copyPlaceObstacle` is about to refuse it.
    if (process.geteuid?.() !== 0) await removeUnfinished(place)
    const obstacle = await copyPlaceObstacle(place, backup)
    if (obstacle !== null) throw new CtlError(`Nothing was changed: ${obstacle}`)
    if (usesRaft(session)) await makeRaftDirectory(ownRaftOptions(session).dataDir)
    terminal.write(`Restoring ${untilText(until)}, ${sourceText(origin)}\n`)
    let putSettingsBack = async (_nowMs: number): Promise<void> => {}
    const beforeStart = async (): Promise<void> => {
      putSettingsBack = await saveClusterSettings(dataDir)
      // The recovered cluster must not begin a timeline whose number the archive already has.
      await skipUsedTimelines(origin, dataDir)
    }
    const made = await restoreCopy(session, { ...origin, place, member, beforeStart })
    const lastCommit = made.lastCommit ?? `before the end of the backup, ${printUtcSeconds(backup.stopMs)}`
    terminal.write(`The last transaction in it: ${lastCommit}\n`)
    const systemIdentifier = await setPasswords(session, member, place).catch(async (error: unknown) => {
      await removeUnfinished(place)
      throw error
    })
    if (!(await stopCopy(place, 'fast')))
      throw new CtlError(`Nothing was changed: the copy in ${dataDir} does not stop`)
    await putSettingsBack(clock.wallMs())
    return { systemIdentifier, place }
  })
}

/**
 * Creates `raft.data_dir` before the restore, so that a failure does not come after hours. It can fail on a new host, where systemd has not created
 * the parent directory yet.
 */
async function makeRaftDirectory(dataDir: string): Promise<void> {
  await makeFolder(dataDir).catch((error: Error) => {
    throw new CtlError(
      `Nothing was changed: raft.data_dir cannot be created (${error.message}). As root: install -d -o postgres -g postgres -m 700 ${dirname(dataDir)}`,
    )
  })
}

/**
 * Writes the DCS keys of the recovered cluster. The key `initialize` keeps an empty member from creating a new cluster.
 * @returns why it failed, or `null`
 */
async function prepareDcs(
  session: Session,
  { cluster, member }: Pick<Request, 'cluster' | 'member'>,
  systemIdentifier: string,
  config: JsonObject,
): Promise<string | null> {
  if (usesRaft(session)) {
    const keys = keysForSolePrimary(member.name, systemIdentifier, config)
    return createGroupOffline(ownRaftOptions(session), withPrefix(clusterPrefix(session, cluster), keys))
  }
  // The old keys describe WAL and standbys that no longer exist.
  const clusterRef = { cluster, group: null }
  await askStore(session, clusterRef, (store, budget) => store.deleteCluster(budget))
  await askStore(session, clusterRef, (store, budget) => store.writeConfig(config, null, budget))
  await askStore(session, clusterRef, (store, budget) =>
    store.writeInitialize(systemIdentifier, { createOnly: true }, budget),
  )
  return null
}

/**
 * Refuses `matriarchctl recover` if the partner site has been promoted. The recovered member would begin a timeline that the partner does not know.
 * Its agent would then find no proof of the partner's promotion, and would accept writes as a second primary.
 * A partner that cannot be asked causes no refusal, because it must not hold up a disaster recovery.
 * @param document the dynamic configuration
 * @throws {CtlError} if the partner site has a primary with this system identifier
 */
export async function refuseBesidePartner(
  session: Session,
  document: JsonObject,
  systemIdentifier: string | undefined,
): Promise<void> {
  const partner = document['standby_cluster'] ? null : parsePartnerSite(document['partner_site'])
  const answers = await askPartner(session, partner)
  const primary = answers.find((one) => one.kind === 'primary' && one.systemIdentifier === systemIdentifier)
  if (!primary) return
  throw new CtlError(
    `Nothing was changed: the partner site has a primary at ${primary.host}:${primary.port}, so a recovery here would cause split-brain. Create this site again as its standby cluster. To give up the partner's data instead, stop that site first`,
  )
}
