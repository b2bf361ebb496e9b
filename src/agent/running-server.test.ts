import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { binDirOf, readAccessRules } from './running-server.ts'

const folder = mkdtempSync(join(tmpdir(), 'running-server-'))
after(() => rmSync(folder, { recursive: true }))

test('an access rule that continues on the next line is copied whole, and comments are left out', async () => {
  const path = join(folder, 'pg_hba.conf')
  writeFileSync(path, ' # admins\n\n local all all peer\r\nhost all all\\\n 10.0.0.0/8 reject\n')
  assert.deepEqual(await readAccessRules(path, 140000), ['local all all peer', 'host all all 10.0.0.0/8 reject'])
  writeFileSync(path, '# DOMAIN\\\nlocal all all peer\n')
  assert.deepEqual(await readAccessRules(path, 130000), ['local all all peer'])
})

test('when the access files of a running server are copied, a missing pg_hosts.conf is treated as empty, but a missing pg_ident.conf is an error', async () => {
  assert.deepEqual(await readAccessRules(join(folder, 'pg_hosts.conf'), 190000), [])
  await assert.rejects(readAccessRules(join(folder, 'pg_ident.conf'), 190000), /pg_ident.conf cannot be copied: ENOENT/)
  assert.throws(() => binDirOf(folder), /sees no postmaster/)
})
