import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import type { JsonObject } from '../../cluster/text/json.ts'
import type { MemberAnswer } from '../session.ts'
import { answered, memberKey, ORDERS, type TestWorld, testWorld } from '../testing/world.ts'

// Every secret in these tests contains the word LEAK, so that one search finds any secret in a report.
const folder = mkdtempSync(join(tmpdir(), 'matriarch-report-'))
after(() => rmSync(folder, { recursive: true }))

const ODD = `LEAK "it's" a/b&c`
const LOCAL = {
  scope: 'orders',
  name: 'db1',
  restapi: {
    connect_address: '10.20.0.11:8008',
    auth: 'admin:LEAK-rest',
    keyfile_password: 'LEAK-keyfile',
    http_extra_headers: { 'X-Any': 'LEAK-header' },
  },
  consul: { token: 'LEAK-consul', url: 'https://me:LEAK-url@consul.example' },
  zookeeper: { auth_data: { digest: 'me:LEAK-digest' } },
  raft: { password: 73507350 },
  tags: { nofailover: false, hook: 'LEAK-tag-value' },
  bootstrap: { post_init: 'setup LEAK-post-init', mine: { command: 'restore', host: 'LEAK-of-method' } },
  postgresql: {
    data_dir: folder,
    authentication: { superuser: { username: 'postgres', password: ODD }, replication: { sslpassword: 'LEAK1' } },
    pre_promote: 'fence -p LEAK-pre-promote',
    callbacks: { on_role_change: 'curl https://hooks.example/LEAK-callback' },
    basebackup: ['--any=LEAK-basebackup'],
    wal_e: { command: 'copy', anything: 'LEAK-method' },
  },
}
const DYNAMIC = {
  ttl: 31,
  standby_cluster: { restore_command: 'fetch --auth LEAK-restore %f %p' },
  postgresql: {
    pg_hba: ['host all all all ldap ldapbindpasswd="LEAK ldap"', 'host shop web 10.0.0.0/8 scram-sha-256'],
    recovery_conf: { primary_conninfo: "host=x password='LEAK two words' user=y" },
    parameters: {
      work_mem: '9MB',
      'app.stripe': 'LEAK-extension',
      archive_command: 'put -k LEAK2 %p s3://archive/%f -t LEAK-of-archive',
    },
  },
}
/** Secrets as a program's output may quote them: on their own, or in a command whose placeholders are filled in. */
const QUOTED = [
  ...(JSON.stringify([LOCAL, DYNAMIC]).match(/LEAK(-[-\w]+|1)/g) ?? []),
  '73507350',
  'LEAK ldap',
  'LEAK two words',
  'LEAK-variable',
  ODD,
  encodeURIComponent(ODD),
  btoa('admin:LEAK-rest'),
  'put -k LEAK2 pg_wal/0001 s3://archive/0001',
  // The following secrets are only in another member's file, so the redaction cannot know them and has to find them by pattern.
  'postgres://u:LEAK@h/d',
  'could not connect with host=h password=LEAK',
  'The failed archive command was: put LEAK pg_wal/0001',
  'curl -u me:LEAK failed',
  '-----BEGIN PRIVATE KEY-----\nLEAK\n-----END PRIVATE KEY-----',
  'repo1-s3-key-secret=LEAK',
].map((quote) => `the tool said ${quote}`)
const PROBLEMS = QUOTED.map((text) => ({ code: 'archive_fails', severity: 'error', member: 'db2', text, todo: '' }))
const NAMES = ['db1', 'db2', 'db3']
const TAGS = { hook: 'LEAK-tag-of-other' }

/** Answers as an agent whose problems and journal quote every secret. */
function agent(url: string): MemberAnswer {
  const { hostname, pathname } = new URL(url)
  const name = `db${hostname.at(-1)}`
  const members = NAMES.map((one, i) => ({ name: one, apiUrl: `https://10.20.0.1${i + 1}:8008/`, answers: true }))
  const entries = [{ kind: 'saw', what: 'problems', at: 1, detail: { texts: QUOTED } }]
  const documents: Readonly<Record<string, JsonObject>> = {
    '/patroni': {
      state: 'running',
      server_version: 170004,
      patroni: { name, version: '5.4.0' },
      problems: PROBLEMS,
      tags: TAGS,
      pending_restart_reason: { archive_command: { old_value: 'put LEAK-of-last-year' } },
    },
    '/config': DYNAMIC,
    '/dashboard/state': {
      at: 1,
      teller: name,
      scope: 'orders',
      verdict: { code: 'writable', sentence: 'db1 leads.' },
      members,
      problems: PROBLEMS,
    },
    '/checkup': { checkup: { server: QUOTED[0] ?? '', problems: PROBLEMS } },
    '/journal': {
      name,
      records: [{ number: 1, at: 1, until: 1, times: 1, rule: 'x', text: 'no action', tookMs: 1, entries }],
    },
  }
  const document = documents[pathname]
  return document ? answered(200, JSON.stringify(document)) : answered(404, '')
}

let count = 0

async function bundle(prepare: (world: TestWorld) => void = () => {}, ...global: string[]) {
  const db2 = memberKey('10.20.0.12', { problems: PROBLEMS, tags: TAGS })
  const world = testWorld({ orders: { ...ORDERS, config: DYNAMIC, 'members/db2': db2 } })
  world.files['/db1.yml'] = JSON.stringify(LOCAL)
  world.env['PATRONI_ETCD3_PASSWORD'] = 'LEAK-variable'
  world.answer = ({ url }) => agent(url)
  prepare(world)
  const file = join(folder, `${count++}.tar.gz`)
  const { code, out, err } = await world.run(...global, '-c', '/db1.yml', 'report', '-o', file)
  const tar = (flags: string, ...paths: string[]): string =>
    execFileSync('tar', [flags, file, ...paths], { encoding: 'utf8' })
  const leaks = `${tar('-xzOf')}${out}${err}`.split('\n').filter((line) => /LEAK|73507350|YWRtaW46/.test(line))
  assert.deepEqual([...new Set(leaks)], [])
  assert.ok(world.sent.every(({ method }) => method === 'GET') && world.written.length === 0)
  const paths = tar('-tzf')
    .trim()
    .split('\n')
    .map((path) => path.replace('orders-report/', ''))
  return { code, out, file, world, paths, read: (path: string) => tar('-xzOf', `orders-report/${path}`) }
}

test('the report contains the versions, settings, statuses and journals, but no secret from a file, a variable, the DCS, a journal or an error', async () => {
  const { code, paths, read, file, world } = await bundle(undefined, '--strict')
  const ofMembers = NAMES.flatMap((name) => [`members/${name}/status.json`, `members/${name}/journal.json`])
  const diagnoses = ['status.txt', 'status.json', 'why.txt', 'doctor.txt', 'history.txt'].map(
    (one) => `matriarchctl/${one}`,
  )
  const rest = ['README.txt', 'versions.txt', 'dcs.json', 'settings/local.json', 'settings/dynamic.json']
  assert.deepEqual([code, paths.toSorted()], [0, [...rest, ...diagnoses, ...ofMembers].sort()])
  for (const path of paths.filter((one) => one.endsWith('.json'))) JSON.parse(read(path))
  assert.match(read('versions.txt'), /^matriarchctl 4.1.4\ndb1: agent 5.4.0, PostgreSQL 17.4\ndb2: /)
  assert.match(read('settings/dynamic.json'), /"ttl": 31.*host shop web 10.0.0.0\/8.*"work_mem": "9MB"/s)
  assert.match(read('settings/local.json'), /10.20.0.11:8008.*consul.example.*"username": "postgres"/s)
  assert.match(read('matriarchctl/status.txt'), /^orders: WRITABLE\. db1 leads/)
  for (const path of ['matriarchctl/doctor.txt', 'matriarchctl/status.json', 'members/db3/journal.json', 'dcs.json'])
    assert.match(read(path), /the tool said \*\*\*/, path)
  assert.equal(statSync(file).mode & 0o777, 0o600)
  const again = await world.run('-c', '/db1.yml', 'report', '--output', file)
  assert.match(`${again.code} ${again.err}`, /^1 Error: The report cannot be written: .*EEXIST/)
})

test('the report lists a member as not included if it does not answer, or if another member answers at its address', async () => {
  const prepare = (world: TestWorld): void => {
    world.answer = ({ url }) =>
      url.includes('.0.12') ? { kind: 'unknown', reason: `timed out, ${ODD}` } : agent(url.replace('.0.13', '.0.11'))
  }
  const { code, paths, read, out } = await bundle(prepare)
  assert.deepEqual(
    [code, ...paths.filter((one) => one.startsWith('members/'))],
    [0, 'members/db1/status.json', 'members/db1/journal.json'],
  )
  for (const text of [out, read('README.txt')])
    assert.match(text, /Not included: the status and the journal of db2: timed out.*\n.* of db3: .* leads to db1\n/)
  assert.equal((await bundle(prepare, '--strict')).code, 3)
})

test('without the DCS, the dynamic configuration comes from an agent or from the data directory', async (t) => {
  const withoutConfig = (world: TestWorld): void => {
    world.storeAnswers = 'unknown'
    world.answer = ({ url }) => (url.endsWith('/config') ? answered(502, '') : agent(url))
  }
  const ofAgent = await bundle((world) => Object.assign(world, { storeAnswers: 'unknown' }))
  assert.match(ofAgent.out, /Not included: the keys of the DCS: etcd3 at 127.0.0.1:2379 did not answer/)
  const unknown = await bundle(withoutConfig)
  assert.deepEqual(unknown.paths, ['README.txt', 'versions.txt', 'settings/local.json'])
  assert.match(unknown.out, /all that the agents have said: without that configuration its secrets cannot be removed/)
  writeFileSync(join(folder, 'patroni.dynamic.json'), JSON.stringify(DYNAMIC))
  t.after(() => rmSync(join(folder, 'patroni.dynamic.json')))
  for (const { read } of [ofAgent, await bundle(withoutConfig)]) {
    assert.match(read('settings/dynamic.json'), /9MB/)
    assert.match(read('members/db2/journal.json'), /no action/)
  }
})

test('if neither the DCS nor any member answers, the report is still written, and gives the connection error', async () => {
  const { code, read } = await bundle((world) => {
    world.storeAnswers = 'unknown'
    world.answer = () => ({ kind: 'not sent', reason: 'connect ECONNREFUSED' })
  })
  assert.equal(code, 0)
  assert.match(read('README.txt'), /Not included: all members: .*ECONNREFUSED/)
  assert.match(read('matriarchctl/status.txt'), /NOT KNOWN/)
})

test('a request that hangs until its time limit on every member does not delay the report beyond its overall limit', async () => {
  const { world, read } = await bundle((made) => {
    made.answer = ({ url }, limitMs) => {
      if (!url.endsWith('/checkup')) return agent(url)
      made.pass(limitMs)
      return { kind: 'unknown', reason: 'timed out' }
    }
  })
  assert.ok(world.pass() > 60_000 && world.pass() < 120_000, `${world.pass()} ms`)
  assert.match(read('matriarchctl/doctor.txt'), /not_checked on db3\n +not checked: timed out/)
})

test('a member named ".." gets a harmless folder name in the report, so that its files stay inside the bundle', async () => {
  const { paths } = await bundle((world) => {
    world.clusters.set('orders', { ...ORDERS, config: DYNAMIC, 'members/..': memberKey('10.20.0.14') })
    world.answer = ({ url }) => (url.includes('.0.14') ? answered(200, '{"state":"running"}') : agent(url))
  })
  assert.ok(paths.includes('members/_./status.json'), paths.join())
})
