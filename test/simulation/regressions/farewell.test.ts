// A primary in failsafe mode shuts down. The simulator checks after each step that no two servers take writes.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JsonObject } from '../../../src/cluster/text/json.ts'
import { walEnd } from '../../../src/cluster/wal/wal-end.ts'
import { hasGivenFailsafeConsent, receiveFailsafeRelease } from '../../../src/ha/lease/failsafe.ts'
import type { FailsafeRelease } from '../../../src/ports/peers.ts'
import { Rng } from '../engine/random.ts'
import { cutFrom } from '../fast-failover/incidents.ts'
import { CATALOGUE } from '../faults/catalogue.ts'
import { cutReplication, writePause } from '../faults/operator.ts'
import { freezeHost, killAgent, release } from '../faults/processes.ts'
import { perform, type Scenario, type Stage } from '../scenario.ts'
import { STORE } from '../store/service.ts'
import { REAL_STORES } from '../store/styles.ts'
import { type Filters, mishearing, misreading, overriding } from '../world/filters.ts'
import type { Host } from '../world/host.ts'

const CONFIG = { failsafe_mode: true, ttl: 30, loop_wait: 10, retry_timeout: 10 }
const MODES: Readonly<Record<string, JsonObject>> = {
  asynchronous: {},
  'strict synchronous': { synchronous_mode: true, synchronous_mode_strict: true },
  quorum: { synchronous_mode: 'quorum' },
}
/** This is far less than the 10 to 30 s for which a promise outlasts the shutdown. */
const SOON_MS = 5000

type Incident = Pick<Scenario, 'name' | 'config' | 'options' | 'filters' | 'play'>

/** @returns the invariants that were broken, with the log */
async function broken(incident: Incident): Promise<string> {
  const scenario = { ...incident, config: { ...CONFIG, ...incident.config }, guard: { name: 'none', out: {} } }
  const { violations, trace } = await perform(scenario, { guarded: true, traceLines: 70 })
  return violations.map(({ invariant, text }) => [`${invariant}: ${text}`, ...trace].join('\n')).join('\n')
}

/** Cuts the primary off from the DCS until its lock has expired. @returns a function that ends the cut */
async function leadByConsent(stage: Stage): Promise<() => void> {
  const { leader } = stage
  await stage.run(35_000)
  const reconnect = cutFrom(stage, leader, [STORE])
  await stage.run(60_000)
  stage.expect(stage.primary === leader && promised(stage).length === 2, 'the primary leads by consent')
  return reconnect
}

const promised = ({ world }: Stage): readonly Host[] =>
  [...world.hosts.values()].filter(({ agent }) => agent && hasGivenFailsafeConsent(agent.ha))

function freshConsent(stage: Stage, { agent }: Host): Promise<void> {
  const { clock, memory } = agent?.ha ?? assert.fail('no agent')
  return stage.until(
    'the primary has just got consent',
    () => clock.now() - (memory.failsafe.received?.at ?? -Infinity) < 100,
  )
}

function terminate({ world }: Stage, host: Host): void {
  world.heldDown.add(host.name)
  host.agent?.terminate()
}

async function expectSuccessor(stage: Stage, old: Host, limitMs: number): Promise<void> {
  await stage.until('a replica takes writes', () => ![null, old].includes(stage.primary), limitMs)
  stage.expect(stage.world.durability.lostBytes === 0, 'no commit is lost')
}

/** @param arrives whether the farewell to this member is delivered */
const delivering = (arrives: (member: string, farewell: FailsafeRelease) => boolean): Partial<Filters> => ({
  peers: (peers) =>
    overriding(peers, {
      endFailsafe: async (member, farewell, budget) =>
        arrives(member.name, farewell) && peers.endFailsafe(member, farewell, budget),
    }),
})

/** For how long the primary has had the DCS again when it is told to end; `null`: it stays cut off. */
const RETURNS = [null, 0, 12_000]

for (const store of ['kubernetes', 'etcd3', 'consul'] as const)
  for (const [mode, config] of Object.entries(MODES))
    test(`a replica takes over within seconds from a failsafe primary that shuts down: ${mode} mode on ${store}`, async () => {
      for (const isFast of [false, true])
        for (const returnMs of RETURNS) {
          let evicted: string | null = null
          const name = `fast failover: ${isFast}, return: ${returnMs}`
          const found = await broken({
            name,
            config: { ...config, fast_failover: isFast },
            options: { store: { ...REAL_STORES[store], tellsAll: true, watchDelayMs: 5 } },
            // Kubernetes hides a terminating pod from the other members, unless it has the lock.
            filters: misreading((view, host) =>
              [host.name, view.leader?.name].includes(evicted ?? host.name)
                ? view
                : { ...view, members: view.members.filter((member) => member.name !== evicted) },
            ),
            async play(stage) {
              const old = stage.leader
              const reconnect = await leadByConsent(stage)
              if (store === 'kubernetes') evicted = old.name
              if (returnMs !== null) reconnect()
              await stage.run(returnMs ?? 0)
              terminate(stage, old)
              await expectSuccessor(stage, old, SOON_MS)
              await stage.until('the old agent has ended', () => old.agent === null, 120_000)
              evicted = null
              reconnect()
              release(stage.world, old)
              await stage.settled()
            },
          })
          assert.equal(found, '', name)
        }
    })

for (const [mode, config] of Object.entries(MODES))
  test(`if the farewell misses a replica, as it misses Patroni, the failover takes no longer than the promise: ${mode} mode`, async () => {
    for (const missed of [[0], [1], [0, 1]]) {
      let deaf: readonly string[] = []
      const found = await broken({
        name: `missed ${missed.join()}`,
        config,
        filters: delivering((member) => !deaf.includes(member)),
        async play(stage) {
          const old = stage.leader
          deaf = stage.standbys.filter((_, i) => missed.includes(i)).map(({ name }) => name)
          const reconnect = await leadByConsent(stage)
          terminate(stage, old)
          await expectSuccessor(stage, old, 42_000)
          reconnect()
          release(stage.world, old)
          await stage.settled()
        },
      })
      assert.equal(found, '', missed.join())
    }
  })

/** The farewell is held up until its sender has started again and leads by a new consent. @param outageOf the number that then arrives */
function lateFarewell(outageOf: (late: FailsafeRelease, current: number) => number): Promise<string> {
  const held: FailsafeRelease[] = []
  return broken({
    name: 'late farewell',
    filters: delivering((_, farewell) => held.push(farewell) < 0),
    async play(stage) {
      const { leader, standbys, world, scene } = stage
      for (const host of standbys) host.tags = { nofailover: true }
      const reconnect = await leadByConsent(stage)
      terminate(stage, leader)
      await stage.until('its agent has ended', () => leader.agent === null)
      reconnect()
      release(world, leader)
      await stage.until('it leads again', () => stage.primary === leader && stage.holder === leader.name, 120_000)
      for (const host of standbys) host.tags = {}
      await leadByConsent(stage)
      const current = leader.agent?.ha.memory.failsafe.outage ?? 0
      stage.expect(held.length === 2 && current !== 0, 'two farewells were held up')
      await freshConsent(stage, leader)
      // A frozen primary answers no question, so only the promises keep the replicas from replacing it.
      const wake = freezeHost(scene, leader)
      for (const { agent } of standbys)
        for (const late of held)
          agent?.process.deliver(() => receiveFailsafeRelease(agent.ha, { ...late, outage: outageOf(late, current) }))
      await stage.run(15_000)
      wake()
      await stage.run(5000)
    },
  })
}

test('a late and repeated farewell ends no promise to a primary that has started again', async () => {
  assert.equal(await lateFarewell((late) => late.outage), '')
  assert.match(
    await lateFarewell((_, current) => current),
    /^one writable primary/,
    'the number of the outage protects',
  )
})

/** The replicas lack the last commits, and the primary is back before their promises end. */
const laggingReplicas = (filters: Partial<Filters>): Promise<string> =>
  broken({
    name: 'lagging replicas',
    filters,
    async play(stage) {
      const { leader, standbys, world } = stage
      const reconnect = await leadByConsent(stage)
      const resume = cutReplication(world, standbys)
      await stage.run(1000)
      terminate(stage, leader)
      await stage.run(5000)
      leader.agent?.kill()
      reconnect()
      release(world, leader)
      resume()
      await stage.settled()
      stage.expect(world.durability.lostBytes === 0, 'no commit is lost')
    },
  })

test('a replica that lacks the shutdown checkpoint is not released, so a restart of the primary loses no commit', async () => {
  assert.equal(await laggingReplicas({}), '')
  const seemingComplete = mishearing((answer, host) =>
    answer.kind === 'reachable' && host.agent?.isStopping ? { ...answer, lsn: walEnd(2 ** 50) } : answer,
  )
  assert.match(await laggingReplicas(seemingComplete), /^as told: no commit is lost/, 'the check protects')
})

test('no replica is released while another lags, because that one may rely on their promises after a restart of its agent', async () => {
  const found = await broken({
    name: 'restarted laggard',
    config: { retry_timeout: 3 },
    async play(stage) {
      const { leader, standbys, world } = stage
      const [complete = assert.fail(), lagging = assert.fail()] = standbys
      complete.tags = { nofailover: true }
      const reconnect = await leadByConsent(stage)
      await freshConsent(stage, leader)
      await stage.run(300)
      killAgent(world, lagging, true)
      release(world, lagging)
      await stage.run(1000)
      const resume = cutReplication(world, [lagging])
      complete.server.portBlocked = true
      await stage.run(1000)
      terminate(stage, leader)
      await stage.run(20_000)
      leader.agent?.kill()
      reconnect()
      resume()
      release(world, leader)
      await stage.until('a member takes writes', () => stage.primary !== null)
      stage.expect(world.durability.lostBytes === 0, 'no commit is lost')
    },
  })
  assert.equal(found, '')
})

test('a primary whose server was killed sends no farewell', async () => {
  const found = await broken({
    name: 'killed',
    async play(stage) {
      const old = stage.leader
      await leadByConsent(stage)
      terminate(stage, old)
      old.server.kill()
      await stage.run(SOON_MS)
      stage.expect(promised(stage).length === 2, 'both replicas keep their promises')
      await stage.until('a replica takes writes', () => stage.primary !== null)
    },
  })
  assert.equal(found, '')
})

test('replicas that are released in a pause of which the primary has not heard do not take over before its end', async () => {
  const found = await broken({
    name: 'pause',
    async play(stage) {
      const old = stage.leader
      await leadByConsent(stage)
      writePause(stage.world, true)
      await stage.run(11_000)
      terminate(stage, old)
      await stage.until('the replicas are released', () => promised(stage).length === 0, SOON_MS)
      await stage.run(60_000)
      stage.expect(stage.primary === null, 'no member leads')
      writePause(stage.world, false)
      await expectSuccessor(stage, old, 45_000)
    },
  })
  assert.equal(found, '')
})

const BESIDE = [
  'agent killed',
  'agent frozen',
  'agent slow',
  'postmaster killed',
  'host crashed',
  'host frozen',
  'disk slow',
  'replay lags',
  'port blocked',
  'member isolated',
  'members parted',
  'member without store',
  'one way cut',
  'bad wire',
  'store slow',
  'store loses replies',
  'store stale',
] as const

test('the guarantees hold if a failsafe primary is restarted among random faults', async () => {
  for (let seed = 1; seed <= 40; seed++) {
    const rng = new Rng(`farewell ${seed}`)
    const found = await broken({
      name: `random ${seed}`,
      config: { ...rng.pick(Object.values(MODES)), fast_failover: rng.chance(0.5) },
      options: { store: { ...rng.pick(Object.values(REAL_STORES)), tellsAll: true, watchDelayMs: 5 } },
      async play(stage) {
        const { leader, world } = stage
        const reconnect = await leadByConsent(stage)
        const ends = [reconnect, () => release(world, leader)]
        const fault = (): unknown => ends.push(CATALOGUE[rng.pick(BESIDE)]({ world, rng }) ?? (() => {}))
        for (const step of rng.shuffle([fault, fault, () => terminate(stage, leader)])) {
          await stage.run(rng.pick([0, 20, 300, 4000]) * rng.next())
          step()
        }
        for (const end of rng.shuffle(ends)) {
          await stage.run(rng.pick([500, 8000, 40_000]) * rng.next())
          end()
        }
        await stage.run(60_000)
        for (const host of world.hosts.values()) if (host.isUp) release(world, host)
        await stage.settled(400_000)
      },
    })
    assert.equal(found, '', `seed ${seed}`)
  }
})
