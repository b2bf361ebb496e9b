/*
 * The top level of `matriarch`, the agent beside one PostgreSQL server. The constructor connects the HA cycle (`#ha`) and the background tasks to the
 * adapters from assemble.ts. `run` then takes these steps:
 * 1. It locks the data directory, connects to the DCS, and makes sure that no other agent uses this member's name.
 * 2. It applies the dynamic configuration, adopts a server that already runs, and starts the REST API.
 * 3. It runs HA cycles until it is told to end. A reload is carried out before a cycle, and the background tasks (`#jobs`) start after it.
 * 4. It shuts down (`#finish`).
 */

import type { RestServer } from '../api/server/rest-server.ts'
import type { BackupScheduler } from '../backup/keeper.ts'
import type { TaskName } from '../cluster/background-tasks.ts'
import { roleClass } from '../cluster/instance.ts'
import { isNostream, publishedTags } from '../cluster/keys/tags.ts'
import type { ClusterView } from '../cluster/keys/view.ts'
import { closesSite } from '../cluster/reports/member-problem.ts'
import { standbyStall } from '../cluster/reports/progress.ts'
import { isStandbySite } from '../cluster/site-promotion.ts'
import type { JsonObject } from '../cluster/text/json.ts'
import { elapsedMs } from '../cluster/time.ts'
import { VERSION } from '../cluster/version.ts'
import { saveCache } from '../config/cache.ts'
import { WalHistory } from '../diagnostics/status/views/wal-history.ts'
import { createHa } from '../ha/create.ts'
import { shutdown, successorsMayAsk } from '../ha/demotion/shutdown.ts'
import { letClientsWaitForShutdown } from '../ha/demotion/waiting-clients.ts'
import { FastFailover } from '../ha/fast-failover/fast-failover.ts'
import { isLeader } from '../ha/lease/lease.ts'
import { Loop } from '../ha/loop.ts'
import { unlessDiskHangs } from '../ha/progress/disk-wait.ts'
import { isDiskStalled, progressVerdict } from '../ha/progress/watch.ts'
import type { Ha, Identity } from '../ha/world.ts'
import { pollUntil, withBudget } from '../ports/clock.ts'
import type { AgentControl } from '../ports/control.ts'
import { type Job, type RunTask, Scheduler } from '../ports/scheduler.ts'
import type { AgentHooks } from '../postgres/context.ts'
import { lockDataDirectory } from '../postgres/data-lock.ts'
import type { WalSample } from '../postgres/wal-space/keeper.ts'
import type { UpgradeKeeper } from '../upgrade/moving/keeper.ts'
import { ActivityWatch } from './activity.ts'
import { createControl, knownMembers } from './control.ts'
import { connUrl, serverAddress } from './identity.ts'
import { createInsight } from './insight.ts'
import { withLastLeaderNotes } from './last-leader-notes.ts'
import { withOwnRehearsal } from './member-peers.ts'
import { awaitOwnName, memberKeyExpiryMs } from './name-check.ts'
import { SharedStatusQuery } from './observer.ts'
import type { AgentParts } from './parts.ts'
import { networkTools } from './routing/network-tools.ts'
import { isGoodForReaders, isNearPrimary } from './routing/readers.ts'
import { Routing, type RoutingFacts } from './routing/routing.ts'
import { VirtualAddress } from './routing/virtual-address.ts'
import { type OwnPlace, ScopeCheck } from './scope-check.ts'
import { StoreProbe } from './store-probe.ts'
import { StoreServers } from './store-servers.ts'
import { BackendCrashes } from './tasks/backend-crashes.ts'
import { backupScheduler } from './tasks/backups.ts'
import { CertificateKeeper } from './tasks/certificates.ts'
import { Checkups } from './tasks/checkup.ts'
import { CommitWaits } from './tasks/commit-waits.ts'
import { DefaultReplication } from './tasks/default-replication.ts'
import { Disks } from './tasks/disks.ts'
import { peerLeasePorts } from './tasks/fast-failover.ts'
import { type Formation, formationOf } from './tasks/formation.ts'
import { FormerPrimaries, primarySearch } from './tasks/former-primaries.ts'
import { lookupRepair } from './tasks/lookup-repair.ts'
import { LostMembers } from './tasks/lost-members.ts'
import { OtherSite } from './tasks/other-site.ts'
import { TornRecords } from './tasks/torn-record.ts'
import { walWatch } from './tasks/wal-watch.ts'
import { Warming, warmingFacts } from './tasks/warming.ts'
import { InPlaceUpgrade } from './upgrade/in-place.ts'
import { finishWithPartner, formerData } from './upgrade/partner.ts'
import { ownLogin, ownServer, upgradeKeeper } from './upgrade/side.ts'
import { withWaitingRestServer } from './waiting.ts'

/** Running REST requests get this long to finish when the agent ends. */
const API_GRACE_MS = 1000
/** The pause between two attempts to read a DCS that does not answer at startup. */
const FIRST_READ_PAUSE_MS = 5000

/** One running agent. */
export class Agent {
  readonly #parts: AgentParts
  readonly #ha: Ha
  readonly #storeServers: StoreServers
  readonly #fastFailover: FastFailover
  readonly #loop = new Loop()
  readonly #routing: Routing
  /** This member's work for Citus. It does nothing without a `citus` section. */
  readonly #formation: Formation
  readonly #disks: Disks
  readonly #lostMembers = new LostMembers()
  readonly #defaultReplication = new DefaultReplication({
    ha: () => this.#ha,
    config: () => this.#parts.settings.config,
    roundTrips: () => this.#parts.peers.roundTrips.byMember,
  })
  readonly #commitWaits = new CommitWaits()
  readonly #backendCrashes = new BackendCrashes()
  readonly #tornRecords = new TornRecords()
  readonly #formerPrimaries = new FormerPrimaries()
  readonly #history = new WalHistory()
  readonly #backups: BackupScheduler
  readonly #certificates: CertificateKeeper
  readonly #checkups: Checkups
  readonly #warming: Warming
  readonly #otherSite: OtherSite
  readonly #scopeCheck: ScopeCheck
  /** This cluster's part in an upgrade by logical replication. `#inPlace` is for an upgrade with pg_upgrade. */
  readonly #upgrade: UpgradeKeeper
  readonly #inPlace: InPlaceUpgrade
  readonly #tasks: Scheduler
  readonly #stopping = new AbortController()
  #api: RestServer | null = null
  #reloadAsked = false
  /** The lease guard may have killed PostgreSQL since the last check. It starts as true, because that can happen while no agent runs. */
  #guardEnded = true
  /** The agent has completed at least one cycle and kept running, so a later failure is not a failure to start. */
  #hasRun = false
  /** The dynamic configuration that was applied last. `#cachedDynamic` is the one that was last saved in the data directory. */
  #dynamicInForce: JsonObject
  #cachedDynamic: JsonObject | null = null
  /** The kind of role for which the configuration was last applied. Some settings depend on the role, so a change applies it again. */
  #roleClass: ReturnType<typeof roleClass> = null

  constructor(parts: AgentParts) {
    this.#parts = parts
    const { settings, clock, random, store, server, peers, fence, log, journal, problems } = parts
    const { config } = settings
    this.#dynamicInForce = config.dynamic
    const virtualAddress =
      config.virtualIp && new VirtualAddress(config.virtualIp, networkTools(random), { clock, log: log.log('network') })
    const facts = (): RoutingFacts => this.#routingFacts()
    // `store.owner` is the holder of the lock as last read. While the lock is free, no other member counts as leading.
    const isLedByAnother = (): boolean =>
      !isLeader(this.#ha) && (this.#ha.memory.store.owner ?? config.name) !== config.name
    this.#routing = new Routing({
      clock,
      random,
      ...server.ports,
      facts,
      isLedByAnother,
      virtualAddress,
      wake: this.#loop.wake,
    })
    server.ports.postgres.onEnded(this.#routing.onServerChange)
    this.#disks = new Disks(() => settings.config, problems)
    this.#formation = formationOf({
      config,
      clock,
      open: parts.openGroup,
      server,
      ask: peers.ask,
      log: log.log('citus'),
      ha: () => this.#ha,
    })
    // The ports of the HA cycle. `withOwnRehearsal` makes this member's own rehearsal without a REST call, and `withLastLeaderNotes` journals who led
    // while this agent was away.
    const world = {
      name: config.name,
      clock,
      random,
      dcs: store,
      ...server.ports,
      peers: withOwnRehearsal(peers, config.name, () => this.#checkups.rehearsal),
      fence,
      routers: this.#routing,
      coordinator: this.#formation.coordinator,
      log: log.log('ha'),
      journal: withLastLeaderNotes(journal.cycles, () => this.#ha.memory.store.view),
      problems,
      identity: () => this.#identity(),
      minimumTiming: settings.minimumTiming,
    }
    journal.cycles.record({ kind: 'did', what: 'start agent', detail: { version: VERSION } })
    const ha = createHa(world, config.dynamic, config.timing, this.#loop.wake)
    // Without a current view of the DCS, the last one that had a leader (`lastLeaderView`) names the members.
    const members = () => (ha.memory.store.view ?? ha.memory.store.lastLeaderView)?.members ?? []
    this.#storeServers = new StoreServers({ clock, voters: store.voters, members })
    this.#fastFailover = new FastFailover(ha, peerLeasePorts(parts, virtualAddress))
    this.#ha = this.#fastFailover.ha
    const runTask: RunTask = (name) => this.#tasks.run(name)
    this.#backups = backupScheduler({
      ha: this.#ha,
      config: () => settings.config,
      server,
      log: log.log('backup'),
      runTask,
    })
    this.#certificates = new CertificateKeeper({
      document: () => settings.config.document,
      server: server.ports,
      requestReload: this.requestReload,
      clock,
      problems,
      log: log.log('agent'),
    })
    this.#checkups = new Checkups({
      lockRefusal: parts.lockRefusal,
      ha: this.#ha,
      ask: peers.ask,
      roundTripMs: () => peers.roundTripMs(),
      config: () => settings.config,
      server,
      wake: this.#loop.wake,
      runTask,
      signal: this.#stopping.signal,
    })
    this.#warming = new Warming({
      facts: () => warmingFacts(this.#ha, settings.config),
      sql: server.ports.sql,
      log: log.log('agent'),
      ask: peers.ask,
      clock,
      signal: this.#stopping.signal,
    })
    this.#otherSite = new OtherSite(this.#ha, server.otherSite)
    // A reload does not move the agent to another cluster, so the scope is that of its start.
    const home = { name: config.name, scope: config.scope, namespace: config.namespace }
    const place = (): OwnPlace => ({
      ...home,
      dataDir: settings.config.postgresql.dataDir,
      apiUrl: this.#identity().apiUrl,
    })
    this.#scopeCheck = new ScopeCheck({ place, ask: peers.ask, clock, log: log.log('agent') })
    this.#inPlace = new InPlaceUpgrade({
      ha: this.#ha,
      settings,
      server: ownServer({ ha: this.#ha, server }),
      login: () => ownLogin(server),
      connector: server.ports.sql.connector,
      log: log.log('upgrade'),
      signal: this.#stopping.signal,
    })
    this.#upgrade = upgradeKeeper({
      ha: this.#ha,
      config: () => settings.config,
      server,
      routers: this.#routing,
      userAgent: `Matriarch/${VERSION}`,
      log: log.log('upgrade'),
      onChange: this.#routing.onClusterChange,
    })
    this.#tasks = new Scheduler(this.#jobs(), { clock, log: log.log('agent'), problems, signal: this.#stopping.signal })
  }

  readonly serverHooks: AgentHooks = {
    serverChanged: () => this.#routing.onServerChange(),
    promotionCheck: {
      applies: () => this.#upgrade.hasOtherSide,
      passes: (signal) => this.#upgrade.allowsPromotion(signal),
    },
    prepareReplicaMethods: () => this.#tasks.run('backupStorage'),
    lastView: () => this.#ha.memory.store.view,
  }

  /** SIGHUP and POST /reload call this. */
  readonly requestReload = (): void => {
    this.#reloadAsked = true
    this.#parts.service.reloadAsked()
    this.#loop.wake()
  }

  /** Called when the lease guard has died or has killed PostgreSQL. */
  readonly guardEnded = (): void => {
    this.#guardEnded = true
    this.#loop.wake()
  }

  /** Starts the next cycle at once. */
  readonly wake = (): void => this.#loop.wake()

  /** SIGURG calls this when a package upgrade is about to kill this agent. */
  readonly expectReplacement = (): void => this.#fastFailover.expectReplacement()

  /** SIGTERM and SIGINT call this. */
  readonly terminate = (): void => this.#stopping.abort()

  /** @returns the exit code */
  async run(): Promise<number> {
    const { settings, clock, log, service, server } = this.#parts
    const { signal } = this.#stopping
    void service.reportReadyAfterGrace()
    if (!(await lockDataDirectory(settings.config.postgresql.dataDir, clock, log.log('agent'), signal))) return 0
    const started = await withWaitingRestServer(this.#parts, this.#parts.store.start(signal))
    if (started.kind === 'stopped') return 0
    if (started.kind === 'fatal') {
      log.log('agent').critical(started.text)
      return 1
    }
    // `undo` takes back what the start of the DCS adapter has itself changed in the DCS.
    const undoStartAndFail = async (): Promise<1> => {
      await this.#logIfFails(started.undo?.())
      return 1
    }
    const { name, scope } = settings.config
    const nameCheck = await awaitOwnName({
      name,
      own: this.#ha.identity(),
      expiryMs: (found) => memberKeyExpiryMs(found, settings.config),
      load: async () => {
        const found = await withWaitingRestServer(this.#parts, this.#firstView())
        this.#formerPrimaries.recordView(found, clock.now())
        return found
      },
      peers: this.#parts.peers,
      clock,
      log: log.log('agent'),
      signal,
    })
    if (nameCheck.kind === 'stopped') return 0
    const refuse = (text: string): Promise<1> => {
      log.log('agent').critical(text)
      return undoStartAndFail()
    }
    if (nameCheck.kind === 'taken') return refuse(nameCheck.text)
    const { view } = nameCheck
    const stored = view.config?.valid && Object.keys(view.config.document).length > 0 ? view.config.document : null
    const wrongScope = await this.#scopeCheck.objection(view, isStandbySite(stored ?? settings.config.dynamic), signal)
    // A question that was broken off has shown nothing.
    if (signal.aborted) return 0
    if (wrongScope !== null) return refuse(wrongScope)
    await this.#fastFailover.start()
    await this.#inPlace.start(view)
    if (stored) await this.#logIfFails(this.#useDynamic(stored))
    await this.#certificates.load(() => server.adopt(signal))
    const postmaster = (): number | null => server.ports.postgres.current()?.pid ?? null
    // `control` is all that the REST server may ask of the agent. Its part `insight` has the facts for `status`, `doctor` and the dashboard.
    const control = createControl({
      ha: this.#ha,
      loop: this.#loop,
      observer: new SharedStatusQuery(server.ports.sql, clock),
      scope,
      version: VERSION,
      configuredTags: () => publishedTags(settings.config.tags),
      isClosed: () => this.#isClosedByUpgrade(),
      cloneProgress: () => server.ports.copies.progress,
      divergedWal: () => server.ports.recovery.divergedWal.saved.reports,
      logQueue: () => ({ size: log.queueSize(), lost: log.recordsLost() }),
      cycles: this.#parts.journal.cycles.totals,
      routing: this.#routing,
      insight: {
        ...createInsight(this.#ha, {
          dataDir: () => settings.config.postgresql.dataDir,
          disks: this.#disks,
          lost: this.#lostMembers,
          raftGroup: () => this.#parts.store.raftGroup?.() ?? null,
          history: this.#history,
          work: () =>
            [server.ports.copies.running, this.#backups.running, this.#inPlace.running].filter((one) => one !== null),
          probe: new StoreProbe({ clock, log: log.log('api'), open: this.#parts.openQuietClient, signal }),
          postmaster,
          activity: new ActivityWatch({
            clock,
            dataDir: () => settings.config.postgresql.dataDir,
            postmaster,
            sessions: (signal) => server.ports.sql.sessions(signal),
          }),
          ask: this.#parts.peers.ask,
        }),
        storeServers: () => this.#storeServers.ask(),
        checkup: () => this.#checkups.checkup(),
        unreachedPorts: () => this.#checkups.peerPorts.unreached(),
        rehearsal: this.#checkups.rehearsal,
        routers: () => this.#routing.present,
        otherSite: this.#otherSite.report,
        roundTripMs: () => this.#parts.peers.roundTripMs(),
        roundTrips: () => this.#parts.peers.roundTrips.byMember,
        isAgentStopping: () => signal.aborted,
        isCheckupPending: () => this.#checkups.isPending,
        strayPrimaries: (budget) => this.#formerPrimaries.find(primarySearch(this.#ha, this.#parts.peers.ask), budget),
      },
      backups: this.#backups,
      certificates: this.#certificates,
      warming: this.#warming,
      coordinator: this.#formation.api,
      relatedMembers: async (budget) => [
        ...(await this.#formation.members(budget)),
        ...Object.values(this.#upgrade.routed?.members ?? {}),
      ],
      receivePeerLease: (request) => this.#fastFailover.receive(request),
      followUpgrade: (budget) => this.#upgrade.applyRecord(budget.signal),
      obstaclesToRejoin: (copy, limit) => this.#inPlace.obstaclesToRejoin(copy, limit),
      journal: (sinceMs) => this.#parts.journal.cycles.records(sinceMs),
      setSuperuserPassword: (limit) => server.ports.bootstrap.setSuperuserPassword(limit),
      requestReload: this.requestReload,
      terminate: this.terminate,
    })
    const api = this.#parts.serve(control)
    const listening = await api.start()
    if (listening.kind === 'failed') {
      log.log('api').error(listening.reason)
      return undoStartAndFail()
    }
    this.#api = api
    service.reportReady()
    const exit = await this.#loop.run(
      this.#ha,
      { beforeCycle: () => this.#beforeCycle(), afterCycle: () => this.#afterCycle() },
      signal,
    )
    // An agent that fails in its first cycle has failed to start.
    if (exit !== 0 && !this.#hasRun) await undoStartAndFail()
    return this.#finish(exit, control)
  }

  async #finish(exit: number, control: AgentControl): Promise<number> {
    const { service, store, server, journal } = this.#parts
    service.reportStopping()
    this.#backups.end()
    await this.#logIfFails(this.#fastFailover.end())
    // The REST server ends before PostgreSQL does, so that load balancers notice. Routers get their instructions from the REST server, so they are
    // asked to hold their clients before it ends.
    await this.#logIfFails(letClientsWaitForShutdown(this.#ha, new AbortController().signal))
    await this.#logIfFails(this.#api?.stop(API_GRACE_MS))
    // Some successors take over only once this member says that its server has stopped, so it keeps answering status requests meanwhile.
    const statusServer = successorsMayAsk(this.#ha) ? this.#parts.serve(control) : null
    await this.#logIfFails(statusServer?.startForStatusOnly())
    await this.#logIfFails(shutdown(this.#ha, new AbortController().signal))
    await this.#logIfFails(statusServer?.stop(0))
    await this.#logIfFails(this.#parts.leaveGuard())
    await this.#logIfFails(journal.close())
    await this.#logIfFails(this.#formation.end())
    server.close()
    await store.close()
    return exit
  }

  /** Logs the failure of a step, so that the steps after it still run. */
  async #logIfFails(step: Promise<unknown> | undefined): Promise<void> {
    try {
      await step
    } catch (error) {
      this.#parts.log.log('agent').error('Unexpected exception', error)
    }
  }

  /** Reads the cluster from the DCS, and retries until that succeeds. Returns `null` if the agent is told to end first. */
  async #firstView(): Promise<ClusterView | null> {
    const { store, clock, log, settings } = this.#parts
    const { signal } = this.#stopping
    if (signal.aborted) return null
    return pollUntil(clock, { everyMs: FIRST_READ_PAUSE_MS, signal }, async () => {
      const limitMs = settings.config.timing.retryTimeout * 1000
      const outcome = await withBudget(clock, limitMs, signal, (budget) => store.load(budget))
      if (outcome.kind === 'done') return outcome.value
      log.log('agent').warning('The first read of the DCS failed; the agent tries again')
      return null
    })
  }

  async #beforeCycle(): Promise<void> {
    await this.#fastFailover.beforeCycle()
    // Despite its name, this may run at any time between cycles. It begins an upgrade step that is due, before the cycle can begin other work.
    await this.#inPlace.afterCycle()
    if (this.#guardEnded) await this.#journalGuardKill()
    if (this.#reloadAsked) await this.#unlessDiskStalled(() => this.#reload())
  }

  /** Runs a step that writes into the data directory. While the disk hangs, the step is left to a later cycle. */
  async #unlessDiskStalled(step: () => Promise<void>): Promise<void> {
    const { memory, actions } = this.#ha
    if (isDiskStalled(memory) || actions.running?.kind === 'wait-for-disk') return
    await unlessDiskHangs({ ...this.#ha, signal: this.#stopping.signal }, step)
  }

  async #reload(): Promise<void> {
    this.#reloadAsked = false
    const { settings, service, log } = this.#parts
    service.reportReloading()
    try {
      const changed = await settings.reloadLocal()
      await this.#certificates.load(() => this.#applyConfiguration({ local: changed, sighup: true }))
      this.#checkups.rehearsal.reloaded()
    } catch (error) {
      log
        .log('agent')
        .error(
          `The reload of ${this.#parts.configPath ?? 'the configuration'} did not finish, so some changes may not be in force`,
          error,
        )
    }
    service.reportReloaded()
  }

  /** Journals a kill by the lease guard. Before the first cycle, this also finds a kill that happened after the previous agent ended. */
  async #journalGuardKill(): Promise<void> {
    const { unreportedGuardKill, journal, log } = this.#parts
    this.#guardEnded = false
    const strike = await unreportedGuardKill()
    if (!strike) return
    const { atMs, pid } = strike
    const at = new Date(atMs).toISOString()
    log.log('fence').warning(`The lease guard has killed PostgreSQL (pid ${pid}) at ${at}: the lease was not renewed`)
    journal.cycles.record({ kind: 'saw', what: 'lease guard struck', detail: { at: atMs, pid } })
  }

  #afterCycle(): Promise<void> {
    this.#hasRun = true
    return this.#tasks.afterCycle()
  }

  /** Returns the function that each background task runs. The table `TASKS` has their schedules. */
  #jobs(): Record<TaskName, Job> {
    const { clock, settings, server } = this.#parts
    const { walKeeper, recovery, copies, sql } = server.ports
    const ha = this.#ha
    let walSample: WalSample | null = null
    const onSample = (sample: WalSample | null): void => {
      walSample = sample
      void this.#tasks.run('disks')
    }
    const watch = walWatch(
      ha,
      { wake: this.#loop.wake, onSample, signal: this.#stopping.signal },
      () => this.#parts.store.raftGroup?.() ?? null,
    )
    return {
      fastFailover: { run: () => this.#fastFailover.afterCycle() },
      routing: { run: () => this.#routing.onClusterChange() },
      walSpace: { run: () => walKeeper.run(watch) },
      disks: { run: () => this.#disks.measure(clock.now(), walSample) },
      divergedWalExpiry: { run: () => recovery.divergedWal.saved.refresh() },
      oldDataDeletion: {
        run: () => copies.replacement.afterCycle(sql.lastObserved, !isNostream(ha.identity().tags), formerData(ha)),
      },
      commitWaits: { run: (signal) => this.#commitWaits.journalIfChanged(ha, sql.lastObserved, signal) },
      backendCrashes: { run: () => ({ problem: this.#backendCrashes.sample(ha, sql.lastObserved) }) },
      tornRecords: {
        run: (signal) => {
          const members = isLeader(ha) ? (ha.memory.store.view?.members ?? []) : []
          return this.#tornRecords.switchWalIfNeeded(sql, { members, seen: sql.lastObserved, log: ha.log }, signal)
        },
      },
      backupStorage: {
        key: () => JSON.stringify(settings.config.dynamic['backup'] ?? null),
        run: () => this.#backups.storage?.run(),
      },
      backups: this.#backups.job,
      certificates: this.#certificates.job,
      rehearsal: { run: () => this.#checkups.rehearsal.runDue() },
      peerPorts: { run: () => this.#checkups.peerPorts.check() },
      checkup: this.#checkups.serverJob,
      accessFiles: this.#checkups.accessFilesJob,
      warming: this.#warming.job,
      // On the leader of a Citus coordinator, `notice` starts a reconciliation of `pg_dist_node` with the DCS.
      citusNodes: { run: () => this.#formation.notice() },
      logicalUpgrade: {
        run: () => {
          this.#upgrade.afterCycle()
          return { problem: this.#upgrade.problem }
        },
      },
      routers: { run: () => ({ problem: this.#routing.watchRouters() }) },
      lookupRepair: lookupRepair(ha, sql, this.#parts.peers.ask),
      lostMembers: { run: () => this.#lostMembers.note(ha.memory.store.view, clock.now()) },
      formerPrimaries: { run: () => this.#formerPrimaries.recordView(ha.memory.store.view, clock.now()) },
      walHistory: { run: () => this.#recordWalHistory() },
      otherSite: this.#otherSite.job,
      roundTrips: this.#parts.peers.roundTrips.job(
        () =>
          (ha.memory.store.view ?? ha.memory.store.lastLeaderView)?.members.filter(({ name }) => name !== ha.name) ??
          [],
      ),
      defaultReplication: { run: (signal) => this.#defaultReplication.run(signal) },
      configuration: { run: () => this.#unlessDiskStalled(() => this.#applyDynamicChanges()) },
      partnerUpgrade: {
        run: (signal) =>
          finishWithPartner(
            ha,
            { config: () => this.#parts.settings.config, connector: sql.connector, clock: ha.clock },
            signal,
          ),
      },
      inPlaceUpgrade: { run: () => this.#inPlace.afterCycle() },
    }
  }

  #recordWalHistory(): void {
    const { name, memory, clock } = this.#ha
    const seen = this.#parts.server.ports.sql.lastObserved
    if (!seen) return
    const wallMs = clock.wallMs() - elapsedMs(seen.at, clock.now())
    const members = memory.store.view?.members ?? []
    this.#history.addObservation(seen, { name, members, loopWaitMs: memory.settings.loopWaitMs, wallMs })
  }

  async #applyDynamicChanges(): Promise<void> {
    const { memory } = this.#ha
    if (memory.store.dynamicConfig !== this.#dynamicInForce) await this.#useDynamic(memory.store.dynamicConfig)
    else if (roleClass(this.#parts.server.ports.postgres.role) !== this.#roleClass)
      await this.#applyConfiguration({ local: false, sighup: false })
    await this.#saveDynamic()
    const [{ view }, server] = [memory.store, this.#parts.server.ports.postgres.current()]
    // The cycle does not wait for this write, because the disk may hang.
    if (server && view?.initialize === memory.bootstrap.systemIdentifier)
      void this.#scopeCheck.remember(view, server.pid)
  }

  /** Makes this the dynamic configuration, and applies it if its content has changed. */
  async #useDynamic(document: JsonObject): Promise<void> {
    const before = this.#dynamicInForce
    this.#dynamicInForce = document
    if (JSON.stringify(document) === JSON.stringify(before) || !this.#parts.settings.changeDynamic(document)) return
    // If only the `upgrade` section has changed, the configuration is not applied again. That section holds no server settings, and applying would
    // delay an upgrade during which clients wait.
    if (JSON.stringify({ ...document, upgrade: null }) !== JSON.stringify({ ...before, upgrade: null }))
      await this.#applyConfiguration({ local: false, sighup: false })
  }

  /**
   * Applies the current configuration to the agent's parts and to PostgreSQL. Logging comes first, so that a broken `log` section ends the reload
   * before any other part has changed.
   * @param local the agent's own configuration file has changed
   * @param sighup the user has asked for a reload
   */
  async #applyConfiguration({ local, sighup }: { readonly local: boolean; readonly sighup: boolean }): Promise<void> {
    const { settings, log, server, store, reconnectPeers, reconfigureFence } = this.#parts
    const { config } = settings
    this.#roleClass = roleClass(server.ports.postgres.role)
    if (local) {
      const logging = await log.reconfigure(config.log)
      if (logging.kind === 'broken') throw new Error(`log: ${logging.reason}`)
      reconnectPeers(config)
    }
    if (local) await reconfigureFence()
    if (local || sighup) {
      const listening = await this.#api?.reload(config.restapi)
      if (listening?.kind === 'failed') log.log('api').error(listening.reason)
    }
    await server.ports.configuration.apply({ force: sighup }, this.#stopping.signal)
    if (local) for (const one of [store, this.#formation]) one.reload(config.store.section)
  }

  /** Saves the dynamic configuration in the data directory. The next agent uses that copy until it has read the DCS, or if the DCS has lost it. */
  async #saveDynamic(): Promise<void> {
    const { server, settings, log } = this.#parts
    const { role } = server.ports.postgres
    const document = settings.config.dynamic
    if (role === 'uninitialized' || document === this.#cachedDynamic || Object.keys(document).length === 0) return
    const problem = await saveCache(settings.config.postgresql.dataDir, document)
    if (problem === null) this.#cachedDynamic = document
    else log.log('agent').error(problem)
  }

  /** Whether this cluster must refuse clients, because it is one of the two clusters of a logical upgrade and the other one serves them now. */
  #isClosedByUpgrade(): boolean {
    return this.#upgrade.routed?.isOpen === false
  }

  /** What this member reports to the routers, the programs that direct clients to the primary. */
  #routingFacts(): RoutingFacts {
    const { settings, server } = this.#parts
    const { name, scope, postgresql } = settings.config
    const { memory } = this.#ha
    const upgrade = this.#upgrade.routed
    const isSiteClosed = this.#parts.problems.list.some(closesSite)
    return {
      scope: upgrade?.scope ?? scope,
      // This `epoch` is unrelated to the peer lease. It grows with the steps of a major upgrade, so that routers prefer the newer state. During a
      // logical upgrade both clusters report one `scope`, so that routers see them as one.
      epoch: Math.max(upgrade?.step ?? 0, this.#inPlace.epoch),
      isClosed: this.#isClosedByUpgrade(),
      // A closed site and a standby cluster take no writes, so routers may turn to the partner site.
      ...((isSiteClosed || memory.settings.standbyCluster) && { yieldsToPartner: true }),
      member: name,
      systemIdentifier: memory.bootstrap.systemIdentifier,
      ...serverAddress(postgresql.connectAddress ?? server.ports.sql.clientAddress),
      members: { ...upgrade?.members, ...knownMembers(this.#ha) },
      // A standby gets read-only clients unless it has stalled or lags too far.
      reads:
        standbyStall(progressVerdict(this.#ha)) === null &&
        isGoodForReaders(memory.store.lastLeaderView, name, memory.settings.routingMaxLagBytes),
      readsWithoutPrimary: isNearPrimary(
        memory.store.view ?? memory.store.lastLeaderView,
        name,
        memory.settings.routingMaxLagBytes,
      ),
    }
  }

  /** The addresses, tags and version that this member publishes in its member key. */
  #identity(): Identity {
    const { settings, server } = this.#parts
    const { config } = settings
    const { postgresql, restapi } = config
    return {
      connUrl: connUrl(postgresql.connectAddress ?? server.ports.sql.clientAddress, postgresql.database),
      apiUrl: `${restapi.certfile === null ? 'http' : 'https'}://${restapi.connectAddress}/patroni`,
      proxyUrl: postgresql.proxyAddress === null ? null : connUrl(postgresql.proxyAddress, postgresql.database),
      raftAddress: this.#parts.store.raftGroup?.()?.self,
      accessRules: this.#checkups.accessRules,
      ...(config.site === null ? {} : { site: config.site }),
      conversion: this.#defaultReplication.consent,
      version: VERSION,
      tags: { ...publishedTags(config.tags), ...this.#defaultReplication.tags, ...this.#inPlace.tags },
    }
  }
}
