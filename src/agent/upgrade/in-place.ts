import { resolve } from 'node:path'
import type { Tags } from '../../cluster/keys/tags.ts'
import { type ClusterView, leaderMember, lockOwner } from '../../cluster/keys/view.ts'
import { rejoinedMembers } from '../../cluster/partner-site.ts'
import { longAction } from '../../cluster/reports/long-action.ts'
import { ProgressMeter, type RunningWork } from '../../cluster/reports/work-progress.ts'
import { elapsedMs, type Instant } from '../../cluster/time.ts'
import { isLeader } from '../../ha/lease/lease.ts'
import { takeLockForUpgrade } from '../../ha/lock/reset-records.ts'
import { freshCycle } from '../../ha/view-loading.ts'
import { awaitDcsEvent } from '../../ha/waiting.ts'
import type { Cycle, Ha } from '../../ha/world.ts'
import { pollUntil } from '../../ports/clock.ts'
import type { PartnerCopy } from '../../ports/control.ts'
import type { Log } from '../../ports/log.ts'
import { whyOldDataCannotStay } from '../../postgres/clone/old-data.ts'
import type { SqlConnector } from '../../postgres/connection/sql.ts'
import { peekSystemIdentifier } from '../../postgres/control-data.ts'
import { moveDataDirectoryAside } from '../../postgres/data-change/move-aside.ts'
import { errorText } from '../../postgres/files.ts'
import { UpgradeFolder } from '../../postgres/upgrade-folder.ts'
import { missingPreloadLibraries } from '../../upgrade/check/server-settings.ts'
import { logFolderOf } from '../../upgrade/copy/logs.ts'
import { type Duty, dutyOf, isListSpent } from '../../upgrade/core/in-place/duty.ts'
import {
  canBeCalledOff,
  type Generation,
  generationInForce,
  type InPlaceRecord,
  inPlaceRecordOf,
} from '../../upgrade/core/in-place/record.ts'
import { checkCluster, checkSlots } from '../../upgrade/in-place/last-checks.ts'
import { withdrawOffer } from '../../upgrade/in-place/link-offer.ts'
import {
  checkAgainstRunningServer,
  convertInPlace,
  type PreparedUpgrade,
  prepareNewCluster,
} from '../../upgrade/in-place/pg-upgrade.ts'
import type { Login } from '../../upgrade/login.ts'
import type { Server } from '../../upgrade/server.ts'
import type { SettingsSource } from '../settings-source.ts'
import { BinarySelector } from './binaries.ts'
import {
  awaitRollbackReplica,
  endOfWal,
  isLeaderLost,
  reloadDataIdentity,
  startPrimary,
  stayDown,
  stopServer,
  updateUpgradeRecord,
} from './in-place-steps.ts'
import { awaitReplay, beginLinkOffer, linkOwnFiles, noteReplicaUpgrade, startLinked } from './linking.ts'

interface Parts {
  readonly ha: Ha
  readonly settings: SettingsSource
  readonly server: Server
  /** The login with which PostgreSQL's programs reach this member's server. */
  readonly login: () => Login
  readonly connector: SqlConnector
  readonly log: Log
  /** Aborts when the agent ends. */
  readonly signal: AbortSignal
}

/** How long the leader waits for every replica to confirm that it has the new binaries and will not take over. */
const CONFIRMATION_LIMIT_MS = 30_000
const POLL_MS = 1000
/** The tags of the replica that keeps the old data for a rollback. The leader retains no WAL for it, and no reader is sent to it. */
const WAY_BACK_TAGS: Tags = { nostream: true, nofailover: true, noloadbalance: true }

/**
 * Does this member's duty in a major upgrade with pg_upgrade (an in-place upgrade). The upgrade record in the DCS has the phase, and `dutyOf` derives
 * the duty from it:
 * 1. In the phase `preparing`, the leader makes an empty cluster of the new version (`prepare`) in a work directory (`UpgradeFolder`).
 * 2. In `converting`, each replica confirms that it has the new binaries and will not take over (`promise`). The leader then stops its server, moves
 * its data into the work directory and runs pg_upgrade (`convert`). Up to here the upgrade can be called off.
 * 3. In `starting`, the leader moves the new data into place (`settle files`), and starts as the primary again (`lead`).
 * 4. In `upgraded`, one replica can keep the old data for a rollback (the way back). The others link their files into the new
 * cluster, or else delete them and copy the leader (`link or copy`). The way back does that in `finished`.
 *
 * The duty `serve` means that there is nothing to do. A `Generation` is the old or the new version with its system identifier (`system`). The one *in
 * force* is the new one from `starting` on, and the old one before that and in a rollback.
 *
 * Except for the preparation, the work runs as the long action, so meanwhile the cycle renews the lock and the member key, and neither starts nor
 * promotes the server.
 */
export class InPlaceUpgrade {
  readonly #parts: Parts
  readonly #binaries: BinarySelector
  readonly #meter: ProgressMeter
  #view: ClusterView | null = null
  #isPreparing = false
  /** The empty cluster that `#prepare` has made, with its system identifier and the time at which it was ready. */
  #prepared: (PreparedUpgrade & { readonly system: string | null; readonly at: Instant }) | null = null
  /** This run of the agent has stopped the primary for pg_upgrade. */
  #hasStoppedPrimary = false
  #isWayBack = false
  /**
   * The last check found neither an upgrade record nor an upgrade's work directory. The check is then not repeated until a record appears, because it
   * reads the disk, and a hung disk would block the agent.
   */
  #hasNoUpgrade = false
  /** The system identifier of the data from which this run of the agent has removed the list of links. */
  #offerWithdrawnFor: string | null = null

  constructor(parts: Parts) {
    this.#parts = parts
    this.#binaries = new BinarySelector(parts.settings, parts.log)
    this.#meter = new ProgressMeter(parts.ha.clock)
  }

  get running(): RunningWork | null {
    const progress = this.#meter.current
    return progress && { operation: 'in-place upgrade', ...progress }
  }

  /** A counter that grows with each step of an upgrade. Routers accept a new system identifier of this cluster only if the counter has grown. */
  get epoch(): number {
    return inPlaceRecordOf(this.#parts.ha.memory.store.dynamicConfig)?.step ?? 0
  }

  /** The tags that are published in addition to the configured ones. */
  get tags(): Tags {
    return this.#isWayBack ? WAY_BACK_TAGS : {}
  }

  /** Must be called before the agent first inspects its server. */
  async start(view: ClusterView): Promise<void> {
    this.#view = view
    await this.#selectBinaries(this.#recordOf(view))
  }

  /** Begins this member's duty in the upgrade, if it has one now. Call it between cycles. */
  async beginDueStep(): Promise<void> {
    const { actions, memory } = this.#parts.ha
    this.#view = memory.store.view ?? this.#view
    if (!this.#view || this.#isPreparing || actions.running?.kind === 'upgrade') return
    const record = this.#recordOf(this.#view)
    if (record === null && this.#hasNoUpgrade) return
    const { kind } = await this.#duty(this.#view)
    this.#hasNoUpgrade = record === null && kind === 'serve'
    if (kind === 'serve') return this.#withdrawSpentOffer(this.#view, record)
    if (kind === 'prepare' && record) return void this.#prepare(record)
    // A running copy or restart may finish as long as the upgrade can be called off, or has been. In any later phase it is cancelled.
    if (record && record.phase !== 'called off' && !canBeCalledOff(record)) await actions.cancel()
    actions.begin(longAction('upgrade'), (signal) => this.#runDuties(signal))
  }

  /** Removes the list of links and its pack once no replica needs them and every member runs. */
  async #withdrawSpentOffer({ members }: ClusterView, record: InPlaceRecord | null): Promise<void> {
    if (!record || !isListSpent(record) || this.#offerWithdrawnFor === record.new.system) return
    if (members.some(({ data }) => data.state !== 'running')) return
    this.#offerWithdrawnFor = record.new.system
    await withdrawOffer(this.#dataDir).catch((error: unknown) => this.#parts.log.warning(errorText(error)))
  }

  /** Returns the reasons why this member could not store and run a copy of the upgraded partner site while it keeps its present data. */
  async obstaclesToRejoin({ bytes, ...version }: PartnerCopy, signal: AbortSignal): Promise<readonly string[]> {
    const hasData = (await peekSystemIdentifier(this.#dataDir)) !== null
    const found = [
      await this.#checkInstallation({ ...version, system: null }, signal).then(() => null, errorText),
      hasData ? await whyOldDataCannotStay(this.#dataDir, bytes, signal).catch(errorText) : null,
      signal.aborted ? 'the check has not ended in time' : null,
    ]
    return found.filter((text) => text !== null)
  }

  /**
   * Throws unless this host has the programs and preloaded libraries to start data of that version, for which the member is about to give up its
   * own data. Its server need not be running.
   */
  async #checkInstallation(generation: Generation, signal: AbortSignal): Promise<void> {
    const target = await this.#binaries.find(generation, signal)
    const lacked = await missingPreloadLibraries(this.#parts.server, target).catch(() => [])
    if (lacked.length > 0)
      throw new Error(`its PostgreSQL ${target.major} lacks preloaded libraries: ${lacked.join(', ')}`)
  }

  /** Returns the upgrade record. A DCS that was wiped has no configuration, so the agent's own copy is used then. */
  #recordOf({ config }: ClusterView): InPlaceRecord | null {
    return inPlaceRecordOf(config?.valid ? config.document : this.#parts.ha.memory.store.dynamicConfig)
  }

  get #dataDir(): string {
    return this.#parts.settings.config.postgresql.dataDir
  }

  async #duty(view: ClusterView): Promise<Duty> {
    const { name, memory, problems, wake } = this.#parts.ha
    const record = this.#recordOf(view)
    const leader = leaderMember(view)?.data
    const duty = dutyOf({
      name,
      record,
      lockOwner: lockOwner(view),
      leaderRuns: leader?.state === 'running' && leader.role === 'primary',
      isPaused: memory.settings.paused,
      clusterSystem: view.initialize,
      ownSystem: await this.#selectBinaries(record),
      isPrepared: this.#prepared !== null && this.#prepared.system === record?.new.system,
      hasWorkFolder: new UpgradeFolder(this.#dataDir).isThere,
      // In a site that rejoins its partner, a member is listed once it has set its old data aside. Outside a rejoin there is no list.
      isRejoining: rejoinedMembers(view.config?.document ?? {})?.includes(name) === false,
    })
    this.#isWayBack = duty.kind === 'keep the way back'
    if (problems.report('way_back', this.#isWayBack ? { major: String(record?.old.major) } : null)) wake()
    if (duty.kind === 'serve') problems.report('upgrade_stuck', null)
    return duty
  }

  /**
   * Chooses the binaries that fit the data, or those of the version in force if there are no data. Returns the system identifier of the data, or
   * `null` if there are none or there is no upgrade record.
   */
  async #selectBinaries(record: InPlaceRecord | null): Promise<string | null> {
    const own = record && (await peekSystemIdentifier(this.#dataDir))
    const fitting =
      record &&
      (own === null ? generationInForce(record) : [record.old, record.new].find(({ system }) => system === own))
    await this.#binaries.use(fitting ?? null, this.#parts.signal)
    return own
  }

  /** The long action: reads the DCS and does the duty that follows from it, again and again, until none is left for it. */
  async #runDuties(signal: AbortSignal): Promise<void> {
    const { ha, log } = this.#parts
    let last: Duty['kind'] | null = null
    while (!signal.aborted) {
      const c = await freshCycle(ha, signal)
      const duty: Duty = c ? await this.#duty(c.view) : { kind: 'wait' }
      if (duty.kind === 'serve' || duty.kind === 'prepare') return
      const isNew = duty.kind !== last
      last = duty.kind
      if (isNew) log.info(`Upgrade in place: ${duty.kind}`)
      const problem = c && (await this.#runDuty(c, duty).then(() => null, errorText))
      if (ha.problems.report('upgrade_stuck', problem ? { error: problem } : null))
        log.error(`Upgrade in place: ${problem}`)
      // The loop waits for news only if neither the duty nor the upgrade record has changed.
      const isUnchanged = !isNew && ha.memory.store.view?.config?.version === c?.view.config?.version
      if (isUnchanged) await awaitDcsEvent(ha, POLL_MS, signal, ['config', 'leader', 'members'])
    }
  }

  async #runDuty(c: Cycle, duty: Duty): Promise<unknown> {
    const record = this.#recordOf(c.view)
    if (duty.kind === 'settle files') return this.#cleanUpWorkDirectory(c, record)
    if (!record) return
    switch (duty.kind) {
      case 'serve':
      case 'prepare':
      case 'wait':
        return
      case 'abort':
        return updateUpgradeRecord(c, record, { phase: 'called off', reason: duty.reason })
      case 'promise':
        return this.#runPhase(record, c.signal, async () => {
          await this.#checkInstallation(record.new, c.signal)
          return ({ ready }) => ({ ready: [...new Set([...ready, c.name])] })
        })
      case 'convert':
        return this.#convert(c, record)
      case 'lead':
        return this.#lead(c, record)
      case 'stay down':
      case 'keep the way back':
        return this.#stayDown(c, record)
      case 'link or copy':
        return this.#linkOrCopy(c, record)
      case 'delete data':
        return this.#deleteData(c)
      case 'put data aside':
        await stayDown(c)
        await moveDataDirectoryAside(this.#dataDir, c.log, `.before-back-${record.step}`)
        return reloadDataIdentity(c)
    }
  }

  async #stayDown(c: Cycle, record: InPlaceRecord): Promise<void> {
    if (record.links !== undefined && generationInForce(record) === record.new) await awaitReplay(c)
    await stayDown(c)
  }

  /** The data are deleted only if the leader can deliver a new copy now. */
  async #deleteData(c: Cycle, beforeDeleting?: () => Promise<void>): Promise<void> {
    await stayDown(c)
    if ((await isLeaderLost(c)) || c.signal.aborted) return
    await beforeDeleting?.()
    await c.dataDirectory.remove()
    await reloadDataIdentity(c)
  }

  async #linkOrCopy(c: Cycle, record: InPlaceRecord): Promise<void> {
    const { settings, connector, log } = this.#parts
    await this.#stayDown(c, record)
    if (await isLeaderLost(c)) return
    this.#meter.report('linking the data files')
    const whyNotLinked = await linkOwnFiles(c, record, { config: settings.config, connector }).then(
      () => null,
      errorText,
    )
    this.#meter.end()
    await this.#cleanUpWorkDirectory(c, record)
    const obstacle = whyNotLinked ?? (await startLinked(c))
    if (c.signal.aborted) return
    if (obstacle === null) return log.info('Upgrade in place: this member has linked its own files')
    log.warning(`Upgrade in place: this member needs a whole copy, because ${obstacle}`)
    await this.#deleteData(c, () => noteReplicaUpgrade(c, 'copied', obstacle))
  }

  /**
   * Does the work of an upgrade phase, and writes its result into the upgrade record if the phase has not changed meanwhile. Work that fails calls
   * the upgrade off. `work` returns a function, which computes the changes from the record as it is at the time of the write.
   */
  async #runPhase(
    begun: InPlaceRecord,
    signal: AbortSignal,
    work: () => Promise<(now: InPlaceRecord) => Partial<InPlaceRecord>>,
  ): Promise<void> {
    const { ha, log } = this.#parts
    const change = await work().catch((error: unknown) => {
      log.error(`The in-place upgrade is aborted: ${errorText(error)}`)
      return () => ({ phase: 'called off', reason: `${ha.name}: ${errorText(error)}` }) as const
    })
    this.#meter.end()
    while (!signal.aborted) {
      const c = await freshCycle(ha, signal)
      if (c) {
        const now = this.#recordOf(c.view)
        if (now?.phase !== begun.phase || JSON.stringify(now.new) !== JSON.stringify(begun.new)) return
        if (await updateUpgradeRecord(c, now, change(now))) return void (await freshCycle(ha, signal))
      }
      await awaitDcsEvent(ha, POLL_MS, signal, ['config'])
    }
  }

  /**
   * Runs beside the cycle, which goes on managing the primary. So a failed check causes no downtime. If `pg_upgrade --check` cannot log in as the
   * superuser, that is only logged as a warning.
   */
  async #prepare(record: InPlaceRecord): Promise<void> {
    const { ha, server, log, signal } = this.#parts
    this.#isPreparing = true
    await this.#runPhase(record, signal, async () => {
      if ((await peekSystemIdentifier(this.#dataDir)) !== record.old.system)
        throw new Error('it has other data than the record names')
      const old = await this.#binaries.find(record.old, signal)
      const target = await this.#binaries.find(record.new, signal)
      const place = new UpgradeFolder(this.#dataDir)
      // This clears up the work directory of an earlier attempt, if there is one. With `null`, that attempt's new cluster is discarded.
      await place.moveDataBack(null, ha.clock, signal)
      await place.make()
      this.#meter.report('initdb and checks')
      const { dataDir, parameters } = this.#parts.settings.config.postgresql
      const logDir = logFolderOf(resolve(dataDir))
      const prepared = await prepareNewCluster(server, dataDir, { place, old, target, logDir }, signal)
      const login = this.#parts.login()
      // `record.unchecked`: the upgrade was begun without `upgrade check`, so the trial restore of the schema is made here, with this login.
      const whyNoSchemaTrial = await checkCluster(
        server,
        prepared,
        { login: record.unchecked ? login : null, parameters },
        signal,
      )
      if (whyNoSchemaTrial !== null)
        log.warning(`Upgrade in place: the schema restore was not tested: ${whyNoSchemaTrial}`)
      const whyNoLogin = await checkAgainstRunningServer(prepared, { ...login, dataDir }, signal)
      if (whyNoLogin !== null) log.warning(`Upgrade in place: pg_upgrade --check cannot log in: ${whyNoLogin}`)
      const system = await peekSystemIdentifier(place.newData)
      this.#prepared = { ...prepared, system, at: ha.clock.now() }
      return () => ({ phase: 'converting', old: { ...record.old, binDir: old.binDir }, new: { ...record.new, system } })
    })
    this.#isPreparing = false
    ha.wake()
  }

  /**
   * Stops the primary and runs pg_upgrade, once every other member has confirmed that it is `ready`. Until then it does nothing, and after
   * `CONFIRMATION_LIMIT_MS` it calls the upgrade off. `record.kept` is the replica that keeps the old data.
   */
  async #convert(c: Cycle, record: InPlaceRecord): Promise<void> {
    const prepared = this.#prepared
    const unconfirmed = c.view.members
      .map(({ name }) => name)
      .filter((name) => ![c.name, ...record.ready].includes(name))
    if (!prepared || (unconfirmed.length > 0 && elapsedMs(prepared.at, c.clock.now()) < CONFIRMATION_LIMIT_MS)) return
    this.#prepared = null
    await this.#runPhase(record, c.signal, async () => {
      if (unconfirmed.length > 0) throw new Error(`these members are busy or do not answer: ${unconfirmed.join(', ')}`)
      if (c.postgres.role !== 'primary' || !c.postgres.isAlive()) throw new Error('its primary does not run')
      await checkSlots(this.#parts.server)
      this.#meter.report('stopping PostgreSQL')
      await stopServer(c)
      this.#hasStoppedPrimary = true
      // This is the role of a member without data, and the data are about to leave the data directory.
      c.postgres.setRole('uninitialized')
      if (record.kept !== null) await awaitRollbackReplica(c, record.kept)
      const end = await endOfWal(c)
      const offerLinks = await beginLinkOffer(c, this.#dataDir)
      await new UpgradeFolder(this.#dataDir).moveDataIn()
      this.#meter.report('pg_upgrade')
      const problem = await this.#whileConverting(c.signal, (signal) =>
        convertInPlace(prepared, signal, { clock: c.clock, onProgress: this.#meter.report }),
      )
      if (problem !== null) throw new Error(problem)
      this.#meter.report('packing the catalogs for the replicas')
      const offer = await this.#whileConverting(c.signal, offerLinks)
      return () =>
        isLeader(c)
          ? { phase: 'starting', ...end, ...offer }
          : { phase: 'called off', reason: `${c.name} has lost the lock` }
    })
  }

  /** Runs `work`, and aborts it as soon as the upgrade leaves the phase `converting`, as when it is called off. Clients are waiting meanwhile. */
  async #whileConverting<T>(parent: AbortSignal, work: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const { clock, memory } = this.#parts.ha
    const ending = new AbortController()
    const signal = AbortSignal.any([parent, ending.signal])
    const isOver = (): boolean => inPlaceRecordOf(memory.store.dynamicConfig)?.phase !== 'converting'
    const watch = (): Promise<void> => pollUntil(clock, { everyMs: POLL_MS, signal }, isOver).then(() => ending.abort())
    const [result] = await Promise.all([work(signal).finally(() => ending.abort()), watch()])
    return result
  }

  /**
   * Clears up the upgrade's work directory, so that the data directory has the data of the version in force. If the upgrade was called off,
   * the primary that was stopped for it starts again.
   */
  async #cleanUpWorkDirectory(c: Cycle, record: InPlaceRecord | null): Promise<void> {
    const isIrreversible = record !== null && record.phase !== 'called off' && !canBeCalledOff(record)
    await new UpgradeFolder(this.#dataDir).moveDataBack(isIrreversible ? record.new.system : null, c.clock, c.signal)
    if (c.postgres.isAlive()) return
    await this.#selectBinaries(record)
    await reloadDataIdentity(c)
    // The member has data again, and no server runs on them.
    c.postgres.setRole('demoted')
    const restartsOldPrimary = this.#hasStoppedPrimary && !isIrreversible
    this.#hasStoppedPrimary = false
    if (restartsOldPrimary) await startPrimary(c)
  }

  /** Takes the lock after the conversion or in a rollback, and resets the DCS keys that describe the other version. */
  async #lead(c: Cycle, record: InPlaceRecord): Promise<void> {
    const { system } = generationInForce(record)
    if (system === null || !(await takeLockForUpgrade(c, system))) return
    await reloadDataIdentity(c)
    // The conversion may have doubled `max_locks_per_transaction` in the DCS, and the agent's loop may not have applied that change yet.
    this.#parts.settings.changeDynamic(c.memory.store.dynamicConfig)
    // In a rollback, the usual cycle starts this replica, which has kept the old data, and promotes it.
    if (record.phase === 'returning') await updateUpgradeRecord(c, record, { phase: 'returned' })
    else if (await updateUpgradeRecord(c, record, { phase: 'upgraded' })) await startPrimary(c)
  }
}
