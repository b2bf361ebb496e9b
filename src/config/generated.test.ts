import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import type { JsonObject } from '../cluster/text/json.ts'
import { baseConfiguration, printGenerated, runningConfiguration, sampleConfiguration } from './generated.ts'
import { configurationSchema } from './validation/schema.ts'
import { parseYaml } from './yaml/yaml.ts'

const HOST = { name: 'h1', address: '10.0.0.1' }

describe('10 generated configurations', () => {
  test('10.2 the sample configuration has the parameters and values that suit the PostgreSQL version', () => {
    const sample = (version: number): string =>
      printGenerated(sampleConfiguration(baseConfiguration(HOST, {}), version))
    assert.match(sample(150018), /wal_keep_size: 128MB/)
    assert.match(sample(180006), /max_locks_per_transaction: 64$/m)
    assert.match(sample(190000), /max_locks_per_transaction: 128$/m)
    assert.match(sample(150018), /- host all all all scram-sha-256/)
    assert.match(sample(150018), /username: rewind_user/)
    assert.match(sample(120022), /wal_keep_segments: 8/)
    assert.doesNotMatch(sample(120022), /wal_keep_size/)
  })

  test('10.1 settings from the environment override the template of a generated file, except those in bootstrap.dcs', () => {
    const text = printGenerated(baseConfiguration(HOST, { scope: 'mine', bootstrap: { dcs: { ttl: 1, x: 2 } } }))
    assert.match(text, /^scope: mine$/m)
    assert.match(text, /^ {4}ttl: 30$/m)
    assert.doesNotMatch(text, /x: 2/)
  })

  test('10.4 the printed file parses back to the same content', () => {
    const document = sampleConfiguration(baseConfiguration(HOST, { etcd3: { host: '10.0.0.1:2379' } }), 150018)
    const parsed = parseYaml(printGenerated(document))
    assert.equal(parsed.kind, 'document')
    assert.deepEqual((parsed as { value: JsonObject }).value, document)
  })

  test('10.3 the settings of a running server are divided between bootstrap.dcs and the local sections', () => {
    const settings = Object.entries({
      archive_command: 'cp %p /archive',
      cluster_name: 'orders',
      data_directory: '/data',
      listen_addresses: '*',
      max_connections: '300',
      port: '5433',
      wal_keep_size: '0',
    }).map(([name, value]) => ({ name, value }))
    const superuser = { username: 'postgres', password: 'x', sslmode: 'prefer' }
    const server = { settings, superuser, port: '5433', binDir: '/bin', pgHba: ['local all all trust'], pgIdent: [] }
    const document = runningConfiguration(baseConfiguration(HOST, {}), server, {})
    const postgresql = document['postgresql'] as JsonObject
    assert.equal(document['scope'], 'orders')
    assert.deepEqual(postgresql['parameters'], { archive_command: 'cp %p /archive' })
    assert.deepEqual([postgresql['listen'], postgresql['connect_address']], ['*:5433', '10.0.0.1:5433'])
    assert.deepEqual((postgresql['authentication'] as JsonObject)['superuser'], superuser)
    assert.match(printGenerated(document), /max_connections: '300'/)
    assert.doesNotMatch(printGenerated(document), /wal_keep_size/, 'the agent would refuse it')
    assert.ok(!('pg_ident' in postgresql))
  })
})

for (const [listens, connect] of [
  ['*', '10.0.0.1:5432'],
  ['localhost', '10.0.0.1:5432'],
  ['localhost, 192.0.2.7', '192.0.2.7:5432'],
  ['2001:db8::7', '[2001:db8::7]:5432'],
] as const)
  test(`connect_address is an address at which the server listens, here: ${listens}`, () => {
    const settings = [
      { name: 'listen_addresses', value: listens },
      { name: 'cluster_name', value: '15/main' },
    ]
    const server = { settings, superuser: {}, port: '5432', binDir: '/bin', pgHba: [], pgIdent: [] }
    const document = runningConfiguration(baseConfiguration(HOST, {}), server, {})
    assert.equal((document['postgresql'] as JsonObject)['connect_address'], connect)
    assert.equal(document['scope'], '15-main', 'a slash would split the keys in the DCS')
    assert.ok(!('pg_hba' in (document['postgresql'] as JsonObject)), 'an empty list would let nobody in')
  })

test('the JSON Schema has the required keys, the allowed values and the defaults that the validation uses', () => {
  const schema = JSON.parse(JSON.stringify(configurationSchema())) as {
    required: string[]
    properties: Record<string, { required?: string[]; properties: Record<string, unknown> }>
  }
  assert.deepEqual(schema.required, ['name', 'scope', 'restapi', 'postgresql'])
  assert.deepEqual(schema.properties['restapi']?.required, ['listen', 'connect_address'])
  const checked = schema.properties['restapi']?.properties['verify_client'] as JsonObject | undefined
  assert.deepEqual([checked?.['enum'], checked?.['default']], [['none', 'optional', 'required'], 'none'])
  assert.ok(schema.properties['fence']?.properties['safety_margin'])
})
