// Tests a "short" `fast_failover_timeout`, which is one below 1 s; these tests use 0.5 s. It is armed only after a trial period has shown that the
// gaps between answered heartbeats ("silences") are short enough. Otherwise the default timeout of 1.5 s is armed.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { KEYS, viewFromKeys } from '../../../src/cluster/keys/view.ts'
import type { JsonObject } from '../../../src/cluster/text/json.ts'
import { aborted } from '../../../src/ports/clock.ts'
import { crashHost } from '../faults/processes.ts'
import { isolate } from '../faults/wires.ts'
import type { Stage } from '../scenario.ts'
import { REAL_STORES } from '../store/styles.ts'
import {
  fallbackOf,
  hasConfiguredTimeout,
  type Incident,
  playArmed,
  replicaNames,
  restartAgent,
  votersOf,
} from './incidents.ts'

const SHORT = { synchronous_mode: 'quorum', fast_failover_timeout: 0.5 }

async function assertClean(incident: Incident): Promise<void> {
  const play: Incident['play'] = async (stage) => {
    // Until then no standby could take over, so no voter would consent.
    await stage.until(
      'a standby is synchronous',
      () => viewFromKeys(stage.world.store.tree.keys).sync.voters.length > 0,
    )
    await incident.play(stage)
  }
  const [violation] = await playArmed({ ...incident, config: { ...SHORT, ...incident.config }, play })
  if (violation !== undefined) assert.fail(violation)
}

const published = ({ world, leader }: Stage): string =>
  world.store.tree.keys.get(KEYS.members + leader.name)?.text ?? ''
const says = (stage: Stage, reason: RegExp, limitMs = 15_000): Promise<void> =>
  stage.until(`it says ${reason}`, () => reason.test(published(stage)), limitMs)
const arms = (stage: Stage, limitMs: number): Promise<void> =>
  stage.until('it arms', () => hasConfiguredTimeout(stage), limitMs)

function configure({ world }: Stage, changes: JsonObject): void {
  const config = JSON.parse(world.store.tree.keys.get(KEYS.config)?.text ?? '{}') as JsonObject
  world.store.tree.put(KEYS.config, JSON.stringify({ ...config, ...changes }), null, null)
}

async function pauseAgent(stage: Stage, ms: number): Promise<void> {
  const { process } = stage.leader.agent ?? assert.fail()
  process.freeze()
  await stage.run(ms)
  process.thaw({ timersFirst: true })
}

/** Asserts that a lost primary's leader key is revoked after the default timeout: not sooner, and not only after `ttl`. */
async function failsOverByDefault(stage: Stage): Promise<void> {
  const { leader, world } = stage
  await stage.until('the default is armed', () => fallbackOf(stage) === 1.5, 3000)
  await stage.run(300)
  crashHost(world, leader)
  await stage.run(1100)
  stage.expect(stage.holder === leader.name, 'the voters keep their promise')
  await stage.until('the key is revoked', () => stage.holder !== leader.name, 1400)
}

/** The timeout that the leader advises in its member key, where it says why the configured timeout is not armed. */
const advised = (stage: Stage): number => Number(/of at least ([\d.]+)/.exec(published(stage))?.[1])

for (const mode of [true, 'quorum'])
  test(`a primary whose host crashes loses its leader key within 0.7 s, and its successor arms fast failover: synchronous_mode ${mode}`, () =>
    assertClean({
      config: { synchronous_mode: mode },
      options: { store: { ...REAL_STORES.raft, tellsAll: true, watchDelayMs: 5 } },
      async play(stage) {
        const { leader: old, world } = stage
        await stage.run(10_000)
        crashHost(world, old)
        stage.expect(await world.until(() => stage.holder !== old.name, 700, 10), 'the key is revoked')
        await stage.until('the successor arms', () => stage.primary !== old && votersOf(stage).length === 1, 15_000)
      },
    }))

for (const [seconds, handOvers] of [
  [0.5, 1],
  [1.5, 0],
] as const)
  test(`when fast_failover_timeout is set to ${seconds} s, the primary asks ${handOvers} time(s) to hand the Raft leadership to another member`, () =>
    assertClean({
      config: { fast_failover_timeout: seconds + 0.1 },
      async play(stage) {
        const agent = stage.leader.agent ?? assert.fail()
        const before = agent.raftHandOvers
        configure(stage, { fast_failover_timeout: seconds })
        await stage.run(60_000)
        assert.equal(agent.raftHandOvers - before, handOvers)
      },
    }))

test("the voters revoke an isolated primary's leader key without delay, even if their probe of its PostgreSQL gets no answer", () =>
  assertClean({
    async play(stage) {
      const { leader: old, world, standbys } = stage
      // The simulated probe would give up at once. This makes it wait for its time limit, as a real probe does.
      for (const { agent } of standbys) {
        const { recovery } = agent?.ha ?? assert.fail()
        recovery.roleOf = (_server, signal) => aborted(signal).then(() => 'unknown')
      }
      const { fastFailover } = standbys[0]?.agent ?? assert.fail()
      const receive = fastFailover.receive.bind(fastFailover)
      let heartbeats = 0
      fastFailover.receive = (request) => {
        if (request.kind === 'heartbeat') heartbeats += 1
        return receive(request)
      }
      await world.until(() => heartbeats > 0, 1000, 1)
      // One voter has just received a heartbeat. This wait lets the other voter receive it too.
      await stage.run(20)
      const heal = isolate(world, old.name)
      stage.expect(await world.until(() => stage.holder !== old.name, 540, 1), 'the key is revoked')
      heal()
      await stage.settled()
    },
  }))

test('an isolated primary is suspended before its successor takes writes', () =>
  assertClean({
    async play(stage) {
      const { leader: old, world } = stage
      const heal = isolate(world, old.name)
      await stage.until('it is replaced', () => world.singleWriter.writers().some((one) => one !== old.server), 2000)
      heal()
      await stage.settled()
    },
  }))

test('a heartbeat silence of over half the short timeout makes the leader use the default timeout for five minutes, and report the length of that silence', () =>
  assertClean({
    members: ['a', 'b'],
    async play(stage) {
      await pauseAgent(stage, 280)
      await says(
        stage,
        /last 5 minutes was (2[89]|3[0-7])\d ms; that needs a fast_failover_timeout of at least 0\.[678]"/,
      )
      stage.expect(!(await stage.world.until(() => fallbackOf(stage) !== 1.5, 260_000, 100)), 'the default stays armed')
      await arms(stage, 50_000)
      stage.expect(stage.leader.peerGuard.suspensions === 0, 'it was never suspended')
    },
  }))

test("after stalls of the leader's agent, the timeout that the leader recommends can be armed, and stays armed when the same stalls recur", () =>
  assertClean({
    async play(stage) {
      const pauses = async (): Promise<void> => {
        for (let round = 0; round < 12; round++) await pauseAgent(stage, 300).then(() => stage.run(1007))
      }
      await pauses()
      await says(stage, /longest silence/)
      configure(stage, { fast_failover_timeout: advised(stage) })
      await arms(stage, 15_000)
      await pauses()
      stage.expect(hasConfiguredTimeout(stage), 'it is armed')
    },
  }))

for (const timeout of [0.5, 0.9])
  test(`if the primary's host crashes while a new timeout of ${timeout} s is still being measured, the leader key is revoked after the default timeout`, () =>
    assertClean({
      config: { fast_failover_timeout: 1.5 },
      async play(stage) {
        configure(stage, { fast_failover_timeout: timeout })
        await says(stage, /being measured/)
        await failsOverByDefault(stage)
      },
    }))

test("if the primary's host crashes after its agent has stalled for 0.3 s, the leader key is revoked after the default timeout, not the short one", () =>
  assertClean({
    async play(stage) {
      await pauseAgent(stage, 300)
      await says(stage, /longest silence/)
      await failsOverByDefault(stage)
    },
  }))

test("after the primary's agent restarts, it arms the default timeout first, not the configured short one", () =>
  assertClean({
    async play(stage) {
      stage.leader.agent?.fastFailover.expectReplacement()
      await stage.run(500)
      restartAgent(stage, stage.leader)
      await failsOverByDefault(stage)
    },
  }))

async function beginTrial(stage: Stage): Promise<void> {
  configure(stage, { fast_failover_timeout: 0.6 })
  stage.expect(await stage.world.until(() => fallbackOf(stage) !== null, 15_000, 1), 'the trial begins')
}

const leavesShortTimeout = async (stage: Stage): Promise<void> =>
  stage.expect(await stage.world.until(() => !hasConfiguredTimeout(stage), 30_000, 1), 'the change begins')

/** Ways to change the armed timeout. Each function returns when the change begins, or up to 0.1 s before. */
const CHANGES: Readonly<Record<string, (stage: Stage) => Promise<void>>> = {
  'to the default after a stall of the agent': (stage) => pauseAgent(stage, 280),
  'to the default because the setting has changed': (stage) => {
    configure(stage, { fast_failover_timeout: 0.6 })
    return leavesShortTimeout(stage)
  },
  'from the default': (stage) => beginTrial(stage).then(() => stage.run(4950)),
}

for (const [name, change] of Object.entries(CHANGES)) {
  test(`a primary whose host crashes at any moment while the armed timeout changes ${name} loses its leader key within the default timeout`, async () => {
    for (const afterMs of [0, 2, 5, 10, 20, 40, 60, 80, 100, 120, 140, 170, 250, 600])
      await assertClean({
        async play(stage) {
          const { leader, world } = stage
          await change(stage)
          await stage.run(afterMs)
          crashHost(world, leader)
          const isRevoked = await world.until(() => stage.holder !== leader.name, 1700, 10)
          stage.expect(isRevoked, `the key is revoked after a loss at ${afterMs} ms`)
        },
      })
  })

  test(`when the armed timeout changes ${name}, fast failover stays armed and the primary is not suspended`, () =>
    assertClean({
      async play(stage) {
        const { peerGuard } = stage.leader
        const tickets = (): string => JSON.stringify(peerGuard.terms?.voters)
        const before = tickets()
        await change(stage)
        await stage.run(2000)
        stage.expect(fallbackOf(stage) === (name === 'from the default' ? null : 1.5), 'the timeout has changed')
        stage.expect(tickets() === before && peerGuard.suspensions === 0, 'the epoch goes on')
      },
    }))

  test(`isolating the primary, with or without a restart of its agent, while the armed timeout changes ${name} causes no second primary`, async () => {
    for (const afterMs of [0, 60, 150])
      for (const isRestarted of [false, true])
        await assertClean({
          async play(stage) {
            const { leader, world } = stage
            await change(stage)
            await stage.run(afterMs)
            if (isRestarted) restartAgent(stage, leader)
            const heal = isolate(world, leader.name)
            await stage.run(4000)
            heal()
            await stage.settled()
          },
        })
  })
}

test('fast failover stays armed when fast_failover_timeout is changed back and forth between the default and a short timeout', () =>
  assertClean({
    config: { fast_failover_timeout: 1.5 },
    async play(stage) {
      const tickets = (): string => JSON.stringify(stage.leader.peerGuard.terms?.voters)
      const before = tickets()
      // The change begins at several points of the default heartbeat interval, which is longer than the silence that a short timeout allows.
      for (const afterMs of [0, 100, 200, 280]) {
        await stage.run(afterMs)
        await beginTrial(stage)
        await arms(stage, 6000)
        configure(stage, { fast_failover_timeout: 1.5 })
        await stage.run(12_000)
      }
      stage.expect(tickets() === before, 'the epoch goes on')
      const { leader, world } = stage
      crashHost(world, leader)
      stage.expect(!(await world.until(() => stage.holder !== leader.name, 1100, 10)), 'the default is in force')
    },
  }))

test('once a short timeout is armed, it stays armed even if each heartbeat is answered only after the next one was sent', () =>
  assertClean({
    members: ['a', 'b'],
    config: { fast_failover_timeout: 1.5 },
    async play(stage) {
      const [{ agent, name } = assert.fail()] = stage.standbys
      const { fastFailover } = agent ?? assert.fail()
      const receive = fastFailover.receive.bind(fastFailover)
      const named: number[] = []
      fastFailover.receive = (request) => {
        const timeoutMs = request.kind === 'heartbeat' ? (request.timeout_ms ?? 1500) : null
        if (timeoutMs !== null && timeoutMs !== named.at(-1)) named.push(timeoutMs)
        return receive(request)
      }
      stage.world.network.degrade(name, stage.leader.name, { delayMs: 100, loss: 0 })
      await stage.run(1000)
      configure(stage, { fast_failover_timeout: 0.5 })
      await stage.run(30_000)
      stage.expect(named.join() === '1500,500', `the timeout changes once: ${named.join()}`)
    },
  }))

test('a primary whose replicas all crash disarms fast failover before its short peer lease expires, and so is not suspended', () =>
  assertClean({
    async play(stage) {
      for (const host of stage.standbys) crashHost(stage.world, host)
      await stage.run(2000)
      const { peerGuard } = stage.leader
      stage.expect(!peerGuard.isWatching() && peerGuard.suspensions === 0, 'it was never suspended')
    },
  }))

test('voters that ignore the short timeout in the heartbeats revoke the leader key only after the default timeout', () =>
  assertClean({
    async play(stage) {
      for (const { agent } of stage.standbys) {
        const { fastFailover } = agent ?? assert.fail()
        const receive = fastFailover.receive.bind(fastFailover)
        fastFailover.receive = (request) => {
          if (request.kind !== 'heartbeat') return receive(request)
          const { timeout_ms: _ignored, ...known } = request
          return receive(known)
        }
      }
      await stage.run(300)
      const { leader, world } = stage
      crashHost(world, leader)
      stage.expect(!(await world.until(() => stage.holder !== leader.name, 1300, 10)), 'they keep their promise')
      await stage.until('the key is revoked', () => stage.holder !== leader.name, 500)
    },
  }))

test('the restart or the loss of a replica does not count as a heartbeat silence', () =>
  assertClean({
    async play(stage) {
      const [one = assert.fail(), other = assert.fail()] = stage.standbys
      for (const host of [one, other]) restartAgent(stage, host)
      await stage.run(2000)
      await arms(stage, 10_000)
      crashHost(stage.world, other)
      await stage.run(5000)
      stage.expect(votersOf(stage).join() === one.name, 'it is armed with the other one')
    },
  }))

test('while the lease guard is too slow or cannot be timed, the default timeout is armed, and the short one returns once the guard is fast again', () =>
  assertClean({
    members: ['a', 'b'],
    async play(stage) {
      const { peerGuard } = stage.leader
      peerGuard.takesMs = 60
      await says(stage, /the lease guard takes 60 ms to suspend PostgreSQL; .* at least 0\.8"/, 70_000)
      peerGuard.takesMs = 'ENOENT'
      await says(stage, /the lease guard cannot be timed: ENOENT/, 70_000)
      stage.expect(fallbackOf(stage) === 1.5, 'the default is armed')
      peerGuard.takesMs = 41
      await arms(stage, 70_000)
    },
  }))

test('with a long round trip to the voters, the default timeout is armed, and the leader recommends a timeout that can then be armed', () =>
  assertClean({
    async play(stage) {
      const { leader, world } = stage
      for (const name of replicaNames(stage)) world.network.degrade(name, leader.name, { delayMs: 150, loss: 0 })
      // The delay varies, so the leader needs a while to see the longest silence, on which its advice is based.
      await stage.run(60_000)
      await says(stage, /longest silence .* that needs/)
      stage.expect(fallbackOf(stage) === 1.5 && votersOf(stage).length === 2, 'both replicas vote')
      configure(stage, { fast_failover_timeout: advised(stage) })
      await arms(stage, 30_000)
    },
  }))

test('a timeout of 1 s is armed at once, without a period of measuring under the default timeout', () =>
  assertClean({
    config: { fast_failover_timeout: 1.5 },
    async play(stage) {
      configure(stage, { fast_failover_timeout: 1 })
      stage.expect(!(await stage.world.until(() => fallbackOf(stage) !== null, 15_000, 100)), 'nothing stands in')
      const { leader, world } = stage
      crashHost(world, leader)
      await stage.until('the key is revoked', () => stage.holder !== leader.name, 1250)
    },
  }))

test('a timeout of 1 s is armed despite a slow lease guard and a stall of the agent, and the leader reports its longest heartbeat silences', () =>
  assertClean({
    config: { fast_failover_timeout: 1 },
    async play(stage) {
      const { leader, standbys } = stage
      // This wait moves the stall away from the moment at which a heartbeat is due. A stall at that moment would add a whole heartbeat interval to
      // the silence.
      await stage.run(100)
      leader.peerGuard.takesMs = 500
      await pauseAgent(stage, 600)
      await arms(stage, 2000)
      await stage.run(20_000)
      const report = leader.agent?.fastFailover.silences() ?? assert.fail('it reports nothing')
      const [longest = 0, second = 0] = report.longest_seconds
      stage.expect(longest >= 0.6 && longest < 0.8 && second < 0.25, `one long silence: ${longest}, ${second}`)
      stage.expect(report.smallest_safe_timeout === Math.ceil(longest * 20) / 10, 'the safe timeout is twice that')
      stage.expect(report.observed_seconds >= 10 && votersOf(stage).length === 2, 'it is armed and measures')
      stage.expect(standbys[0]?.agent?.fastFailover.silences() === null, 'a replica reports none')
    },
  }))
