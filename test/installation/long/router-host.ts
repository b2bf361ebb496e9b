import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { parse } from 'yaml'
import { stepOf } from '../documents.ts'
import type { DebianHost } from '../hosts.ts'
import { patiently } from './quick-hosts.ts'

const { MATRIARCH_LATER_DEBS: debs = '' } = process.env
export const ROUTING = 'docs/routing.md'

export async function install(on: DebianHost, packages: RegExp): Promise<void> {
  const files = readdirSync(debs).filter((name) => packages.test(name))
  for (const name of files) await on.do(`cat > '${name}'`, readFileSync(join(debs, name)))
  await on.do(`dpkg -i ${files.map((name) => `'${name}'`).join(' ')}`)
}

/** Sets up PgBouncer and the router as docs/routing.md says. The router's configuration names only the cluster's original hosts. */
export async function setUpRouter(app: DebianHost, primary: DebianHost): Promise<void> {
  const { restapi } = parse(await primary.do('cat /etc/matriarch/patroni.yml'))
  await install(app, /^(pgbouncer|libevent|libc-ares)/)
  await app.do('install -m 644 orders/ca.crt /etc/matriarch/ca.crt')
  const [file = ''] = stepOf(ROUTING, '1. Write the file', 'yaml')
  const password = `password: ${JSON.stringify(restapi.routers.password)}`
  await app.do(
    'cat > /etc/matriarch/router.yml',
    file.replace('password: secret', () => password),
  )
  await app.do(stepOf(ROUTING, '2. Start the router')[0] ?? '')
  await patiently('the router has written its file', async () => {
    return (await app.tryTo('test -e /etc/pgbouncer/matriarch/orders.ini')).status === 0
  })
  const [print = '', secrets = ''] = stepOf(ROUTING, '3. Change')
  await app.do('cat > /etc/pgbouncer/pgbouncer.ini', await app.do(print))
  await app.do('cat > /etc/pgbouncer/userlist.txt', await primary.do(`cd /; ${secrets}`))
  await app.do('systemctl restart pgbouncer')
  await patiently('the router has no objection', async () => {
    return (await app.tryTo(stepOf(ROUTING, '4. Check')[0] ?? '')).status === 0
  })
}
