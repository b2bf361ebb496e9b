import assert from 'node:assert/strict'
import { test } from 'node:test'
import { REPORTING_TAGS } from '../cluster/keys/tags.ts'
import type { JsonObject } from '../cluster/text/json.ts'
import type { Finding } from '../diagnostics/doctor/findings.ts'
import type { MemberAnswer } from './session.ts'
import { answered, type Keys, memberKey, ORDERS, testWorld } from './testing/world.ts'

const SERVER = { version: '17.4', settings: { fsync: 'on' }, archives_wal: true }
const FINE = { server: SERVER, memory_bytes: 8e9, is_fenced: true, repository: { backups: 1, problem: null } }
const DOWN: MemberAnswer = { kind: 'not sent', reason: 'connect ECONNREFUSED' }
const checkup = (changes: JsonObject = {}): MemberAnswer =>
  answered(200, JSON.stringify({ checkup: { ...FINE, ...changes } }))

/** Runs doctor with a healthy leader db1. Returns the exit code, and then `severity code` of each finding. */
async function doctor(
  ofDb2: MemberAnswer,
  problems: readonly JsonObject[] = [],
  ...flags: string[]
): Promise<unknown[]> {
  return doctorWith(ORDERS, ofDb2, problems, flags)
}

async function doctorWith(
  keys: Keys,
  ofDb2: MemberAnswer,
  problems: readonly JsonObject[],
  flags: readonly string[],
): Promise<unknown[]> {
  const { code, findings } = await examined({ keys, ofDb2, problems, flags })
  return [code, ...findings.map((one) => `${one.severity} ${one.code}`)]
}

async function examined({
  keys = ORDERS,
  ofDb1 = checkup(),
  ofDb2 = checkup(),
  problems = [] as readonly JsonObject[],
  flags = [] as readonly string[],
  verdict = { code: 'writable', sentence: 'x' },
  silent = '',
}): Promise<{ readonly code: number; readonly findings: readonly Finding[] }> {
  const world = testWorld({ orders: keys })
  const members = [1, 2].map((i) => ({
    name: `db${i}`,
    apiUrl: `https://10.20.0.1${i}:8008/patroni`,
    answers: `db${i}` !== silent,
    isLeader: i === 1,
  }))
  const state = {
    at: 1,
    teller: 'db1',
    scope: 'orders',
    verdict,
    members,
    problems,
    settings: { sync: 'quorum', strict: true },
  }
  world.answer = ({ url }) => {
    if (url.endsWith('/dashboard/state')) return answered(200, JSON.stringify(state))
    return url.includes('10.20.0.12') ? ofDb2 : ofDb1
  }
  const { code, out } = await world.run('doctor', 'orders', '--json', ...flags)
  const { findings } = JSON.parse(out) as { findings: (Finding & { remedy: string })[] }
  assert.ok(world.sent.every(({ method }) => method === 'GET') && world.written.length === 0)
  for (const { remedy } of findings) assert.match(remedy, /^[^`[]{10,}$/)
  return { code, findings }
}

test('a reporting replica may be smaller than the leader and have other settings, but no unsafe one', async () => {
  const keys = { ...ORDERS, 'members/db2': memberKey('10.20.0.12', { tags: REPORTING_TAGS }) }
  const sized = (shared_buffers: string, fsync: string) => ({ ...SERVER, settings: { shared_buffers, fsync } })
  const ofDb2 = checkup({ memory_bytes: 4e9, server: sized('1GB', 'off') })
  const { findings } = await examined({ keys, ofDb1: checkup({ server: sized('2GB', 'on') }), ofDb2 })
  assert.deepEqual(
    findings.map(({ code }) => code),
    ['unsafe_setting'],
  )
})

test('the exit code is that of the worst finding that is not ignored', async () => {
  assert.deepEqual(await doctor(checkup({ memory_bytes: 7.9e9 })), [0])
  assert.deepEqual(await doctor(checkup({ memory_bytes: 4e9 })), [1, 'warning less_memory'])
  const both = checkup({ memory_bytes: 4e9, repository: { backups: 0, problem: 'denied' } })
  assert.deepEqual(await doctor(both), [2, 'error archive_access', 'warning less_memory'])
  assert.deepEqual(await doctor(both, [], '--ignore', 'archive_access,less_memory'), [0])
})

test('a member whose output_plugin_libraries does not allow the output plugin of a slot gets a warning', async () => {
  const restricted = checkup({ server: { ...SERVER, unlisted_plugins: ['wal2json'] } })
  assert.deepEqual(await doctor(restricted), [1, 'warning plugin_not_allowed'])
})

test('a backend crash that PostgreSQL has recovered from is a note, and leaves the exit code at 0', async () => {
  const crash = { code: 'backend_crashed', text: 'it crashed' }
  const ofStatus = [{ ...crash, severity: 'note', member: 'db2' }]
  assert.deepEqual(await doctor(checkup({ problems: [crash] }), ofStatus), [0, 'note backend_crashed'])
})

test('a member that cannot be checked gives the finding not_checked and exit code 3, and is never reported as healthy', async () => {
  const answers = [
    DOWN,
    answered(503, '{"state": "running", "patroni": {"version": "4.1.0"}}'),
    answered(401, 'no auth header received'),
    answered(200, '{"checkup": {"server": 5}}'),
    checkup({ server: 'PostgreSQL is not running' }),
    checkup({ server: { ...SERVER, unchecked: ['database shop (no pg_hba.conf entry)'] } }),
  ]
  for (const answer of answers) assert.deepEqual(await doctor(answer), [3, 'unknown not_checked'])
  const world = testWorld({ orders: ORDERS })
  world.answer = () => DOWN
  const { code, out } = await world.run('doctor', 'orders', '--ignore', 'not_checked')
  assert.match(out, /UNKNOWN not_checked\n {2}no agent of this cluster could be asked/)
  assert.equal(code, 3)
})

test("doctor includes the problems that status reports, and lists a problem only once if the member's checkup has it too", async () => {
  const expires = { code: 'certificate_expires', text: 'expires in 5 days' }
  const ofStatus = [
    { ...expires, severity: 'error', member: 'db2' },
    { severity: 'warning', text: 'the cluster is paused', todo: 'Turn it on again.' },
  ]
  assert.deepEqual(await doctor(checkup({ problems: [expires] }), ofStatus), [
    1,
    'warning certificate_expires',
    'warning status',
  ])
})

test('a member whose key has left the DCS is reported as absent, once, if its slot is still retained or --members names it', async () => {
  const left = { ...ORDERS, status: { optime: 1, retain_slots: ['db1', 'db2', 'db_4'] } }
  const absent = [1, 'warning member_absent']
  assert.deepEqual(await doctorWith(left, checkup(), [], []), absent)
  assert.deepEqual(await doctorWith(left, checkup(), [], ['--members', 'db1,db2,db-4']), absent)
  assert.deepEqual(await doctor(checkup(), [], '--members', 'db1, db2,db-4'), absent)
  assert.deepEqual(await doctor(checkup(), [], '--members', 'db1,db2,'), [0])
  const voter = memberKey('10.20.0.12', { raft_addr: '10.20.0.12:2380' })
  assert.deepEqual(await doctorWith({ ...left, 'members/db2': voter }, checkup(), [], []), [0])
})

function switchover(unfit: readonly number[], ...flags: string[]): Promise<unknown> {
  const problems = [{ code: 'library_missing', text: 'lacks citext' }]
  return switchoverOf(
    [1, 2, 3].map((i) => (unfit.includes(i) ? { problems } : {})),
    flags,
  )
}

/** Returns the candidate that is sent to the leader, or the refusal. */
async function switchoverOf(
  members: readonly JsonObject[],
  flags = ['--candidate', 'db2'],
  dashboard: JsonObject = {},
): Promise<unknown> {
  const keys = members.map((more, i) => [
    `members/db${i + 1}`,
    memberKey(`10.20.0.1${i + 1}`, { version: '5.1.0', ...more }),
  ])
  const world = testWorld({ orders: { ...ORDERS, ...Object.fromEntries(keys) } })
  world.answer = ({ url }) =>
    answered(
      200,
      url.endsWith('/dashboard/member')
        ? JSON.stringify({ state: 'running', dashboard })
        : 'Successfully switched over',
    )
  const { err } = await world.run('switchover', 'orders', '--force', ...flags)
  const order = world.sent.find(({ method }) => method === 'POST')
  return order ? order.body?.['candidate'] : err
}

test('a switchover to an unfit member needs --allow-unfit, unless the leader has the same defect', async () => {
  assert.match(String(await switchover([2], '--candidate', 'db2')), /db2 is unfit: lacks citext\. .*--allow-unfit/)
  assert.match(String(await switchover([2, 3])), /db2 is unfit.*; db3 is unfit/)
  assert.equal(await switchover([2], '--candidate', 'db2', '--allow-unfit'), 'db2')
  assert.equal(await switchover([2]), 'db3')
  assert.equal(await switchover([1, 2, 3]), null)
})

test("a member's missing libraries or changed collations do not block a switchover if the leader has the same ones, or runs Patroni, which does not check for them", async () => {
  const reports = (code: string, ...subjects: string[]): JsonObject => ({
    problems: [{ code, text: subjects.join(), subjects }],
  })
  const icu = (here: string, databases: number, subjects: string[] | null = [`153.14/${here}`]): JsonObject => ({
    problems: [{ code: 'collation_mismatch', text: `${here} in ${databases} databases`, subjects }],
  })
  for (const version of ['4.1.5', '4.1.0']) assert.equal(await switchoverOf([{ version }, icu('153.120', 2)]), 'db2')
  assert.equal(await switchoverOf([icu('153.120', 1), icu('153.120', 2)]), 'db2')
  assert.equal(await switchoverOf([icu('153.120', 30, null), icu('153.120', 30)]), 'db2')
  assert.equal(await switchoverOf([reports('library_missing', 'a', 'b'), reports('library_missing', 'b')]), 'db2')
  for (const worse of [
    [icu('153.120', 2), icu('153.128', 2)],
    [icu('153.120', 20, null), icu('153.120', 30)],
    [reports('library_missing', 'b'), reports('library_missing', 'a', 'b')],
  ])
    assert.match(String(await switchoverOf(worse)), /db2 is unfit/)
})

test('a switchover to a member that lacks a library is not refused while the leader has not finished its own checkup', async () => {
  const lacks = { problems: [{ code: 'library_missing', text: 'lacks citext' }] }
  const pending = { checkup_pending: true }
  assert.equal(await switchoverOf([{}, lacks, {}], ['--candidate', 'db2'], pending), 'db2')
  assert.equal(await switchoverOf([{}, lacks, {}], [], pending), 'db3', 'one without a defect is still preferred')
  const waits = { problems: [{ code: 'named_standby_missing', text: 'it would wait for itself' }] }
  assert.match(String(await switchoverOf([{}, waits, {}], ['--candidate', 'db2'], pending)), /db2 is unfit/)
})

test('a replica whose rewind could not log in is a warning', async () => {
  assert.deepEqual(await doctor(checkup({ rewind_refusal: 'cannot log in as postgres' })), [1, 'warning rewind_login'])
})

test("without a primary, doctor reports that first, and still lists a problem that status reports for the last leader, although that member's agent does not answer", async () => {
  const verdict = { code: 'no-primary', sentence: 'No member may lead.' }
  const problems = [{ severity: 'error', member: 'db1', text: 'it led last', todo: 'Start its host.' }]
  const { code, findings } = await examined({ verdict, problems, silent: 'db1' })
  assert.deepEqual(
    [code, ...findings.map(({ text }) => text)],
    [2, 'NO PRIMARY. No member may lead.', 'it led last', 'not checked: its agent does not answer'],
  )
  const repeated = [{ reason: 'bad_verdict', severity: 'error', text: verdict.sentence, todo: 'See the agents.' }]
  assert.equal((await examined({ verdict, problems: repeated })).findings.length, 1)
  assert.equal((await examined({ verdict: { code: 'not-known', sentence: 'x' } })).code, 3)
  assert.equal((await examined({ verdict: { code: 'follows', sentence: 'x' } })).code, 0)
})

test('a backup repository that cannot be read gives the finding archive_access, and not no_backup', async () => {
  const codes = async (repository: JsonObject, problems: readonly JsonObject[] = []): Promise<readonly string[]> => {
    const both = checkup({ repository: { backups: 0, ...repository }, problems })
    return [...new Set((await examined({ ofDb1: both, ofDb2: both })).findings.map(({ code }) => code))]
  }
  assert.deepEqual(await codes({}), ['no_backup'])
  assert.deepEqual(await codes({ lacks_stanza: true }), ['no_backup'])
  assert.deepEqual(await codes({ problem: 'denied' }), ['archive_access'])
  assert.deepEqual(await codes({}, [{ code: 'archive_fails', text: 'x' }]), ['archive_fails', 'no_backup'])
})

test('the finding about a repository without a stanza is ignored by the code no_backup', async () => {
  const exitCode = async (repository: JsonObject, ignored: string): Promise<number> => {
    const both = checkup({ repository: { backups: 0, ...repository } })
    return (await examined({ ofDb1: both, ofDb2: both, flags: ['--ignore', ignored] })).code
  }
  assert.equal(await exitCode({ lacks_stanza: true }, 'no_backup'), 0)
  assert.equal(await exitCode({ lacks_stanza: true }, 'less_memory'), 2)
  assert.equal(await exitCode({ problem: 'denied' }, 'no_backup'), 2)
})

test('a promoted site without backups gets one finding about that, although both status and the members report it', async () => {
  const problems = [{ reason: 'site_without_backups', severity: 'warning', text: 'x', todo: 'Set up backups.' }]
  const codes = async (both: MemberAnswer): Promise<readonly string[]> =>
    (await examined({ ofDb1: both, ofDb2: both, problems })).findings.map(({ code }) => code)
  assert.deepEqual(await codes(checkup({ repository: null })), ['no_backup'])
  assert.deepEqual(await codes(DOWN), ['not_checked', 'not_checked', 'status'])
})

test('a latent fault from a checkup is reported for its member, or once for the cluster if all members have it', async () => {
  const fault = (code: string): JsonObject => ({ code, severity: 'warning', text: code, todo: 'Repair it soon.' })
  const { code, findings } = await examined({
    ofDb1: checkup({ latent_faults: [fault('rewind_login')] }),
    ofDb2: checkup({
      latent_faults: [fault('rewind_login'), { ...fault('rules_dropped'), quotes: ['- host all'] }, 5],
    }),
  })
  assert.deepEqual(
    [code, ...findings.map(({ member, text }) => `${member} ${text}`)],
    [1, 'null rewind_login', 'db2 rules_dropped (- host all)'],
  )
})
