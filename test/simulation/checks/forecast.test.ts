/**
 * Compares the forecast of `status` with what really happens when a host is lost: which member leads, whether writes go on, and how much WAL is lost.
 * `FORECAST_STATES=2000` samples more cluster states, from number `FORECAST_FROM` on.
 * The simulated DCS is a single node. To imitate the embedded Raft, the test stops it whenever no majority of the Raft voters is running.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Forecast } from '../../../src/diagnostics/status/reading/read-state.ts'
import { type ClusterState, clusterStateOf } from '../../../src/diagnostics/status/state.ts'
import { Rng } from '../engine/random.ts'
import { CATALOGUE } from '../faults/catalogue.ts'
import type { FaultKind } from '../faults/fault.ts'
import { crashHost } from '../faults/processes.ts'
import { perform, type Stage } from '../scenario.ts'
import { factsSeenBy, standInForRaft } from './forecast-facts.ts'

const STATES = Number(process.env['FORECAST_STATES'] ?? 60)
const FROM = Number(process.env['FORECAST_FROM'] ?? 0)

const TAGS = [
  {},
  {},
  {},
  {},
  {},
  { nofailover: true },
  { nosync: true },
  { failover_priority: 2 },
  { sync_priority: 3 },
  { replicatefrom: 'b' },
]

/**
 * The faults of hosts that an agent can observe. Faults that show only during a promotion, such as a failing pre_promote script, are left out because
 * they cannot be forecast.
 */
const OF_HOSTS: readonly FaultKind[] = [
  'agent killed',
  'agent frozen',
  'agent stopped',
  'postmaster killed',
  'postmaster frozen',
  'host crashed',
  'host frozen',
  'replay lags',
  'bulk load',
  'leader key deleted',
  'switchover',
  'restart',
  'reinitialize',
  'paused',
]
/**
 * These faults are used only with an external DCS, because the imitated Raft has no network. They last at least `NOTICED_MS` before the forecast, so
 * that the agents notice them.
 */
const OF_NETWORK: readonly FaultKind[] = ['member isolated', 'member without store', 'store hangs']
const NOTICED_MS = 9000

type Moment = 'settled' | 'during a fault' | 'after a fault'

interface Sample {
  readonly moment: Moment
  readonly told: Forecast
  /**
   * No server's WAL advanced between the forecast and the loss. The new leader must then be one that the forecast named, not just any member that
   * could take over.
   */
  readonly isStill: boolean
  /** A description of the forecast's mistake. `null`: the forecast was right, or said "unknown". */
  readonly wrong: string | null
}

async function disturb(stage: Stage, rng: Rng, moment: Moment, kinds: readonly FaultKind[]): Promise<string> {
  const kind = rng.pick(kinds)
  const end = CATALOGUE[kind]({ world: stage.world, rng })
  await stage.run((OF_NETWORK.includes(kind) ? NOTICED_MS : 20) + rng.exponential(12_000))
  if (moment === 'during a fault') return kind
  end?.()
  await stage.run(20 + rng.exponential(6000))
  return kind
}

/** Where the WAL of each server ends. A write between the forecast and the loss can change which server is ahead. */
function walEnds({ world }: Stage): string {
  return [...world.hosts.values()].map(({ server }) => server.files?.position.lsn).join()
}

/** Lists the writable servers. A frozen former primary is left out, because it acknowledges nothing although its state is still writable. */
function runningPrimaries({ world }: Stage): readonly string[] {
  const hosts = [...world.hosts.values()]
  return hosts.filter(({ server }) => server.isWritable && server.postmaster?.process.isRunning).map(({ name }) => name)
}

async function whatHappens(stage: Stage): Promise<{ leader: string | null; writes: boolean; lostBytes: number }> {
  const { writer, durability } = stage.world
  const lostBefore = durability.lostBytes
  await stage.run(75_000)
  const { lastAckAt } = writer
  await stage.run(3000)
  const writes = writer.lastAckAt > lastAckAt
  // In failsafe mode a primary writes without the leader key.
  const leader = (writes ? runningPrimaries(stage).join() : stage.holder) ?? null
  return { leader, writes, lostBytes: durability.lostBytes - lostBefore }
}

function mistakes(
  state: ClusterState,
  told: Forecast,
  seen: Awaited<ReturnType<typeof whatHappens>>,
  { isStill, mustSurvive }: { readonly isStill: boolean; readonly mustSurvive: boolean },
): readonly string[] {
  const isGreen = state.verdict.code === 'writable' && state.problems.length === 0
  const green = mustSurvive && isGreen && !seen.writes ? ['status was green'] : []
  if (told.writes === 'unknown') return green
  const able = state.members.filter(({ takeover }) => takeover?.can)
  const leaders =
    isStill || told.leaders.length === 0 ? told.leaders : [...told.leaders, ...able.map(({ name }) => name)]
  // A DCS without a quorum expires no key, so the leader key may still name the lost member.
  const isKeyStale = !seen.writes && told.because?.includes('quorum')
  const isLeaderRight = isKeyStale || (seen.leader === null ? leaders.length === 0 : leaders.includes(seen.leader))
  const isBound = told.lostBytes !== null && (isStill || state.settings.sync !== 'off')
  return [
    ...green,
    ...(seen.writes === (told.writes === 'continue') ? [] : ['writes']),
    ...(isLeaderRight ? [] : ['leader']),
    ...(isBound && seen.lostBytes > (told.lostBytes ?? 0) ? ['loss'] : []),
  ]
}

/**
 * Takes the forecast of `status`, crashes one host, and compares the forecast with what happens.
 * @returns `null` if no agent was running that could give a forecast
 */
async function loseOneHost(seed: string): Promise<Sample | null> {
  const rng = new Rng(seed)
  const members = ['a', 'b', 'c', 'd', 'e'].slice(0, rng.int(2, 5))
  const voters = rng.pick([[], [], members, members, [...members, 'w1'], [...members, 'w1', 'w2']])
  const tags = Object.fromEntries(members.slice(1).map((name) => [name, rng.pick(TAGS)]))
  const config = {
    synchronous_mode: rng.pick([false, true, 'quorum']),
    // Without any standby, a strict cluster would never take its first write.
    synchronous_mode_strict: rng.chance(0.6) && !('nosync' in (tags['b'] ?? {})),
    synchronous_node_count: rng.int(1, 2),
    failsafe_mode: rng.chance(0.3),
    check_timeline: rng.chance(0.3),
  }
  const moment = rng.pick<Moment>(['settled', 'settled', 'during a fault', 'after a fault'])
  let sample: Sample | null = null
  const play = async (stage: Stage): Promise<void> => {
    const { world } = stage
    const lost = new Set<string>()
    const group = standInForRaft(world, voters, lost)
    const lose = (name: string): void => {
      lost.add(name)
      if (world.hosts.has(name)) crashHost(world, stage.host(name))
    }
    const others = [...stage.standbys.map(({ name }) => name), ...voters.slice(members.length)]
    if (others.length > 1 && rng.chance(0.35)) lose(rng.pick(others))
    await stage.run(45_000 + rng.between(0, 5000))
    const kinds = [...OF_HOSTS, ...(voters.length === 0 ? OF_NETWORK : [])]
    const fault = moment === 'settled' ? null : await disturb(stage, rng, moment, kinds)
    const agents = [...world.hosts.values()].flatMap(({ agent }) =>
      agent?.process.isRunning && agent.servesStatus ? [agent] : [],
    )
    const before = walEnds(stage)
    const facts = agents.length === 0 ? null : await factsSeenBy(world, rng.pick(agents), group)
    const state = facts && clusterStateOf(facts)
    if (!state?.forecasts.length) return
    const ofLeader = state.forecasts.find(({ host }) => host === state.lockOwner)
    const told = ofLeader && rng.chance(0.5) ? ofLeader : rng.pick(state.forecasts)
    lose(told.host)
    await stage.run(50)
    const isStill = walEnds(stage) === before
    const seen = await whatHappens(stage)
    const found = mistakes(state, told, seen, { isStill, mustSurvive: voters.length >= 3 })
    const story = { seed, found, moment, fault, config, tags, voters, lost: [...lost], told, seen }
    sample = { moment, told, isStill, wrong: found.length === 0 ? null : JSON.stringify(story) }
  }
  const options = { writeEveryMs: 1000 }
  const scenario = { name: seed, members, tags, config, options, guard: { name: 'none', out: {} }, play }
  assert.deepEqual((await perform(scenario, { guarded: true })).violations, [], seed)
  return sample
}

test('the forecast of "status" for the loss of a member or a witness either matches what happens after that loss, or says "unknown"', async (t) => {
  const samples: Sample[] = []
  for (let state = FROM; state < FROM + STATES; state += 1) {
    const sample = await loseOneHost(`forecast/${state}`)
    if (sample) samples.push(sample)
  }
  const count = (moment: Moment, writes: Forecast['writes']): number =>
    samples.filter((one) => one.moment === moment && one.told.writes === writes).length
  for (const moment of ['settled', 'during a fault', 'after a fault'] as const) {
    const figures = (['continue', 'stop', 'unknown'] as const).map((writes) => `${count(moment, writes)} ${writes}`)
    t.diagnostic(`${moment}: ${figures.join(', ')}`)
  }
  t.diagnostic(`${samples.filter(({ isStill }) => isStill).length} of ${samples.length} without a write in between`)
  const wrong = samples.flatMap((one) => one.wrong ?? [])
  assert.equal(wrong.join('\n'), '')
  const settled = samples.filter(({ moment }) => moment === 'settled').length
  assert.ok(count('settled', 'unknown') < settled * 0.05)
  assert.ok(count('settled', 'continue') > 0 && count('settled', 'stop') > 0 && samples.length > STATES * 0.9)
})

/**
 * Seeds that once exposed a wrong forecast. A change of the simulator may make them play other incidents, so
 * src/diagnostics/status/forecast/forecast.test.ts tests the same rules directly.
 */
for (const [state, story] of [
  [5482, 'a frozen former primary stays frozen while its successor is lost'],
  [5504, 'a standby that has just rejoined still reports its old timeline'],
  [5846, 'the leader has dropped a synchronous standby since it last read the sync key'],
  [5953, 'the agent of a voter that an election needs is stopping'],
  [720515, 'a member has started since the DCS was last read'],
  [730057, 'a member that has just returned is not in the failsafe key yet'],
  [730169, 'the agent of the leader is shutting down and still answers'],
  [821088, 'the agent of a voter is shutting down, so that no further voter can be spared'],
  [831480, 'the former leader returns while its successor is being promoted'],
] as const)
  test(`the forecast for the loss of a host is not wrong when ${story}`, async () => {
    const sample = await loseOneHost(`forecast/${state}`)
    assert.equal(sample?.wrong, null)
  })
