import assert from 'node:assert/strict'
import { test } from 'node:test'
import { configOf } from '../../../../test/support/member.ts'
import type { Member } from '../../../cluster/keys/member.ts'
import type { StandbyCluster } from '../../../cluster/settings/settings.ts'
import type { Upstream } from '../../../ports/upstream.ts'
import { parametersFrom } from '../../parameters.ts'
import { wrapRestoreCommand } from '../../restore-command/wrapper.ts'
import { connectsAlike, recoverySettingsFor } from './following.ts'

const member = (name: string) => ({ name, data: { connUrl: 'postgres://192.0.2.2:5433/postgres' } }) as Member
const LEADER: Upstream = { kind: 'member', member: member('node-2') }
const remote = (section: Partial<StandbyCluster>): Upstream => ({
  kind: 'remote',
  name: 'remote',
  standbyCluster: section as StandbyCluster,
})

function settings(upstream: Upstream | null, useSlots = true): Record<string, string> {
  const replication = { username: 'r', password: 'secret', options: { sslrootcert: '/ca', connect_timeout: '1' } }
  const config = configOf('node-1', '/m', 1, '', { postgresql: { replication } })
  const unusable = { recovery_target_name: 'x', recovery_target_action: 'promote', primary_conninfo: 'host=old' }
  const recoveryConf = parametersFrom({ ...unusable, restore_command: 'own', recovery_min_apply_delay: '1h' })
  const found = recoverySettingsFor(upstream, { config, recoveryConf, useSlots, version: 150000 }).settings('/pgpass')
  return Object.fromEntries([...found].map(([name, { value }]) => [name, value]))
}

test('the recovery settings of a standby name its slot and the latest timeline, and contain no recovery target and no password', () => {
  assert.deepEqual(settings(LEADER), {
    primary_conninfo:
      'dbname=postgres user=r passfile=/pgpass host=192.0.2.2 port=5433 sslmode=prefer sslrootcert=/ca application_name=node-1 gssencmode=prefer channel_binding=prefer',
    primary_slot_name: 'node_1',
    recovery_min_apply_delay: '1h',
    recovery_target: '',
    recovery_target_lsn: '',
    recovery_target_name: '',
    recovery_target_time: '',
    recovery_target_timeline: 'latest',
    recovery_target_xid: '',
    restore_command: wrapRestoreCommand('own', 150000),
  })
})

test('without a server to stream from, primary_conninfo is empty and no slot is named', () => {
  for (const upstream of [null, { ...LEADER, member: member('node-1') }, remote({ primarySlotName: 'a' })]) {
    const { primary_conninfo, primary_slot_name, recovery_target_timeline } = settings(upstream)
    assert.deepEqual([primary_conninfo, primary_slot_name, recovery_target_timeline], ['', undefined, 'latest'])
  }
})

test('a standby that uses a slot connects only to the primary among several remote hosts', () => {
  const slotOf = (upstream: Upstream, useSlots = true) => {
    const { primary_slot_name, primary_conninfo = '' } = settings(upstream, useSlots)
    return [primary_slot_name, primary_conninfo.includes('target_session_attrs=read-write')]
  }
  const hosts = { host: 'a,b', port: '1,2' }
  assert.deepEqual(slotOf(remote({ ...hosts, primarySlotName: 'the-slot' })), ['the_slot', true])
  assert.deepEqual(slotOf(remote({ host: 'a', primarySlotName: 'the-slot' })), ['the_slot', false])
  assert.deepEqual(slotOf(remote(hosts)), ['', false])
  assert.deepEqual(slotOf({ ...LEADER, withoutSlot: true }), ['', false])
  assert.deepEqual(slotOf(LEADER, false), ['', false])
})

test("restore_command, archive_cleanup_command and recovery_min_apply_delay of standby_cluster replace the member's own settings", () => {
  const found = settings(remote({ restoreCommand: 'r', archiveCleanupCommand: 'c', recoveryMinApplyDelay: '5' }))
  assert.deepEqual(
    [found['restore_command'], found['archive_cleanup_command'], found['recovery_min_apply_delay']],
    ['r', 'c', '5'],
  )
  assert.equal(settings({ ...LEADER, restoreCommand: 'r' })['restore_command'], 'r')
})

const WANTED = 'dbname=postgres user=r passfile=/p host=a port=1 sslmode=prefer gssencmode=prefer'

for (const [present, version, isAlike] of [
  ["port=1 host='a' user=r passfile=/p keepalives=1", 120000, true],
  ['postgres://r@a:1/postgres?passfile=/p', 170000, true],
  ['postgres://r@a:1/other?passfile=/p', 160000, true],
  ['postgres://r@a:1/other?passfile=/p', 170000, false],
  ['postgres://r:secret@a:1', 120000, true],
  ['postgres://r:former@a:1', 120000, false],
  ['postgres://r@a:1?passfile=/other', 120000, false],
  [`${WANTED} sslmode=require`, 120000, false],
  [`${WANTED} host=b`, 120000, false],
  ['host', 120000, false],
  ['', 120000, false],
] as const)
  test(`on version ${version}, primary_conninfo '${present}' ${isAlike ? 'is equivalent to' : 'differs from'} the wanted connection string`, () =>
    assert.equal(connectsAlike(present, WANTED, 'secret', version), isAlike))

test('a connection string without a port is equivalent to one with port 5432', () =>
  assert.ok(connectsAlike('host=a', 'host=a port=5432', undefined, 120000)))
