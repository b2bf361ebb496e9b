import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import {
  blockPort,
  blockReplay,
  crashLoop,
  type End,
  endAll,
  fillConnections,
  freezePostgres,
  lockAgentOut,
  repeat,
  stallLogicalConsumer,
} from '../../test/chaos/gray-faults.ts'
import { armedPrimary } from '../../test/harness/fast-failover.ts'
import { signalHost } from '../../test/harness/host-processes.ts'
import type { Member } from '../../test/harness/member.ts'
import { sleep } from '../../test/harness/wait.ts'
import { applicationAt } from './clients.ts'
import { conflictWithVacuum, delayReplay, takeInodes } from './failover-faults.ts'
import { type Scene, type Setup, slowly } from './scene.ts'

type Step = (scene: Scene) => Promise<End> | End

export interface Scenario extends Setup {
  /** Runs before the clock starts. */
  readonly prepare?: Step
  /** The fault, or the DBA's command. The clock starts with it. */
  readonly begin: Step
  /** What `status` must report, in an item that also names the faulty member (see `victim`). */
  readonly cause: RegExp
  /** The DBA's command may end the fault before `status` first runs, so `cause` need not appear. A scenario without that command checks it. */
  readonly mayEndUnseen?: boolean
  /** The member that `status` must name. The default is the primary, and `null` means that the cause is not a member. */
  readonly victim?: 'standby' | null
  /** Matriarch's target for the longest gap, in seconds. */
  readonly target?: number
  /** Target for another member's first commit, in seconds, where the old primary may commit now and then. */
  readonly failsOverWithin?: number
  /** Runs `status` just before the fault, and records its forecast. `checked` also compares it with the outage, which suits only a lost host. */
  readonly forecast?: 'checked' | 'recorded'
  /** The cluster is watched for at least this many seconds, even while writes succeed. */
  readonly atLeast?: number
  /** The cluster is watched for at most this many seconds. Setting it also means that no failover is wanted. */
  readonly atMost?: number
  /** No row may be lost, although replication is asynchronous. */
  readonly isPlanned?: boolean
}

const NOTHING: End = () => {}
/** A target of one second stands for no outage, because the clients cannot tell a shorter gap from none. */
const NO_GAP = 1

const DISK_HANGS = /disk stalled|reached its disk/
const SUSPENDED = /postmaster is suspended|process is stopped/
const HOST_LOST = /has not answered/
const NO_DCS = /(heard nothing|got no answer) from the (store|DCS)/
const SLOTS_FULL = /too many clients|connection slots/
const REPLAY_STUCK = /WAL replay (is )?stuck|blocked WAL replay/

/** Power is lost: no connection is closed. */
async function loseHost({ world }: Scene, member: Member): Promise<End> {
  const others = [...world.cluster.members, ...world.stores].filter((one) => one !== member)
  const reconnect = await world.network.drop([
    { from: null, to: member.name, share: 1 },
    ...others.map(({ name }) => ({ from: member.name, to: name, share: 1 })),
  ])
  signalHost(world.namespaceOf(member.name), 'SIGKILL')
  return reconnect
}

/** The replicas lose their replication connections and cannot open new ones; clients and agents are not hit. */
async function cutReplication({ world, primary }: Scene, replicas: readonly Member[], forMs: number): Promise<End> {
  const names = replicas.map(({ name }) => name)
  const end = await world.network.drop(
    names.map((from) => ({ from, to: primary.name, share: 1, port: primary.pgPort })),
  )
  await primary.sql('SELECT pg_terminate_backend(pid) FROM pg_stat_replication WHERE application_name = ANY($1)', [
    names,
  ])
  await sleep(forMs)
  return end
}

/** Starts a command of matriarchctl or patronictl. It may hang, so it is awaited only when the measurement is over. */
function order({ ctl, world }: Scene, verb: string, ...args: string[]): End {
  const done = ctl(verb, world.cluster.scope, ...args, '--force')
  return async () => void (await done)
}

const switchover: Step = (scene) =>
  order(scene, 'switchover', '--leader', scene.primary.name, '--candidate', scene.standby.name)

const HUNG = {
  disk_hang: { begin: ({ world, primary }) => world.diskOf(primary).freeze(), cause: DISK_HANGS, target: 30 },
  postgres_stopped: { begin: ({ primary }) => freezePostgres(primary, 'all processes'), cause: SUSPENDED, target: 30 },
  postmaster_stopped: { begin: ({ primary }) => freezePostgres(primary, 'postmaster'), cause: SUSPENDED, target: 30 },
  port_unreachable: {
    begin: ({ world, primary }) => blockPort(world, primary),
    cause: /port unreachable|cannot connect to the PostgreSQL port/,
    target: 30,
  },
} as const satisfies Record<string, Scenario>

const SICK_STANDBY = {
  disk_hang: { begin: ({ world, standby }) => world.diskOf(standby).freeze(), cause: DISK_HANGS },
  stopped: { begin: ({ standby }) => freezePostgres(standby, 'all processes'), cause: SUSPENDED },
  host_lost: { begin: (scene) => loseHost(scene, scene.standby), cause: HOST_LOST },
} as const satisfies Record<string, Scenario>

function variants(
  prefix: string,
  of: Readonly<Record<string, Scenario>>,
  change: (scenario: Scenario) => Partial<Scenario>,
): Record<string, Scenario> {
  return Object.fromEntries(Object.entries(of).map(([name, one]) => [`${prefix}_${name}`, { ...one, ...change(one) }]))
}

function lasting(ms: number, step: Step): Step {
  return async (scene) => {
    const end = await step(scene)
    await sleep(ms)
    return end
  }
}

function dcsStall(seconds: number, isFailsafe: boolean): Scenario {
  return {
    settings: isFailsafe ? { failsafe_mode: true } : {},
    begin: ({ world: { cluster } }) => {
      cluster.store.freeze()
      const thawed = sleep(seconds * 1000).then(() => cluster.store.thaw())
      return () => thawed
    },
    cause: NO_DCS,
    victim: null,
    atLeast: seconds + 5,
  }
}

const STUCK_CONSUMER = {
  parameters: { wal_level: 'logical' },
  prepare: lasting(3000, ({ world, primary }) => stallLogicalConsumer(world, primary)),
  cause: /\bcdc\b|logical/,
  target: 6,
  atLeast: 12,
  isPlanned: true,
} as const

const STUCK_REPLAY = {
  parameters: { max_standby_streaming_delay: -1 },
  cause: REPLAY_STUCK,
  victim: 'standby',
} as const

const DEFAULT_TIMING = { ttl: 30, loop_wait: 10, retry_timeout: 10 }
const SILENT_PRIMARY: Scenario = {
  settings: DEFAULT_TIMING,
  begin: (scene) => loseHost(scene, scene.primary),
  cause: HOST_LOST,
}

/** Runs the step, and then waits for a settled cluster whose fast failover is active. */
function armedAfter(step?: (scene: Scene) => Promise<unknown>): Step {
  return async (scene) => {
    if (step) await step(scene).then(() => sleep(SETTLE_MS))
    await armedPrimary(scene.world.cluster, 60_000)
    // Any member may answer `status`, and a replica learns of the arming only in its next cycle.
    for (const member of scene.world.cluster.members.filter(({ isRunning }) => isRunning))
      await slowly(`${member.name} knows that fast failover is active`, async () => {
        const state = await member.rest('GET', '/dashboard/state')
        return state?.status === 200 && !state.text.includes('Fast failover is not active')
      })
    return NOTHING
  }
}

const SETTLE_MS = 3000
const ARMED_SILENT = { ...SILENT_PRIMARY, prepare: armedAfter(), forecast: 'checked', target: 2.5 } as const
const QUICK_START = { ...ARMED_SILENT, quickStart: 3 } as const
const NOT_STRICT = { ...ARMED_SILENT, settings: { ...DEFAULT_TIMING, synchronous_mode: true, fast_failover: true } }
const withDelayed = armedAfter(({ other }) => delayReplay(other))
const QUICK_SICK = { quickStart: 3, prepare: armedAfter(), forecast: 'recorded' } as const
const NO_INODES = {
  prepare: ({ primary }) => takeInodes(primary),
  // A checkpoint panics when it cannot create a file.
  begin: ({ primary }) => repeat(1000, () => primary.sql('CHECKPOINT').catch(() => {})),
  cause: /inodes/,
  forecast: 'recorded',
} as const satisfies Scenario

const SLOW_FAILOVERS = {
  quick_conflict: {
    ...QUICK_START,
    prepare: async (scene) =>
      endAll(await armedAfter()(scene), await conflictWithVacuum(scene.primary, [scene.standby, scene.other])),
    target: 4,
  },
  // The quick start's three members and a delayed one. For four hosts `init` would ask for two synchronous standbys.
  quick_delayed: { ...QUICK_START, quickStart: 4, settings: { synchronous_node_count: 1 }, prepare: withDelayed },
  // After the failover only the delayed replica is left, so in strict mode commits stop until the old primary is back.
  quick_delayed_needed: {
    quickStart: 3,
    prepare: withDelayed,
    begin: async (scene) => endAll(await loseHost(scene, scene.primary), () => scene.primary.start()),
    cause: HOST_LOST,
    forecast: 'checked',
    atMost: 8,
  },
  delayed: { ...NOT_STRICT, prepare: withDelayed },
  // The forecast is not checked, because a member that is still listed but does not answer makes it "unknown".
  delayed_absent: { ...NOT_STRICT, forecast: 'recorded', prepare: armedAfter(({ other }) => other.stop(60_000)) },
  quick_inbound_dropped: {
    ...QUICK_SICK,
    begin: ({ world, primary }) => world.network.drop([{ from: null, to: primary.name, share: 1 }]),
    cause: HOST_LOST,
    target: 5,
  },
  no_inodes: { ...NO_INODES, failsOverWithin: 30 },
  quick_no_inodes: {
    ...NO_INODES,
    quickStart: 3,
    prepare: async (scene) => endAll(await armedAfter()(scene), takeInodes(scene.primary)),
    failsOverWithin: 45,
  },
  quick_stalled: { ...QUICK_SICK, begin: HUNG.postgres_stopped.begin, cause: SUSPENDED, failsOverWithin: 45 },
} as const satisfies Record<string, Scenario>

export const SCENARIOS: Readonly<Record<string, Scenario>> = {
  ...SLOW_FAILOVERS,
  ...HUNG,
  disk_hang_raft: { ...HUNG.disk_hang, isRaft: true },
  disk_hang_sync: { ...HUNG.disk_hang, settings: { synchronous_mode: true } },
  // The lab's shorter timeouts would make the primary drop its synchronous standby first, and then no member could take over.
  port_unreachable_sync: {
    ...HUNG.port_unreachable,
    settings: { ...DEFAULT_TIMING, synchronous_mode: true },
    parameters: { wal_sender_timeout: '60s' },
    target: 45,
  },
  ...variants('failover', HUNG, ({ begin }) => ({
    prepare: lasting(3000, begin),
    mayEndUnseen: true,
    begin: (scene) => order(scene, 'failover', '--candidate', scene.standby.name),
    target: 8,
  })),
  disk_read_only: {
    begin: ({ world, primary }) =>
      world
        .diskOf(primary)
        .turnReadOnly()
        .then(() => NOTHING),
    cause: /read-only file system|EROFS/i,
  },
  disk_io_errors: {
    begin: ({ world, primary }) =>
      world
        .diskOf(primary)
        .fail()
        .then(() => NOTHING),
    // ext4 turns read-only at the first failed journal write.
    cause: /I\/O error|input\/output error|\bEIO\b|read-only file system/i,
  },
  wal_full: {
    begin: async ({ world, primary }) =>
      endAll(
        await world.fillDisk(primary),
        // WAL switches use up the recycled segments, so that the server needs new space. They fail once the server is down.
        repeat(500, () => primary.sql('SELECT pg_switch_wal()').catch(() => {})),
      ),
    cause: /disk[^.]* (free|full)|No space left/i,
  },
  crash_loop: {
    begin: ({ primary }) => crashLoop(primary),
    cause: /crash loop/,
    atLeast: 30,
    atMost: 30,
  },
  ...variants('sync', SICK_STANDBY, () => ({ settings: { synchronous_mode: true }, victim: 'standby', target: 8 })),
  ...variants('quorum', SICK_STANDBY, () => ({
    settings: { synchronous_mode: 'quorum' },
    victim: 'standby',
    target: NO_GAP,
  })),
  replay_stuck_replica: { ...STUCK_REPLAY, begin: ({ primary, standby }) => blockReplay(primary, standby) },
  replay_stuck: {
    ...STUCK_REPLAY,
    // The replica whose replay is stuck receives more WAL than the other replica, so it wins the election.
    prepare: async (scene) =>
      endAll(await blockReplay(scene.primary, scene.standby), await cutReplication(scene, [scene.other], 1000)),
    begin: (scene) => loseHost(scene, scene.primary),
    target: 30,
  },
  switchover_archive_hangs: {
    parameters: { archive_mode: 'on', archive_command: 'while test -e ../archive-hangs; do sleep 1; done' },
    prepare: lasting(1000, async ({ primary }) => {
      const marker = join(primary.dataDir, '../archive-hangs')
      writeFileSync(marker, '', { flag: 'wx' })
      await primary.sql('SELECT pg_switch_wal()')
      return () => rmSync(marker)
    }),
    begin: switchover,
    cause: /archive(r|_command)/,
    target: 6,
    atLeast: 12,
    isPlanned: true,
  },
  switchover_logical_stuck: { ...STUCK_CONSUMER, begin: switchover },
  restart_logical_stuck: { ...STUCK_CONSUMER, begin: (scene) => order(scene, 'restart', scene.primary.name) },
  switchover_not_streaming: {
    prepare: (scene) => cutReplication(scene, [scene.standby, scene.other], 5000),
    begin: switchover,
    cause: HUNG.port_unreachable.cause,
    atLeast: 15,
    isPlanned: true,
  },
  store_8: { ...dcsStall(8, false), target: NO_GAP },
  store_30: dcsStall(30, false),
  store_8_failsafe: { ...dcsStall(8, true), target: NO_GAP },
  store_30_failsafe: { ...dcsStall(30, true), target: NO_GAP },
  store_30_failsafe_replica_down: { ...dcsStall(30, true), prepare: (scene) => loseHost(scene, scene.other) },
  diverged: {
    prepare: (scene) => cutReplication(scene, [scene.standby, scene.other], 5000),
    begin: async (scene) => {
      const { primary, clients } = scene
      const reconnect = await loseHost(scene, primary)
      return repeat(1000, async () => {
        if (primary.isRunning || clients.sessions.commits.at(-1)?.target === primary.name) return
        await reconnect()
        await primary.start()
      })
    },
    cause: /\d+ (commit|transaction)/,
    atLeast: 45,
  },
  connections_full: {
    begin: ({ primary }) => fillConnections(applicationAt(primary)),
    cause: SLOTS_FULL,
    atLeast: 40,
    atMost: 40,
  },
  connections_full_agent_too: {
    begin: ({ primary }) => lockAgentOut(primary),
    cause: SLOTS_FULL,
    atLeast: 40,
    atMost: 40,
  },
}
