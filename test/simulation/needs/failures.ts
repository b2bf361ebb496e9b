/**
 * How each call of a port can fail and hang, as read from its real adapter. The compiler demands an entry for every method that returns a
 * promise. The other methods answer from the agent's memory, or only begin work in the background.
 */
import { ZERO_LSN } from '../../../src/cluster/wal/lsn.ts'
import type { PeerLeasePorts } from '../../../src/ha/fast-failover/context.ts'
import type { World as CorePorts } from '../../../src/ha/world.ts'
import type { Host } from '../world/host.ts'

/** A number is the adapter's own limit in milliseconds. It and `signal` also end with the caller's signal or budget. A `file` hangs with its whole disk, and nothing ends that wait. */
type Hang = number | 'signal' | 'file' | 'never'

export interface Failure<Arguments extends unknown[] = unknown[], Result = unknown> {
  /** What the adapter returns or throws when the call fails. */
  readonly result: (...given: Arguments) => Result
  /** The result after a hang, if it is another one. */
  readonly late?: Result
  readonly hang: Hang
  /** The request can take effect although its answer is lost. */
  readonly isRemote?: true
  /** Another call that needs the same thing, and so runs into its time limit meanwhile. */
  readonly takesAlong?: string
  /** Whether the adapter answers this call from its memory, so that nothing can go wrong. */
  readonly isKnown?: (host: Host, ...given: Arguments) => boolean
}

type Asynchronous = (...given: never[]) => Promise<unknown>
type HasCalls<T> = T extends Asynchronous
  ? true
  : T extends object
    ? { [K in keyof T]-?: NonNullable<T[K]> extends Asynchronous ? true : never }[keyof T]
    : never
type Failures<T> = T extends (...given: infer Arguments) => Promise<infer Result>
  ? Failure<Arguments, Result>
  : { readonly [K in keyof T as true extends HasCalls<NonNullable<T[K]>> ? K : never]-?: Failures<NonNullable<T[K]>> }

/** The clock cannot fail, and the simulator has neither Citus nor a `restore_command` that could hang. */
type Ports = Omit<CorePorts, 'clock' | 'coordinator' | 'archiveWatch'> & PeerLeasePorts

const reason = 'taken away by the simulation'

/** The exception of an adapter that passes an error of the operating system on. */
export const SYSTEM_ERROR = new Error(`EIO: ${reason}`)

function gives<const Result>(result: Result, hang: Hang): Failure<unknown[], Result> {
  return { result: () => result, hang }
}

function throws(hang: Hang): Failure<unknown[], never> {
  return {
    result: () => {
      throw SYSTEM_ERROR
    },
    hang,
  }
}

const READ = gives({ kind: 'unknown', reason }, 'signal')
const WRITE = { ...READ, isRemote: true } as const
const OBSERVATION = {
  ...gives({ kind: 'unreachable', reason, sqlState: '28P01' }, 2600),
  late: { kind: 'unreachable', reason, silent: true },
} as const
const STATEMENT_MS = 2500
const OTHER_SERVER_MS = 3000
const GUARD_START_MS = 2000

export const FAILURES: Failures<Ports> = {
  dcs: {
    load: READ,
    acquire: WRITE,
    // Taking the lock prolongs the session too.
    renew: { ...WRITE, takesAlong: 'dcs.acquire' },
    take: WRITE,
    release: WRITE,
    touchMember: WRITE,
    writeStatus: WRITE,
    writeLegacyOptime: WRITE,
    writeFailsafe: WRITE,
    writeHistory: WRITE,
    writeFailover: WRITE,
    writeConfig: WRITE,
    writeSync: WRITE,
    deleteSync: WRITE,
    writeInitialize: WRITE,
    deleteInitialize: WRITE,
    deleteCluster: WRITE,
    close: gives(undefined, 'never'),
  },
  lock: { ping: READ, latestView: READ, rewriteLock: WRITE, revokeLock: WRITE },
  transferRaftLeadership: gives(undefined, 'never'),
  peers: {
    statuses: { result: (members) => members.map(({ name }) => ({ kind: 'unreachable', name })), hang: 'signal' },
    askFailsafe: {
      result: (members) => members.map(({ name }) => ({ name, accepted: false, lsn: null })),
      hang: 'signal',
      isRemote: true,
    },
    endFailsafe: { ...gives(false, 'signal'), isRemote: true },
    probe: gives('pending', 'signal'),
    rehearse: gives(null, 'signal'),
    isAlive: gives(false, 'signal'),
  },
  send: { ...gives({ kind: 'refused', reason }, 'signal'), isRemote: true },
  // The wait of `hold` has the caller's limit, and the simulated router already fails to answer at times.
  routers: { hold: gives({ routers: 1, held: 0, open: 0, tookMs: 0, unheld: ['app1'] }, 'never') },
  // The guards keep their files in memory. Only a required watchdog makes `activate` fail: a lease guard that does not start is just reported.
  fence: {
    activate: { ...gives(false, GUARD_START_MS), late: true },
    keepAlive: { ...gives(undefined, 'never'), takesAlong: 'fence.activate' },
    endLostServer: gives(false, 'never'),
    disable: gives(undefined, 'never'),
  },
  guard: {
    inherit: gives(null, 'never'),
    bind: gives(reason, GUARD_START_MS),
    // Only a suspended server needs a new process, which resumes it.
    unbind: { ...throws(GUARD_START_MS), isKnown: ({ peerGuard }) => !peerGuard.hasExpired() },
    kill: throws(GUARD_START_MS),
  },
  echoes: {
    open: gives(reason, 15_000),
    inspect: gives({ kind: 'unknown' }, STATEMENT_MS),
    terminate: gives(undefined, STATEMENT_MS),
  },
  measureGuardMs: gives(reason, GUARD_START_MS),
  sql: {
    observe: OBSERVATION,
    observeNow: OBSERVATION,
    identifyTimeline: gives(null, 4000),
    checkpoint: gives('failed', 'signal'),
    openTransactions: gives(null, STATEMENT_MS),
    resumeReplay: gives(undefined, STATEMENT_MS),
    unblockReplay: gives([], STATEMENT_MS),
    commitSettings: gives(null, STATEMENT_MS),
    loadsWalReceiver: gives(false, 2000),
    nudgeWal: gives(undefined, STATEMENT_MS),
  },
  probes: {
    reaches: { ...gives(null, 'signal'), late: false },
    accepts: gives(false, 'signal'),
    streamError: gives({ kind: 'unreadable', reason: 'EIO' } as const, 'file'),
  },
  lifecycle: {
    startAsPrimary: gives('failed', 'file'),
    follow: gives('failed', 'file'),
    // A stop escalates to SIGKILL by itself. The model of the hung disk shows how long that takes.
    stop: { ...gives('failed', 'never'), isKnown: ({ server }) => server.postmaster === null },
    restart: gives('failed', 'file'),
    cancelStart: gives(undefined, 'never'),
    resolveStarting: gives(undefined, 1000),
    prePromote: gives(false, 'signal'),
    promote: gives('failed', 'file'),
  },
  configuration: {
    recoveryDifference: gives('none', 'file'),
    isInManualRecovery: gives(false, 'file'),
    // This is harsher than the adapter, which throws only at the first attempt with each value.
    setSynchronousStandbyNames: {
      ...throws('file'),
      isKnown: ({ server }, text) => server.files?.synchronousStandbyNames === (text ?? ''),
    },
  },
  slots: { sync: gives([], STATEMENT_MS), copyLogical: gives(false, 'file'), recordsAtShutdown: gives({}, 'file') },
  dataDirectory: {
    inspect: gives({ kind: 'inaccessible', reason }, 'file'),
    controlData: gives(null, 'signal'),
    // The identifier is cached. An agent lacks it if it was itself restarted when its server ended.
    systemIdentifier: { ...gives(null, 'signal'), isKnown: ({ server }) => server.postmaster !== null },
    hasRecoverySignal: gives(false, 'file'),
    hasBackupLabel: gives(false, 'file'),
    timelineHistory: gives(null, 'file'),
    shutdownPositions: gives(null, 'signal'),
    remove: throws('file'),
    moveAside: gives(undefined, 'file'),
  },
  bootstrap: { create: gives(false, 'signal'), finish: gives(false, 'signal'), abandon: throws('file') },
  copies: {
    searchWal: gives({ kind: 'unknown', reason }, OTHER_SERVER_MS),
    loginRefusal: gives(reason, OTHER_SERVER_MS),
    obstacle: gives(reason, OTHER_SERVER_MS),
    fateOfOldData: gives({ kind: 'refused', reason }, 'signal'),
    setOldDataAside: throws('file'),
    reportOldData: gives(undefined, 'file'),
    make: gives(false, 'signal'),
  },
  recovery: {
    rewindObstacle: gives(reason, 'signal'),
    localPosition: gives(null, 4000),
    measureWal: gives(null, 'signal'),
    readIncompleteWalMarker: gives(null, 'file'),
    writeIncompleteWalMarker: throws('file'),
    suspectFile: gives(null, 'file'),
    shutdownCheckpointEnd: gives(ZERO_LSN, 'signal'),
    lastChange: gives(null, 'signal'),
    rewindSource: gives({ kind: 'unreachable', reason }, OTHER_SERVER_MS),
    compareWal: gives('no answer', OTHER_SERVER_MS),
    historyOf: gives(reason, OTHER_SERVER_MS),
    roleOf: gives('unknown', OTHER_SERVER_MS),
    roleAfterPause: gives('unknown', OTHER_SERVER_MS),
    saveDivergedWal: gives(null, 'signal'),
    rewind: gives({ kind: 'postponed', reason }, 'signal'),
    recoverSingleUser: gives('failed', 'signal'),
    countUnarchived: gives(0, 'file'),
    archiveBacklog: gives(undefined, 'signal'),
    isArchiving: gives(false, 'signal'),
    archiveLatestCheckpoint: gives(false, 'signal'),
    startGuard: {
      isMarked: gives(false, 'file'),
      isHalfRewound: gives(false, 'file'),
      giveUpRewind: gives(false, 'file'),
      cleanUp: gives(null, 'file'),
    },
  },
}
