import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { checkFiles, checkSettings } from './check.ts'

const GOOD = {
  server_login_retry: '0.1',
  pool_mode: 'transaction',
  query_wait_timeout: '120',
  query_timeout: '0',
  server_connect_timeout: '2',
  tcp_keepalive: '1',
  max_client_conn: '1000',
  pidfile: '/run/pgbouncer.pid',
}
const rows = (settings: object) => Object.entries(settings).map(([key, value]) => ({ key, value }))

test('the check finds nothing wrong with the recommended PgBouncer settings', () =>
  assert.deepEqual(checkSettings(rows(GOOD)), []))

test("the check finds fault with PgBouncer's default settings, and lists the most harmful first", () => {
  const defaults = {
    ...GOOD,
    server_login_retry: '15',
    pool_mode: 'session',
    server_connect_timeout: '15',
    max_client_conn: '100',
    pidfile: '',
  }
  const found = checkSettings(rows(defaults)).map(({ severity, text }) => `${severity} ${text.split(' ')[0]}`)
  assert.deepEqual(found, [
    'error server_login_retry',
    'error pool_mode',
    'warning server_connect_timeout',
    'warning max_client_conn',
    'warning pidfile',
  ])
})

test('the check reports a missing include file, a missing %include, and a database entry that another file has too', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'matriarch-ini-'))
  t.after(() => rmSync(folder, { recursive: true }))
  const [main, include, other] = [join(folder, 'main.ini'), join(folder, 'ours.ini'), join(folder, 'other.ini')]
  const told = async (ini: string, name = '*'): Promise<string> => {
    writeFileSync(main, `${ini}\n[pgbouncer]\npool_mode = transaction\n`)
    const found = await checkFiles(main, { include, databases: { [name]: null }, readers: {} })
    return found.map(({ severity, text }) => `${severity}: ${text}`).join('\n')
  }
  assert.match(await told(''), /^error: the router has not written/)
  writeFileSync(include, '[databases]\n* = host=db1\n')
  assert.match(await told(`;%include ${include}`), /^error: .* lacks "%include/)
  assert.equal(await told(`%include ${include}\n;shop = host=db1`), '')
  writeFileSync(other, `%include ${include}\nshop = host=db1\n`)
  assert.match(await told(`%include ${other}`), /^warning: .*other.ini has its own entry for the database shop,.*$/)
  assert.match(await told(`%include ${other}`, 'shop'), /^error: /)
  assert.equal(await told(`%include ${other}`, 'orders'), '')
  assert.equal(await told(`%include ${main}`), '')
})
