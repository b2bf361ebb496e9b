import assert from 'node:assert/strict'
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { MemberProblems } from '../../cluster/reports/member-problem.ts'
import { parseBackupPlan } from '../../cluster/settings/backup-plan.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import type { Log } from '../../ports/log.ts'
import { Scheduler } from '../../ports/scheduler.ts'
import { systemClock } from '../../system/clock.ts'
import { parseStorage, type Storage } from '../core/storage.ts'
import { storageId } from './file.ts'
import { type StorageFacts, StorageKeeper } from './keeper.ts'

const S3 = { bucket: 'backups', region: 'r', endpoint: '127.0.0.1:1', authorities: null, key: 'KEY', secret: 'SECRET' }
const STORAGE: Storage = { path: '/orders', s3: S3, passphrase: null, salt: 'salt' }
const WITH_STANZA = '[{"status":{"code":2},"db":[{"id":1,"system-id":7,"version":"15"}],"backup":[]}]'
const standIn = (info: string): string => `case "$*" in version) echo pgBackRest 2.45;; *) ${info};; esac`

/** A member whose only `pgbackrest` on the PATH is `script`. Its one peer answers a request for the storage settings with `shared`. */
function member(t: TestContext, script: string | null, shared: JsonObject = STORAGE) {
  const folder = mkdtempSync(join(tmpdir(), 'matriarch-storage-'))
  const { PATH } = process.env
  t.after(() => {
    Object.assign(process.env, { PATH })
    rmSync(folder, { recursive: true })
  })
  if (script !== null) writeFileSync(join(folder, 'pgbackrest'), `#!/bin/sh\n${script}\n`, { mode: 0o755 })
  Object.assign(process.env, { PATH: folder })
  const file = join(folder, 'pgbackrest-orders.conf')
  const section = { command: `pgbackrest --config=${file}`, storage_id: storageId(STORAGE) }
  const source = { dataDir: '/data', port: '5432', socketDir: null, user: 'postgres', password: null }
  const peers = [{ name: 'n2', apiUrl: 'unused' }]
  const facts: StorageFacts = {
    name: 'n1',
    scope: 'orders',
    plan: null,
    source,
    systemIdentifier: '7',
    peers,
    isPrivate: true,
  }
  const problems = new MemberProblems()
  const log = { info() {}, error() {} } as unknown as Log
  const keeper = new StorageKeeper({
    clock: systemClock,
    log,
    facts: () => facts,
    ask: async () => ({ kind: 'answered', status: 200, body: JSON.stringify(shared) }),
    archiveMode: async () => 'off',
    conflict: async () => null,
  })
  const tasks = new Scheduler(
    { backupStorage: { run: () => keeper.run() } },
    { clock: systemClock, log, problems, signal: t.signal },
  )
  return {
    keeper,
    facts,
    folder,
    file,
    step: (step: string, isGuarded = true) =>
      keeper.runSetupStep({ step, storage: STORAGE, config_dir: folder }, isGuarded, t.signal),
    configured: async (more: JsonObject = {}): Promise<string | undefined> => {
      Object.assign(facts, { plan: parseBackupPlan({ ...section, ...more }) })
      await tasks.run('backupStorage')
      return problems.list[0]?.text
    },
  }
}

test('the storage check fails if pgBackRest is not installed, and says to install it', async (t) => {
  assert.match(JSON.stringify(await member(t, null).step('check')), /pgBackRest does not run: .*Install the package/)
})

test('the storage check fails if pgBackRest is older than 2.41', async (t) => {
  assert.equal(await member(t, 'echo pgBackRest 2.37').step('check'), 'pgBackRest is 2.37: expected 2.41 or later')
})

for (const [version, major, refusal] of [
  ['2.45', 17, 'pgBackRest is 2.45, which cannot archive the WAL of PostgreSQL 17: expected 2.53.1 or later'],
  ['2.37', 16, 'pgBackRest is 2.37, which cannot archive the WAL of PostgreSQL 16: expected 2.46 or later'],
  ['2.37', 15, 'pgBackRest is 2.37: expected 2.41 or later'],
  ['2.53.1', 17, null],
  ['2.60.0', 25, null],
] as const)
  test(`pgBackRest ${version} is ${refusal ? 'refused' : 'accepted'} for PostgreSQL ${major}`, async (t) => {
    const script = `case "$*" in version) echo pgBackRest ${version};; *) echo '${WITH_STANZA}';; esac`
    const { facts, folder, step } = member(t, script)
    const dataDir = join(folder, 'data')
    mkdirSync(dataDir)
    writeFileSync(join(dataDir, 'PG_VERSION'), `${major}\n`)
    Object.assign(facts.source, { dataDir })
    assert.deepEqual(await step('offer'), refusal ?? {})
    if (refusal !== null) assert.equal(await step('check'), refusal)
    assert.deepEqual(readdirSync(folder).sort(), ['data', 'pgbackrest'])
  })

test('if pgBackRest fails in the storage check, its error is returned with the secrets masked, and no temporary file remains', async (t) => {
  const { step, folder } = member(t, standIn('echo ERROR: 403 for KEY and SECRET >&2; exit 1'))
  assert.match(JSON.stringify(await step('check')), /S3 refuses the keys.*403 for \*\*\* and \*\*\*/)
  assert.deepEqual(readdirSync(folder), ['pgbackrest'])
})

test("storage settings from backups --setup go into pgBackRest's file only once the DCS has their ID, together with the retention from the DCS", async (t) => {
  const { keeper, facts, step, file, configured } = member(t, standIn(`echo '${WITH_STANZA}'`), {})
  assert.deepEqual(await step('offer'), {})
  await keeper.run()
  assert.ok(!existsSync(file))
  const retention = async (section: JsonObject): Promise<unknown> => {
    assert.equal(await configured(section), undefined)
    return readFileSync(file, 'utf8').match(/(?<=^repo1-retention-).*/gm)
  }
  assert.deepEqual(await retention({ keep_full: 4 }), ['full=4'])
  assert.deepEqual(await retention({ keep_days: 30 }), ['full-type=time', 'full=30'])
  assert.equal(await retention({ keep_full: 4, keep_days: 30 }), null)
  assert.ok(keeper.isConfiguredFor(facts.plan))
})

test('a member refuses storage settings from another member if they do not match the storage ID in the DCS', async (t) => {
  const other = { ...STORAGE, s3: { ...S3, endpoint: '127.0.0.1:2' } }
  const { keeper, facts, file, configured } = member(t, standIn(`echo '${WITH_STANZA}'`), other)
  assert.match((await configured()) ?? '', /no other member hands over the repository's settings \(n2: status 200\)$/)
  assert.ok(!existsSync(file) && !keeper.isConfiguredFor(facts.plan))
})

test('a member that joins later and finds no stanza in its storage reports that the storage is not shared, and does not configure pgBackRest', async (t) => {
  const { file, configured } = member(t, standIn(`echo '[{"status":{"code":1},"db":[],"backup":[]}]'`))
  assert.match((await configured()) ?? '', /is not the same storage on every member/)
  assert.ok(!existsSync(file))
})

test('the storage check refuses a repository that has a later timeline than the cluster, unless the cluster already uses that repository', async (t) => {
  const listing = '{"000000040000000000000007.gz":{"type":"file","size":9,"time":1}}'
  const script = standIn(`case "$*" in *repo-ls*) echo '${listing}';; *) echo '${WITH_STANZA}';; esac`)
  const { facts, step, configured } = member(t, script)
  Object.assign(facts, { timeline: 3 })
  assert.equal(await configured(), undefined)
  assert.deepEqual(await step('check'), { salt: 'salt' })
  // The cluster has no backup section, as after demote-cluster --rejoin.
  Object.assign(facts, { plan: null })
  assert.match(JSON.stringify(await step('check')), /has abandoned WAL.*it has timeline 4/)
})

test('storage secrets are neither accepted nor handed to another member without authentication and TLS', async (t) => {
  const { keeper, facts, step, configured } = member(t, standIn(`echo '${WITH_STANZA}'`))
  await configured()
  const id = storageId(STORAGE)
  assert.deepEqual(keeper.share(id, true), STORAGE)
  assert.doesNotMatch(JSON.stringify([await keeper.state(t.signal), keeper.share('other', true)]), /SECRET|KEY|salt/)
  const refusals = [keeper.share(id, false), await step('check', false)]
  Object.assign(facts, { isPrivate: false })
  for (const one of [...refusals, keeper.share(id, true)])
    assert.match(JSON.stringify(one), /^"secrets are handed over only/)
})

test("a storage setting is refused if it could inject a line into pgBackRest's file or an argument into a command", () => {
  const paths = ['relative', '/a b', '/a/../b', '/a\nb', '/$(x)'].map((path) => ({ path }))
  const keys = ['bucket', 'region', 'endpoint', 'key', 'secret'].map((name) => ({ s3: { ...S3, [name]: 'aa\nb=c' } }))
  for (const change of [...paths, ...keys, { passphrase: 'a\nb' }, { passphrase: ' a' }])
    assert.equal(typeof parseStorage({ ...STORAGE, ...change }), 'string', JSON.stringify(change))
})
