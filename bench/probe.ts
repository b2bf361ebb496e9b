import { randomInt } from 'node:crypto'
import { longestOutage } from '../src/ctl/drill/checker.ts'
import type { Commit } from '../src/ctl/drill/record.ts'
import type { End } from '../test/chaos/gray-faults.ts'
import { DrillClients } from '../test/harness/drill-clients.ts'
import type { Member } from '../test/harness/member.ts'
import { Session } from '../test/harness/sql.ts'
import { sleep, until } from '../test/harness/wait.ts'
import { type Bench, HEAL_MS } from './bench.ts'
import { startLoad, startWrites } from './load.ts'
import { startMix } from './mix.ts'
import type { Figures } from './run.ts'

const OUTAGE_LIMIT_MS = 120_000
const REJOIN_LIMIT_MS = 180_000
/** The sessions of a killed postmaster end within this time. */
const AFTERMATH_MS = 100

/** What a step of a run can use. */
export interface Moment {
  readonly clients: DrillClients
  /** Registers the repair of a fault. It runs when commits have resumed, or when the run fails. */
  readonly repair: (end: End) => void
}

export interface Probe {
  readonly before?: (old: Member) => Promise<void>
  /** Set if the failover waits for the lease to expire. The outage then depends on where in the agent's cycle the event falls, so that is random. */
  readonly waitsForLease?: boolean
  /** Runs just before the event, while the clients write. It may delay their commits, so the outage is then measured from the event on. */
  readonly load?: (old: Member, moment: Moment) => Promise<void>
  readonly act: (old: Member, moment: Moment) => Promise<void>
  /** The same member may be the primary afterwards. */
  readonly inPlace?: boolean
  /** The former primary returns this long after the event, however soon it was replaced. On a busy cluster its successor is busy from then on. */
  readonly returnsAfterMs?: number
  /** How long to go on writing after writes were possible again. */
  readonly watchMs?: number
  /** The former primary stays off when the run ends, so that the next run can time its event from that member's return. */
  readonly staysOff?: boolean
  readonly after?: (old: Member) => Promise<void>
}

/** Writes to every member while something happens to the cluster. */
export async function probe(bench: Bench, steps: Probe): Promise<Figures> {
  const { cluster, router, timing, hasFastFailover, options } = bench
  const { inPlace = false, watchMs = 1000 } = steps
  const old = await bench.healthy()
  await steps.before?.(old)
  const repairs: End[] = []
  const repairAll = async (): Promise<void> => {
    for (const end of repairs.splice(0)) await end()
  }
  const clients = await DrillClients.start(cluster, {
    everyMs: options.everyMs,
    ...(router && { application: router }),
  })
  const moment: Moment = { clients, repair: (end) => void repairs.push(end) }
  const direct = (): readonly Commit[] => clients.commits.filter(({ target }) => target !== null)
  const routed = (): readonly Commit[] => clients.commits.filter(({ target }) => target === null)
  const commitsGoOn = async (): Promise<void> => {
    const now = performance.now()
    for (const commits of router ? [direct, routed] : [direct])
      await until('commits go on', OUTAGE_LIMIT_MS, () => commits().some(({ sentAt }) => sentAt > now))
  }
  try {
    const load = await startLoad(old, options.conditions)
    repairs.push(load.stop)
    if (options.conditions.load === 'mixed') repairs.push(await startMix(bench.world, old, bench.runs))
    await commitsGoOn()
    await sleep(1000 + (steps.waitsForLease ? randomInt(hasFastFailover ? 500 : timing.loopWait * 1000) : 0))
    await steps.load?.(old, moment)
    const since = performance.now()
    await steps.act(old, moment)
    const actedAt = performance.now()
    const first = await until('commits resume', OUTAGE_LIMIT_MS, () =>
      direct().find(({ sentAt, target, isLate }) =>
        inPlace ? sentAt > actedAt + AFTERMATH_MS && !isLate : sentAt > since && target !== old.name,
      ),
    )
    const next = cluster.member(first.target ?? '')
    await sleep(Math.max(0, first.at + watchMs - performance.now()))
    await repairAll()
    await steps.after?.(old)
    // A former primary that resumes or is reconnected gets a second in which it could wrongly acknowledge commits.
    if (old.isRunning && next !== old && steps.waitsForLease) await sleep(1000)
    await commitsGoOn()
    await clients.stop()
    if (steps.returnsAfterMs !== undefined) {
      await sleep(Math.max(0, since + steps.returnsAfterMs - performance.now()))
      if (options.conditions.load === 'busy') repairs.push(startWrites(next).stop)
    }
    const rejoin = !old.isRunning && next !== old && !steps.staysOff ? { rejoinMs: await rejoinMs(old, next) } : {}
    await repairAll()
    if (!steps.staysOff) await cluster.revive()
    await bench.healthy()
    const { acknowledged, lost, twoWriters } = await clients.findings(since)
    const gapMs = (commits: readonly Commit[]): number => {
      const counted = steps.load ? commits.filter(({ at }) => at > since) : commits
      return longestOutage(counted, since, since).ms
    }
    return {
      gapMs: gapMs(direct()),
      ...(router && { routerGapMs: gapMs(routed()) }),
      dualWriteMs: Math.max(0, ...twoWriters.map(({ fromMs, toMs }) => Math.max(1, toMs - fromMs))),
      moved: Number(next !== old),
      ...rejoin,
      acknowledged,
      lost,
      ...load.figures,
    }
  } finally {
    await Promise.all([repairAll(), clients.stop()])
  }
}

/** Starts the agent, and waits until the primary itself sees it stream, because the agents publish a state up to `loop_wait` later. */
export function rejoinMs(old: Member, primary: Member): Promise<number> {
  return streamsAfterMs(old, primary, () => old.start())
}

/** Times how long it takes from `begin` until a new connection of this member streams. */
export async function streamsAfterMs(
  member: Member,
  primary: Member,
  begin: () => Promise<unknown>,
  limitMs = REJOIN_LIMIT_MS,
): Promise<number> {
  const streams = `SELECT FROM pg_stat_replication WHERE application_name = $1 AND state = 'streaming'
    AND backend_start > (SELECT backend_start FROM pg_stat_activity WHERE pid = pg_backend_pid())`
  // A single session is used, because each login would take CPU time from the member that rejoins.
  const session = await Session.open(primary.server, HEAL_MS)
  try {
    const startedAt = performance.now()
    await begin()
    const isStreaming = async (): Promise<boolean> => (await session.query(streams, [member.name])).length > 0
    await until(`${member.name} streams`, limitMs, isStreaming)
    return Math.ceil(performance.now() - startedAt)
  } finally {
    session.destroy()
  }
}
