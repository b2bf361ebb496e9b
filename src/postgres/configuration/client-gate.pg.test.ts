import assert from 'node:assert/strict'
import { appendFile, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import type { TestMember } from '../../../test/support/member.ts'
import { Herd } from '../../../test/support/pair.ts'
import { leaveRoot } from '../../../test/support/postgres.ts'
import { query } from '../../../test/support/real.ts'
import type { Instant } from '../../cluster/time.ts'

const never = new AbortController().signal
const herd = new Herd()
before(leaveRoot)
after(() => herd.removeAll())

const SYNCHRONOUS = { dynamic: { synchronous_mode: true } }
const RULES = ['local all all trust', 'host all all 127.0.0.1/32 trust', 'host replication all 127.0.0.1/32 trust']

const getsIn = ({ port }: TestMember, user: string) =>
  query({ host: '127.0.0.1', port, user, password: '' }, 'SELECT 1').then(
    () => true,
    (error: Error) => {
      assert.match(error.message, /pg_hba.conf rejects/)
      return false
    },
  )
const open = ({ gate }: TestMember) => gate.open(gate.closedAt as Instant, never)
const restart = async (member: TestMember) =>
  assert.equal(await member.lifecycle.restart({ timeoutMs: null, callback: false }, never), 'running')

test('a promotion keeps out clients, but not the agents; a copy made meanwhile is open', async () => {
  const changes = { ...SYNCHRONOUS, postgresql: { pgHba: RULES } }
  const first = await herd.primary('node-1', changes)
  await first.ask('CREATE ROLE app LOGIN')
  assert.deepEqual([await getsIn(first, 'app'), await getsIn(first, 'rewinder')], [false, true])
  const second = await herd.replicaOf(first, 'node-2', { ...SYNCHRONOUS, postgresql: { pgHba: null } })
  assert.deepEqual([second.gate.closedAt, await getsIn(second, 'app')], [null, true])
  assert.equal(await second.lifecycle.promote(60_000, never), 'promoted')
  assert.deepEqual([await getsIn(second, 'app'), await getsIn(second, 'postgres')], [false, true])
  first.change({ postgresql: { pgHba: [...RULES, '# changed'] } })
  await first.configuration.apply({ force: false }, never)
  assert.equal(await getsIn(first, 'app'), false, 'new rules do not open it')
  for (const member of [first, second])
    assert.deepEqual([await open(member), await getsIn(member, 'app')], [null, true])
})

test('the next agent opens a foreign hba_file, restores every byte, and says when PostgreSQL cannot load it', async () => {
  const first = await herd.primary()
  assert.equal(first.gate.closedAt, null, 'an asynchronous cluster has no gate')
  assert.equal(await first.ask('SHOW restart_after_crash'), 'on')
  await first.ask('CREATE ROLE app LOGIN')
  const path = join(first.root, 'own.conf')
  const rules = Buffer.from(`# caf\xe9\n${RULES.join('\n')}\n`, 'latin1')
  await writeFile(path, rules)
  const changes = { ...SYNCHRONOUS, parameters: { hba_file: path } }
  first.change(changes)
  await restart(first)
  const closed = await readFile(path)
  first.close()
  const next = await herd.member('node-1', { ...changes, at: first })
  await next.adopt()
  await appendFile(path, 'nonsense\n')
  assert.match((await open(next)) ?? '', /cannot load .*own.conf/)
  assert.equal(await getsIn(next, 'app'), false)
  await writeFile(path, closed)
  assert.deepEqual([await open(next), await getsIn(next, 'app')], [null, true])
  assert.deepEqual(await readFile(path), rules)
})

test('an agent that never saw its primary run starts it with the synchronous standbys of before', async () => {
  const first = await herd.primary('node-1', SYNCHRONOUS)
  await first.configuration.setSynchronousStandbyNames('ANY 1 ("node-2")', never)
  await first.lifecycle.stop({ mode: 'immediate', checkpoint: false, limitMs: null }, never)
  first.close()
  const next = await herd.member('node-1', { ...SYNCHRONOUS, at: first })
  await next.adopt()
  assert.equal(await next.lifecycle.startAsPrimary({ timeoutMs: null }, never), 'running')
  assert.equal(await next.ask('SHOW synchronous_standby_names'), 'ANY 1 ("node-2")')
})

test('a rule that loads but cannot match is no error: the gate opens, and the rules count as accepted', async () => {
  const pgHba = ['hostssl all all 127.0.0.1/32 trust', ...RULES]
  const first = await herd.primary('node-1', { ...SYNCHRONOUS, postgresql: { pgHba } })
  await first.ask('CREATE ROLE app LOGIN')
  assert.deepEqual([await open(first), first.gate.closedAt, await getsIn(first, 'app')], [null, null, true])
  await first.configuration.apply({ force: true }, never)
  assert.equal(
    await readFile(join(first.dataDir, 'pg_hba.conf'), 'utf8').then((text) => text.includes('hostssl')),
    true,
  )
  assert.deepEqual(first.problems.list, [])
})

test('a standby recovers from a crash by itself until it is promoted; a copy for an older agent has no block', async () => {
  const first = await herd.primary('node-1', SYNCHRONOUS)
  const second = await herd.replicaOf(first, 'node-2', SYNCHRONOUS)
  assert.equal(await second.ask('SHOW restart_after_crash'), 'on')
  second.gate.olderMembers = () => ['node-1']
  assert.equal(await second.lifecycle.promote(60_000, never), 'promoted')
  assert.equal(await second.ask('SHOW restart_after_crash'), 'off')
  assert.doesNotMatch(await readFile(join(second.dataDir, 'pg_hba.conf'), 'utf8'), /reject/)
  assert.notEqual(second.gate.closedAt, null, 'health checks and routers still wait')
})
