import { STRICT_PLACEHOLDER } from '../../cluster/connections/standby-names.ts'
import type { InstanceState, Role } from '../../cluster/instance.ts'
import { type StoredValue, version } from '../../cluster/keys/stored.ts'
import type { Tags } from '../../cluster/keys/tags.ts'
import { viewFromKeys } from '../../cluster/keys/view.ts'
import { MemberProblems } from '../../cluster/reports/member-problem.ts'
import { DEFAULT_TIMING, MINIMUM_TIMING } from '../../cluster/settings/settings.ts'
import { type JsonObject, printJson } from '../../cluster/text/json.ts'
import { type Instant, LONG_AGO, later } from '../../cluster/time.ts'
import type { ArchiverFacts } from '../../cluster/wal/archiving.ts'
import { type Lsn, lsn, ZERO_LSN } from '../../cluster/wal/lsn.ts'
import type { WalSearch } from '../../cluster/wal/missing-wal.ts'
import { timeline } from '../../cluster/wal/timeline.ts'
import { type IncompleteWalMarker, walEnd } from '../../cluster/wal/wal-end.ts'
import type { Clock } from '../../ports/clock.ts'
import { type Dcs, expectedKeyVersions, type Lease, type StoreOutcome } from '../../ports/dcs.ts'
import type { Fence } from '../../ports/fence.ts'
import type { PeerStatus } from '../../ports/peers.ts'
import type { PostgresPorts } from '../../ports/postgres.ts'
import type { ControlData, DataDirectoryContent } from '../../ports/postgres-data.ts'
import type { RewindSource, ServerRole } from '../../ports/postgres-recovery.ts'
import type { RecoveryDifference } from '../../ports/postgres-settings.ts'
import type { Observation, ObservationOutcome, OpenTransaction } from '../../ports/postgres-sql.ts'
import type { HoldReport, Routers } from '../../ports/routers.ts'
import { createHa } from '../create.ts'
import { runCycle } from '../cycle.ts'
import type { Memory } from '../memory.ts'
import type { CycleResult } from '../messages.ts'
import type { Ha } from '../world.ts'

export const SYSTEM_ID = '7000000000000000001'

type Kind = StoreOutcome['kind']

/** What the local server shows, and what it answers. */
export interface ServerFacts {
  alive: boolean
  role: Role
  state: InstanceState
  inRecovery: boolean
  timeline: number
  lsn: number
  reachable: boolean
  directory: DataDirectoryContent
  systemIdentifier: string | null
  clusterState: string
  startTime: string
  recoverySignal: boolean
  callbackAttempted: boolean
  difference: RecoveryDifference
  canRewind: boolean
  bootstrapSection: boolean
  version: number
  rewindSource: RewindSource
  /** The role that any other server reports when it is asked directly. */
  remoteRole: ServerRole
  copyObstacle: string | null
  walSearch: WalSearch
  /** Whether this server receives WAL as a standby. */
  streams: boolean
  /** Whether this server can start as a standby with its data as they are. */
  starts: boolean
  prePromoteScript: 'passes' | 'fails' | null
  archiver: ArchiverFacts | null
  /** The position up to which a restarted standby has replayed; `null`: it has replayed all that it has. */
  replaysAt: number | null
  /** What reading the server's `pg_wal` finds; `null`: the end of its WAL cannot be measured. */
  wal: { readonly damage: string | null } | null
  incomplete: IncompleteWalMarker | null
}

/** What the DCS answers to reads and writes. */
export interface StoreAnswers {
  load: Kind
  acquire: Kind
  renew: Kind
  initialize: Kind
  /** How long a lease the DCS grants. */
  grantedMs: number
}

/** A healthy cluster of three, seen by `a`; each test says only what is different. */
export class Scene {
  readonly name = 'a'
  readonly log: string[] = []
  readonly problems = new MemberProblems()
  /** The calls to PostgreSQL and to the DCS, in order. */
  readonly calls: string[] = []
  readonly keys = new Map<string, string>()
  readonly peers = new Map<string, PeerStatus>()
  tags: Tags = {}
  /** Members that stream from this one and have all its WAL. */
  caughtUp: readonly string[] = []
  fenceWorks = true
  fenceHealthy = true
  nowMs = 1_000_000
  /** 2026-01-02T12:00:00Z */
  wallMs = 1_767_355_200_000
  readonly answers: StoreAnswers = {
    load: 'done',
    acquire: 'done',
    renew: 'done',
    initialize: 'done',
    grantedMs: Infinity,
  }
  readonly server: ServerFacts = {
    alive: true,
    role: 'replica',
    state: 'running',
    inRecovery: true,
    timeline: 1,
    lsn: 1000,
    reachable: true,
    directory: { kind: 'present' },
    systemIdentifier: SYSTEM_ID,
    clusterState: 'in archive recovery',
    startTime: '2026-01-02 11:00:00+00',
    recoverySignal: true,
    callbackAttempted: true,
    difference: 'none',
    canRewind: true,
    bootstrapSection: true,
    version: 150000,
    rewindSource: { kind: 'unreachable', reason: 'nobody there' },
    remoteRole: 'not-running',
    copyObstacle: null,
    walSearch: { kind: 'archived' },
    streams: true,
    starts: true,
    prePromoteScript: null,
    archiver: null,
    replaysAt: null,
    wal: { damage: null },
    incomplete: null,
  }
  openTransactions: readonly OpenTransaction[] = []
  /** What the routers report when they are asked to hold their clients. */
  held: HoldReport = { routers: 1, held: 1, open: 0, tookMs: 5, unheld: [] }
  /** The fake poolers, which record what they are asked to do. */
  readonly routers: Routers = {
    present: ['app1'],
    hold: async (because) => {
      this.calls.push(`let clients wait: ${because}`)
      return this.held
    },
    release: () => this.calls.push('end the handover'),
  }
  /** The fake Citus coordinator, which records what it is told. This member belongs to no formation unless a test says so. */
  readonly coordinator = {
    isWorker: false,
    hold: async (): Promise<void> => {
      if (this.coordinator.isWorker) this.calls.push('hold queries at the coordinator')
    },
    announcePromotion: (): void => {
      if (this.coordinator.isWorker) this.calls.push('announce the promotion')
    },
    announcePrimary: (): void => {},
  }
  readonly ha: Ha

  constructor() {
    this.keys.set('initialize', SYSTEM_ID)
    this.config({})
    for (const name of ['a', 'b', 'c']) this.member(name)
    const { nowMs } = this
    this.nowMs = LONG_AGO
    this.ha = createHa(
      {
        name: this.name,
        clock: this.#clock(),
        random: { next: () => 0 },
        dcs: this.#store(),
        ...this.#postgres(),
        peers: {
          statuses: async (members) => members.map(({ name }) => this.peers.get(name) ?? { kind: 'unreachable', name }),
          askFailsafe: async (members) =>
            members.map(({ name }) => ({ name, accepted: this.peers.get(name)?.kind === 'reachable', lsn: null })),
          endFailsafe: async ({ name }) => {
            this.calls.push(`farewell to ${name}`)
            return true
          },
          probe: async () => 'passed',
          rehearse: async () => null,
          isAlive: async () => false,
        },
        fence: this.#fence(),
        routers: this.routers,
        coordinator: this.coordinator,
        log: {
          debug: () => {},
          info: (text) => this.log.push(`INFO ${text}`),
          warning: (text) => this.log.push(`WARNING ${text}`),
          error: (text, cause) => this.log.push(`ERROR ${text}${cause instanceof Error ? `: ${cause.stack}` : ''}`),
          critical: (text) => this.log.push(`CRITICAL ${text}`),
        },
        journal: { record: () => {}, endCycle: () => {} },
        problems: this.problems,
        identity: () => ({
          connUrl: 'postgres://a:5432/postgres',
          apiUrl: 'http://a:8008/patroni',
          proxyUrl: null,
          version: '5.0.0',
          tags: this.tags,
        }),
        minimumTiming: MINIMUM_TIMING,
      },
      {},
      DEFAULT_TIMING,
      () => {},
    )
    this.nowMs = nowMs
  }

  config(settings: JsonObject): this {
    this.keys.set('config', printJson({ ttl: 30, loop_wait: 10, retry_timeout: 10, ...settings }))
    return this
  }

  member(name: string, more: JsonObject = {}): this {
    const role = this.keys.get('leader') === name ? 'primary' : 'replica'
    const urls = { conn_url: `postgres://${name}:5432/postgres`, api_url: `http://${name}:8008/patroni` }
    this.keys.set(`members/${name}`, printJson({ ...urls, state: 'running', role, version: '5.0.0', ...more }))
    return this
  }

  leader(name: string | null): this {
    if (name === null) this.keys.delete('leader')
    else this.keys.set('leader', name)
    for (const member of ['a', 'b', 'c']) if (this.keys.has(`members/${member}`)) this.member(member)
    return this
  }

  /** No member has data yet, and the DCS knows nothing of the cluster. */
  newCluster(): this {
    this.leader(null).keys.delete('initialize')
    for (const name of ['a', 'b', 'c']) this.member(name, { role: 'uninitialized', state: 'stopped' })
    Object.assign(this.server, { directory: { kind: 'empty' }, alive: false })
    return this
  }

  /** Sets what the agent remembers from earlier cycles. */
  remembers<P extends Exclude<keyof Memory, 'slotsSeen' | 'stoppedUpstream' | 'idleSince'>>(
    part: P,
    changes: Partial<Memory[P]>,
  ): this {
    Object.assign(this.ha.memory, { [part]: { ...this.ha.memory[part], ...changes } })
    return this
  }

  /** This member is a healthy primary with the lock. */
  primary(): this {
    this.leader('a')
    Object.assign(this.server, {
      role: 'primary',
      inRecovery: false,
      recoverySignal: false,
      clusterState: 'in production',
    })
    this.remembers('lease', { until: later(this.nowMs as Instant, 20_000) })
    this.remembers('checkpoint', { timeline: timeline(this.server.timeline), state: 'announced' })
    return this
  }

  /** The server is not running. */
  stopped(clusterState: string): this {
    Object.assign(this.server, { alive: false, clusterState })
    return this
  }

  request(request: JsonObject): this {
    this.keys.set('failover', printJson(request))
    return this
  }

  peer(name: string, more: Partial<Omit<Extract<PeerStatus, { kind: 'reachable' }>, 'lsn'> & { lsn: Lsn }> = {}): this {
    this.peers.set(name, {
      kind: 'reachable',
      name,
      inRecovery: true,
      role: 'replica',
      timeline: timeline(1),
      tags: {},
      watchdogFailed: false,
      ...more,
      lsn: walEnd(more.lsn ?? 1000),
    })
    return this
  }

  /** Runs one cycle, and any long action that it has begun. */
  async cycle(): Promise<CycleResult> {
    const result = await runCycle(this.ha, new AbortController().signal)
    for (let i = 0; i < 50; i++) await Promise.resolve()
    return result
  }

  did(call: string): boolean {
    return this.calls.some((one) => one.startsWith(call))
  }

  said(text: string): boolean {
    return this.log.some((line) => line.includes(text))
  }

  #clock(): Clock {
    return {
      now: () => this.nowMs as Instant,
      wallMs: () => this.wallMs,
      sleep: async (ms) => {
        this.nowMs += ms
      },
      deadline: (_deadline, parent) => ({ signal: parent ?? new AbortController().signal, done: () => {} }),
    }
  }

  #fence(): Fence {
    // oxlint-disable-next-line typescript/no-this-alias -- the getters below have a `this` of their own
    const scene = this
    let running = false
    return {
      activate: async () => {
        running = scene.fenceWorks
        return scene.fenceWorks
      },
      get isRunning() {
        return running
      },
      get isHealthy() {
        return scene.fenceHealthy
      },
      keepAlive: async () => {},
      disable: async () => {
        if (running) scene.calls.push('fence off')
        running = false
      },
    }
  }

  #outcome<T>(kind: Kind, value: T): StoreOutcome<T> {
    return kind === 'done' ? { kind, value } : { kind, reason: `the store says ${kind}` }
  }

  #store(): Dcs {
    const done = async (call: string): Promise<StoreOutcome> => {
      this.calls.push(call)
      return { kind: 'done', value: undefined }
    }
    const lease = (): Lease => ({ sentAt: this.nowMs as Instant, lastsMs: this.answers.grantedMs })
    const lock = (call: string, kind: Kind): StoreOutcome<Lease> => {
      this.calls.push(call)
      if (kind === 'done') this.keys.set('leader', this.name)
      return this.#outcome(kind, lease())
    }
    return {
      load: async () => this.#outcome(this.answers.load, viewFromKeys(this.#stored())),
      acquire: async (_budget, basis = {}) => {
        const stored = this.#stored()
        const isAsRead = expectedKeyVersions(basis).every(([key, seen]) => (stored.get(key)?.version ?? null) === seen)
        return lock('acquire', this.keys.has('leader') || !isAsRead ? 'refused' : this.answers.acquire)
      },
      renew: async () => lock('renew', this.answers.renew),
      renewalTakesStatus: false,
      take: async () => lock('take', 'done'),
      release: async () => {
        if (this.keys.get('leader') === this.name) this.keys.delete('leader')
        return done('release')
      },
      touchMember: async (data) => {
        this.keys.set(`members/${this.name}`, printJson(data))
        return { kind: 'done', value: undefined }
      },
      writeStatus: async (status) => done(`status ${status.lastLsn}`),
      writeLegacyOptime: async () => done('legacy optime'),
      writeFailsafe: async () => done('failsafe'),
      writeHistory: async (records) => done(`history ${records.length}`),
      writeFailover: async (request) => {
        this.keys.set('failover', request.candidate ? printJson({ member: request.candidate }) : '{}')
        return done('failover')
      },
      writeConfig: async () => done('config'),
      writeSync: async (state) => {
        this.keys.set(
          'sync',
          printJson({ leader: state.leader, quorum: state.quorum, sync_standby: state.voters.join(',') }),
        )
        this.calls.push(`sync ${state.leader}:${state.voters.join(',')}:${state.quorum}`)
        return { kind: 'done', value: version('2') }
      },
      deleteSync: async () => {
        this.keys.delete('sync')
        return done('delete sync')
      },
      writeInitialize: async (value) => {
        this.calls.push(`initialize ${value}`)
        if (this.answers.initialize === 'done') this.keys.set('initialize', value)
        return this.#outcome(this.answers.initialize, undefined)
      },
      deleteInitialize: async () => done('delete initialize'),
      deleteCluster: async () => done('delete cluster'),
      onChange: () => () => {},
      configure: () => {},
      close: async () => {},
    }
  }

  #stored(): Map<string, StoredValue> {
    return new Map([...this.keys].map(([key, text]) => [key, { text, version: version('1'), session: 's' }]))
  }

  #observation(): Observation {
    const { inRecovery, lsn: position } = this.server
    const here = lsn(position)
    return {
      at: this.nowMs as Instant,
      inRecovery,
      timeline: timeline(inRecovery ? 0 : this.server.timeline),
      primaryLsn: inRecovery ? ZERO_LSN : here,
      receivedLsn: inRecovery && this.server.replaysAt === null ? here : ZERO_LSN,
      replayedLsn: inRecovery ? lsn(this.server.replaysAt ?? here) : ZERO_LSN,
      replayedAt: null,
      replayPaused: false,
      postmasterStartTime: this.server.startTime,
      walReceiver:
        inRecovery && this.server.streams
          ? {
              status: 'streaming',
              slotName: 'a',
              timeline: timeline(this.server.timeline),
              latestEndLsn: here,
              sender: { host: 'b', port: '5432' },
            }
          : null,
      walSenders: this.caughtUp.map((applicationName, pid) => ({
        pid,
        applicationName,
        userName: null,
        clientAddr: null,
        state: 'streaming',
        syncState: 'async',
        syncPriority: 0,
        repliedAt: null,
        writeLsn: null,
        flushLsn: lsn(this.server.lsn),
        replayLsn: null,
      })),
      slots: [],
      synchronousStandbyNames: this.server.inRecovery ? STRICT_PLACEHOLDER : '',
      synchronousCommit: 'on',
      hasRestoreCommand: false,
      archiver: this.server.archiver,
    }
  }

  #control(): ControlData | null {
    if (this.server.directory.kind !== 'present') return null
    const here = lsn(this.server.lsn)
    const on = timeline(this.server.timeline)
    return {
      systemIdentifier: this.server.systemIdentifier ?? '',
      clusterState: this.server.clusterState,
      checkpointLsn: here,
      checkpointTimeline: on,
      minRecoveryLsn: here,
      minRecoveryTimeline: on,
      redoLsn: null,
      walLogHints: true,
      dataChecksums: true,
      items: {},
    }
  }

  #postgres(): PostgresPorts {
    // oxlint-disable-next-line typescript/no-this-alias -- the getters below have a `this` of their own
    const scene = this
    const { server, calls } = this
    const act = <T>(call: string, value: T): T => {
      calls.push(call)
      return value
    }
    const run = (role: Role): 'running' => {
      Object.assign(server, { alive: true, state: 'running', role, inRecovery: role !== 'primary' })
      return 'running'
    }
    const look = async (): Promise<ObservationOutcome> =>
      server.reachable && server.alive
        ? { kind: 'observed', observation: scene.#observation() }
        : { kind: 'unreachable', reason: 'no answer' }
    return {
      postgres: {
        get role() {
          return server.role
        },
        get state() {
          return server.state
        },
        stateSince: 0 as Instant,
        setRole: (role) => {
          server.role = role
        },
        syncStateWithProcess: (ended) => {
          server.state = server.alive ? 'running' : ended
        },
        isAlive: () => server.alive,
        onEnded: () => () => {},
      },
      lifecycle: {
        startAsPrimary: async ({ launched }) => {
          const outcome = act('start as primary', run('primary'))
          launched?.()
          return outcome
        },
        follow: async ({ upstream, role, reload }) => {
          const whom = upstream === null ? 'nobody' : upstream.kind === 'member' ? upstream.member.name : 'remote'
          const what = `${reload ? 'reload' : 'start'} following ${whom} as ${role}`
          return act(what, server.starts ? run(role) : 'failed')
        },
        stop: async (request) => {
          await request.beforeSignal?.(new AbortController().signal)
          await request.onSafePoint?.()
          const here = lsn(server.lsn)
          await request.onShutdownCheckpoint?.({ checkpoint: here, previous: here })
          server.alive = false
          return act(`stop ${request.mode}`, 'stopped')
        },
        restart: async ({ beforeSignal }, signal) => {
          await beforeSignal?.(signal)
          return act('restart', 'running')
        },
        cancelStart: async () => act('cancel start', undefined),
        endStartWait: () => {},
        resolveStarting: async () => {},
        hasPrePromoteScript: () => server.prePromoteScript !== null,
        prePromote: async () => act('pre_promote', server.prePromoteScript !== 'fails'),
        promote: async () => {
          server.role = 'promoted'
          return act('promote', 'promoted')
        },
      },
      sql: {
        get serverVersion() {
          return server.version
        },
        observe: look,
        forgetObservation: () => {},
        observeNow: look,
        identifyTimeline: async () => timeline(server.timeline),
        checkpoint: async () => act('checkpoint', 'done'),
        openTransactions: async () => this.openTransactions,
        resumeReplay: async () => act('resume replay', undefined),
        unblockReplay: async () => act('unblock replay', []),
        nudgeWal: async () => {},
      },
      probes: {
        read: () => null,
        testDisk: () => {},
        isDiskTestPending: () => false,
        testConnection: () => {},
        testLogin: () => {},
        reaches: async () => null,
        accepts: async () => false,
      },
      callbacks: {
        get attempted() {
          return server.callbackAttempted
        },
        fire: (name, role) => act(`${name} ${role}`, undefined),
      },
      dataDirectory: {
        inspect: async () => server.directory,
        controlData: async () => scene.#control(),
        systemIdentifier: async () => server.systemIdentifier,
        forgetSystemIdentifier: () => {},
        hasRecoverySignal: async () => server.recoverySignal,
        hasBackupLabel: async () => false,
        timelineHistory: async () => null,
        shutdownPositions: async () => ({ checkpoint: lsn(server.lsn), previous: lsn(server.lsn) }),
        remove: async () => act('remove data directory', undefined),
        moveAside: async () => act('move data directory aside', undefined),
      },
      bootstrap: {
        isConfigured: () => server.bootstrapSection,
        listedMembers: () => null,
        refusal: () => null,
        create: async () => act('bootstrap', true),
        finish: async () => act('post bootstrap', true),
        abandon: async () => act('abandon bootstrap', undefined),
      },
      copies: {
        needNoSource: () => false,
        searchWal: async () => server.walSearch,
        make: async () => act('clone', true),
        obstacle: async () => server.copyObstacle,
        fateOfOldData: async ({ mayHoldRealData }) => ({ kind: mayHoldRealData ? 'kept' : 'replaced' }),
        setOldDataAside: async (kind) => act(`set data aside as ${kind}`, undefined),
      },
      recovery: {
        rewindObstacle: async () => (server.canRewind ? null : 'use_pg_rewind is off'),
        removeOnRewindFailure: false,
        removeOnDivergedTimelines: false,
        localPosition: async () => ({
          timeline: timeline(server.timeline),
          lsn: lsn(server.lsn),
          inRecovery: server.inRecovery,
        }),
        measureWal: async () =>
          server.wal && {
            ...server.wal,
            pagesEnd: lsn(0x1000000),
            opensAsStandby: true,
            lsn: walEnd(server.lsn),
            timeline: timeline(server.timeline),
          },
        suspectFile: async () => null,
        readIncompleteWalMarker: async () => server.incomplete,
        writeIncompleteWalMarker: async (incomplete) => {
          server.incomplete = incomplete
        },
        shutdownCheckpointEnd: async (): Promise<Lsn> => lsn(server.lsn),
        lastChange: async () => null,
        saveDivergedWal: async () => null,
        rewindSource: async () => server.rewindSource,
        compareWal: async () => 'same',
        historyOf: async () => 'no answer',
        roleOf: async () => server.remoteRole,
        roleAfterPause: async () => server.remoteRole,
        rewind: async () => act('rewind', { kind: 'done' }),
        recoverSingleUser: async () => act('single user recovery', 'done'),
        countUnarchived: async () => 0,
        archiveBacklog: async () => act('archive backlog', undefined),
        isArchiving: async () => false,
        archiveLatestCheckpoint: async () => act('archive checkpoint', true),
      },
      slots: {
        sync: async () => [],
        copyLogical: async () => true,
        scheduleReload: () => {},
        states: null,
        recordsToPublish: (known) => known,
      },
      configuration: {
        pendingRestart: {},
        syncOverride: null,
        forgetSyncOverride: () => {},
        recoveryDifference: async () => server.difference,
        expectStandbys: () => {},
        setSynchronousStandbyNames: async (text) => act(`names ${text ?? 'none'}`, undefined),
      },
    }
  }
}
