import type { JsonObject } from '../../../src/cluster/text/json.ts'
import { isolate } from '../faults/wires.ts'
import { perform, type Scenario, type Stage } from '../scenario.ts'
import { STORE } from '../store/service.ts'
import type { Host } from '../world/host.ts'
import { WITNESS } from '../world/witness.ts'

export type Incident = Pick<Scenario, 'members' | 'config' | 'options' | 'tags' | 'filters' | 'play'>

/** The voters of the primary; none where it is not armed. */
export function votersOf({ primary }: Stage): readonly string[] {
  const state = primary?.agent?.fastFailover.state()
  return state?.armed ? state.voters : []
}

/** The fallback timeout in seconds that the primary uses instead of the configured `fast_failover_timeout`, or `null` if it uses none. */
export function fallbackOf({ primary }: Stage): number | null {
  const state = primary?.agent?.fastFailover.state()
  return state?.armed ? (state.fallback?.timeout ?? null) : null
}

export const hasConfiguredTimeout = (stage: Stage): boolean =>
  votersOf(stage).length === stage.standbys.length && fallbackOf(stage) === null

export function doesWitnessVote({ primary }: Stage): boolean {
  const state = primary?.agent?.fastFailover.state()
  return state?.armed === true && state.witness === WITNESS
}

/** Plays an incident on a cluster in which every replica is a voter. @returns the violations, in words */
export async function playArmed(incident: Incident, seed = 'fast failover'): Promise<readonly string[]> {
  const scenario: Scenario = {
    ...incident,
    name: seed,
    guard: { name: 'the peer lease', out: {} },
    config: { ttl: 30, loop_wait: 10, retry_timeout: 10, fast_failover: true, ...incident.config },
    async play(stage) {
      await stage.until('it is armed', () => hasConfiguredTimeout(stage))
      if (incident.options?.witness) await stage.until('the witness votes', () => doesWitnessVote(stage))
      await stage.run(3000)
      await incident.play(stage)
    },
  }
  const { violations, trace } = await perform(scenario, { guarded: true, traceLines: 40 })
  return violations.map(({ invariant, text }) => [`${invariant}: ${text}`, ...trace].join('\n'))
}

/** @returns a function that ends the cut */
export function cutFrom(stage: Stage, host: Host, others: readonly string[]): () => void {
  const ends = others.map((other) => stage.world.network.cutBothWays(host.name, other))
  return () => ends.forEach((end) => end())
}

export const replicaNames = (stage: Stage): readonly string[] => stage.standbys.map(({ name }) => name)

export function restartAgent({ world }: Stage, host: Host): void {
  host.agent?.kill()
  world.startAgent(host)
}

/** With these settings every waiting period of the fast failover protocol is longer than a promotion, and the DCS lease does not expire meanwhile. */
const SLOW: JsonObject = { ttl: 150, retry_timeout: 60, fast_failover_timeout: 10 }
const WATCH_MS = 30_000

const slow = (play: Incident['play']): Incident => ({
  config: SLOW,
  play: (stage) => play(stage).then(() => stage.run(WATCH_MS)),
})

/** An incident in which the old primary is cut off until a replica takes writes, and then reaches the replicas again, but not the DCS. */
const returns = (meanwhile: (stage: Stage, successor: Host) => void): Incident =>
  slow(async (stage) => {
    const old = stage.leader
    cutFrom(stage, old, [STORE])
    const heal = cutFrom(stage, old, replicaNames(stage))
    await stage.until('a replica takes writes', () =>
      stage.world.singleWriter.writers().some((one) => one !== old.server),
    )
    meanwhile(stage, stage.host(stage.holder ?? ''))
    heal()
  })

/** The primary reaches only one voter. */
const oneVoterLeft = (meanwhile: (stage: Stage, voter: Host) => void): Incident =>
  slow(async (stage) => {
    const [lost = '', left = ''] = replicaNames(stage)
    // Without `nofailover`, the other replica would leave the election to this voter, which has more WAL and still sees the primary.
    stage.host(left).tags = { nofailover: true }
    cutFrom(stage, stage.leader, [STORE, lost])
    await stage.run(7500)
    meanwhile(stage, stage.host(left))
  })

export const FIVE = ['a', 'b', 'c', 'd', 'e']

/** Splits five members so that the primary keeps `kept` voters. They and the primary reach neither the DCS nor the other voters. */
async function split(stage: Stage, kept: number): Promise<void> {
  const names = replicaNames(stage)
  // Without `nofailover`, the other replicas would wait in the election for answers from these voters.
  for (const host of stage.standbys.slice(0, kept)) host.tags = { nofailover: true }
  await stage.run(12_000)
  for (const host of [stage.leader, ...stage.standbys.slice(0, kept)])
    cutFrom(stage, host, [STORE, ...names.slice(kept)])
}

const ofFive = (play: Incident['play']): Incident => ({ ...slow(play), members: FIVE })

/** The primary's agent stalls for good, with the longest grace. */
const withoutAgent = (play: Incident['play']): Incident => ({
  config: { ...SLOW, fast_failover_agent_grace: 30 },
  async play(stage) {
    await stage.run(10_000)
    stage.leader.agent?.process.freeze()
    await play(stage)
    await stage.run(WATCH_MS)
  },
})

/** The incidents in which one rule of the protocol alone prevents a split-brain (mutants.test.ts). */
export const INCIDENTS = {
  isolated: slow(async (stage) => void isolate(stage.world, stage.leader.name)),
  returns: { ...returns(() => {}), members: ['a', 'b'] },
  returnsToRestartedVoter: { ...returns(restartAgent), members: ['a', 'b'] },
  returnsToLeavingVoter: {
    ...returns((_, { agent }) => agent?.fastFailover.expectReplacement()),
    members: ['a', 'b'],
  },
  oneVoterLeft: oneVoterLeft(() => {}),
  lastVoterRestarts: oneVoterLeft(restartAgent),
  lateAnswers: slow(async (stage) => {
    const { network } = stage.world
    const { name } = stage.leader
    cutFrom(stage, stage.leader, [STORE])
    for (const voter of replicaNames(stage)) network.degrade(voter, name, { delayMs: 5500, loss: 0 })
    await stage.run(1700)
    for (const voter of replicaNames(stage)) network.cut(name, voter)
  }),
  guardStartHangs: slow(async (stage) => {
    const { leader } = stage
    let isBinding = false
    leader.peerGuard.bind = () => {
      isBinding = true
      return new Promise(() => {})
    }
    restartAgent(stage, leader)
    await stage.until('it arms again', () => isBinding)
    await stage.run(100)
    isolate(stage.world, leader.name)
  }),
  disarmedUnseen: slow(async (stage) => {
    const { leader } = stage
    cutFrom(stage, leader, replicaNames(stage))
    await stage.until('it disarms', () => !leader.peerGuard.isWatching())
    cutFrom(stage, leader, [STORE])
  }),
  witnessReleases: {
    ...slow(async (stage) => void cutFrom(stage, stage.leader, [STORE, ...replicaNames(stage)])),
    members: ['a', 'b'],
    options: { witness: true },
  },
  witnessRestarts: {
    ...slow(async (stage) => {
      cutFrom(stage, stage.leader, [STORE, ...replicaNames(stage)])
      await stage.until('it disarms', () => !stage.leader.peerGuard.isWatching())
      stage.world.witness.restart()
    }),
    members: ['a', 'b'],
    options: { witness: true },
  },
  isolatedInFallback: {
    config: { ...SLOW, synchronous_mode: 'quorum', fast_failover_timeout: 0.5 },
    async play(stage) {
      stage.leader.peerGuard.takesMs = 100
      await stage.until('it falls back', () => fallbackOf(stage) !== null, 70_000)
      await stage.run(1000)
      isolate(stage.world, stage.leader.name)
      await stage.run(5000)
    },
  },
  isolatedWithShortTimeout: {
    config: { ...SLOW, synchronous_mode: 'quorum', fast_failover_timeout: 0.5 },
    async play(stage) {
      isolate(stage.world, stage.leader.name)
      await stage.run(5000)
    },
  },
  isolatedAfterChange: {
    config: { ...SLOW, synchronous_mode: 'quorum', fast_failover_timeout: 0.5 },
    async play(stage) {
      const { leader, world } = stage
      leader.peerGuard.takesMs = 100
      await stage.until('it falls back', () => fallbackOf(stage) !== null, 70_000)
      leader.peerGuard.takesMs = 2
      stage.expect(await world.until(() => fallbackOf(stage) === null, 70_000, 10), 'it names the short timeout')
      await stage.run(20)
      isolate(world, leader.name)
      await stage.run(5000)
    },
  },
  agentStalls: withoutAgent(async () => {}),
  votersCannotLook: withoutAgent(async (stage) => {
    for (const { server } of stage.standbys) server.hidesActivity = true
  }),
  minority: ofFive((stage) => split(stage, 1)),
  majority: ofFive((stage) => split(stage, 2)),
} as const satisfies Record<string, Incident>
