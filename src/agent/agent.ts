/*
 * The top level of `matriarch`, the agent beside one PostgreSQL server. The constructor connects the HA cycle (`#ha`) and the background tasks to the
 * adapters from assemble.ts. `run` then takes these steps:
 * 1. It locks the data directory, connects to the DCS, and makes sure that no other agent uses this member's name.
 * 2. It applies the dynamic configuration, adopts a server that already runs, and starts the REST API.
 * 3. It runs HA cycles until it is told to end. A reload is carried out before a cycle, and the background tasks (`#jobs`) start after it.
 * 4. It shuts down (`#finish`).
 */

import type { RestServer } from '../api/server/rest-server.ts'
import type { BackupScheduler } from '../backup/scheduler.ts'
import type { TaskName } from '../cluster/background-tasks.ts'
import { isNostream, publishedTags } from '../cluster/keys/tags.ts'
import type { ClusterView } from '../cluster/keys/view.ts'
import { isStandbySite } from '../cluster/site-promotion.ts'
import { elapsedMs } from '../cluster/time.ts'
import { VERSION } from '../cluster/version.ts'
import { WalHistory } from '../diagnostics/status/views/wal-history.ts'
import { createHa } from '../ha/create.ts'
import { shutdown, successorsMayAsk } from '../ha/demotion/shutdown.ts'
import { letClientsWaitForShutdown } from '../ha/demotion/waiting-clients.ts'
import { FastFailover } from '../ha/fast-failover/fast-failover.ts'
import { isLeader } from '../ha/lease/lease.ts'
import { Loop } from '../ha/loop.ts'
import { unlessDiskHangs } from '../ha/progress/disk-wait.ts'
import { isDiskStalled } from '../ha/progress/watch.ts'
import type { Ha, Identity } from '../ha/world.ts'
import { pollUntil, withBudget } from '../ports/clock.ts'
import type { AgentControl } from '../ports/control.ts'
import type { Insight } from '../ports/insight.ts'
import { type Job, type RunTask, Scheduler } from '../ports/scheduler.ts'
import type { AgentHooks } from '../postgres/context.ts'
import { lockDataDirectory } from '../postgres/data-lock.ts'
import type { WalSample } from '../postgres/wal-space/keeper.ts'
import type { UpgradeKeeper } from '../upgrade/moving/keeper.ts'
import { ActivityWatch } from './activity.ts'
import { publishedUrls, serverAddress } from './addresses.ts'
import { ConfigApplier } from './config-applier.ts'
import { haControl } from './control.ts'
import { latestView } from './ha-facts.ts'
import { createInsight } from './insight.ts'
import { withLastLeaderNotes } from './last-leader-notes.ts'
import { withOwnRehearsal } from './member-peers.ts'
import { awaitOwnName, memberKeyExpiryMs } from './name-check.ts'
import type { AgentParts } from './parts.ts'
import { routingFacts } from './routing/facts.ts'
import { networkTools } from './routing/network-tools.ts'
import { Routing, type RoutingFacts } from './routing/routing.ts'
import { VirtualAddress } from './routing/virtual-address.ts'
import { type OwnPlace, ScopeCheck } from './scope-check.ts'
import { SharedStatusQuery } from './status-query.ts'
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
import { FileCheck } from './tasks/file-check.ts'
import { type Formation, formationOf } from './tasks/formation.ts'
import { FormerPrimaries, primarySearch } from './tasks/former-primaries.ts'
import { lookupRepair } from './tasks/lookup-repair.ts'
import { LostMembers } from './tasks/lost-members.ts'
import { OtherSite } from './tasks/other-site.ts'
import { PeerPorts } from './tasks/peer-ports.ts'
import { Rehearsal } from './tasks/rehearsal.ts'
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
  readonly #formation: Formation
  readonly #applier: ConfigApplier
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
  readonly #walHistory = new WalHistory()
  readonly #backups: BackupScheduler
  readonly #certificates: CertificateKeeper
  readonly #rehearsal: Rehearsal
  readonly #peerPorts: PeerPorts
  readonly #fileCheck: FileCheck
  readonly #checkups: Checkups
  readonly #warming: Warming
  readonly #otherSite: OtherSite
  readonly #scopeCheck: ScopeCheck
  readonly #logicalUpgrade: UpgradeKeeper
  readonly #inPlaceUpgrade: InPlaceUpgrade
  readonly #tasks: Scheduler
  readonly #stopping = new AbortController()
  #api: RestServer | null = null
  #reloadAsked = false
  /** It starts as true, because the guard can kill PostgreSQL while no agent runs. */
  #mayGuardHaveKilled = true
  #hasCompletedCycle = false

  constructor(parts: AgentParts) {
    this.#parts = parts
    const { settings, clock, random, store, server, peers, fence, log, journal, problems } = parts
    const { config } = settings
    const { signal } = this.#stopping
    const virtualAddress =
      config.virtualIp && new VirtualAddress(config.virtualIp, networkTools(random), { clock, log: log.log('network') })
    const facts = (): RoutingFacts =>
      routingFacts(this.#ha, settings.config, serverAddress(parts), {
        logical: this.#logicalUpgrade.routed,
        inPlaceEpoch: this.#inPlaceUpgrade.epoch,
      })
    // While the lock is free, no other member counts as leading.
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
    this.#applier = new ConfigApplier({ ...parts, api: () => this.#api, formation: this.#formation, signal })
    const haPorts = {
      name: config.name,
      clock,
      random,
      dcs: store,
      ...server.ports,
      peers: withOwnRehearsal(peers, config.name, () => this.#rehearsal),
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
    const ha = createHa(haPorts, config.dynamic, config.timing, this.#loop.wake)
    const members = () => latestView(ha)?.members ?? []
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
    const checked = { ha: this.#ha, config: () => settings.config, server, signal }
    this.#rehearsal = new Rehearsal({ ...checked, sql: server.ports.sql, roundTripMs: peers.roundTripMs })
    this.#peerPorts = new PeerPorts({ ha: this.#ha, ask: peers.ask, signal })
    this.#fileCheck = new FileCheck(checked)
    this.#checkups = new Checkups({
      ...checked,
      files: this.#fileCheck,
      rehearsal: this.#rehearsal,
      whyCodeIsPageable: parts.whyCodeIsPageable,
      wake: this.#loop.wake,
      runTask,
    })
    this.#warming = new Warming({
      facts: () => warmingFacts(this.#ha, settings.config),
      sql: server.ports.sql,
      log: log.log('agent'),
      ask: peers.ask,
      clock,
      signal,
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
    this.#inPlaceUpgrade = new InPlaceUpgrade({
      ha: this.#ha,
      settings,
      server: ownServer({ ha: this.#ha, server }),
      login: () => ownLogin(server),
      connector: server.ports.sql.connector,
      log: log.log('upgrade'),
      signal,
    })
    this.#logicalUpgrade = upgradeKeeper({
      ha: this.#ha,
      config: () => settings.config,
      server,
      routers: this.#routing,
      log: log.log('upgrade'),
      onChange: this.#routing.onClusterChange,
    })
    this.#tasks = new Scheduler(this.#jobs(), { clock, log: log.log('agent'), problems, signal })
  }

  readonly serverHooks: AgentHooks = {
    serverChanged: () => this.#routing.onServerChange(),
    promotionCheck: {
      applies: () => this.#logicalUpgrade.hasOtherSide,
      passes: (signal) => this.#logicalUpgrade.allowsPromotion(signal),
    },
    prepareReplicaMethods: () => this.#tasks.run('backupStorage'),
    lastView: () => this.#ha.memory.store.view,
  }

  /** SIGHUP and POST /reload call this. */
  readonly requestReload = (): void => {
    this.#reloadAsked = true
    this.#parts.systemd.reloadAsked()
    this.#loop.wake()
  }

  /** Called when the lease guard has died or has killed PostgreSQL. */
  readonly guardEnded = (): void => {
    this.#mayGuardHaveKilled = true
    this.#loop.wake()
  }

  /** SIGURG calls this when a package upgrade is about to kill this agent. */
  readonly expectReplacement = (): void => this.#fastFailover.expectReplacement()

  /** SIGTERM and SIGINT call this. */
  readonly terminate = (): void => this.#stopping.abort()

  /** @returns the exit code */
  async run(): Promise<number> {
    const { settings, clock, log, systemd, server } = this.#parts
    const { signal } = this.#stopping
    void systemd.reportReadyAfterGrace()
    if (!(await lockDataDirectory(settings.config.postgresql.dataDir, clock, log.log('agent'), signal))) return 0
    const started = await withWaitingRestServer(this.#parts, this.#parts.store.start(signal))
    if (started.kind === 'stopped') return 0
    if (started.kind === 'fatal') {
      log.log('agent').critical(started.text)
      return 1
    }
    const undoStartAndFail = async (): Promise<1> => {
      await this.#logIfFails(started.undo?.())
      return 1
    }
    const { name } = settings.config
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
    await this.#inPlaceUpgrade.start(view)
    if (stored) await this.#logIfFails(this.#applier.useDynamic(stored))
    await this.#certificates.load(() => server.adopt(signal))
    const control = this.#control()
    const api = this.#parts.serve(control)
    const listening = await api.start()
    if (listening.kind === 'failed') {
      log.log('api').error(listening.reason)
      return undoStartAndFail()
    }
    this.#api = api
    systemd.reportReady()
    const exit = await this.#loop.run(
      this.#ha,
      { beforeCycle: () => this.#beforeCycle(), afterCycle: () => this.#afterCycle() },
      signal,
    )
    // An agent that fails in its first cycle has failed to start.
    if (exit !== 0 && !this.#hasCompletedCycle) await undoStartAndFail()
    return this.#finish(exit, control)
  }

  /** All that the REST server may ask of the agent. The type requires each optional operation, so that none is forgotten. */
  #control(): Required<Omit<AgentControl, 'coordinator'>> {
    const { settings, clock, log, server, journal } = this.#parts
    const coordinator = this.#formation.api
    return {
      ...haControl({
        ha: this.#ha,
        loop: this.#loop,
        statusQuery: new SharedStatusQuery(server.ports.sql, clock),
        scope: settings.config.scope,
        configuredTags: () => publishedTags(settings.config.tags),
        isClosedByUpgrade: () => this.#logicalUpgrade.routed?.isOpen === false,
        cloneProgress: () => server.ports.copies.progress,
        divergedWal: () => server.ports.recovery.divergedWal.saved.reports,
        logQueue: () => ({ size: log.queueSize(), lost: log.recordsLost() }),
        cycles: journal.cycles.totals,
        backups: this.#backups,
      }),
      routing: this.#routing,
      insight: this.#insight(),
      backups: this.#backups,
      certificates: this.#certificates,
      warming: this.#warming,
      ...(coordinator && { coordinator }),
      relatedMembers: async (budget) => [
        ...(await this.#formation.members(budget)),
        ...Object.values(this.#logicalUpgrade.routed?.members ?? {}),
      ],
      receivePeerLease: (request) => this.#fastFailover.receive(request),
      followUpgrade: (budget) => this.#logicalUpgrade.applyRecord(budget.signal),
      obstaclesToRejoin: (copy, signal) => this.#inPlaceUpgrade.obstaclesToRejoin(copy, signal),
      journal: (sinceMs) => journal.cycles.records(sinceMs),
      setSuperuserPassword: (signal) => server.ports.bootstrap.setSuperuserPassword(signal),
      reload: this.requestReload,
    }
  }

  /** The facts for `status`, `doctor` and the dashboard. */
  #insight(): Insight {
    const { settings, clock, log, server, store, peers, openQuietClient } = this.#parts
    const { postgres, sql, copies } = server.ports
    const { signal } = this.#stopping
    const dataDir = (): string => settings.config.postgresql.dataDir
    const postmasterPid = (): number | null => postgres.current()?.pid ?? null
    return {
      ...createInsight(this.#ha, {
        dataDir,
        disks: this.#disks,
        lostMembers: this.#lostMembers,
        raftGroup: () => store.raftGroup?.() ?? null,
        history: this.#walHistory,
        work: () => [copies.running, this.#backups.running, this.#inPlaceUpgrade.running].filter((one) => one !== null),
        dcsProbe: new StoreProbe({ clock, log: log.log('api'), open: openQuietClient, signal }),
        postmasterPid,
        activity: new ActivityWatch({ clock, dataDir, postmasterPid, sessions: (limit) => sql.sessions(limit) }),
        ask: peers.ask,
      }),
      storeServers: () => this.#storeServers.ask(),
      checkup: () => this.#checkups.checkup(),
      unreachedPorts: () => this.#peerPorts.unreached(),
      rehearsal: this.#rehearsal,
      routers: () => this.#routing.present,
      otherSite: this.#otherSite.report,
      roundTripMs: peers.roundTripMs,
      roundTrips: () => peers.roundTrips.byMember,
      isAgentStopping: () => signal.aborted,
      isCheckupPending: () => this.#checkups.isPending,
      strayPrimaries: (budget) => this.#formerPrimaries.find(primarySearch(this.#ha, peers.ask), budget),
    }
  }

  async #finish(exit: number, control: AgentControl): Promise<number> {
    const { systemd, store, server, journal } = this.#parts
    systemd.reportStopping()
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
    await this.#logIfFails(this.#parts.guard.cleanUpAtExit())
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
    // This comes before the cycle can begin other work.
    await this.#inPlaceUpgrade.beginDueStep()
    if (this.#mayGuardHaveKilled) await this.#journalGuardKill()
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
    const { settings, systemd, log } = this.#parts
    systemd.reportReloading()
    try {
      const hasFileChanged = await settings.reloadLocal()
      await this.#certificates.load(() => this.#applier.apply({ hasFileChanged, isRequested: true }))
      this.#rehearsal.reloaded()
    } catch (error) {
      const file = settings.origin.path ?? 'the configuration'
      log.log('agent').error(`The reload of ${file} did not finish, so some changes may not be in force`, error)
    }
    systemd.reportReloaded()
  }

  /** Journals a kill by the lease guard. Before the first cycle, this also finds a kill that happened after the previous agent ended. */
  async #journalGuardKill(): Promise<void> {
    const { guard, journal, log } = this.#parts
    this.#mayGuardHaveKilled = false
    const kill = await guard.takeUnreportedKill()
    if (!kill) return
    const { atMs, pid } = kill
    const at = new Date(atMs).toISOString()
    log.log('fence').warning(`The lease guard has killed PostgreSQL (pid ${pid}) at ${at}: the lease was not renewed`)
    journal.cycles.record({ kind: 'saw', what: 'lease guard struck', detail: { at: atMs, pid } })
  }

  #afterCycle(): Promise<void> {
    this.#hasCompletedCycle = true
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
      rehearsal: { run: () => this.#rehearsal.runDue() },
      peerPorts: { run: () => this.#peerPorts.check() },
      checkup: this.#checkups.job,
      accessFiles: this.#fileCheck.job,
      warming: this.#warming.job,
      citusNodes: { run: () => this.#formation.afterCycle() },
      logicalUpgrade: {
        run: () => {
          this.#logicalUpgrade.afterCycle()
          return { problem: this.#logicalUpgrade.problem }
        },
      },
      routers: { run: () => ({ problem: this.#routing.watchRouters() }) },
      lookupRepair: lookupRepair(ha, sql, this.#parts.peers.ask),
      lostMembers: { run: () => this.#lostMembers.recordView(ha.memory.store.view, clock.now()) },
      formerPrimaries: { run: () => this.#formerPrimaries.recordView(ha.memory.store.view, clock.now()) },
      walHistory: { run: () => this.#recordWalHistory() },
      otherSite: this.#otherSite.job,
      roundTrips: this.#parts.peers.roundTrips.job(
        () => latestView(ha)?.members.filter(({ name }) => name !== ha.name) ?? [],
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
      inPlaceUpgrade: { run: () => this.#inPlaceUpgrade.beginDueStep() },
    }
  }

  #recordWalHistory(): void {
    const { name, memory, clock } = this.#ha
    const seen = this.#parts.server.ports.sql.lastObserved
    if (!seen) return
    const wallMs = clock.wallMs() - elapsedMs(seen.at, clock.now())
    const members = memory.store.view?.members ?? []
    this.#walHistory.addObservation(seen, { name, members, loopWaitMs: memory.settings.loopWaitMs, wallMs })
  }

  async #applyDynamicChanges(): Promise<void> {
    const { memory } = this.#ha
    await this.#applier.afterCycle(memory.store.dynamicConfig)
    const [{ view }, server] = [memory.store, this.#parts.server.ports.postgres.current()]
    // The cycle does not wait for this write, because the disk may hang.
    if (server && view?.initialize === memory.bootstrap.systemIdentifier)
      void this.#scopeCheck.remember(view, server.pid)
  }

  /** The addresses, tags and version that this member publishes in its member key. */
  #identity(): Identity {
    const { config } = this.#parts.settings
    return {
      ...publishedUrls(this.#parts),
      raftAddress: this.#parts.store.raftGroup?.()?.self,
      accessRules: this.#fileCheck.accessRules,
      ...(config.site === null ? {} : { site: config.site }),
      conversion: this.#defaultReplication.consent,
      version: VERSION,
      tags: { ...publishedTags(config.tags), ...this.#defaultReplication.tags, ...this.#inPlaceUpgrade.tags },
    }
  }
}
