import assert from 'node:assert/strict'
import { test } from 'node:test'
import { settingsOf } from '../api/call.ts'
import { ask, shown } from '../api/testing/ask.ts'
import { ManualClock, settle } from '../api/testing/clocks.ts'
import { fakeAgent, HEALTHY_KEYS, viewOf } from '../api/testing/fake-agent.ts'
import type { LoginOutcome } from '../cluster/reports/rehearsal.ts'
import type { JsonObject } from '../cluster/text/json.ts'
import { checkSuccessors } from '../ha/requests/successor-check.ts'
import type { Insight } from '../ports/insight.ts'
import type { Peers } from '../ports/peers.ts'

const NAMES = ['n1', 'n2', 'n3']
const STRICT = { synchronous_mode: 'quorum', synchronous_mode_strict: true }
const TO_N2 = { leader: 'n1', candidate: 'n2' }

interface Wish {
  /** With `null` the member is of an older release. */
  readonly login: (from: string, to: string) => LoginOutcome | null
  readonly config?: JsonObject
  readonly path?: string
  /** What the new leader says of its standby. With `null` it does not answer. */
  readonly syncState?: string | null
}

/** Sends the request to the leader n1. The candidate gets the lock as soon as the request is written. */
async function request(body: JsonObject, { login, config = STRICT, path = 'switchover', syncState = 'quorum' }: Wish) {
  const [agent, clock, asked] = [fakeAgent(), new ManualClock(), [] as string[]]
  const members = NAMES.map((name) => [`members/${name}`, { state: 'running', api_url: name }])
  let keys: JsonObject = {
    ...HEALTHY_KEYS,
    ...Object.fromEntries(members),
    config,
    sync: { leader: 'n1', sync_standby: 'n2,n3', quorum: 1 },
  }
  agent.read = async () => viewOf(keys)
  agent.store.writeFailover = async ({ candidate }) => {
    keys = { ...keys, leader: candidate ?? 'n2' }
    return { kind: 'done', value: undefined }
  }
  const rehearse: Peers['rehearse'] = async ({ name: from }, member) => {
    const outcome = login(from, member)
    asked.push(`${from} to ${member}`)
    return outcome && { member, outcome, error: 'bad password', ageMs: 0, isStreaming: false }
  }
  agent.checkSuccessors = (view, asked, signal) =>
    checkSuccessors(
      { name: 'n1', view, settings: settingsOf(view, agent.current), clock, signal, peers: { rehearse } },
      asked,
    )
  const said = { role: 'primary', replication: [{ sync_state: syncState }] }
  Object.assign(agent.insight, {
    ask: async () =>
      syncState === null
        ? { kind: 'silent', reason: 'timed out' }
        : { kind: 'answered', status: 200, body: JSON.stringify(said) },
  } satisfies Partial<Insight>)
  const answer = ask(`POST /${path}`, body, { agent, clock })
  await settle()
  for (let left = 60; left > 0; left--) await clock.advance(500)
  return { answer: shown(await answer), asked, leader: keys['leader'] }
}

test("a healthy switchover costs one login, the leader's own", async () => {
  const { answer, asked } = await request(TO_N2, { login: () => 'passed' })
  assert.deepEqual([answer, asked], ['200 Successfully switched over to "n2"', ['n1 to n2']])
})

test('in strict mode, a switchover to a member that refuses all its standbys leaves the primary alone', async () => {
  for (const body of [TO_N2, { leader: 'n1' }]) {
    const { answer, leader } = await request(body, { login: () => 'refused' })
    assert.match(
      answer,
      /^412 .*n2 would take no commits in strict mode, because n1 and n3 cannot log in.*: bad password/,
    )
    assert.equal(leader, 'n1')
  }
})

test('one standby that is not shown to be refused lets the switchover go ahead', async () => {
  for (const outcome of ['passed', 'unanswered', 'untried', null] as const)
    assert.equal((await request(TO_N2, { login: (from) => (from === 'n3' ? outcome : 'refused') })).leader, 'n2')
})

test('a switchover without a candidate avoids the member that could not commit', async () => {
  assert.equal(
    (await request({ leader: 'n1' }, { login: (_, to) => (to === 'n2' ? 'refused' : 'passed') })).leader,
    'n3',
  )
})

test('refused logins hold up neither a manual failover nor a switchover without strict mode', async () => {
  const wish: Wish = { login: () => 'refused', syncState: 'async' }
  assert.match((await request({ candidate: 'n2' }, { ...wish, path: 'failover' })).answer, /^200/)
  assert.match((await request(TO_N2, { ...wish, config: {} })).answer, /^200/)
})

test('a switchover does not report success while the commits of the new primary wait for a standby', async () => {
  for (const syncState of ['async', null]) {
    const { answer, leader } = await request(TO_N2, { login: () => 'unanswered', syncState })
    assert.deepEqual([answer.slice(0, 29), leader], ['503 Switchover status unknown', 'n2'])
  }
})
