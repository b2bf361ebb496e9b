import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { appendFile, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { after, before, beforeEach, test } from 'node:test'
import { promisify } from 'node:util'
import {
  promotionAwaitsCheckpointer,
  type SuspendedCheckpointer,
  suspendCheckpointer,
} from '../../../../test/support/checkpointer.ts'
import type { TestMember } from '../../../../test/support/member.ts'
import { Herd, hasReplayed, until } from '../../../../test/support/pair.ts'
import { leaveRoot } from '../../../../test/support/postgres.ts'
import { STRICT_PLACEHOLDER } from '../../../cluster/connections/standby-names.ts'
import type { JsonObject } from '../../../cluster/text/json.ts'
import { systemClock } from '../../../system/clock.ts'

const LIMIT_MS = 30_000
const ON = { synchronous_mode: true }
const STRICT = { ...ON, synchronous_mode_strict: true }
const never = new AbortController().signal
const run = promisify(execFile)
const herd = new Herd()
let primary: TestMember

before(async () => {
  await leaveRoot()
  primary = await herd.primary()
})
// Drops the slots of earlier tests, because max_replication_slots is too low for the standbys of all tests.
beforeEach(() => primary.ask('SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE NOT active'))
after(() => herd.removeAll())

const standbyWith = (dynamic: JsonObject) => herd.replicaOf(primary, `standby-${herd.members.length}`, { dynamic })
const tool = (name: string, ...args: string[]) => run(join(primary.config().postgresql.binDir, name), args)
const login = ({ root }: TestMember, port: number) => ['-h', join(root, 'socket'), '-p', `${port}`, '-U', 'postgres']
const mainFile = ({ dataDir }: TestMember) => readFile(join(dataDir, 'postgresql.conf'), 'utf8')
const shows = (member: TestMember, names: string) =>
  until(async () => (await member.ask('SHOW synchronous_standby_names')) === names, `names '${names}'`, LIMIT_MS)
const followPrimary = ({ lifecycle }: TestMember) =>
  lifecycle.follow({ upstream: primary.upstream, role: 'replica', timeoutMs: null, reload: true }, never)

async function configure(member: TestMember, dynamic: JsonObject): Promise<void> {
  member.change({ dynamic })
  await member.configuration.apply({ force: false }, never)
}

async function commit(member: TestMember, port = member.port): Promise<string> {
  const psql = (sql: string) => tool('psql', ...login(member, port), '-XAtc', sql)
  let outcome = ''
  void psql('CREATE TABLE orders ()')
    .then(() => 'acknowledged', String)
    .then((text) => (outcome = text))
  const waits = async () => (await psql("SELECT 1 FROM pg_stat_activity WHERE wait_event = 'SyncRep'")).stdout !== ''
  await until(async () => outcome !== '' || waits(), 'the commit ends or waits', LIMIT_MS)
  return outcome || 'waits'
}

async function freezeCheckpointer(member: TestMember): Promise<SuspendedCheckpointer> {
  const idle = "SELECT pid FROM pg_stat_activity WHERE wait_event = 'CheckpointerMain'"
  await until(async () => Boolean(await member.ask(idle)), 'the checkpointer has started', LIMIT_MS)
  // The member's own connection would end with its agent.
  const psql = (sql: string) => tool('psql', ...login(member, member.port), '-XAtc', sql)
  return suspendCheckpointer(async (sql) => (await psql(sql)).stdout.trim() || null)
}

test('a base backup and a file copy of a standby in strict mode do not inherit its placeholder, even on the same host', async () => {
  const standby = await standbyWith(STRICT)
  await shows(standby, STRICT_PLACEHOLDER)
  await hasReplayed(standby, primary)
  const [backup, copy] = [join(standby.root, 'backup'), join(standby.root, 'copy')]
  await tool('pg_basebackup', ...login(standby, standby.port), '-D', backup, '-c', 'fast', '--no-sync')
  await run('cp', ['-a', standby.dataDir, copy])
  for (const directory of [backup, copy]) {
    // The copy has only a socket, in a private directory, so any other port number is free.
    const port = standby.port + 1
    for (const file of ['standby.signal', 'postmaster.pid']) await rm(join(directory, file), { force: true })
    await tool('pg_ctl', 'start', '-D', directory, '-l', `${directory}.log`, '-o', `-p ${port} -c listen_addresses=`)
    try {
      assert.equal(await commit(standby, port), 'acknowledged', directory)
    } finally {
      await tool('pg_ctl', 'stop', '-D', directory, '-m', 'immediate')
    }
  }
})

for (const [mode, dynamic, names, outcome] of [
  [
    'without strict mode a promoted standby that has no standby of its own acknowledges commits',
    ON,
    null,
    'acknowledged',
  ],
  ['in strict mode the first commit of a promoted standby waits for a synchronous standby', STRICT, 'other', 'waits'],
] as const)
  test(`${mode}, although the checkpointer is suspended and handles no reload when the promotion begins`, async () => {
    const standby = await standbyWith(dynamic)
    const checkpointer = await freezeCheckpointer(standby)
    try {
      await standby.configuration.setSynchronousStandbyNames(names, never)
      await Promise.all([standby.lifecycle.promote(LIMIT_MS, never), checkpointer.letPromotionEnd()])
      assert.equal(await commit(standby), outcome)
    } finally {
      checkpointer.resume()
    }
  })

test('without strict mode a promoted standby acknowledges commits although an error in its configuration makes it ignore reloads', async () => {
  const standby = await standbyWith(ON)
  await appendFile(join(standby.dataDir, 'postgresql.base.conf'), 'work_men = 1\n')
  await standby.configuration.setSynchronousStandbyNames('other', never)
  await standby.lifecycle.promote(LIMIT_MS, never)
  assert.equal(await commit(standby), 'acknowledged')
})

test('a standby has the placeholder in strict mode but not during a pause, so it acknowledges commits if it is then promoted by hand without an agent', async () => {
  const standby = await standbyWith(ON)
  for (const [dynamic, names] of [
    [STRICT, STRICT_PLACEHOLDER],
    [ON, ''],
    [STRICT, STRICT_PLACEHOLDER],
  ] as const) {
    await configure(standby, dynamic)
    await shows(standby, names)
  }
  const text = await mainFile(standby)
  for (const pause of [true, false, true]) {
    await configure(standby, { ...STRICT, pause })
    await shows(standby, pause ? '' : STRICT_PLACEHOLDER)
    assert.equal(await mainFile(standby), text)
  }
  standby.close()
  await tool('pg_ctl', 'promote', '-D', standby.dataDir)
  assert.equal(await commit(standby), 'acknowledged')
})

test('the file with the placeholder is read once in a cycle, and again if a pause begins in that cycle', async () => {
  const standby = await standbyWith(STRICT)
  await shows(standby, STRICT_PLACEHOLDER)
  const file = join(standby.dataDir, 'matriarch.standby.conf')
  const hasPlaceholder = async (): Promise<boolean> => (await readFile(file, 'utf8')).includes(STRICT_PLACEHOLDER)
  const cycle = async (): Promise<void> => {
    standby.sql.forgetObservation()
    await standby.sql.observe(never)
  }
  await writeFile(file, '')
  await until(() => cycle().then(hasPlaceholder), 'a cycle has repaired the file', LIMIT_MS)
  // The checks rest for a moment after the reload that follows a repair.
  await systemClock.sleep(400, never)

  await cycle()
  await writeFile(file, '')
  await standby.sql.observe(never)
  assert.equal(await readFile(file, 'utf8'), '')
  standby.change({ dynamic: { ...STRICT, pause: true } })
  await standby.sql.observe(never)
  assert.equal(await readFile(file, 'utf8'), "synchronous_standby_names = ''\n")
})

test('if a busy checkpointer has not read that a pause removed the placeholder, commits after a promotion by hand wait only until it is free', async () => {
  const standby = await standbyWith(STRICT)
  const checkpointer = await freezeCheckpointer(standby)
  try {
    await configure(standby, { ...STRICT, pause: true })
    await shows(standby, '')
    standby.close()
    const promotion = tool('pg_ctl', 'promote', '-D', standby.dataDir)
    const [isFree] = await Promise.all([checkpointer.letPromotionEnd(), promotion])
    assert.equal(await commit(standby), isFree ? 'acknowledged' : 'waits')
  } finally {
    checkpointer.resume()
  }
  const isVisible = async () =>
    (await tool('psql', ...login(standby, standby.port), '-XAtc', "SELECT to_regclass('orders')")).stdout === 'orders\n'
  await until(isVisible, 'the commit has ended', LIMIT_MS)
})

test('a standby drops the placeholder that release 5.2 wrote, and the standby names that were set for a promotion that did not happen', async () => {
  const old = await standbyWith(ON)
  for (const file of ['postgresql.conf', 'postgresql.auto.conf'])
    await appendFile(join(old.dataDir, file), `synchronous_standby_names = '${STRICT_PLACEHOLDER}'\n`)
  await old.ask('SELECT pg_reload_conf()')
  await shows(old, STRICT_PLACEHOLDER)
  old.close()
  const standby = await herd.member(old.name, { dynamic: ON, at: old })
  await standby.adopt()
  await standby.configuration.recoveryDifference(primary.upstream, never)
  await followPrimary(standby)
  await shows(standby, '')
  await standby.configuration.setSynchronousStandbyNames('other', never)
  await shows(standby, 'other')
  await followPrimary(standby)
  await shows(standby, '')
})

/** Observes the server, as each cycle of the agent does. */
async function observe(member: TestMember): Promise<void> {
  member.sql.forgetObservation()
  await member.sql.observe(never)
}

async function standbyOfThree(): Promise<TestMember> {
  const standby = await standbyWith(ON)
  standby.configuration.expectStandbys(true)
  await configure(standby, ON)
  await shows(standby, STRICT_PLACEHOLDER)
  return standby
}

/** Waits for a commit to succeed. Unlike `commit`, this tolerates that the commit waits for a moment until the agent releases it. */
async function commitsSoon(member: TestMember, meanwhile: () => Promise<void> = async () => {}): Promise<void> {
  let outcome = ''
  void tool('psql', ...login(member, member.port), '-XAtc', 'CREATE TABLE orders ()', '-c', 'DROP TABLE orders')
    .then(() => 'acknowledged', String)
    .then((text) => (outcome = text))
  await until(() => meanwhile().then(() => outcome !== ''), 'the commits end', LIMIT_MS)
  assert.equal(outcome, 'acknowledged')
}

const hasReceiver = async (member: TestMember) => Boolean(await member.ask('SELECT pid FROM pg_stat_replication'))

test('without strict mode, the first commit of a promoted standby that expects other standbys waits for one, although its checkpointer is suspended when the promotion begins', async () => {
  const standby = await standbyOfThree()
  const checkpointer = await freezeCheckpointer(standby)
  try {
    await standby.configuration.setSynchronousStandbyNames('other', never)
    await Promise.all([standby.lifecycle.promote(LIMIT_MS, never), checkpointer.letPromotionEnd()])
    await observe(standby)
    assert.equal(await commit(standby), 'waits')
  } finally {
    checkpointer.resume()
  }
})

test('while a suspended checkpointer keeps commits waiting despite an empty synchronous_standby_names, the agent releases them, and stops doing so when it names a standby or the checkpointer resumes', async () => {
  const lone = await standbyOfThree()
  // Where a promotion needs the checkpointer, only a server that is a primary already can get into this state.
  if (await promotionAwaitsCheckpointer((sql) => lone.ask(sql))) {
    await lone.configuration.setSynchronousStandbyNames('other', never)
    await lone.lifecycle.promote(LIMIT_MS, never)
    await lone.ask('CHECKPOINT')
  }
  const checkpointer = await freezeCheckpointer(lone)
  try {
    lone.configuration.expectStandbys(false)
    await lone.configuration.setSynchronousStandbyNames(null, never)
    await lone.lifecycle.promote(LIMIT_MS, never)
    await commitsSoon(lone, () => observe(lone))
    assert.equal(await lone.ask('SHOW synchronous_standby_names'), '')

    await lone.ask('SELECT pg_reload_conf()')
    await lone.ask('SELECT pg_terminate_backend(pid) FROM pg_stat_replication')
    await commitsSoon(lone)

    await lone.configuration.setSynchronousStandbyNames('other', never)
    await until(async () => !(await hasReceiver(lone)), 'the receiver has ended', LIMIT_MS)
    assert.equal(await commit(lone), 'waits')
    await lone.configuration.setSynchronousStandbyNames(null, never)
    await shows(lone, '')
    await observe(lone)
    await until(async () => Boolean(await lone.ask("SELECT to_regclass('public.orders')")), 'the release', LIMIT_MS)
  } finally {
    checkpointer.resume()
  }
  await until(async () => !(await hasReceiver(lone)), 'the receiver has ended', LIMIT_MS)
  await until(async () => !(await mainFile(lone)).includes('include_if_exists'), 'the line has gone', LIMIT_MS)
  await lone.ask('DROP TABLE public.orders')
  assert.equal(await commit(lone), 'acknowledged')
})

test('the files are checked once for each observation, and again if the standbys change within its cycle', async () => {
  const standby = await standbyOfThree()
  const isChecked = (): boolean => {
    const seen = standby.sql.lastObserved
    return seen !== null && standby.configuration.isCheckedFor(seen)
  }
  await until(() => observe(standby).then(isChecked), 'an observation is checked', LIMIT_MS)
  standby.configuration.expectStandbys(false)
  assert.equal(isChecked(), false)
  await standby.sql.observe(never)
  await shows(standby, '')
})

test('without strict mode a promoted standby acknowledges commits although a configuration error keeps a reload from removing its placeholder', async () => {
  const standby = await standbyOfThree()
  await appendFile(join(standby.dataDir, 'postgresql.base.conf'), 'work_men = 1\n')
  standby.configuration.expectStandbys(false)
  await standby.configuration.setSynchronousStandbyNames(null, never)
  await standby.lifecycle.promote(LIMIT_MS, never)
  await commitsSoon(standby, () => observe(standby))
  assert.equal(await standby.ask('SHOW synchronous_standby_names'), STRICT_PLACEHOLDER)
})

test('without strict mode a standby with the placeholder acknowledges commits if it is promoted by hand after its agent has died', async () => {
  const standby = await standbyOfThree()
  assert.equal(await standby.configuration.recoveryDifference(primary.upstream, never), 'none')
  standby.close()
  await tool('pg_ctl', 'promote', '-D', standby.dataDir)
  await commitsSoon(standby)
})

test('a standby that the agent has not started gets the placeholder without a restart, and its copies do not', async () => {
  const old = await standbyWith(ON)
  old.close()
  await tool('pg_ctl', 'restart', '-D', old.dataDir, '-l', join(old.root, 'by-hand.log'))
  const standby = await herd.member(old.name, { dynamic: STRICT, at: old })
  await standby.adopt()
  const started = await standby.ask('SELECT pg_postmaster_start_time()::text')
  await standby.configuration.recoveryDifference(primary.upstream, never)
  await followPrimary(standby)
  await shows(standby, STRICT_PLACEHOLDER)
  assert.equal(await standby.ask('SELECT pg_postmaster_start_time()::text'), started)

  await hasReplayed(standby, primary)
  const [copy, port] = [join(standby.root, 'copy'), standby.port + 1]
  await run('cp', ['-a', standby.dataDir, copy])
  for (const file of ['standby.signal', 'postmaster.pid']) await rm(join(copy, file))
  await tool('pg_ctl', 'start', '-D', copy, '-l', `${copy}.log`, '-o', `-p ${port} -c listen_addresses=`)
  try {
    await tool('psql', ...login(standby, port), '-XAtc', 'SELECT pg_reload_conf()', '-c', 'CHECKPOINT')
    assert.equal(await commit(standby, port), 'acknowledged')
  } finally {
    await tool('pg_ctl', 'stop', '-D', copy, '-m', 'immediate')
  }

  await standby.ask('CHECKPOINT')
  const checkpointer = await freezeCheckpointer(standby)
  try {
    await standby.configuration.setSynchronousStandbyNames('other', never)
    await Promise.all([standby.lifecycle.promote(LIMIT_MS, never), checkpointer.letPromotionEnd()])
    assert.equal(await commit(standby), 'waits')
  } finally {
    checkpointer.resume()
  }
})
