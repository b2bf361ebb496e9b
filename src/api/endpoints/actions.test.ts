import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { viewFromKeys } from '../../cluster/keys/view.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import { lsn } from '../../cluster/wal/lsn.ts'
import { ask, shown } from '../testing/ask.ts'
import { fakeAgent, HEALTHY_KEYS, keptLog, settingsFrom, statusOf, viewOf } from '../testing/fake-agent.ts'

const REFUSED = async () => ({ kind: 'refused', reason: 'version' }) as const
const UNKNOWN = async () => ({ kind: 'unknown', reason: 'time' }) as const

function withConfig(document: JsonObject) {
  const agent = fakeAgent()
  agent.read = async () => viewOf({ ...HEALTHY_KEYS, config: document })
  return agent
}

const PATCHES: readonly (readonly [
  title: string,
  config: JsonObject,
  patch: JsonObject,
  merged: JsonObject | 'same',
])[] = [
  ['a saved copy revives no state', { a: 1 }, { a: 2, strict_mode_suspended: true }, { a: 2 }],
  ['a new key is added', { a: 1 }, { b: 2 }, { a: 1, b: 2 }],
  ['null removes a key', { a: 1, b: 2 }, { b: null }, { a: 1 }],
  ['null in the patch also removes a key whose stored value is null (21.9)', { a: 1, b: null }, { b: null }, { a: 1 }],
  ['null for a missing key changes nothing', { a: 1 }, { b: null }, 'same'],
  ['objects merge', { p: { x: 1, y: 2 } }, { p: { y: 3 } }, { p: { x: 1, y: 3 } }],
  ['an object replaces a scalar', { p: 1 }, { p: { y: null } }, { p: { y: null } }],
  ['a nested null is stored if its parent key is new', {}, { slots: { a: null } }, { slots: { a: null } }],
  [
    'a nested null removes its key if the parent key exists',
    { slots: { a: {}, b: {} } },
    { slots: { a: null } },
    { slots: { b: {} } },
  ],
  [
    'a value that equals the stored one as text, such as "1" for 1 or "True" for true, is not written',
    { n: 1, b: true },
    { n: '1', b: 'True' },
    'same',
  ],
  ['the text "true" replaces a stored boolean true, whose text is "True"', { b: true }, { b: 'true' }, { b: 'true' }],
  ['lists are replaced', { l: [1, 2] }, { l: [2] }, { l: [2] }],
]
describe('9.1 PATCH /config', () => {
  test('if the DCS has lost the config key, the patch is applied to the configuration that the member still uses, so that a pause can be ended', async () => {
    const agent = fakeAgent(statusOf({ dynamicConfig: { pause: true, ttl: 20 } }))
    agent.read = async () => viewFromKeys(new Map())
    assert.equal(shown(await ask('PATCH /config', { pause: null }, { agent })), '200 {"ttl": 20}')
  })

  for (const [title, config, patch, merged] of PATCHES)
    test(title, async () => {
      const agent = withConfig(config)
      const answer = await ask('PATCH /config', patch, { agent })
      assert.equal(answer.status, 200)
      assert.deepEqual(JSON.parse(answer.body), merged === 'same' ? config : merged)
      const writes = agent.asked.filter(([name]) => name === 'writeConfig')
      assert.deepEqual(writes, merged === 'same' ? [] : [['writeConfig', { document: merged, version: 'v-config' }]])
      assert.deepEqual(agent.asked.at(-1), ['wake'])
    })

  test('a concurrent change gives 409, a missing document gives 503, and an unreachable DCS gives 503 with a reason', async () => {
    const raced = withConfig({})
    raced.store.writeConfig = REFUSED
    assert.equal((await ask('PATCH /config', { a: 1 }, { agent: raced })).status, 409)
    const missing = fakeAgent()
    missing.read = async () => viewFromKeys(new Map())
    const page = await ask('PATCH /config', { a: 1 }, { agent: missing })
    assert.deepEqual([page.status, page.shape], [503, 'error page'])
    const away = fakeAgent()
    away.read = async () => null
    assert.equal(shown(await ask('PATCH /config', { a: 1 }, { agent: away })), '503 DCS is not accessible')
    const unsure = withConfig({})
    unsure.store.writeConfig = UNKNOWN
    assert.equal((await ask('PATCH /config', { a: 1 }, { agent: unsure })).status, 503)
    assert.equal(
      unsure.asked.some(([name]) => name === 'wake'),
      false,
    )
  })

  test('a body that is missing, empty or no JSON object is refused, and changes nothing', async () => {
    const agent = withConfig({})
    const log = keptLog()
    for (const body of ['', '{}', '[]', 'rubbish'])
      assert.equal((await ask('PATCH /config', body, { agent, log })).status, 400)
    assert.equal((await ask('PATCH /config', undefined, { agent, log })).status, 411)
    assert.deepEqual(agent.asked, [])
    assert.match(log.lines[0] ?? '', /^INFO: Bad request/)
  })
})

for (const method of ['PATCH', 'PUT'])
  test(`21.18 ${method} /config stores an unusable value of one of Patroni's settings, or an unknown key, and logs a warning about it`, async () => {
    const log = keptLog()
    const agent = withConfig({ loop_wait: 5 })
    assert.equal((await ask(`${method} /config`, { ttl: [1] }, { agent, log })).status, 200)
    assert.equal(agent.asked.filter(([name]) => name === 'writeConfig').length, 1)
    const told = (message: string): string => `WARNING: In the configuration that was stored: ${message}`
    assert.deepEqual(log.lines, [
      told('ttl: [1] is not usable, the last good value stays in force; expected: a whole number of seconds'),
    ])
    await ask(`${method} /config`, { ttl: '35', whatever: [1] }, { agent, log })
    assert.deepEqual(log.lines.slice(1), [told('whatever: unknown key, it has no effect')])
  })

const INVALID: readonly (readonly [document: JsonObject, told: string])[] = [
  [
    { primary_stall_timeout: 19 },
    'primary_stall_timeout: 19 is not usable; expected: a whole number of seconds, at least 20 (5 with fast_failover and synchronous_mode), or 0 to only report stalls',
  ],
  [
    { fast_failover_timeout: 0 },
    'fast_failover_timeout: 0 is not usable; expected: a number of seconds from 1 to 10 (from 0.5 with synchronous_mode)',
  ],
  [
    { fast_failover_timeout: 0.5 },
    'fast_failover_timeout: 0.5 is not usable; expected: a number of seconds from 1 to 10 (from 0.5 with synchronous_mode)',
  ],
  [{ fast_failover: 'maybe' }, 'fast_failover: maybe is not usable; expected: true or false'],
  [{ backup: { keep_full: 'all' } }, 'backup.keep_full: all is not usable; expected: a whole number from 1 on'],
  [{ routing: 5 }, 'routing: 5 is not usable; expected: a dictionary (key: value)'],
]

for (const method of ['PATCH', 'PUT']) {
  test(`${method} /config refuses an invalid value of a setting that only Matriarch has with 400, and stores nothing`, async () => {
    for (const [document, told] of INVALID) {
      const agent = withConfig({ loop_wait: 5 })
      assert.equal(shown(await ask(`${method} /config`, document, { agent })), `400 ${told}`)
      assert.deepEqual(
        agent.asked.filter(([name]) => name === 'writeConfig'),
        [],
      )
    }
  })

  test(`${method} /config accepts another change although the document keeps an invalid value that was stored before`, async () => {
    for (const [document] of INVALID) {
      const agent = withConfig(document)
      assert.equal(
        (await ask(`${method} /config`, { ...document, pause: true }, { agent, log: keptLog() })).status,
        200,
      )
    }
  })

  test(`${method} /config accepts a new primary_stall_timeout of 5 s only together with fast failover and a synchronous mode`, async () => {
    const quick = { primary_stall_timeout: 5, fast_failover: true, synchronous_mode: 'quorum' }
    const status = async (stored: JsonObject, document: JsonObject): Promise<number> =>
      (await ask(`${method} /config`, document, { agent: withConfig(stored), log: keptLog() })).status
    assert.equal(await status({}, quick), 200)
    for (const change of [{ primary_stall_timeout: 4 }, { fast_failover: false }, { synchronous_mode: false }])
      assert.equal(await status({}, { ...quick, ...change }), 400, JSON.stringify(change))
    assert.equal(await status(quick, { ...quick, synchronous_mode: false }), 200)
  })

  test(`${method} /config answers with the reason for which the DCS rejects a document, and with 413 if it is too large`, async () => {
    for (const [reason, status, isTooLarge] of [
      ['etcdserver: request is too large', 413],
      ['config has 1900000 bytes, more than ZooKeeper takes (1 MiB)', 413, true],
      ['metadata.annotations: Too long: may not be more than 262144 bytes', 413],
      ['etcdserver: permission denied', 502],
    ] as const) {
      const agent = withConfig({})
      agent.store.writeConfig = async () => ({
        kind: 'refused',
        reason,
        isFinal: true,
        ...(isTooLarge && { isTooLarge }),
      })
      const answer = await ask(`${method} /config`, { a: 1 }, { agent })
      assert.equal(answer.status, status)
      assert.ok(answer.body.includes(reason), answer.body)
    }
  })
}

describe('9.2 PUT /config', () => {
  test('the body replaces the whole stored configuration', async () => {
    const agent = withConfig({ a: 1 })
    const answer = await ask('PUT /config', { b: null }, { agent })
    assert.equal(shown(answer), '200 {"b": null}')
    assert.deepEqual(agent.asked, [
      ['loadView'],
      ['writeConfig', { document: { b: null }, version: 'v-config' }],
      ['wake'],
    ])
  })

  test("the programs' state stays, also if a program writes it during the request", async () => {
    const state = { recovered_at: 7, upgrade_in_place: { phase: 'finished' } }
    const agent = withConfig({ ttl: 30, strict_mode_suspended: true })
    agent.store.writeConfig = () => {
      agent.read = withConfig({ ttl: 30, ...state }).read
      agent.store.writeConfig = async () => ({ kind: 'done', value: undefined })
      return REFUSED()
    }
    const answer = await ask('PUT /config', { ttl: 40, recovered_at: 3 }, { agent })
    assert.deepEqual(JSON.parse(answer.body), { ttl: 40, ...state })
    assert.deepEqual(agent.asked.at(-2), ['writeConfig', { document: { ttl: 40, ...state }, version: 'v-config' }])
  })

  test('a document that equals the stored one is not written to the DCS', async () => {
    const agent = withConfig({ a: 1, b: { c: 'x' } })
    assert.equal(
      shown(await ask('PUT /config', { b: { c: 'x' }, a: '1' }, { agent })),
      '200 {"b": {"c": "x"}, "a": "1"}',
    )
    assert.equal(
      agent.asked.some(([name]) => name === 'writeConfig'),
      false,
    )
  })

  test('a document that only adds a key with the value null is written to the DCS', async () => {
    const agent = withConfig({ a: 1 })
    await ask('PUT /config', { a: 1, b: null }, { agent })
    assert.equal(
      agent.asked.some(([name]) => name === 'writeConfig'),
      true,
    )
  })

  test('the config key is created if the DCS lacks it, and a failed write gives 502', async () => {
    const agent = fakeAgent()
    agent.read = async () => viewFromKeys(new Map())
    assert.equal((await ask('PUT /config', { a: 1 }, { agent })).status, 200)
    agent.store.writeConfig = UNKNOWN
    assert.equal((await ask('PUT /config', { a: 1 }, { agent })).status, 502)
  })
})

test('10 POST /reload schedules a reload and answers 202', async () => {
  const agent = fakeAgent()
  assert.equal(shown(await ask('POST /reload', undefined, { agent })), '202 reload scheduled')
  assert.deepEqual(agent.asked, [['reload']])
})

test('17 POST /sigterm answers 202, but does not shut the agent down', async () => {
  const agent = fakeAgent()
  assert.equal(shown(await ask('POST /sigterm', undefined, { agent })), '202 shutdown scheduled')
  assert.deepEqual(agent.asked, [])
})

const UNPARSABLE = '422 Unable to parse scheduled timestamp. It should be in an unambiguous format, e.g. ISO 8601'
const BAD_TIMEOUT = '400 Timeout should be a positive number of seconds'
const BAD_FORMAT = '400 Invalid PostgreSQL version format: X.Y or X.Y.Z is accepted:'
const REFUSALS: readonly (readonly [body: JsonObject, answer: string])[] = [
  [{ schedule: 'rubbish' }, UNPARSABLE],
  [{ schedule: '' }, UNPARSABLE],
  [{ schedule: null }, UNPARSABLE],
  [{ schedule: 5 }, UNPARSABLE],
  [{ schedule: '2030-01-01T00:00' }, '400 Timezone information is mandatory for the scheduled restart'],
  [{ schedule: '2020-01-01T00:00Z' }, '422 Cannot schedule restart in the past'],
  [{ role: 'master' }, '400 PostgreSQL role should be either primary, standby_leader, or replica'],
  [{ role: null }, '400 PostgreSQL role should be either primary, standby_leader, or replica'],
  [{ postgres_version: '9.x.1' }, '400 Invalid PostgreSQL version: 9.x.1'],
  [{ postgres_version: '16.' }, '400 Invalid PostgreSQL version: 16.'],
  [{ postgres_version: 16.4 }, '400 Invalid PostgreSQL version: 16.4'],
  [{ postgres_version: '16' }, `${BAD_FORMAT} 16`],
  [{ postgres_version: '9.6' }, `${BAD_FORMAT} 9.6`],
  [{ postgres_version: '1.2.3.4' }, `${BAD_FORMAT} 1.2.3.4`],
  [{ timeout: 0 }, BAD_TIMEOUT],
  [{ timeout: '500ms' }, BAD_TIMEOUT],
  [{ timeout: -1 }, BAD_TIMEOUT],
  [{ timeout: 'soon' }, BAD_TIMEOUT],
  [{ timeout: true }, BAD_TIMEOUT],
  [{ tiemout: 5 }, '400 Unknown filter for the scheduled restart: tiemout'],
  [{ timeout: 0, role: 'x' }, BAD_TIMEOUT],
  [{ role: 'x', timeout: 0 }, '400 PostgreSQL role should be either primary, standby_leader, or replica'],
]
describe('11.1 POST /restart', () => {
  for (const [body, answer] of REFUSALS)
    test(`the body ${JSON.stringify(body)} is refused with ${answer}`, async () => {
      const agent = fakeAgent()
      assert.equal(shown(await ask('POST /restart', body, { agent })), answer)
      assert.deepEqual(agent.asked, [])
    })

  test('a restart without a body is unconditional', async () => {
    for (const body of [undefined, '', '{}']) {
      const agent = fakeAgent()
      assert.equal(shown(await ask('POST /restart', body, { agent })), '200 restarted successfully')
      assert.deepEqual(agent.asked, [['restart', {}]])
    }
  })

  test('role, postgres_version, restart_pending and timeout in the body are passed on to the agent', async () => {
    const agent = fakeAgent()
    const body = { role: 'replica', postgres_version: '9.6.24', timeout: '1min', restart_pending: true }
    await ask('POST /restart', body, { agent })
    const wanted = { role: 'replica', postgresVersion: '9.6.24', timeoutMs: 60_000, restartPending: true }
    assert.deepEqual(agent.asked, [['restart', wanted]])
  })

  test('21.3 any value of restart_pending that does not mean false makes the restart conditional on a pending restart', async () => {
    for (const [value, filter] of [
      [false, false],
      ['off', false],
      [0, false],
      [null, true],
      ['x', true],
      [1, true],
    ] as const) {
      const agent = fakeAgent()
      await ask('POST /restart', { restart_pending: value }, { agent })
      assert.deepEqual(agent.asked, [['restart', filter ? { restartPending: true } : {}]])
    }
  })

  test('a successful restart gives 200, and any other outcome gives 503 with the reason', async () => {
    for (const [ok, text, answer] of [
      [true, 'restarted successfully', '200 restarted successfully'],
      [false, 'restart failed', '503 restart failed'],
      [false, 'restart conditions are not satisfied', '503 restart conditions are not satisfied'],
      [false, 'reinitialize already in progress', '503 reinitialize already in progress'],
      [null, 'postgres is still starting', '503 postgres is still starting'],
    ] as const) {
      const agent = fakeAgent()
      agent.answers.restart = async () => ({ ok, text })
      assert.equal(shown(await ask('POST /restart', {}, { agent })), answer)
    }
  })

  test('a scheduled restart gives 202, and is passed to the agent with its conditions, both parsed and as JSON', async () => {
    const agent = fakeAgent()
    const body = { schedule: '2030-01-01 10:00:00.5Z', timeout: '2min', restart_pending: '', role: 'primary' }
    assert.equal(shown(await ask('POST /restart', body, { agent })), '202 Restart scheduled')
    const schedule = '2030-01-01T10:00:00.500000+00:00'
    const raw = { schedule, timeout: 120, restart_pending: '', role: 'primary' }
    const wanted = { timeoutMs: 120_000, restartPending: true, role: 'primary', schedule, raw }
    assert.deepEqual(agent.asked, [['scheduleRestart', wanted]])
  })

  test('scheduling a second restart gives 409, and scheduling a restart in a pause gives 500', async () => {
    const agent = fakeAgent()
    agent.answers.scheduleRestart = async () => ({ ok: false, text: '' })
    const body = { schedule: '2030-01-01T10:00Z' }
    assert.equal(shown(await ask('POST /restart', body, { agent })), '409 Another restart is already scheduled')
    const status = statusOf({ settings: settingsFrom({ pause: true }) })
    assert.equal(shown(await ask('POST /restart', body, { status })), "500 Can't schedule restart in the paused state")
    assert.equal(
      shown(await ask('POST /restart', { schedule: 'x' }, { status })),
      "500 Can't schedule restart in the paused state",
    )
    assert.equal(shown(await ask('POST /restart', {}, { status })), '200 restarted successfully')
  })

  test('11.2 DELETE /restart removes a scheduled restart, and is 404 without one', async () => {
    const agent = fakeAgent()
    assert.equal(shown(await ask('DELETE /restart', undefined, { agent })), '404 no restarts are scheduled')
    agent.answers.deleteScheduledRestart = async () => true
    assert.equal(shown(await ask('DELETE /restart', undefined, { agent })), '200 scheduled restart deleted')
  })
})

describe('12 POST /reinitialize', () => {
  const ASKED: readonly (readonly [body: JsonObject | undefined, force: boolean, fromLeader: boolean])[] = [
    [undefined, false, false],
    [{ force: true }, true, false],
    [{ force: 'yes', from_leader: 'ON' }, true, true],
    [{ force: 1, from_leader: 0 }, true, false],
    [{ force: 'maybe', 'from-leader': true, other: 1 }, false, false],
  ]
  for (const [body, force, fromLeader] of ASKED)
    test(`${JSON.stringify(body ?? 'no body')} starts a new copy with force ${force} and from_leader ${fromLeader}`, async () => {
      const agent = fakeAgent()
      assert.equal(shown(await ask('POST /reinitialize', body, { agent })), '200 reinitialize started')
      assert.deepEqual(agent.asked, [['reinitialize', { force, fromLeader }]])
    })

  test('allow_slot_loss: false is passed on to the agent even together with force: true', async () => {
    const agent = fakeAgent()
    await ask('POST /reinitialize', { force: true, allow_slot_loss: false }, { agent })
    assert.deepEqual(agent.asked, [['reinitialize', { force: true, fromLeader: false, allowSlotLoss: false }]])
  })

  test('if the agent refuses to reinitialize, the answer is 503 with its reason', async () => {
    const agent = fakeAgent()
    agent.answers.reinitialize = async () => ({ ok: false, text: 'restart already in progress' })
    assert.equal(shown(await ask('POST /reinitialize', {}, { agent })), '503 restart already in progress')
  })

  test('21.2 a body that is no JSON object gives 400, and reinitializes nothing', async () => {
    const agent = fakeAgent()
    assert.equal((await ask('POST /reinitialize', '[]', { agent })).status, 400)
    assert.deepEqual(agent.asked, [])
  })
})

const PING = { name: 'n1', conn_url: 'postgres://h:5432/postgres', api_url: 'http://h:8008/patroni', slots: { n2: 5 } }
describe('15 DELETE /failsafe', () => {
  const FAREWELL = { name: 'n1', outage: 7 }

  test('the answer says whether the member still keeps a promise', async () => {
    const agent = fakeAgent()
    assert.equal(shown(await ask('DELETE /failsafe', FAREWELL, { agent })), '200 Released')
    assert.deepEqual(agent.asked, [['receiveFarewell', FAREWELL]])
    agent.answers.receiveFailsafeRelease = () => false
    assert.equal(shown(await ask('DELETE /failsafe', FAREWELL, { agent })), '409 Another promise holds')
  })

  test('a farewell without the name of its sender or the number of its outage ends nothing', async () => {
    for (const body of [{ name: 'n1' }, { outage: 7 }, { name: 'n1', outage: null }, { name: 'n1', outage: '7' }]) {
      const agent = fakeAgent()
      assert.deepEqual([(await ask('DELETE /failsafe', body, { agent })).status, agent.asked], [400, []])
    }
  })
})

describe('15 POST /failsafe', () => {
  const on = () => fakeAgent(statusOf({ settings: settingsFrom({ failsafe_mode: true }) }))

  test('without failsafe_mode the answer is 502, whatever the body', async () => {
    assert.equal((await ask('POST /failsafe', PING)).status, 502)
    assert.equal((await ask('POST /failsafe', 'rubbish')).status, 502)
  })

  test('a replica that consents answers 200 Accepted, with its WAL position in the header lsn', async () => {
    const agent = on()
    agent.answers.receiveFailsafe = () => ({ status: 200, body: 'Accepted', lsn: lsn(123) })
    const answer = await ask('POST /failsafe', PING, { agent })
    assert.deepEqual([shown(answer), answer.headers], ['200 Accepted', [['lsn', '123']]])
    assert.deepEqual(agent.asked, [['receiveFailsafe', PING]])
    assert.deepEqual((await ask('POST /failsafe', PING, { agent: on() })).headers, [])
  })

  test('a member that itself runs as primary refuses its consent with 500', async () => {
    const agent = on()
    agent.answers.receiveFailsafe = () => ({ status: 500, body: 'Running as a leader', lsn: null })
    assert.equal(shown(await ask('POST /failsafe', PING, { agent })), '500 Running as a leader')
  })

  test('21.8 the error for an incomplete body names the missing keys', async () => {
    for (const [body, missing] of [
      [{ name: 'n1' }, 'conn_url, api_url'],
      [{ ...PING, api_url: 5 }, 'api_url'],
      [{ ...PING, name: '' }, 'name'],
    ] as const) {
      const agent = on()
      assert.equal(shown(await ask('POST /failsafe', body, { agent })), `400 missing in the body: ${missing}`)
      assert.deepEqual(agent.asked, [])
    }
    assert.equal((await ask('POST /failsafe', '{}', { agent: on() })).status, 400)
    assert.equal((await ask('POST /failsafe', undefined, { agent: on() })).status, 411)
  })
})

describe('POST /superuser-password', () => {
  const LINE = 'POST /superuser-password'

  test('the leader sets the password, and passes on what PostgreSQL says against it', async () => {
    const agent = fakeAgent()
    assert.equal((await ask(LINE, undefined, { agent, access: 'guarded' })).status, 200)
    assert.deepEqual(
      agent.asked.map(([name]) => name),
      ['setSuperuserPassword'],
    )
    agent.setSuperuserPassword = async () => 'cannot execute DO in a read-only transaction'
    assert.match(shown(await ask(LINE, undefined, { agent, access: 'guarded' })), /^503 cannot execute DO/)
  })

  for (const [reason, status, access] of [
    ['the REST API demands no password and no certificate', statusOf(), 'open'],
    ['this member is not the leader', statusOf({ holdsLock: false }), 'guarded'],
    ['the cluster is paused', statusOf({ settings: settingsFrom({ pause: true }) }), 'guarded'],
  ] as const)
    test(`nothing is set if ${reason}`, async () => {
      const agent = fakeAgent(status)
      assert.equal(shown(await ask(LINE, undefined, { agent, access })), `503 ${reason}`)
      assert.deepEqual(agent.asked, [])
    })
})
