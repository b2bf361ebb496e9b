import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parametersFrom } from '../../parameters.ts'
import { type GoodSetting, planFallback } from './fallback-plan.ts'

const good = (name: string, setting: string, more: Partial<GoodSetting> = {}): GoodSetting => ({
  name,
  setting,
  unit: null,
  vartype: 'string',
  isManaged: true,
  ...more,
})

test('after a failed start, changed, added and removed parameters fall back to their last good state; the same value in another spelling is no change', () => {
  const last = [
    good('shared_buffers', '1024', { vartype: 'integer', unit: '8kB' }),
    good('min_wal_size', '80', { vartype: 'integer', unit: 'MB' }),
    good('huge_pages', 'try', { vartype: 'enum', isManaged: false }),
    good('archive_mode', 'on', { vartype: 'enum' }),
    good('wal_buffers', '32', { vartype: 'integer', unit: '8kB', isManaged: false }),
    good('shared_preload_libraries', 'citus'),
  ]
  const wanted = { shared_buffers: '1TB', min_wal_size: '80MB', huge_pages: true, archive_mode: true, wal_buffers: -1 }
  assert.deepEqual(planFallback(parametersFrom(wanted), last, {}), {
    shared_buffers: '1024',
    huge_pages: null,
    shared_preload_libraries: 'citus',
  })
})

test('after a failed start, the settings for access, synchronous replication and recovery never fall back to older values', () => {
  const names = `listen_addresses port unix_socket_permissions hba_file ident_file ssl ssl_ca_file krb_server_keyfile
    synchronous_commit synchronous_standby_names primary_conninfo recovery_target_time data_directory`.split(/\s+/)
  const wanted = parametersFrom(Object.fromEntries(names.map((name) => [name, 'new'])))
  const last = names.map((name) => good(name, 'old'))
  assert.deepEqual(planFallback(wanted, last, {}), {})
})

test('max_connections never falls back to less than its value in the control file, and does not fall back at all if that value is unknown', () => {
  const last = [good('max_connections', '100', { vartype: 'integer' })]
  const plan = (control: Record<string, string>) =>
    planFallback(parametersFrom({ max_connections: 900 }), last, control)
  assert.deepEqual(plan({ 'max_connections setting': '50' }), { max_connections: '100' })
  assert.deepEqual(plan({ 'max_connections setting': '200' }), { max_connections: '200' })
  assert.deepEqual(plan({ 'max_connections setting': '900' }), {})
  assert.deepEqual(plan({}), {})
})
