import { hasConfiguredTimeout } from '../fast-failover/incidents.ts'
import { killAgent } from '../faults/processes.ts'
import { perform, type Stage } from '../scenario.ts'
import type { Filters } from '../world/filters.ts'
import { type Call, deny, intercepting, type Way, waysOf } from './calls.ts'
import type { Failure } from './failures.ts'
import { indispensableIn } from './indispensable.ts'
import { BOUND_MS, endsWithOneWriter, isPassedBackAndForth, showsObstacle, watchLock } from './judge.ts'
import type { Setup } from './setups.ts'

/** Members are named after their parts in the undisturbed failover. */
type Target = 'old' | 'winner' | 'other' | 'all'

/** One failover in which a call stays away, or in which agents are replaced at a call. */
export interface Trial {
  readonly name: string
  readonly setup: Setup
  readonly target: Target
  readonly hosts: readonly string[]
  readonly call: string
  readonly failure: Failure
  /** A number means that the agents are killed just before that call of the failover, counted from 0 over all members. */
  readonly way: Way | number
}

export interface Verdict {
  /** `null`: the failover ended as it should. */
  readonly fault: string | null
  /** Why the cluster had to wait until the call returned; `null`: it did not. */
  readonly excuse: string | null
  readonly trace: readonly string[]
}

interface Script {
  /** Handles the calls after the loss. */
  onCall(call: Call, stage: Stage): Promise<unknown>
  afterLoss(stage: Stage, old: string): Promise<void>
}

/** The processes of a killed server cannot exit while their disk hangs. */
const withKilledProcesses: Filters['postgres'] = (ports, { server }) => {
  Object.defineProperty(ports.postgres, 'hasKilledProcesses', { get: () => server.disk.isHung && !server.postmaster })
  return ports
}

function losePrimary(setup: Setup, script: Script, traceLines = 0): ReturnType<typeof perform> {
  let struck: Stage | null = null
  const ports = intercepting((call) => (struck ? script.onCall(call, struck) : call.proceed()))
  async function play(stage: Stage): Promise<void> {
    const { world } = stage
    if (setup.config['fast_failover'])
      stage.expect(await world.until(() => hasConfiguredTimeout(stage), BOUND_MS), 'fast failover is armed')
    await stage.run(world.rng.between(20_000, 30_000))
    const { leader } = stage
    world.trace.add(leader.name, `!!! the primary loses its ${setup.loss}`)
    struck = stage
    setup.lose(world, leader)
    // Acknowledgements that were already on their way do not count as the first commit.
    await stage.run(20)
    await script.afterLoss(stage, leader.name)
  }
  const { name, config, tags } = setup
  const scenario = {
    name,
    config,
    tags,
    filters: { ports, postgres: withKilledProcesses },
    options: { writeEveryMs: 500 },
    play,
  }
  return perform({ ...scenario, guard: { name: 'none', out: {} } }, { guarded: true, traceLines })
}

/** Plays the failover undisturbed, and derives the trials from its calls between the loss and the first commit. */
export async function trialsOf(setup: Setup): Promise<readonly Trial[]> {
  const calls: (Call & { readonly phase: string })[] = []
  const parts = new Map<string, Target>()
  const { violations } = await losePrimary(setup, {
    onCall(call, { holder, primary }) {
      calls.push({ ...call, phase: `${holder} ${primary?.name}` })
      return call.proceed()
    },
    async afterLoss(stage, old) {
      const { writer, scheduler, hosts } = stage.world
      const { now } = scheduler
      await stage.until('a successor commits', () => writer.lastAckAt > now && stage.holder !== old, BOUND_MS)
      for (const name of hosts.keys()) parts.set(name, name === stage.holder ? 'winner' : 'other')
      parts.set(old, 'old')
    },
  })
  if (violations[0]) throw new Error(`the undisturbed failover of ${setup.name} fails: ${violations[0].text}`)
  const trials = new Map<string, Trial>()
  for (const [step, { name: call, host, failure, phase }] of calls.entries()) {
    const part = parts.get(host.name) ?? 'other'
    for (const target of [part, 'all'] as const) {
      const hosts = target === 'all' ? [...parts.keys()] : [host.name]
      const add = (key: string, way: Trial['way'], word: string): void => {
        const name = `${setup.name}/${target}/${call}/${word}`
        if (!trials.has(key)) trials.set(key, { name, setup, target, hosts, call, failure, way })
      }
      for (const way of waysOf(failure))
        if (target !== 'all' || way !== 'unanswered') add(`${target} ${call} ${way}`, way, way)
      // A call that is repeated while the lock and the writer stay the same is no new step. All agents are replaced at the winner's steps.
      if (target !== 'all' || part === 'winner') add(`${target} ${call} ${phase}`, step, `replaced-${step}`)
    }
  }
  return [...trials.values()]
}

export async function runTrial(trial: Trial, traceLines = 0): Promise<Verdict> {
  const { way, hosts } = trial
  const hung: (() => void)[] = []
  const isLasting = way === 'fails' || way === 'hangs'
  let steps = 0
  let hasStruck = false
  let isAway = true
  let excuse: string | null = null
  const script: Script = {
    onCall(call, { world }) {
      const isHit = typeof way === 'number' ? steps++ === way : isAway && hosts.includes(call.host.name)
      if (isHit && hasStruck && call.name === trial.failure.takesAlong) return deny(call, 'hangs', hung)
      if (!isHit || call.name !== trial.call) return call.proceed()
      if (!hasStruck) world.trace.add(call.host.name, `!!! ${trial.name}`)
      hasStruck = true
      isAway = isLasting
      if (typeof way !== 'number') return deny(call, way, hung)
      for (const name of hosts) world.scheduler.after(0, () => killAgent(world, world.host(name), false))
      return new Promise(() => {})
    },
    async afterLoss(stage) {
      const { violations, trace } = stage.world
      const need = isLasting ? indispensableIn(trial) : null
      const takings = watchLock(stage)
      const hasEnded = await endsWithOneWriter(stage)
      stage.expect(hasStruck, 'the call is made, as in the undisturbed failover')
      if (violations.found.length > 0) return
      if (isPassedBackAndForth(takings, need))
        return violations.report(
          'fails over',
          `the lock is passed back and forth: ${takings.map(({ name }) => name).join(', ')}`,
        )
      if (hasEnded) return
      if (need === null) return violations.report('fails over', 'no server commits steadily')
      if (!need.isUnreported && !(await showsObstacle(stage)))
        return violations.report('fails over', 'no member shows a wait, problem or stall')
      excuse = need.because
      trace.add('', `!!! ${trial.call} works again`)
      isAway = false
      for (const goOn of hung) goOn()
      if (!(await endsWithOneWriter(stage))) violations.report('recovers', 'no server commits after the call returned')
    },
  }
  const { violations, trace } = await losePrimary(trial.setup, script, traceLines)
  const [first] = violations
  return { fault: first ? `${first.invariant}: ${first.text}` : null, excuse, trace }
}
