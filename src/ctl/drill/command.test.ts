import assert from 'node:assert/strict'
import { test } from 'node:test'
import { version } from '../../cluster/keys/stored.ts'
import { viewFromKeys } from '../../cluster/keys/view.ts'
import type { Instant } from '../../cluster/time.ts'
import { parseOptions } from '../cli/parse.ts'
import drill from '../commands/drill.ts'
import type { Keywords } from '../sql/client.ts'
import { ORDERS, type TestWorld, testWorld } from '../testing/world.ts'
import { readFinalRows } from './ending.ts'

/** A cluster whose servers answer every statement with one row. */
function worldWith(statements: string[], logins: Keywords[] = []): TestWorld {
  const world = testWorld({ orders: ORDERS })
  world.connect = (keywords) => {
    logins.push(keywords)
    const run = async (text: string) => {
      statements.push(text)
      return { kind: 'rows', columns: [], rows: [['on', null]] } as const
    }
    return { kind: 'connected', session: { run, close: () => {} } }
  }
  return world
}

test('drill refuses wrong options before it connects, and its errors show no password', async () => {
  const wrong: readonly (readonly [readonly string[], RegExp])[] = [
    [['--switchover', '--fault', 'true'], /mutually exclusive/],
    [['--repair', 'true'], /--repair needs --fault/],
    [['--fault', ' '], /need a command/],
    [['--fault', 'true', '--repair-after', '3'], /--repair-after needs --repair/],
    [['--max-outage', '-1'], /'--max-outage': '-1' is not a number of 0 or more/],
    [['--max-lost', '0.5'], /'--max-lost': '0.5' is not a valid integer/],
    [['--timeout', '1e999'], /'--timeout': '1e999' is not a number of 0 or more/],
    [['--via', 'planted'], /--via needs a connection string with a host/],
    [['--via', 'host=app password=planted'], /--via must have no password/],
    [['--via', 'postgresql://shop:planted@app/shop'], /--via must have no password/],
  ]
  for (const [args, message] of wrong) {
    const logins: Keywords[] = []
    const { code, out, err } = await worldWith([], logins).run('drill', '--force', ...args)
    assert.match(err, message)
    assert.doesNotMatch(err, /planted/)
    assert.deepEqual([code, out, logins], [2, '', []], args.join(' '))
  }
})

test('drill asks for confirmation, keeps standard output for the report, and changes nothing if the user declines', async () => {
  const statements: string[] = []
  const world = worldWith(statements)
  world.input = ['n']
  const { code, out, err } = await world.run('drill', '--switchover', '--json', '--html', 'drill.html')
  assert.match(err, /makes a switchover away from db1.*Begin the drill\? \[y\/N\]: Error: Nothing was changed\n$/s)
  assert.deepEqual([code, out, world.files], [1, 'n\n', {}])
  assert.ok(statements.every((text) => text.startsWith('SELECT')))
  assert.ok(world.sent.every(({ method }) => method === 'GET'))
})

test('drill refuses an unhealthy cluster unless --allow-unhealthy is given', async () => {
  const world = worldWith([])
  world.clusters.set('orders', { ...ORDERS, config: { pause: true } })
  const refused = await world.run('drill', '--force')
  assert.equal(refused.code, 1)
  assert.match(refused.err, /not healthy, and --allow-unhealthy .*The cluster is paused/)
  world.input = ['n']
  assert.match((await world.run('drill', '--allow-unhealthy')).err, /Begin the drill/)
})

test('the rows that are read at the end of a drill are used only if their member held the leader lock before and after the read', async () => {
  let ms = 0
  const clock = { now: () => ms as Instant, sleep: async (by: number) => void (ms += by) }
  const viewOf = (leader: string) => {
    const members = ['db1', 'db2'].map((name) => [`members/${name}`, `{"conn_url":"postgres://${name}:5432/postgres"}`])
    const keys = [['leader', leader], ...members]
    return viewFromKeys(
      new Map(keys.map(([key = '', text = '']) => [key, { text, version: version('1'), session: null }])),
    )
  }
  const read = (leaders: string[]) =>
    readFinalRows({
      clock,
      login: {},
      watch: {
        view: viewOf('db1'),
        failure: 'timed out',
        read: async () => (leaders[0] ? viewOf(leaders.shift() ?? '') : null),
      },
      table: { rows: async ({ host }) => new Set(host === 'db1' ? [1, 2] : [1]), drop: async () => null },
    })
  assert.deepEqual(await read(['db1', 'db2', 'db2', 'db2']), { kind: 'read', member: 'db2', rows: new Set([1]) })
  assert.deepEqual(await read(['db1']), { kind: 'unread', reason: 'the DCS did not say which member leads: timed out' })
})

test('a drill allows no lost commit unless --max-lost does', () => {
  const maxLost = (...words: readonly string[]) => parseOptions(drill.options, words, false).options['maxLost']
  assert.deepEqual([maxLost(), maxLost('--max-lost', '5')], [0, 5])
})
