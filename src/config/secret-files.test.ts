import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, renameSync, rmSync, symlinkSync, truncateSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import type { Json, JsonObject } from '../cluster/text/json.ts'
import { loadConfiguration } from './configuration.ts'
import { at } from './document-path.ts'
import { effectiveConfig, localWarnings } from './effective.ts'
import { readEnvironment } from './environment.ts'
import { explainSettings } from './explain.ts'
import { realFiles } from './files.ts'
import { KEYS } from './keys/all.ts'
import { type LocalConfiguration, type LocalOutcome, printProblem } from './local.ts'
import { mergePatch } from './merge.ts'
import { readSecrets } from './secret-files.ts'
import { realHostProbes } from './validation/host-probes.ts'
import { configurationSchema } from './validation/schema.ts'
import { runValidation } from './validation/validate.ts'

const folder = mkdtempSync(join(tmpdir(), 'matriarch-secrets-'))
after(() => rmSync(folder, { recursive: true }))

function put(name: string, content: string | Buffer): string {
  writeFileSync(join(folder, name), content, { mode: 0o600 })
  return join(folder, name)
}

const MEMBER = {
  scope: 's',
  name: 'n',
  restapi: { listen: '127.0.0.1:8008' },
  etcd3: { host: '127.0.0.1' },
  postgresql: { listen: '127.0.0.1:5432', data_dir: '/d', authentication: { replication: { username: 'r' } } },
}
const place = { cwd: '/', home: '/' }
const load = (more: JsonObject, env = {}): Promise<LocalOutcome> =>
  loadConfiguration({ path: put('patroni.yml', JSON.stringify(mergePatch(MEMBER, more))), env })

async function loaded(more: JsonObject, env = {}): Promise<LocalConfiguration> {
  const outcome = await load(more, env)
  assert.ok(outcome.kind === 'ok', JSON.stringify(outcome))
  return outcome.local
}

const passwordIn = async (password_file: string): Promise<Json | undefined> =>
  at((await loaded({ raft: { password_file } })).document, ['raft', 'password'])

test('every password and token gives the same configuration from a file as in place', async () => {
  const keys = KEYS.map(({ path }) => path).filter((path) => /(password|token|secret|passphrase)$/.test(path))
  assert.ok(keys.length >= 16)
  const nested = (key: string, value: string): JsonObject =>
    key.split('.').reduceRight<Json>((inner, name) => ({ [name]: inner }), value) as JsonObject
  for (const key of [...keys, 'zookeeper.auth_data.digest']) {
    const fromFile = await loaded(nested(`${key}_file`, put('secret', 'planted\n')))
    assert.deepEqual(fromFile.document, (await loaded(nested(key, 'planted'))).document, key)
    assert.deepEqual(localWarnings(fromFile), [], key)
  }
})

test('line ends and a byte order mark are dropped, and all else is the password', async () => {
  for (const secret of ['0123', 'yes', ' a b\t', '"ä": #\\'])
    for (const text of [secret, `${secret}\n`, `${secret}\r\n`, `\uFEFF${secret}\r\n\r\n`])
      assert.equal(await passwordIn(put('secret', text)), secret)
  assert.equal(await passwordIn(put('secret', 'x'.repeat(8192))), 'x'.repeat(8192))
})

test('an unusable file is an error that names the key and the path, and never the content', async () => {
  execFileSync('mkfifo', [join(folder, 'fifo')])
  symlinkSync('loop', join(folder, 'loop'))
  truncateSync(put('huge', 'planted'), 2 ** 33)
  const cases: readonly (readonly [Json, string])[] = [
    ...[
      [join(folder, 'missing'), 'no such file'],
      [put('empty', ''), 'is empty'],
      [put('blank', ' \r\n'), 'is empty'],
      [put('long', 'x'.repeat(8193)), 'is larger than 8192 bytes'],
      [join(folder, 'huge'), 'is larger than 8192 bytes'],
      [put('two', 'planted\nplanted\n'), 'has more than one line'],
      [put('late', '\nplanted\n'), 'has more than one line'],
      [put('latin', Buffer.from('planted ä', 'latin1')), 'is not UTF-8'],
      [put('wide', Buffer.from('planted', 'utf16le')), 'has a control character'],
      [join(folder, 'fifo'), 'is not a regular file'],
      [folder, 'is not a regular file'],
      [join(folder, 'loop'), 'cannot be read: ELOOP'],
    ].map(([path = '', reason]) => [path, `${path}: ${reason}`] as const),
    ...['planted', '', '$CREDENTIALS_DIRECTORY/raft', 5, ['/a']].map(
      (value) => [value, 'expected an absolute path'] as const,
    ),
  ]
  for (const [password_file, message] of cases) {
    const outcome = await load({ raft: { password_file } })
    assert.ok(outcome.kind === 'broken', message)
    const said = outcome.problems.map(printProblem).join('\n')
    assert.ok(said.startsWith(`${folder}/patroni.yml:1: raft.password_file: ${message}`), said)
    assert.doesNotMatch(said, /planted/)
  }
})

test('a key without a path is an error, so that a template that left it out opens no port without a password', async () => {
  assert.equal((await load({ raft: { password_file: null } })).kind, 'broken')
})

test('a hung file system ends in an error, and further reloads block no further thread', async (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] })
  const read = t.mock.fn(() => new Promise<Buffer>(() => {}))
  for (let reloads = 0; reloads < 3; reloads += 1) {
    const reading = readSecrets({ a_file: '/hung/a', b_file: '/hung/b' }, [['a'], ['b']], read)
    t.mock.timers.tick(3000)
    assert.deepEqual((await reading).findings, [
      { severity: 'fatal', path: ['a_file'], message: '/hung/a: was not read within 3 s' },
      { severity: 'fatal', path: ['b_file'], message: '/hung/b: was not read, because /hung/a hangs' },
    ])
  }
  assert.equal(read.mock.callCount(), 1)
})

test('a Secret is read again after its symbolic link was swapped, as the kubelet does', async () => {
  symlinkSync('..data/password', join(folder, 'password'))
  for (const version of ['first', 'second']) {
    mkdirSync(join(folder, version))
    put(`${version}/password`, version)
    symlinkSync(version, join(folder, '..data_tmp'))
    renameSync(join(folder, '..data_tmp'), join(folder, '..data'))
    assert.equal(await passwordIn(join(folder, 'password')), version)
  }
})

test('a password in the configuration or in a variable wins over a file, with a warning', async () => {
  const password_file = join(folder, 'missing')
  for (const local of [
    await loaded({ raft: { password: 'given', password_file } }),
    await loaded({ raft: { password_file } }, { PATRONI_RAFT_PASSWORD: 'given' }),
    await loaded({}, { PATRONI_RAFT_PASSWORD: 'given', PATRONI_RAFT_PASSWORD_FILE: password_file }),
  ]) {
    assert.deepEqual(local.document['raft'], { password: 'given' })
    assert.match(
      localWarnings(local).map(printProblem).join(),
      /raft.password_file: is not read, because password is set too/,
    )
  }
})

test('a variable can name the file, stays for callbacks, and selects no other DCS', async () => {
  const file = put('secret', 'planted')
  const env = {
    PATRONI_REPLICATION_PASSWORD_FILE: file,
    PATRONI_ETCD3_PASSWORD_FILE: file,
    PATRONI_CONSUL_TOKEN_FILE: file,
  }
  const expected = await loaded({}, { PATRONI_REPLICATION_PASSWORD: 'planted', PATRONI_ETCD3_PASSWORD: 'planted' })
  assert.deepEqual((await loaded({}, env)).document, expected.document)
  assert.deepEqual(readEnvironment(env).consumed, [])
})

test('a path in the dynamic configuration or in bootstrap.dcs is not read', async () => {
  const user = { username: 'u', password_file: put('secret', 'planted') }
  const dynamic = {
    etcd3: user,
    restapi: { authentication: user },
    postgresql: { superuser: user, authentication: { superuser: user, replication: user } },
  }
  const local = await loaded({ bootstrap: { dcs: dynamic } })
  const outcome = effectiveConfig({ local, dynamic, previous: null, place })
  assert.equal(outcome.kind, 'ok')
  assert.equal(local.secrets?.files.size, 0)
  assert.doesNotMatch(JSON.stringify(outcome), /planted/)
})

test('the explained and the printed configuration show the path, and not the secret', async () => {
  const password_file = put('secret', 'planted')
  const local = await loaded({ etcd3: { username: 'u', password_file } })
  const outcome = effectiveConfig({ local, dynamic: {}, previous: null, place })
  assert.ok(outcome.kind === 'ok')
  const settings = explainSettings({ config: outcome.config, local, dynamic: {}, dynamicOrigin: '' })
  assert.deepEqual(
    settings.find(({ key }) => key === 'etcd3.password'),
    { key: 'etcd3.password', value: '***', origin: password_file, restart: null },
  )

  const raft = { witness: true, self_addr: '192.0.2.11:2380', partner_addrs: [], password_file }
  const request = { configPath: put('witness.yml', JSON.stringify({ raft })), ignoreListenPort: true, print: true }
  const probes = { ...realHostProbes, connect: () => assert.fail('no address is to be tried') }
  const { stdout, stderr } = await runValidation(request, { env: {}, files: realFiles, probes })
  assert.ok(stdout.includes(`password_file: ${password_file}`), stderr)
  assert.doesNotMatch(stdout + stderr, /planted/)
})

test('the JSON Schema takes the file in place of a mandatory password', () => {
  const path = ['properties', 'restapi', 'properties', 'authentication']
  assert.deepEqual(at(configurationSchema(), [...path, 'required']), ['username'])
  assert.deepEqual(at(configurationSchema(), [...path, 'anyOf']), [
    { required: ['password'] },
    { required: ['password_file'] },
  ])
})
