import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type JsonObject, printJson } from '../../../cluster/text/json.ts'
import { Scene } from '../../testing/scene.ts'
import { switchoverTargets } from './caught-up.ts'

interface Wish {
  readonly config?: JsonObject
  readonly keys?: Readonly<Record<string, JsonObject>>
  readonly b?: JsonObject
  readonly c?: JsonObject
  readonly site?: string
}

const sync = (standbys: string, quorum = 0): Record<string, JsonObject> => ({
  sync: { leader: 'a', sync_standby: standbys, quorum },
})
const QUORUM = { synchronous_mode: 'quorum' }
const EAST = { status: { optime: 1000, current_site: 'east' } }

const CASES: readonly (readonly [string, Wish, readonly string[]])[] = [
  ['any standby', {}, ['b', 'c']],
  ['no member in a pause', { config: { pause: true } }, []],
  ['any replica of a standby cluster', { config: { standby_cluster: { host: 'x' } } }, ['b', 'c']],
  [
    'no member that is stopped or tagged nofailover',
    { b: { state: 'stopped' }, c: { tags: { nofailover: true } } },
    [],
  ],
  ['a synchronous standby', { config: { synchronous_mode: true }, keys: sync('c') }, ['c']],
  ['any member of the quorum', { config: QUORUM, keys: sync('b,c', 1) }, ['b', 'c']],
  ['no member that would lack a vote', { config: QUORUM, keys: sync('b,c', 1), b: { state: 'stopped' } }, []],
  [
    'any member of the quorum, after a promotion that only reserved a timeline',
    { config: QUORUM, keys: { ...sync('b,c', 1), status: { optime: 1000, timeline: 7 } } },
    ['b', 'c'],
  ],
  ['the standby with less lag first', { b: { xlog_location: 1 }, c: { xlog_location: 900 } }, ['c', 'b']],
  ['the higher priority first', { b: { xlog_location: 900 }, c: { tags: { failover_priority: 2 } } }, ['c', 'b']],
  [
    "the leader's site first",
    { keys: EAST, b: { site: 'west', tags: { failover_priority: 2 } }, c: { site: 'east' } },
    ['c', 'b'],
  ],
  ['the named site only', { keys: EAST, b: { site: 'west' }, c: { site: 'east' }, site: 'west' }, ['b']],
]

for (const [title, { config = {}, keys = {}, b = {}, c = {}, site }, expected] of CASES)
  test(`a switchover without a candidate may end on ${title}`, async () => {
    const s = new Scene().config(config).primary().member('b', b).member('c', c)
    for (const [key, value] of Object.entries(keys)) s.keys.set(key, printJson(value))
    const read = await s.ha.dcs.load({ deadline: s.ha.clock.now(), signal: new AbortController().signal })
    const view = read.kind === 'done' ? read.value : assert.fail()
    await s.cycle()
    const cluster = { view, settings: s.ha.memory.settings }
    assert.deepEqual(switchoverTargets(cluster, { candidate: null, ...(site && { site }) }), expected)
  })
