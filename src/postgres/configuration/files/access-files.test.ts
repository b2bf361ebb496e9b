import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Config } from '../../../config/types.ts'
import { parametersFrom } from '../../parameters.ts'
import { accessFilesOf, isAccessFileElsewhere, managedLines, trustLines } from './access-files.ts'

function config(postgresql: object = {}): Config {
  const users = { superuser: { username: 'postgres' }, replication: { username: 'standby' } }
  return {
    postgresql: { ...users, configDir: '/conf', pgHba: null, pgIdent: null, ...postgresql },
  } as unknown as Config
}

const LOCAL = ['local\treplication\tstandby\t\ttrust', 'local\tall\tpostgres\t\ttrust']

test('4.3 while the passwords of a restored cluster are unknown, only the exact addresses of this host are trusted, and no network', async () => {
  const at = (host: string): Promise<string[]> => {
    const address = { host, port: '5432' }
    return trustLines(config(), { superuser: address, replication: address, tcp: address })
  }
  assert.deepEqual(await at('/run/postgresql'), LOCAL)
  assert.deepEqual(await at('127.0.0.1'), [
    ...LOCAL,
    'host\treplication\tstandby\t127.0.0.1/32\ttrust',
    'host\tall\tpostgres\t127.0.0.1/32\ttrust',
  ])
  assert.ok((await at('127.0.2.1')).includes('host\tall\tpostgres\t127.0.0.1/32\ttrust'), 'the source address')
  assert.deepEqual((await at('::1')).slice(2), [
    'host\treplication\tstandby\t::1/128\ttrust',
    'host\tall\tpostgres\t::1/128\ttrust',
  ])
})

test('4.3 without a configured superuser, the temporary pg_hba rules of a restored cluster trust every user on this host', async () => {
  const address = { host: '/run', port: '5432' }
  const nobody = config({ superuser: { username: null } })
  const [, all] = await trustLines(nobody, { superuser: address, replication: address, tcp: address })
  assert.equal(all, 'local\tall\tall\t\ttrust')
})

test('2.6 the agent does not manage pg_hba.conf or pg_ident.conf if hba_file or ident_file points outside the configuration directory', () => {
  const lines = ['local all all trust']
  const own = config({ pgHba: lines })
  assert.deepEqual(managedLines('pg_hba.conf', own, new Map()), lines)
  assert.deepEqual(managedLines('pg_hba.conf', own, parametersFrom({ hba_file: '/conf/pg_hba.conf' })), lines)
  assert.equal(managedLines('pg_hba.conf', own, parametersFrom({ hba_file: '/etc/pg_hba.conf' })), null)
  assert.equal(managedLines('pg_ident.conf', own, new Map()), null)
  assert.equal(isAccessFileElsewhere('pg_ident.conf', own, parametersFrom({ ident_file: '/etc/pg_ident.conf' })), true)
})

test('pg_hosts.conf is managed from PostgreSQL 19 on, unless hosts_file names another file', () => {
  assert.deepEqual(
    [180000, 190000].map((major) => accessFilesOf(major).includes('pg_hosts.conf')),
    [false, true],
  )
  const own = config({ pgHosts: ['* a.crt a.key'] })
  assert.deepEqual(managedLines('pg_hosts.conf', own, new Map()), ['* a.crt a.key'])
  assert.equal(managedLines('pg_hosts.conf', own, parametersFrom({ hosts_file: '/etc/hosts.conf' })), null)
})
