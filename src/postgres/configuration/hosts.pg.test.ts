import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { Authority } from '../../../test/support/certificates.ts'
import { Herd, until } from '../../../test/support/pair.ts'
import { leaveRoot } from '../../../test/support/postgres.ts'
import { systemClock as clock } from '../../system/clock.ts'
import { sqlConnector } from '../connection/connection.ts'
import { failureText, queryOnce } from '../connection/sql.ts'

const never = new AbortController().signal
const herd = new Herd()
before(leaveRoot)
after(() => herd.removeAll())

test("from PostgreSQL 19 on the role's pg_hosts chooses the certificate; older versions get no such file", async (t) => {
  const authority = new Authority()
  t.after(() => authority.remove())
  const member = await herd.primary('node-1')
  const [usual, named] = [authority.signed('usual'), authority.signed('localhost')]
  const line = `localhost "${named.certfile}" "${named.keyfile}"`
  const hasHosts = Number(await member.ask('SHOW server_version_num')) >= 190000
  member.change({
    parameters: {
      ssl: 'on',
      ssl_cert_file: usual.certfile,
      ssl_key_file: usual.keyfile,
      ...(hasHosts ? { ssl_sni: 'on' } : {}),
    },
    postgresql: { pgHosts: ['for the other roles'], section: { pg_hosts_primary: [line] } },
  })
  await member.configuration.apply({ force: false }, never)
  const path = join(member.dataDir, 'pg_hosts.conf')
  assert.equal(existsSync(path), hasHosts)
  assert.equal((await readFile(join(member.dataDir, 'postgresql.conf'), 'utf8')).includes('hosts_file'), hasHosts)
  assert.deepEqual([member.problems.list, member.configuration.pendingRestart], [[], {}])
  const { superuser } = member.config().postgresql
  const [user, password] = [superuser.username ?? '', superuser.password ?? '']
  const keywords = { host: 'localhost', port: String(member.port), user, password, dbname: 'postgres' }
  const verifying = { ...keywords, sslmode: 'verify-full', sslrootcert: authority.own.certfile }
  await until(async () => {
    const question = { sql: 'SELECT 1', limitMs: 30_000 }
    const outcome = await queryOnce({ connector: sqlConnector(clock), clock }, verifying, question, never)
    return outcome.kind === 'rows' ? hasHosts : !hasHosts && failureText(outcome).includes('usual')
  }, 'the expected certificate is presented')
})

test('an invalid line in pg_hosts keeps PostgreSQL 19 from starting, and the reported problem quotes its FATAL message; older versions start', async (t) => {
  const authority = new Authority()
  t.after(() => authority.remove())
  const member = await herd.primary('node-2')
  const { certfile, keyfile } = authority.signed('usual')
  const hasHosts = Number(await member.ask('SHOW server_version_num')) >= 190000
  const parameters = {
    ssl: 'on',
    ssl_cert_file: certfile,
    ssl_key_file: keyfile,
    ...(hasHosts ? { ssl_sni: 'on' } : {}),
  }
  member.change({ parameters, postgresql: { pgHosts: ['only-a-name'] } })
  const outcome = await member.lifecycle.restart({ timeoutMs: null, callback: false }, never)
  assert.equal(outcome, hasHosts ? 'failed' : 'running')
  assert.equal(/FATAL: .*pg_hosts\.conf/.test(member.problems.list[0]?.text ?? ''), hasHosts)
})
