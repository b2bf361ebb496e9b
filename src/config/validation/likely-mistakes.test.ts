import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JsonObject } from '../../cluster/text/json.ts'
import { likelyMistakes } from './likely-mistakes.ts'

const OTHERS = 'host all all 192.0.2.0/24 scram-sha-256'

const CASES: readonly (readonly [title: string, document: JsonObject, keys: readonly string[]])[] = [
  [
    'the placeholder passwords of the example file are reported',
    { a: { password: 'change-me-3' }, b: ['change-me'] },
    ['a.password', 'b.0'],
  ],
  ['a placeholder from --generate-config is reported', { postgresql: { username: '#FIXME' } }, ['postgresql.username']],
  ['a password that only resembles a placeholder is accepted', { password: 'change-me-3-times' }, []],
  ['a scope with a slash is reported', { scope: '15/main' }, ['scope']],
  [
    'a connect_address without a port is reported if PostgreSQL listens on an unusual port',
    { postgresql: { listen: '*:5433', connect_address: 'db1' } },
    ['postgresql.connect_address'],
  ],
  [
    'a connect_address without a port is accepted for port 5432',
    { postgresql: { listen: '*:5432', connect_address: 'db1' } },
    [],
  ],
  [
    'a connect_address with another port than listen is accepted',
    { postgresql: { listen: '*:5433', connect_address: 'db1:15433' } },
    [],
  ],
  [
    'pg_hba rules with typing errors are reported in every section',
    {
      postgresql: { pg_hba: ['local all all peer', 'hots all all all md5'] },
      bootstrap: { pg_hba: ['loca'], dcs: { postgresql: { pg_hba: ['x'] } } },
    },
    ['postgresql.pg_hba.1', 'bootstrap.pg_hba.0', 'bootstrap.dcs.postgresql.pg_hba.0'],
  ],
  [
    'cluster-wide pg_hba rules that lock the agent out are reported',
    { postgresql: { listen: '*:5432' }, bootstrap: { dcs: { postgresql: { pg_hba: [OTHERS] } } } },
    ['bootstrap.dcs.postgresql.pg_hba'],
  ],
  [
    'cluster-wide pg_hba rules that lock the agent out are accepted if local rules replace them',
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
      likelyMistakes(document).map(({ path }) => path.join('.')),
      keys,
    )
  })
