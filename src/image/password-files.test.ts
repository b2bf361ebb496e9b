import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { textAt } from '../config/document-path.ts'
import { publishedPasswordKeys } from '../config/published-passwords.ts'
import { withSecrets } from '../config/secret-files.ts'
import { unknownKeys } from '../config/validation/unknown-keys.ts'
import { isSecretOf } from '../postgres/bootstrap/scram.ts'
import type { ImageConfiguration } from './configuration.ts'
import type { ImageFacts } from './container.ts'
import { configurationWithPasswordFiles } from './password-files.ts'
import type { Environment } from './variables.ts'

const FACTS: ImageFacts = {
  hostName: 'orders-0',
  address: '192.0.2.11',
  memoryMb: 8000,
  processors: 8,
  majors: ['17'],
  libraries: { 17: [] },
  dataMajor: null,
  nowMs: 0,
}
const PLAIN = { PGPASSWORD_SUPERUSER: 'one', PGPASSWORD_STANDBY: 'two' }
const ENCRYPTED = 'aws:kms:AQICAHsecret'

const folder = mkdtempSync(join(tmpdir(), 'matriarch-image-'))
after(() => rmSync(folder, { recursive: true }))

function file(name: string, text: string): string {
  writeFileSync(join(folder, name), text)
  return join(folder, name)
}

async function accepted(env: Environment, facts = FACTS): Promise<Extract<ImageConfiguration, { kind: 'files' }>> {
  const made = await configurationWithPasswordFiles(env, facts)
  assert.equal(made.kind, 'files', JSON.stringify(made))
  return made
}

async function refusal(env: Environment): Promise<string> {
  const made = await configurationWithPasswordFiles(env, FACTS)
  assert.equal(made.kind, 'refused')
  return made.problems.join('\n')
}

/** Returns a user's password as the agent would read it now. */
async function passwordOf({ document }: Awaited<ReturnType<typeof accepted>>, user: string): Promise<string> {
  return textAt(await withSecrets(document), ['postgresql', 'authentication', user, 'password'])
}

const SPELLINGS: Readonly<Record<string, (superuser: string, replication: string) => Environment>> = {
  PGPASSWORD_SUPERUSER_FILE: (one, two) => ({ PGPASSWORD_SUPERUSER_FILE: one, PGPASSWORD_STANDBY_FILE: two }),
  PATRONI_SUPERUSER_PASSWORD_FILE: (one, two) => ({
    PATRONI_SUPERUSER_PASSWORD_FILE: one,
    PATRONI_REPLICATION_PASSWORD_FILE: two,
  }),
  SPILO_CONFIGURATION: (one, two) => ({
    SPILO_CONFIGURATION: `postgresql: {authentication: {superuser: {password_file: ${one}}, replication: {password_file: ${two}}}}`,
  }),
}

for (const [name, spelling] of Object.entries(SPELLINGS))
  test(`with ${name}, the agent gets the path and no file gets the password, so a reload reads a new one`, async () => {
    const made = await accepted(spelling(file('one', 'first secret\n'), file('two', 'second secret')))
    assert.deepEqual([made.notes, unknownKeys(made.document)], [[], []])
    assert.doesNotMatch(JSON.stringify(made.files), /(first|second) secret/)
    assert.equal(await passwordOf(made, 'superuser'), 'first secret')
    file('two', 'new secret')
    assert.equal(await passwordOf(made, 'replication'), 'new secret')
  })

test("the routers' password and the admin's can come from files", async () => {
  const router = file('router', 'secret')
  const made = await accepted({
    ...PLAIN,
    RESTAPI_ROUTER_PASSWORD_FILE: router,
    PGPASSWORD_ADMIN_FILE: file('admin', "it's\r\n"),
  })
  assert.deepEqual(made.notes, [])
  assert.equal(textAt(made.document, ['restapi', 'routers', 'username']), 'router')
  assert.equal(textAt(made.document, ['restapi', 'routers', 'password_file']), router)
  const script = made.files.find(({ path }) => path.endsWith('first-database.sql'))?.text ?? ''
  const secrets = [...script.matchAll(/ALTER ROLE "admin" .* PASSWORD '(.*)';/g)].map(([, secret = '']) => secret)
  assert.deepEqual(await Promise.all(secrets.map((secret) => isSecretOf(secret, 'admin', "it's"))), [true, true])
})

test('a plain value wins over its file, which is not read, with a warning', async () => {
  const files = { PGPASSWORD_SUPERUSER_FILE: '/missing', PGPASSWORD_ADMIN_FILE: '/missing' }
  const made = await accepted({ ...PLAIN, PGPASSWORD_ADMIN: 'three', ...files })
  assert.equal(await passwordOf(made, 'superuser'), 'one')
  assert.deepEqual(
    made.notes.map((note) => note.split(',')[0]),
    ['PGPASSWORD_ADMIN_FILE: is not read', 'PGPASSWORD_SUPERUSER_FILE: is not read'],
  )
})

for (const name of ['PGPASSWORD_SUPERUSER', 'PGPASSWORD_STANDBY', 'PGPASSWORD_ADMIN', 'RESTAPI_ROUTER_PASSWORD'])
  test(`${name}_FILE is refused by its name if the file is missing or empty, or the path is not absolute`, async () => {
    const said = (path: string): Promise<string> => refusal({ ...PLAIN, [name]: '', [`${name}_FILE`]: path })
    assert.match(await said(join(folder, 'missing')), new RegExp(`^${name}_FILE: \\S+/missing: .+$`))
    assert.equal(await said(file('empty', '\n')), `${name}_FILE: ${folder}/empty: is empty`)
    const relative = await said('a mistaken secret')
    assert.match(relative, new RegExp(`^${name}_FILE: expected an absolute path`))
    assert.doesNotMatch(relative, /mistaken/)
  })

test("a bad file that one of the agent's variables names is refused by its key", async () => {
  const env = { PGPASSWORD_STANDBY: 'two', PATRONI_SUPERUSER_PASSWORD_FILE: file('empty', '') }
  assert.match(await refusal(env), /^postgresql.authentication.superuser.password_file: \S+: is empty$/)
})

for (const name of ['PGPASSWORD_SUPERUSER', 'PGPASSWORD_ADMIN', 'PATRONI_REPLICATION_PASSWORD', 'RAFT_PASSWORD'])
  test(`${name} that is encrypted with KMS causes a warning, with and without data`, async () => {
    const env = { ...PLAIN, [name]: ENCRYPTED, ...(name === 'RAFT_PASSWORD' && { RAFT_PARTNER_ADDRS: 'db1:2380' }) }
    const said = (await accepted(env)).notes.join('\n')
    assert.match(said, /^\S+: begins with aws:kms:, .* docs\/image.md#passwords-in-files$/)
    assert.doesNotMatch(said, /secret/)
    assert.deepEqual((await accepted(env, { ...FACTS, dataMajor: '17' })).notes, [said])
  })

test('with a file, a new member can join a cluster whose password really begins with aws:kms:', async () => {
  const made = await accepted({ PGPASSWORD_STANDBY: 'two', PGPASSWORD_SUPERUSER_FILE: file('literal', ENCRYPTED) })
  assert.equal(await passwordOf(made, 'superuser'), ENCRYPTED)
})

test('a published PGPASSWORD_ADMIN creates no role, and the container says so', async () => {
  const statements = ({ files }: Awaited<ReturnType<typeof accepted>>): string =>
    files.find(({ path }) => path.endsWith('first-database.sql'))?.text ?? ''
  assert.match(statements(await accepted({ ...PLAIN, PGPASSWORD_ADMIN: 'three' })), /"admin"/)
  for (const env of [{ PGPASSWORD_ADMIN: 'cola' }, { PGPASSWORD_ADMIN_FILE: file('published', 'change-me-1\n') }]) {
    const made = await accepted({ ...PLAIN, ...env })
    assert.doesNotMatch(statements(made), /"admin"/)
    assert.match(made.notes.join(), /PGPASSWORD_ADMIN: is a published password/)
  }
})

test("the agent sees Spilo's default passwords as published, and the container starts so that it can join", async () => {
  const { document } = await accepted({ PGPASSWORD_SUPERUSER: 'zalando', PGPASSWORD_STANDBY: 'standby' })
  assert.deepEqual(publishedPasswordKeys(document), [
    'postgresql.authentication.superuser.password',
    'postgresql.authentication.replication.password',
  ])
})
