import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JsonObject } from '../../cluster/text/json.ts'
import { lsn } from '../../cluster/wal/lsn.ts'
import type { OpenTransaction } from '../../ports/postgres-sql.ts'
import { beginRestart } from '../requests/restart.ts'
import { Scene } from '../testing/scene.ts'

const OLD: OpenTransaction = { pid: 7, user: 'shop', application: 'psql', state: 'idle in transaction', ageMs: 9000 }
const DOWN = { routers: 1, held: 0, open: 0, tookMs: 5, unheld: ['app1'] }
const BUSY = { routers: 1, held: 0, open: 2, tookMs: 5000, unheld: [] }

/** Asks a leader for a switchover, and returns when the action has ended. */
async function asked(request: object, config: object, scene: (s: Scene) => void = () => {}): Promise<Scene> {
  const s = new Scene()
    .primary()
    .config(config as JsonObject)
    .peer('b', { lsn: lsn(1120) })
  scene(s)
  await s.cycle()
  s.calls.length = 0
  s.keys.set('failover', JSON.stringify({ leader: 'a', member: 'b', ...request }))
  await s.cycle()
  for (let i = 0; i < 100; i += 1) await Promise.resolve()
  return s
}

const REQUIRED = { routing: { required: ['app1'] } }
const CASES: readonly (readonly [
  title: string,
  request: object,
  config: object,
  scene: (s: Scene) => void,
  refusal: RegExp | null,
])[] = [
  [
    'an ordinary switchover, with open transactions',
    {},
    {},
    (s) => Object.assign(s, { held: BUSY, openTransactions: [OLD] }),
    null,
  ],
  ['a gentle switchover in which the routers hold all clients', { gentle: true }, {}, () => {}, null],
  [
    'a gentle switchover, with a long transaction open',
    { gentle: true },
    {},
    (s) => Object.assign(s, { openTransactions: [OLD] }),
    /process 7 of shop with psql \(idle in transaction, 9 s\)/,
  ],
  [
    'a gentle switchover in which transactions at the poolers do not end',
    { gentle: true },
    {},
    (s) => Object.assign(s, { held: BUSY }),
    /2 transactions have not ended at the poolers/,
  ],
  ['a switchover in which the required router holds its clients', {}, REQUIRED, () => {}, null],
  [
    'a switchover in which the required router holds its clients, but some transactions do not end',
    {},
    REQUIRED,
    (s) => Object.assign(s, { held: BUSY }),
    null,
  ],
  [
    'a switchover in which the required router cannot hold its clients',
    {},
    REQUIRED,
    (s) => Object.assign(s, { held: DOWN }),
    /clients do not wait at app1/,
  ],
  [
    'a switchover while a required router is absent',
    {},
    { routing: { required: ['app1', 'app2'] } },
    () => {},
    /routing.required names app2/,
  ],
]

for (const [title, request, config, scene, refusal] of CASES)
  test(`${title}: ${refusal ? 'the switchover is refused, and no client stays held' : 'the primary is stopped'}`, async () => {
    const s = await asked(request, config, scene)
    assert.equal(s.did('stop fast'), refusal === null)
    assert.equal(s.did('failover'), refusal !== null, 'the request is taken back')
    if (refusal) assert.ok(s.log.some((line) => refusal.test(line)))
    if (s.did('let clients wait: switchover')) assert.ok(s.did('end the handover'))
  })

test('a primary is not restarted while a required router is absent, but a replica is', async () => {
  for (const [scene, restarts] of [
    [new Scene().primary(), false],
    [new Scene().leader('b'), true],
  ] as const) {
    scene.config({ routing: { required: ['app2'] } })
    await scene.cycle()
    const begun = beginRestart(scene.ha, null)
    assert.ok(begun.kind === 'begun')
    await begun.ended
    assert.equal(scene.did('restart'), restarts)
  }
})
