import assert from 'node:assert/strict'
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { setUpPooler } from './setup.ts'

const parent = mkdtempSync(join(tmpdir(), 'matriarch-pooler-setup-'))
after(() => rmSync(parent, { recursive: true }))

function pooler(ini: string) {
  const folder = mkdtempSync(join(parent, 'etc-'))
  const [main, include] = [join(folder, 'pgbouncer.ini'), join(folder, 'matriarch/orders.ini')]
  writeFileSync(main, ini)
  const setUp = (host = '192.0.2.11') =>
    setUpPooler({
      main,
      text: `%include ${include}\n`,
      pooler: { include, databases: { '*': null }, readers: {} },
      primary: { host, port: 5432 },
      owner: statSync(folder),
    })
  return { folder, main, include, setUp }
}

test('setup replaces the pgbouncer.ini of the PgBouncer package and keeps a copy, and a second run leaves later edits alone', async () => {
  const packaged = '[databases]\n;; foodb =\n[pgbouncer]\nlisten_port = 6432\n'
  const { main, include, setUp } = pooler(packaged)
  assert.deepEqual(await setUp(), [include, `${main}.before-matriarch`, main])
  assert.equal(readFileSync(`${main}.before-matriarch`, 'utf8'), packaged)
  writeFileSync(main, '[pgbouncer]\ndefault_pool_size = 50\n', { flag: 'a' })
  assert.deepEqual(await setUp('192.0.2.12'), [])
  assert.match(readFileSync(main, 'utf8'), /^%include .*default_pool_size/s)
  assert.match(readFileSync(include, 'utf8'), /^\* = host=192.0.2.11 port=5432$/m)
})

for (const [ini, reason] of [
  ['[databases]\nshop = host=192.0.2.99\n', /has the database shop, and is not replaced/],
  ['%include other.ini\n', /includes a file that cannot be read/],
] as const)
  test(`setup writes nothing if the existing pgbouncer.ini may be in use, and fails with "${reason.source}"`, async () => {
    const { folder, main, setUp } = pooler(ini)
    await assert.rejects(setUp(), reason)
    assert.deepEqual([readdirSync(folder), readFileSync(main, 'utf8')], [['pgbouncer.ini'], ini])
  })
