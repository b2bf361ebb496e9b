import type { Coverage } from './checks/coverage.ts'
import { illness } from './checks/health.ts'
import { healingBoundMs, mustRecover } from './checks/recovery.ts'
import type { Violation } from './checks/violations.ts'
import { Rng } from './engine/random.ts'
import { putRight, sayWhichCopyCounts } from './faults/aftermath.ts'
import { promoteByHand, restoreByHand } from './faults/by-hand.ts'
import { CATALOGUE } from './faults/catalogue.ts'
import { standbysLeaveDuringCheckpoint } from './faults/checkpointer.ts'
import { drill } from './faults/drills.ts'
import type { PlannedFault } from './faults/fault.ts'
import { untilWithReinit } from './faults/reinit.ts'
import { faultDuringRewind, faultsDuringRecovery } from './faults/second-faults.ts'
import { withSites } from './faults/sites.ts'
import { planFaults, swarm, traitsOf } from './faults/swarm.ts'
import type { RealStore } from './store/styles.ts'
import { World } from './world/world.ts'

export interface RunRequest {
  readonly seed: string
  readonly hours: number
  /** The numbers of the faults that are left out. */
  readonly without: ReadonlySet<number>
  readonly traceLines: number
  /** The names of the invariants that are not checked. */
  readonly pardoned: ReadonlySet<string>
  /** The DCS that all clusters use. `null`: each seed draws one. */
  readonly store: RealStore | null
  /** All clusters have `fast_failover` on. Their heartbeats make the run several times slower. */
  readonly fastFailover?: boolean
  /** They also have `fast_failover_agent_grace`. */
  readonly hasGrace?: boolean
  /** The members are spread over sites. */
  readonly hasSites?: boolean
  /** All clusters but standby clusters have a WAL archive. */
  readonly hasArchive?: boolean
  /** `member cloned` is among the faults. */
  readonly hasClones?: boolean
  /**
   * How many times, after the hours of random faults, the primary is lost and further faults hit the recovery. Unless this is 0, the scripted faults
   * of `LAST_DRILLS` run afterwards.
   */
  readonly recoveries?: number
}

export interface RunResult {
  readonly seed: string
  readonly violation: Violation | null
  readonly simulatedMs: number
  readonly faults: readonly PlannedFault[]
  readonly promotions: number
  readonly rows: number
  /** How often the simulated DBA had to request a manual failover, because the members elected no leader by themselves. */
  readonly orders: number
  readonly longestOutageMs: number
  readonly trace: readonly string[]
  readonly configuration: string
  /** Labels that describe the cluster's configuration. The summary of a long run counts the seeds by label. */
  readonly traits: readonly string[]
  readonly coverage: Coverage
}

const STRETCH_MS = 600_000
const MEAN_MS = 50_000
const CHECKPOINT_MEAN_MS = 200_000
const DRILL_CHANCE = 0.5
/** Scripted faults that end a run. They reach states that random faults reach rarely or never. */
const LAST_DRILLS = [faultDuringRewind, restoreByHand, promoteByHand]

/** Simulates one seed, in rounds of ten minutes of random faults. After each round all faults end, and the cluster must recover. */
export async function runSeed(request: RunRequest): Promise<RunResult> {
  const rng = new Rng(`swarm/${request.seed}`)
  const { options: drawn, kinds: usual } = swarm(rng, request.seed, request)
  const kinds = request.hasClones ? [...usual, 'member cloned' as const] : usual
  const placed = request.hasSites ? withSites(drawn) : drawn
  const options = request.hasArchive && !placed.standby ? { ...placed, archive: true } : placed
  const fast = { fast_failover: true, ...(request.hasGrace && { fast_failover_agent_grace: 10 }) }
  const world = new World(
    request.fastFailover ? { ...options, dynamicConfig: { ...options.dynamicConfig, ...fast } } : options,
  )
  const happened: PlannedFault[] = []
  const bound = healingBoundMs(world)
  for (const host of world.hosts.values()) world.startAgent(host)
  await mustHeal(world, bound)
  let orders = 0
  for (let stretch = 0; world.scheduler.now < request.hours * 3_600_000; stretch++) {
    if (world.violations.found.length > 0) break
    const plan = { fromMs: world.scheduler.now, lengthMs: STRETCH_MS, meanMs: MEAN_MS, firstIndex: stretch * 1000 }
    const checkpoints = { ...plan, meanMs: CHECKPOINT_MEAN_MS, firstIndex: plan.firstIndex + 500 }
    const faults = [
      ...planFaults(new Rng(`plan/${request.seed}/${stretch}`), kinds, plan),
      ...planFaults(new Rng(`checkpointer/${request.seed}/${stretch}`), ['checkpointers busy'], checkpoints),
    ].filter((fault) => !request.without.has(fault.index))
    await endure(world, request.seed, faults, happened)
    if (!world.remote && !world.exemptions.allows('healing alone')) await mustRecover(world, null)
    orders += await mustHeal(world, bound)
    const drills = new Rng(`drill/${request.seed}/${stretch}`)
    if (world.violations.found.length > 0 || !drills.chance(DRILL_CHANCE)) continue
    await drill({ world, rng: drills }, bound)
    orders += await mustHeal(world, bound)
  }
  orders += await drillRecoveries(world, request)
  const result: RunResult = {
    seed: request.seed,
    violation: world.violations.found[0] ?? null,
    simulatedMs: world.scheduler.now,
    faults: happened,
    promotions: world.timelines.promotions,
    rows: world.durability.rows,
    orders,
    longestOutageMs: world.writer.longestOutageMs,
    trace: world.trace.lines(),
    traits: traitsOf(options),
    coverage: world.coverage,
    configuration: `${options.members.join(',')} ${JSON.stringify(options.tags)}${options.sites ? ` ${JSON.stringify(options.sites)}` : ''} ${JSON.stringify(options.dynamicConfig)} ${JSON.stringify(options.store)} ${JSON.stringify({ rewind: options.rewind, ...options.removal })}`,
  }
  world.close()
  return result
}

/** Runs the scripted faults that `recoveries` asks for. @returns how many manual failovers the simulated DBA had to request */
async function drillRecoveries(world: World, { seed, recoveries = 0 }: RunRequest): Promise<number> {
  let orders = 0
  const drills = Array.from({ length: recoveries }, () => faultsDuringRecovery)
  if (recoveries > 0) drills.push(...new Rng(`last drills/${seed}`).shuffle(LAST_DRILLS), standbysLeaveDuringCheckpoint)
  for (const [round, play] of drills.entries()) {
    if (world.violations.found.length > 0) break
    await play({ world, rng: new Rng(`recovery/${seed}/${round}`) })
    orders += await mustHeal(world, healingBoundMs(world))
  }
  return orders
}

async function endure(
  world: World,
  seed: string,
  faults: readonly PlannedFault[],
  happened: PlannedFault[],
): Promise<void> {
  const active = new Set<() => void>()
  for (const fault of faults) {
    world.scheduler.at(fault.atMs, () => {
      happened.push(fault)
      const end = CATALOGUE[fault.kind]({ world, rng: new Rng(`fault/${seed}/${fault.index}`) })
      if (!end) return
      active.add(end)
      world.scheduler.after(fault.lastsMs, () => {
        if (active.delete(end)) end()
      })
    })
  }
  await world.run(STRETCH_MS)
  for (const end of active) end()
  active.clear()
  putRight(world)
}

/** Reports a violation unless the cluster becomes healthy in time. @returns how many manual failovers the simulated DBA had to request */
async function mustHeal(world: World, boundMs: number): Promise<number> {
  world.trace.add('world', '--- all faults are over')
  const isWhole = (): Promise<boolean> => untilWithReinit(world, () => illness(world) === null, boundMs)
  let whole = await isWhole()
  const orders = !whole && sayWhichCopyCounts(world) ? 1 : 0
  if (orders > 0) whole = await isWhole()
  if (whole) world.wholeAgain()
  else if (world.violations.found.length === 0)
    world.violations.report('heals', `after ${boundMs / 1000} s: ${illness(world) ?? 'whole'}`)
  return orders
}
