import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JsonObject } from '../cluster/text/json.ts'
import { leftAsFound } from './left-as-found.ts'

const OTHERS = 'host all all 192.0.2.0/24 scram-sha-256'

const CASES: readonly (readonly [title: string, document: JsonObject, keys: readonly string[]])[] = [
  ['passwords of the example', { a: { password: 'change-me-3' }, b: ['change-me'] }, ['a.password', 'b.0']],
  ['what --generate-config could not know', { postgresql: { username: '#FIXME' } }, ['postgresql.username']],
  ['a password that only looks like one', { password: 'change-me-3-times' }, []],
  ['a scope with a slash', { scope: '15/main' }, ['scope']],
  [
    'an address without the port that PostgreSQL has',
    { postgresql: { listen: '*:5433', connect_address: 'db1' } },
    ['postgresql.connect_address'],
  ],
  ['an address without the usual port', { postgresql: { listen: '*:5432', connect_address: 'db1' } }, []],
  ['another port outside', { postgresql: { listen: '*:5433', connect_address: 'db1:15433' } }, []],
  [
    'rules with typing errors, wherever they stand',
    {
      postgresql: { pg_hba: ['local all all peer', 'hots all all all md5'] },
      bootstrap: { pg_hba: ['loca'], dcs: { postgresql: { pg_hba: ['x'] } } },
    },
    ['postgresql.pg_hba.1', 'bootstrap.pg_hba.0', 'bootstrap.dcs.postgresql.pg_hba.0'],
  ],
  [
    'rules for all members that keep the agent out',
    { postgresql: { listen: '*:5432' }, bootstrap: { dcs: { postgresql: { pg_hba: [OTHERS] } } } },
    ['bootstrap.dcs.postgresql.pg_hba'],
  ],
  [
    'rules for all members, and its own in their place',
    {
      postgresql: { listen: '*:5432', pg_hba: ['host all all all md5'] },
      bootstrap: { dcs: { postgresql: { pg_hba: [OTHERS] } } },
    },
    [],
  ],
]

for (const [title, document, keys] of CASES)
  test(`in a file that was copied or written by hand: ${title}`, () => {
    assert.deepEqual(
      leftAsFound(document).map(({ path }) => path.join('.')),
      keys,
    )
  })
