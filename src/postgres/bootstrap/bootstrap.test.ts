import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JsonObject } from '../../cluster/text/json.ts'
import { quoteLiteral } from '../../cluster/text/sql.ts'
import type { BootstrapConfig, Config, PgUser } from '../../config/types.ts'
import { customArguments, customBootstrapOf, customMethod } from './custom.ts'
import { replicaUserStatements, superuserStatements } from './roles.ts'
import { knownSecret, scramSecret } from './scram.ts'

const user = (username: string | null, password: string | null = null): PgUser => ({ username, password, options: {} })

function config(
  users: Partial<Record<'superuser' | 'replication' | 'rewind', PgUser>>,
  bootstrap: Partial<BootstrapConfig> = {},
): Config {
  const postgresql = {
    dataDir: '/pgdata',
    superuser: user(null),
    replication: user('replicator'),
    rewind: null,
    ...users,
  }
  return { scope: 'demo', postgresql, bootstrap: { method: 'initdb', custom: null, ...bootstrap } } as unknown as Config
}

const plain = (password: string): Promise<string> => Promise.resolve(password)

test('the SCRAM secret is computed from password and salt as in RFC 5802', async () => {
  assert.equal(
    await scramSecret('pencil', Buffer.from('W22ZaJ0SNY7soEsUEjb6gQ==', 'base64')),
    'SCRAM-SHA-256$4096:W22ZaJ0SNY7soEsUEjb6gQ==$WG5d8oPm3OtcPnkdi4Uo7BkeZkBFzpcXkuLmtbsT4qY=:wfPLwcE6nTWhTAmQ7tl2KeoiWGPlZqQxSrmfPwDl2dU=',
  )
})

test('4.4 the superuser is created or altered only if both its name and its password are configured', async () => {
  assert.equal(await superuserStatements(config({ superuser: user('postgres') }), plain), null)
  assert.equal(await superuserStatements(config({}), plain), null)
  const statement =
    (await superuserStatements(config({ superuser: user('o"x', "it's \\") }), plain))?.statements.join('\n') ?? ''
  assert.match(statement, /ALTER ROLE "o""x" LOGIN SUPERUSER PASSWORD {2}E'it''s \\\\'/)
  assert.match(statement, /synchronous_commit TO local/)
})

test('4.4 the bootstrap creates the replication user, and also the rewind user unless that is the superuser', async () => {
  const roles = async (users: Parameters<typeof config>[0]) =>
    (await replicaUserStatements(config(users), plain)).map(({ role, statements }) => `${role} ${statements.length}`)
  assert.deepEqual(await roles({}), ['replicator 6'])
  assert.deepEqual(await roles({ rewind: user('rewinder', 'x') }), ['replicator 6', 'rewinder 10'])
  assert.deepEqual(await roles({ superuser: user('a', 'x'), rewind: user('a', 'x') }), ['replicator 6'])
})

test('literals are quoted correctly, whatever characters they contain', async () => {
  assert.equal(quoteLiteral("a'b"), "'a''b'")
  assert.equal(quoteLiteral('a\\b'), " E'a\\\\b'")
  const statement =
    (await superuserStatements(config({ superuser: user('$role$ END', 'a') }), plain))?.statements.join('\n') ?? ''
  assert.match(statement, /^DO \$rolex\$/m)
})

test('4 a custom bootstrap method is used only if its section has a command; otherwise initdb is used', () => {
  const custom = { command: 'x' }
  assert.equal(customMethod(config({}, { method: 'initdb', custom })), null)
  assert.deepEqual(customMethod(config({}, { method: 'pitr', custom: null })), {})
  assert.equal(customMethod(config({}, { method: 'pitr', custom })), custom)
})

test('4.2 a custom bootstrap command gets scope and data directory, unless no_params is set, and then the keys of its section', () => {
  const section: JsonObject = {
    command: 'x',
    b: 1,
    recovery_conf: {},
    scope: 'mine',
    a: true,
    keep_existing_recovery_conf: true,
  }
  assert.deepEqual(customArguments(section, config({})), ['--scope=demo', '--datadir=/pgdata', '--b=1', '--a=True'])
  assert.deepEqual(customArguments({ ...section, no_params: 1 }, config({})), ['--b=1', '--a=True'])
  assert.deepEqual(customBootstrapOf(section), { keepExistingRecoveryConf: true, recoveryConf: null })
  const recoveryConf = customBootstrapOf({ recovery_conf: { restore_command: 'x' } }).recoveryConf
  assert.deepEqual([...(recoveryConf ?? [])], [['restore_command', { name: 'restore_command', value: 'x' }]])
})

test('a copied cluster keeps the SCRAM secret of a password that has not changed', async () => {
  const own = await scramSecret('pencil')
  const others = ['md5abc', 'SCRAM-SHA-256$x', await scramSecret('eraser')]
  assert.equal(await knownSecret('pencil', [...others, own]), own)
  assert.equal(await knownSecret('pencil', others), null)
  const stronger = await scramSecret('pencil', undefined, 10_000)
  assert.equal(await knownSecret('pencil', [...others, stronger]), stronger)
})
