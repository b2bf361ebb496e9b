import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import type { JsonObject } from '../../cluster/text/json.ts'
import type { CycleRecord } from '../../ports/journal.ts'
import { ask, shown } from '../testing/ask.ts'
import { ManualClock, settle } from '../testing/clocks.ts'
import { fakeAgent, HEALTHY_KEYS, keptLog, statusOf, viewOf } from '../testing/fake-agent.ts'

const WISH = { leader: 'n1', candidate: 'n2' }
const PENDING = { failover: { leader: 'n1', member: 'n2' } }

/** Fakes an agent whose DCS keys can be changed while a request waits. */
function cluster(keys: JsonObject = {}) {
  const agent = fakeAgent()
  const store = { keys: { ...HEALTHY_KEYS, ...keys } }
  agent.read = async () => viewOf(store.keys)
  agent.store.writeFailover = async () => {
    store.keys = { ...store.keys, ...PENDING }
    return { kind: 'done', value: undefined }
  }
  const leader = { status: 200, role: 'primary' }
  Object.assign(agent.insight, {
    ask: async () => ({ kind: 'answered', status: leader.status, body: JSON.stringify({ role: leader.role }) }),
  })
  return { agent, store, leader }
}

describe('13.1 requests that are refused', () => {
  const REFUSED: readonly (readonly [path: string, body: JsonObject | string | undefined, answer: string])[] = [
    ['/failover', {}, '400'],
    ['/switchover', undefined, '411'],
    ['/switchover', 'rubbish', '400'],
    ['/failover', { leader: '' }, '400 Failover could be performed only to a specific candidate'],
    ['/switchover', { candidate: 'n2' }, '400 Switchover could be performed only from a specific leader'],
    ['/failover', { candidate: 'n2', scheduled_at: 'x' }, "400 Failover can't be scheduled"],
    ['/switchover', { leader: 'n1', candidate: 'n1' }, '400 Switchover target and source are the same'],
    ['/switchover', { leader: 'n1', gentle: 'yes' }, '400 gentle: expected true or false'],
    ['/failover', { candidate: 'n2', gentle: true }, '400 Only a switchover can be gentle'],
    ['/switchover', { leader: 'n2' }, '412 leader name does not match'],
    ['/switchover', { leader: 'n1', candidate: 'x' }, '412 candidate does not exists'],
  ]
  for (const [path, body, answer] of REFUSED)
    test(`${path} ${JSON.stringify(body)}: ${answer}`, async () => {
      const { agent } = cluster()
      const got = await ask(`POST ${path}`, body, { agent })
      assert.equal(got.shape === 'error page' ? String(got.status) : shown(got), answer)
      assert.equal(
        agent.asked.some(([name]) => name === 'writeFailover'),
        false,
      )
    })

  test('a switchover without a candidate gives 400 if a fresh read of the DCS shows that the cluster is paused', async () => {
    const { agent } = cluster({ config: { pause: true } })
    const text = 'Switchover is possible only to a specific candidate in a paused state'
    assert.equal(shown(await ask('POST /switchover', { leader: 'n1' }, { agent })), `400 ${text}`)
  })

  test('a switchover gives 412 if no member can take over', async () => {
    const { agent } = cluster()
    const text = 'switchover is not possible: no good candidates have been found'
    agent.answers.switchoverObstacle = async () => text
    assert.equal(shown(await ask('POST /switchover', { leader: 'n1' }, { agent })), `412 ${text}`)
  })

  test('a switchover gives 503 if the failover key cannot be written', async () => {
    const { agent } = cluster()
    agent.store.writeFailover = async () => ({ kind: 'unknown', reason: 'time' })
    assert.equal(shown(await ask('POST /switchover', WISH, { agent })), '503 failed to write failover key into DCS')
  })

  test('21.8 a switchover gives 503 if the DCS cannot be read', async () => {
    const { agent } = cluster()
    agent.read = async () => null
    assert.equal(shown(await ask('POST /switchover', WISH, { agent })), '503 DCS is not accessible')
  })
})

describe('unfit members', () => {
  const unfit = { state: 'running', problems: [{ code: 'collation_mismatch', text: 'glibc' }] }
  const LEADER = { ...(HEALTHY_KEYS['members/n1'] as JsonObject), version: '5.6.0' }
  const BOTH = { 'members/n2': unfit, 'members/n3': unfit }
  const LATER = { leader: 'n1', scheduled_at: '2030-01-01T10:00:00+0200' }

  /** Returns the request that is written to the DCS, or else the answer. */
  async function outcome(keys: JsonObject, body: JsonObject, leadersReport: JsonObject = {}): Promise<string> {
    const { agent } = cluster({ 'members/n1': LEADER, ...keys })
    agent.store.writeFailover = async () => ({ kind: 'unknown', reason: 'enough' })
    const report = JSON.stringify({ state: 'running', role: 'primary', dashboard: leadersReport })
    Object.assign(agent.insight, { ask: async () => ({ kind: 'answered', status: 200, body: report }) })
    const answer = shown(await ask('POST /switchover', body, { agent }))
    return JSON.stringify(agent.asked.find(([name]) => name === 'writeFailover')?.[1] ?? answer)
  }

  test('a switchover that would end on one is refused, also a scheduled one, and the answer names the field', async () => {
    for (const body of [WISH, { leader: 'n1' }, LATER])
      assert.match(await outcome(BOTH, body), /^"412 .*n2 is unfit: glibc.*allow_unfit/)
    assert.match(await outcome(BOTH, { ...WISH, allow_unfit: 'yes' }), /400 allow_unfit: expected true or false/)
  })

  test('it goes ahead with allow_unfit, or while the leader has not checked itself', async () => {
    assert.match(await outcome(BOTH, { ...LATER, allow_unfit: true }), /"allowUnfit":true/)
    assert.match(await outcome(BOTH, WISH, { checkup_pending: true }), /"candidate":"n2"/)
  })

  test('without a candidate a fit member is named, unless the switchover is scheduled', async () => {
    assert.match(await outcome({ 'members/n2': unfit }, { leader: 'n1' }), /"candidate":"n3"/)
    assert.match(await outcome({ 'members/n2': unfit }, LATER), /"candidate":null/)
  })
})

describe('13.1 what is written to the failover key', () => {
  test("a request as Zalando's operator sends it, with the candidate in the old field named member and an empty schedule, is accepted", async () => {
    const { agent, store } = cluster()
    const log = keptLog()
    const body = { leader: 'n1', member: 'n2', scheduled_at: '' }
    agent.store.writeFailover = async () => {
      store.keys = { ...store.keys, leader: 'n2' }
      return { kind: 'done', value: undefined }
    }
    const asked = ask('POST /switchover', body, { agent, log })
    await settle()
    agent.tell('leader')
    assert.equal(shown(await asked), '200 Successfully switched over to "n2"')
    const written = { leader: 'n1', candidate: 'n2', scheduledAt: null, version: null }
    assert.deepEqual(agent.asked[1], ['writeFailover', written])
    assert.deepEqual(agent.asked[2], ['wake'])
    assert.equal(log.lines[0], 'INFO: received switchover request with leader=n1 candidate=n2 scheduled_at=None')
  })

  test('a scheduled switchover is accepted at once, without checking the candidates', async () => {
    const { agent } = cluster()
    agent.answers.switchoverObstacle = async () => 'nobody'
    const body = { leader: 'n9', scheduled_at: '2030-01-01T10:00:00+0200' }
    assert.equal(shown(await ask('POST /switchover', body, { agent })), '202 Switchover scheduled')
    const scheduledAt = '2030-01-01T10:00:00+02:00'
    const written = { leader: 'n9', candidate: null, scheduledAt, version: null }
    assert.deepEqual(agent.asked.slice(1), [['writeFailover', written], ['wake']])
  })

  test('a failover request that names the current leader is handled as a switchover', async () => {
    const { agent, store } = cluster()
    const log = keptLog()
    const asked = ask('POST /failover', WISH, { agent, log })
    await settle()
    store.keys = { ...store.keys, leader: 'n3' }
    agent.tell('leader')
    assert.equal(shown(await asked), '200 Switched over to "n3" instead of "n2"')
    assert.equal(log.lines[1], 'WARNING: The failover request names a leader, so it is handled as a switchover')
  })
})

describe('13.3 waiting for the result', () => {
  test('the answer comes as soon as the leader changes in the DCS, without waiting for a poll', async () => {
    const { agent, store } = cluster()
    const clock = new ManualClock()
    const asked = ask('POST /switchover', WISH, { agent, clock })
    await clock.advance(300)
    agent.tell('failover')
    await clock.advance(100)
    store.keys = { ...store.keys, leader: 'n2' }
    agent.tell('leader')
    await settle()
    assert.equal(shown(await asked), '200 Successfully switched over to "n2"')
    assert.equal(clock.now(), 400)
  })

  test('success is reported only when the new leader takes writes', async () => {
    const { agent, store, leader } = cluster()
    const clock = new ManualClock()
    let answer: string | null = null
    void ask('POST /switchover', WISH, { agent, clock }).then((response) => (answer = shown(response)))
    await settle()
    store.keys = { ...store.keys, leader: 'n2' }
    // The new leader's first status is that of a Patroni that is still promoting, and the second that of a primary that waits for its standbys.
    for (const notYet of [
      { status: 200, role: 'replica' },
      { status: 503, role: 'primary' },
    ]) {
      Object.assign(leader, notYet)
      agent.tell('leader')
      await clock.advance(3_000)
      assert.equal(answer, null)
    }
    leader.status = 200
    await clock.advance(1_000)
    assert.equal(answer, '200 Successfully switched over to "n2"')
  })

  test("if the new leader's promotion does not finish, the answer is 503 with an unknown status, and the log says what the promotion waits for", async () => {
    const { agent, store, leader } = cluster()
    const clock = new ManualClock()
    const log = keptLog()
    const asked = ask('POST /switchover', WISH, { agent, clock, log })
    await settle()
    leader.status = 503
    const problems = [{ code: 'restore_hangs', text: 'restore_command (wal-g) does not answer' }]
    store.keys = { ...store.keys, leader: 'n2', 'members/n2': { role: 'promoted', problems } }
    await clock.advance(20_000)
    assert.match(shown(await asked), /^503 Switchover status unknown after 20 seconds/)
    assert.match(
      log.lines.at(-1) ?? '',
      /n2 has the leader lock and takes no writes yet: its promotion has not finished\. restore_command \(wal-g\)/,
    )
  })

  test('a change of leader that happens during a read of the DCS is noticed without waiting for a poll', async () => {
    const { agent, store } = cluster()
    const clock = new ManualClock()
    let reads = 0
    agent.read = async () => {
      const view = viewOf(store.keys)
      if (++reads === 2) {
        store.keys = { ...store.keys, leader: 'n2' }
        agent.tell('leader')
      }
      return view
    }
    const asked = ask('POST /switchover', WISH, { agent, clock })
    await settle()
    agent.tell('failover')
    await settle()
    assert.equal(shown(await asked), '200 Successfully switched over to "n2"')
  })

  test('the request has failed if the failover key is removed and the leader has not changed', async () => {
    const { agent, store } = cluster()
    const asked = ask('POST /failover', { candidate: 'n2' }, { agent })
    await settle()
    store.keys = { ...store.keys, failover: {} }
    agent.tell('failover')
    assert.equal(shown(await asked), '503 Failover failed')
  })

  test("if the leader dismisses the switchover, the answer is 503 with the leader's reason", async () => {
    const { agent, store } = cluster()
    const entry = { kind: 'did', what: 'dismiss request', at: Number.MAX_SAFE_INTEGER, detail: { because: 'busy' } }
    const record = { number: 1, at: 0, until: 0, times: 1, rule: '', text: '', tookMs: 0, entries: [entry] } as const
    agent.answers.journal = () => [record as CycleRecord]
    const asked = ask('POST /switchover', { leader: 'n1', gentle: true }, { agent })
    await settle()
    store.keys = { ...store.keys, failover: {} }
    agent.tell('failover')
    assert.equal(shown(await asked), '503 Switchover failed. busy')
  })

  test('the DCS is read again even if no watch event comes', async () => {
    const { agent, store } = cluster()
    const clock = new ManualClock()
    const asked = ask('POST /switchover', WISH, { agent, clock })
    await clock.advance(1_000)
    store.keys = { ...store.keys, leader: 'n2' }
    await clock.advance(1_000)
    assert.equal(shown(await asked), '200 Successfully switched over to "n2"')
  })

  test('a failed read of the DCS does not end the wait', async () => {
    const { agent, store } = cluster()
    const clock = new ManualClock()
    const asked = ask('POST /switchover', WISH, { agent, clock })
    await settle()
    const { read } = agent
    agent.read = async () => null
    agent.tell('connection')
    await clock.advance(2_000)
    agent.read = read
    store.keys = { ...store.keys, leader: 'n2' }
    agent.tell('connection')
    assert.equal(shown(await asked), '200 Successfully switched over to "n2"')
  })

  for (const [loopWait, seconds] of [
    [10, 20],
    [30, 60],
    [1, 20],
  ] as const)
    test(`with loop_wait ${loopWait} the request waits at most ${seconds} s`, async () => {
      const { agent } = cluster()
      agent.current = statusOf({ settings: { ...statusOf().settings, loopWaitMs: loopWait * 1000 } })
      const clock = new ManualClock()
      const asked = ask('POST /switchover', WISH, { agent, clock })
      await clock.advance(seconds * 1000)
      const text = `Switchover status unknown after ${seconds} seconds; operation may still be in progress`
      assert.equal(shown(await asked), `503 ${text}`)
    })

  test('if the server stops during the wait, the answer is 503 "status unknown" with the seconds waited so far', async () => {
    const { agent } = cluster()
    const clock = new ManualClock()
    const server = new AbortController()
    const asked = ask('POST /switchover', WISH, { agent, clock, signal: server.signal })
    await clock.advance(3_000)
    server.abort()
    assert.equal(
      shown(await asked),
      '503 Switchover status unknown after 3 seconds; operation may still be in progress',
    )
  })

  test('the wait ends when the client hangs up, and its listener is removed', async () => {
    const { agent } = cluster()
    const client = new AbortController()
    const asked = ask('POST /switchover', WISH, { agent, signal: client.signal })
    await settle()
    client.abort()
    assert.equal((await asked).status, 503)
    const reads = agent.asked.length
    agent.tell('leader')
    await settle()
    assert.equal(agent.asked.length, reads)
  })
})

describe('13.4 DELETE /switchover', () => {
  const scheduled = { failover: { leader: 'n1', scheduled_at: '2030-01-01T10:00:00+00:00' } }

  test('a scheduled switchover is cleared with compare-and-set', async () => {
    const { agent } = cluster(scheduled)
    assert.equal(shown(await ask('DELETE /switchover', undefined, { agent })), '200 scheduled switchover deleted')
    const written = { leader: null, candidate: null, scheduledAt: null, version: 'v-failover' }
    assert.deepEqual(agent.asked[1], ['writeFailover', written])
  })

  test('a concurrent change of the failover key gives 409, and a DCS that does not answer gives 503', async () => {
    const { agent } = cluster(scheduled)
    agent.store.writeFailover = async () => ({ kind: 'refused', reason: 'version' })
    assert.equal((await ask('DELETE /switchover', undefined, { agent })).status, 409)
    agent.store.writeFailover = async () => ({ kind: 'unknown', reason: 'time' })
    assert.equal((await ask('DELETE /switchover', undefined, { agent })).status, 503)
  })

  test('without a scheduled switchover the answer is 404, and an immediate switchover that is under way is not cancelled', async () => {
    for (const keys of [{}, PENDING]) {
      const { agent } = cluster(keys)
      assert.equal(shown(await ask('DELETE /switchover', undefined, { agent })), '404 no switchover is scheduled')
      assert.deepEqual(agent.asked, [['loadView']])
    }
  })
})

test('only a manual failover carries the statement that the old primary is down into the failover key', async () => {
  const keyAfter = async (body: JsonObject): Promise<string> => {
    const { agent } = cluster()
    agent.store.writeFailover = async () => ({ kind: 'unknown', reason: 'enough' })
    await ask('POST /failover', { candidate: 'n2', ...body }, { agent })
    return JSON.stringify(agent.asked.find(([name]) => name === 'writeFailover') ?? assert.fail('not written'))
  }
  assert.match(await keyAfter({ old_primary_is_down: true }), /"oldPrimaryIsDown":true/)
  for (const body of [{}, { old_primary_is_down: false }, { old_primary_is_down: true, leader: 'n1' }] as JsonObject[])
    assert.doesNotMatch(await keyAfter(body), /oldPrimaryIsDown/)
})

test('in failsafe mode, a failover to a member that the failsafe key leaves out needs the word that the old primary is down', async () => {
  const answerTo = async (failsafe: JsonObject, more: JsonObject = {}): Promise<string> => {
    const { agent } = cluster({ config: { failsafe_mode: true }, failsafe })
    agent.store.writeFailover = async () => ({ kind: 'unknown', reason: 'enough' })
    return shown(await ask('POST /failover', { candidate: 'n2', ...more }, { agent }))
  }
  const [without, written] = [{ n1: 'http://n1' }, /^503 failed to write failover key/]
  for (const more of [{}, { old_primary_is_down: false }] as JsonObject[])
    assert.match(await answerTo(without, more), /^412 .*n1 may still be a primary.*"old_primary_is_down": true/)
  assert.match(await answerTo(without, { old_primary_is_down: 'yes' }), /^400 old_primary_is_down: expected true/)
  assert.match(await answerTo(without, { old_primary_is_down: true }), written)
  assert.match(await answerTo({ ...without, n2: 'http://n2' }), written)
})
