import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { lsn } from '../../cluster/wal/lsn.ts'
import type { ObservationOutcome } from '../../ports/postgres-sql.ts'
import { ManualClock, settle } from '../testing/clocks.ts'
import { fakeAgent, primarySeen, replicaSeen, replicaStatus, statusOf } from '../testing/fake-agent.ts'
import { Observations } from './observations.ts'
import type { ServerQueryResult } from './snapshot.ts'

/** Fakes a server that shows a higher WAL position at every observation. */
function world() {
  const agent = fakeAgent()
  const clock = new ManualClock()
  let looks = 0
  agent.look = async () => ({ kind: 'observed', observation: primarySeen({ primaryLsn: lsn(++looks) }) })
  return { agent, clock, observations: new Observations(agent, clock), looks: () => looks }
}

const shown = (look: ServerQueryResult) => (look.kind === 'observed' ? look.observation.primaryLsn : look.kind)
const HANGS = () => new Promise<ObservationOutcome>(() => {})

describe('21.19 REST requests share one observation, which is the result of a status query to PostgreSQL', () => {
  test('many simultaneous requests cause one observation', async () => {
    const { observations, looks } = world()
    const all = await Promise.all(Array.from({ length: 100 }, async () => observations.recent(statusOf(), 2_000)))
    assert.deepEqual([looks(), new Set(all.map(shown)).size], [1, 1])
  })

  test('an observation from the last second is returned synchronously', async () => {
    const { observations, clock } = world()
    await observations.recent(statusOf(), 2_000)
    await clock.advance(400)
    const again = observations.recent(statusOf(), 2_000)
    assert.ok(!(again instanceof Promise))
    assert.equal(shown(again), 1)
  })

  test('the observation is renewed in the background while clients keep asking for it', async () => {
    const { observations, clock, looks } = world()
    await observations.recent(statusOf(), 2_000)
    await clock.advance(600)
    const stillOld = observations.recent(statusOf(), 2_000)
    assert.ok(!(stillOld instanceof Promise))
    await settle()
    const renewed = observations.recent(statusOf(), 2_000)
    assert.ok(!(renewed instanceof Promise))
    assert.deepEqual([shown(stillOld), shown(renewed), looks()], [1, 2, 2])
  })

  test('an observation that is older than a second is not returned, and PostgreSQL is queried again', async () => {
    const { observations, clock } = world()
    await observations.recent(statusOf(), 2_000)
    await clock.advance(1_001)
    assert.equal(shown(await observations.recent(statusOf(), 2_000)), 2)
  })

  test('an observation from before a change of role or state is not used', async () => {
    const { observations } = world()
    await observations.recent(statusOf(), 2_000)
    assert.equal(shown(await observations.recent(statusOf({ role: 'promoted' }), 2_000)), 2)
    assert.equal(shown(await observations.recent(replicaStatus({ state: 'starting' }), 2_000)), 3)
  })

  test('a server that is not running is not queried', async () => {
    const { observations, looks } = world()
    for (const state of ['stopped', 'crashed', 'creating replica', 'stopping', 'start failed'] as const)
      assert.deepEqual(await observations.recent(statusOf({ state }), 2_000), { kind: 'not-asked' })
    assert.equal(looks(), 0)
  })
})

describe('18 a server that hangs', () => {
  test('the first caller gets a failure when its own time limit ends', async () => {
    const { observations, agent, clock } = world()
    agent.look = HANGS
    const asked = observations.recent(statusOf(), 2_000)
    await clock.advance(2_000)
    assert.equal(shown(await asked), 'failed')
    assert.equal(clock.now(), 2_000)
  })

  test('once the hang is known, no caller waits longer than a quarter of a second', async () => {
    const { observations, agent, clock } = world()
    agent.look = HANGS
    const first = observations.recent(statusOf(), 5_000)
    await clock.advance(2_500)
    assert.equal(shown(await first), 'failed')
    await clock.advance(1_500)
    const later = observations.recent(statusOf(), 2_000)
    await clock.advance(250)
    assert.equal(shown(await later), 'failed')
    const next = observations.recent(statusOf(), 2_000)
    await clock.advance(0)
    assert.equal(shown(await next), 'failed')
  })

  test('a server that refused a query during its start gets the full time for its first answer', async () => {
    const { observations, agent, clock } = world()
    const { look } = agent
    agent.look = async () => ({ kind: 'unreachable', reason: 'the database system is starting up' })
    await observations.recent(statusOf({ state: 'starting' }), 2_000)
    agent.look = (...asked) => clock.sleep(500, new AbortController().signal).then(() => look(...asked))
    const first = observations.recent(statusOf(), 2_000)
    await clock.advance(500)
    assert.equal(shown(await first), 1)
  })

  test('is reported as up as soon as it answers again', async () => {
    const { observations, agent, clock, looks } = world()
    const { look } = agent
    agent.look = async () => ({ kind: 'unreachable', reason: 'x' })
    assert.equal(shown(await observations.recent(statusOf(), 2_000)), 'failed')
    agent.look = look
    await clock.advance(1_100)
    assert.equal(shown(await observations.recent(statusOf(), 2_000)), 1)
    assert.equal(looks(), 1)
  })

  test('fifty simultaneous callers cause only one query', async () => {
    const { observations, agent, clock } = world()
    agent.look = HANGS
    const asked = Array.from({ length: 50 }, async () => observations.recent(statusOf(), 100))
    await clock.advance(100)
    await Promise.all(asked)
    assert.equal(agent.asked.length, 1)
  })

  test("an exception in the agent's query is treated like a server that does not answer", async () => {
    const { observations, agent } = world()
    agent.look = () => Promise.reject(new Error('bug'))
    assert.equal(shown(await observations.recent(statusOf(), 2_000)), 'failed')
    assert.equal(shown(await observations.fresh(statusOf())), 'failed')
  })
})

describe('the fresh observations that an election asks for', () => {
  test('every request queries PostgreSQL anew, and ordinary requests can then reuse the result', async () => {
    const { observations } = world()
    assert.equal(shown(await observations.fresh(statusOf())), 1)
    assert.equal(shown(await observations.fresh(statusOf())), 2)
    assert.equal(shown(await observations.recent(statusOf(), 0)), 2)
  })

  test('if PostgreSQL hangs, the failure is returned within the 2 s for which the other members wait', async () => {
    const { observations, agent, clock } = world()
    agent.look = HANGS
    const asked = observations.fresh(statusOf())
    await clock.advance(1_800)
    assert.equal(shown(await asked), 'failed')
  })
})

test('after a change of role, a REST request makes the agent query PostgreSQL anew instead of using its cached result', async () => {
  const ages: number[] = []
  const observe = async (maxAgeMs: number): Promise<ObservationOutcome> => {
    ages.push(maxAgeMs)
    return { kind: 'observed', observation: primarySeen() }
  }
  const observations = new Observations({ observe }, new ManualClock())
  for (const role of ['promoted', 'primary'] as const) await observations.recent(statusOf({ role }), 2_000)
  assert.deepEqual(ages, [500, 0])
})

describe('a server that comes up', () => {
  const REFUSES = async (): Promise<ObservationOutcome> => ({ kind: 'unreachable', reason: 'starting up' })

  test('is shown by the first request after it has opened, although it has just refused a query', async () => {
    const { observations, agent } = world()
    const { look } = agent
    agent.look = REFUSES
    assert.equal(shown(await observations.recent(statusOf({ state: 'starting' }), 200)), 'failed')
    agent.look = look
    assert.equal(shown(await observations.recent(statusOf({ state: 'starting' }), 200)), 1)
  })

  test('is asked again if it refuses a query that began before the request', async () => {
    const { observations, agent, clock } = world()
    const { look } = agent
    agent.look = () => clock.sleep(100, new AbortController().signal).then(REFUSES)
    const early = observations.recent(statusOf({ state: 'starting' }), 200)
    await clock.advance(50)
    agent.look = look
    const late = observations.recent(statusOf({ state: 'starting' }), 200)
    await clock.advance(50)
    assert.deepEqual([shown(await early), shown(await late)], ['failed', 1])
  })

  test('gets more time for its first answer than for later ones', async () => {
    const { observations, agent, clock } = world()
    const { look } = agent
    agent.look = (...asked) => clock.sleep(1_500, new AbortController().signal).then(() => look(...asked))
    const status = statusOf({ stateSince: clock.now() })
    for (const expected of [1, 'failed']) {
      const asked = observations.recent(status, 200)
      await clock.advance(200)
      await clock.advance(1_300)
      assert.equal(shown(await asked), expected)
    }
  })

  test('and hangs delays requests only until the hang is known', async () => {
    const { observations, agent, clock } = world()
    agent.look = HANGS
    const status = statusOf({ state: 'starting', stateSince: clock.now() })
    for (const waitMs of [2_500, 250]) {
      const asked = observations.recent(status, 200)
      await clock.advance(waitMs)
      assert.equal(shown(await asked), 'failed')
    }
  })
})

test('during a promotion no request gets an earlier observation of the standby, which has no timeline by then', async () => {
  const { observations, agent } = world()
  const { look } = agent
  agent.look = async () => ({ kind: 'observed', observation: replicaSeen() })
  await observations.recent(statusOf({ role: 'promoted' }), 200)
  agent.look = look
  assert.equal(shown(await observations.recent(statusOf({ role: 'promoted' }), 200)), 1)
  assert.deepEqual(agent.asked.at(-1), ['observe', 0])
})
