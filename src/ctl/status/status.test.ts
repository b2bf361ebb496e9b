import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JsonObject } from '../../cluster/text/json.ts'
import { answered, memberKey, ORDERS, testWorld } from '../testing/world.ts'

process.env['TZ'] = 'UTC'

const member = (name: string, changes: JsonObject = {}): JsonObject => ({
  name,
  apiUrl: `https://10.20.0.1${name.at(-1)}:8008/patroni`,
  role: 'replica',
  state: 'streaming',
  answers: true,
  timeline: 4,
  receivedBehind: 0,
  replayedBehind: 1_200_000,
  takeover: { can: true, words: 'could take over' },
  ...changes,
})

const state = (changes: JsonObject = {}): JsonObject => ({
  at: 1_900_000_000_000,
  teller: 'db1',
  scope: 'orders',
  verdict: { code: 'writable', sentence: 'db1 leads, for 2 min.' },
  problems: [],
  members: [member('db1', { role: 'leader', state: 'running', isLeader: true, takeover: null }), member('db2')],
  ifLeaderIsLost: 'If db1 were lost now: db2 takes over.',
  storeHeardMsAgo: 400,
  settings: {},
  ...changes,
})

async function status(changes: JsonObject, ...options: string[]) {
  const world = testWorld({ orders: ORDERS })
  world.answer = ({ url }) =>
    url.endsWith('/dashboard/state')
      ? answered(200, JSON.stringify(state(changes)))
      : { kind: 'not sent', reason: 'connect ECONNREFUSED' }
  return world.run('status', 'orders', ...options)
}

test('the same note on several members is listed once in text, and once for each member in JSON', async () => {
  const note = (member: string, command: string) => ({
    severity: 'note',
    member,
    text: 'is old',
    ways: [{ text: 'Restart.', command, loses: null }],
  })
  const problems = [note('db1', 'roll'), note('db2', 'roll'), note('db3', 'other')]
  const { out } = await status({ problems })
  assert.deepEqual(out.match(/^ - .*/gm), [' - db1, db2: is old', ' - db3: is old'])
  assert.equal((await status({ problems }, '--json')).out.match(/is old/g)?.length, 3)
})

test('status says whether clients can write, what to do, and who could take over', async () => {
  const problem = {
    severity: 'warning',
    member: 'db2',
    text: 'is slow',
    ways: [{ text: 'Look at it.', command: 'top', loses: null }],
  }
  const { out } = await status({ problems: [problem] })
  assert.equal(
    out,
    `orders: WRITABLE. db1 leads, for 2 min.

TO DO
 ! db2: is slow
     Look at it.
     on those hosts $ top

Member  Role     State      TL  Received  Replayed       Could take over
db1     leader   running    4   all       1.2 MB behind
db2     replica  streaming  4   all       1.2 MB behind  yes
If db1 were lost now: db2 takes over.
Seen by db1.
`,
  )
})

test('the exit code of status follows the convention of monitoring checks', async () => {
  const codes = async (...changes: JsonObject[]) =>
    Promise.all(changes.map(async (one) => (await status(one, '--json')).code))
  const verdict = (code: string): JsonObject => ({ verdict: { code, sentence: 'x' } })
  const note = { severity: 'note', text: 'x', todo: '' }
  assert.deepEqual(await codes({}, { problems: [note] }, verdict('follows')), [0, 0, 0])
  assert.deepEqual(await codes({ problems: [{ ...note, severity: 'error' }] }), [1])
  assert.deepEqual(await codes(verdict('no-primary'), verdict('commits-wait'), verdict('two-primaries')), [2, 2, 2])
  assert.deepEqual(await codes(verdict('not-known')), [3])
})

test('if the DCS does not answer, status gets the state of the cluster through the agent that the local configuration names', async () => {
  const world = testWorld({ orders: ORDERS })
  world.storeAnswers = 'unknown'
  world.env = { ...world.env, PATRONI_RESTAPI_CONNECT_ADDRESS: '10.20.0.12:8008' }
  world.answer = ({ url }) => answered(200, JSON.stringify(state({ teller: url.includes('0.12') ? 'db2' : 'db1' })))
  const { code, out } = await world.run('status')
  assert.deepEqual([code, out.split('\n')[0]], [0, 'orders: WRITABLE. db1 leads, for 2 min.'])
})

test('if no agent answers, status says so and tells the user what to try', async () => {
  const world = testWorld({ orders: ORDERS })
  const { code, out } = await world.run('status')
  assert.equal(code, 3)
  assert.match(out, /^orders: NOT KNOWN\. No agent of this cluster could be asked:\n {2}\S.*ECONNREFUSED/)
  assert.match(out, /systemctl status matriarch/)
})

test('status --group does not ask the local agent if that agent belongs to another Citus group', async () => {
  const world = testWorld({ 'orders/0': ORDERS, 'orders/1': ORDERS })
  const own = { PATRONI_RESTAPI_CONNECT_ADDRESS: '10.20.0.99:8008', PATRONI_CITUS_DATABASE: 'd' }
  world.env = { ...world.env, ...own, PATRONI_CITUS_GROUP: '0' }
  world.answer = () => answered(200, JSON.stringify(state()))
  const isOwnAsked = (): boolean => world.sent.splice(0).some(({ url }) => url.includes('10.20.0.99'))
  assert.equal((await world.run('status', 'orders')).code, 0)
  assert.ok(isOwnAsked())
  assert.equal((await world.run('status', 'orders', '--group', '1')).code, 0)
  assert.ok(!isOwnAsked())
})

test('on a Citus coordinator, status names the worker groups that take no writes', async () => {
  const worker = (host: string, version: string) => ({
    leader: 'w',
    'members/w': memberKey(host, { role: 'primary', version }),
  })
  const world = testWorld({
    'orders/0': ORDERS,
    'orders/1': worker('10.20.1.1', '5.1.0'),
    'orders/2': worker('10.20.2.1', '5.1.0'),
    'orders/3': worker('10.20.3.1', '5.1.0'),
    'orders/4': worker('10.20.3.2', '4.1.5'),
  })
  world.env = { ...world.env, PATRONI_CITUS_DATABASE: 'd', PATRONI_CITUS_GROUP: '0' }
  const down = { verdict: { code: 'no-primary', sentence: 'No member leads.' } }
  world.answer = ({ url }) =>
    url.includes('10.20.3.')
      ? { kind: 'not sent', reason: 'connect ECONNREFUSED' }
      : answered(200, JSON.stringify(state(url.includes('10.20.2.') ? { ...down, members: [] } : {})))
  const { code, out } = await world.run('status')
  assert.deepEqual(out.match(/worker group .*/g), [
    'worker group 2: NO PRIMARY. No member leads.',
    'worker group 3: none of its agents answers',
  ])
  assert.match(out, /\$ matriarchctl status orders --group 2\n[^]*This is Citus group 0/)
  assert.deepEqual([code, (await world.run('status', '--group', '0')).code], [1, 0])
})

test('status does not present a failover from the journals as the last one if another member has taken over since', async () => {
  const at = 1_900_000_000_000 - 60_000
  const entries = [
    { at, kind: 'saw', what: 'leader', detail: { from: 'db1', to: null } },
    { at, kind: 'asked', what: 'acquire lock', detail: { answer: 'done' } },
  ]
  const records = [{ number: 1, at, until: at, times: 1, rule: 'promote-by-acquiring', text: 'x', tookMs: 1, entries }]
  const last = async (lockOwner: string): Promise<string> => {
    const world = testWorld({ orders: ORDERS })
    world.answer = ({ url }) => {
      if (url.endsWith('/dashboard/state')) return answered(200, JSON.stringify(state({ lockOwner })))
      if (url.includes('10.20.0.12')) return answered(200, JSON.stringify({ scope: 'orders', name: 'db2', records }))
      return { kind: 'not sent', reason: 'connect ECONNREFUSED' }
    }
    return (await world.run('status', 'orders')).out.replace(/\s+/g, ' ')
  }
  assert.match(await last('db2'), /LAST Failover at .*: db1 -> db2 /)
  assert.match(
    await last('db1'),
    /LAST db1 took over later, .* matriarchctl history\. Before it: Failover at .*: db1 -> db2 /,
  )
})

test('status lists the consequences of a problem beneath that problem', async () => {
  const consequences = [
    { severity: 'error', member: 'db1', text: 'commits wait', ways: [{ text: 'Or:', command: 'x', loses: null }] },
  ]
  const { out } = await status({ problems: [{ severity: 'error', member: 'db2', text: 'is down', consequences }] })
  assert.match(
    out,
    /TO DO\n ! db2: is down\n {5}Consequences:\n {5}> db1: commits wait\n {9}Or:\n {9}on those hosts \$ x\n\n/,
  )
})

test('status shows why a member declined to lead only while there is no primary', async () => {
  const at = 1_900_000_000_000 - 60_000
  const entries = [{ at, kind: 'decided', what: 'stand back', detail: { because: 'promote another', rule: 'x' } }]
  const records = [{ number: 1, at, until: at, times: 1, rule: 'no-action', text: '', tookMs: 1, entries }]
  const showsLast = async (code: string): Promise<boolean> => {
    const world = testWorld({ orders: ORDERS })
    const told = state({ verdict: { code, sentence: 'x' } })
    world.answer = ({ url }) =>
      answered(200, JSON.stringify(url.endsWith('/dashboard/state') ? told : { name: 'db2', records }))
    return (await world.run('status', 'orders')).out.includes('LAST')
  }
  assert.deepEqual([await showsLast('no-primary'), await showsLast('writable')], [true, false])
})
