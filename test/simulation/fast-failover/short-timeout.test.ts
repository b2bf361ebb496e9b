// A timeout below 1 s, which is armed only on evidence, and the silences that every timeout measures.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { KEYS } from '../../../src/cluster/keys/view.ts'
import type { JsonObject } from '../../../src/cluster/text/json.ts'
import { aborted } from '../../../src/ports/clock.ts'
import { crashHost } from '../faults/processes.ts'
import { isolate } from '../faults/wires.ts'
import type { Stage } from '../scenario.ts'
import { REAL_STORES } from '../store/styles.ts'
import { type Incident, playArmed, replicaNames, restartAgent, votersOf } from './incidents.ts'

const SHORT = { synchronous_mode: 'quorum', fast_failover_timeout: 0.5 }

async function assertClean(incident: Incident): Promise<void> {
  const [violation] = await playArmed({ ...incident, config: { ...SHORT, ...incident.config } })
  if (violation !== undefined) assert.fail(violation)
}

const published = ({ world, leader }: Stage): string =>
  world.store.tree.keys.get(KEYS.members + leader.name)?.text ?? ''
const says = (stage: Stage, reason: RegExp, limitMs = 15_000): Promise<void> =>
  stage.until(`it says ${reason}`, () => reason.test(published(stage)), limitMs)
const arms = (stage: Stage, limitMs: number): Promise<void> =>
  stage.until('it arms', () => votersOf(stage).length === stage.standbys.length, limitMs)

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

/** The timeout in the advice of the published reason. */
const advised = (stage: Stage): number => Number(/of at least ([\d.]+)/.exec(published(stage))?.[1])

for (const mode of [true, 'quorum'])
  test(`a lost host loses its key within 0.7 s, and its successor arms: synchronous_mode ${mode}`, () =>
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

test('the probe of a host that answers nothing does not delay the revocation', () =>
  assertClean({
    async play(stage) {
      const { leader: old, world, standbys } = stage
      // The simulated probe gives up at once, whereas a real one waits for its limit.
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
      // Until the other voter has that heartbeat too.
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

test('a silence of over half the timeout disarms it for five minutes, with the figure', () =>
  assertClean({
    members: ['a', 'b'],
    async play(stage) {
      await pauseAgent(stage, 280)
      await says(
        stage,
        /last 5 minutes was (2[89]|3[0-7])\d ms; that needs a fast_failover_timeout of at least 0\.[678]"/,
      )
      stage.expect(!(await stage.world.until(() => votersOf(stage).length > 0, 260_000, 100)), 'it stays unarmed')
      await arms(stage, 50_000)
      stage.expect(stage.leader.peerGuard.suspensions === 0, 'it was never suspended')
    },
  }))

test('the timeout that it advises is armed, and holds under the same pauses', () =>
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
      stage.expect(votersOf(stage).length === 2, 'it is armed')
    },
  }))

test('pauses during the trial keep it from arming at all, so a failover waits for ttl', () =>
  assertClean({
    config: { fast_failover_timeout: 1.5 },
    async play(stage) {
      const { leader, world } = stage
      configure(stage, SHORT)
      await says(stage, /being measured/)
      await pauseAgent(stage, 2000)
      await says(stage, /was 2\d{3} ms; that needs a fast_failover_timeout of at least 4\.[123]"/)
      crashHost(world, leader)
      await stage.run(15_000)
      stage.expect(stage.holder === leader.name, 'the leader key is not revoked')
    },
  }))

test('the restart or the loss of a replica is no silence', () =>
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

test('a slow guard keeps it unarmed until the guard is quick again', () =>
  assertClean({
    members: ['a', 'b'],
    async play(stage) {
      const { peerGuard } = stage.leader
      peerGuard.takesMs = 60
      await says(stage, /the lease guard takes 60 ms to suspend PostgreSQL; .* at least 0\.8"/, 70_000)
      peerGuard.takesMs = 'ENOENT'
      await says(stage, /the lease guard cannot be timed: ENOENT/)
      peerGuard.takesMs = 41
      await arms(stage, 20_000)
    },
  }))

test('a long round trip is named with the timeout that holds it', () =>
  assertClean({
    async play(stage) {
      const { leader, world } = stage
      for (const name of replicaNames(stage)) world.network.degrade(name, leader.name, { delayMs: 150, loss: 0 })
      restartAgent(stage, leader)
      // The delay varies, so the advice takes several attempts.
      await stage.run(60_000)
      await says(stage, /the 83 ms that fast_failover_timeout 0.5 allows; it takes up to \d+ ms, and that needs/)
      configure(stage, { fast_failover_timeout: advised(stage) })
      await arms(stage, 30_000)
    },
  }))

test('a member of a release that does not read the timeout keeps it unarmed', () =>
  assertClean({
    async play(stage) {
      const [{ agent, name } = assert.fail()] = stage.standbys
      if (agent) agent.fastFailover.state = () => ({ armed: false, reason: 'this member is not the leader' })
      await says(stage, new RegExp(`${name} runs a release that needs a fast_failover_timeout of at least 1,`), 30_000)
    },
  }))

test('a timeout of 1 s is armed whatever was measured, and the leader reports its silences', () =>
  assertClean({
    config: { fast_failover_timeout: 1 },
    async play(stage) {
      const { leader, standbys } = stage
      // A pause that begins just as a heartbeat is due would add the whole interval to the silence.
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
