import assert from 'node:assert/strict'
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import type { TestMember } from '../../../test/support/member.ts'
import { Herd, until } from '../../../test/support/pair.ts'
import { leaveRoot, postgresBinDir } from '../../../test/support/postgres.ts'
import { exists } from '../files.ts'
import { isSecretOf } from './scram.ts'

const never = new AbortController().signal
const herd = new Herd()
let scripts: string
let source: TestMember

before(async () => {
  await leaveRoot()
  scripts = await mkdtemp('/tmp/mt-bootstrap-')
  source = await herd.primary('source', { parameters: { max_connections: 140 } })
})
after(async () => {
  await herd.removeAll()
  await rm(scripts, { recursive: true, force: true })
})

/** Writes a restore script, which takes a base backup of the running source instead of restoring one. */
async function restore(): Promise<string> {
  const path = join(scripts, 'restore')
  const socket = join(source.root, 'socket')
  await writeFile(
    path,
    `#!/bin/sh
for a in "$@"; do echo "$a"; done > ${scripts}/seen
for a in "$@"; do case $a in --datadir=*) D=\${a#--datadir=};; esac; done
exec ${await postgresBinDir()}/pg_basebackup -D "$D" -h ${socket} -p ${source.port} -U postgres -c fast --no-sync
`,
    { mode: 0o755 },
  )
  return path
}

test('4.2 to 4.4 a custom bootstrap restores, recovers, promotes, and ends with the configured users and rules', async () => {
  const member = await herd.member('node-1', {
    postgresql: { superuser: { username: 'postgres', password: 'another one', options: {} } },
    bootstrap: {
      method: 'restore',
      custom: {
        command: await restore(),
        keep: 'this',
        recovery_conf: {
          restore_command: 'false',
          recovery_target_action: 'promote',
          recovery_target_timeline: 'latest',
          recovery_target: 'immediate',
        },
      },
    },
  })
  assert.ok(await member.bootstrap.create(never), member.log.lines.join('\n'))
  assert.deepEqual((await readFile(join(scripts, 'seen'), 'utf8')).trim().split('\n'), [
    '--scope=demo',
    `--datadir=${member.dataDir}`,
    '--keep=this',
  ])
  assert.match(await readFile(join(member.dataDir, 'pg_hba.conf'), 'utf8'), /local\treplication\treplicator\t\ttrust/)
  const recovered = async () => {
    member.sql.forgetObservation()
    const seen = await member.sql.observe(never)
    return seen.kind === 'observed' && !seen.observation.inRecovery
  }
  await until(recovered, 'the end of recovery')
  member.postgres.setRole('primary')
  // As in a running agent, postgresql.conf gets the configured max_connections while the server still runs with the higher value of the backup.
  await member.configuration.apply({ force: false }, never)
  await member.configuration.forceForSlots({ hot_standby_feedback: 'on' }, never)
  assert.ok(await member.bootstrap.finish(never), member.log.lines.join('\n'))
  assert.match(await readFile(join(member.dataDir, 'pg_hba.conf'), 'utf8'), /scram-sha-256/)
  assert.ok(!(await exists(join(member.dataDir, 'recovery.signal'))))
  // The restored server had to start with the max_connections of its source. The final restart has applied the configured value.
  assert.equal(await member.ask('SHOW max_connections'), '100')
  assert.equal(await member.ask('SHOW hot_standby'), 'on')
  assert.doesNotMatch(await readFile(join(member.dataDir, 'postgresql.conf'), 'utf8'), /recovery_target/)
})

test('4.1 a forbidden option, or an initdb that fails, ends the bootstrap in the state `initdb failed`', async () => {
  for (const initdb of [['nosync'], [{ encoding: 'nonsense' }]]) {
    const member = await herd.member('node-2', { bootstrap: { initdb } })
    assert.equal(await member.bootstrap.create(never), false)
    assert.equal(member.postgres.state, 'initdb failed')
  }
})

test('a misspelt bootstrap method creates no empty database in place of the restore', async () => {
  const member = await herd.member('node-typo', { bootstrap: { method: 'restor', custom: null } })
  assert.equal(await member.bootstrap.create(never), false)
  assert.ok(!(await exists(join(member.dataDir, 'PG_VERSION'))))
  assert.match(member.log.lines.join('\n'), /bootstrap\.restor\.command is missing.*bootstrap\.method: initdb/)
})

test('4.2 a custom bootstrap command that exits with an error ends the bootstrap in the state `custom bootstrap failed`', async () => {
  const member = await herd.member('node-3', { bootstrap: { method: 'x', custom: { command: "sh -c 'exit 5'" } } })
  assert.equal(await member.bootstrap.create(never), false)
  assert.equal(member.postgres.state, 'custom bootstrap failed')
})

test('if the custom bootstrap command cannot be run, the bootstrap fails, and the log names the command and advises to check PATH', async () => {
  const member = await herd.member('node-absent', { bootstrap: { method: 'x', custom: { command: 'no-such-script' } } })
  assert.equal(await member.bootstrap.create(never), false)
  assert.match(member.log.lines.join('\n'), /no-such-script cannot be run .* on the agent's PATH/)
})

test('4.4 a post_bootstrap script that fails makes the bootstrap fail, and its exit code is logged', async () => {
  const member = await herd.member('node-4', { bootstrap: { postBootstrap: 'false' } })
  assert.ok(await member.bootstrap.create(never))
  member.postgres.setRole('primary')
  assert.equal(await member.bootstrap.finish(never), false)
  assert.ok(
    member.log.lines.includes('ERROR The bootstrap fails, because its post_bootstrap script false exited with 1'),
  )
})

test('2.6 the lines of bootstrap.pg_hba are appended to pg_hba.conf if no other setting manages that file', async () => {
  const member = await herd.member('node-5', {
    postgresql: { pgHba: null },
    bootstrap: { pgHba: ['host all all 10.0.0.0/8 reject'], initdb: ['no-sync', { auth: 'trust' }] },
  })
  assert.ok(await member.bootstrap.create(never))
  const text = await readFile(join(member.dataDir, 'pg_hba.conf'), 'utf8')
  assert.match(text, /\nhost all all 10\.0\.0\.0\/8 reject\n$/)
  assert.match(text, /^# PostgreSQL Client Authentication/)
})

test('an empty configuration directory gets the files that initdb made', async () => {
  const configDir = join(scripts, 'conf')
  await mkdir(configDir)
  const member = await herd.member('node-6', {
    postgresql: { configDir, pgHba: null, pgIdent: null },
    bootstrap: { initdb: ['no-sync', { auth: 'trust' }] },
  })
  assert.ok(await member.bootstrap.create(never))
  assert.match(await readFile(join(configDir, 'postgresql.base.conf'), 'utf8'), /^# PostgreSQL configuration file/m)
  assert.match(await readFile(join(configDir, 'pg_hba.conf'), 'utf8'), /^# PostgreSQL Client Authentication/)
  assert.equal(await member.ask('SHOW config_file'), join(configDir, 'postgresql.conf'))
})

for (const [encryption, prefix] of [
  ['md5', 'md5'],
  ['scram-sha-256', 'SCRAM'],
])
  test(`with ${encryption}, the agent sets a password outside ASCII by its hash, and logs in with it`, async () => {
    const password = 'schlüssel\u{1F600}\u2764\uFE0F'
    const member = await herd.member(`hashed-${prefix}`, {
      parameters: { password_encryption: encryption ?? '' },
      postgresql: { superuser: { username: 'postgres', password, options: {} } },
      bootstrap: { initdb: ['no-sync', { auth: 'md5' }] },
    })
    assert.ok(await member.bootstrap.create(never), member.log.lines.join('\n'))
    assert.ok(await member.bootstrap.finish(never), member.log.lines.join('\n'))
    const sql = "SELECT rolpassword FROM pg_authid WHERE rolname = 'postgres'"
    const found = await member.sql.query(sql, [], never)
    const stored = found.kind === 'rows' ? String(found.rows[0]?.['rolpassword']) : found.kind
    assert.ok(stored.startsWith(prefix ?? '') && (await isSecretOf(stored, 'postgres', password)), stored)
  })

test('by default a new database has checksums and no trust, and admits the account of the agent under any role name', async () => {
  for (const password of ['its own', null]) {
    const member = await herd.member(`safe-${password === null}`, {
      postgresql: {
        pgHba: null,
        pgIdent: password === null ? ['other a b'] : null,
        superuser: { username: 'the admin', password, options: {} },
      },
      bootstrap: { initdb: ['no-sync'], postBootstrap: `${await postgresBinDir()}/psql -XAtwc 'CREATE TABLE made ()'` },
    })
    assert.ok(await member.bootstrap.create(never), member.log.lines.join('\n'))
    assert.ok(await member.bootstrap.finish(never), member.log.lines.join('\n'))
    assert.equal(await member.ask('SHOW data_checksums'), 'on')
    const methods =
      "SELECT string_agg(DISTINCT auth_method, ' ') FROM pg_hba_file_rules, (SELECT count(*) FROM public.made) m"
    assert.equal(await member.ask(methods), 'peer scram-sha-256')
  }
})

test('the options of the user decline checksums and choose trust', async () => {
  for (const initdb of [['no-sync', 'no-data-checksums', 'auth=trust'], { 'data-checksums': false, auth: 'trust' }]) {
    const member = await herd.member(`own-${Array.isArray(initdb)}`, {
      postgresql: { pgHba: null },
      bootstrap: { initdb },
    })
    assert.ok(await member.bootstrap.create(never), member.log.lines.join('\n'))
    assert.equal(await member.ask('SHOW data_checksums'), 'off')
    assert.equal(await member.ask("SELECT string_agg(DISTINCT auth_method, ' ') FROM pg_hba_file_rules"), 'trust')
  }
})

test('no database is created whose superuser has no password, if the agent would log in over TCP', async () => {
  const postgresql = {
    pgHba: null,
    useUnixSocket: false,
    superuser: { username: 'postgres', password: null, options: {} },
  }
  const member = await herd.member('no-password', { postgresql })
  assert.match(member.bootstrap.refusal(false) ?? '', /Set postgresql.authentication.superuser.password/)
  const trusting = await herd.member('trusting', { postgresql, bootstrap: { initdb: [{ auth: 'trust' }] } })
  assert.equal(trusting.bootstrap.refusal(false), null)
})
