import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import fc from 'fast-check'
import { leaveRoot, newCluster, type TestCluster } from '../../../test/support/postgres.ts'
import { quoteLiteral } from '../../cluster/text/sql.ts'
import { createClient } from '../../pg-client/client.ts'
import { isScramOf, scramSecret } from './scram.ts'

const PASSWORDS = {
  'an umlaut': 'pässwört',
  'a combining accent': 'cafe\u0301-noir',
  'a ligature and a no-break space': 'o\uFB03ce\u00A0key',
  'a soft hyphen': 'soft\u00ADhyphen',
  'nothing but ignored characters': '\u00AD\u2060\u00AD',
  'an ASCII control character': 'tab\there',
  'a control character and a ligature': '\uFB01ne\u0007bell',
  'an emoji with a variation selector': 'key\u{1F600}\u2764\uFE0F',
  'a letter that Unicode 3.2 lacks, and normalization replaces': 'new\u1D43letter',
  'Hebrew beside Latin': 'שלום\u00A0world',
  'Hebrew with a sign that normalizes to Latin': 'של\u2122ום',
}

let cluster: TestCluster

before(async () => {
  await leaveRoot()
  cluster = await newCluster()
  writeFileSync(join(cluster.dataDir, 'pg_hba.conf'), 'local all all trust\nhost all all samehost scram-sha-256\n')
  await cluster.configure(`log_statement = all\npassword_encryption = 'scram-sha-256'
logging_collector = on\nlog_filename = 'statements.log'\n`)
  await cluster.start()
  await cluster.sql('CREATE ROLE app LOGIN')
})

after(() => cluster?.remove())

async function logIn(user: string, password: string, host = '127.0.0.1') {
  const client = createClient({ host, port: cluster.port, user, password, database: 'postgres', ssl: false })
  await client.connect()
  return client
}

for (const [kind, password] of Object.entries(PASSWORDS))
  test(`libpq and our client log in with a password that has ${kind}, and the server's log lacks it`, async () => {
    const secret = await scramSecret(password)
    await cluster.sql(`ALTER ROLE app PASSWORD '${secret}'`)
    const address = `host=127.0.0.1 port=${cluster.port} user=app dbname=postgres`
    const psql = spawnSync(join(cluster.binDir, 'psql'), ['-XAtwc', 'SELECT current_user', address], {
      env: { PGPASSWORD: password },
      encoding: 'utf8',
    })
    assert.equal(psql.stdout, 'app\n', psql.stderr)
    await (await logIn('app', password)).end()
    await assert.rejects(logIn('app', `${password}x`), { code: '28P01' })
    const log = readFileSync(join(cluster.dataDir, 'log/statements.log'), 'utf8')
    assert.deepEqual([log.includes(secret), log.includes(password)], [true, false])
  })

test('the secret of a random password is the one that the server computes', async (t) => {
  const admin = await logIn('postgres', '', cluster.socketDir)
  t.after(() => admin.end())
  const blocks = [0x20, 0xa0, 0x300, 0x5a0, 0x620, 0x1d20, 0x2000, 0x2100, 0x3000, 0xfb00, 0xfe00, 0xff00, 0x1f100]
  const character = fc
    .tuple(fc.constantFrom(...blocks), fc.nat(0x7f))
    .map(([block, offset]) => String.fromCodePoint(block + offset))
  const matches = async (password: string): Promise<boolean> => {
    await admin.query(`ALTER ROLE app PASSWORD ${quoteLiteral(password)}`)
    const { rows } = await admin.query<{ secret: string }>(
      `SELECT rolpassword AS secret FROM pg_authid WHERE rolname = 'app'`,
    )
    return isScramOf(rows[0]?.secret ?? '', password)
  }
  await fc.assert(fc.asyncProperty(fc.string({ unit: character, minLength: 1, maxLength: 3 }), matches), {
    numRuns: 1000,
    seed: 1,
  })
})
